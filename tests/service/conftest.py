"""Fixtures for the application, over either a recording fake or the real automation."""

import asyncio
import contextlib
import io
import json
import logging
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from automation.events.model import Reply
from automation.invocations.process_exits import ProcessExits
from automation.updates.event_queues import Stats
from components.manifests.server_variables import SignatureSettings
from kn_lambda.main import main
from service.app import create_app
from service.observability import logs
from tests.service.clients import Client, settings_of_app
from tests.service.console_helpers import browser_of, signed_in
from tests.service.dead_letter_helpers import running_dead_letter_service
from tests.service.durable_helpers import deploy_refunds, start_waiting_run
from tests.service.issuer import Issuer
from tests.service.messages import KEY
from tests.service.rest_harness import TOKEN, TOKEN_LINES, RestHarness, client_of, serving
from tests.support.tinyserver import TinyServer


class Recorder:
    """Records events. Once `gate` is set, it returns `reply`, or raises it if it is an error."""

    def __init__(self):
        self.events = []
        self.reply = Reply(status="started", message="the build was started")
        self.dependencies = {"storage": "ok", "cluster": "ok", "state": "ok"}
        self.event_queues = SimpleNamespace(stats=Stats(queue_depth=3, active=2, workers=8, limit=100))
        self.live_status = SimpleNamespace(describe=AsyncMock(return_value=None))
        self.lookups = None
        self.deps = Mock(tenants=Mock(load=AsyncMock()))
        self.stored_tokens = None
        self.audit_log = Mock(record=lambda *_, **__: contextlib.nullcontext())
        self.gate = asyncio.Event()
        self.gate.set()
        self.process_exits = ProcessExits(lambda function: ())
        self.finished = 0
        self.closed_with = []

    async def handle(self, event):
        self.events.append(event)
        await self.gate.wait()
        self.finished += 1
        if isinstance(self.reply, BaseException):
            raise self.reply
        return self.reply

    def __getattr__(self, component):
        """Return a placeholder for a component that events do not use."""
        return Mock(name=component)

    async def check_drift(self, function):
        """Know no function."""

    async def ready(self):
        return self.dependencies

    async def close(self, grace_seconds):
        self.closed_with.append(grace_seconds)


@pytest.fixture
def automation():
    return Recorder()


@pytest.fixture
def serve(automation):
    """Return a client of the application around the recorder, with these settings."""
    return lambda **settings: Client(create_app(automation, settings_of_app(**settings)))


@pytest.fixture
def client(serve):
    return serve()


@pytest.fixture
async def make(tmp_path):
    """Creates a test platform with the given settings, and closes it after the test."""
    worlds = []

    def make(kind=RestHarness, **settings):
        worlds.append(kind(tmp_path, **settings))
        return worlds[-1]

    yield make
    for world in worlds:
        await world.automation.close(5)


@pytest.fixture
def tokens(tmp_path):
    """The token file, which test platforms use too."""
    (tmp_path / "tokens").write_text("# tokens and their rights\n" + "\n".join(TOKEN_LINES.values()))
    return tmp_path / "tokens"


@pytest.fixture
def signatures(tmp_path):
    """Settings by which events at /events are signed with KEY."""
    (tmp_path / "keys").write_text(KEY)
    return SignatureSettings(keys_file=tmp_path / "keys", paths=("/events",))


@pytest.fixture
def logged():
    """Returns the JSON log lines so far, optionally filtered by message."""
    root, stream = logging.getLogger(), io.StringIO()
    before = root.handlers[:], root.level
    logs.configure("debug", stream)

    def logged(message=None):
        lines = [json.loads(line) for line in stream.getvalue().splitlines()]
        ours = [line for line in lines if not line["caller"].startswith(("httpx:", "httpcore", "asyncio:"))]
        return [line for line in ours if message in (None, line["msg"])]

    yield logged
    root.handlers[:], root.level = before


@pytest.fixture
def other_program():
    """A scripted HTTP server."""
    with TinyServer() as server:
        yield server


@pytest.fixture
def issuer(other_program):
    """An identity provider."""
    yield (issuer := Issuer(other_program))
    issuer.gate.set()


@pytest.fixture
def empty(make):
    """A platform without functions, which starts quickly."""
    return make(console=True)


@pytest.fixture
def stranger(empty):
    return browser_of(empty)


@pytest.fixture
async def reader(empty):
    return await signed_in(empty)


@pytest.fixture
async def refunds(make):
    """A platform with a durable function that waits for callbacks."""
    refunds = make(console=True)
    refunds.handler = await deploy_refunds(refunds)
    refunds.write_tokens("name=ann rights=deploy", TOKEN_LINES["reader"])
    return refunds


@pytest.fixture
def caller(refunds):
    return client_of(refunds)


@pytest.fixture
async def run(caller):
    """Return the id of a run that waits for finance."""
    return await start_waiting_run(caller)


@pytest.fixture
async def program(tmp_path):
    """The dead-letter service, with the same token file as the test platforms."""
    async with running_dead_letter_service(tmp_path / "letters", tmp_path / "tokens") as program:
        yield program


@pytest.fixture
async def terminal(monkeypatch, capsys, tmp_path):
    """Returns a `kn-lambda` runner for a platform. It returns the status, stdout and stderr."""

    async def kn(*words):
        return await asyncio.to_thread(main, list(words)), *capsys.readouterr()

    async def terminal(world):
        monkeypatch.setenv("KN_LAMBDA_SERVER", (await servers.enter_async_context(serving(world))).address)
        monkeypatch.setenv("KN_LAMBDA_TOKEN", TOKEN)
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
        return kn

    async with contextlib.AsyncExitStack() as servers:
        yield terminal
