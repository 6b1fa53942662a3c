"""Delivers outcomes with the default slots and delays. tests/rabbitmq has the same with real queues."""

import asyncio
import time
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from automation.consumer.backlogs import Backlog, Subscriber
from automation.consumer.delivery import Deliveries
from automation.consumer.http_client import HttpResponse
from automation.consumer.ingress import Ingress
from automation.consumer.messages import event_attributes
from automation.errors import Saturated
from automation.events.http_event import parse_http_event
from automation.events.outcome_events import SUCCESS
from tests.automation.consumer.test_consumer import BUILD, EVENT, ROUTES, START, create_replica, message
from tests.automation.tables import cases

pytestmark = pytest.mark.virtual_clock

OUTCOME_ROUTES = replace(ROUTES, service_types=frozenset({SUCCESS}))


class Stream:
    """Has tasks in place of queues. `respond` gets the tenant and the seconds since the start."""

    def __init__(self, respond):
        self.respond, self.started_at = respond, time.monotonic()
        self.arrivals, self.attempts = [], 0
        self.deliveries = Deliveries(create_replica(OUTCOME_ROUTES, AsyncMock()))
        self.deliveries.attempts.post, self.deliveries.outbox.enqueue = self._post, self._enqueue
        self.deliveries.dead_letter = self.dead_letter = AsyncMock()

    async def run(self, schedule):
        async with asyncio.TaskGroup() as self.tasks:
            for tenant, seconds in schedule:
                outcome = message(headers={"ce-type": SUCCESS, "ce-thirdpartyid": tenant})
                await self._enqueue(outcome, "", 1000 * seconds)
        return self

    async def _post(self, outcome, destination):
        self.attempts += 1
        tenant, seconds = destination.outcome_tenant, time.monotonic() - self.started_at
        if (status := self.respond(tenant, seconds)) == 200:
            self.arrivals.append((tenant, seconds))
        return HttpResponse(status, {}, b"")

    async def _enqueue(self, outcome, queue, expiration_ms):
        return self.tasks.create_task(self._deliver(outcome, round(expiration_ms / 1000)))

    async def _deliver(self, outcome, seconds):
        await asyncio.sleep(seconds)
        target = await self.deliveries.resolve(OUTCOME_ROUTES.destinations(event_attributes(outcome))[0])
        await self.deliveries.slots.acquire(target.subscriber.name, target.limit)
        await self.deliveries.deliver(outcome, target, target.subscriber.name)


@cases(refusal=(409, 60), permanent=(400, 60), taken_for_an_outage=(503, 0))
async def test_failed_outcomes_delay_no_other_tenant(status, dead_letters):
    stream = Stream(lambda tenant, seconds: status if tenant == "padded" and seconds < 60 else 200)

    await stream.run([*[("padded", 0)] * 60, ("healthy", 0), ("healthy", 10), ("healthy", 25)])

    assert [round(seconds) for tenant, seconds in stream.arrivals if tenant == "healthy"] == [0, 10, 25]
    assert stream.dead_letter.await_count == dead_letters


@cases(ten_minutes=(600, 503), unreachable_for_an_hour=(3600, 0))
async def test_outcomes_outlast_an_outage(duration, status):
    stream = Stream(lambda tenant, seconds: status if seconds < duration else 200)

    await stream.run([("a", 0), ("b", 0), ("a", 300)])

    assert [seconds < duration + 46 for _, seconds in stream.arrivals] == [True] * 3
    assert stream.attempts < 3 * (duration / 30 + 6)


async def test_outcome_becomes_a_dead_letter_after_a_day():
    stream = Stream(lambda tenant, seconds: 503)
    headers = {"ce-type": SUCCESS, "x-consumer-retry": f"2 {time.time() - 24 * 3600 - 1:.3f}"}

    await stream._deliver(message(headers=headers), 0)

    stream.dead_letter.assert_awaited_once()


@cases(brief=(5, 1), long=(10, 4))
async def test_outage_leaves_retries_for_a_receiver_that_is_recovering(failures, refusals):
    statuses = iter([*[503] * failures, *[409] * refusals, 200])

    stream = await Stream(lambda tenant, seconds: next(statuses)).run([("a", 0)])

    assert len(stream.arrivals) == 1


@cases(
    shared_event=({}, "", False),
    invocation=(START, "", False),
    event_of_a_stage=({"thirdpartyid": "acme..pr-7"}, "", False),
    tenant_without_waiting_outcomes=({"thirdpartyid": "other"}, "", True),
    command=({"type": BUILD}, "", True),
    outcome=({"type": SUCCESS}, "", True),
    receiver_works=({}, "acme", True),
)
async def test_senders_get_429_once_waiting_outcomes_add_up_to_a_backlog(attributes, refused, is_accepted):
    replica = create_replica(OUTCOME_ROUTES, AsyncMock())
    half = {"events": 1, "size_bytes": replica.config.backlog_bytes // 2}
    replica.backlogs.replace(
        Backlog(subscriber=Subscriber(f"outcomes:{name}"), **half) for name in ("acme", "b")
    )
    replica.outcomes.record_failure(refused, 409)
    headers = EVENT | {f"ce-{name}": value for name, value in attributes.items()}
    ingress, event = Ingress(replica, "events"), parse_http_event(headers.items(), b"{}")

    if not is_accepted:
        with pytest.raises(Saturated, match="outcomes are waiting"):
            await ingress.publish(event)
    await ingress.publish(event, is_accepted=not is_accepted)

    replica.publisher.publish.assert_awaited_once()


async def test_one_shared_event_a_minute_tests_the_receiver():
    replica, admitted = create_replica(OUTCOME_ROUTES, AsyncMock()), []
    replica.backlogs.replace([Backlog(subscriber=Subscriber("outcomes:acme"), is_full=True)])

    for _ in range(4):
        admitted.append(replica.outcomes.admit(""))
        await asyncio.sleep(31)

    assert admitted == [False, False, True, False]


@cases(
    always_refused=([409] * 3, True),
    one_refusal_among_successes=([503, 200, 200, 409], False),
    mostly_refused=([409, 409, 200], True),
    outage_after_refusals=([409, 409, 503], False),
    refusal_after_a_moment_without_successes=([503] * 30 + [409], True),
    repaired=([409] * 100 + [200] * 10, False),
)
async def test_share_applies_only_to_the_overflow_of_a_refused_tenant(statuses, is_refused):
    outcomes = create_replica(OUTCOME_ROUTES, AsyncMock()).outcomes

    for status in statuses:
        outcomes.record_success("acme") if status == 200 else outcomes.record_failure("acme", status)

    assert outcomes.is_overflow_refused("acme") == is_refused


async def test_overflow_is_kept_for_a_minute_after_an_outage():
    outcomes, is_refused = create_replica(OUTCOME_ROUTES, AsyncMock()).outcomes, []

    for seconds, status in ((0, 409), (1, 503), (3, 503), (31, 409), (31, 409)):
        await asyncio.sleep(seconds)
        outcomes.record_failure("acme", status)
        is_refused.append(outcomes.is_overflow_refused("acme"))

    assert is_refused == [True, False, False, False, True]
