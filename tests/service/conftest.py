"""The application around a recording stand-in for automation: the only double, and only at the port."""

import asyncio
import io
import json
import logging

import httpx
import pytest

from automation.calls.calls import ProcessEnds
from automation.events.model import Reply
from automation.functions.status import Status
from service import logs
from service.app import AppSettings, create_app
from service.event_signatures import SignatureSettings
from service.rate_limits import Rate
from tests.service.console_world import browser_of, signed_in
from tests.service.durable_world import begin, refunding, until
from tests.service.issuer import running
from tests.service.rest_world import BEARER, LINES, TOKEN, RestWorld

START = "network.notifi.lambda.build.start"
DATA = {"third_party_id": "acme", "parser_id": "greeter"}


class Stats:
    queue_depth = 3
    active = 2
    workers = 8
    limit = 100


class Recorder:
    """Records events; answers with `reply`, or raises it when it is an error, once `gate` is open."""

    def __init__(self):
        self.events = []
        self.reply = Reply(
            status="started", message="the build was started", fields={"job_name": "kaniko-build-x"}
        )
        self.dependencies = {"storage": "ok", "cluster": "ok", "state": "ok"}
        self.stats = Stats()
        self.gate = asyncio.Event()
        self.gate.set()
        self.functions = {}
        self.drift = None
        self.ends = ProcessEnds(lambda function: ())
        self.finished = 0
        self.closed_with = []

    async def handle(self, event):
        self.events.append(event)
        await self.gate.wait()
        self.finished += 1
        if isinstance(self.reply, BaseException):
            raise self.reply
        return self.reply

    async def describe(self, function):
        return self.functions.get((function.third_party_id, function.parser_id))

    async def status(self, found):
        return Status(found.get("phase", "ready"), ())

    async def check_drift(self, function):
        found = await self.describe(function)
        return found and {**found, "drift": self.drift}

    async def ready(self):
        return self.dependencies

    async def close(self, grace_seconds):
        self.closed_with.append(grace_seconds)


@pytest.fixture
async def automation():
    return Recorder()


@pytest.fixture
def app_settings():
    def make(**changes):
        values = {
            "source": "io.knative.lambda/builder/knative-lambda-local",
            "max_body_bytes": 4096,
            "body_timeout_seconds": 5.0,
            "request_timeout_seconds": 5.0,
            "shutdown_grace_seconds": 5.0,
            "api_tokens_file": None,
            "build_rate": Rate(0, 1),
            "third_party_build_rate": Rate(0, 1),
            "read_rate": Rate(0, 1),
        }
        return AppSettings(**{**values, **changes})

    return make


@pytest.fixture
def app(automation, app_settings):
    return create_app(automation, app_settings())


@pytest.fixture
def open_client():
    def make(app):
        return httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://service")

    return make


@pytest.fixture
async def client(app, open_client):
    async with open_client(app) as client:
        yield client


@pytest.fixture
def binary():
    """Headers and body of an event in binary mode; `None` takes a header away."""

    def make(event_type=START, data=DATA, body=None, **changes):
        headers = {
            "ce-specversion": "1.0",
            "ce-id": "event-1",
            "ce-source": "network.notifi.acme",
            "ce-type": event_type,
            "content-type": "application/json",
        }
        headers.update({name.replace("_", "-"): value for name, value in changes.items()})
        headers = {name: value for name, value in headers.items() if value is not None}
        return {"headers": headers, "content": json.dumps(data).encode() if body is None else body}

    return make


@pytest.fixture
def structured():
    """Headers and body of the same event in structured mode; `None` takes an attribute away."""

    def make(event_type=START, data=DATA, **changes):
        attributes = {
            "specversion": "1.0",
            "id": "event-1",
            "source": "network.notifi.acme",
            "type": event_type,
            "datacontenttype": "application/json",
            "data": data,
        }
        attributes.update(changes)
        attributes = {name: value for name, value in attributes.items() if value is not None}
        return {
            "headers": {"content-type": "application/cloudevents+json"},
            "content": json.dumps(attributes).encode(),
        }

    return make


