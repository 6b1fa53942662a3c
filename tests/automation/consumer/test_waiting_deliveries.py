"""Deliveries that find no instance, because it restarts or the cluster is full."""

import json
import time
from unittest.mock import AsyncMock, Mock

import pytest

from automation.consumer.delivery import Deliveries
from automation.consumer.http_client import HttpResponse
from automation.consumer.replica import Replica
from tests.automation.consumer.test_consumer import ROUTES, message
from tests.automation.consumer.test_timers import CONFIG
from tests.automation.factories import FUNCTION
from tests.automation.tables import cases

pytestmark = pytest.mark.virtual_clock

NO_INSTANCE = HttpResponse(504, {}, b"activator request timeout")
REFUSED = HttpResponse(502, {}, b"dial tcp 127.0.0.1:8080: connect: connection refused\n")
TIMED_OUT = HttpResponse(504, {"ce-specversion": "1.0", "ce-type": "io.knative.lambda.response.timeout"}, b"")


async def deliver(failures, **settings):
    """Deliver an event until it ends. Return the number of requests, and whether it is a dead letter."""
    deliveries, requests, queue = Deliveries(Replica(Mock(), CONFIG, Mock())), [], [message()]

    async def respond(method, *_):
        if method == "GET":
            return HttpResponse(
                200, {}, json.dumps({"concurrency": 1, "durable": False, **settings}).encode()
            )
        requests.append(method)
        return [*failures, HttpResponse(200, {}, b"")][len(requests) - 1]

    deliveries._http.request, deliveries.dead_letter = respond, AsyncMock()
    deliveries.outbox.enqueue = AsyncMock(side_effect=lambda copy, *_, **options: not queue.append(copy))
    while queue:
        target = await deliveries.resolve(ROUTES.function_destination(FUNCTION))
        await deliveries.slots.acquire("slot", 1)
        await deliveries.deliver(queue.pop(), target, "slot")
    return len(requests), deliveries.dead_letter.called


@cases(
    waits=([NO_INSTANCE] * 30, 0, (31, False)),
    single_attempt=([NO_INSTANCE] * 30, 1, (31, False)),
    keeps_its_attempts=([NO_INSTANCE] * 9 + [TIMED_OUT] * 2, 3, (12, False)),
    handler_still_fails=([TIMED_OUT] * 30, 0, (6, True)),
)
async def test_waiting_for_capacity_is_no_attempt(failures, attempts, expected):
    assert await deliver(failures, attempts=attempts, waits_for_capacity=True) == expected


async def test_instance_that_does_not_start_uses_up_attempts():
    assert await deliver([NO_INSTANCE] * 30) == (6, True)


async def test_restart_is_awaited_without_an_attempt():
    started_at = time.monotonic()
    assert await deliver([REFUSED] * 20 + [TIMED_OUT], attempts=2) == (22, False)
    assert time.monotonic() - started_at < 10


async def test_port_that_stays_closed_ends_in_a_dead_letter():
    assert (await deliver([REFUSED] * 1000))[1]
