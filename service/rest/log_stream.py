"""Streams a log as server-sent events (WHATWG HTML, section 9.2) or plain text.

The next piece is read only after the client has taken the last one, so that one piece of each log is in
memory.
"""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from typing import Final, Protocol, TypeVar

from starlette.requests import ClientDisconnect, Request
from starlette.responses import StreamingResponse
from starlette.types import Message, Receive, Scope, Send

from automation.builds.logs import Log
from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import shown
from automation.events.http_binding import media_type
from service.errors import NotAcceptable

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


class Piece(Protocol):
    """A part of a log."""

    @property
    def ended(self) -> object:
        """Whether it is the last one."""


_Piece = TypeVar("_Piece", bound=Piece)


class LogResponse(StreamingResponse):
    """A log stream that ends when its client disconnects or stalls; `write` formats a piece."""

    def __init__(
        self, log: Log[_Piece], form: str, write: Callable[[_Piece], str], draining: Callable[[], bool]
    ) -> None:
        content = _written(log, form, write, draining)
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
    log: Log[_Piece], form: str, write: Callable[[_Piece], str], draining: Callable[[], bool]
) -> AsyncIterator[str]:
    """Yield the formatted log, piece by piece, until its end."""
    spoke = time.monotonic()
    yield _QUIET[form]
    while not draining():
        try:
            piece = await log.read(LOOK_SECONDS)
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
    raise NotAcceptable(f"a log is not available as {shown(accept)}; accept {EVENTS} or {TEXT}")


def last_of(request: Request, digits: int) -> tuple[int, bool]:
    """Return the id of the client's last line, 0 if it has none, and whether it has the whole log.

    Raises InvalidEvent.
    """
    last = request.headers.get("last-event-id", "").strip()
    if last in ("", END):
        return 0, last == END
    if not (last.isascii() and last.isdecimal() and len(last) <= digits):
        raise InvalidEvent(f"last-event-id: {shown(last)} is not an id of this log; leave it out")
    return int(last), False
