"""The real application over the real automation and engine; cluster, storage and pods' logs are in memory."""

import asyncio
import contextlib

import uvicorn

from automation.adapters.observability import PrometheusHistory
from automation.builds.history import Builds
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from service.app import create_app
from tests.automation.conftest import World
from tests.service.clients import Client, settings_of_app

TOKEN, OTHER = "0123456789abcdef", "fedcba9876543210"
LINES = {
    "bare": "0123456789abcdef",
    "named": "named-0123456789 name=nan",
    "reader": "reader-0123456789 name=rea rights=read",
    "deployer": "deployer-0123456789 name=ann rights=deploy",
    "approver": "approver-0123456789 rights=read, approve name=bob@example.com",
}
"""Lines of a file of tokens, by whom they are for."""
NO_GATES = GateSettings()
BEARER = {"Authorization": f"Bearer {TOKEN}"}


class RestWorld(World):
    """A world with its application, and one reader's token."""

    def __init__(
        self,
        folder,
        *,
        max_followers=16,
        gates=NO_GATES,
        source_limits=None,
        build_limit=0,
        metrics_url="",
        **changes,
    ):
        self._max_followers = max_followers
        functions = FunctionSettings(prometheus_uri=metrics_url)
        limits = {**(source_limits or {}), "build_limit": build_limit, "functions": functions}
        super().__init__(folder / "state", gates=gates, **limits)
        self.put()
        (folder / "tokens").write_text(f"{TOKEN}\n")
        usual = {"max_body_bytes": 65536, "request_timeout_seconds": 30, "api_tokens_file": folder / "tokens"}
        self.app = create_app(self.automation, settings_of_app(**usual | changes))

    def restart(self):
        super().restart()
        parts, automation = self.parts, self.automation
        followers = self._max_followers
        automation.builds = Builds(parts.archive, self.logs, automation.state, max_followers=followers)
        self.builds, self.durable = automation.builds, automation.durable_functions
        self.broker, self.subscribers = self.starts, automation.subscribers

    def connect(self, **others):
        url, name = self.settings.functions.prometheus_uri, self.settings.namespace
        calls = PrometheusHistory(url, name, seconds=2) if url else None
        return super().connect(**{"calls": calls, **others})

    def stacks_read(self):
        """Return the list of the stacks that are read from now on."""
        read, outputs = [], self.engine.outputs
        self.engine.outputs = lambda stack: read.append(stack) or outputs(stack)
        return read

    async def close(self):
        await self.automation.close(5)


def client_of(world, headers=BEARER):
    return Client(world.app, headers)


def bearer(who):
    """Return the header with a token, or with that of somebody in LINES."""
    return {"authorization": f"Bearer {LINES.get(who, who).partition(' ')[0]}"}


class Server(uvicorn.Server):
    """Serves a world on loopback, in the loop of the test."""

    @contextlib.contextmanager
    def capture_signals(self):
        yield

    @property
    def address(self):
        return f"http://127.0.0.1:{self.servers[0].sockets[0].getsockname()[1]}"


@contextlib.asynccontextmanager
async def serving(world):
    server = Server(uvicorn.Config(world.app, port=0, lifespan="off", log_config=None))
    task = asyncio.create_task(server.serve())
    while not server.started:
        await asyncio.sleep(0.01)
    yield server
    server.should_exit = server.force_exit = True
    await task
