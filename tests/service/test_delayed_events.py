"""Events that a handler returns count against its tenant's quota, and wait if they exceed it."""

import asyncio
import json
from unittest.mock import Mock

import pytest

from automation.errors import BacklogFull, DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations.delayed_events import MAX_IMMEDIATE_EVENTS
from automation.invocations.subscribers import Subscription
from automation.outbox.sinks import EventRejected
from components.settings.tenants import TenantSettings
from service.app import create_app
from tests.service.clients import Client, settings_of_app
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.tenant_harness import ACME, TOKEN_FILE, client_for

pytestmark = pytest.mark.virtual_clock

RATE = 10


@pytest.fixture
def world(make):
    quotas = {"acme": {"eventsPerSecond": RATE}, "shop": {"eventsPerSecond": None}}
    world = make(settings={"tenants": TenantSettings(quotas=json.dumps(quotas))})
    world.write_tokens(*TOKEN_FILE)
    world.automation.subscribers.put(FunctionId("acme", "mail"), Subscription('[{"type": "order.paid"}]'))
    return world


async def respond(world, tenant, count, status=202):
    """Deliver a response with events, as the Broker does."""
    events = [{"specversion": "1.0", "type": "item.found", "data": number} for number in range(count)]
    message = structured(
        f"{TYPE_PREFIX}response.success",
        {"result": {"body": events}},
        thirdpartyid=tenant,
        holdsevents="true",
    )
    assert (await Client(world.app).post_event(message, "/foreign-events")).status_code == status


async def wait(world, seconds):
    for _ in range(round(seconds * 10)):
        await world.automation.custom_events.publish_delayed(lambda: False)
        await asyncio.sleep(0.1)
        world.clock.forward(seconds=0.1)


def published(world, tenant):
    return [event["data"] for event in world.starts.sent if event["thirdpartyid"] == tenant]


def stored(world):
    return list(world.objects.keys("delayed-events/"))


async def test_events_above_the_quota_follow_at_its_rate(world):
    await respond(world, "acme", 60)
    assert len(published(world, "acme")) == RATE

    await wait(world, 3)
    assert 3 * RATE <= len(published(world, "acme")) <= 4 * RATE
    assert (await client_for(world, ACME).json("/tenants"))["tenants"][0]["quotas"]["eventsPerSecond"]["used"]

    await wait(world, 3)
    assert (published(world, "acme"), stored(world)) == (list(range(60)), [])


async def test_backlog_holds_up_neither_other_tenants_nor_its_own_senders(world):
    await respond(world, "acme", 1200)
    await respond(world, "shop", 1200)
    assert len(published(world, "shop")) == MAX_IMMEDIATE_EVENTS

    await wait(world, 1)

    assert published(world, "shop") == list(range(1200))
    order = structured("order.paid", {}, source="ci")
    assert (await client_for(world, ACME).post_event(order, "/events")).status_code == 202


async def test_many_small_responses_drain_at_the_rate_of_the_quota(world):
    for _ in range(60):
        await respond(world, "acme", 1)
        await respond(world, "shop", MAX_IMMEDIATE_EVENTS + 1)

    await wait(world, 0.1)
    assert len(published(world, "shop")) == 60 * (MAX_IMMEDIATE_EVENTS + 1)
    await wait(world, 6)
    assert (len(published(world, "acme")), stored(world)) == (60, [])


async def test_redelivered_response_stores_its_events_once(world):
    world.starts.error = DependencyUnavailable("the Broker is away")
    await respond(world, "shop", 100, status=503)
    world.starts.error = None
    await asyncio.sleep(60)  # The circuit breaker closes.
    await respond(world, "shop", 100)

    await wait(world, 1)

    assert published(world, "shop") == list(range(100))


async def test_failed_deletion_publishes_nothing_again(world, monkeypatch):
    await respond(world, "shop", 100)
    monkeypatch.setattr(world.objects, "delete", Mock(side_effect=DependencyUnavailable("access denied")))

    await wait(world, 1)

    assert published(world, "shop") == list(range(100))


async def test_few_events_are_not_stored(world):
    await respond(world, "acme", RATE)

    assert (len(published(world, "acme")), stored(world)) == (RATE, [])


async def test_another_replica_continues_after_an_outage_of_the_broker(world):
    await respond(world, "shop", 400)
    await wait(world, 0.1)
    world.starts.error = DependencyUnavailable("the Broker is away")
    await wait(world, 1)
    world.starts.error = None
    world.restart()
    world.app = create_app(world.automation, settings_of_app())

    await wait(world, 22)

    assert len({event["id"] for event in world.starts.sent}) == len(set(published(world, "shop"))) == 400
    assert stored(world) == []


async def test_events_stay_stored_while_a_backlog_is_full(world):
    await respond(world, "shop", MAX_IMMEDIATE_EVENTS + 5)
    world.starts.error = BacklogFull(3)
    await wait(world, 0.5)
    world.starts.error = None

    await wait(world, 2)
    assert (len(published(world, "shop")), len(stored(world))) == (MAX_IMMEDIATE_EVENTS, 1)
    await wait(world, 1)
    assert (published(world, "shop"), stored(world)) == ([*range(MAX_IMMEDIATE_EVENTS + 5)], [])


async def test_event_that_the_broker_rejects_does_not_block_the_backlog(world):
    await respond(world, "shop", MAX_IMMEDIATE_EVENTS + 1)
    world.starts.error = EventRejected("invalid attribute")
    await wait(world, 0.1)

    assert stored(world) == []
