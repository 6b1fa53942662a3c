"""One running platform for all tests of the whole path: every part is the real one, nothing is replaced.

Tests use parsers of their own with ids of their own, so that they need no order. Those that only look at a
function, or call it, share one. The platform traces and knows of a scheduler; one with neither is the demo's.
"""

import asyncio
import itertools
import os
import uuid
from pathlib import Path

import aiohttp
import pytest
import pytest_asyncio
from aiohttp import web

from kn_lambda import local_platforms
from kn_lambda.errors import Exit
from kn_lambda.settings import state_folder
from local.client import Client, selector
from local.deploy import TENANT, Deployment, Example
from local.event_recorder import EventRecorder
from local.processes import Session
from local.settings import tracing_environment
from tests.kn_lambda.world import at_home, entered, saying
from tests.service.otlp import Collector

_numbers = itertools.count(1)

ECHO = """
def handler(event, context):
    if event["do"] == "fail":
        raise ValueError("on purpose")
    if event["do"] == "parse":
        return {"eventEntries": [event["block"]]}
    return {"type": context.event.type, "said": event["do"], "schedule": context.metadata.get("schedule")}
"""


class Scheduler:
    """Notifi's scheduler, as far as it takes callbacks; at first it is away."""

    def __init__(self) -> None:
        self.told, self.away = asyncio.Queue(), 1
        self._runner: web.AppRunner | None = None

    async def start(self) -> str:
        app = web.Application()
        app.router.add_post("/fusion/execution/response", self._take)
        self._runner = web.AppRunner(app, access_log=None)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        return f"http://127.0.0.1:{self._runner.addresses[0][1]}"

    async def _take(self, request: web.Request) -> web.Response:
        if self.away:
            self.away -= 1
            return web.Response(status=503)
        self.told.put_nowait(await request.json())
        return web.Response()

    async def stop(self) -> None:
        await self._runner.cleanup()


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def scheduler():
    scheduler = Scheduler()
    scheduler.url = await scheduler.start()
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
    # A kept connection may be closed by its server in the moment in which the next test uses it.
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True)) as http:
        yield http


class Terminal:
    """`kn-lambda` in this process: tests/e2e/platforms types it into a shell."""

    def __init__(self, capsys):
        self._capsys = capsys

    def enters(self, line, keys=b""):
        """Return exit status, standard output and the rest. The platform's event loop has to go on."""
        return entered(line, self._capsys, keys)

    async def __call__(self, line, status=Exit.DONE, keys=b""):
        ended = await asyncio.to_thread(self.enters, line, keys)
        assert ended.status == status, (line, ended)
        return ended

    async def sees(self, text, line):
        """Enter a line again until it says the text: events take their time."""
        async with asyncio.timeout(60):
            while saying(text) != "".join((ended := await asyncio.to_thread(self.enters, line))[1:]):
                await asyncio.sleep(0.2)
        return ended


@pytest.fixture
def kn(session, tmp_path, monkeypatch, capsys):
    """A terminal in an empty folder and home, from which the platform is found as that of `make run` is."""
    at_home(monkeypatch, tmp_path, tmp_path)
    with local_platforms.advertise(session.data.parent, state_folder(os.environ)):
        yield Terminal(capsys)


async def eventually(condition, pause=0.05):
    """Poll until the condition holds; its value is returned."""
    async with asyncio.timeout(60):
        while not (value := await condition()):
            await asyncio.sleep(pause)
        return value


async def objects(client, path, parser_id):
    """Return a function's objects of a kind."""
    return (await client.api("GET", f"{path}?labelSelector={selector(TENANT, parser_id)}"))["items"]


class Parser:
    """A parser of one test: its folder, and its deployment followed phase by phase."""

    def __init__(self, folder: Path, client: Client, recorder: EventRecorder) -> None:
        self.folder, self.id = folder, folder.name
        self._client, self._recorder = client, recorder

    def write(self, code: str, requirements: str = "") -> "Parser":
        (self.folder / "parser.py").write_text(code)
        (self.folder / "requirements.txt").write_text(requirements)
        return self

    def deployment(self, data: dict | None = None) -> Deployment:
        return Deployment(Example(self.folder, data or {}, {}), self._client, self._recorder, lambda _: None)


def new_parser(above: Path, client: Client, recorder: EventRecorder) -> Parser:
    folder = above / f"p{next(_numbers)}-{uuid.uuid4().hex[:6]}"
    folder.mkdir()
    return Parser(folder, client, recorder)


@pytest.fixture
def parser(tmp_path, client, recorder):
    return new_parser(tmp_path, client, recorder)


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def function(tmp_path_factory, client, recorder):
    """A function that runs, for whoever leaves it as it is; `deployed` is how it came up."""
    function = new_parser(tmp_path_factory.mktemp("function"), client, recorder).write(ECHO)
    function.deployed = function.deployment()
    await function.deployed.deploy()
    return function
