"""Tests functions on real Knative Serving, if the cluster has it and a DNS."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from tests.cluster.server import Server, eventually
from tests.node.conftest import Make
from tests.node.environment import Environment
from tests.node.fake_serving import ACTIVATOR

pytestmark = pytest.mark.timeout(450)


@pytest.fixture(scope="module")
def environment(server: Server, request: pytest.FixtureRequest) -> Iterator[Environment]:
    """An environment whose builds fit on a two-core node together with Knative's pods."""
    if not server.exists(ACTIVATOR) or not server.call(ACTIVATOR)["status"].get("availableReplicas"):
        pytest.skip("the cluster has no Knative Serving that is up in knative-serving")
    make: Make = request.getfixturevalue("make")
    with make(buildRequestsMillicores="100", buildRequestsMib="256") as environment:
        yield environment


def deploy(environment: Environment, name: str, code: str, **sections: Any) -> None:
    """Bring a function to a specification with this code."""
    source = {"type": "inline", "inline": {"code": code}}
    spec = {"source": source, "runtime": {"language": "python"}, **sections}
    environment.command("command.function.deploy", name, {"spec": spec})


def invoke(environment: Environment, name: str) -> Any:
    """Call a function and wait for what its handler returns."""
    return environment.command("invoke.sync", name, {"payload": {}})["result"]["body"]


def has_all_traffic(environment: Environment, name: str, revision: int) -> bool:
    """Whether a revision has all of the traffic."""
    function = environment.read(f"/functions/acme/{name}")
    return function["revision"] == revision and function["phase"] == "ready" and function["rollout"] is None


def has_canary(environment: Environment, name: str) -> bool:
    """Whether the latest revision is ready and has part of the traffic."""
    rollout = environment.read(f"/functions/acme/{name}")["rollout"]
    return bool(rollout and rollout["percent"] < 100 and rollout["ready_at"])


def test_canary_gets_share_then_all_traffic(environment: Environment) -> None:
    deploy(environment, "shared", "def handler(event):\n    return 'old'\n")
    eventually(lambda: has_all_traffic(environment, "shared", 1), seconds=200)
    deploy(environment, "shared", "def handler(event):\n    return 'new'\n", rollout={"steps": [20]})
    eventually(lambda: has_canary(environment, "shared"), seconds=200)

    responses = Counter(invoke(environment, "shared") for _ in range(50))
    environment.command("command.function.promote", "shared", {})
    eventually(lambda: has_all_traffic(environment, "shared", 2))

    assert 2 <= responses["new"] <= 20
    assert responses["old"] == 50 - responses["new"]
    eventually(lambda: {invoke(environment, "shared") for _ in range(5)} == {"new"})


def test_crashing_revision_is_rolled_back(environment: Environment) -> None:
    deploy(environment, "breaking", "def handler(event):\n    return 'old'\n")
    eventually(lambda: has_all_traffic(environment, "breaking", 1), seconds=200)

    deploy(environment, "breaking", "import there_is_no_such_module\n")
    eventually(lambda: has_all_traffic(environment, "breaking", 3), seconds=200)

    revisions = environment.read("/functions/acme/breaking")["revisions"]
    assert "No module named 'there_is_no_such_module'" in revisions[1]["failure"]
    assert revisions[0]["restored"] == 1
    assert invoke(environment, "breaking") == "old"


def test_knative_defaults_are_not_drift(environment: Environment) -> None:
    deploy(environment, "filled", "def handler(event):\n    return 1\n", timeoutSeconds=300)
    eventually(lambda: has_all_traffic(environment, "filled", 1), seconds=200)

    assert environment.read("/functions/acme/filled/drift", "POST")["drift"] is None
