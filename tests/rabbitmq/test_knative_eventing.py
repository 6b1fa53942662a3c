"""Tests events through Knative's RabbitMQ ingress and dispatchers, if they are installed."""

import asyncio
import json
import os
import secrets
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import aiohttp
import httpx
import pytest
import pytest_asyncio

from components.manifests.dead_letters import rejected_events_trigger
from components.manifests.trigger import sink, trigger
from components.naming import incoming_queue
from local.client import SERVICES, TRIGGERS, Client, selector
from local.deploy import NOTIFI_TYPE_PREFIX, TENANT
from local.processes import Session
from tests.node import relay
from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.knative import PROGRAMS, Broker
from tests.runtimes.toolchains import toolchains
from tests.support.waiting import eventually, eventually_async

ABSENT = f"{PROGRAMS} names no folder with `ingress` and `dispatcher` of eventing-rabbitmq"
pytestmark = pytest.mark.skipif(not os.environ.get(PROGRAMS), reason=ABSENT)

PARSER = "p1"
CODE = """
def handler(event, context):
    return {{"version": {}, "trace": context.trace.traceparent, "id": context.event.id}}
"""
SUBSCRIBER_CODE = """
def handler(event, context):
    told = {"from": context.event.source, "about": context.event.subject, "parser": event["parser_id"]}
    return {"specversion": "1.0", "type": "invoice.made", "data": told}
"""
UPDATE = "io.knative.lambda.command.service.update"
START = f"{NOTIFI_TYPE_PREFIX}build.start"
RESPONSE_TYPE = "io.knative.lambda.response.success"
DEAD_LETTERS_PATH = "/api/dlq/letters"
BROKERS = TRIGGERS.replace("triggers", "brokers")
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


@pytest.fixture
def broker(rabbit, vhost, tmp_path):
    """A Broker without Triggers."""
    (tmp_path / "logs").mkdir()
    broker = Broker(rabbit, vhost, Path(os.environ[PROGRAMS]), tmp_path / "logs")
    try:
        eventually(broker.is_listening)
        yield broker
    finally:
        broker.close()


@pytest.fixture
def witness():
    """Records events. It accepts those at /dead-letters and returns 404 for the others."""
    with relay.running("127.0.0.1") as witness:
        yield witness


class RejectingHandler(BaseHTTPRequestHandler):
    """Responds with 422, like a function whose handler has a bug."""

    def do_POST(self):
        self.server.asked += 1
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(422)
        self.end_headers()

    def log_message(self, *_):
        """Keep quiet."""


@pytest.fixture
def refuser():
    """A subscriber that permanently rejects every event and counts them."""
    with ThreadingHTTPServer(("127.0.0.1", 0), RejectingHandler) as server:
        server.asked, server.url = 0, f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest_asyncio.fixture
async def platform(broker, tmp_path):
    """A local platform whose service, builds and functions have this Broker in place of the emulated one."""
    settings = {"BROKER_URL": broker.url}
    session = Session(data=tmp_path / "data", cache=tmp_path / "cache", service_environment=settings)
    try:
        await session.start()
        yield session
    finally:
        await session.stop()


def trigger_for_type(name, type):
    """A Trigger for one type of events."""
    return trigger(
        name=name,
        namespace="n",
        labels={},
        broker="b",
        attributes={"type": type},
        subscriber=sink("n", service="s"),
    )


async def send(broker, kind, **headers):
    """Post an event without a `time`, as simple senders do, and with an id that needs UTF-8."""
    required = {
        "Ce-Specversion": "1.0",
        "Ce-Id": f"é-{secrets.token_hex(8)}",
        "Ce-Type": NOTIFI_TYPE_PREFIX + kind,
    }
    origin = {"Ce-Source": f"network.notifi.{TENANT}", "Ce-Subject": PARSER}
    data = {"third_party_id": TENANT, "parser_id": PARSER}
    async with (
        aiohttp.ClientSession() as http,
        http.post(broker.url, json=data, headers=required | origin | headers) as response,
    ):
        assert response.status == 202, await response.text()


