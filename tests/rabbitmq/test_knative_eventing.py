"""Events through Knative's own ingress and dispatchers for RabbitMQ, where these programs are there."""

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

from components.manifests.dead_letters import refused_trigger
from components.manifests.trigger import sink, trigger
from local.client import SERVICES, TRIGGERS, Client, selector
from local.deploy import LEGACY_TYPE_PREFIX, TENANT
from local.processes import Session
from tests.node import relay
from tests.rabbitmq.conftest import ARGS, eventually
from tests.rabbitmq.knative import PROGRAMS, Broker
from tests.runtimes.toolchains import toolchains

ABSENT = f"{PROGRAMS} names no folder with `ingress` and `dispatcher` of eventing-rabbitmq"
pytestmark = pytest.mark.skipif(not os.environ.get(PROGRAMS), reason=ABSENT)

PARSER = "p1"
CODE = """
def handler(event, context):
    return {{"version": {}, "trace": context.trace.traceparent, "id": context.event.id}}
"""
TAKES = """
def handler(event, context):
    told = {"from": context.event.source, "about": context.event.subject, "parser": event["parser_id"]}
    return {"specversion": "1.0", "type": "invoice.made", "data": told}
"""
UPDATE = "io.knative.lambda.command.service.update"
START = f"{LEGACY_TYPE_PREFIX}build.start"
ANSWER = "io.knative.lambda.response.success"
LETTERS = "/api/dlq/letters"
BROKERS = TRIGGERS.replace("triggers", "brokers")
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


@pytest.fixture
def broker(rabbit, vhost, tmp_path):
    """A Broker without Triggers."""
    (tmp_path / "logs").mkdir()
    broker = Broker(rabbit, vhost, Path(os.environ[PROGRAMS]), tmp_path / "logs")
    try:
        eventually(broker.listens)
        yield broker
    finally:
        broker.close()


@pytest.fixture
def witness():
    """Somebody who is sent events; those at /dead-letters are taken, others answered 404."""
    with relay.running("127.0.0.1") as witness:
        yield witness


class Refuser(BaseHTTPRequestHandler):
    """Answers as a function does whose parser has a defect."""

    def do_POST(self):
        self.server.asked += 1
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(422)
        self.end_headers()

    def log_message(self, *_):
        """Keep quiet."""


