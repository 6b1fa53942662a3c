"""Pages of runs: all of a function; one, with what happened in which code; and sending failed ones again."""

import asyncio
import datetime
import json
import math
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.dead_letters import views
from automation.durable.runs import awaited_callback
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.failed_calls import group_failures, location_of, message_of
from automation.functions.texts import with_subject
from automation.logs.lines import NON_ERROR_LEVELS, SECOND
from automation.runs.list import MAX_LIMIT, Query
from automation.runs.record import (
    CALL,
    DURABLE,
    FAILED,
    FAILURE_RESPONSE,
    JOB,
    RUNNING,
    WAITING,
    Run,
    milliseconds,
)
from console.run_steps import Timeline, tree
from service.console_pages import dead_letters
from service.console_pages.failed_code import failed_lines, named_lines
from service.console_pages.function_log import LogLine, line_of
from service.console_pages.responses import Console, is_opened, page_after, redirect_to
from service.data_access import DataAccess
from service.dead_letter_client import letter_of
from service.errors import NotFound, StateConflict
from service.rest.functions import described
from service.rest.parameters import function_of
from service.rest.runs import answer_step, latest_lines, listed, send_again, stop, the_run, whole
from service.routing import Endpoint

LIST_PATH: Final = "/console/functions/{third_party_id}/{parser_id}/runs"
RUN_PATH: Final = "/console/runs/{run_id}"

LISTED: Final = 30
"""Runs on one page."""
SHOWN: Final = 5
"""Runs of a kind on a function's page."""
_JOB_LINES: Final = 20
_FRESH: Final = datetime.timedelta(minutes=2)
_BEFORE: Final = datetime.timedelta(minutes=10)
_AFTER: Final = datetime.timedelta(hours=1)
"""Time around a run in which its event's way is looked for."""

RETRY_PATH: Final = "/console/functions/{third_party_id}/{parser_id}/retry"

