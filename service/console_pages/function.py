"""The page of a function, with what is wrong, calls, log and neighbours; those of its trial and builds."""

import asyncio
import datetime
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.calls.statistics import HOURS
from automation.calls.subscribers import EventRoute
from automation.errors import PlatformError
from automation.events.configuration import describe_settings
from automation.events.model import FunctionId
from automation.functions import texts
from automation.functions.failed_calls import group_failures
from automation.functions.status import Reason, status_of
from automation.runs.record import DURABLE, JOB
from console.graphs import InvocationChart, Pin, format_count, pins_of
from service.console_pages.failed_code import lines_at
from service.console_pages.function_log import RecentLines
from service.console_pages.functions import day_of
from service.console_pages.responses import Console, redirect_to
from service.console_pages.runs import SHOWN, runs_of
from service.data_access import DataAccess
from service.rest.builds import the_build
from service.rest.functions import described, trial_of
from service.rest.parameters import function_of
from service.routing import Endpoint

FUNCTION_PATH: Final = "/console/functions/{third_party_id}/{parser_id}"

MAX_LOG_TEXT: Final = 200
_HOUR: Final = datetime.timedelta(hours=1)

COUNTED: Final = 20
"""Neighbours whose calls are counted; others have no figure."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation
    logs = RecentLines(automation)

    async def function(request: Request) -> Response:
        asked, text = function_of(request), request.query_params.get("log", "").strip()[:MAX_LOG_TEXT]
        access, is_day = DataAccess.of(automation, request), "day" in request.query_params
        found = await access.description(await described(asked, automation.describe))
        status, calls, chain, log, (runs, instead) = await asyncio.gather(
            access.status(found),
            (drawn_day if is_day else drawn)(automation, asked, found),
            chain_of(automation, asked),
            logs.of(asked, text, access),
            runs_of(automation, request, asked),
        )
        place = status.conditions[0].place if status.conditions else None
        return console.page(
            request,
            "function",
            name=str(asked),
            found=found,
            others=_others(found["revisions"]),
            looked="looked" in request.query_params,
            calls=calls,
            is_day=is_day,
            chain=chain,
            log=log,
            log_text=text,
            failures=group_failures(runs),
            jobs=[run for run in runs if run["kind"] == JOB][:SHOWN],
            durable=[run for run in runs if run["kind"] == DURABLE][:SHOWN],
            failures_instead=instead,
            conditions=status.conditions,
            lines=await lines_at(automation, found, place) if place else (),
            settings=list(describe_settings(found["configuration"])),
        )

    async def drift(request: Request) -> Response:
        asked = function_of(request)
        await described(asked, automation.check_drift)
        return redirect_to(f"/console/functions/{asked}?looked")

    async def trial(request: Request) -> Response:
        asked = function_of(request)
        found = await described(asked, automation.describe)
        waits = status_of(found).first(Reason.TRIED)
        return console.page(
            request,
            "trial",
            name=str(asked),
            trial=await trial_of(automation, request, found),
            ways=[one for one in waits.remedies if one.event] if waits else [],
        )

    async def build(request: Request) -> Response:
        found = await the_build(automation, request, preview=True)
        return console.page(request, "build", build=found)

    return [
        Endpoint("GET", FUNCTION_PATH, function),
        Endpoint("POST", f"{FUNCTION_PATH}/drift", drift),
        Endpoint("GET", f"{FUNCTION_PATH}/trial", trial),
        Endpoint("GET", "/console/builds/{build_id}", build),
    ]


def _others(revisions: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the revisions that are not what runs now under another number."""

    def original(revision: Mapping[str, Any]) -> int:
        return int(revision["restored"] or revision["revision"])

    return [one for one in revisions if original(one) != original(revisions[0])]


@dataclass(frozen=True, kw_only=True)
class Chain:
    """A function between its neighbours."""

    before: Sequence[EventRoute]
    after: Sequence[EventRoute]
    calls: Mapping[FunctionId, str]
    """Calls of neighbours in the last hour, as far as they are known."""


async def chain_of(automation: Automation, function: FunctionId) -> Chain | None:
    """Return a function's neighbours; None if it says nothing of events, or that is not known."""
    try:
        before, after = automation.foreign_events.connections(function)
    except PlatformError:
        return None
    if not before and not after:
        return None
    others = list(dict.fromkeys(one for way in (*before, *after) for one in way.functions))[:COUNTED]
    counts = await asyncio.gather(*(_calls(automation, one) for one in others))
    return Chain(before=before, after=after, calls=dict(zip(others, counts, strict=True)))


async def _calls(automation: Automation, function: FunctionId) -> str:
    try:
        history = await automation.calls.of(function)
    except PlatformError:
        return ""
    return format_count(_sum(history.calls))


@dataclass(frozen=True, kw_only=True)
class Drawn:
    """A chart with figures, or the text in their place."""

    chart: InvocationChart | None = None
    figures: Mapping[str, str] | None = None
    errors: int = 0
    """Failed calls."""
    instead: str = ""
    """The reason why there is no chart."""
    quiet: bool = False
    """Whether the reason is that there were no calls."""


async def drawn(automation: Automation, function: FunctionId, found: Mapping[str, Any]) -> Drawn:
    """Return a function's chart, or the reason why there is none. Raises nothing, for the page's sake."""
    try:
        history = await automation.calls.of(function)
    except PlatformError as error:
        return Drawn(instead=f"Unavailable: {error.message}")
    if not any((*history.calls, *history.instances)):
        day, hour_ago = await day_of(automation), datetime.datetime.now(datetime.UTC) - _HOUR
        began = day.since if day and day.since and day.since > hour_ago else None
        told = (
            f"No invocations since metrics collection started at {began:%H:%M} UTC."
            if began
            else "No invocations in the last hour."
        )
        return Drawn(instead=told, quiet=True)
    slow = [value for value in history.slow if math.isfinite(value)]
    errors = int(_sum(history.errors))
    figures = {
        "Invocations": format_count(_sum(history.calls)),
        "Failed": format_count(errors),
        **({"p95 latency": "about " + texts.format_duration(max(slow))} if slow else {}),
        "Replicas": format_count(history.instances[-1]) if history.instances else "0",
    }
    chart = InvocationChart.of(history.calls, history.errors, _pins(found, _HOUR))
    return Drawn(chart=chart, figures=figures, errors=errors)


async def drawn_day(automation: Automation, function: FunctionId, found: Mapping[str, Any]) -> Drawn:
    """Return the chart of the last day, likewise."""
    try:
        own = (await automation.calls.day()).functions.get(function.name)
    except PlatformError as error:
        return Drawn(instead=f"Unavailable: {error.message}")
    if not (own and any(own.calls)):
        return Drawn(instead="No invocations recorded in the last 24 hours.", quiet=True)
    chart = InvocationChart(calls=own.calls, errors=own.errors, pins=_pins(found, HOURS * _HOUR), is_day=True)
    errors = int(_sum(own.errors))
    return Drawn(
        chart=chart,
        figures={"Invocations": format_count(_sum(own.calls)), "Failed": format_count(errors)},
        errors=errors,
    )


def _pins(found: Mapping[str, Any], length: datetime.timedelta) -> Sequence[Pin]:
    revisions = [(one["revision"], one["deployed_at"]) for one in found["revisions"]]
    return pins_of(revisions, datetime.datetime.now(datetime.UTC), length.total_seconds())


def _sum(values: Any) -> float:
    return float(sum(value for value in values if math.isfinite(value)))
