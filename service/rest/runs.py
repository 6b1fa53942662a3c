"""Endpoints for runs and kept calls, with what is known of them, and a way to send their events again."""

import contextlib
import datetime
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation import long_messages
from automation.app import Automation
from automation.calls.messages import FAILS, as_entry, shown
from automation.dead_letters import views
from automation.errors import PlatformError
from automation.events.field_readers import NAME, Syntax
from automation.events.http_binding import STRUCTURED
from automation.events.model import Invocation
from automation.logs.lines import SECOND, PodLine, progress
from automation.logs.queries import Query as LogQuery
from automation.runs.calls import Filter
from automation.runs.list import DEFAULT_LIMIT, MAX_LIMIT, Page, Query
from automation.runs.record import DURABLE, JOB, RUNNING, SENT_AGAIN, WAITING, Run
from service.errors import NotFound, StateConflict
from service.event_handler import CloudEventHandler
from service.received_events import read
from service.request_context import RequestContext
from service.rest import durable_runs, parameters, run_events
from service.rest.authorization import Endpoint
from service.rest.dead_letter_forwarding import DeadLetters
from service.rest.function_logs import log_of

LIST_PATH: Final = "/runs"
RUN_PATH: Final = "/runs/{run_id}"
RETRY_PATH: Final = "/runs/{run_id}/retry"
CANCEL_PATH: Final = "/runs/{run_id}/cancel"
LOGS_PATH: Final = "/runs/{run_id}/logs"

_ID: Final = re.compile(r"[0-9a-f]{6,16}")
_LINES: Final = 200
"""Latest log lines that are looked through for the progress of a run."""
_PATIENCE_SECONDS: Final = 3.0
_LATE: Final = datetime.timedelta(minutes=1)
"""How long after the end of a run its last lines may come."""
_PLACE: Final = Syntax(
    "the `continue` of the page before",
    lambda text: len(text) < 300 and text.isascii() and text.isprintable(),
)
_TRUE: Final = Syntax("true", lambda text: text == "true")
_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": NAME,
    "parser_id": NAME,
    "correlation_id": parameters.CORRELATION_ID,
    "limit": parameters.up_to(MAX_LIMIT),
    "continue": _PLACE,
    "all": _TRUE,
    "slowest": _TRUE,
    "text": Syntax("up to 200 characters", lambda text: 0 < len(text) <= 200),
}


def endpoints(
    automation: Automation,
    cloud_events: CloudEventHandler,
    letters: DeadLetters,
    draining: Callable[[], bool],
) -> list[Endpoint]:
    """Return the endpoints."""

    async def runs(request: Request) -> Response:
        page = await listed(automation, request.query_params, with_data=request.state.holder.sees_data)
        found = await automation.observations.runs(page.runs)
        return JSONResponse({"runs": found, "count": len(found), "continue": page.after or None})

    async def run(request: Request) -> Response:
        found = await the_run(automation, request)
        told = await whole(automation, found)
        letter = await run_events.letter_of(letters, request, found)
        return JSONResponse({**told, "data": views.data_of(letter)} if letter else told)

    async def retry(request: Request) -> Response:
        found = await the_run(automation, request)
        return JSONResponse(await send_again(automation, cloud_events, letters, request, found))

    async def cancel(request: Request) -> Response:
        found = await the_run(automation, request)
        await stop(automation, found, request.state.holder.name)
        return JSONResponse({"run_id": found.id, "status": "cancelled", "message": "it was cancelled"})

    async def answer(request: Request) -> Response:
        found = await the_run(automation, request)
        return JSONResponse(await durable_runs.answer(automation, request, found))

    async def logs(request: Request) -> Response:
        found = await the_run(automation, request)
        return log_of(automation, request, found.function, draining, log_query(found))

    return [
        Endpoint("GET", LIST_PATH, runs),
        Endpoint("POST", CANCEL_PATH, cancel),
        Endpoint("POST", durable_runs.ANSWER_PATH, answer),
        Endpoint("GET", LOGS_PATH, logs),
        Endpoint("GET", RUN_PATH, run),
        Endpoint("POST", RETRY_PATH, retry),
    ]


async def listed(automation: Automation, asked: QueryParams, *, with_data: bool) -> Page:
    """Return the page that parameters ask for; with any filter it has kept calls. Raises PlatformError."""
    given: dict[str, Any] = parameters.checked(asked, _PARAMETERS)
    after, limit = given.pop("continue", ""), int(given.pop("limit", DEFAULT_LIMIT))
    every, slowest, text = (given.pop(name, "") for name in ("all", "slowest", "text"))
    query = Query(**given, limit=limit, after=after)
    if not (every or slowest or text):
        return await automation.runs.list(query)
    return await automation.list_calls(query, Filter(with_data=with_data, text=text, slowest=bool(slowest)))


