"""The pages of a function, of its replay test and of its builds.

A function's page shows its conditions, invocations, log, and upstream and downstream functions.
"""

import asyncio
import datetime
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson
from automation.builds.entries import SUCCEEDED
from automation.errors import PlatformError
from automation.events.configuration_summary import describe_settings
from automation.events.model import FunctionId
from automation.functions import time_texts
from automation.functions.conditions import Reason
from automation.functions.failure_groups import group_failures, is_inherited, predates_function
from automation.functions.status import deployment_outcome, status_of
from automation.invocations.event_routes import EventRoute
from automation.invocations.statistics import HOURS, History
from automation.runs.record import DURABLE, JOB, Run
from automation.runs.start_texts import describe_cold_starts
from automation.runs.starts import summarize_starts
from automation.secrets.function_secrets import secret_name_of
from service.console.graphs import InvocationChart, Pin, format_count, pins_of
from service.console.schedules import list_schedules
from service.console.scope import Scope
from service.console_pages.function_heading import FUNCTION_PATH, load_heading
from service.console_pages.function_list import load_day_statistics
from service.console_pages.function_log import MAX_CACHED_LINES, MAX_SHOWN_LINES, LogFilter, RecentLines
from service.console_pages.responses import Console, redirect_to
from service.console_pages.runs import MAX_RECENT_RUNS, load_runs
from service.console_pages.source_excerpts import lines_at
from service.rest.builds import get_requested_build
from service.rest.functions import get_replay_test, require_function
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

_HOUR: Final = datetime.timedelta(hours=1)

MAX_COUNTED_NEIGHBOURS: Final = 20
"""Maximum number of connected functions whose invocations are counted."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    describe = console.live_status.describe
    logs = RecentLines(console.run_api.function_logs)

    async def function(request: Request) -> Response:
        function_id, wanted = function_from_path(request), LogFilter.of(request.query_params)
        access, is_day = console.data_access(request), "day" in request.query_params
        heading, invocations = await asyncio.gather(
            load_heading(console, request), _load_invocations(console, function_id)
        )
        description = heading["found"]
        invocations = [run for run in invocations if not predates_function(run.ended_at, description)]
        status, chart_panel, chain, log, (runs, runs_error) = await asyncio.gather(
            access.status(description),
            day_chart(console, function_id, description)
            if is_day
            else hour_chart(console, function_id, description, invocations),
            load_event_chain(console, function_id),
            logs.search(description, wanted, access, MAX_SHOWN_LINES),
            load_runs(console.run_api, request, function_id),
        )
        runs = [run for run in runs if not is_inherited(run, description)]
        cold_starts = summarize_starts((run.entry.revision, run.entry.start) for run in invocations)
        all_runs = [*runs, *(invocation.as_json() for invocation in invocations)]
        configuration = {**description["configuration"], "schedules": []}  # They have their own section.
        location = status.conditions[0].place if status.conditions else None
        return console.page(
            request,
            "function",
            **heading,
            looked="looked" in request.query_params,
            started=request.query_params.get("started"),
            calls=chart_panel,
            is_day=is_day,
            cold_starts=describe_cold_starts(cold_starts),
            chain=chain,
            log=log,
            schedules=list(list_schedules(description, all_runs, datetime.datetime.now(datetime.UTC))),
            failures=group_failures(runs),
            jobs=[run for run in runs if run["kind"] == JOB][:MAX_RECENT_RUNS],
            durable=[run for run in runs if run["kind"] == DURABLE][:MAX_RECENT_RUNS],
            failures_instead=runs_error,
            conditions=status.conditions,
            backlog=status.backlog,
            lines=await lines_at(console.code, description, location) if location else (),
            settings=list(
                describe_settings(
                    configuration, secret_name_of(function_id), is_deployed=bool(description["revisions"])
                )
            ),
        )

    async def function_log(request: Request) -> Response:
        wanted, heading = LogFilter.of(request.query_params), await load_heading(console, request)
        log = await logs.search(heading["found"], wanted, console.data_access(request), MAX_CACHED_LINES)
        return console.page(
            request, "logs", **heading, log=log, given=request.query_params, max_lines=MAX_CACHED_LINES
        )

    async def drift(request: Request) -> Response:
        function_id = function_from_path(request)
        await require_function(function_id, console.check_drift)
        return redirect_to(f"/console/functions/{function_id}?looked")

    async def replay_test(request: Request) -> Response:
        function_id = function_from_path(request)
        description = await require_function(function_id, describe)
        blocked = status_of(description).first(Reason.TRIED)
        return console.page(
            request,
            "trial",
            name=str(function_id),
            replay_test=await get_replay_test(
                console, console.run_api.invocation_history, request, description
            ),
            ways=[remedy for remedy in blocked.remedies if remedy.event] if blocked else [],
        )

    async def build(request: Request) -> Response:
        record = await get_requested_build(console.builds, request, preview=True)
        description = await describe(record.function) if record.status == SUCCEEDED else None
        return console.page(
            request,
            "build",
            scope=Scope(record.third_party_id),
            build=record,
            found=description,
            outcome=description and deployment_outcome(description, None, record.build_id),
        )

    return [
        Endpoint("GET", FUNCTION_PATH, function),
        Endpoint("GET", f"{FUNCTION_PATH}/logs", function_log),
        Endpoint("POST", f"{FUNCTION_PATH}/drift", drift),
        Endpoint("GET", f"{FUNCTION_PATH}/trial", replay_test),
        Endpoint("GET", "/console/builds/{build_id}", build),
    ]


async def _load_invocations(console: Console, function: FunctionId) -> Sequence[Run]:
    """Return a function's invocation history without event data. Empty if it cannot be read."""
    read = partial(console.run_api.invocation_history.read_as_runs, [function], "", with_data=False)
    try:
        return await console.readers.call(read)
    except PlatformError:
        return ()


