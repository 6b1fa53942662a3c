"""The dead letters' own program over a folder, on loopback, and a broker that takes the replayed events."""

import asyncio
import contextlib
import json

import uvicorn
from starlette.requests import Request
from starlette.responses import Response

from automation.dead_letters.local_folder import FolderLetters, FolderSessions, FolderSettings
from automation.dead_letters.replays import Rules
from service.dead_letters.app import AppSettings, create_app

TYPE = "io.knative.lambda.invoke.async"


class Program(uvicorn.Server):
    """Serves in the loop of the test."""

    def __init__(self, folder, tokens):
        self.folder = folder
        self.sent = []
        """Events that the broker was sent."""
        self.asked = []
        """What the program was asked, by method and path."""
        self.refusing = False
        """Whether the broker takes nothing."""
        folder.mkdir()
        super().__init__(
            uvicorn.Config(self._take, interface="asgi3", port=0, lifespan="off", log_config=None)
        )
        self._tokens = tokens

    @contextlib.contextmanager
    def capture_signals(self):
        yield

    @property
    def url(self):
        return f"http://127.0.0.1:{self.servers[0].sockets[0].getsockname()[1]}"

    async def run(self):
        """Start, and return the task that ends with it."""
        task = asyncio.create_task(self.serve())
        while not self.started:
            await asyncio.sleep(0.01)
        folder = FolderSettings(folder=self.folder, target_url=f"{self.url}/broker", most_replays=3)
        settings = AppSettings(
            max_body_bytes=65536,
            body_timeout_seconds=5,
            retries=5,
            patience_seconds=0,
            in_flight_bytes=65536,
            api_tokens_file=self._tokens,
            rules=Rules(gap_seconds=0),
            replay_seconds=0,
        )
        self.app = create_app(FolderLetters(folder), FolderSessions(folder), settings)
        return task

    async def _take(self, scope, receive, send):
        if scope["path"] != "/broker":
            self.asked.append(f"{scope['method']} {scope['path']}")
            return await self.app(scope, receive, send)
        event = json.loads(await Request(scope, receive).body())
        if not self.refusing:
            self.sent.append(event)
        return await Response(status_code=503 if self.refusing else 202)(scope, receive, send)

    def keep(self, event_id, *, code="503", at="2026-01-31T12:00:00+00:00", **attributes):
        """Have a letter there, as the local broker writes it."""
        event = {
            "specversion": "1.0",
            "id": event_id,
            "source": "network.notifi.acme",
            "type": TYPE,
            "subject": "acme/hello",
            "knativeerrorcode": code,
            "data": {"name": event_id},
            **attributes,
        }
        (self.folder / f"{event_id}.json").write_text(json.dumps({"received": at, "event": event}))


@contextlib.asynccontextmanager
async def keeping(folder, tokens):
    """Run the program over a new folder, for holders of the tokens in a file."""
    program = Program(folder, tokens)
    task = await program.run()
    yield program
    program.should_exit = program.force_exit = True
    await task
