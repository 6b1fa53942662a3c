"""Tests invocations by Broker events, function responses, other functions and the AWS API."""

import asyncio
import base64
import json
import threading
import time

import pytest

from automation.consumer.subscriptions import Subscriptions, parse_routable
from automation.errors import DependencyUnavailable, SourceNotFound
from automation.events.model import FunctionId
from automation.invocations.responses import FunctionResponse
from automation.invocations.routing_decisions import MEDIA_TYPE, RoutingDecision
from automation.invocations.subscribers import Subscription
from automation.outbox.sinks import EventRejected
from components.manifests.function_connections import labels
from components.manifests.metadata import function_labels
from kn_common.system import REAL
from service.http.request_body import LINGER_SECONDS
from tests.automation.fakes import Pods
from tests.automation.tables import cases
from tests.service.clients import Client, error_text
from tests.service.durable_helpers import deploy_refunds, wait_for_state
from tests.service.messages import CALL, TRACE, TYPE_PREFIX, binary, raw, structured
from tests.service.rest_harness import TOKEN_LINES, bearer, client_of
from tests.support.tinyserver import Response
from tests.support.waiting import eventually_async

CUSTOM_EVENTS_PATH, RESPONSE_TYPE = "/foreign-events", f"{TYPE_PREFIX}response.success"
RETURNED_EVENT = {"specversion": "1.0", "type": "invoice.made", "data": {"total": 12}}
INVOICE = {"type": "invoice.made", "data": {"total": 12}, "thirdpartyid": "tp1"}
RUN = "/2025-12-01/durable-executions/x"


@pytest.fixture
def world(make):
    """A platform where tp1/mail subscribes to invoices."""
    world = make()
    world.automation.subscribers.replace(
        {FunctionId("tp1", "mail"): Subscription('[{"type": "invoice.made"}]')}
    )
    world.write_tokens("rights=read,data", *TOKEN_LINES.values())
    return world


def started(world):
    """Return the functions started since the last call, and the types of other events."""
    sent, world.starts.sent = world.starts.sent, []
    return [event["subject"] if event["type"] == CALL else event["type"] for event in sent]


async def test_broker_events_start_subscribers(world, logged):
    broker, response_data = client_of(world, {}), {"result": {"body": RETURNED_EVENT}}
    await broker.post_event(
        binary(**INVOICE, correlationid="order-17", traceparent=TRACE), CUSTOM_EVENTS_PATH
    )
    (start,) = world.starts.sent
    assert (start["correlationid"], start["traceparent"], started(world)) == ("order-17", TRACE, ["mail"])

    for message, starts in [
        (structured(**INVOICE), ["mail"]),
        (binary(RESPONSE_TYPE, response_data, holdsevents="true", thirdpartyid="tp1"), ["invoice.made"]),
        (structured("order.sent"), []),
        (binary("order.sent"), []),
    ]:
        response = await broker.post_event(message, CUSTOM_EVENTS_PATH)
        assert (response.status_code, response.content, started(world)) == (202, b"", starts)
        assert "connection" not in response.headers
    assert [line["level"] for line in logged("request completed")] == ["info", "info", "info", "debug"]

    world.starts.error = EventRejected("400")
    assert (await broker.post_event(binary(**INVOICE), CUSTOM_EVENTS_PATH)).status_code >= 400


async def test_custom_event_requires_deploy_permission(world):
    for role, status in {"deployer": 202, "approver": 403, "reader": 403}.items():
        assert (
            await client_of(world, bearer(role)).post_event(binary(**INVOICE), CUSTOM_EVENTS_PATH)
        ).status_code == status


async def test_cross_tenant_event_is_counted_and_logged_once(world, logged):
    broker = client_of(world, {})
    for number in range(3):
        await broker.post_event(binary("invoice.made", id=str(number), source="shop"), CUSTOM_EVENTS_PATH)

    (line,) = [line for line in logged() if "another tenant" in line["msg"]]
    assert (line["source"], line["third_party"], line["function"]) == ("shop", "none", "tp1/mail")
    counted = 'knative_lambda_withheld_events_total{event_type="invoice.made",third_party="none"} 3.0'
    assert counted in await broker.scrape()


