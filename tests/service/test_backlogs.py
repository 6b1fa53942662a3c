"""The control plane shows and purges backlogs, and passes a full backlog's 429 on to senders."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from automation.adapters.http.delivery_reports import HttpDeliveryReports
from automation.adapters.http.event_sinks import FailFastSink
from automation.errors import DependencyUnavailable
from automation.invocations.subscribers import Subscription
from automation.outbox.audit_log import AuditLog
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from components.naming.event_paths import ACCEPTED_HEADER
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink, validated_data
from tests.automation.tables import cases
from tests.service.clients import Client, error_text
from tests.service.messages import TYPE_PREFIX, binary, structured
from tests.service.rest_harness import TOKEN_LINES, bearer, client_of
from tests.support.tinyserver import Response

PATH, NAME = "/functions/tp1/p1", "lambda-tp1-p1"
OWN_QUEUES = [f"lambda-events-dev-backlog-of-{prefix}{NAME}" for prefix in ("", "ordered:")]
TRIGGER_QUEUE = f"knative-lambda-dev.{NAME}.1f"
AMQP = {"environment": "dev", "triggers": False}
TOPOLOGY = SimpleNamespace(list_trigger_queues=lambda name: [TRIGGER_QUEUE], close=lambda: None)
INVOKE = structured(
    f"{TYPE_PREFIX}invoke.async", {"payload": 1}, subject="tp1/p1", source="network.notifi.tp1"
)
ORDER = structured("order.paid", {}, source="shop", thirdpartyid="tp1")


class Neighbours:
    """The consumer and the dead-letter service, on one server."""

    def __init__(self, server):
        self.server, server.handler = server, self.respond
        self.backlog = {"name": NAME, "events": 1240, "age_seconds": 200.0, "full": False}
        self.progress = {"stalled_seconds": 0.0, "alarm": ""}
        self.is_down = False

    def respond(self, request):
        if self.is_down:
            return Response(503, {"error": "RabbitMQ is unreachable"})
        if request.path == "/":
            is_rejected = self.backlog["full"] and ACCEPTED_HEADER not in request.headers
            return Response(429, headers={"Retry-After": "7"}) if is_rejected else Response(202)
        bodies = {
            "/backlogs": {**self.progress, "backlogs": [self.backlog]},
            f"/queues/{TRIGGER_QUEUE}": {"events": 3},
            "/dlq/counts": {"functions": {}, "above_share": {}, "ample_room": True, "lost_outcomes": {}},
            "/outcomes/purge": {"purged": 7},
            "/queues/purge": {"queued": 1240, "overflow": 60, "complete": True},
        }
        return Response(200, bodies.get(request.path, {"dependencies": {}}))

    def bodies(self, path):
        return [request.body for request in self.server.requests if request.path == path]


@pytest.fixture
def neighbours(other_program):
    return Neighbours(other_program)


@pytest.fixture
def deployed(make, neighbours):
    async def deploy(settings=AMQP, **parts):
        url = neighbours.server.url
        parts = {"delivery_reports": HttpDeliveryReports(url), "broker": FailFastSink(url, 5, 2)} | parts
        world = make(
            holder="rights=deploy", settings=settings, parts=parts, dead_letters_url=url, console=True
        )
        await world.deploy()
        world.automation.subscribers.put(world.function, Subscription('[{"type": "order.paid"}]'))
        return world

    return deploy


@cases(("/events", INVOKE), ("/", INVOKE), ("/events", ORDER))
async def test_sender_gets_429_with_retry_after(path, message, deployed, neighbours):
    client, neighbours.backlog["full"] = client_of(await deployed()), True
    response = await client.post_event(message, path)
    assert ("too many events" in error_text(response, 429), response.headers["retry-after"]) == (True, "7")
    assert [line for line in await client.scrape() if 'outcome="limited"} 1.0' in line]


async def test_function_cannot_mark_its_event_as_accepted(deployed, neighbours):
    world, neighbours.backlog["full"] = await deployed({"environment": "local"}), True
    client = Client(world.app, {ACCEPTED_HEADER: "true"})
    response = await client.post_event(binary("order.paid", {}), "/publish/tp1/p1")
    assert (response.status_code, response.headers["retry-after"]) == (429, "7")


@cases(("/", INVOKE), ("/foreign-events", ORDER))
async def test_event_from_the_broker_is_not_rejected_again(path, message, deployed, neighbours):
    world, neighbours.backlog["full"] = await deployed(), True
    assert (await Client(world.app).post_event(message, path)).status_code == 202
    assert [event["subject"] for event in neighbours.bodies("/")] == ["p1"]


async def test_describe_and_ls_show_size_age_and_a_stall(deployed, neighbours, terminal):
    neighbours.progress = {"stalled_seconds": 130.0, "alarm": "low on memory"}
    neighbours.backlog["full"] = True
    kn = await terminal(await deployed())

    _, described, next_steps = await kn("describe", "tp1/p1")
    _, _, listed = await kn("ls")

    assert "1,240 events, oldest 3m, full" in described
    assert "the backlog is full, so senders get 429" in described
    assert "kn-lambda backlog purge tp1/p1" in next_steps
    assert "1,240 events queued for tp1/p1" in listed
    assert "event delivery has made no progress for 2m: RabbitMQ blocks publishers: low on memory" in listed


@cases(
    triggers=({"environment": "dev"}, {"delivery_reports": None}, 3, [TRIGGER_QUEUE]),
    switch=({"environment": "dev", "switching_to": "amqp"}, {}, 1243, [TRIGGER_QUEUE, *OWN_QUEUES]),
)
async def test_queue_of_a_trigger_has_a_size_but_no_age(
    settings, parts, events, queues, deployed, neighbours
):
    client = client_of(await deployed(settings, topology=TOPOLOGY, **parts))
    backlog = (await client.json(PATH))["status"]["backlog"]
    await client.delete(f"{PATH}/backlog")
    assert (backlog["events"], backlog["age_seconds"]) == (events, None)
    assert neighbours.bodies("/queues/purge") == [{"function": "tp1/p1", "queues": queues}]


async def test_size_that_cannot_be_read_is_unknown(deployed, neighbours, terminal):
    kn, neighbours.is_down = await terminal(await deployed()), True
    status, described, _ = await kn("describe", "tp1/p1")
    assert (status, "unknown (the Broker reports no backlogs: status 503)" in described) == (0, True)


@cases(
    failure=(False, "is blocked by", "Deploy a fix"), gap=(True, "has missed", "Nothing runs past this gap")
)
async def test_blocked_function_names_its_event_and_the_way_forward(
    is_gap, verb, advice, deployed, neighbours, terminal
):
    blocker = {"event_id": "block 17", "source": "chain", "error": "no wallet 0xabc", "gap": is_gap}
    world, neighbours.backlog["blocked_by"] = await deployed(), blocker
    world.ready()
    world.automation.subscribers.put(world.function, Subscription(is_ordered=True))
    kn = await terminal(world)

    _, described, next_steps = await kn("describe", "tp1/p1")
    status = (await client_of(world).json(PATH))["status"]
    (listed,) = (await client_of(world).json("/functions"))["functions"]

    for text in (f"{verb} the event", "block 17", "no wallet 0xabc", "1,240 events, oldest 3m", advice):
        assert text in " ".join(described.split())
    assert "runs show 'block 17'" in next_steps
    assert (status["state"], status["backlog"]["blocked_by"], listed["status"]) == (
        "failing",
        blocker,
        status,
    )
    world.write_tokens("rights=read")
    for path in (PATH, "/functions"):
        text = (await client_of(world).get(path)).text
        assert ("block 17" in text, "0xabc" in text) == (True, False)


async def test_paused_ordered_function_keeps_its_events_in_its_queue(deployed):
    world = await deployed()
    world.automation.subscribers.put(world.function, Subscription(is_ordered=True))
    before = await Client(world.app).json("/delivery/tp1/p1")
    world.write_tokens("rights=operate")
    assert (await client_of(world).put(f"{PATH}/pause", json={})).status_code == 200
    after = await Client(world.app).json("/delivery/tp1/p1")

    assert [(each["ordered"], each["durable"]) for each in (before, after)] == [(True, False), (True, True)]


async def test_triggers_of_a_cluster_never_run_an_ordered_function(deployed, neighbours):
    letters = Mock()
    world = await deployed(
        {"environment": "dev"}, topology=TOPOLOGY, delivery_reports=None, dead_letters=letters
    )
    world.automation.subscribers.put(
        world.function, Subscription('[{"type": "order.paid"}]', is_ordered=True)
    )
    update = structured(f"{TYPE_PREFIX}command.service.update", {"spec": {"ordered": True}}, subject="tp1/p1")

    for message in (update, INVOKE):
        assert "eventingDelivery to amqp" in error_text(
            await client_of(world).post_event(message, "/events"), 400
        )
    assert (await Client(world.app).post_event(ORDER, "/foreign-events")).status_code == 202

    assert (neighbours.bodies("/"), letters.store.call_count) == ([], 1)


async def test_purge_needs_a_confirmation(deployed, neighbours, terminal):
    kn = await terminal(await deployed())

    assert (await kn("backlog", "purge", "tp1/p1"))[0] != 0
    assert "(1,240 events, oldest 3m)" in (await kn("backlog", "purge", "tp1/p1", "--dry-run"))[1]
    assert (await kn("backlog", "purge", "tp1/absent", "--yes"))[0] != 0
    assert neighbours.bodies("/queues/purge") == []

    status, out, _ = await kn("backlog", "purge", "tp1/p1", "--yes")
    assert (status, out) == (0, "1,300 events deleted, 60 of them from the dead-letter queue\n")
    assert neighbours.bodies("/queues/purge") == [{"function": "tp1/p1", "queues": OWN_QUEUES}]


async def test_purge_is_audited(deployed):
    world, broker = await deployed(), RecordingSink()
    deps, sink = world.automation.deps, GuardedSink(broker, CircuitBreaker(NEVER_OPEN))
    world.automation.audit_log.close()
    world.automation.audit_log = log = AuditLog(deps.objects, sink, lambda: None, deps.clock, deps.system)
    world.create_app()
    world.write_tokens("name=oli rights=operate")

    await client_of(world).delete(f"{PATH}/backlog")
    log.send_stored(lambda: False)

    (data,) = map(validated_data, broker.events)
    assert (data["action"], data["resourceName"], data["user"]) == ("backlog.purge", "tp1/p1", "oli")


async def test_tenant_purges_its_own_backlog_through_a_token_of_the_platform(deployed):
    world, own = await deployed(), "tenant-0123456789 rights=operate tenant=tp1"
    world.write_tokens("rights=read", own)
    response = await Client(world.app, bearer(own)).delete(f"{PATH}/backlog")
    assert "a token in serviceApiTokens" in error_text(response, 409)

    world.write_tokens("rights=read", own, TOKEN_LINES["operator"])
    assert (await Client(world.app, bearer(own)).delete(f"{PATH}/backlog")).json()["purged"] == 1300


async def test_events_of_a_deleted_function_never_reach_its_successor(deployed, neighbours):
    world, neighbours.is_down = await deployed(), True
    assert neighbours.bodies("/queues/purge") == []

    await world.send(world.delete())
    with pytest.raises(DependencyUnavailable, match="until its earlier events are purged"):
        await world.send(world.build_start())
    assert world.recorded.is_gone

    neighbours.is_down = False
    await world.deploy()
    await world.send(world.build_start())
    assert neighbours.bodies("/queues/purge") == 3 * [{"function": "tp1/p1", "queues": OWN_QUEUES}]


async def test_deletion_with_triggers_needs_no_purge(deployed, neighbours):
    world = await deployed({"environment": "dev"}, topology=TOPOLOGY, delivery_reports=None)
    await world.send(world.delete())
    await world.deploy()
    assert neighbours.bodies("/queues/purge") == []
