"""An accepted event that reaches no function leaves a dead letter."""

import pytest

from automation.events.model import FunctionId
from automation.invocations.subscribers import Subscription
from components.manifests.function import START_EVENT
from components.naming.event_paths import CUSTOM_EVENTS_PATH
from tests.automation.tables import cases
from tests.service.clients import Client
from tests.service.messages import binary, structured
from tests.service.rest_harness import client_of
from tests.service.test_backlogs import AMQP


@pytest.fixture
def create(make, program):
    urls = {"dead_letters_url": program.url, "refused_events_url": program.url}
    return lambda **settings: make(holder="rights=deploy", **urls, **settings)


async def list_dead_letters(world, advice):
    """Return each dead letter's category, and whether its details have the advice."""
    client = client_of(world)
    letters = (await client.json("/api/dlq/letters")).get("letters", [])
    details = [(await client.get(f"/api/dlq/letters/{each['id']}")).json() for each in letters]
    return [(each["category"], advice in str(each)) for each in details]


@pytest.mark.parametrize("encode", [binary, structured])
@cases(("p1", 0), ("missing", 1))
async def test_start_event_without_a_trigger_is_stored(function, count, encode, create):
    await (world := create()).deploy()
    world.services.trigger = lambda name, find=world.services.trigger: (
        find(name) if name.endswith("-p1") else None
    )
    world.restart()
    world.create_app()
    event = encode(START_EVENT, {"n": 1}, source="network.notifi.tp1", subject=function)

    assert (await Client(world.app).post_event(event, CUSTOM_EVENTS_PATH)).status_code == 202

    assert await list_dead_letters(world, "deploy it") == [("permanent", True)] * count


@pytest.mark.parametrize("settings", [{}, AMQP], ids=["triggers", "amqp"])
@cases(
    no_tenant=("order.paid", {}, 1),
    other_tenant=("order.paid", {"thirdpartyid": "other"}, 0),
    no_subscribers=("order.sent", {}, 0),
)
async def test_event_with_subscribers_but_without_a_tenant_is_stored(kind, tenant, count, settings, create):
    world = create(settings=settings)
    world.automation.subscribers.put(FunctionId("tp1", "p1"), Subscription('[{"type": "order.paid"}]'))

    await Client(world.app).post_event(binary(kind, {}, source="shop", **tenant), CUSTOM_EVENTS_PATH)

    assert await list_dead_letters(world, "names no tenant") == [("permanent", True)] * count
