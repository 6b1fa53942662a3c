"""Pages that send all failed calls of a function again: how many there are, and what came of them."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.failures import grouped, message_of
from automation.runs.list import MAX_LIMIT, Query
from automation.runs.record import CALL, FAILED, Run, milliseconds
from service.console_pages.function import FUNCTION_PATH
from service.console_pages.responses import Console
from service.errors import StateConflict
from service.rest.authorization import Endpoint
from service.rest.functions import described
from service.rest.parameters import function_of
from service.rest.runs import send_again

PATH: Final = f"{FUNCTION_PATH}/retry"

MOST: Final = 100
"""Failed calls that are sent again at one time."""
SEARCHED: Final = 1000
"""Latest runs among which failed calls are looked for."""
SECONDS: Final = 20.0
"""Time after which no further call begins, as a browser waits for the page."""
AT_ONCE: Final = 4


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


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation

    async def ask(request: Request) -> Response:
        function, like = function_of(request), request.query_params.get("like", "")
        found, looked = await described(function, automation.describe), int(time.time() * 1000)
        calls = await failed_calls(automation, function, looked, like)
        return console.page(
            request,
            "failed_calls_confirmation",
            name=str(function),
            running=found["revision"],
            count=len(calls),
            more=len(calls) == MOST,
            error=message_of(calls[0].as_json()) if like and calls else "",
            fields={"looked": looked, "like": like},
        )

    async def act(request: Request) -> Response:
        function, given = function_of(request), await console.form(request)
        # Calls that have failed since the number was shown are not meant.
        looked = given.get("looked", "")
        before = int(looked) if looked.isdecimal() else 0
        report = await send_all(
            console, request, await failed_calls(automation, function, before, given.get("like", ""))
        )
        return console.page(request, "failed_calls_report", name=str(function), report=report)

    return [
        Endpoint("GET", PATH, ask),
        Endpoint("POST", PATH, act),
    ]


async def failed_calls(
    automation: Automation, function: FunctionId, before: int, like: str = ""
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
    if like:
        groups = grouped(run.as_json() for run in found)
        same = {one["id"] for group in groups for one in group.runs if group.has(like)}
        found = [run for run in found if run.id in same]
    return found[:MOST][::-1]


async def send_all(console: Console, request: Request, runs: Sequence[Run]) -> Report:
    """Send the events of runs again, a few at a time."""
    report, end = Report(), time.monotonic() + SECONDS
    # Runs without an event are looked for among the dead letters, which are open to one reader at a time.
    turns = {True: asyncio.Semaphore(AT_ONCE), False: asyncio.Semaphore(1)}

    async def send(run: Run) -> None:
        async with turns[run.has_event]:
            if report.stopped or time.monotonic() > end:
                report.left += 1
                return
            context = replace(request.state.context, log={})
            try:
                told = await send_again(
                    console.automation, console.cloud_events, console.letters, request, run, context
                )
            except PlatformError as error:
                report.failures.append((run.as_json(), error.message))
                if not isinstance(error, StateConflict):
                    report.stopped = error.message
                return
            report.sent += 1
            if told["status"] == "failed":
                report.failures.append(
                    (run.as_json(), (told["result"].get("error") or {}).get("message", ""))
                )

    await asyncio.gather(*map(send, runs))
    return report