async def the_run(automation: Automation, request: Request) -> Run:
    """Return the run of the path, by its id or the beginning of it. Raises PlatformError."""
    run_id = request.path_params["run_id"]
    found = None
    if _ID.fullmatch(run_id):
        with_data = request.state.holder.sees_data
        found = await automation.runs.find(run_id) or await automation.find_call(run_id, with_data=with_data)
    if found is None:
        raise NotFound("there is no such run, it has expired, or several begin so; GET /runs lists all")
    return found


async def whole(automation: Automation, run: Run) -> dict[str, Any]:
    """Return all that is known of a run as JSON, but for data that only its dead letter has."""
    if run.kind == DURABLE:
        return {**run.as_json(whole=True), **await durable_runs.details(automation, run)}
    (told,) = await automation.observations.runs([run])
    more = {"data": await data_of(automation, run), "progress": await progress_of(automation, run)}
    return {"obstacle": None, **told, **run.as_json(whole=True), "state": told["state"], **more}


async def data_of(automation: Automation, run: Run) -> Any:
    """Return what the handler got, as JSON; None if the event is not kept."""
    message = await automation.runs.event(run.id) if run.has_event else None
    return json.loads(message)["data"].get("payload") if message else json.loads(run.data or "null")


async def progress_of(automation: Automation, run: Run) -> dict[str, Any] | None:
    """Return how far a run as a Job is, if its handler logs that; None for other runs."""
    if run.kind != JOB or run.state != RUNNING:
        return None
    return progress(await latest_lines(automation, run))


async def latest_lines(automation: Automation, run: Run) -> list[PodLine]:
    """Return the last lines of a run's log, as far as they can be read: its node may be silent."""
    lines = list[PodLine]()
    with contextlib.suppress(PlatformError):
        query = replace(log_query(run), tail=_LINES)
        with contextlib.closing(automation.function_logs.open(run.function, query)) as log:
            while part := await log.read(_PATIENCE_SECONDS):
                lines += part.lines
                if part.ended:
                    break
    return lines


def log_query(run: Run) -> LogQuery:
    """Return what selects a run's lines in its function's log: those of its pods, or of its calls."""
    if run.kind == JOB:
        return LogQuery(pods=f"run-{run.id}-")
    now, over = datetime.datetime.now(datetime.UTC), run.ended_at + _LATE
    return LogQuery(
        event=(run.entry.event.source, run.entry.event.id),
        since_seconds=int((now - run.began_at).total_seconds()) + 1,
        until=0 if run.state == RUNNING else int(over.timestamp() * SECOND),
    )


async def stop(automation: Automation, run: Run, by: str) -> None:
    """Cancel a run. Raises StateConflict if it has ended."""
    if run.kind == DURABLE and run.state == RUNNING:
        await durable_runs.stop(automation, run, by)
    elif not await automation.cancel_run(run, by):
        raise StateConflict(f"this run is {run.state}: there is nothing to cancel")


async def send_again(
    automation: Automation,
    cloud_events: CloudEventHandler,
    letters: DeadLetters,
    request: Request,
    run: Run,
    context: RequestContext | None = None,
) -> dict[str, Any]:
    """Send a run's event again, to the revision that runs now; return what came of it.

    Its sender's event is kept if the sender waited for the answer; else the broker has it as a dead letter.
    A request that sends several events has a context for each. Raises PlatformError.
    """
    if run.kind == JOB:
        if run.state in (WAITING, RUNNING):
            raise StateConflict(f"this run is {run.state}: wait for its end, or cancel it first")
        await automation.repeat_run(run, request.state.holder.name)
        return {"run_id": run.id, "status": "accepted", "message": "it runs again", "result": None}
    if run.kind == DURABLE:
        return await durable_runs.repeat(automation, request, run)
    if run.went_well:
        raise StateConflict("this call went well: to make it once more, send its data as a new call")
    if run.next_try_at:
        raise StateConflict(
            f"the platform still tries this event, next at {run.next_try_at:%H:%M:%S} UTC: "
            "send it again if that fails, too"
        )
    message, context = await automation.runs.event(run.id), context or request.state.context
    # Quick functions fail again before the dead letter's replay is answered.
    now = datetime.datetime.now(datetime.UTC)
    again = replace(
        run.entry, kind=SENT_AGAIN, at=now, pod="", lines=(), more=0, by=request.state.holder.name
    )
    if message is None:
        await run_events.replay(letters, request, run)
        await automation.runs.add(again)
        return {"run_id": run.id, "status": "accepted", "message": "its event was sent again", "result": None}
    incoming = await long_messages.run(len(message), read, [("content-type", STRUCTURED)], message, context)
    await automation.runs.add(again)
    event, reply = await cloud_events.carry_out(incoming, context, again=True)
    if reply.answer is None or not isinstance(event, Invocation):
        return {"run_id": run.id, "status": "accepted", "message": reply.message, "result": None}
    await automation.runs.add(as_entry(event, reply.answer, datetime.datetime.now(datetime.UTC)))
    status = "failed" if reply.answer.status >= FAILS else "succeeded"
    return {"run_id": run.id, "status": status, "message": reply.message, "result": shown(reply.answer)}
