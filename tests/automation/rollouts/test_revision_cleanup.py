"""A Revision is deleted only if it is the control plane's, and nothing needs it."""

import datetime
from dataclasses import replace

import pytest

from automation.errors import DependencyUnavailable
from automation.events.configuration import AT_ONCE, Durable
from automation.functions.state import Rollout, Watch
from automation.rollouts.revision_cleanup import RevisionCleanup
from components.manifests.function import NUMBER
from components.manifests.metadata import function_labels
from tests.automation import factories

UNROUTED_AT = "serving.knative.dev/routingStateModified"


class World:
    """A function whose third revision has all traffic. Knative has released the other two."""

    def __init__(self):
        state = factories.running()
        first, second, third = (
            replace(state.deployment, number=number, revision=f"r{number}") for number in (1, 2, 3)
        )
        self.state = replace(state, previous=(first, second), deployment=third, rollout=None)
        labels = function_labels(state.function.third_party_id, state.function.parser_id, "function")
        labels |= {
            "serving.knative.dev/serviceUID": "uid",
            "serving.knative.dev/service": state.function.name,
        }
        annotations = {UNROUTED_AT: factories.NOW.strftime("%Y-%m-%dT%H:%M:%SZ")}
        self.revisions = {
            name: {"name": name, "labels": labels, "annotations": {**annotations}} for name in ("r1", "r2")
        }
        self.seconds = 91
        self.metadata = {"uid": "uid", "generation": 3, "annotations": {NUMBER: "3"}}
        self.spec, self.reads = {}, []
        self.status = {
            "observedGeneration": 3,
            "latestCreatedRevisionName": "r3",
            "latestReadyRevisionName": "r3",
        }
        self.cleanup = RevisionCleanup(
            self, self.find_state, lambda: factories.NOW + datetime.timedelta(seconds=self.seconds)
        )

    def list_unrouted_revisions(self):
        return [
            {"metadata": metadata, "spec": {"timeoutSeconds": 90}} for metadata in self.revisions.values()
        ]

    def service(self, function):
        self.reads.append("service")
        return {"metadata": self.metadata, "spec": self.spec, "status": self.status}

    def find_state(self, function):
        self.reads.append("record")
        if self.state is None:
            raise DependencyUnavailable("the storage is unavailable")
        return self.state

    def delete_revision(self, metadata):
        return bool(self.revisions.pop(metadata["name"]))

    def list_remaining(self):
        self.cleanup.run_once()
        return [*self.revisions]


@pytest.fixture
def world():
    return World()


def test_deletes_unused_revisions_and_then_reads_nothing(world):
    assert [world.cleanup.run_once(), world.cleanup.run_once()] == [2, 0]
    assert (world.revisions, world.reads) == ({}, ["service", "record"])


@pytest.mark.parametrize(
    ("part", "fields"),
    [
        ("spec", {"traffic": [{"revisionName": "r2", "tag": "r2"}, {"latestRevision": True}]}),
        ("status", {"traffic": [{"revisionName": "r2", "percent": 100}]}),
        ("status", {"latestReadyRevisionName": "r2"}),
        ("status", {"latestCreatedRevisionName": "r2"}),
    ],
)
def test_keeps_what_the_service_names(world, part, fields):
    getattr(world, part).update(fields)
    assert world.list_remaining() == ["r2"]


@pytest.mark.parametrize(
    "fields",
    [
        {"stable": 2},
        {"stable_revision": "r2"},
        {"watch": Watch(stable=2, stable_revision="r2", step_at=factories.NOW)},
    ],
)
def test_keeps_what_a_rollout_can_return_to(world, fields):
    world.state = replace(world.state, rollout=Rollout(policy=AT_ONCE, began_at=factories.NOW, **fields))
    assert world.list_remaining() == ["r2"]


def test_keeps_the_revision_of_durable_runs(world):
    first, second = world.state.previous
    durable = factories.with_spec(first, configuration=replace(first.configuration, durable=Durable()))
    world.state = replace(world.state, previous=(durable, second))
    assert world.list_remaining() == ["r1"]


def test_keeps_a_revision_while_a_request_may_wait_for_it(world):
    world.seconds = 90
    assert (world.list_remaining(), world.reads) == (["r1", "r2"], [])


@pytest.mark.parametrize("annotations", [None, {}, {UNROUTED_AT: "soon"}, {UNROUTED_AT: "2020-01-01"}])
def test_keeps_a_revision_that_lost_its_route_at_an_unknown_time(world, annotations):
    world.revisions["r1"]["annotations"] = annotations
    assert world.list_remaining() == ["r1"]


def test_keeps_what_an_operator_preserves(world):
    world.revisions["r1"]["annotations"] |= {"serving.knative.dev/no-gc": "true"}
    assert world.list_remaining() == ["r1"]


@pytest.mark.parametrize("fields", [{"generation": 4}, {"annotations": {NUMBER: "4"}}])
def test_waits_until_an_update_is_observed_and_recorded(world, fields):
    world.metadata |= fields
    assert world.list_remaining() == ["r1", "r2"]


@pytest.mark.parametrize("state", [None, factories.absent()], ids=["unreadable", "absent"])
def test_deletes_nothing_without_a_record(world, state):
    world.state = state
    assert world.list_remaining() == ["r1", "r2"]


@pytest.mark.parametrize("fields", [{"annotations": {}}, {"uid": "other"}])
def test_reads_the_service_of_another_owner_once_and_deletes_nothing(world, fields):
    world.metadata |= fields
    world.cleanup.run_once()
    assert (world.list_remaining(), world.reads) == (["r1", "r2"], ["service"])
