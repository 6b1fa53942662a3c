"""Endpoints to inspect and cancel runs and recorded invocations, and to send callbacks."""

import contextlib
import datetime
import json
import re
from collections import Counter
from collections.abc import Awaitable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, TypeVar

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.runs import JobProgressJson, JournalJson, RunDetailsJson
from automation.dead_letters import display
from automation.dead_letters.runs import run_of_letter
from automation.durable.compatibility import MAX_BYTES, CompatibilityChecker, Replays
from automation.durable.operations import RequestRejected
from automation.durable.replay_verdicts import REPLAYS_PER_RUN, redact_report
from automation.durable.runs import DurableRuns
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError
from automation.events import untrusted_json
from automation.events.function_filter import PARAMETERS, TEXT, FunctionFilter
from automation.events.string_formats import Syntax
from automation.jobs.job_runs import JobRuns
from automation.logs.lines import SECOND, PodLine, progress
from automation.logs.queries import FunctionLogs
from automation.logs.queries import Query as LogQuery
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.periodic.periodic_tasks import PeriodicTasks
from automation.runs.invocation_history import InvocationHistory
from automation.runs.receiver import RecordReceiver
from automation.runs.record import DURABLE, JOB, RUNNING, Run, payload_of
from automation.runs.redaction import redact_journal, redact_lines
from automation.runs.search import RunFilter, RunSearch
from automation.runs.store import DEFAULT_LIMIT, MAX_LIMIT, Page, Query, Runs
from automation.status.backlogs import Backlogs
from automation.status.live_status import LiveStatus
from automation.tenants.held_event_search import HeldEventSearch
from service.auth.sessions import SCHEME
from service.auth.token_creators import UNNAMED
from service.clients import dead_letter_client
from service.clients.dead_letter_search import search_dead_letters
from service.dependencies import ServiceDependencies
from service.http.errors import AccessDenied, NotFound, StateConflict
from service.http.request_body import read_object
from service.http.responses import JSONResponse
from service.rest import parameters
from service.rest.failure_lines import LOG_TIMEOUT_SECONDS, MAX_LOG_DELAY, with_failure_lines
from service.rest.logs import log_response
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

_ID: Final = re.compile(r"[0-9a-f]{6,16}")
_PROGRESS_LINES: Final = 200
"""Number of recent log lines that are searched for a run's progress."""
_TRUE: Final = Syntax("true", lambda text: text == "true")
LIST_PARAMETERS: Final[Mapping[str, Syntax]] = {
    **PARAMETERS,
    "correlation_id": parameters.CORRELATION_ID,
    "limit": parameters.integer_range(MAX_LIMIT),
    "continue": parameters.CONTINUE_TOKEN,
    "all": _TRUE,
    "slowest": _TRUE,
    "text": TEXT,
}

WAITING_PATH: Final = "/functions/{third_party_id}/{parser_id}/waiting-runs"
_REPLAYS_EXAMPLE: Final = '{"answers": [{"run": "...", "entries": 3, "replays": [...]}]}'
_CALLBACK_EXAMPLE: Final = '{"step": "approval", "result": true}'

_T = TypeVar("_T")


@dataclass(frozen=True, kw_only=True)
class RunDependencies(ServiceDependencies):
    """The components that the API and the console use to read and change runs."""

    runs: Runs
    records: RecordReceiver
    invocation_history: InvocationHistory
    run_search: RunSearch
    held_search: HeldEventSearch
    backlogs: Backlogs
    durable_runs: DurableRuns
    job_runs: JobRuns
    function_logs: FunctionLogs
    live_status: LiveStatus
    periodic_tasks: PeriodicTasks
    audit_log: AuditLog

    def audit(self, verb: str, run: Run, user: str) -> contextlib.AbstractAsyncContextManager[None]:
        """Record what a user does with a run. See `AuditLog.record`."""
        name, tenant = f"{run.function}/{run.id}", run.function.third_party_id
        entry = AuditEntry(action=f"run.{verb}", resource_name=name, tenant=tenant, user=user or UNNAMED)
        return self.audit_log.record(entry)


