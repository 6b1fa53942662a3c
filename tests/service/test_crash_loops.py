"""A function whose process keeps exiting, as three replicas see it."""

import json

import pytest

from automation.functions.inputs import RolloutObserved
from automation.runs.batches import parse_batch
from automation.runs.failure_samples import PROCESS_ENDED
from components.manifests import invocation_records
from components.manifests.metadata import function_labels
from tests.automation.invocations.terminated_pods import terminated_pod
from tests.automation.tables import cases
from tests.service.rest_harness import client_of
from tests.service.test_health_alerts import owner  # noqa: F401

REVISION = "p1-00001"


class Instance:
    def __init__(self, owner):  # noqa: F811
        self.owner, self.world, self.pod = owner, owner.world, None
        self.world.automation.updates.process_observation(
            self.world.function, RolloutObserved(number=1, ready=True, revision=REVISION)
        )
        for replica in owner.replicas:
            automation = replica.automation
            automation.process_exits._pods = automation.crash_loops.list_pods = lambda _: [self.pod]

    def crash(self, count, *, seconds=5, revision=REVISION, sends_records=True):
        labels = function_labels("tp1", "p1", "function")
        labels |= {"serving.knative.dev/service": "lambda-tp1-p1", "serving.knative.dev/revision": revision}
        annotations = invocation_records.annotations(sends_records=sends_records)
        for _ in range(count):
            self.world.clock.forward(seconds=seconds)
            at = self.world.clock().isoformat()
            self.pod = terminated_pod(
                3, "card 4111", at=at, name="pod", labels=labels, annotations=annotations
            )
            self.check()

    def check(self):
        """Return for each replica whether it finds a crash loop."""
        for replica in 2 * self.owner.replicas:
            replica.automation.process_exits.run_once(lambda: False)
            replica.automation.crash_loops.run_once()
        return [each.automation.crash_loops.is_crashing(self.world.function) for each in self.owner.replicas]

    async def report(self, error=None):
        """Send the record of an invocation to the last replica."""
        record = {"at": 0, "ms": 1, "event": {"id": "1"}, **({"error": {"message": error}} if error else {})}
        lines = [{"id": "1", "failed": int(bool(error))}, record]
        batch = parse_batch("\n".join(map(json.dumps, lines)).encode())
        await self.owner.replicas[-1].automation.records.receive(self.pod, self.world.function, batch)


@pytest.fixture
def instance(owner):  # noqa: F811
    instance = Instance(owner)
    for replica in owner.replicas:
        replica.automation.crash_loops.system = replica.automation.process_exits._system = ClockedSystem(
            owner.world.clock
        )
    return instance


class ClockedSystem:
    def __init__(self, clock):
        self.now, self.time = clock, lambda: clock().timestamp()


async def test_status_and_alert_name_the_crash(instance):
    instance.crash(6)
    assert await instance.owner.list_reasons() == []
    instance.crash(1)

    assert await instance.owner.list_reasons() == ["Crashing"]
    status = (await client_of(instance.world).json("/functions/tp1/p1"))["status"]
    assert status["state"] == "failing"
    assert status["conditions"][0]["line"] == "the function keeps crashing: exit code 3"
    assert await instance.owner.wait(seconds=30) == ["tp1/p1 is failing"]
    assert "keeps crashing: exit code 3" in str(instance.owner.sink.got)
    assert "4111" not in str([status, instance.owner.sink.got])

    instance.crash(20, seconds=120)
    assert await instance.owner.settle() == []
    await instance.report()
    assert instance.check() == [False] * 3
    assert await instance.owner.settle() == ["tp1/p1 is no longer failing"]


@cases(success=(None, False), timeout=("timed out", False), crash=(PROCESS_ENDED, True))
async def test_completion_at_any_replica_prevents_a_crash_loop(error, is_crashing, instance):
    for _ in range(5):
        instance.crash(6)
        await instance.report(error)

    instance.crash(1)
    assert instance.check() == [is_crashing] * 3


async def test_replay_of_one_event_is_no_crash_loop(instance):
    instance.crash(6)
    instance.crash(1, seconds=300)
    instance.crash(5)
    assert instance.check() == [False] * 3


async def test_image_without_records_is_not_judged(instance):
    instance.crash(10, sends_records=False)
    assert instance.check() == [False] * 3


async def test_revision_without_traffic_is_not_reported(instance):
    instance.crash(10, revision="p1-00000")
    assert await instance.owner.list_reasons() == []
    assert await instance.owner.wait(seconds=30) == []
