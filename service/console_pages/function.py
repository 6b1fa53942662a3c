"""The pages of a function, of its replay test and of its builds.

A function's page shows its conditions, invocations, log, and upstream and downstream functions.
"""

import asyncio
import datetime
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson
from automation.errors import PlatformError
from automation.events.configuration_summary import describe_settings
from automation.events.model import FunctionId
from automation.functions import time_texts
from automation.functions.conditions import Reason
from automation.functions.failure_groups import group_failures
from automation.functions.status import status_of
from automation.invocations.event_routes import EventRoute
from automation.invocations.statistics import HOURS
from automation.runs.record import DURABLE, JOB
from automation.runs.start_texts import describe_cold_starts
from automation.secrets.function_secrets import secret_name_of
from service.console.graphs import InvocationChart, Pin, format_count, pins_of
from service.console_pages.function_list import load_day_statistics
from service.console_pages.function_log import RecentLines
from service.console_pages.responses import Console, redirect_to
from service.console_pages.runs import MAX_RECENT_RUNS, load_runs
from service.console_pages.source_excerpts import lines_at
from service.rest.builds import get_requested_build
from service.rest.functions import get_replay_test, load_cold_starts, require_function
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

FUNCTION_PATH: Final = "/console/functions/{third_party_id}/{parser_id}"

MAX_LOG_TEXT: Final = 200
_HOUR: Final = datetime.timedelta(hours=1)

MAX_COUNTED_NEIGHBOURS: Final = 20
"""Maximum number of connected functions whose invocations are counted."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    describe = console.live_status.describe
    logs = RecentLines(console.run_api.function_logs)

    async def function(request: Request) -> Response:
        function_id, text = (
            function_from_path(request),
            request.query_params.get("log", "").strip()[:MAX_LOG_TEXT],
        )
        access, is_day = console.data_access(request), "day" in request.query_params
        description = await access.description(await require_function(function_id, describe))
        status, chart_panel, chain, log, (runs, runs_error), cold_starts = await asyncio.gather(
            access.status(description),
            (day_chart if is_day else hour_chart)(console, function_id, description),
            load_event_chain(console, function_id),
            logs.search(function_id, text, access),
            load_runs(console.run_api, request, function_id),
            load_cold_starts(console, console.run_api.invocation_history, function_id),
        )
        location = status.conditions[0].place if status.conditions else None
        return console.page(
            request,
            "function",
            name=str(function_id),
            found=description,
            looked="looked" in request.query_params,
            calls=chart_panel,
            is_day=is_day,
            cold_starts=describe_cold_starts(cold_starts),
            chain=chain,
            log=log,
            log_text=text,
            failures=group_failures(runs),
            jobs=[run for run in runs if run["kind"] == JOB][:MAX_RECENT_RUNS],
            durable=[run for run in runs if run["kind"] == DURABLE][:MAX_RECENT_RUNS],
            failures_instead=runs_error,
            conditions=status.conditions,
            backlog=status.backlog,
            lines=await lines_at(console.code, description, location) if location else (),
            settings=list(describe_settings(description["configuration"], secret_name_of(function_id))),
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
        return console.page(request, "build", build=record)

    return [
        Endpoint("GET", FUNCTION_PATH, function),
        Endpoint("POST", f"{FUNCTION_PATH}/drift", drift),
        Endpoint("GET", f"{FUNCTION_PATH}/trial", replay_test),
        Endpoint("GET", "/console/builds/{build_id}", build),
    ]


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


async def hour_chart(console: Console, function: FunctionId, description: FunctionJson) -> ChartPanel:
    """Return a function's chart of the last hour, or the reason why there is none. Never raises."""
    try:
        history = await console.require_statistics().of(await console.lookups.resolve(function))
    except PlatformError as error:
        return ChartPanel(instead=f"Unavailable: {error.message}")
    if not any((*history.calls, *history.instances)):
        day, hour_ago = await load_day_statistics(console), datetime.datetime.now(datetime.UTC) - _HOUR
        collection_start = day.since if day and day.since and day.since > hour_ago else None
        message = (
            f"No invocations since metrics collection started at {collection_start:%H:%M} UTC."
            if collection_start
            else "No invocations in the last hour."
        )
        return ChartPanel(instead=message, quiet=True)
    p95_values = [value for value in history.slow if math.isfinite(value)]
    errors = int(_sum(history.errors))
    figures = {
        "Attempts": format_count(_sum(history.calls)),
        "Failed attempts": format_count(errors),
        **({"p95 latency": "about " + time_texts.format_duration(max(p95_values))} if p95_values else {}),
        "Replicas": format_count(history.instances[-1]) if history.instances else "0",
    }
    chart = InvocationChart.of(history.calls, history.errors, _pins(description, _HOUR))
    return ChartPanel(chart=chart, figures=figures, errors=errors)


async def day_chart(console: Console, function: FunctionId, description: FunctionJson) -> ChartPanel:
    """Return a function's chart of the last day, or the reason why there is none. Never raises."""
    try:
        name = (await console.lookups.resolve(function)).name
        hourly = (await console.require_statistics().day()).functions.get(name)
    except PlatformError as error:
        return ChartPanel(instead=f"Unavailable: {error.message}")
    if not (hourly and any(hourly.calls)):
        return ChartPanel(instead="No invocations recorded in the last 24 hours.", quiet=True)
    chart = InvocationChart(
        calls=hourly.calls, errors=hourly.errors, pins=_pins(description, HOURS * _HOUR), is_day=True
    )
    errors = int(_sum(hourly.errors))
    return ChartPanel(
        chart=chart,
        figures={"Attempts": format_count(_sum(hourly.calls)), "Failed attempts": format_count(errors)},
        errors=errors,
    )


def _pins(description: FunctionJson, length: datetime.timedelta) -> Sequence[Pin]:
    revisions = [(revision["revision"], revision["deployed_at"]) for revision in description["revisions"]]
    return pins_of(revisions, datetime.datetime.now(datetime.UTC), length.total_seconds())


def _sum(values: Any) -> float:
    return float(sum(value for value in values if math.isfinite(value)))
