"""Pages of runs: lists of one function or of all, and a single run with its actions."""

import datetime
import json
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson
from automation.api_types.runs import LogLineJson, RunDetailsJson, RunJson
from automation.dead_letters import display
from automation.durable.run_steps import awaited_callback
from automation.errors import PlatformError
from automation.events.function_filter import FunctionFilter
from automation.events.model import FunctionId
from automation.functions.failure_groups import (
    FailureGroup,
    group_failures,
    is_inherited,
    location_of,
    message_of,
)
from automation.logs.invocation_lines import is_uncertain
from automation.runs.record import (
    CANCELLED,
    DURABLE,
    FAILED,
    FAILURE_RESPONSE,
    JOB,
    RESENT,
    RUNNING,
    SUCCEEDED,
    WAITING,
    Run,
)
from automation.runs.run_texts import with_subject
from automation.runs.search import MAX_LISTED_FUNCTIONS, RunFilter
from automation.runs.store import OLDER_RUNS, Query
from service.clients.dead_letter_client import find_dead_letter
from service.console.advice import omit_asides
from service.console.run_steps import Timeline, tree
from service.console.scope import Scope
from service.console.times import PERIODS
from service.console_pages import dead_letters
from service.console_pages.filters import list_function_names, parse_choice, parse_since
from service.console_pages.function_heading import load_heading
from service.console_pages.function_log import MAX_SHOWN_LINES, LogLine, severity_of, to_log_line
from service.console_pages.responses import Console, is_navigation, page_after, redirect_to, without_empty
from service.console_pages.source_excerpts import failed_lines, step_lines
from service.http.errors import NotFound
from service.rest.event_status import SET_SINCE, describe_event
from service.rest.parameters import function_from_path, validate_paged
from service.rest.retries import retry_run
from service.rest.runs import (
    LIST_PARAMETERS,
    RunDependencies,
    cancel_run,
    complete_callback,
    get_requested_run,
    latest_lines,
    read_run_page,
    run_details,
)
from service.routes.routing import Endpoint

LIST_PATH: Final = "/console/functions/{third_party_id}/{parser_id}/runs"
RUN_PATH: Final = "/console/runs/{run_id}"

PAGE_SIZE: Final = 30
MAX_RECENT_RUNS: Final = 5
"""Maximum number of runs of each kind on a function's page."""
_JOB_LINES: Final = 20
_RECENT: Final = datetime.timedelta(minutes=2)

