"""Which events have their data stored, and what happens while the bucket or the consumer fails."""

import asyncio
import json
from unittest.mock import AsyncMock, Mock

import pytest

from automation.dead_letters.outcomes import build_local_outcome
from automation.errors import BacklogFull, DependencyUnavailable, InvalidEvent
from automation.events import stored_data
from automation.events.event_content import Content
from automation.events.model import FunctionId
from automation.events.stored_data import Reference
from automation.invocations.fan_outs import FanOuts
from automation.invocations.routing_decisions import Audience, FanOut
from automation.invocations.start_events import TraceContext, start_attributes
from automation.invocations.stored_events import RENEWAL_SECONDS, WRITE_SECONDS, StoredEvents
from automation.outbox.sinks import EventNotAccepted
from kn_common.system import REAL
from tests.support.blocks import encode_block, generate_block

pytestmark = pytest.mark.virtual_clock

ATTRIBUTES = {"id": "17", "source": "chain", "type": "block", "correlationid": "c"}
BLOCK = Content("application/json", encode_block(generate_block(17, 100_000)))
FUNCTIONS = (FunctionId("acme", "parser"), FunctionId("other", "parser"))


class Platform:
    def __init__(self):
        self.objects, self.has_room = {}, True
        self.bucket = Mock(get=self.objects.get, put=Mock(side_effect=self.put))
        self.consumer = AsyncMock()
        self.events = StoredEvents(self.bucket, lambda: self.has_room, REAL)

    def put(self, key, data, _):
        self.objects[key] = data

    async def publish(self, content=BLOCK):
        """Returns the reference that the consumer gets, or None if the event keeps its data."""
        fan_outs = FanOuts(self.consumer, self.events, lambda _: None)
        if not await fan_outs.send(ATTRIBUTES, content, Audience(FUNCTIONS), is_shared=True):
            return None
        request = FanOut.decode(self.consumer.send_async.call_args.args[0].body)
        assert (request.attributes, request.audience.functions) == (ATTRIBUTES, FUNCTIONS)
        return Reference.decode(request.content.data)


@pytest.fixture
async def platform():
    yield (platform := Platform())
    platform.events.close()


async def test_data_is_stored_once_for_all_subscribers(platform):
    reference = await platform.publish()

    assert platform.objects == {stored_data.FOLDER + reference.key: BLOCK.data}
    assert await platform.events.restore(reference.encode()) == BLOCK


async def test_data_that_the_history_can_record_is_not_stored(platform):
    assert not await platform.publish(Content("text/plain", b"x" * stored_data.MAX_UNSTORED_BYTES))
    assert await platform.publish(Content("text/plain", b"x" * (stored_data.MAX_UNSTORED_BYTES + 1)))


@pytest.mark.parametrize("fault", ["down", "slow", "full"])
async def test_event_keeps_its_data_during_an_outage_and_most_do_not_wait(platform, fault):
    platform.has_room = fault != "full"
    faults = {"down": DependencyUnavailable("down"), "slow": lambda *_: REAL.sleep(30)}
    platform.bucket.put.side_effect, started_at = faults.get(fault), REAL.monotonic()

    assert [await platform.publish() for _ in range(20)] == [None] * 20

    assert REAL.monotonic() - started_at < 3.1 * WRITE_SECONDS
    platform.consumer.send_async.assert_not_called()
    platform.bucket.put.side_effect, platform.has_room = platform.put, True
    await asyncio.sleep(60)
    assert await platform.publish()


async def test_only_a_consumer_that_has_queued_nothing_leads_to_copies(platform):
    platform.consumer.send_async.side_effect = EventNotAccepted("no such route", 404)
    assert not await platform.publish()

    for error in (EventNotAccepted("an alarm", 503), DependencyUnavailable("no response"), BacklogFull(1)):
        platform.consumer.send_async.side_effect = error
        with pytest.raises(type(error)):
            await platform.publish()


async def test_reads_renew_the_data_once_a_day(platform):
    key, writes = (await platform.publish()).key, []
    for _ in range(5):
        await asyncio.sleep(0.6 * RENEWAL_SECONDS)
        await asyncio.gather(platform.events.read(key), platform.events.read(key))
        await asyncio.sleep(1)
        writes.append(platform.bucket.put.call_count)

    assert (writes, platform.objects) == ([1, 2, 2, 3, 3], {stored_data.FOLDER + key: BLOCK.data})


async def test_failed_renewal_fails_no_read_and_is_repeated(platform):
    key = (await platform.publish()).key
    platform.bucket.put.side_effect = DependencyUnavailable("down")
    await asyncio.sleep(2 * RENEWAL_SECONDS)
    for _ in range(2):
        assert await platform.events.read(key) == BLOCK.data
        await asyncio.sleep(1)

    assert platform.bucket.put.call_count == 3


async def test_only_stored_data_can_be_read(platform):
    platform.objects["event-data/../runs/calls"] = b"another tenant's"
    assert await platform.events.read("../runs/calls") is None
    expired = Reference(f"1700000000-{'0' * 32}", 5, "text/plain").encode()
    with pytest.raises(InvalidEvent, match="has expired"):
        await platform.events.restore(expired)


async def test_failure_is_reported_with_the_context_id_of_the_stored_data(platform):
    data = json.dumps({"nested": {"contextId": "no"}, "contextId": "run-1"}).encode().ljust(40_000)
    reference = await platform.publish(Content("application/json", data))
    trace = TraceContext(correlation_id="c", traceparent=None, tracestate="")
    attributes = {
        name: value for name, value in start_attributes(FUNCTIONS[0], ATTRIBUTES, trace).items() if value
    }

    outcome = build_local_outcome(attributes | {"knativeerrorcode": "400"}, reference.encode(), REAL.now())

    assert json.loads(outcome.body)["contextId"] == "run-1"


@pytest.mark.parametrize(
    "changes",
    [{"key": "../x"}, {"size": 0}, {"size": "5"}, {"size": 2**40}, {"type": "a/b\r\nce-id: x"}, {"type": 1}],
)
def test_invalid_reference_is_rejected(changes):
    members = json.loads(Reference(f"1700000000-{'0' * 32}", 5, "text/plain").encode())
    with pytest.raises(InvalidEvent, match="reserved for the platform"):
        Reference.decode(json.dumps(members | changes).encode())


def test_delivery_names_its_key_and_keeps_the_senders_attributes():
    reference = Reference(f"1700000000-{'0' * 32}", 5, "text/plain")
    headers = {"ce-invocation": "{%22id%22:%22100%25%22}", "ce-dataref": "s3://own", "content-type": "x/y"}

    restored = reference.restore_headers(headers)

    assert (stored_data.find_delivered_key(restored), stored_data.find_delivered_key(headers)) == (
        reference.key,
        None,
    )
    assert (restored["ce-dataref"], restored["content-type"]) == ("s3://own", "text/plain")
    assert "100%25" in restored["ce-invocation"]
