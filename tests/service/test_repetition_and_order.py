"""Resent batches are deduplicated and ordered, also across replicas that share one state."""

import asyncio

from service.app import create_app
from service.rate_limits import Rate
from tests.automation.conftest import World
from tests.automation.tables import cases
from tests.service.clients import Client, settings_of_app
from tests.service.messages import NEWER, batch, event

FUNCTION = {"namespace": "tp1", "name": "p1"}
IMAGE = {"type": "image", "image": {"repository": "registry.test/knative-lambdas", "tag": "v1"}}


class Replica(World):
    """One of several services on one cluster and one state."""

    def __init__(self, folder, first=None):
        self._first = first
        super().__init__(folder, queue_limit=1000)

    def open_client(self):
        if self._first:
            self.cluster, self.clock = self._first.cluster, self._first.clock
        return super().open_client()


def command(id, name, spec):
    return event(f"{NEWER}command.{name}", {"metadata": FUNCTION, "spec": spec}, id=id)


async def send(client, events):
    """Send a batch until none of it has to be sent again, as the documentation says; return the statuses."""
    while (answer := await client.tell(batch(*events))).status_code != 200:
        assert answer.status_code in (409, 429, 503), answer.text[:1000]
        await asyncio.sleep(0.02)
    return [one["status"] for one in answer.json()["results"]]


@cases(
    more_than_a_record_keeps_replies_of=(40, Rate(0, 1), 1),
    limited=(12, Rate(100, 3), 1),
    to_two_replicas_at_once=(6, Rate(500, 3), 2),
)
async def test_a_batch_is_carried_out_once_and_in_order_however_often_it_is_sent(count, rate, at_once, make):
    """What was let in costs nothing any more, or the first of a batch would use up the rate for ever."""
    given = settings_of_app(third_party_build_rate=rate, max_body_bytes=10**6, request_timeout_seconds=60)
    first = make(Replica)
    clients = [Client(create_app(one.automation, given)) for one in (first, make(Replica, first=first))]
    await send(clients[0], [command("first", "function.deploy", {"source": IMAGE})])
    events = [command(f"e{at}", "service.update", {"env": {"VALUE": str(at)}}) for at in range(count)]

    told = await asyncio.gather(*(send(client, events) for client in clients[:at_once]))

    assert rate.per_second or told == [["updated"] * count]
    assert await send(clients[1], events) == ["skipped"] * count
    deployment = first.recorded.deployment
    assert (deployment.number, dict(deployment.configuration.env)["VALUE"]) == (count + 1, str(count - 1))


@cases(later=(1, [429, 409]), earlier=(-1, [200, 429]))
async def test_an_event_over_the_rate_holds_up_the_later_ones_of_its_function(order, statuses, make):
    given = settings_of_app(third_party_build_rate=Rate(0.001, 1), request_timeout_seconds=60)
    client = Client(create_app(make(Replica).automation, given))
    first, second = (command(id, "function.deploy", {"source": IMAGE}) for id in "ab")
    await send(client, [first])

    answer = await client.tell(batch(*[second, event(f"{NEWER}command.service.delete", FUNCTION)][::order]))

    assert [one["http_status"] for one in answer.json()["results"]] == statuses
    is_held = "another event for tp1/p1 in this batch was not processed; resend the batch" in answer.text
    assert is_held == (409 in statuses)