@pytest.mark.virtual_clock
async def test_unused_body_is_drained_for_limited_time(world):

    async def endless():
        while True:
            yield await asyncio.sleep(1, bytes(10))

    started_at = time.monotonic()
    response = await client_of(world, {}).post_event(binary("order.sent", body=endless()), CUSTOM_EVENTS_PATH)

    assert time.monotonic() - started_at == pytest.approx(LINGER_SECONDS, abs=1)
    assert (response.status_code, response.headers["connection"]) == (202, "close")


async def call(world, body, **attributes):
    """Invoke tp1/p1, which responds like a wrapper, and assert that the caller gets that response."""
    defaults = {"type": RESPONSE_TYPE, "holdsevents": "true", "thirdpartyid": "tp1", "traceparent": TRACE}
    message = binary(data=body, **defaults | attributes)
    world.functions.answer = FunctionResponse(status=200, headers=message["headers"], body=message["content"])
    sent = structured(
        f"{TYPE_PREFIX}invoke.sync", {"payload": {}}, subject="tp1/p1", correlationid="order-17"
    )

    response = await client_of(world, bearer("deployer")).post_event(sent, "/events")

    assert (response.status_code, response.content) == (200, message["content"])
    assert message["headers"].items() <= dict(response.headers).items()


async def test_returned_events_start_subscribers(world):
    await world.deploy()
    await call(world, {"result": {"body": [RETURNED_EVENT, {**RETURNED_EVENT, "type": "paper.out"}]}})
    (start,) = world.starts.sent
    assert (json.loads(start["invocation"])["type"], started(world)) == ("invoice.made", ["mail"])
    assert (start["data"], start["correlationid"], start["traceparent"]) == ({"total": 12}, "order-17", TRACE)

    for body, attributes, starts in [
        # as a prebuilt image may respond
        ({"total": 12}, {"type": "invoice.made", "holdsevents": None}, ["mail"]),
        ({"result": {"body": {**RETURNED_EVENT, "type": "paper.out"}}}, {}, []),
        ({"result": {"body": RETURNED_EVENT}}, {"holdsevents": None}, []),
    ]:
        await call(world, body, **attributes)
        assert started(world) == starts

    world.starts.error = DependencyUnavailable("the broker is away")
    await call(world, {"result": {"body": RETURNED_EVENT}})
    (run,) = (await client_of(world).json("/runs"))["runs"]
    assert (
        run["error"]["message"]
        == "the events that the function returned were not delivered: the broker is away"
    )


@pytest.mark.virtual_clock
async def test_slow_broker_does_not_delay_response(world):
    responded, send = threading.Event(), world.starts.send
    world.starts.send = lambda event: (responded.wait(10), send(event))
    await world.deploy()

    await call(world, {"result": {"body": RETURNED_EVENT}})

    assert world.starts.sent == []
    responded.set()
    await eventually_async(lambda: started(world) == ["mail"])


