"""Tests the status of Brokers, Triggers and PingSources across changes and restarts."""

import asyncio
from datetime import UTC, datetime, timedelta
from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from local.emulator import json_lines
from local.emulator.apiserver.kinds import BROKER, PINGSOURCE, SERVICE, TRIGGER
from local.emulator.eventing.broker import TriggerQueue
from local.emulator.eventing.undelivered_events import Journal
from tests.emulator.eventing.conftest import FUNCTION, NS
from tests.support.waiting import eventually_async

CORE_SERVICE = {"ref": {"apiVersion": "v1", "kind": "Service", "name": "fn"}}
DEFAULT_BROKER = {"ref": {"apiVersion": "eventing.knative.dev/v1", "kind": "Broker", "name": "default"}}


async def test_brokers_and_triggers_report_addresses(world):
    world.make(SERVICE, "fn", {"ports": [{"port": 8080}]})
    delivery = {"deadLetterSink": {"uri": "http://sink/"}}
    status = await world.trigger(CORE_SERVICE | {"uri": "/a"}, delivery=delivery)
    broker = await world.ready("default", kind=BROKER)

    assert broker["address"]["url"] == f"{world.eventing.ingress_url}/{NS}/default"
    assert broker["observedGeneration"] == 1
    assert status["subscriberUri"] == f"http://fn.{NS}.svc.cluster.local:8080/a"
    assert status["deadLetterSinkUri"] == "http://sink/"
    names = "BrokerReady DeadLetterSinkResolved DependencyReady Ready SubscriberResolved SubscriptionReady"
    assert [condition["type"] for condition in status["conditions"]] == names.split()
    world.function()
    world.move_function("http://fn.localhost")
    await world.ready("t", "subscriberUri: http://fn.localhost/a")


@pytest.mark.parametrize(
    ("spec", "says", "why"),
    [
        (
            {"filters": [{"nosuch": {}}]},
            "SubscriptionReady: False FilterNotSupported",
            "unknown filter nosuch",
        ),
        ({"delivery": {"timeout": "1s"}}, "SubscriptionReady: False InvalidDelivery", "ISO 8601"),
        ({"delivery": {"deadLetterSink": {"uri": "no"}}}, "DeadLetterSinkResolved: False", "uri is 'no'"),
    ],
)
async def test_trigger_status_names_invalid_field(world, nowhere, spec, says, why):
    await world.trigger(nowhere, says=says, **spec)
    assert why in str(await world.ready("t", "Ready: False"))


async def test_trigger_waits_for_broker_and_subscriber(world):
    first, second = await world.subscriber(), await world.subscriber()
    await world.trigger(FUNCTION, broker="late", says='Ready: False BrokerDoesNotExist Broker "late" does')
    world.broker("late")
    await world.ready("t", f"Ready: False Unable to get the Subscriber's URI failed to get object {NS}/fn")
    assert await world.post(broker="late", id="early") == 202
    world.function()
    await world.ready("t", "SubscriberResolved: False Unable to get the Subscriber's URI address not set")
    world.move_function(first.url)
    await first.wait_for_requests()
    world.move_function(second.url)
    await world.ready("t", f"subscriberUri: {second.url}")
    await world.post(broker="late", id="moved")
    assert (await second.ids(), await first.ids()) == (["moved"], ["early"])


async def test_trigger_change_and_deletion_take_effect(world):
    changed, gone = await world.subscribe(wants={"type": "old"}), await world.subscribe("gone", parallelism=1)
    gone.open.clear()
    assert (await world.post(), await world.post(), await gone.ids()) == (202, 202, ["e1"])
    world.store.delete(TRIGGER, NS, "gone")
    world.change(TRIGGER, "t", filter={"attributes": {"type": "new"}})
    await world.ready("t", "observedGeneration: 2")
    await world.post(id="1", type="old")
    await world.post(id="2", type="new")
    assert (await changed.ids(), await gone.ids()) == (["2"], ["e1"])
    await eventually_async(lambda: not list(Journal(world.journal).pending()))


async def test_retry_goes_to_the_current_subscriber(world):
    old, new = await world.subscriber([503] * 1000), await world.subscriber()
    await world.trigger(
        {"uri": old.url}, delivery={"retry": 1000, "backoffPolicy": "linear", "backoffDelay": "PT0.01S"}
    )
    await world.post()
    await eventually_async(lambda: old.received)

    world.change(TRIGGER, "t", subscriber={"uri": new.url})

    assert await new.ids() == ["e1"]


async def test_restart_redelivers_only_pending_events(world):
    await world.trigger(FUNCTION, "waits", says="Ready: False")
    done, slow = await world.subscribe("done"), await world.subscribe("slow", parallelism=1)
    slow.open.clear()
    await world.post(id="1", body=b"\0binary")
    await world.post(id="2", body=None)
    await eventually_async(
        lambda: slow.received and all(entry[1] != "done" for entry in Journal(world.journal).pending())
    )
    await world.restart()

    slow.open.set()
    late = await world.subscribe("waits", parallelism=1)
    await world.trigger(done.url, "done")
    await world.trigger(slow.url, "slow", parallelism=1)
    await world.post(id="3")
    assert (await late.ids(3), late.received[0]["body"]) == (["1", "2", "3"], b"\0binary")
    assert (sorted(await done.ids(3)), await slow.ids(4)) == (["1", "2", "3"], ["1", "1", "2", "3"])


