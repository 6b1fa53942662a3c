"""Tests that only the requests that need the storage fail while it is unavailable."""

from unittest.mock import AsyncMock, Mock

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations.subscribers import Subscription
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.rest_harness import client_of

PAID = structured("order.paid", {"order": 17}, thirdpartyid="tp1", source="io.knative.lambda/lambda-tp1-p1")


def cut_off(*stores):
    for store in stores:
        for name in dir(store):
            if not name.startswith("_") and name != "close" and callable(getattr(store, name)):
                setattr(store, name, Mock(side_effect=DependencyUnavailable("the storage is unavailable")))


async def test_custom_events_are_accepted_and_routed_without_the_storage(make):
    world = make(holder="rights=deploy")
    await world.deploy()
    world.automation.subscribers.put(FunctionId("tp1", "mail"), Subscription('[{"type": "order.paid"}]'))
    world.automation.lookups.is_pod_of = AsyncMock(return_value=True)
    client = client_of(world)
    assert await client.status("/ready") == 200

    cut_off(world.store, world.objects, world.engine)

    assert await client.status("/ready") == 200
    for path in ("/publish/tp1/p1", "/events", "/foreign-events"):
        assert (await client.post_event(PAID, path)).status_code == 202, path
    assert len(world.starts.sent) == 3
    invocation = structured(f"{TYPE_PREFIX}invoke.async", {"payload": 1}, subject="tp1/p1")
    assert (await client.post_event(invocation, "/events")).status_code == 503
    assert await client.status("/functions") == 503
