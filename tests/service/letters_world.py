"""The dead letters' own program over a folder, on loopback, and a broker that takes the replayed events."""

import contextlib
import json
from types import SimpleNamespace

from starlette.requests import Request
from starlette.responses import Response

from service.dead_letters.app import create_app
from service.dead_letters.settings import read
from tests.service.messages import event
from tests.service.rest_world import serving

TYPE = "io.knative.lambda.invoke.async"
QUICK = {"MAX_BODY_BYTES": "65536", "PATIENCE_SECONDS": "0", "REPLAY_DELAY_MS": "0"}


class Program:
    """The program's `app` at a `url`."""

    def __init__(self, folder):
        self.folder = folder
        self.sent = []
        """Events that the broker was sent."""
        self.asked = []
        """What the program was asked, by method and path."""
        self.refusing = False
        """Whether the broker takes nothing."""
        folder.mkdir()

    async def take(self, scope, receive, send):
        if scope["path"] != "/broker":
            self.asked.append(f"{scope['method']} {scope['path']}")
            return await self.app(scope, receive, send)
        replayed = await Request(scope, receive).json()
        if not self.refusing:
            self.sent.append(replayed)
        return await Response(status_code=503 if self.refusing else 202)(scope, receive, send)

    def keep(self, event_id, *, code="503", at="2026-01-31T12:00:00+00:00", **attributes):
        """Have a letter there, as the local broker writes it."""
        usual = event(TYPE, {"name": event_id}, id=event_id, subject="acme/hello", knativeerrorcode=code)
        letter = {"received": at, "event": usual | attributes}
        (self.folder / f"{event_id}.json").write_text(json.dumps(letter))


@contextlib.asynccontextmanager
async def keeping(folder, tokens, **variables):
    """Run the program over a new folder, for holders of the tokens in a file."""
    program = Program(folder)
    async with serving(SimpleNamespace(app=program.take)) as server:
        program.url = server.address
        files = {"DLQ_FOLDER": str(folder), "API_TOKENS_FILE": str(tokens)}
        program.app = create_app(read({**QUICK, **files, "TARGET_URL": f"{program.url}/broker", **variables}))
        yield program
