"""Resent batches are deduplicated and ordered, also across replicas that share one state."""

import asyncio

from service.app import create_app
from service.http.rate_limits import Rate
from tests.automation.conftest import World
from tests.automation.tables import cases
from tests.service.clients import Client, settings_of_app
from tests.service.messages import TYPE_PREFIX, batch, event
from tests.support.waiting import eventually_async

FUNCTION = {"namespace": "tp1", "name": "p1"}
IMAGE = {
    "type": "image",
    "image": {"repository": "registry.test/knative-lambda-tenants-local/tp1/app", "tag": "v1"},
}


class Replica(World):
    """One of several control plane replicas that share a cluster and a state backend."""

    def __init__(self, folder, first=None):
        self._first = first
        super().__init__(folder, queue_limit=1000)

    def open_client(self):
        if self._first:
            self.cluster, self.clock = self._first.cluster, self._first.clock
        return super().open_client()


def command(id, name, spec):
    return event(f"{TYPE_PREFIX}command.{name}", {"metadata": FUNCTION, "spec": spec}, id=id)


async def send(client, events):
    """Resend a batch until it is fully processed, as documented, and return the statuses."""
    response = await eventually_async(
        lambda: client.post_event(batch(*events)), until=lambda it: it.status_code not in (409, 429, 503)
    )
    assert response.status_code == 200, response.text[:1000]
    return [result["status"] for result in response.json()["results"]]


@cases(
    more_than_a_record_keeps_replies_of=(40, Rate(0, 1), 1),
    limited=(12, Rate(100, 3), 1),
    to_two_replicas_at_once=(6, Rate(500, 3), 2),
)
async def test_resent_batch_is_processed_once_in_order(count, rate, at_once, make):
    """Admitted events are not counted again, or the start of a batch would always exhaust the rate."""
    app_settings = settings_of_app(
        third_party_build_rate=rate, max_body_bytes=10**6, request_timeout_seconds=60
    )
    first = make(Replica)
    clients = [
        Client(create_app(replica.automation, app_settings))
        for replica in (first, make(Replica, first=first))
    ]
    await send(clients[0], [command("first", "function.deploy", {"source": IMAGE})])
    events = [
        command(f"e{index}", "service.update", {"env": {"VALUE": str(index)}}) for index in range(count)
    ]

    statuses = await asyncio.gather(*(send(client, events) for client in clients[:at_once]))

    assert rate.per_second or statuses == [["updated"] * count]
    assert await send(clients[1], events) == ["skipped"] * count
    deployment = first.recorded.deployment
    assert (deployment.number, dict(deployment.configuration.env)["VALUE"]) == (count + 1, str(count - 1))


@cases(later=(1, [429, 409]), earlier=(-1, [200, 429]))
async def test_rate_limited_event_blocks_later_function_events(order, statuses, make):
    app_settings = settings_of_app(third_party_build_rate=Rate(0.001, 1), request_timeout_seconds=60)
    client = Client(create_app(make(Replica).automation, app_settings))
    first, second = (command(id, "function.deploy", {"source": IMAGE}) for id in "ab")
    await send(client, [first])

    response = await client.post_event(
        batch(*[second, event(f"{TYPE_PREFIX}command.service.delete", FUNCTION)][::order])
    )

    assert [result["http_status"] for result in response.json()["results"]] == statuses
    is_blocked = "another event for tp1/p1 in this batch was not processed; resend the batch" in response.text
    assert is_blocked == (409 in statuses)
