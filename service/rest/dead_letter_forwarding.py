"""Forwards requests for dead letters to the dead letter service."""

import datetime
import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from starlette.requests import Request
from starlette.responses import Response

from automation.adapters.http import DeadLetterClient, DeadLetterResponse
from automation.calls.calls import ProcessEnds
from automation.dead_letters.letters import SUBSCRIBER_DOWN
from automation.threads import BoundedExecutor
from service.errors import NotFound
from service.request_body import read_body
from service.request_context import CORRELATION_HEADER
from service.rest.authorization import Endpoint
from service.sessions import RIGHTS_HEADER

PATHS: Final = {
    "/api/dlq": "GET",
    "/api/dlq/letters": "GET",
    "/api/dlq/letters/{letter}": "GET",
    "/api/dlq/letters/{letter}/replay": "POST",
    "/api/dlq/replay": "POST",
    "/api/dlq/purge": "POST",
}

_LETTER: Final = "/api/dlq/letters/"
_LATEST: Final = datetime.timedelta(seconds=30)
"""Longest time from the end of a function's process to its event's dead letter."""
_AT_ONCE: Final = 4
_WAITING: Final = 16
_MAX_BODY_BYTES: Final = 64 * 1024
_BODY_SECONDS: Final = 10.0
_ASKED: Final = ("authorization", "content-type")
_ANSWERED: Final = ("content-type", "retry-after", "www-authenticate", "allow")


class DeadLetters:
    """Client of the dead letter service; without a URL there are no dead letters. For one event loop.

    `ends` are those of functions' processes: the dead letter service has no access to the cluster.
    """

    def __init__(self, url: str, ends: ProcessEnds) -> None:
        self._ends = ends
        self._client = DeadLetterClient(url, connections=_AT_ONCE) if url else None
        self._readers = BoundedExecutor(_AT_ONCE, _WAITING, "requests for dead letters are being answered")

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints; the dead letter service checks the forwarded tokens again."""
        return [Endpoint(method, path, self._forward) for path, method in PATHS.items()]

    @property
    def are_kept(self) -> bool:
        """Whether there is a dead letter service."""
        return self._client is not None

    async def ask(
        self, request: Request, method: str, target: str, headers: Mapping[str, str], body: bytes
    ) -> DeadLetterResponse:
        """Send a request to the dead letter service; `target` is path and query. Raises PlatformError."""
        client = self._required()
        asked = {
            **headers,
            CORRELATION_HEADER: request.state.context.correlation_id,
            RIGHTS_HEADER: ",".join(request.state.holder.sorted_rights),
        }
        answer = await self._readers.run(lambda: client.ask(method, target, asked, body))
        if method == "GET" and answer.status == 200 and target.startswith(_LETTER):
            return replace(answer, body=self._explained(answer.body))
        return answer

    async def probe(self, path: str) -> bytes:
        """Return what the dead letter service tells everybody at a path. Raises PlatformError."""
        client = self._required()
        return (await self._readers.run(lambda: client.ask("GET", path, {}, b""))).body

    def _required(self) -> DeadLetterClient:
        if self._client is None:
            raise NotFound(
                "there are no dead letters here; set DEAD_LETTERS_URL to the URL of the dead letter service"
            )
        return self._client

    def _explained(self, body: bytes) -> bytes:
        """Return a letter with the reason if its function's process ended over its last delivery.

        A proxy answered instead of the function, and knows only that the connection broke off.
        """
        letter = json.loads(body)
        receiver, kept_at = letter.get("error_destination"), letter.get("kept_at")
        if letter.get("cause") != SUBSCRIBER_DOWN or not (receiver and kept_at):
            return body
        name = (urlsplit(receiver).hostname or "").partition(".")[0]
        died = datetime.datetime.fromisoformat(kept_at)
        end = self._ends.before(name, died)
        if end is None or died - end.at > _LATEST:
            return body
        letter["error_data"] = f"the function ended during this call: {end.why}"
        return json.dumps(letter).encode()

    async def _forward(self, request: Request) -> Response:
        body = await read_body(request, limit_bytes=_MAX_BODY_BYTES, timeout_seconds=_BODY_SECONDS)
        headers = {name: request.headers[name] for name in _ASKED if name in request.headers}
        query = request.scope["query_string"].decode("latin-1")
        target = request.scope["raw_path"].decode("latin-1") + (f"?{query}" if query else "")
        answer = await self.ask(request, request.method, target, headers, body)
        kept = {name: answer.headers[name] for name in _ANSWERED if name in answer.headers}
        return Response(answer.body, answer.status, headers=kept)

    def close(self) -> None:
        """Close the connections."""
        self._readers.close()
        if self._client:
            self._client.close()