@pytest.fixture
def log_lines():
    """A function that returns the JSON log lines so far; logging is as the service configures it."""
    root = logging.getLogger()
    before = root.handlers[:], root.level
    stream = io.StringIO()
    logs.configure("debug", stream)

    def lines():
        everything = [json.loads(line) for line in stream.getvalue().splitlines()]
        return [
            line for line in everything if not line["caller"].startswith(("httpx:", "httpcore", "asyncio:"))
        ]

    yield lines
    root.handlers[:], root.level = before[0], before[1]


def error_body_problems(response, status):
    """Return the differences from the contract's error body."""
    body = response.json()
    expected = {"error", "error_type", "details", "correlation_id", "trace_id", "timestamp", "retry_after"}
    found = []
    if response.status_code != status:
        found.append(f"status {response.status_code}: {body}")
    if set(body) != expected:
        found.append(f"keys {set(body) ^ expected}")
    if body["correlation_id"] != response.headers["x-correlation-id"]:
        found.append("correlation id differs")
    if (body["retry_after"] is None) == ("retry-after" in response.headers):
        found.append("retry-after header and body differ")
    if not body["error"] or not isinstance(body["details"], list):
        found.append("error text or details")
    if "ce-type" in response.headers or "Traceback" in response.text:
        found.append("ce headers or a trace")
    return found


@pytest.fixture
def refusal_problems():
    return error_body_problems


@pytest.fixture
async def empty(tmp_path):
    """A world without functions, which is there at once."""
    world = RestWorld(tmp_path, console=True)
    yield world
    await world.close()


@pytest.fixture
async def stranger(empty):
    async with browser_of(empty) as client:
        yield client


@pytest.fixture
async def reader(empty):
    async with signed_in(empty) as client:
        yield client


@pytest.fixture
def token_file(tmp_path):
    path = tmp_path / "tokens"
    path.write_text(f"{TOKEN}\nshort\n\n")
    return path


@pytest.fixture
async def rest(automation, app_settings, open_client, token_file):
    """A client of the REST API, which sends no token by itself."""
    async with open_client(create_app(automation, app_settings(api_tokens_file=token_file))) as client:
        yield client


@pytest.fixture
def issuer():
    """An identity provider."""
    with running() as issuer:
        yield issuer


@pytest.fixture
async def behind_proxy(tmp_path, issuer):
    """A browser behind the provider's proxy."""
    settings = issuer.settings(sign_out="/oauth2/sign_out")
    world = RestWorld(tmp_path, console=True, identity=settings)
    async with browser_of(world) as client:
        yield client
    await world.close()


@pytest.fixture
async def refunds(tmp_path):
    """A world with a durable function that waits for answers."""
    refunds, refunds.handler = await refunding(tmp_path, console=True)
    (tmp_path / "tokens").write_text(f"{TOKEN} name=ann rights=deploy\n{LINES['reader']}\n")
    yield refunds
    await refunds.close()


@pytest.fixture
async def caller(refunds):
    transport = httpx.ASGITransport(app=refunds.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://service", headers=BEARER) as caller:
        yield caller


@pytest.fixture
async def run(caller):
    """Return the id of a run that waits for finance."""
    run = await begin(caller)
    await until(caller, run, "waiting")
    return run


@pytest.fixture
def holders(tmp_path):
    """A file of tokens with several rights."""
    path = tmp_path / "tokens"
    path.write_text("# tokens and their rights\n" + "\n".join(LINES.values()))
    return path


@pytest.fixture
async def guarded(automation, app_settings, open_client, holders, tmp_path):
    """A client of a service that knows these tokens, and has events signed."""
    (tmp_path / "keys").write_text("whsec_" + "a2tr" * 8)
    signatures = SignatureSettings(keys_file=tmp_path / "keys", paths=("/events",))
    settings = app_settings(api_tokens_file=holders, signatures=signatures, environment="stg")
    async with open_client(create_app(automation, settings)) as client:
        yield client