def endpoints(service: RunDependencies, durable_checks: CompatibilityChecker) -> list[Endpoint]:
    """Return the endpoints."""

    async def list_runs(request: Request) -> Response:
        access = service.data_access(request)
        page = await query_runs(service, request, request.query_params)
        gaps = {"dropped_records": page.dropped_records, "notes": page.notes}
        gaps = {name: value for name, value in gaps.items() if value}
        return parameters.page_response("runs", await access.describe_runs(page.runs), page.after, **gaps)

    async def get_run(request: Request) -> Response:
        run = await get_requested_run(service, request)
        details = await run_details(service, run)
        with contextlib.suppress(PlatformError):  # The run is still shown, without the field.
            dead_letter = await dead_letter_client.find_dead_letter(service.letters, request, run)
            details["dead_letter"] = dead_letter["id"] if dead_letter else None
            if dead_letter:
                details["data"] = display.data_of(dead_letter)
        return JSONResponse(details)

    async def cancel(request: Request) -> Response:
        run = await get_requested_run(service, request)
        await cancel_run(service, run, request.state.holder.name)
        return JSONResponse({"run_id": run.id, "status": "cancelled", "message": "the run was cancelled"})

    async def callback(request: Request) -> Response:
        run = await get_requested_run(service, request)
        return JSONResponse(await _handle_callback(service, request, run))

    async def logs(request: Request) -> Response:
        run = await get_requested_run(service, request)
        return log_response(service, service.function_logs, request, run.function, log_query(run))

    async def count_waiting(request: Request) -> Response:
        waiting_runs = await service.durable_runs.open(function_from_path(request))
        return JSONResponse(
            {"count": len(waiting_runs), "revisions": Counter(run.revision for run in waiting_runs)}
        )

    async def check(request: Request) -> Response:
        return report_response(request, await durable_checks.check(function_from_path(request)))

    async def move(request: Request) -> Response:
        user_name = request.state.holder.name
        return report_response(request, await durable_checks.move(function_from_path(request), user_name))

    def report_response(request: Request, report: Mapping[str, Any]) -> Response:
        return JSONResponse(report if request.state.holder.sees_data else redact_report(report))

    async def get_replay_requests(request: Request) -> Response:
        """Return the replay requests that a client runs against undeployed code."""
        requests = await durable_checks.replay_inputs(function_from_path(request))
        # They contain complete journals, because replaying redacted ones would give wrong verdicts.
        if requests and not request.state.holder.sees_data:
            raise AccessDenied(
                "reading the data of runs requires the `data` permission; request a token with rights=data"
            )
        return JSONResponse({"questions": requests})

    async def evaluate_replays(request: Request) -> Response:
        replays = _parse_replays(await read_object(request, _REPLAYS_EXAMPLE, MAX_BYTES))
        return JSONResponse(await durable_checks.judge(function_from_path(request), replays))

    return [
        Endpoint("GET", "/runs", list_runs),
        Endpoint("POST", "/runs/{run_id}/cancel", cancel),
        Endpoint("POST", "/runs/{run_id}/answer", callback),
        Endpoint("GET", "/runs/{run_id}/logs", logs),
        Endpoint("GET", "/runs/{run_id}", get_run),
        Endpoint("GET", WAITING_PATH, count_waiting),
        Endpoint("GET", f"{WAITING_PATH}/questions", get_replay_requests),
        Endpoint("POST", f"{WAITING_PATH}/answers", evaluate_replays),
        Endpoint("POST", f"{WAITING_PATH}/check", check),
        Endpoint("POST", f"{WAITING_PATH}/move", move),
    ]


async def query_runs(service: RunDependencies, request: Request, query_params: QueryParams) -> Page:
    """Return a page of the runs that a request may access. Raises PlatformError.

    With `all`, `slowest`, `text` or `event_id`, the page includes recorded invocations.
    """
    values = parameters.validate_paged(query_params, LIST_PARAMETERS, DEFAULT_LIMIT)
    options = {name: values.pop(name, "") for name in ("all", "slowest", "text", "event_id")}
    run_filter = RunFilter(
        with_data=request.state.holder.sees_data,
        text=options["text"],
        event_id=options["event_id"],
        slowest=bool(options["slowest"]),
    )
    query = Query(**values | vars(parameters.select_functions(request, values)))
    return await read_run_page(service, query, run_filter if any(options.values()) else None, request)


