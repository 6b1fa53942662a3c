"""Asks the dead letter service: for clients of the REST API, for the console, and for the events of runs."""

import datetime
import json
from dataclasses import replace
from itertools import product
from typing import Any, Final
from urllib.parse import urlencode, urlsplit

from starlette.requests import Request
from starlette.responses import Response

from automation.adapters.http import DeadLetterClient, DeadLetterResponse
from automation.app import Automation
from automation.calls.messages import start_event_id
from automation.dead_letters.letters import SUBSCRIBER_DOWN, DeadLetterQueue
from automation.dead_letters.redaction import redact_letter
from automation.errors import DependencyUnavailable, PlatformError
from automation.runs.record import CALL, Run
from automation.threads import BoundedExecutor
from service.data_access import DataAccess
from service.errors import AccessDenied, NotFound, StateConflict
from service.request_body import read_body
from service.request_context import CORRELATION_HEADER
from service.responses import JSONResponse
from service.routing import Endpoint
from service.sessions import RIGHTS_HEADER

PATHS: Final = {
    "/api/dlq": "GET",
    "/api/dlq/letters": "GET",
    "/api/dlq/letters/{letter}": "GET",
    "/api/dlq/letters/{letter}/replay": "POST",
    "/api/dlq/replay": "POST",
    "/api/dlq/purge": "POST",
}

_LATEST: Final = datetime.timedelta(seconds=30)
"""Longest time from the end of a function's process to its event's dead letter."""
_AT_ONCE: Final = 4
_WAITING: Final = 16
_MAX_BODY_BYTES: Final = 64 * 1024
_BODY_SECONDS: Final = 10.0
_ANSWERED: Final = ("content-type", "retry-after", "www-authenticate", "allow")

_LETTERS: Final = "/api/dlq/letters"