async def build_and_wait(client, broker, folder, code):
    """Have code built and rolled out; return the Knative Service when its newest revision is ready."""

    async def service():
        path = f"{SERVICES}?labelSelector={selector(TENANT, PARSER)}"
        return next(iter((await client.api("GET", path))["items"]), {})

    def ready(current):
        return current.get("status", {}).get("latestReadyRevisionName")

    before = ready(await service())
    (folder / "parser.py").write_text(code)
    await client.put_code(folder, PARSER)
    await send(broker, "build.start")
    return await eventually_async(service, 90, until=lambda current: ready(current) not in (None, before))


async def test_builds_invokes_and_rebuilds_function(platform, broker, witness, tmp_path):
    (folder := tmp_path / "code").mkdir()
    dead_letters = witness.url + relay.DEAD_LETTERS
    async with Client(platform.addresses, platform.token) as client:
        (declared,) = (await client.api("GET", BROKERS))["items"]
        broker.deliver(declared["spec"]["delivery"], dead_letters)
        for platform_trigger in (await client.api("GET", TRIGGERS))["items"]:
            broker.subscribe(platform_trigger, platform_trigger["spec"]["subscriber"]["uri"])
        await build_and_wait(client, broker, folder, CODE.format(1))
        path = f"{TRIGGERS}?labelSelector={selector(TENANT, PARSER)}"
        triggers = await eventually_async(lambda: client.api("GET", path), until=lambda found: found["items"])
        broker.subscribe(triggers["items"][0], triggers["items"][0]["spec"]["subscriber"]["uri"])
        broker.subscribe(trigger_for_type("answers", RESPONSE_TYPE), dead_letters)

        await send(broker, "parser.start", traceparent=TRACE)
        await eventually_async(lambda: witness.delivered)
        await build_and_wait(client, broker, folder, CODE.format(2))

    (response,) = witness.delivered
    assert response.type == RESPONSE_TYPE
    body = response.data["result"]["body"]
    assert (body["version"], body["trace"][:35], body["id"][:2]) == (1, TRACE[:35], "é-")


async def test_subscribed_event_invokes_function(platform, broker, witness, tmp_path):
    (folder := tmp_path / "code").mkdir()
    dead_letters = witness.url + relay.DEAD_LETTERS
    async with Client(platform.addresses, platform.token) as client:
        (declared,) = (await client.api("GET", BROKERS))["items"]
        broker.deliver(declared["spec"]["delivery"], dead_letters)
        for platform_trigger in (await client.api("GET", TRIGGERS))["items"]:
            broker.subscribe(platform_trigger, platform_trigger["spec"]["subscriber"]["uri"])
        await build_and_wait(client, broker, folder, SUBSCRIBER_CODE)
        async with aiohttp.ClientSession() as http:
            command = {"Ce-Specversion": "1.0", "Ce-Id": "on", "Ce-Type": UPDATE, "Ce-Source": "ci"}
            command["Ce-Subject"] = f"{TENANT}/{PARSER}"
            spec = {"spec": {"on": ["order.paid"]}}
            async with http.post(platform.addresses.service, json=spec, headers=command) as response:
                assert response.status == 200, await response.text()
        path = f"{TRIGGERS}?labelSelector={selector(TENANT, PARSER)}"
        (function_trigger,) = (await client.api("GET", path))["items"]
        broker.subscribe(function_trigger, function_trigger["spec"]["subscriber"]["uri"])
        broker.subscribe(trigger_for_type("answers", "invoice.made"), dead_letters)

        paid = {"Ce-Type": "order.paid", "Ce-Source": "shop", "Ce-Subject": "grün 17", "traceparent": TRACE}
        await send(broker, "", **paid)
        await eventually_async(lambda: witness.delivered)

    (invoice,) = witness.delivered
    assert (invoice.type, invoice.data["from"], invoice.data["about"]) == ("invoice.made", "shop", "grün 17")
    assert invoice.data["parser"] == PARSER


async def test_failures_are_dead_lettered_and_rejections_dropped(broker, witness, refuser, start):
    letters = start()
    quick = {"retry": 1, "backoffPolicy": "exponential", "backoffDelay": "PT0.1S", "timeout": "PT30S"}
    broker.deliver(quick, str(letters.client.base_url))
    for name, subscriber in (("away", witness.url), ("refusing", refuser.url)):
        broker.subscribe(trigger_for_type(name, START), subscriber)

    await send(broker, "build.start", traceparent=TRACE)
    listed = await asyncio.to_thread(
        eventually, lambda: letters.api_request("GET", DEAD_LETTERS_PATH).json()["letters"]
    )

    assert [entry.status for entry in witness.delivered] == [404, 404]
    assert refuser.asked == 1
    assert [(entry["type"], entry["error_code"]) for entry in listed] == [(START, "404")]


