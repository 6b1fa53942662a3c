"""One running local platform for all end-to-end tests. No component is mocked.

Each test deploys functions with unique ids, so order does not matter. Tests that only read or invoke a
function share one. This platform has tracing and a scheduler; the demo tests cover a platform without them.
"""

import asyncio
import itertools
import json
import uuid
from pathlib import Path

import aiohttp
import pytest
import pytest_asyncio
from aiohttp import web

from kn_lambda.errors import Exit
from local.api_tokens import tokens_file
from local.client import Client, selector
from local.deploy import TENANT, Deployment, Example
from local.emulator.http_server import HttpServer
from local.event_recorder import EventRecorder
from local.processes import Session
from local.settings import tracing_environment
from tests.kn_lambda.cli_helpers import containing, isolate_home, run_command_line
from tests.service.otlp import Collector
from tests.support.discovery import make_discoverable
from tests.support.waiting import eventually_async

_numbers = itertools.count(1)

ECHO = """
def handler(event, context):
    if event["do"] == "fail":
        raise ValueError("on purpose")
    if event["do"] == "parse":
        return {"eventEntries": [event["block"]]}
    return {"type": context.event.type, "said": event["do"], "schedule": context.metadata.get("schedule")}
"""


class Scheduler(HttpServer):
    """A fake of Notifi's scheduler that records callbacks. It rejects the first one with 503."""

    def __init__(self) -> None:
        super().__init__(self._handle_callback)
        self.callbacks, self.failures_left = asyncio.Queue(), 1

    async def _handle_callback(self, request: web.BaseRequest) -> web.Response:
        if (request.method, request.path) != ("POST", "/fusion/execution/response"):
            return web.Response(status=404)
        if self.failures_left:
            self.failures_left -= 1
            return web.Response(status=503)
        self.callbacks.put_nowait(await request.json())
        return web.Response()


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def scheduler():
    scheduler = Scheduler()
    await scheduler.start()
    yield scheduler
    await scheduler.stop()


@pytest.fixture(scope="session")
def collector():
    collector = Collector()
    yield collector
    collector.close()


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def session(tmp_path_factory, collector, scheduler):
    folder = tmp_path_factory.mktemp("platform")
    settings = {"OTEL_BSP_SCHEDULE_DELAY": "100", "SCHEDULER_URL": scheduler.url, "TMPDIR": str(folder)}
    settings |= tracing_environment(collector.endpoint)
    session = Session(
        data=folder / "run", cache=folder / "cache", service_environment=settings, dead_letter_api=True
    )
    try:
        await session.start()
        yield session
    finally:
        await session.stop()


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def client(session):
    async with Client(session.addresses, session.token) as client:
        yield client


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def recorder(client):
    async with EventRecorder(client) as recorder:
        yield recorder


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def http():
    # The server may close a keep-alive connection just as the next test uses it.
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True)) as http:
        yield http


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def operator(session):
    """Like `http`, with the platform's API token."""
    headers = {"Authorization": f"Bearer {tokens_file(session.addresses).read_text().strip()}"}
    async with aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(force_close=True), headers=headers
    ) as http:
        yield http


class Terminal:
    """Runs `kn-lambda` in this process. tests/e2e/platforms runs it in a shell."""

    def __init__(self, capsys):
        self._capsys = capsys

    def run_blocking(self, line, keys=b""):
        """Return the exit status, stdout and stderr. Call it off the platform's event loop."""
        return run_command_line(line, self._capsys, keys)

    async def __call__(self, line, status=Exit.DONE, keys=b""):
        result = await asyncio.to_thread(self.run_blocking, line, keys)
        assert result.status == status, (line, result)
        return result

    async def wait_for_output(self, text, line):
        """Repeat a command until its output contains the text."""
        return await eventually_async(
            lambda: asyncio.to_thread(self.run_blocking, line),
            until=lambda result: containing(text) == result.out + result.err,
        )

    async def wait_for_run(self, run_id, state):
        """Wait until a run has the state, and return its JSON. The runs in its trace have states too."""

        async def fetch_run():
            result = await asyncio.to_thread(self.run_blocking, f"runs show {run_id} -o json")
            return json.loads(result.out) if result.status == Exit.DONE else {}

        return await eventually_async(fetch_run, until=lambda run: run.get("state") == state)


@pytest.fixture
def kn(session, tmp_path, monkeypatch, capsys):
    """A terminal with an empty folder and home, which finds the platform as it does after `make run`."""
    isolate_home(monkeypatch, tmp_path, tmp_path)
    with make_discoverable(session.data.parent):
        yield Terminal(capsys)


async def objects(client, path, parser_id):
    """Return a function's objects of a kind."""
    return (await client.api("GET", f"{path}?labelSelector={selector(TENANT, parser_id)}"))["items"]


OWN_BACKEND = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'


class FunctionFolder:
    """A test's function: its folder and its deployments."""

    def __init__(self, folder: Path, client: Client, recorder: EventRecorder) -> None:
        self.folder, self.id = folder, folder.name
        self._client, self._recorder = client, recorder

    def write(self, code: str, requirements: str = "") -> "FunctionFolder":
        (self.folder / "parser.py").write_text(code)
        (self.folder / "requirements.txt").write_text(requirements)
        return self

    def write_endless_build(self, code: str) -> "FunctionFolder":
        """Write the code with a dependency whose installation does not end."""
        (self.folder / "endless").mkdir()
        (self.folder / "endless/pyproject.toml").write_text(OWN_BACKEND)
        (self.folder / "endless/backend.py").write_text("import time\ntime.sleep(600)\n")
        return self.write(code, "./endless\n")

    def deployment(self, data: dict | None = None) -> Deployment:
        return Deployment(Example(self.folder, data or {}, {}), self._client, self._recorder, lambda _: None)


def new_function(parent: Path, client: Client, recorder: EventRecorder) -> FunctionFolder:
    folder = parent / f"p{next(_numbers)}-{uuid.uuid4().hex[:6]}"
    folder.mkdir()
    return FunctionFolder(folder, client, recorder)


@pytest.fixture
def parser(tmp_path, client, recorder):
    return new_function(tmp_path, client, recorder)


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def function(tmp_path_factory, client, recorder):
    """A running function for tests that do not change it. `deployed` is its deployment."""
    function = new_function(tmp_path_factory.mktemp("function"), client, recorder).write(ECHO)
    function.deployed = function.deployment()
    await function.deployed.deploy()
    return function
