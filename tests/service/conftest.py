"""The application: around a recorder of events for what HTTP alone decides, and over whole worlds."""

import asyncio
import contextlib
import io
import json
import logging
from types import SimpleNamespace

import pytest

from automation.calls.calls import ProcessExits
from automation.events.model import Reply
from kn_lambda.main import main
from service import logs
from service.app import create_app
from service.event_signatures import SignatureSettings
from tests.service.clients import Client, settings_of_app
from tests.service.console_world import browser_of, signed_in
from tests.service.durable_world import deploy_refunds, waiting
from tests.service.issuer import Issuer
from tests.service.letters_world import keeping
from tests.service.messages import KEY
from tests.service.rest_world import LINES, TOKEN, RestWorld, client_of, serving
from tests.tinyserver import TinyServer


class Recorder:
    """Records events; answers with `reply`, or raises it when it is an error, once `gate` is open."""

    def __init__(self):
        self.events = []
        self.reply = Reply(status="started", message="the build was started")
        self.dependencies = {"storage": "ok", "cluster": "ok", "state": "ok"}
        self.stats = SimpleNamespace(queue_depth=3, active=2, workers=8, limit=100)
        self.gate = asyncio.Event()
        self.gate.set()
        self.ends = ProcessExits(lambda function: ())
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
        """Know no function."""

    check_drift = describe

    async def find_masked(self, functions):
        return frozenset()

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
    """Return a world with these settings, which ends with the test."""
    worlds = []

    def make(kind=RestWorld, **settings):
        worlds.append(kind(tmp_path, **settings))
        return worlds[-1]

    yield make
    for world in worlds:
        await world.automation.close(5)


@pytest.fixture
def tokens(tmp_path):
    """The file of tokens, which worlds have too."""
    (tmp_path / "tokens").write_text("# tokens and their rights\n" + "\n".join(LINES.values()))
    return tmp_path / "tokens"


@pytest.fixture
def signatures(tmp_path):
    """Settings by which events at /events are signed with KEY."""
    (tmp_path / "keys").write_text(KEY)
    return SignatureSettings(keys_file=tmp_path / "keys", paths=("/events",))


@pytest.fixture
def logged():
    """Return the JSON log lines so far, all or those with a message; logging is as the service has it."""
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
    """A server that answers as the test says."""
    with TinyServer() as server:
        yield server


@pytest.fixture
def issuer(other_program):
    """An identity provider."""
    yield (issuer := Issuer(other_program))
    issuer.gate.set()


@pytest.fixture
def empty(make):
    """A world without functions, which is there at once."""
    return make(console=True)


@pytest.fixture
def stranger(empty):
    return browser_of(empty)


@pytest.fixture
async def reader(empty):
    return await signed_in(empty)


@pytest.fixture
async def refunds(make):
    """A world with a durable function that waits for answers."""
    refunds = make(console=True)
    refunds.handler = await deploy_refunds(refunds)
    refunds.give("name=ann rights=deploy", LINES["reader"])
    return refunds


@pytest.fixture
def caller(refunds):
    return client_of(refunds)


@pytest.fixture
async def run(caller):
    """Return the id of a run that waits for finance."""
    return await waiting(caller)


@pytest.fixture
async def program(tmp_path):
    """The dead letters' own program, for the tokens that worlds have."""
    async with keeping(tmp_path / "letters", tmp_path / "tokens") as program:
        yield program


@pytest.fixture
async def terminal(monkeypatch, capsys, tmp_path):
    """Return `kn-lambda` for a world: it returns the exit status, what it prints and what it says beside."""

    async def kn(*words):
        return await asyncio.to_thread(main, list(words)), *capsys.readouterr()

    async def terminal(world):
        monkeypatch.setenv("KN_LAMBDA_SERVER", (await servers.enter_async_context(serving(world))).address)
        monkeypatch.setenv("KN_LAMBDA_TOKEN", TOKEN)
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
        return kn

    async with contextlib.AsyncExitStack() as servers:
        yield terminal
