"""An outcome that the backend does not accept, as the Broker, the operator and the tenant see it."""

import asyncio
import json
from unittest.mock import Mock

import pytest

from automation.consumer.ordered_failures import Head
from automation.dead_letters import display
from automation.events.outcome_events import SUCCESS
from automation.functions.waiting_outcomes import WaitingOutcomes
from automation.invocations.subscribers import Subscription
from automation.outbox.sinks import EventNotAccepted, EventRejected
from automation.quotas.tenant_records import State, TenantRecord
from components.manifests.function import START_EVENT
from components.naming.event_paths import CALLBACK_RECEIVER_HEADER, CUSTOM_EVENTS_PATH
from components.settings.functions import FunctionSettings
from local.emulator.eventing.delivery import Delivery, Route
from local.emulator.eventing.messages import Message
from local.emulator.eventing.retries import Policy, Response
from tests.automation.fakes import Broker
from tests.automation.tables import cases
from tests.service.clients import Client, error_text
from tests.service.messages import binary
from tests.service.rest_harness import bearer, client_of
from tests.service.test_backlogs import AMQP, INVOKE, ORDER
from tests.service.test_backlogs import deployed as deployed
from tests.service.test_backlogs import neighbours as neighbours
from tests.service.test_tenant_management import JOB_START, Platform

PATH = "/tenants/tp1/outcomes"


@pytest.fixture
def backend():
    backend = Broker()
    backend.error = EventNotAccepted("500 NUL", 500)
    return backend


@pytest.fixture
async def world(make, program, backend):
    sinks = {"dead_letters_url": program.url, "refused_events_url": program.url}
    world = make(parts={"outcome_sink": backend}, holder="rights=deploy,operate", **sinks)
    await world.deploy()
    return world


async def deliver(world, event_id="1", tenant="tp1"):
    source = f"io.knative.lambda/{world.function.name}" if tenant == "tp1" else "function"
    event = binary(type=SUCCESS, data={}, id=event_id, source=source, thirdpartyid=tenant)
    return await Client(world.app).post_event(event)


def list_stored(world):
    return [key.split("/")[1] for key in world.objects.keys("waiting-outcomes/_")]


async def fill_room(world):
    world.automation.stored_callbacks.waiting = WaitingOutcomes(limit_bytes=16 * 1024)
    await deliver(world)
    await world.automation.stored_callbacks.run_once()


async def test_outcome_that_is_gone_is_a_dead_letter_of_its_function(world, backend):
    backend.error = EventRejected("gone", 410)

    response = await deliver(world)

    assert response.status_code == 400
    assert response.text.startswith('{"callback":{"function":"tp1/p1","status":410}')
    (letter,) = (await client_of(world).json("/api/dlq/letters?filter=tenant=tp1"))["letters"]
    assert (display.function_of(letter), letter["cause"], letter["category"]) == (
        "tp1/p1",
        "refused",
        "permanent",
    )
    assert display.describe_cause(letter) == "The callback's receiver responded with 410"
    assert list_stored(world) == []


@cases(EventRejected("too large", 413), EventNotAccepted("NUL", 500))
async def test_failed_callback_waits_in_the_bucket_for_any_replica(error, world, backend):
    backend.error = error
    assert (await deliver(world)).status_code == 200
    assert list_stored(world) == ["_tp1"]

    backend.error = None
    world.restart()
    await world.automation.stored_callbacks.run_once()

    (sent,) = backend.sent
    assert (json.loads(sent["data"])["function"], "webhook-id" in sent) == ("p1", True)
    assert list(world.objects.keys("waiting-outcomes/")) == []


async def test_waiting_outcome_arrives_although_its_tenant_is_suspended(world, backend):
    await deliver(world)
    world.parts.tenants.update("tp1", lambda _: TenantRecord(state=State.SUSPENDED))

    backend.error = None
    await world.automation.stored_callbacks.run_once()

    assert (len(backend.sent), list_stored(world)) == (1, [])


