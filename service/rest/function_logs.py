"""Endpoints for functions' logs.

That of one function is from all its pods; `follow` streams it until the client disconnects. An event's way is
in the logs of all functions that had to do with it.
"""

import contextlib
import datetime
import itertools
import json
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import Syntax
from automation.events.model import FunctionId
from automation.logs.lines import SECOND, PodLine
from automation.logs.queries import Part, Query
from service.errors import NotFound
from service.rest import parameters
from service.rest.authorization import Endpoint
from service.rest.log_stream import END, EVENTS, LogResponse, event, form_of, last_of
from service.rest.parameters import MAX_REVISION, function_of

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
_UNREAD: Final = "some lines cannot be read now"


def endpoints(automation: Automation, draining: Callable[[], bool]) -> list[Endpoint]:
    """Return the endpoint; `draining` returns whether the process is shutting down."""

    async def logs(request: Request) -> Response:
        function = function_of(request)
        with contextlib.suppress(DependencyUnavailable):  # the lines of its pods may come all the same
            if await automation.describe(function) is None:
                raise NotFound(f"there is no function {function}; GET /functions lists all")
        return log_of(automation, request, function, draining)

    async def way(request: Request) -> Response:
        given = parameters.checked(request.query_params, _WAY_PARAMETERS)
        if "correlation_id" not in given:
            raise InvalidEvent("the query is wrong: correlation_id: missing")
        now, seconds = time.time_ns(), int(given.get("since", _USUAL_SECONDS))
        found = await automation.event_ways.find(given["correlation_id"], now - seconds * SECOND, now)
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
    automation: Automation,
    request: Request,
    function: FunctionId,
    draining: Callable[[], bool],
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
    log = automation.function_logs.open(function, query)
    return LogResponse(log, form, _events if form == EVENTS else _text, draining)


def _events(part: Part) -> str:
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


def _text(part: Part) -> str:
    notes = f"# {_NO_PODS}\n" if part.pods == 0 else ""
    notes += f"# {_UNREAD}: {part.unread}\n" if part.unread else ""
    return notes + "".join(f"{line.pod} {line.text}\n" for line in part.lines)


def _shown(line: PodLine) -> dict[str, object]:
    moment = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    return {"time": moment.isoformat(), "pod": line.pod, "revision": line.revision, "text": line.text}
