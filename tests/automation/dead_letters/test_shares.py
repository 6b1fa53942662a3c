"""The tenants' shares of a dead-letter queue with the default limits."""

import contextlib
import time
from collections import Counter
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from aiormq.exceptions import ChannelAccessRefused, ChannelNotFoundEntity, DeliveryError

from automation.dead_letters import rabbitmq
from automation.dead_letters.model import failure_attributes, to_stored_message
from automation.dead_letters.shares import DeadLetterShares, QueueUsage
from automation.dead_letters.stores import DeadLetterQueue, DeadLetterStoreUnavailable
from automation.dead_letters.views import describe
from automation.events.http_event import HttpEvent
from automation.events.outcome_events import SUCCESS
from tests.automation.dead_letters.test_outcomes import START
from tests.automation.factories import NOW
from tests.automation.tables import cases


def build_letter(tenant="acme", status=422, response=b"", **attributes):
    attributes = (
        START | {"source": f"network.notifi.{tenant}"} | failure_attributes(status, "", response) | attributes
    )
    event = HttpEvent(attributes=attributes, content_type="", body=b"{}", structured=False)
    return describe(to_stored_message(event, retries=5, most_replays=3, now=NOW), most_replays=3)


def announce(lengths, age_seconds=0):
    """Return a consumer's shares after the dead-letter service has counted."""
    service, consumer = DeadLetterShares(), DeadLetterShares()
    usage = {
        DeadLetterQueue.WAITING: QueueUsage(lengths=Counter(lengths)),
        DeadLetterQueue.POISON: QueueUsage(),
    }
    service.update(usage, time.time() - age_seconds)
    consumer.read_announcement(service.build_announcement())
    return consumer


@cases(
    ample_room=({"acme": 24_999}, {}, False),
    half_full=({"acme": 25_000}, {}, True),
    within_its_share=({"other": 25_000, "acme": 2200}, {}, False),
    above_its_share=({"other": 25_000, "acme": 2300}, {}, True),
    first_in_a_full_queue=({"other": 50_000}, {}, False),
    stage=({"acme": 25_000}, {"tenant": "acme..pr-7"}, True),
    platform=({"": 40_000}, {"source": "ci"}, False),
    poison_queue_has_room=({"acme": 25_000}, {"replaycount": "3"}, False),
    outcome_during_an_outage=({"acme": 25_000}, {"type": SUCCESS, "status": 503}, False),
    refused_outcome=({"acme": 25_000}, {"type": SUCCESS, "status": 409}, False),
    rejected_outcome=({"acme": 25_000}, {"type": SUCCESS, "status": 400}, True),
)
def test_only_a_tenant_above_its_share_loses_events(lengths, fields, is_discarded):
    letter = build_letter(**fields)

    assert announce(lengths).should_discard(letter) == is_discarded
    assert not announce(lengths, age_seconds=1000).should_discard(letter)


def test_tenants_with_large_events_leave_room_between_two_counts():
    shares = announce({})

    for number in range(20):
        letter = replace(build_letter(f"broken-{number}"), size_bytes=2_000_000)
        while not shares.should_discard(letter):
            shares.add(letter)

    sizes = shares.usage[DeadLetterQueue.WAITING].sizes_bytes
    assert (sizes["broken-0"], sizes.total() < 1_900_000_000) == (1_000_000_000, True)


def fill(shares, *letters):
    """Let these functions fail in turns, until none has room."""
    while stored := [letter for letter in letters if not shares.should_discard(letter)]:
        for letter in stored:
            if not shares.should_discard(letter):
                shares.add(letter)


def build_large(function, tenant="acme"):
    return replace(build_letter(tenant, subject=function), size_bytes=2_000_000)


@cases(1, 2, 10)
def test_broken_functions_leave_room_for_a_healthy_sibling(count):
    service, consumer, broken = announce({}), DeadLetterShares(), [build_large(f"f{n}") for n in range(count)]
    fill(service, *broken)
    consumer.read_announcement(service.build_announcement())

    fill(consumer, build_large("healthy"))

    assert all(map(consumer.should_discard, broken))
    assert consumer.usage[DeadLetterQueue.WAITING].lengths["acme"] - 500 >= 45 // count


