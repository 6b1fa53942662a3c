"""Endpoints for runs and kept calls: what is known of them, answers to durable ones, and a second try."""

import contextlib
import datetime
import json
import re
from collections import Counter
from collections.abc import Awaitable, Mapping
from dataclasses import replace
from typing import Any, Final, TypeVar

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation import long_messages, untrusted_json
from automation.app import Automation
from automation.calls.messages import MIN_ERROR_STATUS, as_entry, response_json
from automation.dead_letters import views
from automation.durable.checks import MAX_BYTES, REPLAYS_PER_RUN, Replays, redact_report
from automation.durable.operations import RequestRejected
from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import NAME, Syntax
from automation.events.model import Invocation
from automation.logs.lines import SECOND, PodLine, progress
from automation.logs.queries import Query as LogQuery
from automation.runs.calls import RunFilter
from automation.runs.list import DEFAULT_LIMIT, MAX_LIMIT, Page, Query
from automation.runs.record import DURABLE, JOB, RESENT, RUNNING, WAITING, Run
from automation.runs.redaction import redact_lines, redact_response, redact_steps
from service import dead_letter_client
from service.cloudevents import AS_STRUCTURED, read
from service.data_access import DataAccess
from service.errors import NotFound, StateConflict
from service.parts import Service
from service.request_body import read_object
from service.request_context import RequestContext
from service.responses import JSONResponse
from service.rest import parameters
from service.rest.logs import log_of
from service.rest.parameters import function_of
from service.routing import Endpoint