@pytest.fixture
def refuser():
    """Somebody who refuses every event for good, and counts them."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Refuser) as server:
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


def wanting(name, type):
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
        "Ce-Type": LEGACY_TYPE_PREFIX + kind,
    }
    whose = {"Ce-Source": f"network.notifi.{TENANT}", "Ce-Subject": PARSER}
    data = {"third_party_id": TENANT, "parser_id": PARSER}
    async with (
        aiohttp.ClientSession() as http,
        http.post(broker.url, json=data, headers=required | whose | headers) as response,
    ):
        assert response.status == 202, await response.text()


async def built(client, broker, folder, code):
    """Have code built and rolled out; return the Knative Service when its newest revision is ready."""

    async def service():
        path = f"{SERVICES}?labelSelector={selector(TENANT, PARSER)}"
        return next(iter((await client.api("GET", path))["items"]), {})

    def ready(found):
        return found.get("status", {}).get("latestReadyRevisionName")

    before = ready(await service())
    (folder / "parser.py").write_text(code)
    await client.put_code(folder, PARSER)
    await send(broker, "build.start")
    async with asyncio.timeout(90):
        while ready(found := await service()) in (None, before):
            await asyncio.sleep(0.1)
    return found


async def test_a_function_is_built_called_and_built_anew(platform, broker, witness, tmp_path):
    (folder := tmp_path / "code").mkdir()
    dead_letters = witness.url + relay.DEAD_LETTERS
    async with Client(platform.addresses, platform.token) as client:
        (declared,) = (await client.api("GET", BROKERS))["items"]
        broker.deliver(declared["spec"]["delivery"], dead_letters)
        for one in (await client.api("GET", TRIGGERS))["items"]:
            broker.subscribe(one, one["spec"]["subscriber"]["uri"])
        function = await built(client, broker, folder, CODE.format(1))
        mine = f"{TRIGGERS}?labelSelector={selector(TENANT, PARSER)}"
        async with asyncio.timeout(30):
            while not (own := (await client.api("GET", mine))["items"]):
                await asyncio.sleep(0.1)
        broker.subscribe(own[0], function["status"]["url"], proxy=platform.addresses.gateway)
        broker.subscribe(wanting("answers", ANSWER), dead_letters)

        await send(broker, "parser.start", traceparent=TRACE)
        async with asyncio.timeout(30):
            while not witness.delivered:
                await asyncio.sleep(0.1)
        await built(client, broker, folder, CODE.format(2))

    (answer,) = witness.delivered
    assert answer.type == ANSWER
    told = answer.data["result"]["body"]
    assert (told["version"], told["trace"][:35], told["id"][:2]) == (1, TRACE[:35], "é-")


async def test_an_event_that_a_function_asks_for_starts_it(platform, broker, witness, tmp_path):
    (folder := tmp_path / "code").mkdir()
    dead_letters = witness.url + relay.DEAD_LETTERS
    async with Client(platform.addresses, platform.token) as client:
        (declared,) = (await client.api("GET", BROKERS))["items"]
        broker.deliver(declared["spec"]["delivery"], dead_letters)
        for one in (await client.api("GET", TRIGGERS))["items"]:
            broker.subscribe(one, one["spec"]["subscriber"]["uri"])
        function = await built(client, broker, folder, TAKES)
        async with aiohttp.ClientSession() as http:
            command = {"Ce-Specversion": "1.0", "Ce-Id": "on", "Ce-Type": UPDATE, "Ce-Source": "ci"}
            command["Ce-Subject"] = f"{TENANT}/{PARSER}"
            spec = {"spec": {"on": ["order.paid"]}}
            async with http.post(platform.addresses.service, json=spec, headers=command) as response:
                assert response.status == 200, await response.text()
        mine = f"{TRIGGERS}?labelSelector={selector(TENANT, PARSER)}"
        (own,) = (await client.api("GET", mine))["items"]
        broker.subscribe(own, function["status"]["url"], proxy=platform.addresses.gateway)
        broker.subscribe(wanting("answers", "invoice.made"), dead_letters)

        paid = {"Ce-Type": "order.paid", "Ce-Source": "shop", "Ce-Subject": "grün 17", "traceparent": TRACE}
        await send(broker, "", **paid)
        async with asyncio.timeout(60):
            while not witness.delivered:
                await asyncio.sleep(0.1)

    (made,) = witness.delivered
    assert (made.type, made.data["from"], made.data["about"]) == ("invoice.made", "shop", "grün 17")
    assert made.data["parser"] == PARSER


async def test_deliveries_that_fail_become_dead_letters_and_refused_ones_are_gone(
    broker, witness, refuser, start
):
    letters = start()
    quick = {"retry": 1, "backoffPolicy": "exponential", "backoffDelay": "PT0.1S", "timeout": "PT30S"}
    broker.deliver(quick, str(letters.client.base_url))
    for name, subscriber in (("away", witness.url), ("refusing", refuser.url)):
        broker.subscribe(wanting(name, START), subscriber)

    await send(broker, "build.start", traceparent=TRACE)
    listed = await asyncio.to_thread(eventually, lambda: letters.ask("GET", LETTERS).json()["letters"])

    assert [one.status for one in witness.delivered] == [404, 404]
    assert refuser.asked == 1
    assert [(one["type"], one["error_code"]) for one in listed] == [(START, "404")]


@pytest.fixture
def function(tmp_path):
    """A function that is told that its Broker loses what it refuses."""
    function = toolchains(tmp_path / "runtimes", [])["python"].start("actions", {"REPORT_REFUSED": "true"})
    try:
        yield function.started()
    finally:
        function.close()


def post(url, headers, body):
    """Post an event in binary mode."""
    answer = httpx.post(url, headers=headers, content=body, trust_env=False)
    assert answer.status_code == 202, answer.text


def test_refused_events_are_dead_letters_and_their_replay_reaches_the_function(
    broker, witness, function, start, rabbit, vhost
):
    letters = start()
    quick = {"retry": 1, "backoffPolicy": "exponential", "backoffDelay": "PT0.1S", "timeout": "PT30S"}
    kind, body = f"{LEGACY_TYPE_PREFIX}parser.start", b'{ "do": "validation" }'
    broker.deliver(quick, str(letters.client.base_url))
    broker.subscribe(wanting("function", kind), f"http://127.0.0.1:{function.port}")
    broker.subscribe(refused_trigger("b", "n"), str(letters.client.base_url))
    broker.subscribe(wanting("errors", "io.knative.lambda.response.error"), witness.url + relay.DEAD_LETTERS)

    event = {"ce-specversion": "1.0", "ce-id": "e-1", "ce-source": "network.notifi.acme", "ce-type": kind}
    post(broker.url, {**event, "content-type": "application/json"}, body)
    (letter,) = eventually(lambda: letters.ask("GET", LETTERS).json()["letters"])

    assert [letter[name] for name in ("event_id", "type", "error_code", "cause", "category")] == [
        "e-1",
        kind,
        "422",
        "validation_error",
        "permanent",
    ]
    shown = letters.ask("GET", f"{LETTERS}/{letter['id']}").json()
    assert (shown["data"], shown["content_type"]) == (body.decode(), "application/json")
    assert json.loads(shown["error_data"])["error"]["code"] == "VALIDATION_ERROR"

    # What a RabbitmqSource does: it takes the event from its queue, and sends it to the Broker.
    replayed = letters.ask("POST", f"{LETTERS}/{letter['id']}/replay", json={"force": True}).json()
    assert replayed["replayed"] == 1, replayed
    asked = {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
    queue = f"queues/{vhost}/{ARGS.events_queue}/get"
    (taken,) = eventually(lambda: rabbit.call("POST", queue, asked))
    headers = {name: value for name, value in taken["properties"]["headers"].items() if name[:3] == "ce-"}
    post(broker.url, {**headers, "content-type": "application/json"}, taken["payload"].encode())
    (again,) = eventually(lambda: letters.ask("GET", LETTERS).json()["letters"])

    assert (again["event_id"], again["replays"], again["id"]) == ("e-1", 1, letter["id"])
    refused = [one for one in function.records() if one["message"] == "the event was not handled"]
    assert len(refused) == 2, "neither is delivered twice"
    eventually(lambda: len(witness.delivered) == 2)
