"""What starts functions: the Broker's events, answers of functions, other functions, and AWS's API."""

import asyncio
import base64
import json
import threading

import pytest

from automation import app
from automation.calls.messages import FunctionResponse
from automation.calls.subscribers import Subscription
from automation.errors import DependencyUnavailable, SourceNotFound
from automation.events.model import FunctionId
from automation.outbox.outbox import EventRejected
from components.manifests.function_connections import labels
from components.manifests.metadata import function_labels
from tests.automation.tables import cases
from tests.service.clients import Client, eventually, refusal
from tests.service.durable_world import until
from tests.service.messages import CALL, NEWER, TRACE, binary, raw, structured
from tests.service.rest_world import LINES, bearer, client_of
from tests.tinyserver import Answer

FOREIGN, ANSWER = "/foreign-events", f"{NEWER}response.success"
MADE = {"specversion": "1.0", "type": "invoice.made", "data": {"total": 12}}
INVOICE = {"type": "invoice.made", "data": {"total": 12}, "thirdpartyid": "tp1"}
RUN = "/2025-12-01/durable-executions/x"


@pytest.fixture
def world(make):
    """A world where tp1/mail takes invoices."""
    world = make()
    world.automation.subscribers.replace(
        {FunctionId("tp1", "mail"): Subscription('[{"type": "invoice.made"}]')}
    )
    world.give("", *LINES.values())
    return world


def started(world):
    """Return the functions that were started since the last look, and the types of other events."""
    sent, world.starts.sent = world.starts.sent, []
    return [one["subject"] if one["type"] == CALL else one["type"] for one in sent]


async def test_events_of_the_broker_start_their_subscribers(world, logged):
    broker, answer = client_of(world, {}), {"result": {"body": MADE}}
    await broker.tell(binary(**INVOICE, correlationid="order-17", traceparent=TRACE), FOREIGN)
    (start,) = world.starts.sent
    assert (start["correlationid"], start["traceparent"], started(world)) == ("order-17", TRACE, ["mail"])

    for message, starts in [
        (structured(**INVOICE), ["mail"]),
        (binary(ANSWER, answer, holdsevents="true", thirdpartyid="tp1"), ["invoice.made"]),
        (structured("order.sent"), []),
        (binary("order.sent"), []),
    ]:
        response = await broker.tell(message, FOREIGN)
        assert (response.status_code, response.content, started(world)) == (202, b"", starts)
        assert "connection" not in response.headers
    assert [line["level"] for line in logged("request completed")] == ["info", "info", "info", "debug"]

    world.starts.error = EventRejected("400")
    assert (await broker.tell(binary(**INVOICE), FOREIGN)).status_code >= 400


async def test_a_token_needs_the_right_to_deploy(world):
    for who, status in {"deployer": 202, "approver": 403, "reader": 403}.items():
        assert (await client_of(world, bearer(who)).tell(binary(**INVOICE), FOREIGN)).status_code == status


async def test_an_event_for_functions_of_another_third_party_is_counted_and_logged_once(world, logged):
    broker = client_of(world, {})
    for number in range(3):
        await broker.tell(binary("invoice.made", id=str(number), source="shop"), FOREIGN)

    (line,) = [line for line in logged() if "another tenant" in line["msg"]]
    assert (line["source"], line["third_party"], line["function"]) == ("shop", "none", "tp1/mail")
    counted = 'knative_lambda_withheld_events_total{event_type="invoice.made",third_party="none"} 3.0'
    assert counted in await broker.scrape()


async def test_a_body_for_nobody_is_read_for_a_limited_time(world, monkeypatch):
    monkeypatch.setattr("service.request_body.LINGER_SECONDS", 0.02)

    async def endless():
        while True:
            yield await asyncio.sleep(0.001, bytes(1000))

    answer = await client_of(world, {}).tell(binary("order.sent", body=endless()), FOREIGN)

    assert (answer.status_code, answer.headers["connection"]) == (202, "close")