@cases(one_function_in_a_burst=([700],), one_after_the_other=([500, 45, 21, 13, 10, 8, 6],))
def test_healthy_sibling_has_room_however_much_its_tenant_holds(counts):
    shares = announce({})
    for number, count in enumerate(counts):
        for letter in [build_large(f"f{number}")] * count:
            shares.add(letter)

    assert (shares.should_discard(build_large("f0")), shares.should_discard(build_large("ok"))) == (
        True,
        False,
    )


def test_full_queue_discards_nothing_of_a_healthy_sibling():
    shares = announce({})
    shares.add(broken := build_large("broken"))

    shares.record_full_queue(broken)

    assert (shares.should_discard(broken), shares.should_discard(build_large("ok"))) == (True, False)


@cases(at_once=(True, 0.51), one_after_the_other=(False, 0.7))
def test_many_broken_functions_leave_other_tenants_their_room(at_once, limit):
    shares, letters = announce({}), [build_large(f"f{number}") for number in range(200)]

    for group in [letters] if at_once else zip(letters):
        fill(shares, *group)

    assert shares.usage[DeadLetterQueue.WAITING].sizes_bytes["acme"] < limit * 2_000_000_000
    assert not shares.should_discard(build_large("pay", "other"))


def test_first_letters_of_many_functions_do_not_fill_the_queue():
    shares = announce({})
    fill(shares, build_large("pay", "other"))

    for letter in (build_large(f"f{number}") for number in range(1000)):
        if not shares.should_discard(letter):
            shares.add(letter)

    assert shares.usage[DeadLetterQueue.WAITING].lengths["acme"] <= 50


def test_repeated_announcement_keeps_what_was_stored_since():
    shares = announce({"acme": 24_999})
    announcement = shares.build_announcement()

    shares.add(build_letter())
    shares.read_announcement(announcement)

    assert shares.should_discard(build_letter())


def test_partial_count_is_extrapolated():
    usage = QueueUsage(lengths=Counter(acme=9990, other=10))

    usage.extrapolate(30_000)

    assert (usage.is_above_share("acme"), usage.is_above_share("other")) == (True, False)


def test_refusal_cannot_be_listed_under_another_tenants_function():
    response = b'{"error":"the callback for acme/pay failed with status 413: too large"}'

    letters = [build_letter(tenant, 400, response, type=SUCCESS) for tenant in ("acme", "other")]

    assert [letter.listed_under for letter in letters] == ["acme/pay", ""]


@cases(missing_permission=(ChannelAccessRefused, True), no_consumer_yet=(ChannelNotFoundEntity, False))
async def test_failed_announcement_keeps_the_connection_for_dead_letters(error, is_reported, monkeypatch):
    letters, announcements = AsyncMock(), AsyncMock()
    announcements.publish.side_effect = error()
    monkeypatch.setattr(rabbitmq, "ReconnectingConnection", Mock(side_effect=[letters, announcements]))
    store = rabbitmq.RabbitmqDeadLetterStore(Mock(target_queue="events"))
    reported = pytest.raises(DeadLetterStoreUnavailable, match="events-replicas-shares")

    with reported if is_reported else contextlib.nullcontext():
        await store.announce_shares(b"{}")

    assert not letters.mock_calls
    announcements.disconnect.assert_awaited_once()


async def test_consumer_on_a_lost_node_fails_no_announcement(monkeypatch):
    connection = AsyncMock()
    connection.publish.side_effect = DeliveryError(None, Mock())
    monkeypatch.setattr(rabbitmq, "ReconnectingConnection", Mock(return_value=connection))

    await rabbitmq.RabbitmqDeadLetterStore(Mock(target_queue="events")).announce_shares(b"{}")

    connection.disconnect.assert_not_awaited()


async def test_periodic_requests_share_one_channel(monkeypatch):
    open_channel = AsyncMock(return_value=AsyncMock(is_closed=False))
    monkeypatch.setattr(rabbitmq.ReconnectingConnection, "_open_channel", open_channel)
    store = rabbitmq.RabbitmqDeadLetterStore(Mock())

    for request in (store.depth, store.poison_depth, store.check, store.depth):
        await request()

    open_channel.assert_awaited_once()