async def read_run_page(
    service: RunDependencies, query: Query, run_filter: RunFilter | None, request: Request
) -> Page:
    """Return a page of runs. Raises PlatformError.

    With a filter, it includes recorded invocations, and a search also includes dead letters.
    """
    if run_filter:
        conditions = {"text": run_filter.text.strip(), "event_id": run_filter.event_id}
        letters, notes = list[dict[str, Any]](), list[str]()
        if any(conditions.values()) and not query.correlation_id:
            letters, notes = await search_dead_letters(service.letters, request, query, **conditions)
        undelivered = [run_of_letter(letter) for letter in letters if letter.get("call")]
        page = await service.readers.call(service.run_search.page, query, run_filter, undelivered)
        page = replace(page, notes=(*page.notes, *notes))
    else:
        page = await service.runs.list(query)
    if query.after:
        return page
    dropped_records = await service.readers.call(service.records.count_dropped, query)
    return replace(page, dropped_records=dropped_records)


async def get_requested_run(service: RunDependencies, request: Request) -> Run:
    """Return the run whose ID or ID prefix is in the path, redacted as needed for the sender.

    Raises PlatformError.
    """
    run_id = request.path_params["run_id"]
    run = None
    if _ID.fullmatch(run_id):
        with_data = request.state.holder.sees_data
        run = await service.runs.find(run_id) or await service.readers.call(
            service.invocation_history.find, run_id, with_data=with_data
        )
        run = run or await _find_undelivered(service, request, run_id)
    if run is None or not request.state.holder.may_access(run.function.third_party_id):
        raise NotFound(
            "run not found: it does not exist, it has expired, or the ID prefix is ambiguous; GET "
            "/runs lists all runs"
        )
    (visible,) = service.data_access(request).runs([run])
    return visible


async def _find_undelivered(service: RunDependencies, request: Request, prefix: str) -> Run | None:
    """Return the run of an event that has only a dead letter, unless the prefix is ambiguous."""
    letters, notes = await search_dead_letters(
        service.letters, request, FunctionFilter(), filter=f"run={prefix}*"
    )
    if notes and not letters and request.state.handed_on != SCHEME:  # Without a token, no retry helps.
        raise DependencyUnavailable(f"the run is not among the recorded runs, and {notes[0]}")
    runs = {run.id: run for run in map(run_of_letter, letters)}
    return runs.popitem()[1] if len(runs) == 1 else None


async def run_details(service: RunDependencies, run: Run) -> RunDetailsJson:
    """Return a run's details as JSON, except for data that only its dead letter has."""
    run = await with_failure_lines(service.function_logs, run)
    if run.kind == DURABLE:
        return {**run.as_details_json(), **await _load_steps(service, run)}
    (observed,) = await service.live_status.runs([run])
    return {
        "obstacle": None,
        **observed,
        **run.as_details_json(),
        "state": observed["state"],
        "data": await load_run_data(service, run),
        "progress": await load_progress(service, run),
    }


async def load_run_data(service: RunDependencies, run: Run) -> Any:
    """Return the handler's input as JSON, or None if the event is not stored or is redacted."""
    if run.is_redacted:
        return None
    message = await service.runs.event(run.id) if run.has_event else None
    return payload_of(message) if message else untrusted_json.loads_for_display(run.data or "null")


async def load_progress(service: RunDependencies, run: Run) -> JobProgressJson | None:
    """Return a running Job's progress if its handler logs any, otherwise None."""
    if run.kind != JOB or run.state != RUNNING:
        return None
    return progress(await latest_lines(service, run))


async def latest_lines(service: RunDependencies, run: Run) -> list[PodLine]:
    """Return the last readable lines of a run's log. Errors are ignored, as its node may be down."""
    lines = list[PodLine]()
    with contextlib.suppress(PlatformError):
        query = replace(log_query(run), tail=_PROGRESS_LINES)
        with contextlib.closing(service.function_logs.open(run.function, query)) as log:
            while part := await log.read(LOG_TIMEOUT_SECONDS):
                lines += part.lines
                if part.ended:
                    break
    return list(redact_lines(lines)) if run.is_redacted else lines


def log_query(run: Run) -> LogQuery:
    """Return the query that selects a run's lines, by its pods or by its event."""
    if run.kind == JOB:
        return LogQuery(pods=f"run-{run.id}-")
    now, log_end = datetime.datetime.now(datetime.UTC), run.ended_at + MAX_LOG_DELAY
    return LogQuery(
        event=(run.entry.event.source, run.entry.event.id),
        since_seconds=int((now - run.began_at).total_seconds()) + 1,
        until=0 if run.state == RUNNING else int(log_end.timestamp() * SECOND),
    )


