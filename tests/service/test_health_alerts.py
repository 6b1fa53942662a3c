"""Owners get one alert event when a problem of a running function starts, and one when it ends."""

import asyncio
import runpy
from pathlib import Path

import pytest
from starlette.responses import PlainTextResponse

from automation.assembly.tasks import create_health_alerts
from automation.dead_letters.local_folder import FolderSessions
from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, Schedule
from automation.events.schedule_events import build_schedule_event
from automation.functions.missed_work import DeadLetterReport
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from automation.runs.record import FAILED, FAILURE_RESPONSE, SUCCEEDED, Entry, TriggeringEvent
from components.manifests.function import START_EVENT
from components.manifests.invocation_history import HistorySettings
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink, validated_data
from tests.service.rest_harness import client_of
from tests.support.tinyserver import Response

NIGHTLY = Schedule(name="nightly", cron="0 3 * * *", time_zone="", payload="null")


class Owner:
    """Receives the alerts of three replicas."""

    def __init__(self, world):
        self.world, self.sink = world, RecordingSink()
        self.replicas = [world, world.replica(), world.replica()]
        guarded = GuardedSink(self.sink, CircuitBreaker(NEVER_OPEN))
        self.tasks = [create_health_alerts(replica.automation, guarded) for replica in self.replicas]

    async def wait(self, **time):
        """Run the periodic tasks after some time, and return the summaries of the new events."""
        self.world.clock.forward(**time)
        count = len(self.sink.got)
        for replica in self.replicas:
            replica.parts.function_list.refresh_listing()
            list(replica.parts.function_list.recent_summaries())
            replica.automation.schedules.share()
            replica.automation.schedules.check()
        for task in self.tasks:
            await asyncio.to_thread(task.run_once)
        return [validated_data(event)["summary"] for event in self.sink.got[count:]]

    async def settle(self):
        return [*await self.wait(seconds=30), *await self.wait(minutes=5)]

    def record(self, event_id, kind=FAILED, **fields):
        world, event = self.world, TriggeringEvent(id=event_id, source="shop", type="order.paid")
        fields = {"code": "RUNTIME_ERROR", "message": "KeyError: '<GBP>'"} | fields
        world.parts.runs.add(
            [Entry(kind=kind, function=world.function, event=event, at=world.clock(), **fields)]
        )

    async def list_reasons(self):
        client = client_of(self.world)
        (listed,), described = (
            (await client.get("/functions")).json()["functions"],
            await client.get("/functions/tp1/p1"),
        )
        assert listed["status"]["conditions"] == described.json()["status"]["conditions"]
        return [condition["reason"] for condition in listed["status"]["conditions"]]


@pytest.fixture
async def owner(make, program, monkeypatch):
    monkeypatch.setattr("automation.dead_letters.counts._WAIT_SECONDS", 60)  # real time: a socket
    monkeypatch.setattr("automation.status.backlogs.READ_TIMEOUT_SECONDS", 60)  # real time: a socket
    world = make(dead_letters_url=program.url, holder="rights=deploy,operate")
    await world.deploy()
    yield (owner := Owner(world))
    for replica in owner.replicas[1:]:
        await replica.close()


@pytest.mark.parametrize("fields", [{}, {"kind": FAILURE_RESPONSE, "is_durable": True}])
async def test_nightly_failures_are_reported_once_and_resolved(owner, fields):
    assert await owner.settle() == []
    owner.record("monday", **fields)
    assert await owner.wait(seconds=30) == ["tp1/p1 is failing"]

    owner.tasks.reverse()  # Another replica takes over.
    assert await owner.wait(days=1) == []
    owner.record("tuesday", **fields)
    assert await owner.settle() == []

    assert [*await owner.wait(days=1), *await owner.settle()] == ["tp1/p1 is no longer failing"]
    assert owner.sink.types == ["notification.alert.warning", "notification.alert.info"]
    assert len({event["data"]["startsAt"] for event in owner.sink.got}) == 1


async def test_failure_that_a_retry_fixes_is_not_reported(owner):
    owner.record("first", code="TRANSIENT_ERROR")
    assert await owner.wait(seconds=1) == []
    owner.record("first", SUCCEEDED)
    assert await owner.settle() == []


async def test_outage_of_a_busy_function_is_resolved_by_its_replays(owner):
    for number in range(40):
        owner.record(str(number), code="TRANSIENT_ERROR", more=100)
    assert await owner.wait(minutes=10) == ["tp1/p1 is failing"]
    for number in range(40):
        owner.record(str(number), SUCCEEDED)
    assert await owner.settle() == ["tp1/p1 is no longer failing"]


async def test_replica_that_outlasts_its_lease_sends_no_second_event(owner):
    def stall():
        owner.world.clock.forward(minutes=2)
        owner.tasks[1].run_once()
        return DeadLetterReport()

    owner.tasks[0].count_dead_letters = stall
    owner.record("first")
    assert await owner.wait(seconds=30) == ["tp1/p1 is failing"]


