"""Lifecycle tests that run for every AWS resource type."""

from typing import Any

import pulumi
import pytest

from engine import UpdateFailed
from engine.aws.types import TYPES
from engine.tests.aws.catalogue import CASES, Case
from engine.tests.aws.cloud import STACK, Cloud, Resource

pytestmark = pytest.mark.long

every_type = pytest.mark.parametrize(
    "case", [pytest.param(case, id=case.type.split(":")[-1]) for case in CASES]
)
editable = pytest.mark.parametrize(
    "case", [pytest.param(case, id=case.type.split(":")[-1]) for case in CASES if case.edited]
)
replaceable = pytest.mark.parametrize(
    "case", [pytest.param(case, id=case.type.split(":")[-1]) for case in CASES if case.replaced]
)
drifting = pytest.mark.parametrize(
    "case", [pytest.param(case, id=case.type.split(":")[-1]) for case in CASES if case.drift]
)


def outputs(cloud: Cloud) -> dict[str, Any]:
    """Returns the recorded outputs and ID of the case's resource."""
    state = cloud.state("it")
    return {**state["outputs"], "id": state["id"]}


def test_every_type_is_exercised() -> None:
    older = {token for token in TYPES if token.endswith(("V2", ":BucketObject"))}

    assert TYPES.keys() - older == {case.type for case in CASES}


@every_type
def test_create_matches_preview_and_is_idempotent(case: Case, cloud: Cloud) -> None:
    preview = cloud.preview(case.program())
    assert cloud.requests == []

    first = cloud.up(case.program())
    created = cloud.state("it")
    assert first.changes == preview.changes
    assert first.changes["create"] >= 2

    second = cloud.up(case.program())
    assert second.changes == {"same": first.changes["create"]}
    assert cloud.requests == []

    cloud.refresh()
    assert cloud.writes == []
    assert cloud.state("it")["inputs"] == created["inputs"]
    assert cloud.state("it")["outputs"] == created["outputs"]


@editable
def test_updates_in_place(case: Case, cloud: Cloud) -> None:
    cloud.up(case.program())
    before = cloud.state("it")

    changed = cloud.up(case.program(**case.edited))

    assert changed.changes.get("update") == 1, changed.changes
    assert "replace" not in changed.changes
    assert cloud.state("it")["id"] == before["id"]
    cloud.refresh()
    assert "update" not in cloud.up(case.program(**case.edited)).changes
    assert cloud.writes == []


@replaceable
def test_immutable_change_replaces_resource(case: Case, cloud: Cloud) -> None:
    cloud.up(case.program())
    before = cloud.state("it")

    preview = cloud.preview(case.program(**case.replaced))
    changed = cloud.up(case.program(**case.replaced))

    assert changed.changes.get("replace") == 1, changed.changes
    assert preview.changes == changed.changes
    assert cloud.state("it")["id"] != before["id"] or case.type.endswith("Repository")
    assert "replace" not in cloud.up(case.program(**case.replaced)).changes


@drifting
def test_drift_is_detected_and_repaired(case: Case, cloud: Cloud) -> None:
    cloud.up(case.program())
    before = outputs(cloud)
    case.drift(cloud, before)

    cloud.refresh()

    assert outputs(cloud) != before
    repaired = cloud.up(case.program())
    assert repaired.changes.get("update") == 1, repaired.changes
    cloud.refresh()
    assert cloud.up(case.program()).changes.keys() == {"same"}


@every_type
def test_import_matches_inputs_and_delete_is_idempotent(case: Case, cloud: Cloud) -> None:
    cloud.up(case.program())
    state = cloud.state("it")
    provider = configured_provider(cloud)

    imported = provider.read(urn=state["urn"], id=state["id"], inputs={}, outputs={})

    expected = {name: value for name, value in state["inputs"].items() if name not in case.absent}
    checked = provider.check(
        urn=state["urn"], olds={}, news={**imported.inputs, **case.absent}, random_seed=bytes(32)
    )
    assert not checked.failures
    assert imported.id == state["id"]
    diff = provider.diff(
        urn=state["urn"],
        id=state["id"],
        old_inputs=imported.inputs,
        old_outputs=imported.outputs,
        news=checked.inputs,
    )
    assert set(diff.diffs) == case.absent.keys()
    assert not diff.replaces
    assert expected.keys() - {"__defaults"} <= checked.inputs.keys()

    # Deleting a missing resource is not an error.
    for _ in range(2):
        provider.delete(
            urn=state["urn"], id=state["id"], old_inputs=state["inputs"], old_outputs=state["outputs"]
        )
    assert cloud.destroy().changes["delete"] >= 2
    assert cloud.engine.resources(STACK) == []


def configured_provider(cloud: Cloud) -> Any:
    """A provider as the engine configures it for the stack."""
    provider = cloud.providers()
    provider.configure({key.removeprefix("aws:"): value for key, value in cloud.config.items()})
    return provider


def test_outputs_reach_the_program(cloud: Cloud) -> None:
    def program() -> None:
        source = Resource("aws:s3/bucket:Bucket", "source", {})
        pulumi.export("arn", source["arn"])
        pulumi.export("id", source.id)

    result = cloud.up(program)

    name = result.outputs["id"]
    assert name.startswith("source-")
    assert len(name) == len("source-") + 7
    assert result.outputs["arn"] == f"arn:aws:s3:::{name}"


def test_rejects_unsupported_type_without_requests(cloud: Cloud) -> None:
    def program() -> None:
        Resource("aws:ec2/instance:Instance", "it", {})

    with pytest.raises(
        UpdateFailed, match="aws:ec2/instance:Instance is not supported by the standalone engine"
    ):
        cloud.up(program)

    assert cloud.requests == []