_ID: Final = re.compile(r"[0-9a-f]{6,16}")
_LINES: Final = 200
"""Latest log lines that are looked through for the progress of a run."""
_PATIENCE_SECONDS: Final = 3.0
_LATE: Final = datetime.timedelta(minutes=1)
"""How long after the end of a run its last lines may come."""
_PLACE: Final = Syntax(
    "the `continue` token of the previous page",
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

WAITING_PATH: Final = "/functions/{third_party_id}/{parser_id}/waiting-runs"
_ANSWERS: Final = '{"answers": [{"run": "...", "entries": 3, "replays": [...]}]}'
_EXAMPLE: Final = '{"step": "approval", "result": true}'
_ENDS: Final = ("state", "ended_at", "duration_ms", "result", "error")
"""What the record of a run's end has, too, and more of it: the place in the code."""

_T = TypeVar("_T")


def endpoints(service: Service) -> list[Endpoint]:
    """Return the endpoints."""
    automation = service.automation

    async def runs(request: Request) -> Response:
        access = DataAccess.of(automation, request)
        page = await listed(automation, request.query_params, with_data=access.sees_data)
        return parameters.page("runs", await access.describe_runs(page.runs), page.after)

    async def run(request: Request) -> Response:
        found = await the_run(automation, request)
        told = await whole(automation, found)
        letter = await dead_letter_client.letter_of(service.letters, request, found)
        return JSONResponse({**told, "data": views.data_of(letter)} if letter else told)

    async def retry(request: Request) -> Response:
        found = await the_run(automation, request)
        return JSONResponse(await send_again(service, request, found))

    async def cancel(request: Request) -> Response:
        found = await the_run(automation, request)
        await stop(automation, found, request.state.holder.name)
        return JSONResponse({"run_id": found.id, "status": "cancelled", "message": "the run was cancelled"})

    async def answer(request: Request) -> Response:
        found = await the_run(automation, request)
        return JSONResponse(await _answered(automation, request, found))

    async def logs(request: Request) -> Response:
        found = await the_run(automation, request)
        return log_of(service, request, found.function, log_query(found))

    async def waiting(request: Request) -> Response:
        runs = await automation.durable_runs.open_runs(function_of(request))
        return JSONResponse({"count": len(runs), "revisions": Counter(one.revision for one in runs)})

    async def check(request: Request) -> Response:
        return await report_of(request, await automation.durable_checks.check(function_of(request)))

    async def move(request: Request) -> Response:
        by = request.state.holder.name
        return await report_of(request, await automation.durable_checks.move(function_of(request), by))

    async def report_of(request: Request, report: Mapping[str, Any]) -> Response:
        is_restricted = await DataAccess.of(automation, request).is_restricted(function_of(request))
        return JSONResponse(redact_report(report) if is_restricted else report)

    async def questions(request: Request) -> Response:
        """For code that is not deployed: whoever has it is asked what it would do."""
        found = await automation.durable_checks.replay_inputs(function_of(request))
        if found:  # they hold whole journals, and a replay of redacted ones would give wrong verdicts
            await DataAccess.of(automation, request).require(function_of(request))
        return JSONResponse({"questions": found})

    async def answers(request: Request) -> Response:
        replays = _replays(await read_object(request, _ANSWERS, MAX_BYTES))
        return JSONResponse(await automation.durable_checks.judge(function_of(request), replays))

    return [
        Endpoint("GET", "/runs", runs),
        Endpoint("POST", "/runs/{run_id}/cancel", cancel),
        Endpoint("POST", "/runs/{run_id}/answer", answer),
        Endpoint("GET", "/runs/{run_id}/logs", logs),
        Endpoint("GET", "/runs/{run_id}", run),
        Endpoint("POST", "/runs/{run_id}/retry", retry),
        Endpoint("GET", WAITING_PATH, waiting),
        Endpoint("GET", f"{WAITING_PATH}/questions", questions),
        Endpoint("POST", f"{WAITING_PATH}/answers", answers),
        Endpoint("POST", f"{WAITING_PATH}/check", check),
        Endpoint("POST", f"{WAITING_PATH}/move", move),
    ]


async def listed(automation: Automation, asked: QueryParams, *, with_data: bool) -> Page:
    """Return the page that parameters ask for; with any filter it has kept calls. Raises PlatformError."""
    given = parameters.paged(asked, _PARAMETERS, DEFAULT_LIMIT)
    every, slowest, text = (given.pop(name, "") for name in ("all", "slowest", "text"))
    query = Query(**given)
    if not (every or slowest or text):
        return await automation.runs.list(query)
    return await automation.list_invocations(
        query, RunFilter(with_data=with_data, text=text, slowest=bool(slowest))
    )


async def the_run(automation: Automation, request: Request) -> Run:
    """Return the run whose id, or its beginning, is in the path, as the sender may see it.

    Raises PlatformError.
    """
    run_id = request.path_params["run_id"]
    found = None
    if _ID.fullmatch(run_id):
        with_data = request.state.holder.sees_data
        found = await automation.runs.find(run_id) or await automation.find_invocation(
            run_id, with_data=with_data
        )
    if found is None:
        raise NotFound(
            "run not found: it does not exist, it has expired, or the ID prefix is ambiguous; GET "
            "/runs lists all runs"
        )
    (visible,) = await DataAccess.of(automation, request).runs([found])
    return visible


async def whole(automation: Automation, run: Run) -> dict[str, Any]:
    """Return all that is known of a run as JSON, but for data that only its dead letter has."""
    if run.kind == DURABLE:
        return {**run.as_json(whole=True), **await _steps_of(automation, run)}
    (told,) = await automation.observations.runs([run])
    more = {"data": await data_of(automation, run), "progress": await progress_of(automation, run)}
    return {"obstacle": None, **told, **run.as_json(whole=True), "state": told["state"], **more}


async def data_of(automation: Automation, run: Run) -> Any:
    """Return what the handler got, as JSON; None if the event is not kept, or withheld."""
    if run.is_redacted:
        return None
    message = await automation.runs.event(run.id) if run.has_event else None
    return _payload_of(message) if message else untrusted_json.loads_or_text(run.data or "null")


def _payload_of(message: bytes) -> Any:
    """Return the payload of a stored invocation; its text if it is nested too deeply to be shown."""
    event = untrusted_json.loads_or_text(message.decode("utf-8", "replace"))
    return event["data"].get("payload") if isinstance(event, dict) else event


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
        with contextlib.closing(automation.function_logs.open_runs(run.function, query)) as log:
            while part := await log.load(_PATIENCE_SECONDS):
                lines += part.lines
                if part.ended:
                    break
    return list(redact_lines(lines)) if run.is_redacted else lines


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
        why = f"cancelled by {by}" if by else "cancelled"
        await _allowed(automation.durable_runs.stop(run.id, {"ErrorMessage": why}))
    elif not await automation.cancel_run(run, by):
        raise StateConflict(f"cannot cancel this run: it is {run.state}")


async def send_again(
    service: Service, request: Request, run: Run, context: RequestContext | None = None
) -> dict[str, Any]:
    """Send a run's event again, to the revision that runs now; return what came of it.

    Its sender's event is kept if the sender waited for the answer; else the broker has it as a dead letter.
    A request that sends several events has a context for each. Raises PlatformError.
    """
    automation = service.automation
    if run.kind == JOB:
        if run.state in (WAITING, RUNNING):
            raise StateConflict(f"this run is {run.state}: wait until it finishes, or cancel it first")
        await automation.retry_run(run, request.state.holder.name)
        return {"run_id": run.id, "status": "accepted", "message": "the run is being retried", "result": None}
    if run.kind == DURABLE:
        return await _repeated(automation, request, run)
    if run.succeeded_first_try:
        raise StateConflict(
            "cannot retry a successful invocation; to repeat it, send its data as a new invocation"
        )
    if run.next_try_at:
        raise StateConflict(
            f"the platform is still retrying this event (next attempt at {run.next_try_at:%H:%M:%S} UTC); "
            "retry it manually if that attempt also fails"
        )
    message, context = await automation.runs.event(run.id), context or request.state.context
    # Quick functions fail again before the dead letter's replay is answered.
    now = datetime.datetime.now(datetime.UTC)
    again = replace(run.entry, kind=RESENT, at=now, pod="", lines=(), more=0, by=request.state.holder.name)
    if message is None:
        await dead_letter_client.replay(service.letters, request, run)
        await automation.runs.add(again)
        return {"run_id": run.id, "status": "accepted", "message": "the event was resent", "result": None}
    incoming = await long_messages.run(len(message), read, AS_STRUCTURED, message, context)
    await automation.runs.add(again)
    event, reply = await service.cloud_events.carry_out(incoming, context, again=True)
    if reply.answer is None or not isinstance(event, Invocation):
        return {"run_id": run.id, "status": "accepted", "message": reply.message, "result": None}
    await automation.runs.add(as_entry(event, reply.answer, datetime.datetime.now(datetime.UTC)))
    status = "failed" if reply.answer.status >= MIN_ERROR_STATUS else "succeeded"
    result = redact_response(response_json(reply.answer)) if run.is_redacted else response_json(reply.answer)
    return {"run_id": run.id, "status": status, "message": reply.message, "result": result}


def _replays(said: Mapping[str, Any]) -> dict[str, Replays]:
    """Read the answers to questions. Raises InvalidEvent."""
    answers = said.get("answers")
    if not isinstance(answers, list) or not all(map(_is_answer, answers)):
        raise InvalidEvent(f"body: send {_ANSWERS}, with the replays that the function's wrapper returns")
    return {one["run"]: Replays(one["entries"], one["replays"]) for one in answers}


def _is_answer(said: Any) -> bool:
    return (
        isinstance(said, dict)
        and isinstance(said.get("run"), str)
        and isinstance(said.get("replays"), list)
        and len(said["replays"]) == REPLAYS_PER_RUN
        and all(map(_is_replay, said["replays"]))
    )


def _is_replay(said: Any) -> bool:
    return (
        isinstance(said, dict)
        and isinstance(said.get("status"), str)
        and isinstance(said.get("error") or {}, dict)
        and isinstance(said.get("next"), list)
        and all(isinstance(one, dict) and {"type", "name"} <= one.keys() for one in said["next"])
    )


async def _steps_of(automation: Automation, run: Run) -> Mapping[str, Any]:
    """Return the data and steps of a durable run, and its end if that is not recorded yet."""
    try:
        found = await automation.durable_runs.describe_steps(run.id)
    except RequestRejected:  # its steps were deleted, some days after its end
        return {"data": None, "steps": []}
    found = redact_steps(found) if run.is_redacted else found
    return {name: value for name, value in found.items() if run.state == RUNNING or name not in _ENDS}


async def _answered(automation: Automation, request: Request, run: Run) -> dict[str, Any]:
    """Answer a callback that a run waits for, as the body says. Raises InvalidEvent and StateConflict."""
    said = await read_object(request, _EXAMPLE)
    if not said.keys() <= {"step", "result", "error"} or ("result" in said) is ("error" in said):
        raise InvalidEvent(f"body: `result` or `error` is required, and `step` is optional; send {_EXAMPLE}")
    step, error = said.get("step") or "", said.get("error")
    if not (isinstance(step, str) and isinstance(error or "", str)):
        raise InvalidEvent("body: `step` and `error` must be strings")
    await answer_step(automation, run, step, said.get("result"), error, request.state.holder.name)
    return {"run_id": run.id, "status": "answered", "message": "the run was resumed"}


async def answer_step(
    automation: Automation, run: Run, step: str, result: Any, error: str | None, by: str
) -> None:
    """Answer a callback with a result, or with an error unless that is None. Raises StateConflict."""
    if run.kind != DURABLE:
        raise StateConflict("this run is not waiting for a callback: its function is not durable")
    payload = json.dumps(result, ensure_ascii=False) if error is None else None
    told = None if error is None else {"ErrorMessage": error}
    await _allowed(automation.durable_runs.complete_step(run.id, step, payload, told, by))


async def _repeated(automation: Automation, request: Request, run: Run) -> dict[str, Any]:
    """Begin a run with the data of one that has ended, `from` a step on. Raises StateConflict."""
    step, by = request.query_params.get("from", ""), request.state.holder.name
    again = await _allowed(automation.durable_runs.retry_run(run.id, step, by))
    return {
        "run_id": again,
        "status": "accepted",
        "message": f"the run is being retried as {again}",
        "result": None,
    }


async def _allowed(doing: Awaitable[_T]) -> _T:
    try:
        return await doing
    except RequestRejected as error:
        raise StateConflict(str(error)) from error
