"""Endpoints that list, show, cancel and retry builds, and stream their logs."""

import datetime
import time
import uuid
from collections.abc import Callable, Mapping
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from automation.builds.archive import STATUSES, Entry
from automation.builds.history import DEFAULT_LIMIT, MAX_LIMIT, Query
from automation.builds.logs import Piece
from automation.events.field_readers import BUILD_ID, NAME, Syntax
from service.cloudevents import Received, answer_body
from service.errors import NotFound, StateConflict
from service.event_handler import CloudEventHandler
from service.received_events import parse_received
from service.rest import parameters
from service.rest.authorization import Endpoint
from service.rest.log_stream import END, EVENTS, LogResponse, event, form_of, last_of

_LONG: Final = frozenset({"logs_preview", "pod_events", "scan"})

_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": NAME,
    "parser_id": NAME,
    "status": Syntax(", ".join(STATUSES), STATUSES.__contains__),
    "correlation_id": parameters.CORRELATION_ID,
    "limit": parameters.up_to(MAX_LIMIT),
}

_DIGITS: Final = 12


def endpoints(
    automation: Automation, cloud_events: CloudEventHandler, source: str, draining: Callable[[], bool]
) -> list[Endpoint]:
    """Return the endpoints; `source` is that of the events that they create, `draining` ends a stream."""

    async def builds(request: Request) -> Response:
        began = time.monotonic()
        query = _query(request.query_params)
        found = await automation.builds.list(query)
        return JSONResponse(
            {
                "success": True,
                "builds": [_shown(build) for build in found],
                "count": len(found),
                "limit": query.limit,
                "timestamp": _now().isoformat(),
                "duration": round(time.monotonic() - began, 6),
            }
        )

    async def one(request: Request) -> Response:
        return JSONResponse(vars(await the_build(automation, request, preview=True)))

    async def cancel(request: Request) -> Response:
        build = await the_build(automation, request)
        if build.ended:
            raise _already_ended(build)
        # The id depends on the build only: a repeated request is recognised as a duplicate.
        attributes = _attributes("command.build.cancel", f"{build.job_name}/cancel", source, build)
        reply = await _process(cloud_events, request, attributes, build, build_id=build.build_id)
        if reply["status"] == "skipped" and (await the_build(automation, request)).reason != "cancelled":
            raise _already_ended(build)
        return JSONResponse(reply)

    async def retry(request: Request) -> Response:
        build = await the_build(automation, request)
        if not build.ended:
            raise StateConflict(f"build {build.build_id} is {build.status}; cancel it, or wait for its end")
        latest = await automation.builds.latest(build.function)
        if latest is None or latest.job_name != build.job_name:
            raise StateConflict(f"{build.function} has a newer build; only the latest one can be retried")
        attributes = _attributes("command.build.retry", str(uuid.uuid4()), source, build)
        reply = await _process(cloud_events, request, attributes, build)
        return JSONResponse(reply, status_code=200 if reply["status"] == "skipped" else 202)

    async def logs(request: Request) -> Response:
        form = form_of(request)
        after, complete = last_of(request, _DIGITS)
        build = await the_build(automation, request)
        if complete:
            return Response(status_code=204)
        if request.method == "HEAD":
            return Response(media_type=form)
        log = automation.builds.log(build, after=after)
        return LogResponse(log, form, _events if form == EVENTS else _text, draining)

    return [
        Endpoint("GET", "/builds", builds),
        Endpoint("GET", "/builds/{build_id}", one),
        Endpoint("POST", "/builds/{build_id}/cancel", cancel),
        Endpoint("POST", "/builds/{build_id}/retry", retry),
        Endpoint("GET", "/builds/{build_id}/logs", logs),
    ]


async def the_build(automation: Automation, request: Request, *, preview: bool = False) -> Entry:
    """Return the build of the path. Raises NotFound, DependencyUnavailable or Saturated."""
    build_id = request.path_params["build_id"]
    found = await automation.builds.find(build_id, preview=preview) if BUILD_ID.accepts(build_id) else None
    if found is None:
        raise NotFound("there is no such build, or it has expired; GET /builds lists all")
    return found


async def _process(
    cloud_events: CloudEventHandler,
    request: Request,
    attributes: Mapping[str, Any],
    build: Entry,
    **data: str,
) -> dict[str, Any]:
    """Process an event as if a client had sent it, and return the body of the reply."""
    ids = {"third_party_id": build.third_party_id, "parser_id": build.parser_id}
    context = request.state.context
    incoming = parse_received(Received(attributes, {**ids, **data}, "binary"), context)
    sent, reply = await cloud_events.carry_out(incoming, context)
    return answer_body(sent.meta, reply, trace_id=context.trace_id, now=_now())


def _attributes(kind: str, event_id: str, source: str, build: Entry) -> dict[str, Any]:
    return {
        "specversion": "1.0",
        "id": event_id,
        "type": f"io.knative.lambda.{kind}",
        "source": source,
        "subject": f"{build.third_party_id}/{build.parser_id}",
    }


def _query(asked: QueryParams) -> Query:
    """Return the query of the parameters. Raises InvalidEvent."""
    given: dict[str, Any] = parameters.checked(asked, _PARAMETERS)
    return Query(**{**given, "limit": int(given.get("limit", DEFAULT_LIMIT))})


def _shown(build: Entry) -> dict[str, Any]:
    """Return a build as lists show it, without its long fields."""
    return {name: value for name, value in vars(build).items() if name not in _LONG}


def _already_ended(build: Entry) -> StateConflict:
    return StateConflict(f"build {build.build_id} has already ended; there is nothing to cancel")


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


def _events(piece: Piece) -> str:
    lines = "".join(f"id: {line.number}\ndata: {line.text}\n\n" for line in piece.lines)
    lines += event("waits", {"why": piece.waits}) if piece.waits else ""
    return lines + (event(END, _outcome(piece.ended), END) if piece.ended else "")


def _text(piece: Piece) -> str:
    return "".join(f"{line.text}\n" for line in piece.lines)


def _outcome(build: Entry) -> dict[str, object]:
    names = ("build_id", "status", "reason", "message", "exit_code", "image_uri", "duration")
    return {name: getattr(build, name) for name in names}
