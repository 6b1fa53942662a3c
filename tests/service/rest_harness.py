"""The real application, automation and engine over an in-memory cluster, storage and logs."""

import asyncio
import contextlib
import hashlib
from types import SimpleNamespace

import uvicorn

from automation.events.model import FunctionId
from components.settings.approval_rules import GateSettings
from service.app import create_app
from tests.automation.conftest import CODE, World
from tests.service.clients import Client, settings_of_app
from tests.support.waiting import eventually_async

TOKEN, OTHER = "0123456789abcdef", "fedcba9876543210"
TOKEN_LINES = {
    "bare": "0123456789abcdef",
    "named": "named-0123456789 name=nan",
    "reader": "reader-0123456789 name=rea rights=read",
    "operator": "operator-0123456789 name=oli rights=operate",
    "deployer": "deployer-0123456789 name=ann rights=deploy",
    "approver": "approver-0123456789 rights=read, approve name=bob@example.com",
}
"""Token file lines, by role."""
NO_GATES = GateSettings()
GATES = GateSettings(rules='[{"name": "no-deleting", "when": {"steps": ["delete"], "kinds": ["Service"]}}]')
OTHER_CODE, OTHER_DIGEST = b"def handler(event):\n    return 2\n", "sha256:" + "e" * 64
BEARER = {"Authorization": f"Bearer {TOKEN}"}


class RestHarness(World):
    """A test platform with its application, and TOKEN for a `holder`.

    The automation gets `gates`, `settings` and `parts`. Other keywords are application settings.
    """

    def __init__(self, folder, *, holder="", gates=NO_GATES, settings=None, parts=None, **changes):
        self._other_parts = parts or {}
        super().__init__(folder / "state", gates=gates, **{"build_limit": 0, **(settings or {})})
        self.put()
        self.tokens = folder / "tokens"
        self.write_tokens(holder)
        defaults = {"max_body_bytes": 65536, "request_timeout_seconds": 30, "api_tokens_file": self.tokens}
        self._app_settings = settings_of_app(**defaults | changes)
        self.create_app()

    def create_app(self):
        """Create the application. Call it again after you replace a component of the automation."""
        self.app = create_app(self.automation, self._app_settings)

    def connect(self, **others):
        return super().connect(**self._other_parts | others)

    def write_tokens(self, holder, *others):
        """Write the token file: TOKEN with attributes such as `name=ann rights=deploy`, and other lines."""
        self.tokens.write_text("\n".join([f"{TOKEN} {holder}", *others, ""]))

    def select_function(self, name, code=CODE):
        """Make later events refer to this function, such as `acme/hello`, and upload its code."""
        self.function = FunctionId(*name.split("/"))
        self.put(code, parser=self.function.parser_id)

    async def finish_build(self, *, fails=False):
        """End the latest build, whoever has started it. Different code gets different images."""
        build = self.latest_build()
        started = SimpleNamespace(
            fields={"job_name": build.job_name, "image_uri": build.image, "content_hash": build.content_hash}
        )
        digest = f"sha256:{hashlib.sha256(build.content_hash.encode()).hexdigest()}"
        failure = self.build_failed(started, message="SyntaxError: invalid syntax")
        await self.send(failure if fails else self.build_complete(started, image_digest=digest))

    def stacks_read(self):
        """Return the list of the stacks that are read from now on."""
        read, outputs = [], self.engine.outputs
        self.engine.outputs = lambda stack: read.append(stack) or outputs(stack)
        return read

    async def close(self):
        await self.automation.close(5)


def client_of(world, headers=BEARER):
    return Client(world.app, headers)


def bearer(role_or_token):
    """Return the Authorization header for a token or for a role in TOKEN_LINES."""
    return {"authorization": f"Bearer {TOKEN_LINES.get(role_or_token, role_or_token).partition(' ')[0]}"}


class Server(uvicorn.Server):
    """Serves an application on loopback, in the loop of the test."""

    @contextlib.contextmanager
    def capture_signals(self):
        yield

    async def main_loop(self):
        """Serve until the test ends. Uvicorn's own loop would poll ten times a second."""
        self.listening.set()
        await self.ending.wait()

    async def shutdown(self, sockets=None):
        self.servers[0].close()
        for connection in list(self.server_state.connections):
            connection.transport.abort()
        await eventually_async(lambda: not self.server_state.connections)

    @property
    def address(self):
        return f"http://127.0.0.1:{self.servers[0].sockets[0].getsockname()[1]}"


@contextlib.asynccontextmanager
async def serving(world):
    """Serve the `app` of a test platform or a client."""
    server = Server(uvicorn.Config(world.app, interface="asgi3", port=0, lifespan="off", log_config=None))
    server.listening, server.ending = asyncio.Event(), asyncio.Event()
    task = asyncio.create_task(server.serve())
    await server.listening.wait()
    try:
        yield server
    finally:
        server.ending.set()
        await task