class DeadLetters:
    """Client of the dead letter service; without a URL there are no dead letters. For one event loop.

    The dead letter service has no access to the cluster or to functions' records. So this client adds how
    processes ended, and removes the data that masks protect.
    """

    def __init__(self, url: str, automation: Automation) -> None:
        self._automation = automation
        self._client = DeadLetterClient(url, connections=_AT_ONCE) if url else None
        self._readers = BoundedExecutor(_AT_ONCE, _WAITING, "dead-letter requests are in progress")

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints; the dead letter service checks the forwarded tokens again."""
        return [Endpoint(method, path, self._forward) for path, method in PATHS.items()]

    @property
    def are_kept(self) -> bool:
        """Whether there is a dead letter service."""
        return self._client is not None

    async def ask(
        self,
        request: Request,
        method: str,
        target: str,
        body: bytes = b"",
        content_type: str = "application/json",
    ) -> DeadLetterResponse:
        """Ask with the credentials of a request; `target` is path and query. Raises PlatformError."""
        client = self._required()
        asked = {
            "authorization": request.state.handed_on,
            "content-type": content_type,
            CORRELATION_HEADER: request.state.context.correlation_id,
            RIGHTS_HEADER: ",".join(request.state.holder.sorted_rights),
        }
        answer = await self._readers.run(lambda: client.forward(method, target, asked, body))
        if method != "GET" or answer.status != 200:
            return answer
        visible = await DataAccess.of(self._automation, request).dead_letters(self._explained(answer.body))
        return replace(answer, body=bytes(JSONResponse(visible).body))

    async def probe(self, path: str) -> bytes:
        """Return what the dead letter service tells everybody at a path. Raises PlatformError."""
        client = self._required()
        return (await self._readers.run(lambda: client.forward("GET", path, {}, b""))).body

    def _required(self) -> DeadLetterClient:
        if self._client is None:
            raise NotFound(
                "no dead-letter queue is configured; set DEAD_LETTERS_URL to the URL of the dead-letter "
                "service"
            )
        return self._client

    def _explained(self, body: bytes) -> dict[str, Any]:
        """Return a letter with the reason if its function's process ended over its last delivery.

        A proxy answered instead of the function, and knows only that the connection broke off.
        """
        letter: dict[str, Any] = json.loads(body)
        receiver, kept_at = letter.get("error_destination"), letter.get("kept_at")
        if letter.get("cause") != SUBSCRIBER_DOWN or not (receiver and kept_at):
            return letter
        name = (urlsplit(receiver).hostname or "").partition(".")[0]
        died = datetime.datetime.fromisoformat(kept_at)
        end = self._automation.process_exits.last_before(name, died)
        if end is None or died - end.at > _LATEST:
            return letter
        letter["error_data"] = f"the function exited during this invocation: {end.why}"
        return letter

    async def _forward(self, request: Request) -> Response:
        body = await read_body(request, limit_bytes=_MAX_BODY_BYTES, timeout_seconds=_BODY_SECONDS)
        query = request.scope["query_string"].decode("latin-1")
        target = request.scope["raw_path"].decode("latin-1") + (f"?{query}" if query else "")
        answer = await self.ask(
            request, request.method, target, body, request.headers.get("content-type", "")
        )
        kept = {name: answer.headers[name] for name in _ANSWERED if name in answer.headers}
        return Response(answer.body, answer.status, headers=kept)

    def close(self) -> None:
        """Close the connections."""
        self._readers.close()
        if self._client:
            self._client.close()


async def letter_of(letters: DeadLetters, request: Request, run: Run) -> dict[str, Any] | None:
    """Return a run's dead letter with its body and its `place`; None if none is known.

    While the queue is read, its messages are hidden from others: not for pages that refresh themselves.
    """
    if run.has_event or run.kind != CALL or run.next_try_at or run.succeeded_first_try:
        return None
    try:
        letter, place = await _letter_id(letters, request, run)
        if not letter:
            return None
        target = f"{_LETTERS}/{letter}?place={place}"
        answer = await letters.ask(request, "GET", target)
    except PlatformError:  # a run is worth showing without its data
        return None
    if answer.status != 200:
        return None
    found = json.loads(answer.body)
    return {**(redact_letter(found) if run.is_redacted else found), "place": place}


async def replay(letters: DeadLetters, request: Request, run: Run) -> None:
    """Replay the dead letter with a run's event. Raises StateConflict if there is none."""
    letter, place = await _letter_id(letters, request, run)
    if letter:
        body = json.dumps({"place": place}).encode()
        answer = await letters.ask(request, "POST", f"{_LETTERS}/{letter}/replay", body)
        told = json.loads(answer.body) if answer.status in (200, 403) else {}
        if answer.status == 403:
            raise AccessDenied(told["error"])
        if told.get("replayed"):
            return
        if told:
            raise DependencyUnavailable(told["stopped"] or told["failures"][0]["error"])
    raise StateConflict(
        "the event of this invocation is not stored: it was not sent through the control plane and is "
        "not in the dead-letter queue; ask its sender to resend it"
    )


async def _letter_id(letters: DeadLetters, request: Request, run: Run) -> tuple[str, str]:
    """Return the id and the queue of the dead letter with a run's event; empty: there is none."""
    event = run.entry.event
    filters = [f"id={start_event_id(run.function, event.source, event.id)}"]
    if "," not in event.id + event.source:  # it may have reached the function as it was sent
        filters.append(f"id={event.id},source={event.source}")
    for place, wanted in product(DeadLetterQueue, filters) if letters.are_kept else ():
        query = urlencode({"filter": wanted, "count": 1, "place": place})
        answer = await letters.ask(request, "GET", f"{_LETTERS}?{query}")
        if answer.status in (409, 429) or answer.status >= 500:
            raise DependencyUnavailable("the dead-letter queue cannot be searched right now; retry later")
        if answer.status == 200 and (found := json.loads(answer.body).get("letters")):
            return str(found[0]["id"]), place
    return "", ""