@dataclass(frozen=True, kw_only=True)
class EventChain:
    """The upstream and downstream functions of a function."""

    before: Sequence[EventRoute]
    after: Sequence[EventRoute]
    calls: Mapping[FunctionId, str]
    """The invocation counts of these functions in the last hour, where known."""


async def load_event_chain(console: Console, function: FunctionId) -> EventChain | None:
    """Return a function's upstream and downstream functions, or None if there are none or on error."""
    try:
        before, after = console.custom_events.connections(function)
    except PlatformError:
        return None
    if not before and not after:
        return None
    neighbours = list(
        dict.fromkeys(neighbour for route in (*before, *after) for neighbour in route.functions)
    )[:MAX_COUNTED_NEIGHBOURS]
    counts = await asyncio.gather(*(_invocation_count(console, neighbour) for neighbour in neighbours))
    return EventChain(before=before, after=after, calls=dict(zip(neighbours, counts, strict=True)))


async def _invocation_count(console: Console, function: FunctionId) -> str:
    try:
        history = await console.require_statistics().of(await console.lookups.resolve(function))
    except PlatformError:
        return ""
    return format_count(_sum(history.calls))


@dataclass(frozen=True, kw_only=True)
class ChartPanel:
    """A chart with key figures, or a placeholder text."""

    chart: InvocationChart | None = None
    figures: Mapping[str, str] | None = None
    errors: int = 0
    """Number of failed invocations."""
    instead: str = ""
    """Placeholder text that explains why there is no chart."""
    quiet: bool = False
    """Whether the chart is missing because there were no invocations."""


async def hour_chart(
    console: Console, function: FunctionId, description: FunctionJson, invocations: Sequence[Run]
) -> ChartPanel:
    """Return a function's chart of the last hour, or the reason why there is none. Never raises."""
    try:
        history = await console.require_statistics().of(await console.lookups.resolve(function))
    except PlatformError as error:
        return ChartPanel(instead=f"Unavailable: {error.message}")
    history = history.omit_before(description["history_since"])
    if not any((*history.calls, *history.instances)):
        day, hour_ago = await load_day_statistics(console), datetime.datetime.now(datetime.UTC) - _HOUR
        collection_start = day.since if day and day.since and day.since > hour_ago else None
        message = (
            f"No invocations since metrics collection started at {collection_start:%H:%M} UTC."
            if collection_start
            else "No invocations in the last hour."
        )
        return ChartPanel(instead=message, quiet=True)
    p95 = _describe_p95(history, invocations)
    errors = int(_sum(history.errors))
    figures = {
        "Invocations": format_count(_sum(history.calls)),
        "Failed": format_count(errors),
        **({"p95 latency": p95} if p95 else {}),
        "Replicas": format_count(history.instances[-1]) if history.instances else "0",
    }
    chart = InvocationChart(calls=history.calls, errors=history.errors, pins=_pins(description, _HOUR))
    return ChartPanel(chart=chart, figures=figures, errors=errors)


def _describe_p95(history: History, invocations: Sequence[Run]) -> str:
    """Return the last hour's p95. It is exact if the history has all invocations, and otherwise estimated.

    An estimate comes from a histogram, and with few invocations it can exceed the slowest of them.
    """
    hour_ago = datetime.datetime.now(datetime.UTC) - _HOUR
    durations = sorted(run.entry.duration_ms or 0 for run in invocations if run.ended_at > hour_ago)
    if durations and len(durations) >= round(_sum(history.calls)):
        return time_texts.format_duration(durations[math.ceil(0.95 * len(durations)) - 1] / 1000)
    estimates = [value for value in history.slow if math.isfinite(value)]
    return f"about {time_texts.format_duration(max(estimates))}" if estimates else ""


async def day_chart(console: Console, function: FunctionId, description: FunctionJson) -> ChartPanel:
    """Return a function's chart of the last day, or the reason why there is none. Never raises."""
    try:
        name = (await console.lookups.resolve(function)).name
        hourly = (await console.require_statistics().day()).select(name, description["history_since"])
    except PlatformError as error:
        return ChartPanel(instead=f"Unavailable: {error.message}")
    if not any(hourly.calls):
        return ChartPanel(instead="No invocations recorded in the last 24 hours.", quiet=True)
    chart = InvocationChart(
        calls=hourly.calls, errors=hourly.errors, pins=_pins(description, HOURS * _HOUR), is_day=True
    )
    errors = int(_sum(hourly.errors))
    return ChartPanel(
        chart=chart,
        figures={"Invocations": format_count(_sum(hourly.calls)), "Failed": format_count(errors)},
        errors=errors,
    )


def _pins(description: FunctionJson, length: datetime.timedelta) -> Sequence[Pin]:
    revisions = [(revision["revision"], revision["deployed_at"]) for revision in description["revisions"]]
    return pins_of(revisions, datetime.datetime.now(datetime.UTC), length.total_seconds())


def _sum(values: Any) -> float:
    return float(sum(value for value in values if math.isfinite(value)))
