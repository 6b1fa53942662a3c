"""Brokers, Triggers and PingSources: what they say of themselves, also after changes and restarts."""

import asyncio
from datetime import UTC, datetime, timedelta
from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from emulator import json_lines
from emulator.apiserver.kinds import BROKER, PINGSOURCE, SERVICE, TRIGGER
from emulator.eventing.undelivered_events import Journal
from tests.emulator.eventing.conftest import FUNCTION, NS, until

CORE_SERVICE = {"ref": {"apiVersion": "v1", "kind": "Service", "name": "fn"}}
DEFAULT_BROKER = {"ref": {"apiVersion": "eventing.knative.dev/v1", "kind": "Broker", "name": "default"}}


async def test_brokers_and_triggers_are_ready_with_their_addresses(world):
    world.make(SERVICE, "fn", {"ports": [{"port": 8080}]})
    delivery = {"deadLetterSink": {"uri": "http://sink/"}}
    status = await world.trigger(CORE_SERVICE | {"uri": "/a"}, delivery=delivery)
    broker = await world.ready("default", kind=BROKER)

    assert broker["address"]["url"] == f"{world.eventing.url}/{NS}/default"
    assert broker["observedGeneration"] == 1
    assert status["subscriberUri"] == f"http://fn.{NS}.svc.cluster.local:8080/a"
    assert status["deadLetterSinkUri"] == "http://sink/"
    names = "BrokerReady DeadLetterSinkResolved DependencyReady Ready SubscriberResolved SubscriptionReady"
    assert [one["type"] for one in status["conditions"]] == names.split()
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
async def test_a_trigger_names_what_cannot_be_used(world, nowhere, spec, says, why):
    await world.trigger(nowhere, says=says, **spec)
    assert why in str(await world.ready("t", "Ready: False"))


async def test_a_trigger_waits_for_its_broker_and_its_subscriber_keeps_the_events_and_follows_a_move(world):
    first, second = await world.subscriber(), await world.subscriber()
    await world.trigger(FUNCTION, broker="late", says='Ready: False BrokerDoesNotExist Broker "late" does')
    world.broker("late")
    await world.ready("t", f"Ready: False Unable to get the Subscriber's URI failed to get object {NS}/fn")
    assert await world.post(broker="late", id="early") == 202
    world.function()
    await world.ready("t", "SubscriberResolved: False Unable to get the Subscriber's URI address not set")
    world.move_function(first.url)
    await first.gets()
    world.move_function(second.url)
    await world.ready("t", f"subscriberUri: {second.url}")
    await world.post(broker="late", id="moved")
    assert (await second.ids(), await first.ids()) == (["moved"], ["early"])


async def test_a_trigger_that_is_changed_or_deleted_gets_nothing_more_by_its_old_self(world):
    changed, gone = await world.takes(wants={"type": "old"}), await world.takes("gone", parallelism=1)
    gone.open.clear()
    assert (await world.post(), await world.post(), await gone.ids()) == (202, 202, ["e1"])
    world.store.delete(TRIGGER, NS, "gone")
    world.change(TRIGGER, "t", filter={"attributes": {"type": "new"}})
    await world.ready("t", "observedGeneration: 2")
    await world.post(id="1", type="old")
    await world.post(id="2", type="new")
    assert (await changed.ids(), await gone.ids()) == (["2"], ["e1"])
    await until(lambda: not list(Journal(world.journal).pending()))


async def test_after_a_restart_events_come_that_waited_or_were_cut_off_and_no_others(world):
    await world.trigger(FUNCTION, "waits", says="Ready: False")
    done, slow = await world.takes("done"), await world.takes("slow", parallelism=1)
    slow.open.clear()
    await world.post(id="1", body=b"\0binary")
    await world.post(id="2", body=None)
    await until(lambda: slow.received and all(one[1] != "done" for one in Journal(world.journal).pending()))
    await world.restart()

    slow.open.set()
    late = await world.takes("waits", parallelism=1)
    await world.trigger(done.url, "done")
    await world.trigger(slow.url, "slow", parallelism=1)
    await world.post(id="3")
    assert (await late.ids(3), late.received[0]["body"]) == (["1", "2", "3"], b"\0binary")
    assert (sorted(await done.ids(3)), await slow.ids(4)) == (["1", "2", "3"], ["1", "1", "2", "3"])


async def test_a_stop_lets_a_delivery_under_way_end(world):
    subscriber = await world.takes()
    subscriber.open.clear()
    await world.post()
    await subscriber.gets()
    asyncio.get_running_loop().call_soon(subscriber.open.set)
    await world.eventing.stop()
    assert (world.journal.stat().st_size > 0, list(Journal(world.journal).pending())) == (True, [])


