"""Function log endpoints, and log streaming as server-sent events or plain text.

The next chunk is read only after the client has received the last one, so only one chunk per log is in
memory. Server-sent events follow WHATWG HTML, section 9.2.
"""

import asyncio
import contextlib
import datetime
import itertools
import json
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, Protocol, TypeVar

from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.types import Message, Receive, Scope, Send

from automation.builds.logs import Log
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError
from automation.events.field_readers import format_value
from automation.events.function_filter import PARAMETERS
from automation.events.function_ids import TENANT_ID
from automation.events.http_binding import media_type
from automation.events.model import FunctionId
from automation.events.string_formats import Syntax
from automation.functions.printed_lines import split_invocation
from automation.logs.event_logs import CorrelatedLine, LogSearch
from automation.logs.invocation_lines import is_uncertain
from automation.logs.lines import SECOND, PodLine, parse_printed
from automation.logs.queries import FunctionLogs, LogBatch, Query
from automation.logs.stage_logs import StageBatch, StageLogs
from automation.status.live_status import LiveStatus
from service.auth.data_access import DataAccess
from service.auth.tenant_scope import select_tenant
from service.dependencies import ServiceDependencies
from service.http.errors import NotAcceptable, NotFound
from service.http.throttle import Throttle
from service.rest import parameters
from service.rest.parameters import MAX_REVISION, function_from_path
from service.routes.routing import Endpoint
from service.servers.health import Health

MAX_LINES: Final = 10_000
MAX_SECONDS: Final = 30 * 24 * 3600
SINCE: Final = parameters.integer_range(MAX_SECONDS)
DEFAULT_SINCE_SECONDS: Final = 3600

_TIMESTAMP_DIGITS: Final = 19
"""Digits of a Unix timestamp in nanoseconds."""
_FLAGS: Final = ("true", "false")
_PARAMETERS: Final = {
    "follow": Syntax(" or ".join(_FLAGS), _FLAGS.__contains__),
    "tail": parameters.integer_range(MAX_LINES),
    "since": SINCE,
    "revision": parameters.integer_range(MAX_REVISION),
}
_STAGE_PARAMETERS: Final = {name: syntax for name, syntax in _PARAMETERS.items() if name != "revision"}
_SEARCH_PARAMETERS: Final = {
    **PARAMETERS,
    "correlation_id": parameters.CORRELATION_ID,
    "since": SINCE,
    "continue": Syntax(
        "the `continue` token of the previous page",
        lambda text: text.isascii() and text.isdecimal() and len(text) <= _TIMESTAMP_DIGITS,
    ),
}
_NO_PODS: Final = "scaled to zero"
_UNREAD: Final = "some log lines are temporarily unavailable"

KEEP_ALIVE_SECONDS: Final = 15.0
"""The interval that WHATWG HTML recommends, so that proxies keep an idle connection open."""
READ_TIMEOUT_SECONDS: Final = 1.0
"""Timeout of a read, after which the stream checks whether the process is shutting down."""
STALLED_SECONDS: Final = 60.0
"""How long a client may stop reading before its stream is closed."""

EVENTS: Final = "text/event-stream"
TEXT: Final = "text/plain"
END: Final = "end"
"""The name and ID of the final event. A client that reconnects with this ID gets 204 and stops."""

_KEEP_ALIVE: Final = {EVENTS: ": nothing new\n\n", TEXT: ""}


def endpoints(
    service: ServiceDependencies, function_logs: FunctionLogs, stage_logs: StageLogs, live_status: LiveStatus
) -> list[Endpoint]:
    """Return the function log endpoints. `follow` streams a log until the client disconnects."""

    async def logs(request: Request) -> Response:
        function = function_from_path(request)
        with contextlib.suppress(DependencyUnavailable):  # Its pods' logs may still be available.
            if await live_status.describe(function) is None:
                raise NotFound.for_unknown_function(function)
        return log_response(service, function_logs, request, function)

    async def stage_log(request: Request) -> Response:
        tenant_id = request.path_params["third_party_id"]
        if not TENANT_ID.accepts(tenant_id):
            raise InvalidEvent(f"{format_value(tenant_id)} is not a tenant ID; allowed: {TENANT_ID.allowed}")
        select_tenant(request, tenant_id)
        content_type = negotiate_content_type(request)
        query = _parse_query(request, _STAGE_PARAMETERS, Query())
        if query is None or request.method == "HEAD":
            return Response(media_type=content_type) if query else Response(status_code=204)
        access = service.data_access(request)
        log = _VisibleStageLog(stage_logs.open(tenant_id, query), access, service.throttle)
        write = _format_stage_events if content_type == EVENTS else _format_stage_text
        return LogResponse(log, content_type, write, service.health)

    async def search_logs(request: Request) -> Response:
        values, now = parameters.validate(request.query_params, _SEARCH_PARAMETERS), time.time_ns()
        if values.keys().isdisjoint(("correlation_id", "event_id")):
            raise InvalidEvent("invalid query: correlation_id: missing; specify it, or event_id")
        search = LogSearch(
            functions=parameters.select_functions(request, values),
            correlation_id=values.get("correlation_id", ""),
            event_id=values.get("event_id", ""),
            since=now - int(values.get("since", DEFAULT_SINCE_SECONDS)) * SECOND,
            until=now,
            before=int(values.get("continue", 0)),
        )
        page = await service.data_access(request).search_logs(search)
        lines = [
            _line_json(line, function, uncertain=is_uncertain(line.text, search.correlation_id))
            for function, line in page.steps
        ]
        return parameters.page_response(
            "lines", lines, str(page.before or ""), complete=page.complete, notes=page.notes
        )

    return [
        Endpoint("GET", "/functions/{third_party_id}/{parser_id}/logs", logs),
        Endpoint("GET", "/stages/{third_party_id}/logs", stage_log),
        Endpoint("GET", "/logs", search_logs),
    ]


