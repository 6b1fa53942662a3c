"""The endpoint that tells what happened to an event, by the ID that its sender gave it."""

import asyncio
import datetime
import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.runs import DeliveryJson, EventStatusJson, RunJson
from automation.dead_letters.display import run_of
from automation.dead_letters.runs import run_of_letter
from automation.errors import InvalidEvent, PlatformError
from automation.events.function_filter import PARAMETERS, FunctionFilter
from automation.events.model import FunctionId
from automation.functions.texts import pluralize
from automation.logs.event_logs import CorrelatedLines, LogSearch
from automation.logs.lines import SECOND
from automation.runs.event_runs import Delivery, combine, split_log
from automation.runs.record import CALL, JOB, RESENT, RUNNING, SUCCEEDED, Run, line_json
from automation.runs.store import Query
from service.clients.dead_letter_search import search_dead_letters
from service.http.responses import JSONResponse
from service.rest import parameters
from service.rest.logs import DEFAULT_SINCE_SECONDS, SINCE
from service.rest.runs import RunDependencies
from service.routes.routing import Endpoint

_LOG_MARGIN: Final = datetime.timedelta(minutes=10)
"""How far around an event's records the logs are searched, for the functions that have no record."""
_MAX_NAMES: Final = 5
_GAPS: Final = "it may still be waiting for delivery or running, or its record and log may have expired"
_UNKNOWN: Final = f"the platform has no record of this event: {_GAPS}, or no function has received it"


def endpoints(service: RunDependencies) -> list[Endpoint]:
    """Return the endpoints."""

    async def get_event_status(request: Request) -> Response:
        values = parameters.validate(request.query_params, {**PARAMETERS, "since": SINCE})
        if "event_id" not in values:
            raise InvalidEvent("invalid query: event_id: missing")
        functions, since = parameters.select_functions(request, values), int(values.get("since", 0))
        return JSONResponse(await describe_event(service, request, functions, values["event_id"], since))

    return [Endpoint("GET", "/event-status", get_event_status)]


async def describe_event(
    service: RunDependencies, request: Request, functions: FunctionFilter, event_id: str, since: int = 0
) -> EventStatusJson:
    """Return what functions did with an event, redacted as needed for the sender. Raises PlatformError.

    The sender must have access to `functions`. With `since`, the logs of so many seconds are searched.
    """
    access, query = service.data_access(request), Query(**vars(functions))
    stored, invocations, (letters, letter_notes), all_blocked = await asyncio.gather(
        service.runs.find_by_event(query, event_id),
        service.readers.call(service.run_search.find_invocations, query, event_id),
        search_dead_letters(service.letters, request, functions, event_id=event_id),
        service.live_status.find_blocked(),
    )
    others = [*(run_of_letter(letter) for letter in letters if letter.get("call")), *invocations.runs]
    known, now = [*stored.runs, *others], time.time_ns()
    start, end = now - (since or DEFAULT_SINCE_SECONDS) * SECOND, now
    if known and not since:
        start, end = _find_period(known, now)
    search = LogSearch(functions=functions, event_id=event_id, since=start, until=end)
    try:
        log = await access.search_logs(search)
    except PlatformError as error:
        log = CorrelatedLines(steps=(), notes=(f"the logs were not searched: {error.message}; try again",))
    logs = split_log(log.steps, event_id)
    missing = {*logs, *(run.entry.run_id for run in others)} - {run.id for run in stored.runs}
    deliveries = combine([*stored.runs, *await service.runs.find_all(missing), *others], logs)
    described = await access.describe_runs([delivery.run for delivery in deliveries])

    notes = [*stored.notes, *invocations.notes, *letter_notes, *log.notes]
    if log.before:
        notes.append("earlier log lines are omitted; to read them, search the logs for this event's ID")
    if not since and (not deliveries or end < now):
        period = "around the time of its records" if known else "of the last hour"
        notes.append(f"only the logs {period} were searched; to search more, set `since`")
    count = len({delivery.run.function for delivery in deliveries})
    message = f"the event was sent to {pluralize(count, 'function')}; for any other subscriber, {_GAPS}"
    if not deliveries:
        message = "the event is in the dead-letter queue" if letters else _UNKNOWN
    blockers = {
        name: backlog.blocker for name, backlog in sorted(all_blocked.items()) if functions.includes(name)
    }
    waiting = [
        name for name, each in blockers.items() if each and not each.is_gap and each.event_id == event_id
    ]
    if waiting:
        message = f"the event waits for its next attempt, and blocks {_list_names(waiting)}; {message}"
    reached = {delivery.run.function for delivery in deliveries}
    if others_blocked := [name for name in blockers if name not in reached and name not in waiting]:
        notes.append(f"the event may be waiting in the blocked backlog of {_list_names(others_blocked)}")
    return {
        "event_id": event_id,
        "message": message,
        "functions": [_describe(*pair, letters) for pair in zip(deliveries, described, strict=True)],
        "dead_letters": letters,
        "notes": notes,
    }


def _list_names(functions: Sequence[FunctionId]) -> str:
    names, more = ", ".join(each.label for each in functions[:_MAX_NAMES]), len(functions) - _MAX_NAMES
    return f"{names} and {more} more" if more > 0 else names


def _find_period(runs: Sequence[Run], now: int) -> tuple[int, int]:
    """Return the times in nanoseconds between which the runs have probably logged."""
    first, last = min(run.began_at for run in runs), max(run.history[-1].at for run in runs)
    is_open = any(run.state == RUNNING or (run.kind, run.state) == (CALL, RESENT) for run in runs)
    start, end = (int(at.timestamp() * SECOND) for at in (first - _LOG_MARGIN, last + _LOG_MARGIN))
    return start, now if is_open else end


def _describe(delivery: Delivery, run: RunJson, letters: Sequence[Mapping[str, Any]]) -> DeliveryJson:
    key, is_shared = delivery.run.entry.run_id, run["kind"] != JOB
    return {
        "third_party_id": run["third_party_id"],
        "parser_id": run["parser_id"],
        "event": run["event"],
        "state": run["state"],
        "attempts": run["attempts"],
        "revision": run["revision"],
        "ended_at": run["ended_at"],
        "next_try_at": run["next_try_at"],
        "error": run["error"] if run["error"]["message"] and run["state"] != SUCCEEDED else None,
        "run_id": run["id"] if delivery.has_record else None,
        "dead_letter": next((letter["id"] for letter in letters if run_of(letter) == key), None),
        "lines": [line_json(line.at, line.text, is_shared=is_shared) for line in delivery.lines],
    }