@pytest.fixture(scope="module", autouse=True)
def short_journals():
    with mock.patch.object(json_lines, "COMPACT_FROM_BYTES", 200):
        yield


@given(st.lists(st.tuples(st.booleans(), st.integers(0, 9), st.sampled_from("ab")), max_size=40))
def test_the_journal_has_what_is_not_acknowledged_also_after_half_a_line(tmp_path_factory, operations):
    path, expected = tmp_path_factory.mktemp("journal") / "j.jsonl", {}
    journal = Journal(path)
    for is_put, number, queue in operations:
        if is_put:
            made = journal.put({"n": number}, {queue, "b"})
            expected[made, queue] = expected[made, "b"] = {"n": number}
        else:
            journal.ack(number, queue)
            expected.pop((number, queue), None)
    journal.close()
    with path.open("a") as file:
        file.write('{"put": 2, "que')
    for one in (journal, again := Journal(path)):
        assert {(number, queue): message for number, queue, message in one.pending()} == expected
    assert again.put({}, "a") > max(expected, default=[0])[0]
    again.close()


def test_the_journal_does_not_grow_with_what_is_delivered(tmp_path):
    journal = Journal(tmp_path / "j.jsonl")
    for _ in range(100):
        journal.ack(journal.put({}, "a"), "a")
    journal.close()
    assert (tmp_path / "j.jsonl").stat().st_size < 300


class Clock:
    """Stands at noon until it is moved."""

    time = datetime(2026, 1, 31, 12, tzinfo=UTC)

    def now(self):
        return self.time

    async def reach(self, moment):
        await until(lambda: self.time >= moment)


@pytest.fixture
async def clock(world):
    await world.restart(clock=(made := Clock()))
    return made


async def pinged(world, name, *answers, **spec):
    """Return a subscriber whose PingSource is ready."""
    subscriber = await world.subscriber(*answers)
    world.make(PINGSOURCE, name, {"sink": {"uri": subscriber.url}, **spec})
    await world.ready(name, kind=PINGSOURCE)
    return subscriber


async def test_a_ping_comes_at_its_second_by_its_present_schedule(world, clock):
    changed = await pinged(world, "changed", schedule="1 0 12 * * *", contentType="text/plain", data="hi")
    gone = await pinged(world, "gone", schedule="1 0 12 * * *")
    world.change(PINGSOURCE, "changed", schedule="30 0 12 * * *")
    world.store.delete(PINGSOURCE, NS, "gone")
    witness = await pinged(world, "witness", schedule="29 0 12 * * *")

    clock.time += timedelta(seconds=29)
    await witness.gets()
    assert changed.received == gone.received == []
    clock.time += timedelta(seconds=1)
    (event,) = await changed.gets()
    assert (event["type"], event["time"]) == ("dev.knative.sources.ping", "2026-01-31T12:00:30Z")
    assert (event["source"], event["body"]) == (f"/apis/v1/namespaces/{NS}/pingsources/changed", b"hi")


async def test_a_ping_is_sent_until_it_is_taken_and_missed_ones_are_not_made_up_for(world, clock):
    subscriber = await pinged(world, "p", [503, 503, 202], ceOverrides={"extensions": {"who": "me"}})
    clock.time += timedelta(hours=1)
    await subscriber.gets(3)
    clock.time += timedelta(minutes=1)
    *tries, last = await subscriber.ids(4)
    assert (len(set(tries)), last in tries) == (1, False)
    assert [one["time"][11:16] + one["who"] for one in subscriber.received[2:]] == ["12:01me", "13:01me"]


async def test_a_broker_can_be_the_sink_of_a_ping_and_the_subscriber_of_a_trigger(world, clock):
    subscriber = await world.takes()
    world.broker("first")
    await world.trigger(DEFAULT_BROKER, "over", broker="first")
    await pinged(world, "p", sink={"ref": DEFAULT_BROKER["ref"] | {"name": "first"}})
    clock.time += timedelta(minutes=1)
    assert (await subscriber.gets())[0]["type"] == "dev.knative.sources.ping"


async def test_a_ping_source_that_cannot_send_says_so(world, nowhere):
    for name, spec, reason in [
        ("a", {"schedule": "x"}, "InvalidSpec"),
        ("b", {"timezone": "Nowhere"}, "InvalidSpec"),
        ("c", {"dataBase64": "!"}, "InvalidSpec"),
        ("d", {"sink": CORE_SERVICE}, "NotFound"),
    ]:
        world.make(PINGSOURCE, name, {"sink": {"uri": nowhere}, **spec})
        await world.ready(name, f"Ready: False {reason}", PINGSOURCE)