MOST: Final = 100
"""Failed calls that are sent again at one time."""
SEARCHED: Final = 1000
"""Latest runs among which failed calls are looked for."""
RETRY_SECONDS: Final = 20.0
"""Time after which no further call begins, as a browser waits for the page."""
AT_ONCE: Final = 4


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation

    async def list_runs(request: Request) -> Response:
        function, given = function_of(request), request.query_params
        wanted = {name: given[name] for name in ("all", "slowest", "text") if given.get(name)}
        after = {"continue": given["continue"]} if given.get("continue") else {}
        asked = QueryParams({**vars(function), **wanted, **after, "limit": LISTED})
        access = DataAccess.of(automation, request)
        page = await listed(automation, asked, with_data=access.sees_data)
        address = request.url.path
        return console.page(
            request,
            "runs",
            name=str(function),
            runs=await access.describe_runs(page.runs),
            wanted=wanted,
            first=after and page_after(address, wanted, ""),
            following=page.after and page_after(address, wanted, page.after),
        )

    async def show(request: Request) -> Response:
        return await page(request, await the_run(automation, request))

    async def page(
        request: Request, found: Run, error: PlatformError | None = None, what: str = ""
    ) -> Response:
        run = await whole(automation, found)
        described = await automation.describe(found.function) or {"revisions": [], "revision": None}
        numbers = [one["revision"] for one in described["revisions"]]
        is_durable = found.kind == DURABLE
        return console.page(
            request,
            "durable_run" if is_durable else "run",
            error,
            problem=error and f"{what}: {error.message}",
            name=str(found.function),
            running=described["revision"],
            revisions=described["revisions"],
            deployed=numbers.index(run["revision"]) if run["revision"] in numbers else None,
            **await (_of_durable(request, found, run) if is_durable else _of_call(request, found, run)),
        )

    async def _of_call(request: Request, found: Run, run: dict[str, Any]) -> dict[str, Any]:
        if run["history"][-1]["what"] == FAILURE_RESPONSE:
            run["state"] = FAILED  # the service knows before the function's log tells
        runs, _ = await runs_of(automation, request, found.function)
        (own,) = group_failures([run], states=(run["state"],))
        fresh = (
            found.state in (WAITING, RUNNING)
            or datetime.datetime.now(datetime.UTC) - found.history[-1].at < _FRESH
        )
        # A page that refreshes itself would hide the letters from others again and again.
        reads = not fresh or "data" in request.query_params
        looks = reads or (is_opened(request) and found.state == FAILED)
        letter = await letter_of(console.letters, request, found) if looks else None
        return {
            "run": with_subject(run, letter),
            "message": message_of(run),
            "went_well": found.succeeded_first_try,
            "reads": reads or letter is not None or found.succeeded_first_try,
            "data": views.data_of(letter) if letter else run["data"],
            "throw_away": letter and dead_letters.address(letter["place"], "purge", letter=letter["id"]),
            "where": location_of(run),
            "same": next((one for one in group_failures(runs) if one.kind == own.kind), own),
            "lines": await failed_lines(automation, run),
            "log": list(map(_line, run["lines"])) or await _job_lines(automation, found),
        }

    async def _of_durable(request: Request, found: Run, run: dict[str, Any]) -> dict[str, Any]:
        runs, _ = await runs_of(automation, request, found.function)
        asked = awaited_callback(run)
        failed = [one for one in run["steps"] if one["state"] == FAILED and one["parent"] is None]
        broke = failed[-1] if failed and run["state"] == FAILED else None
        matters = asked or broke
        lines = await named_lines(automation, run, matters["name"] or "") if matters else ()
        return {
            "run": run,
            "message": message_of(run),
            "steps": tree(run["steps"]),
            "times": Timeline(run, datetime.datetime.now(datetime.UTC)),
            "failed": broke,
            "lines": lines or await failed_lines(automation, run),
            "others": [one for one in runs if one["kind"] == DURABLE and one["id"] != found.id][:SHOWN],
        }

    async def retry(request: Request) -> Response:
        found = await the_run(automation, request)
        try:
            told = await send_again(console, request, found)
        except PlatformError as error:
            return await page(request, found, error, "Could not retry the run")
        return redirect_to(f"/console/runs/{told['run_id']}")

    async def cancel(request: Request) -> Response:
        found = await the_run(automation, request)
        try:
            await stop(automation, found, request.state.holder.name)
        except PlatformError as error:
            return await page(request, found, error, "Could not cancel the run")
        return redirect_to(f"/console/runs/{found.id}")

    async def answer(request: Request) -> Response:
        found, said = await the_run(automation, request), await console.form(request)
        step, text = said.get("step", ""), said.get("result", "").strip()
        error = text if "is_error" in said else None
        try:
            await answer_step(automation, found, step, _value(text), error, request.state.holder.name)
        except PlatformError as problem:
            return await page(request, found, problem, "Could not send the response")
        return redirect_to(f"/console/runs/{found.id}")

    async def way(request: Request) -> Response:
        found = await the_run(automation, request)
        if not found.entry.correlation_id:
            raise NotFound("this run has no correlation ID")
        times = (found.began_at - _BEFORE, found.ended_at + _AFTER)
        since, until = (int(time.timestamp()) * SECOND for time in times)
        access = DataAccess.of(automation, request)
        passed = await access.correlated_lines(found.entry.correlation_id, since, until)
        lines = [line_of(function, line) for function, line in passed.steps]
        hours = math.ceil((datetime.datetime.now(datetime.UTC) - times[0]) / datetime.timedelta(hours=1))
        return console.page(
            request, "event_way", run=found.as_json(), lines=lines, complete=passed.complete, hours=hours
        )

    async def confirm_all(request: Request) -> Response:
        function, like = function_of(request), request.query_params.get("like", "")
        found, looked = await described(function, automation.describe), int(time.time() * 1000)
        calls = await failed_calls(automation, request, function, looked, like)
        return console.page(
            request,
            "failed_calls_confirmation",
            name=str(function),
            running=found["revision"],
            count=len(calls),
            more=len(calls) == MOST,
            message=message_of(calls[0].as_json()) if like and calls else "",
            fields={"looked": looked, "like": like},
        )

    async def retry_all(request: Request) -> Response:
        function, given = function_of(request), await console.form(request)
        # Calls that have failed since the number was shown are not meant.
        looked = given.get("looked", "")
        before = int(looked) if looked.isdecimal() else 0
        report = await send_all(
            console, request, await failed_calls(automation, request, function, before, given.get("like", ""))
        )
        return console.page(request, "failed_calls_report", name=str(function), report=report)

    return [
        Endpoint("GET", f"{RUN_PATH}/way", way),
        Endpoint("GET", LIST_PATH, list_runs),
        Endpoint("POST", f"{RUN_PATH}/cancel", cancel),
        Endpoint("GET", RUN_PATH, show),
        Endpoint("POST", f"{RUN_PATH}/retry", retry),
        Endpoint("POST", f"{RUN_PATH}/answer", answer),
        Endpoint("GET", RETRY_PATH, confirm_all),
        Endpoint("POST", RETRY_PATH, retry_all),
    ]


