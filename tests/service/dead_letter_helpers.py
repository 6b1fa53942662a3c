"""Runs the dead-letter service over a folder, with a fake Broker for replayed events."""

import contextlib
import json
from types import SimpleNamespace

from starlette.requests import Request
from starlette.responses import Response

from service.dead_letters.app import create_app
from service.dead_letters.settings import read
from tests.service.messages import event
from tests.service.rest_harness import serving

TYPE = "io.knative.lambda.invoke.async"
QUICK = {"MAX_BODY_BYTES": "65536", "PATIENCE_SECONDS": "0", "REPLAY_DELAY_MS": "0"}


class DeadLetterService:
    """The dead-letter service's `app` and its `url`."""

    def __init__(self, folder):
        self.folder = folder
        self.sent = []
        """Events that the broker was sent."""
        self.asked = []
        """The service's requests, as method and path."""
        self.refusing = False
        """Whether the Broker rejects all events."""
        self._variables = {}
        folder.mkdir()

    def configure(self, **variables):
        """Replace the application with one that has further environment variables."""
        self._variables |= variables
        self.app = create_app(read(self._variables))

    async def route(self, scope, receive, send):
        if scope["path"].startswith("/broker/backlogs/"):
            return await Response(b'{"purged": 0}')(scope, receive, send)
        if scope["path"] != "/broker":
            self.asked.append(f"{scope['method']} {scope['path']}")
            return await self.app(scope, receive, send)
        replayed = await Request(scope, receive).json()
        if not self.refusing:
            self.sent.append(replayed)
        return await Response(status_code=503 if self.refusing else 202)(scope, receive, send)

    def store_dead_letter(self, event_id, *, code="503", at="2026-01-31T12:00:00+00:00", **attributes):
        """Write a dead letter as the local Broker does."""
        defaults = event(TYPE, {"name": event_id}, id=event_id, subject="acme/hello", knativeerrorcode=code)
        record = {"received": at, "event": defaults | attributes}
        (self.folder / f"{event_id}.json").write_text(json.dumps(record))


@contextlib.asynccontextmanager
async def running_dead_letter_service(folder, tokens, **variables):
    """Run the service over a new folder, with the given token file."""
    program = DeadLetterService(folder)
    async with serving(SimpleNamespace(app=program.route)) as server:
        program.url = server.address
        files = {"DLQ_FOLDER": str(folder), "API_TOKENS_FILE": str(tokens)}
        program.configure(**{**QUICK, **files, "TARGET_URL": f"{program.url}/broker", **variables})
        yield program
