"""Logs of functions, from all their pods, and streams of any log: server-sent events or plain text.

The next piece is read only after the client has taken the last one, so that one piece of each log is in
memory. The events are those of WHATWG HTML, section 9.2.
"""

import asyncio
import contextlib
import datetime
import itertools
import json
import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from typing import Final, Protocol, TypeVar

from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.types import Message, Receive, Scope, Send

from automation.builds.logs import Log
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError
from automation.events.field_readers import Syntax, format_value
from automation.events.http_binding import media_type
from automation.events.model import FunctionId
from automation.logs.lines import SECOND, PodLine
from automation.logs.queries import LogBatch, Query
from service.data_access import DataAccess
from service.errors import NotAcceptable, NotFound
from service.health import Health
from service.parts import Service
from service.responses import JSONResponse
from service.rest import parameters
from service.rest.parameters import MAX_REVISION, function_of
from service.routing import Endpoint

MAX_LINES: Final = 10_000
MAX_SECONDS: Final = 30 * 24 * 3600

_DIGITS: Final = 19
"""Digits of a time in nanoseconds since 1970."""
_FLAGS: Final = ("true", "false")
_PARAMETERS: Final = {
    "follow": Syntax(" or ".join(_FLAGS), _FLAGS.__contains__),
    "tail": parameters.up_to(MAX_LINES),
    "since": parameters.up_to(MAX_SECONDS),
    "revision": parameters.up_to(MAX_REVISION),
}
_WAY_PARAMETERS: Final = {
    "correlation_id": parameters.CORRELATION_ID,
    "since": parameters.up_to(MAX_SECONDS),
}
_USUAL_SECONDS: Final = 3600
_NO_PODS: Final = "scaled to zero"
_UNREAD: Final = "some log lines are temporarily unavailable"

KEEP_ALIVE_SECONDS: Final = 15.0
"""As often as WHATWG HTML recommends, so that proxies keep a quiet connection."""
LOOK_SECONDS: Final = 1.0
"""Timeout of a read, after which the stream checks whether the process is shutting down."""
STALLED_SECONDS: Final = 60.0
"""How long a client may take no data before its stream is closed."""

EVENTS: Final = "text/event-stream"
TEXT: Final = "text/plain"
END: Final = "end"
"""Name and id of the last event: a client that reconnects with it gets 204 and stops."""

_QUIET: Final = {EVENTS: ": nothing new\n\n", TEXT: ""}


def endpoints(service: Service) -> list[Endpoint]:
    """Return the endpoints of functions' logs; `follow` streams one until the client disconnects."""
    automation = service.automation

    async def logs(request: Request) -> Response:
        function = function_of(request)
        with contextlib.suppress(DependencyUnavailable):  # the lines of its pods may come all the same
            if await automation.describe(function) is None:
                raise NotFound(f"there is no function {function}; GET /functions lists all functions")
        return log_of(service, request, function)

    async def way(request: Request) -> Response:
        """Find an event's way in the logs of all functions that had to do with it."""
        given = parameters.checked(request.query_params, _WAY_PARAMETERS)
        if "correlation_id" not in given:
            raise InvalidEvent("invalid query: correlation_id: missing")
        now, seconds = time.time_ns(), int(given.get("since", _USUAL_SECONDS))
        access = DataAccess.of(automation, request)
        found = await access.correlated_lines(given["correlation_id"], now - seconds * SECOND, now)
        lines = [
            {**_shown(line), "third_party_id": of.third_party_id, "parser_id": of.parser_id}
            for of, line in found.steps
        ]
        return JSONResponse({"lines": lines, "count": len(lines), "complete": found.complete})

    return [
        Endpoint("GET", "/functions/{third_party_id}/{parser_id}/logs", logs),
        Endpoint("GET", "/logs", way),
    ]


def log_of(
    service: Service,
    request: Request,
    function: FunctionId,
    run: Query = Query(),  # noqa: B008 - frozen
) -> Response:
    """Return the log of a function, or what `run` selects of it. Raises PlatformError."""
    form = form_of(request)
    after, complete = last_of(request, _DIGITS)
    given = parameters.checked(request.query_params, _PARAMETERS)
    if complete:
        return Response(status_code=204)
    if request.method == "HEAD":
        return Response(media_type=form)
    query = replace(
        run,
        follow=given.get("follow") == "true" and not run.until,
        tail=int(given.get("tail", 0)),
        since_seconds=int(given.get("since", run.since_seconds)),
        revision=int(given.get("revision", 0)),
        after=after,
    )
    access = DataAccess.of(service.automation, request)
    log = _VisibleLog(service.automation.function_logs.open_runs(function, query), function, access)
    return LogResponse(log, form, _events if form == EVENTS else _text, service.health)


class _VisibleLog:
    """A function's log as one reader may see it. Masks are checked for each part: a log may be followed."""

    def __init__(self, log: Log[LogBatch], function: FunctionId, access: DataAccess) -> None:
        self._log = log
        self._function = function
        self._access = access

    async def load(self, patience_seconds: float) -> LogBatch | None:
        part = await self._log.load(patience_seconds)
        return part and replace(part, lines=tuple(await self._access.lines(self._function, part.lines)))

    def close(self) -> None:
        self._log.close()