def log_response(
    service: ServiceDependencies,
    function_logs: FunctionLogs,
    request: Request,
    function: FunctionId,
    run: Query = Query(),  # noqa: B008 - frozen
) -> Response:
    """Return a function's log, filtered by the `run` query. Raises PlatformError."""
    content_type = negotiate_content_type(request)
    query = _parse_query(request, _PARAMETERS, run)
    if query is None or request.method == "HEAD":
        return Response(media_type=content_type) if query else Response(status_code=204)
    access = service.data_access(request)
    log = _VisibleLog(function_logs.open(function, query), access, service.throttle)
    write = partial(_format_events if content_type == EVENTS else _format_text, is_of_run=bool(run.event))
    return LogResponse(log, content_type, write, service.health)


def _parse_query(request: Request, allowed: Mapping[str, Syntax], run: Query) -> Query | None:
    """Return the lines that a request selects, or None if its client has them all. Raises InvalidEvent."""
    after, complete = parse_last_event_id(request, _TIMESTAMP_DIGITS)
    options = parameters.validate(request.query_params, allowed)
    if complete:
        return None
    return replace(
        run,
        follow=options.get("follow") == "true" and not run.until,
        tail=int(options.get("tail", 0)),
        since_seconds=int(options.get("since", run.since_seconds)),
        revision=int(options.get("revision", 0)),
        after=after,
    )


class _VisibleLog:
    """A function's log, redacted for one reader."""

    def __init__(self, log: Log[LogBatch], access: DataAccess, throttle: Throttle) -> None:
        self._log = log
        self._access = access
        self._throttle = throttle

    async def read(self, patience_seconds: float) -> LogBatch | None:
        await self._throttle.pause()
        part = await self._log.read(patience_seconds)
        return part and replace(part, lines=tuple(self._access.lines(part.lines)))

    def close(self) -> None:
        self._log.close()


class _VisibleStageLog:
    """A stage's log, in which each function's lines are redacted for one reader."""

    def __init__(self, log: Log[StageBatch], access: DataAccess, throttle: Throttle) -> None:
        self._log = log
        self._access = access
        self._throttle = throttle

    async def read(self, patience_seconds: float) -> StageBatch | None:
        await self._throttle.pause()
        if (part := await self._log.read(patience_seconds)) is None:
            return None
        by_function, visible = defaultdict[FunctionId, list[PodLine]](list), list[CorrelatedLine]()
        for function, line in part.lines:
            by_function[function].append(line)
        for function, lines in by_function.items():
            visible += (CorrelatedLine(function, line) for line in self._access.lines(lines))
        return replace(part, lines=tuple(sorted(visible, key=lambda item: item.line.at)))

    def close(self) -> None:
        self._log.close()


def _format_events(part: LogBatch, *, is_of_run: bool) -> str:
    state: dict[str, object] = {"pods": part.pods, "message": _NO_PODS if part.pods == 0 else "running"}
    state_event = format_event("state", state) if part.pods is not None else ""
    lines = [
        (line.at, _line_json(line, uncertain=is_of_run and is_uncertain(line.text))) for line in part.lines
    ]
    return state_event + "".join(_batch_events(part, lines))


def _format_stage_events(part: StageBatch) -> str:
    lines = [(line.at, _line_json(line, function)) for function, line in part.lines]
    return "".join(_batch_events(part, lines))


def _batch_events(
    part: LogBatch | StageBatch, lines: Sequence[tuple[int, Mapping[str, object]]]
) -> Iterator[str]:
    """Yield a batch's events. Only the last line of a timestamp has an ID, so resuming misses none."""
    if part.unread:
        yield format_event("unread", {"message": f"{_UNREAD}: {part.unread}"})
    for (at, document), next_line in itertools.zip_longest(lines, lines[1:]):
        id_field = f"id: {at}\n" if next_line is None or next_line[0] != at else ""
        yield f"{id_field}data: {json.dumps(document)}\n\n"
    if part.ended:
        yield format_event(END, {}, END)