async def test_alert_survives_an_outage_of_the_broker(owner):
    owner.record("first")
    owner.sink.failing = 1
    with pytest.raises(DependencyUnavailable):
        await owner.wait(seconds=30)

    owner.sink.failing, owner.tasks = 0, owner.tasks[1:]
    assert await owner.settle() == ["tp1/p1 is failing"]
    assert len({event["id"] for event in owner.sink.got}) == 1


async def test_mask_hides_the_error_message(owner):
    owner.world.specify(configuration=Configuration(calls=HistorySettings(mask=("currency",))))
    owner.record("first")
    assert await owner.settle() == ["tp1/p1 is failing"]
    assert "GBP" not in str(owner.sink.got)


async def test_dead_letters_are_a_condition_and_an_alert(owner, program, monkeypatch):
    program.store_dead_letter("a", type=START_EVENT, source="network.notifi.tp1", subject="p1")
    assert await owner.wait(seconds=30) == ["tp1/p1 has dead letters"]
    with monkeypatch.context() as patch:
        opened = []
        patch.setattr(FolderSessions, "open", opened.append)
        assert "DeadLetters" in await owner.list_reasons()
        assert opened == [], "an unchanged queue is not read again"
        patch.setattr(program, "app", PlainTextResponse(status_code=503))
        assert await owner.settle() == []

    await client_of(owner.world).post("/api/dlq/purge", json={"confirm": True})
    assert "DeadLetters" not in await owner.list_reasons()
    assert await owner.settle() == ["tp1/p1 has no more dead letters"]


async def test_tenant_above_its_share_is_reported(owner, program):
    program.configure(DLQ_MAX_LENGTH="2")
    program.store_dead_letter("a", type=START_EVENT, source="network.notifi.tp1", subject="p1")
    client = client_of(owner.world)

    assert "tp1/p1 has failed events that are not kept" in await owner.wait(seconds=30)
    assert "DeadLetterShareExceeded" in await owner.list_reasons()
    conditions = (await client.json("/status"))["conditions"]
    (condition,) = (each for each in conditions if each["reason"] == "DeadLetterShareExceeded")
    assert condition["title"] == "tp1/p1 is filling the dead-letter queue"
    assert "are not kept" in condition["line"]
    assert "dlq purge --tenant tp1" in condition["remedies"][0]["command"]

    await client.post("/api/dlq/purge", json={"confirm": True})
    assert "tp1/p1 has room for dead letters again" in await owner.settle()


async def test_healthy_sibling_is_not_reported_as_losing_events(owner, program):
    program.configure(DLQ_MAX_LENGTH="8")
    for name in "abcd":
        program.store_dead_letter(name, type=START_EVENT, source="network.notifi.tp1", subject="broken")

    conditions = (await client_of(owner.world).json("/status"))["conditions"]

    assert "tp1/broken is filling the dead-letter queue" in [each["title"] for each in conditions]
    assert "DeadLetterShareExceeded" not in await owner.list_reasons()


async def test_missed_schedule_is_a_condition_and_an_alert(owner):
    world = owner.world

    async def fire():
        event = build_schedule_event("tp1/p1", world.describe()["configuration"], "", "id", world.clock())
        headers = {"content-type": "application/cloudevents+json"}
        assert (await client_of(world).post("/events", json=event, headers=headers)).is_success

    world.specify(configuration=Configuration(schedules=(NIGHTLY,)))
    world.clock.now = world.clock.now.replace(hour=23, minute=0, second=0)
    assert [*await owner.wait(), *await owner.wait(hours=4)] == []
    await fire()
    owner.tasks.reverse()  # This replica has not seen the event.
    assert await owner.wait(days=1, minutes=4) == []

    assert await owner.wait(minutes=2) == ["tp1/p1 missed its schedule"]
    assert "ScheduleMissed" in await owner.list_reasons()
    await fire()
    assert await owner.settle() == ["tp1/p1 no longer misses its schedule"]

    world.clock.forward(hours=3)
    hourly = Schedule(**vars(NIGHTLY) | {"cron": "0 * * * *"})
    world.specify(configuration=Configuration(schedules=(hourly,)))
    assert await owner.settle() == [], "a changed schedule has not missed earlier times"


async def test_example_posts_an_alert_to_slack(owner, other_program, monkeypatch):
    owner.record("first")
    await owner.settle()
    other_program.handler = lambda request: Response(200)
    monkeypatch.setenv("SLACK_WEBHOOK_URL", other_program.url)

    example = runpy.run_path(str(Path(__file__).parents[2] / "examples/slack-alerts/handler.py"))
    example["handler"](owner.sink.got[0]["data"])

    assert other_program.requests[0].body["text"].splitlines() == [
        ":warning: tp1/p1 is failing",
        "1 invocation failed: KeyError: [needs the data permission]",
        "kn-lambda describe tp1/p1",
    ]
