"""Runs the engine and Pulumi alternately on one stack, with edits that have no golden file."""

import json
import subprocess
import sys

import pytest

from engine.kubernetes import KubernetesProviders
from engine.tests.golden.compare import Json, golden_steps
from engine.tests.golden.conftest import Cluster, MakeSite
from engine.tests.golden.edits import MORE_EDITS
from engine.tests.golden.golden_stack import STACK, GoldenStack
from engine.tests.golden.program import from_namespace, program
from tests.support.on_the_path import needs

pytestmark = [
    pytest.mark.cluster,
    needs("pulumi", "pulumi-resource-kubernetes"),
]

ROUNDS = [
    {part: list(edits)[turn] for part, edits in MORE_EDITS.items() if turn < len(edits)}
    for turn in range(max(map(len, MORE_EDITS.values())))
]
"""Each edit in one of the rounds, as many parts as possible in one."""


@pytest.fixture(scope="module", params=["real_cluster"])
def cluster(request: pytest.FixtureRequest, shared_providers: KubernetesProviders) -> Cluster:
    """The real API server only: Pulumi's provider asks for more than the local one has."""
    selected: Cluster = request.getfixturevalue(request.param)
    return selected


@pytest.fixture(scope="module")
def site(cluster: Cluster, make_site: MakeSite) -> GoldenStack:
    """A stack that the engine made, without Pulumi."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", cluster.kubeconfig)
        site = make_site()
        assert run_engine(site, "up", {})["changes"] == {"create": 28}
    return site


@pytest.fixture(autouse=True)
def kubeconfig(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", cluster.kubeconfig)


def run_engine(site: GoldenStack, verb: str, edits: dict[str, str]) -> Json:
    """Return the engine's result, in the form of the golden files."""
    result = getattr(site.engine, verb)(STACK, program(edits, namespace=site.namespace))
    return {"changes": result.changes, "steps": from_namespace(golden_steps(result.steps), site.namespace)}


def run_pulumi(site: GoldenStack, verb: str, edits: dict[str, str]) -> Json:
    """Return Pulumi's result."""
    arguments = [verb, str(site.root), site.namespace, json.dumps(edits)]
    process = subprocess.run(
        [sys.executable, "-m", "engine.tests.golden.pulumi_side", *arguments],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    report: Json = json.loads(process.stdout.splitlines()[-1])
    return report


def by_part(row: Json) -> dict[str, list[Json]]:
    """Return the steps of a row by the part that they are about."""
    grouped: dict[str, list[Json]] = {}
    for step in row["steps"]:
        grouped.setdefault(step["name"], []).append(step)
    return grouped


@pytest.mark.parametrize("edits", ROUNDS, ids=[f"round {number}" for number in range(len(ROUNDS))])
def test_previews_match_pulumi(edits: dict[str, str], site: GoldenStack) -> None:
    engine_steps = by_part(run_engine(site, "preview", edits))
    remaining = dict(edits)
    while True:  # Pulumi's preview stops at the first edit that fails its dry run
        row = run_pulumi(site, "preview", remaining)
        if not row["failed"]:
            break
        assert set(row["failed"]) <= remaining.keys(), row["failed"]
        for part in row["failed"]:
            del remaining[part]

    assert {part: engine_steps.get(part) for part in remaining} == {
        part: by_part(row).get(part) for part in remaining
    }
    assert len(remaining) >= len(edits) - 3


def test_engine_and_pulumi_share_state(site: GoldenStack) -> None:
    edits = {part: edit for part, edit in ROUNDS[0].items() if part not in ("quota", "configmap-autonamed")}
    # This edit updates the Job in place. When Pulumi's provider replaces a Job that has skipAwait, it does
    # not wait for the deletion, and fails unless the garbage collector has already removed the old Job.
    edits["job"] = "ttl-removed"
    nothing = {"same": 28}

    assert run_pulumi(site, "preview", {})["changes"] == nothing
    updated = run_pulumi(site, "up", edits)
    assert not updated["failed"], json.dumps(updated["failed"], indent=2)
    assert run_engine(site, "preview", edits)["changes"] == nothing
    assert run_engine(site, "up", edits)["changes"] == nothing
    run_engine(site, "up", {})
    assert run_pulumi(site, "preview", {})["changes"] == nothing
    assert run_pulumi(site, "up", {})["changes"] == nothing
    assert run_engine(site, "up", {})["changes"] == nothing
    site.assert_valid_state()


def test_pulumi_refresh_finds_no_drift(site: GoldenStack) -> None:
    run_engine(site, "up", {})

    assert run_pulumi(site, "refresh", {})["changes"].keys() == {"same"}
    assert run_engine(site, "up", {})["changes"] == {"same": 28}