async def cancel_run(service: RunDependencies, run: Run, by: str) -> None:
    """Cancel a run, or dismiss a failed invocation. Raises StateConflict for any other finished run."""
    async with service.audit("cancel", run, by):
        if run.is_dismissible:
            if not await service.runs.dismiss([run.entry.run_id], by):
                raise StateConflict("this failure is only in the invocation history, and needs no dismissal")
        elif run.next_try_at:
            raise StateConflict(
                "the platform is still retrying this event; cancel the run after its last attempt"
            )
        elif run.kind == DURABLE and run.state == RUNNING:
            reason = f"cancelled by {by}" if by else "cancelled"
            await conflict_if_rejected(service.durable_runs.stop(run.id, {"ErrorMessage": reason}))
        elif not await service.readers.call(service.job_runs.cancel, run, by):
            raise StateConflict(f"cannot cancel this run: it is {run.state}")


def _parse_replays(body: Mapping[str, Any]) -> dict[str, Replays]:
    """Parse the results of replay requests. Raises InvalidEvent."""
    results = body.get("answers")
    if not isinstance(results, list) or not all(map(_is_replay_result, results)):
        raise InvalidEvent(
            f"body: send {_REPLAYS_EXAMPLE}, with the replays that the function's wrapper returns"
        )
    return {result["run"]: Replays(result["entries"], result["replays"]) for result in results}


def _is_replay_result(value: Any) -> bool:
    return (
        isinstance(value, dict)
        and isinstance(value.get("run"), str)
        and isinstance(value.get("replays"), list)
        and len(value["replays"]) == REPLAYS_PER_RUN
        and all(map(_is_replay, value["replays"]))
    )


def _is_replay(value: Any) -> bool:
    return (
        isinstance(value, dict)
        and isinstance(value.get("status"), str)
        and isinstance(value.get("error") or {}, dict)
        and isinstance(value.get("next"), list)
        and all(
            isinstance(operation, dict) and {"type", "name"} <= operation.keys()
            for operation in value["next"]
        )
    )


async def _load_steps(service: RunDependencies, run: Run) -> JournalJson:
    """Return a durable run's data and steps, and its final state if that is not recorded yet."""
    try:
        details = await service.durable_runs.describe_steps(run.id)
    except RequestRejected:  # The steps are deleted a few days after a run finishes.
        return {"data": None, "steps": []}
    details = redact_journal(details) if run.is_redacted else details
    if run.state != RUNNING:
        # The final record also has these keys, with more detail, such as the source location.
        for name in ("state", "ended_at", "duration_ms", "result", "error"):
            if name in details:
                del details[name]
    return details


async def _handle_callback(service: RunDependencies, request: Request, run: Run) -> dict[str, Any]:
    """Complete a run's callback from the request's body. Raises InvalidEvent and StateConflict."""
    body = await read_object(request, _CALLBACK_EXAMPLE)
    if not body.keys() <= {"step", "result", "error"} or ("result" in body) is ("error" in body):
        raise InvalidEvent(
            f"body: `result` or `error` is required, and `step` is optional; send {_CALLBACK_EXAMPLE}"
        )
    step, error = body.get("step") or "", body.get("error")
    if not (isinstance(step, str) and isinstance(error or "", str)):
        raise InvalidEvent("body: `step` and `error` must be strings")
    await complete_callback(service, run, step, body.get("result"), error, request.state.holder.name)
    return {"run_id": run.id, "status": "answered", "message": "the run was resumed"}


async def complete_callback(
    service: RunDependencies, run: Run, step: str, result: Any, error: str | None, by: str
) -> None:
    """Complete a callback with a result, or with `error` if it is set. Raises StateConflict."""
    if run.kind != DURABLE:
        raise StateConflict("this run is not waiting for a callback: its function is not durable")
    payload = json.dumps(result, ensure_ascii=False) if error is None else None
    error_object = None if error is None else {"ErrorMessage": error}
    async with service.audit("callback", run, by):
        await conflict_if_rejected(
            service.durable_runs.complete_step(run.id, step, payload, error_object, by)
        )


async def conflict_if_rejected(operation: Awaitable[_T]) -> _T:
    """Return the result of an operation on a durable run. Raises StateConflict if it is rejected."""
    try:
        return await operation
    except RequestRejected as error:
        raise StateConflict(str(error)) from error
