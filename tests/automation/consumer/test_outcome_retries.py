"""What waiting outcomes mean for senders and other replicas. test_failing_backend.py has whole streams."""

import time
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from automation.consumer.backlogs import Backlog, Subscriber
from automation.consumer.delivery import Deliveries
from automation.consumer.http_client import HttpResponse
from automation.consumer.ingress import Ingress
from automation.consumer.messages import event_attributes, request_headers
from automation.consumer.outcome_retries import Failure
from automation.errors import OutcomesFull
from automation.events.http_event import parse_http_event
from automation.events.model import FunctionId
from automation.events.outcome_events import SUCCESS
from automation.functions.waiting_outcomes import RETENTION_SECONDS, OutcomeRoom
from components.naming.event_paths import ACCEPTED_HEADER, CALLBACK_RECEIVER_HEADER
from tests.automation.consumer.test_consumer import BUILD, EVENT, ROUTES, START, create_replica, message
from tests.automation.tables import cases

OUTCOME_ROUTES = replace(ROUTES, service_types=frozenset({SUCCESS}))


@pytest.fixture
def replica():
    return create_replica(OUTCOME_ROUTES, AsyncMock())


def fill(replica, **multiples):
    """Give tenants outcomes of these multiples of a tenant's limit."""
    limit_bytes = replica.backlogs.outcome_limit_bytes
    replica.backlogs.replace(
        Backlog(subscriber=Subscriber(f"outcomes:{tenant}"), events=1, size_bytes=multiple * limit_bytes)
        for tenant, multiple in multiples.items()
    )


@cases(
    below_the_limit=({"a": 99}, {"", "a", "b"}, {"a", "b"}),
    tenant_at_its_limit=({"a": 100}, {"", "b"}, {"b"}),
    short_of_room=({"a": 1, "others": 799}, {"b"}, {"a", "b"}),
    out_of_room=({"a": 1, "others": 999}, set(), set()),
)
def test_room_decides_whose_events_are_accepted_and_run(sizes, admitted, running):
    room = OutcomeRoom(100, sizes)

    assert (set(filter(room.admits, ("", "a", "b"))), set(filter(room.may_run, "ab"))) == (admitted, running)


@cases(
    shared_event=({}, False),
    invocation=(START, False),
    event_of_a_stage=({"thirdpartyid": "acme..pr-7"}, False),
    tenant_without_waiting_outcomes=({"thirdpartyid": "other"}, True),
    command=({"type": BUILD}, True),
    outcome=({"type": SUCCESS}, True),
)
async def test_senders_get_429_once_room_is_short(attributes, is_accepted, replica):
    fill(replica, acme=0.5, b=7.5)
    headers = EVENT | {f"ce-{name}": value for name, value in attributes.items()}
    ingress, event = Ingress(replica, Deliveries(replica), "events"), parse_http_event(headers.items(), b"{}")

    if not is_accepted:
        with pytest.raises(OutcomesFull):
            await ingress.publish(event, {})
    await ingress.publish(event, {} if is_accepted else {ACCEPTED_HEADER: "true"})

    replica.publisher.publish.assert_awaited_once()


@cases(({"acme": 1}, False), ({"b": 9}, True), ({"b": 10}, False))
async def test_function_gets_no_events_without_room(multiples, runs, replica):
    fill(replica, **multiples)
    deliveries = Deliveries(replica)
    deliveries.settings._http = AsyncMock(**{"request.return_value": HttpResponse(404, {}, b"")})

    target = await deliveries.resolve(OUTCOME_ROUTES.function_destination(FunctionId("acme..pr-7", "parser")))

    assert bool(target.limit) == runs


async def retry(replica, headers, response):
    """Make an attempt that fails, and return the outcome as it is stored for the next one."""
    outcome = message(headers={"ce-type": SUCCESS, "ce-thirdpartyid": "acme", **headers})
    deliveries = Deliveries(replica)
    deliveries.attempts.post = AsyncMock(return_value=response)
    target = await deliveries.resolve(OUTCOME_ROUTES.destinations(event_attributes(outcome))[0])
    await deliveries.slots.acquire(target.subscriber.name, target.limit)
    await deliveries.deliver(outcome, target, target.subscriber.name)
    (call,) = replica.publisher.publish.await_args_list
    assert "-retry-" in call.args[0].routing_key
    return call.args[0]


@cases(
    refusal_by_0_6_after_a_day=(25 * 3600, HttpResponse(409, {}, b"")),
    outage_of_the_control_plane=(2 * RETENTION_SECONDS, HttpResponse(0, {}, b"")),
)
async def test_outcome_is_kept_although_its_retries_are_used_up(age_seconds, response, replica):
    since = f"{time.time() - age_seconds:.3f}"

    await retry(replica, {"x-consumer-retry": f"99 {since}", "x-consumer-since": since}, response)

    assert replica.shares.lost_outcomes.read() == {}


async def test_retry_names_the_only_receiver_that_has_failed(replica):
    stored = await retry(replica, {}, HttpResponse(503, {CALLBACK_RECEIVER_HEADER: "schedulerUri"}, b""))

    assert request_headers(stored)[CALLBACK_RECEIVER_HEADER] == "schedulerUri"


def test_every_replica_knows_the_oldest_failure(replica):
    other, now = create_replica(OUTCOME_ROUTES, AsyncMock()), time.time()
    other.outcomes.record_failure("acme", Failure(now - 600, now, 400, "NUL"), 0, is_retry=True)
    replica.outcomes.record_failure("acme", Failure(now - 5, now, 500, "busy"), 0, is_retry=True)

    replica.outcomes.read_announcement(other.outcomes.build_announcement())

    waiting = replica.outcomes.describe(Deliveries(replica).slots).by_tenant["acme"]
    assert (round(waiting.age_seconds), waiting.status, waiting.error) == (600, 400, "NUL")