async def test_functions_invoke_only_within_tenant(make, monkeypatch):
    pods = [("tp1", "functions"), ("tp1", "orders-db"), ("tp2", "functions")]
    by_address = {
        f"10.0.0.{number}": [
            {"metadata": {"labels": function_labels(team, "orders", "function") | labels([connection])}}
        ]
        for number, (team, connection) in enumerate(pods, start=1)
    }
    monkeypatch.setattr(Pods, "pods", lambda self, function, address="": by_address.get(address, []))
    world = make(durable_port=8081, settings={"environment": "dev"})
    await world.deploy()
    for address, port, path, body, status in [
        ("10.0.0.1", 8081, "tp1/p1", b'{"item": 1}', 200),
        ("::ffff:10.0.0.1", 8081, "tp1/p1", b"1", 200),
        ("10.0.0.1", 8081, "tp1/p1", b"", 200),
        ("10.0.0.1", 8081, "tp1/p1", b'{"payload": 1, "namespace": "tp2", "functionName": "x"}', 200),
        ("10.0.0.1", 8081, "tp1/p1", b'1, "namespace": "tp2"', 400),
        ("10.0.0.1", 8081, "tp1/missing", b"1", 404),
        ("10.0.0.1", 8081, "tp2/p1", b"1", 403),
        ("10.0.0.1", 8080, "tp1/p1", b"1", 401),
        *[(f"10.0.0.{number}", 8081, "tp1/p1", b"1", 403) for number in (2, 3, 4)],
    ]:
        pod, world.functions.called = Client(world.app, None, f"http://service:{port}/functions", address), []

        assert (await pod.post_event(raw("application/json", body), path)).status_code == status, (
            address,
            body,
        )
        assert (await pod.post_event(raw("text/plain", body), path)).status_code >= 400
        called = [(name, event["data"]["payload"]) for name, event, _ in world.functions.called]
        assert called == [("lambda-tp1-p1", json.loads(body or b"null")) for _ in range(status == 200)]


@cases(1, 20_000)
async def test_repeated_event_starts_one_durable_run(length, caller):
    forged = {"DurableExecutionArn": "arn:x", "CheckpointToken": "t"}
    data = forged | {"InitialExecutionState": {"Operations": []}, "more": "x" * length}
    start = binary(CALL, data, source="network.notifi.shop", subject="refunds")
    for _ in range(2):
        response = await caller.post_event(start, "/start-events")
        assert (response.status_code, response.content) == (202, b"")

    (run,) = (await caller.json("/runs"))["runs"]
    record = await wait_for_state(caller, run["id"], "waiting")
    assert record["data"] == data
    assert [step["state"] for step in record["steps"]] == ["succeeded", "waiting"]


async def test_aws_history_paginates_and_requires_token(caller, run):
    (first,) = (await caller.json(f"{RUN}/{run}/history", MaxItems=1))["Events"]
    rejected = await caller.get(f"{RUN}/{run}/history?Marker=next")

    assert first["EventType"] == "ExecutionStarted"
    assert (rejected.status_code, rejected.json()["message"]) == (400, "Marker and MaxItems must be numbers.")
    for method, path in (("GET", ""), ("GET", "/history"), ("POST", "/stop")):
        response = await caller.request(method, f"{RUN}/{run}{path}", headers={"authorization": ""})
        assert (response.status_code, response.headers["x-amzn-errortype"]) == (401, "AccessDeniedException")
        assert response.json()["message"] == "missing token; send the header Authorization: Bearer <token>"


async def test_aws_invoke_requires_deploy_and_records_caller(caller, refunds):
    refunds.write_tokens("name=ann rights=deploy", TOKEN_LINES["named"])
    path, later = "/2015-03-31/functions/lambda-shop-refunds/invocations", {"x-amz-invocation-type": "Event"}

    rejected = await caller.post(path, json={}, headers=later | bearer("named"))
    accepted = await caller.post(path, json={}, headers=later)

    assert (rejected.status_code, "lacks the deploy permission" in rejected.text, accepted.status_code) == (
        403,
        True,
        202,
    )
    run = accepted.headers["x-amz-durable-execution-arn"].rpartition("/")[2]
    assert (await caller.json(f"/runs/{run}"))["history"][0]["by"] == "ann"


@pytest.fixture
async def sink(serve, other_program):
    """The dead letter sink, with a `broker` that sends to the service."""
    other_program.handler = lambda request: Response(202)
    other_program.broker = serve(refused_events_url=other_program.url)
    async with other_program.broker.lifespan():
        yield other_program