async def test_dead_letters_outlast_an_outage_of_their_service(broker, witness, start, nobody, depth):
    broker.deliver(
        {"retry": 1, "backoffPolicy": "linear", "backoffDelay": "PT0.1S", "timeout": "PT30S"}, nobody
    )
    broker.subscribe(trigger_for_type("away", START), witness.url)
    for _ in range(20):
        await send(broker, "build.start")
    await eventually_async(
        lambda: depth(incoming_queue(ARGS.dead_letter_queue)), until=lambda count: count == 20
    )

    letters = start()

    await eventually_async(lambda: len(letters.api_request("GET", DEAD_LETTERS_PATH).json()["letters"]) == 20)


@pytest.fixture
def function(tmp_path):
    """A function that is configured to report the events that it rejects."""
    function = toolchains(tmp_path / "runtimes", [])["python"].start("actions", {"REPORT_REFUSED": "true"})
    try:
        yield function.started()
    finally:
        function.close()


def post(url, headers, body):
    """Post an event in binary mode."""
    response = httpx.post(url, headers=headers, content=body, trust_env=False)
    assert response.status_code == 202, response.text


def test_rejected_event_is_dead_lettered_and_replayed(broker, witness, function, start, rabbit, vhost):
    letters = start()
    quick = {"retry": 1, "backoffPolicy": "exponential", "backoffDelay": "PT0.1S", "timeout": "PT30S"}
    kind, body = f"{NOTIFI_TYPE_PREFIX}parser.start", b'{ "do": "validation" }'
    broker.deliver(quick, str(letters.client.base_url))
    broker.subscribe(trigger_for_type("function", kind), f"http://127.0.0.1:{function.port}")
    broker.subscribe(rejected_events_trigger("b", "n"), str(letters.client.base_url))
    broker.subscribe(
        trigger_for_type("errors", "io.knative.lambda.response.error"), witness.url + relay.DEAD_LETTERS
    )

    event = {"ce-specversion": "1.0", "ce-id": "e-1", "ce-source": "network.notifi.acme", "ce-type": kind}
    post(broker.url, {**event, "content-type": "application/json"}, body)
    (dead_letter,) = eventually(lambda: letters.api_request("GET", DEAD_LETTERS_PATH).json()["letters"])

    assert [dead_letter[name] for name in ("event_id", "type", "error_code", "cause", "category")] == [
        "e-1",
        kind,
        "422",
        "validation_error",
        "permanent",
    ]
    shown = letters.api_request("GET", f"{DEAD_LETTERS_PATH}/{dead_letter['id']}").json()
    assert (shown["data"], shown["content_type"]) == (body.decode(), "application/json")
    assert json.loads(shown["error_data"])["error"]["code"] == "VALIDATION_ERROR"

    # Do what a RabbitmqSource does: get the event from its queue and send it to the Broker.
    replayed = letters.api_request(
        "POST", f"{DEAD_LETTERS_PATH}/{dead_letter['id']}/replay", json={"force": True}
    ).json()
    assert replayed["replayed"] == 1, replayed
    query = {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
    queue = f"queues/{vhost}/{ARGS.events_queue}/get"
    (message,) = eventually(lambda: rabbit.call("POST", queue, query))
    headers = {name: value for name, value in message["properties"]["headers"].items() if name[:3] == "ce-"}
    post(broker.url, {**headers, "content-type": "application/json"}, message["payload"].encode())
    (again,) = eventually(lambda: letters.api_request("GET", DEAD_LETTERS_PATH).json()["letters"])

    assert (again["event_id"], again["replays"], again["id"]) == ("e-1", 1, dead_letter["id"])
    rejections = [record for record in function.records() if record["message"] == "the event was not handled"]
    assert len(rejections) == 2, "neither is delivered twice"
    eventually(lambda: len(witness.delivered) == 2)