async def call(world, body, **attributes):
    """Call tp1/p1, which answers as wrappers do; its caller has to get that answer."""
    said = {"type": ANSWER, "holdsevents": "true", "thirdpartyid": "tp1", "traceparent": TRACE}
    message = binary(data=body, **said | attributes)
    world.functions.answer = FunctionResponse(status=200, headers=message["headers"], body=message["content"])
    sent = structured(f"{NEWER}invoke.sync", {"payload": {}}, subject="tp1/p1", correlationid="order-17")

    answer = await client_of(world).tell(sent, "/events")

    assert (answer.status_code, answer.content) == (200, message["content"])
    assert message["headers"].items() <= dict(answer.headers).items()


async def test_events_of_an_answer_start_their_subscribers(world):
    await world.deploy()
    await call(world, {"result": {"body": [MADE, {**MADE, "type": "paper.out"}]}})
    (start,) = world.starts.sent
    assert (json.loads(start["invocation"])["type"], started(world)) == ("invoice.made", ["mail"])
    assert (start["data"], start["correlationid"], start["traceparent"]) == ({"total": 12}, "order-17", TRACE)

    for body, attributes, starts in [
        ({"total": 12}, {"type": "invoice.made", "holdsevents": None}, ["mail"]),  # as an image may answer
        ({"result": {"body": {**MADE, "type": "paper.out"}}}, {}, []),
        ({"result": {"body": MADE}}, {"holdsevents": None}, []),
    ]:
        await call(world, body, **attributes)
        assert started(world) == starts

    world.starts.error = DependencyUnavailable("the broker is away")
    await call(world, {"result": {"body": MADE}})
    (run,) = (await client_of(world).json("/runs"))["runs"]
    assert (
        run["error"]["message"]
        == "the events that the function returned were not delivered: the broker is away"
    )


async def test_a_slow_broker_holds_up_no_answer(world, monkeypatch):
    monkeypatch.setattr(app, "MAX_PUBLISH_WAIT_SECONDS", 0.01)
    answered, send = threading.Event(), world.starts.send
    world.starts.send = lambda event: (answered.wait(10), send(event))
    await world.deploy()

    await call(world, {"result": {"body": MADE}})

    assert world.starts.sent == []
    answered.set()
    await eventually(lambda: started(world) == ["mail"])


async def test_functions_call_those_of_their_third_party(make):
    world = make(durable_port=8081, settings={"environment": "dev"})
    await world.deploy()
    pods = [("tp1", "functions"), ("tp1", "orders-db"), ("tp2", "functions")]
    world.pods.pods = lambda function, asked: [
        {"metadata": {"labels": function_labels(team, "orders", "function") | labels([connection])}}
        for number, (team, connection) in enumerate(pods, start=1)
        if asked == f"10.0.0.{number}"
    ]
    for address, port, path, body, status in [
        ("10.0.0.1", 8081, "tp1/p1", b'{"item": 1}', 200),
        ("::ffff:10.0.0.1", 8081, "tp1/p1", b"1", 200),
        ("10.0.0.1", 8081, "tp1/p1", b"", 200),
        ("10.0.0.1", 8081, "tp1/p1", b'{"payload": 1, "namespace": "tp2", "functionName": "x"}', 200),
        ("10.0.0.1", 8081, "tp1/p1", b'1, "namespace": "tp2"', 400),
        ("10.0.0.1", 8081, "tp1/missing", b"1", 404),
        ("10.0.0.1", 8081, "tp2/p1", b"1", 403),
        ("10.0.0.1", 8080, "tp1/p1", b"1", 404),
        *[(f"10.0.0.{number}", 8081, "tp1/p1", b"1", 403) for number in (2, 3, 4)],
    ]:
        pod, world.functions.called = Client(world.app, None, f"http://service:{port}/functions", address), []

        assert (await pod.tell(raw("application/json", body), path)).status_code == status, (address, body)
        assert (await pod.tell(raw("text/plain", body), path)).status_code >= 400
        called = [(name, event["data"]["payload"]) for name, event, _ in world.functions.called]
        assert called == [("lambda-tp1-p1", json.loads(body or b"null")) for _ in range(status == 200)]