def _value(text: str) -> Any:
    """Return what somebody typed as JSON, or else as a text."""
    try:
        return json.loads(text or "null")
    except ValueError:
        return text


def _line(line: dict[str, Any]) -> LogLine:
    return LogLine(at=line["time"][11:19], text=line["text"], failed=line["level"] not in NON_ERROR_LEVELS)


async def _job_lines(automation: Automation, run: Run) -> list[LogLine]:
    """Return the last lines of a Job's log; none for other runs."""
    lines = await latest_lines(automation, run) if run.kind == JOB else []
    return [line_of(run.function, line) for line in lines[-_JOB_LINES:]]


async def runs_of(
    automation: Automation, request: Request, function: FunctionId
) -> tuple[list[dict[str, Any]], str]:
    """Return a function's runs, the latest first, or the reason why they are not known. Raises nothing."""
    query = Query(third_party_id=function.third_party_id, parser_id=function.parser_id)
    try:
        page = await automation.runs.list(query)
    except PlatformError as error:
        return [], f"Unavailable: {error.message}"
    return await DataAccess.of(automation, request).describe_runs(page.runs, SHOWN), ""


@dataclass
class Report:
    """What came of failed calls that were sent again."""

    sent: int = 0
    failures: list[tuple[Mapping[str, Any], str]] = field(default_factory=list)
    """Those that failed again or could not be sent, with the error."""
    left: int = 0
    """Those that were not tried."""
    stopped: str = ""
    """Why not, if it was not for want of time."""


async def failed_calls(
    automation: Automation, request: Request, function: FunctionId, before: int, like: str = ""
) -> Sequence[Run]:
    """Return a function's latest failed calls until a time in milliseconds, the oldest first.

    Jobs take long, and a durable run that is repeated still has failed: neither is among them. `like` is the
    id of a run: then only those with its error are returned.
    """
    query = Query(third_party_id=function.third_party_id, parser_id=function.parser_id, limit=MAX_LIMIT)
    found = list[Run]()
    for _ in range(SEARCHED // MAX_LIMIT):
        page = await automation.runs.list(query)
        found += [
            run
            for run in page.runs
            if (run.kind, run.state) == (CALL, FAILED) and milliseconds(run.ended_at) <= before
        ]
        if len(found) >= MOST or not page.after:
            break
        query = replace(query, after=page.after)
    found = await DataAccess.of(automation, request).runs(found)
    if like:
        groups = group_failures(run.as_json() for run in found)
        same = {one["id"] for group in groups for one in group.runs if group.has(like)}
        found = [run for run in found if run.id in same]
    return found[:MOST][::-1]


async def send_all(console: Console, request: Request, runs: Sequence[Run]) -> Report:
    """Send the events of runs again, a few at a time."""
    report, end = Report(), time.monotonic() + RETRY_SECONDS
    # Runs without an event are looked for among the dead letters, which are open to one reader at a time.
    turns = {True: asyncio.Semaphore(AT_ONCE), False: asyncio.Semaphore(1)}

    async def send(run: Run) -> None:
        async with turns[run.has_event]:
            if report.stopped or time.monotonic() > end:
                report.left += 1
                return
            context = replace(request.state.context, log={})
            try:
                told = await send_again(console, request, run, context)
            except PlatformError as error:
                report.failures.append((run.as_json(), error.message))
                if not isinstance(error, StateConflict):
                    report.stopped = error.message
                return
            report.sent += 1
            if told["status"] == "failed":
                message = (told["result"].get("error") or {}).get("message", "")
                report.failures.append((run.as_json(), message))

    await asyncio.gather(*map(send, runs))
    return report
