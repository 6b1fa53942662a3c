"""When an ordered function counts as blocked, and what the leader knows about its queue."""

import datetime
import json

import pytest

from automation.consumer.backlog_ledger import OrderedLedger, OrderedReport
from automation.consumer.backlogs import Backlog, Subscriber, decode_backlogs, encode_backlogs
from automation.consumer.http_client import HttpResponse
from automation.consumer.messages import notice_message
from automation.consumer.ordered_failures import Head, reveal_failure
from automation.consumer.stored_deliveries import EXPIRED
from automation.events.model import FunctionId
from automation.events.outcome_events import ERROR, SUCCESS, InvocationIds
from automation.functions.backlog import Blocker
from tests.automation.tables import cases

FUNCTION = FunctionId("acme", "parser")
IDS = InvocationIds.read(FUNCTION, {"id": "17", "source": "chain"})
NOW = datetime.datetime(2026, 1, 31, tzinfo=datetime.UTC)
TEMPORARY, CRASH = HttpResponse(503, {}, b""), HttpResponse(502, {}, b"")
PERMANENT = HttpResponse(422, {}, b'{"error": {"code": "RUNTIME_ERROR", "message": "no"}}')
EVENT = notice_message(b'{"contextId": "c"}')
BLOCKER = Blocker(event_id="17", source="chain", error="no", is_gap=False)


@cases(
    permanent=([PERMANENT] * 3, 1, {0: True}),
    temporary=([TEMPORARY] * 8, 1, {5: True}),
    temporary_then_permanent=([TEMPORARY, PERMANENT, TEMPORARY], 1, {1: True}),
    slow_crashes=([CRASH] * 3, 60, {1: True}),
    expired_while_blocked=([PERMANENT, EXPIRED, EXPIRED], 1, {0: True, 1: False}),
)
def test_failure_is_reported_once(responses, seconds, will_replay_by_attempt):
    head, times = Head(0), (NOW + datetime.timedelta(seconds=seconds * number) for number in range(9))

    outcomes = [head.record_failure(IDS, response, 5, next(times), EVENT) for response in responses]

    reported = {number: json.loads(each.body)["willReplay"] for number, each in enumerate(outcomes) if each}
    assert (reported, head.is_gap) == (will_replay_by_attempt, EXPIRED in responses)
    assert [b"contextId" in each.body for each in outcomes if each] == [
        not each for each in reported.values()
    ]


@cases(
    (SUCCESS, {"result": {"statusCode": 200, "body": 1}}, 200),
    (SUCCESS, {"result": {"statusCode": 200, "body": {"statusCode": 500, "url": "checked"}}}, 200),
    (SUCCESS, {"result": {"statusCode": 404, "body": ""}}, 422),
    (ERROR, {"contextId": "c", "error": {"message": "no"}}, 422),
)
async def test_event_has_succeeded_only_if_its_callback_says_so(event_type, data, status):
    response = HttpResponse(200, {"ce-type": event_type}, json.dumps(data).encode())

    assert (await reveal_failure(response)).status == status


@pytest.fixture
def ledger():
    return OrderedLedger(Backlog(subscriber=Subscriber("ordered:f", FUNCTION)), 10_000, 100)


def test_backlog_includes_the_event_that_its_reader_holds(ledger):
    report = OrderedReport.decode(OrderedReport({"f": (10, 10_000)}, {"f": (90.5, BLOCKER)}).encode())
    ledger.add_batch(*report.added["f"], 100)
    ledger.hold(report.held["f"], 100)

    ledger.observe(7, 10_000, 101)

    (backlog,) = decode_backlogs(encode_backlogs([ledger.backlog]))
    assert (backlog.events, backlog.age_seconds(101), backlog.blocker) == (8, 10.5, BLOCKER)
    assert (backlog.is_full, backlog.is_overflowing) == (True, False)


def test_blocker_outlasts_its_leader_but_not_its_reader(ledger):
    ledger.hold((90.5, BLOCKER), 100)
    ledger.observe(0, 10_000, 100)
    successor = OrderedLedger(*decode_backlogs(encode_backlogs([ledger.backlog])), 10_000, 500)

    successor.observe(0, 10_000, 501)
    assert (successor.backlog.blocker, successor.backlog.oldest_at) == (BLOCKER, 90.5)
    successor.observe(0, 10_000, 520)
    assert (successor.backlog.blocker, successor.backlog.events) == (None, 0)


def test_queue_of_a_function_that_keeps_up_is_rarely_measured(ledger):
    ledger.observe(0, 10_000, 100)
    ledger.add_batch(5, 500, 104)
    assert not ledger.is_due(105)

    ledger.hold((103.0, None), 105)
    assert ledger.is_due(105)


def test_idle_queue_is_unused_only_while_its_function_is_not_ordered(ledger):
    assert (ledger.may_be_unneeded(200), ledger.may_be_unneeded(9000)) == (False, True)
    assert ledger.count_unused_seconds(9000) == 0

    for now in (9000, 9002):
        ledger.record_need(now, is_needed=False)
    assert ledger.count_unused_seconds(9500) == 500

    ledger.add_batch(1, 500, 9500)
    assert ledger.count_unused_seconds(9999) == 0