@cases(1, 20_000)
async def test_an_event_that_names_a_durable_function_begins_one_run_however_often_it_comes(length, caller):
    forged = {"DurableExecutionArn": "arn:x", "CheckpointToken": "t"}
    data = forged | {"InitialExecutionState": {"Operations": []}, "more": "x" * length}
    start = binary(CALL, data, source="network.notifi.shop", subject="refunds")
    for _ in range(2):
        answer = await caller.tell(start, "/start-events")
        assert (answer.status_code, answer.content) == (202, b"")

    (run,) = (await caller.json("/runs"))["runs"]
    found = await until(caller, run["id"], "waiting")
    assert found["data"] == data
    assert [step["state"] for step in found["steps"]] == ["succeeded", "waiting"]


async def test_aws_api_pages_a_history_by_numbers_and_wants_a_token(caller, run):
    (first,) = (await caller.json(f"{RUN}/{run}/history", MaxItems=1))["Events"]
    refused = await caller.get(f"{RUN}/{run}/history?Marker=next")

    assert first["EventType"] == "ExecutionStarted"
    assert (refused.status_code, refused.json()["message"]) == (400, "Marker and MaxItems must be numbers.")
    for method, path in (("GET", ""), ("GET", "/history"), ("POST", "/stop")):
        answer = await caller.request(method, f"{RUN}/{run}{path}", headers={"authorization": ""})
        assert (answer.status_code, answer.headers["x-amzn-errortype"]) == (401, "AccessDeniedException")
        assert answer.json()["message"] == "missing token; send the header Authorization: Bearer <token>"


async def test_a_call_by_aws_api_needs_the_right_of_an_event_and_its_run_names_the_caller(caller, refunds):
    refunds.give("name=ann rights=deploy", LINES["named"])
    path, later = "/2015-03-31/functions/lambda-shop-refunds/invocations", {"x-amz-invocation-type": "Event"}

    refused = await caller.post(path, json={}, headers=later | bearer("named"))
    taken = await caller.post(path, json={}, headers=later)

    assert (refused.status_code, "lacks the deploy permission" in refused.text, taken.status_code) == (
        403,
        True,
        202,
    )
    run = taken.headers["x-amz-durable-execution-arn"].rpartition("/")[2]
    assert (await caller.json(f"/runs/{run}"))["history"][0]["by"] == "ann"


@pytest.fixture
async def sink(serve, other_program):
    """The dead letter sink, with a `broker` that sends to the service."""
    other_program.handler = lambda request: Answer(202)
    other_program.broker = serve(refused_events_url=other_program.url)
    async with other_program.broker.lifespan():
        yield other_program


async def test_only_events_of_the_broker_that_are_refused_for_good_become_dead_letters(sink, automation):
    automation.reply, half = SourceNotFound("there is no code"), {"third_party_id": "acme"}
    for path, message, status, why in [
        ("/", binary(data=half, subject="caf%C3%A9"), 400, b"parser_id"),
        ("/", structured(data=half), 400, b"parser_id"),
        ("/", binary(), 422, b"there is no code"),
        ("/start-events", binary(CALL, subject="hello", source="shop"), 400, b"as the subject"),
    ]:
        assert (await sink.broker.tell(message, path)).status_code == status

        letter = sink.requests.pop()
        said = {name.lower().removeprefix("ce-"): value for name, value in letter.headers.items()}
        said |= letter.body
        assert (said["id"], said["knativeerrorcode"]) == ("event-1", str(status))
        assert why in base64.b64decode(said["knativeerrordata"])
        assert letter.body.items() >= json.loads(message["content"]).items()
        assert said.get("subject") == message["headers"].get("ce-subject")

    automation.reply = DependencyUnavailable("storage is away")
    for path, message, status in [
        ("/", binary(), 503),
        ("/", {"content": b"{}"}, 400),
        *[(path, binary(data={}), 400) for path in ("/events", "/build")],
    ]:
        assert ((await sink.broker.tell(message, path)).status_code, sink.requests) == (status, [])


async def test_the_broker_delivers_again_while_the_sink_takes_nothing(sink, serve, unused_tcp_port):
    sink.handler = lambda request: Answer(503)

    for broker in (sink.broker, serve(refused_events_url=f"http://127.0.0.1:{unused_tcp_port}/")):
        assert refusal(await broker.tell(binary(data={})), 503)