def _events(part: LogBatch) -> str:
    state: dict[str, object] = {"pods": part.pods, "message": _NO_PODS if part.pods == 0 else "running"}
    unread: dict[str, object] = {"message": f"{_UNREAD}: {part.unread}"}
    return "".join(
        (
            event("state", state) if part.pods is not None else "",
            event("unread", unread) if part.unread else "",
            *_data(part.lines),
            event(END, {}, END) if part.ended else "",
        )
    )


def _data(lines: tuple[PodLine, ...]) -> Iterator[str]:
    """Yield lines as events. Of lines with one time, only the last has an id: a resumed log misses none."""
    for line, following in itertools.zip_longest(lines, lines[1:]):
        mark = f"id: {line.at}\n" if following is None or following.at != line.at else ""
        yield f"{mark}data: {json.dumps(_shown(line))}\n\n"


def _text(part: LogBatch) -> str:
    notes = f"# {_NO_PODS}\n" if part.pods == 0 else ""
    notes += f"# {_UNREAD}: {part.unread}\n" if part.unread else ""
    return notes + "".join(f"{line.pod} {line.text}\n" for line in part.lines)


def _shown(line: PodLine) -> dict[str, object]:
    moment = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    return {"time": moment.isoformat(), "pod": line.pod, "revision": line.revision, "text": line.text}


class Piece(Protocol):
    """A part of a log."""

    @property
    def ended(self) -> object:
        """Whether it is the last one."""


_Piece = TypeVar("_Piece", bound=Piece)
_Piece_co = TypeVar("_Piece_co", bound=Piece, covariant=True)


class OpenLog(Protocol[_Piece_co]):
    """A log that is being read."""

    async def load(self, patience_seconds: float) -> _Piece_co | None:
        """Return the next part; None if none arrives in time. Raises PlatformError."""

    def close(self) -> None:
        """Stop reading."""


class LogResponse(StreamingResponse):
    """A log stream that ends when its client disconnects or stalls; `write` formats a piece."""

    def __init__(
        self, log: OpenLog[_Piece], form: str, write: Callable[[_Piece], str], health: Health
    ) -> None:
        content = _written(log, form, write, health)
        super().__init__(content, media_type=form, headers={"x-accel-buffering": "no"})
        self._close_log = log.close

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer, for as long as the reader stays: that is no latency."""
        scope["untimed"] = True
        await super().__call__(scope, receive, send)

    async def stream_response(self, send: Send) -> None:
        """Send all pieces, each within STALLED_SECONDS, and close the log in any case."""

        async def send_in_time(message: Message) -> None:
            try:
                async with asyncio.timeout(STALLED_SECONDS):
                    await send(message)
            except TimeoutError:
                raise ClientDisconnect from None

        try:
            await super().stream_response(send_in_time)
        finally:
            self._close_log()


async def _written(
    log: OpenLog[_Piece], form: str, write: Callable[[_Piece], str], health: Health
) -> AsyncIterator[str]:
    """Yield the formatted log, piece by piece, until its end."""
    spoke = time.monotonic()
    yield _QUIET[form]
    while not health.draining:
        try:
            piece = await log.load(LOOK_SECONDS)
        except PlatformError as error:
            if form == EVENTS:
                yield event("error", {"error": error.message, "error_type": error.error_type})
            return
        if piece and (text := write(piece)):
            yield text
            spoke = time.monotonic()
        if piece and piece.ended:
            return
        if time.monotonic() - spoke >= KEEP_ALIVE_SECONDS:
            yield _QUIET[form]
            spoke = time.monotonic()


def event(name: str, data: dict[str, object], id: str = "") -> str:
    """Return a server-sent event with JSON."""
    return f"event: {name}\n" + (f"id: {id}\n" if id else "") + f"data: {json.dumps(data)}\n\n"


def form_of(request: Request) -> str:
    """Return the response's content type: events, unless only text is accepted. Raises NotAcceptable."""
    accept = request.headers.get("accept", "")
    ranges = set(map(media_type, accept.split(",")))
    if ranges & {"", "*/*", "text/*", EVENTS}:
        return EVENTS
    if TEXT in ranges:
        return TEXT
    raise NotAcceptable(f"logs are not available as {format_value(accept)}; accept {EVENTS} or {TEXT}")


def last_of(request: Request, digits: int) -> tuple[int, bool]:
    """Return the id of the client's last line, 0 if it has none, and whether it has the whole log.

    Raises InvalidEvent.
    """
    last = request.headers.get("last-event-id", "").strip()
    if last in ("", END):
        return 0, last == END
    if not (last.isascii() and last.isdecimal() and len(last) <= digits):
        raise InvalidEvent(f"last-event-id: {format_value(last)} is not an ID from this log; omit the header")
    return int(last), False