async def test_stop_finishes_in_flight_delivery(world, monkeypatch):
    subscriber = await world.subscribe()
    subscriber.open.clear()
    await world.post()
    await subscriber.wait_for_requests()
    close = TriggerQueue.close

    async def respond_during_close(queue, **options):
        asyncio.get_running_loop().call_soon(subscriber.open.set)
        await close(queue, **options)

    monkeypatch.setattr(TriggerQueue, "close", respond_during_close)
    monkeypatch.setattr(world.eventing, "_grace", 60)
    await world.eventing.stop()
    assert (world.journal.stat().st_size > 0, list(Journal(world.journal).pending())) == (True, [])


@pytest.fixture(scope="module", autouse=True)
def short_journals():
    with mock.patch.object(json_lines, "COMPACT_FROM_BYTES", 200):
        yield


@given(st.lists(st.tuples(st.booleans(), st.integers(0, 9), st.sampled_from("ab")), max_size=40))
def test_journal_keeps_unacknowledged_after_torn_write(tmp_path_factory, operations):
    path, expected = tmp_path_factory.mktemp("journal") / "j.jsonl", {}
    journal = Journal(path)
    for is_put, number, queue in operations:
        if is_put:
            sequence = journal.put({"n": number}, {queue, "b"})
            expected[sequence, queue] = expected[sequence, "b"] = {"n": number}
        else:
            journal.ack(number, queue)
            expected.pop((number, queue), None)
    journal.close()
    with path.open("a") as file:
        file.write('{"put": 2, "que')
    for reader in (journal, again := Journal(path)):
        assert {(number, queue): message for number, queue, message in reader.pending()} == expected
    assert again.put({}, "a") > max(expected, default=[0])[0]
    again.close()


def test_journal_is_compacted(tmp_path):
    journal = Journal(tmp_path / "j.jsonl")
    for _ in range(100):
        journal.ack(journal.put({}, "a"), "a")
    journal.close()
    assert (tmp_path / "j.jsonl").stat().st_size < 300


class Clock:
    """A clock that stays at noon until a test advances it."""

    time = datetime(2026, 1, 31, 12, tzinfo=UTC)

    def now(self):
        return self.time

    async def sleep_until(self, moment):
        await eventually_async(lambda: self.time >= moment)


@pytest.fixture
async def clock(world):
    await world.restart(clock=(made := Clock()))
    return made


async def subscribe_to_pings(world, name, *responses, **spec):
    """Return a subscriber whose PingSource is ready."""
    subscriber = await world.subscriber(*responses)
    world.make(PINGSOURCE, name, {"sink": {"uri": subscriber.url}, **spec})
    await world.ready(name, kind=PINGSOURCE)
    return subscriber


async def test_ping_follows_current_schedule(world, clock):
    changed = await subscribe_to_pings(
        world, "changed", schedule="1 0 12 * * *", contentType="text/plain", data="hi"
    )
    gone = await subscribe_to_pings(world, "gone", schedule="1 0 12 * * *")
    world.change(PINGSOURCE, "changed", schedule="30 0 12 * * *")
    world.store.delete(PINGSOURCE, NS, "gone")
    witness = await subscribe_to_pings(world, "witness", schedule="29 0 12 * * *")

    clock.time += timedelta(seconds=29)
    await witness.wait_for_requests()
    assert changed.received == gone.received == []
    clock.time += timedelta(seconds=1)
    (event,) = await changed.wait_for_requests()
    assert (event["type"], event["time"]) == ("dev.knative.sources.ping", "2026-01-31T12:00:30Z")
    assert (event["source"], event["body"]) == (f"/apis/v1/namespaces/{NS}/pingsources/changed", b"hi")


async def test_ping_retries_and_skips_missed_ticks(world, clock):
    subscriber = await subscribe_to_pings(
        world, "p", [503, 503, 202], ceOverrides={"extensions": {"who": "me"}}
    )
    clock.time += timedelta(hours=1)
    await subscriber.wait_for_requests(3)
    clock.time += timedelta(minutes=1)
    *tries, last = await subscriber.ids(4)
    assert (len(set(tries)), last in tries) == (1, False)
    assert [request["time"][11:16] + request["who"] for request in subscriber.received[2:]] == [
        "12:01me",
        "13:01me",
    ]


async def test_broker_can_be_sink_and_subscriber(world, clock):
    subscriber = await world.subscribe()
    world.broker("first")
    await world.trigger(DEFAULT_BROKER, "over", broker="first")
    await subscribe_to_pings(world, "p", sink={"ref": DEFAULT_BROKER["ref"] | {"name": "first"}})
    clock.time += timedelta(minutes=1)
    assert (await subscriber.wait_for_requests())[0]["type"] == "dev.knative.sources.ping"


async def test_invalid_ping_source_is_not_ready(world, nowhere):
    for name, spec, reason in [
        ("a", {"schedule": "x"}, "InvalidSpec"),
        ("b", {"timezone": "Nowhere"}, "InvalidSpec"),
        ("c", {"dataBase64": "!"}, "InvalidSpec"),
        ("d", {"sink": CORE_SERVICE}, "NotFound"),
    ]:
        world.make(PINGSOURCE, name, {"sink": {"uri": nowhere}, **spec})
        await world.ready(name, f"Ready: False {reason}", PINGSOURCE)