def _format_text(part: LogBatch, *, is_of_run: bool) -> str:
    notes = f"# {_NO_PODS}\n" if part.pods == 0 else ""
    notes += f"# {_UNREAD}: {part.unread}\n" if part.unread else ""
    return notes + "".join(
        _line_text(line, uncertain=is_of_run and is_uncertain(line.text)) for line in part.lines
    )


def _format_stage_text(part: StageBatch) -> str:
    notes = f"# {_UNREAD}: {part.unread}\n" if part.unread else ""
    return notes + "".join(f"{function.parser_id} {_line_text(line)}" for function, line in part.lines)


def _line_text(line: PodLine, *, uncertain: bool = False) -> str:
    return f"{line.pod} {'? ' if uncertain else ''}{split_invocation(line.text)[0]}\n"


def _line_json(
    line: PodLine, function: FunctionId | None = None, *, uncertain: bool = False
) -> dict[str, object]:
    timestamp = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    message = parse_printed(text := split_invocation(line.text)[0])
    return {
        "time": timestamp.isoformat(),
        "pod": line.pod,
        "revision": line.revision,
        "text": text,
        "level": message.level,
        "message": message.full_text,
        **({"ends_invocation": True} if message.ends_invocation else {}),
        **({"third_party_id": function.third_party_id, "parser_id": function.parser_id} if function else {}),
        **({"uncertain": True} if uncertain else {}),
    }


class LogChunk(Protocol):
    """A chunk of a log."""

    @property
    def ended(self) -> object:
        """Whether this is the last chunk."""


_Chunk = TypeVar("_Chunk", bound=LogChunk)
_Chunk_co = TypeVar("_Chunk_co", bound=LogChunk, covariant=True)


class OpenLog(Protocol[_Chunk_co]):
    """A log that is being read."""

    async def read(self, patience_seconds: float) -> _Chunk_co | None:
        """Return the next chunk, or None if none arrives in time. Raises PlatformError."""

    def close(self) -> None:
        """Stop reading."""


class LogResponse(StreamingResponse):
    """A log stream that ends when its client disconnects or stalls. `write` formats a chunk."""

    def __init__(
        self, log: OpenLog[_Chunk], content_type: str, write: Callable[[_Chunk], str], health: Health
    ) -> None:
        content = _stream_log(log, content_type, write, health)
        super().__init__(content, media_type=content_type, headers={"x-accel-buffering": "no"})
        self._close_log = log.close

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Stream the response. Its duration is excluded from latency metrics."""
        scope["untimed"] = True
        await super().__call__(scope, receive, send)

    async def stream_response(self, send: Send) -> None:
        """Send all chunks, each within STALLED_SECONDS, and always close the log."""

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


async def _stream_log(
    log: OpenLog[_Chunk], content_type: str, write: Callable[[_Chunk], str], health: Health
) -> AsyncIterator[str]:
    """Yield the formatted log chunk by chunk, until it ends."""
    last_sent_at = time.monotonic()
    yield _KEEP_ALIVE[content_type]
    while not health.draining:
        try:
            chunk = await log.read(READ_TIMEOUT_SECONDS)
        except PlatformError as error:
            if content_type == EVENTS:
                yield format_event("error", {"error": error.message, "error_type": error.error_type})
            return
        if chunk and (text := write(chunk)):
            yield text
            last_sent_at = time.monotonic()
        if chunk and chunk.ended:
            return
        if time.monotonic() - last_sent_at >= KEEP_ALIVE_SECONDS:
            yield _KEEP_ALIVE[content_type]
            last_sent_at = time.monotonic()


def format_event(name: str, data: Mapping[str, object], id: str = "") -> str:
    """Format a server-sent event with JSON data."""
    return f"event: {name}\n" + (f"id: {id}\n" if id else "") + f"data: {json.dumps(data)}\n\n"


def negotiate_content_type(request: Request) -> str:
    """Select the content type: server-sent events, unless the client accepts only plain text.

    Raises NotAcceptable.
    """
    accept = request.headers.get("accept", "")
    ranges = set(map(media_type, accept.split(",")))
    if ranges & {"", "*/*", "text/*", EVENTS}:
        return EVENTS
    if TEXT in ranges:
        return TEXT
    raise NotAcceptable(f"logs are not available as {format_value(accept)}; accept {EVENTS} or {TEXT}")


def parse_last_event_id(request: Request, digits: int) -> tuple[int, bool]:
    """Return the ID of the client's last line, or 0, and whether it has the complete log.

    Raises InvalidEvent.
    """
    last_event_id = request.headers.get("last-event-id", "").strip()
    if last_event_id in ("", END):
        return 0, last_event_id == END
    if not (last_event_id.isascii() and last_event_id.isdecimal() and len(last_event_id) <= digits):
        raise InvalidEvent(
            f"last-event-id: {format_value(last_event_id)} is not an ID from this log; omit the header"
        )
    return int(last_event_id), False