async def test_consumer_is_told_which_callback_to_retry(make, backend):
    world = make(settings=AMQP, parts={"outcome_sink": backend})

    response = await deliver(world)

    assert (response.status_code, response.headers[CALLBACK_RECEIVER_HEADER]) == (503, "outcomeCallbackUri")
    assert list_stored(world) == []


@pytest.mark.virtual_clock
@pytest.mark.parametrize("status", [400, 401, 403, 500])
async def test_doctor_names_the_tenant_the_age_and_the_error(world, backend, terminal, status):
    backend.error = (EventRejected if status == 400 else EventNotAccepted)(f"{status} no", status)
    await deliver(world)
    await asyncio.sleep(125)
    await world.automation.stored_callbacks.run_once()

    diagnosed = " ".join("".join((await (await terminal(world))("doctor"))[1:]).split())

    assert "allbacks of tenant tp1 are failing (1 outcome, oldest 2m)" in diagnosed
    assert f"{status} no" in diagnosed
    assert ("outcomeCallbackKey" in diagnosed, "clock" in diagnosed) == (status != 500,) * 2


@cases(("/events", INVOKE), ("/events", ORDER), ("/publish/tp1/p1", binary("order.paid", {})))
async def test_tenant_without_room_gets_429(path, message, world):
    world.automation.subscribers.put(world.function, Subscription('[{"type": "order.paid"}]'))
    await fill_room(world)

    assert "too many outcomes" in error_text(await client_of(world).post_event(message, path), 429)
    assert (await Client(world.app).post_event(INVOKE)).status_code == 202, "the Broker has accepted it"
    assert (await deliver(world, "2")).status_code == 200
    assert list_stored(world) == ["_tp1"] * 2


async def test_stopped_function_says_why_without_the_error_of_the_backend(world, terminal):
    await fill_room(world)
    kn = await terminal(world)

    described, listed = (
        "".join((await kn("describe", "tp1/p1"))[1:]),
        await client_of(world).json("/functions"),
    )

    assert ("too many outcomes are undelivered" in described, "NUL" in described) == (True, False)
    assert "OutcomesWaiting" in [each["reason"] for each in listed["functions"][0]["status"]["conditions"]]


async def test_purge_needs_a_confirmation_and_ends_the_429(world, terminal):
    await deliver(world, tenant="other")
    await deliver(world, tenant="tp1..staging")
    await fill_room(world)
    kn, purge = await terminal(world), ("backlog", "purge", "--outcomes", "tp1")

    assert (await kn(*purge))[0] != 0
    assert (await kn(*purge, "tp1/p1", "--yes"))[0] == (await kn("backlog", "purge", "--yes"))[0] == 2
    _, planned, notes = await kn(*purge, "--dry-run")
    assert ("(2 outcomes, oldest" in planned, "500 NUL" in notes, len(list_stored(world))) == (True, True, 3)

    assert (await kn(*purge, "--yes"))[0] == 0
    await world.automation.stored_callbacks.run_once()
    assert list_stored(world) == ["_other"]
    assert (await client_of(world).post_event(INVOKE, "/events")).status_code == 202


async def test_tenant_neither_sees_nor_purges_its_outcomes(world):
    await deliver(world)
    world.write_tokens("", own := "tenant-0123456789 rights=deploy,operate tenant=tp1")
    client = Client(world.app, bearer(own))

    assert [(await send(PATH)).status_code for send in (client.get, client.delete)] == [403, 403]
    assert list_stored(world) == ["_tp1"]


async def test_outcomes_in_the_queues_of_the_consumer_are_shown_and_purged(deployed, neighbours):
    waiting = {"count": 7, "size_bytes": 7000, "age_seconds": 90.0, "status": 400, "error": "NUL"}
    neighbours.progress["outcomes"] = {"limit_bytes": 10**6, "by_tenant": {"tp1": waiting}}
    world = await deployed()
    world.write_tokens("rights=operate")

    assert await client_of(world).json(PATH) == waiting
    assert (await client_of(world).delete(PATH)).json() == {"purged": 7, "complete": True}
    queue = "lambda-events-dev-backlog-of-outcomes:tp1"
    assert neighbours.bodies("/outcomes/purge") == [{"tenant": "tp1", "queue": queue}]