async def test_only_permanent_rejections_become_dead_letters(sink, automation):
    automation.reply, half = SourceNotFound("there is no code"), {"third_party_id": "acme"}
    for path, message, status, reason in [
        ("/", binary(data=half, subject="caf%C3%A9"), 400, b"parser_id"),
        ("/", structured(data=half), 400, b"parser_id"),
        ("/", binary(), 422, b"there is no code"),
        ("/start-events", binary(CALL, subject="hello", source="shop"), 400, b"as the subject"),
    ]:
        assert (await sink.broker.post_event(message, path)).status_code == status

        dead_letter = sink.requests.pop()
        attributes = {name.lower().removeprefix("ce-"): value for name, value in dead_letter.headers.items()}
        attributes |= dead_letter.body
        assert (attributes["id"], attributes["knativeerrorcode"]) == ("event-1", str(status))
        assert reason in base64.b64decode(attributes["knativeerrordata"])
        assert dead_letter.body.items() >= json.loads(message["content"]).items()
        assert attributes.get("subject") == message["headers"].get("ce-subject")

    automation.reply = DependencyUnavailable("storage is away")
    for path, message, status in [
        ("/", binary(), 503),
        ("/", {"content": b"{}"}, 400),
        *[(path, binary(data={}), 401) for path in ("/events", "/build")],
    ]:
        assert ((await sink.broker.post_event(message, path)).status_code, sink.requests) == (status, [])


async def test_returns_503_while_sink_is_unavailable(sink, serve, nobody):
    sink.handler = lambda request: Response(503)

    for broker in (sink.broker, serve(refused_events_url=nobody)):
        assert error_text(await broker.post_event(binary(data={})), 503)


@pytest.mark.parametrize("mode", [binary, structured])
async def test_consumer_builds_the_same_start_event_as_the_service(world, mode):
    consumer, sent = (
        client_of(world, {}),
        mode(**INVOICE, correlationid="order-17", traceparent=TRACE, hops="3", lambdachain="a.b.c"),
    )
    await consumer.post_event(sent, CUSTOM_EVENTS_PATH)
    (published,), world.starts.sent = world.starts.sent, []

    response = await consumer.post_event(sent, CUSTOM_EVENTS_PATH, accept=MEDIA_TYPE)

    decision, routable = (
        RoutingDecision.decode(response.content),
        parse_routable(sent["headers"], sent["content"]),
    )
    (built,) = Subscriptions(REAL).start_messages(routable, decision.audience)
    assert (json.loads(built.body), decision.is_reusable, started(world)) == (published, True, [])


@cases(
    ("tp1", '[{"type": "invoice.*", "source": "elsewhere"}]', True),
    ("tp1", '[{"type": "invoice.made", "subject": "17"}]', False),
    ("tp1", '[{"filters": [{"cesql": "EXISTS vip"}]}]', False),
    ("tp2", '[{"type": "invoice.made", "subject": "17"}]', True),
)
async def test_decision_is_reusable_unless_a_filter_reads_other_attributes(tenant, on, is_reusable, world):
    world.automation.subscribers.put(FunctionId(tenant, "picky"), Subscription(on))

    response = await client_of(world, {}).post_event(binary(**INVOICE), CUSTOM_EVENTS_PATH, accept=MEDIA_TYPE)

    assert RoutingDecision.decode(response.content) == (((FunctionId("tp1", "mail"),), {}), is_reusable)


async def test_consumer_learns_which_types_have_no_subscribers(world):
    consumer = client_of(world, {})
    for event, is_marked in [({"type": RESPONSE_TYPE}, True), (INVOICE | {"thirdpartyid": "other"}, False)]:
        response = await consumer.post_event(binary(**event), CUSTOM_EVENTS_PATH)

        assert (response.status_code, "x-no-subscribers" in response.headers) == (202, is_marked)


async def test_consumer_reads_delivery_settings(world):
    await world.deploy()
    await deploy_refunds(world)
    consumer = client_of(world, {})

    assert await consumer.json("/delivery/tp1/p1") == {"concurrency": 50, "durable": False}
    world.ready()
    assert (await consumer.json("/delivery/shop/refunds"))["revision"] == 1
    assert (await consumer.json("/delivery/shop/refunds"))["durable"] is True
    assert [await consumer.status(f"/delivery/tp1/{name}") for name in ("missing", "a%20b")] == [404, 404]