_FILTERS: Final = ("all", "slowest", "text", "parser_id", "status", "since")
_API_PARAMETERS: Final = ("all", "slowest", "text", "parser_id", "continue")
_STATES: Final = {
    "failed": (FAILED,),
    "succeeded": (SUCCEEDED,),
    "open": (WAITING, RUNNING, RESENT),
    "cancelled": (CANCELLED,),
}
"""The states that each choice of the status filter includes."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    api, describe = console.run_api, console.live_status.describe

    async def list_runs(request: Request) -> Response:
        parameters = without_empty(request.query_params)
        filters = {name: parameters[name] for name in _FILTERS if name in parameters}
        query, run_filter = _parse_query(request, parameters)
        page = await read_run_page(api, query, run_filter, request)
        context = await _load_list_context(console, request)
        is_exhausted = not (page.runs or page.after)
        event_id = filters.get("text", "").strip() if is_exhausted or not query.after else ""
        since = int(PERIODS[filters["since"]][1]) if "since" in filters else 0
        functions = FunctionFilter(third_party_id=query.third_party_id, parser_id=query.parser_id)
        event = await describe_event(api, request, functions, event_id, since) if event_id else None
        # The text is probably no event's ID if only other fields contain it.
        is_event = event and (event["functions"] or event["dead_letters"] or is_exhausted)
        following = page.after and page_after(request.url.path, filters, page.after)
        continues = following and not (page.runs or is_event)
        response = console.page(
            request,
            "runs",
            **context,
            max_functions=MAX_LISTED_FUNCTIONS,
            runs=await api.data_access(request).describe_runs(page.runs),
            wanted=filters,
            notes=page.notes,
            event=event if is_event else None,
            event_notes=_adapt_notes(event["notes"]) if event else (),
            letter_url=dead_letters.page_url,
            to_log_lines=_to_log_lines,
            has_invocations=run_filter is not None,
            dropped=page.dropped_records,
            first=query.after and page_after(request.url.path, filters, ""),
            following=following,
            continues=continues,
            is_short=following and run_filter and not run_filter.takes_newest and len(page.runs) < PAGE_SIZE,
        )
        if continues:  # A request has a time limit, and browsers follow only a few redirects.
            response.headers["refresh"] = f"0; url={request.state.scope.keep(following)}"
        return response

    async def show(request: Request) -> Response:
        return await page(request, await get_requested_run(api, request))

    async def page(
        request: Request, record: Run, error: PlatformError | None = None, error_title: str = ""
    ) -> Response:
        run = await run_details(api, record)
        description = await describe(record.function)
        # The revisions and the code of a new function say nothing about a run of its predecessor.
        own = description if description and not is_inherited(run, description) else None
        revisions = own["revisions"] if own else []
        numbers = [revision["revision"] for revision in revisions]
        is_durable = record.kind == DURABLE
        return console.page(
            request,
            "durable_run" if is_durable else "run",
            error,
            problem=error and f"{error_title}: {omit_asides(error.message)}",
            scope=Scope(record.function.third_party_id),
            name=str(record.function),
            running=description["revision"] if description else None,
            found=description,
            is_inherited=description and not own,
            revisions=revisions,
            deployed=numbers.index(run["revision"]) if run["revision"] in numbers else None,
            **await (
                _durable_values(request, own, record, run)
                if is_durable
                else _invocation_values(request, own, record, run)
            ),
        )

    async def _invocation_values(
        request: Request, description: FunctionJson | None, record: Run, run: RunDetailsJson
    ) -> dict[str, Any]:
        if run["history"][-1]["what"] == FAILURE_RESPONSE:
            # The control plane knows of the failure before the function's log shows it.
            run["state"] = FAILED
        runs, _ = await load_runs(api, request, record.function)
        groups = group_failures(
            other for other in runs if description and not is_inherited(other, description)
        )
        is_recent = (
            record.state in (WAITING, RUNNING)
            or datetime.datetime.now(datetime.UTC) - record.history[-1].at < _RECENT
        )
        # An automatic refresh would repeatedly hide the dead letters from other readers.
        reads_dead_letter = not is_recent or "data" in request.query_params
        should_search = reads_dead_letter or (is_navigation(request) and record.state == FAILED)
        letter, is_searched = None, True
        try:
            letter = await find_dead_letter(console.letters, request, record) if should_search else None
        except PlatformError:  # The run is still shown without its data.
            is_searched = False
        return {
            "run": with_subject(run, letter),
            "message": message_of(run),
            "went_well": record.succeeded_first_try,
            "reads": reads_dead_letter or letter is not None or record.succeeded_first_try,
            "is_searched": is_searched,
            "data": display.data_of(letter) if letter else run["data"],
            "throw_away": letter and dead_letters.page_url(letter["place"], "purge", letter=letter["id"]),
            "where": location_of(run),
            "same": next((group for group in groups if group.has(run["id"])), FailureGroup([run])),
            "lines": await failed_lines(console.code, description, run),
            "log": _to_log_lines(run["lines"]) or await _job_lines(api, record),
        }

    async def _durable_values(
        request: Request, description: FunctionJson | None, record: Run, run: RunDetailsJson
    ) -> dict[str, Any]:
        runs, _ = await load_runs(api, request, record.function)
        callback = awaited_callback(run["waits_for"])
        failed = [step for step in run["steps"] if step["state"] == FAILED and step["parent"] is None]
        failed_step = failed[-1] if failed and run["state"] in (FAILED, RESENT) else None
        relevant_step = callback or failed_step
        lines = (
            await step_lines(console.code, description, run, relevant_step["name"] or "")
            if relevant_step
            else ()
        )
        # The log is outside the part that refreshes, because a run can span months of it.
        log = await latest_lines(api, record) if is_navigation(request) else []
        return {
            "run": run,
            "message": message_of(run),
            "steps": tree(run["steps"]),
            "times": Timeline(run, datetime.datetime.now(datetime.UTC)),
            "failed": failed_step,
            "log": [
                replace(to_log_line(record.function, line), is_uncertain=is_uncertain(line.text))
                for line in log[-MAX_SHOWN_LINES:]
            ],
            "lines": lines or await failed_lines(console.code, description, run),
            "others": [other for other in runs if other["kind"] == DURABLE and other["id"] != record.id][
                :MAX_RECENT_RUNS
            ],
        }

    async def retry(request: Request) -> Response:
        run = await get_requested_run(api, request)
        try:
            result = await retry_run(api, request, run)
        except PlatformError as error:
            return await page(request, run, error, "Could not retry the run")
        return redirect_to(f"/console/runs/{result['run_id']}")

    async def cancel(request: Request) -> Response:
        run = await get_requested_run(api, request)
        try:
            await cancel_run(api, run, request.state.holder.name)
        except PlatformError as error:
            return await page(request, run, error, "Could not cancel the run")
        return redirect_to(f"/console/runs/{run.id}")

    async def send_callback(request: Request) -> Response:
        run, fields = await get_requested_run(api, request), await console.form(request)
        step, text = fields.get("step", ""), fields.get("result", "").strip()
        error = text if "is_error" in fields else None
        try:
            await complete_callback(api, run, step, _parse_input(text), error, request.state.holder.name)
        except PlatformError as problem:
            return await page(request, run, problem, "Could not send the response")
        return redirect_to(f"/console/runs/{run.id}")

    return [
        Endpoint("GET", "/console/runs", list_runs),
        Endpoint("GET", LIST_PATH, list_runs),
        Endpoint("POST", f"{RUN_PATH}/cancel", cancel),
        Endpoint("GET", RUN_PATH, show),
        Endpoint("POST", f"{RUN_PATH}/retry", retry),
        Endpoint("POST", f"{RUN_PATH}/answer", send_callback),
    ]


def _parse_query(request: Request, parameters: QueryParams) -> tuple[Query, RunFilter | None]:
    """Return what a list of runs reads. Without a filter, it has no successful invocations.

    Raises PlatformError.
    """
    scope, holder = request.state.scope, request.state.holder
    shared = QueryParams({name: parameters[name] for name in _API_PARAMETERS if name in parameters})
    values = validate_paged(shared, LIST_PARAMETERS, PAGE_SIZE)
    # The same name means different functions in different stages.
    name = function_from_path(request).parser_id if request.path_params else scope and values.get("parser_id")
    query = Query(
        third_party_id=scope.tenant_id if name else scope.as_filter(holder.tenant),
        parser_id=name or "",
        limit=PAGE_SIZE,
        after=values["after"],
    )
    run_filter = RunFilter(
        with_data=holder.sees_data,
        text=values.get("text", ""),
        slowest="slowest" in values,
        states=frozenset(_STATES.get(parse_choice(parameters, "status", _STATES), ())),
        since=parse_since(parameters),
    )
    is_filtered = run_filter != RunFilter(with_data=holder.sees_data)
    return query, run_filter if is_filtered or "all" in values else None


async def _load_list_context(console: Console, request: Request) -> dict[str, Any]:
    """Return the heading for one function's runs, or the choices of the function filter for a stage's."""
    if request.path_params:
        try:
            return await load_heading(console, request)
        except NotFound:  # Runs outlive their function.
            return {"name": str(function_from_path(request)), "found": None, "functions": ()}
    tenant_id = request.state.scope.tenant_id if is_navigation(request) else ""
    names = sorted(await list_function_names(console, tenant_id))
    return {"place": "runs", "name": "", "found": None, "functions": [(name, name) for name in names]}


def _adapt_notes(notes: Iterable[str]) -> list[str]:
    """Return the notes on an event for the page that searches the runs, and has a time filter."""
    return [note.replace(SET_SINCE, "choose a period under Time") for note in notes if note != OLDER_RUNS]


def _parse_input(text: str) -> Any:
    """Parse user input as JSON, or else return it as a string."""
    try:
        return json.loads(text or "null")
    except ValueError:
        return text


def _to_log_lines(lines: Iterable[LogLineJson]) -> list[LogLine]:
    return [
        LogLine(
            at=line["time"][11:19],
            text=line["text"],
            stack=line.get("stack", ""),
            severity=severity_of(line["level"]),
            is_uncertain=line.get("uncertain", False),
        )
        for line in lines
    ]


async def _job_lines(api: RunDependencies, run: Run) -> list[LogLine]:
    """Return the last lines of a Job's log, or an empty list for other runs."""
    lines = await latest_lines(api, run) if run.kind == JOB else []
    return [to_log_line(run.function, line) for line in lines[-_JOB_LINES:]]


async def load_runs(
    api: RunDependencies, request: Request, function: FunctionId
) -> tuple[list[RunJson], str]:
    """Return a function's runs, newest first, or the reason why they are unknown. Never raises."""
    query = Query(third_party_id=function.third_party_id, parser_id=function.parser_id)
    try:
        page = await api.runs.list(query, uses_summary=True)
    except PlatformError as error:
        return [], f"Unavailable: {error.message}"
    return await api.data_access(request).describe_runs(page.runs, MAX_RECENT_RUNS), ""