async def test_shared_events_of_a_tenant_without_room_are_held_until_it_has_room(make, backend):
    functions = FunctionSettings(shared_sources=("chain",))
    world = make(Platform, parts={"outcome_sink": backend}, settings={"functions": functions})
    for name in ("tp1/app", "other/app"):
        await world.create(name)
        world.automation.subscribers.put(world.function, Subscription('[{"type": "block"}]'))
    world.automation.stored_callbacks.waiting = WaitingOutcomes(limit_bytes=16 * 1024)
    await deliver(world, tenant="other")

    block = binary("block", {"n": 1}, source="chain")
    assert (await Client(world.app).post_event(block, CUSTOM_EVENTS_PATH)).status_code == 202
    await world.settle()
    assert [start["source"] for start in world.starts.sent] == ["network.notifi.tp1"]
    assert (await world.api.json("/functions/other/app"))["status"]["backlog"]["events"] == 1

    backend.error = None
    await world.automation.stored_callbacks.run_once()
    await world.settle()
    first, released = world.starts.sent
    assert (released["source"], released["invocation"]) == ("network.notifi.other", first["invocation"])
    assert not world.parts.tenants.get("other").changed_at


@pytest.fixture
async def stopped(make, backend, program):
    """A platform whose tenant acme has no room for outcomes."""
    world = make(Platform, parts={"outcome_sink": backend}, refused_events_url=program.url)
    await world.create("acme/app")
    world.automation.stored_callbacks.waiting = WaitingOutcomes(limit_bytes=16 * 1024)
    await deliver(world, tenant="acme")
    return world


async def relay(world):
    start = binary(START_EVENT, {"n": 1}, id="direct", source="network.notifi.acme", subject="app")
    return await Client(world.app).post_event(start, "/delivery/acme/app")


@cases(
    start_event=(relay,),
    durable_start=(lambda world: world.deliver("direct"),),
    invocation=(lambda world: world.post("invoke.async", "acme/app", {}, "/"),),
    job=(lambda world: world.post(JOB_START, "acme/app", {"payload": 1}, "/"),),
)
async def test_events_from_the_broker_are_held_until_their_tenant_has_room(send, stopped, backend):
    assert (await send(stopped)).status_code == 202
    await stopped.settle()
    assert stopped.starts.sent == []
    assert (await stopped.api.json("/functions/acme/app"))["status"]["backlog"]["events"] == 1

    backend.error = None
    await stopped.automation.stored_callbacks.run_once()
    await stopped.settle()
    assert (len(stopped.starts.sent), list(stopped.objects.keys("runs/held/acme/"))) == (1, [])


async def test_event_that_cannot_be_held_is_a_dead_letter(stopped, program, monkeypatch):
    monkeypatch.setattr(stopped.automation.held_events, "add", lambda *_: False)

    response = await relay(stopped)

    assert (response.status_code, "no room for more outcomes" in response.text) == (422, True)
    assert [request.split()[0] for request in program.asked] == ["POST"]


async def test_ordered_event_stays_first_in_its_queue_without_a_failure(stopped):
    assert (await stopped.request_deployment("acme/app", ordered=True)).is_success
    stopped.ready()

    async def send(*_):
        response = await relay(stopped)
        return Response(response.status_code, dict(response.headers), response.content)

    head, route = Head(0), Route("url", None, Policy(), stopped.function, is_ordered=True)
    result = await Delivery(Mock(send=send), Mock()).attempt_in_order(Message({}), route, head)

    assert (result, head, list(stopped.objects.keys("runs/held/"))) == ((False, None), Head(0), [])
