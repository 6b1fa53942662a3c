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
from automation.functions.backlog import Backlog
from automation.functions.texts import abbreviate, pluralize
from automation.functions.waiting_outcomes import WaitingOutcomes
from automation.logs.event_logs import CorrelatedLines, LogSearch
from automation.logs.lines import SECOND
from automation.runs.event_runs import Delivery, combine, split_log
from automation.runs.record import CALL, FAILED, HELD, JOB, RESENT, RUNNING, SUCCEEDED, Run, line_json
from automation.runs.store import Query
from automation.tenants.held_event_search import HeldRuns
from components.naming import stages
from service.clients.dead_letter_search import search_dead_letters
from service.http.responses import JSONResponse
from service.rest import parameters
from service.rest.logs import DEFAULT_SINCE_SECONDS, SINCE
from service.rest.runs import RunDependencies
from service.routes.routing import Endpoint

SET_SINCE: Final = "set `since`"
"""The advice in a note that each client puts in its own terms."""
_LOG_MARGIN: Final = datetime.timedelta(minutes=10)
"""How far around an event's records the logs are searched, for the functions that have no record."""
_MAX_NAMES: Final = 5
_GAPS: Final = "it may still be waiting for delivery or running, or its record and log may have expired"
_UNKNOWN: Final = f"the platform has no record of this event: {_GAPS}, or no function has received it"
_NO_ROOM: Final = "too many outcomes wait for the receiver of callbacks"
_UNDELIVERED: Final = "its outcome may not have arrived, because callbacks of this tenant are failing"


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
    stored, invocations, (letters, letter_notes), all_blocked, outcomes = await asyncio.gather(
        service.runs.find_by_event(query, event_id),
        service.readers.call(service.run_search.find_invocations, query, event_id),
        search_dead_letters(service.letters, request, functions, event_id=event_id),
        service.live_status.find_blocked(),
        service.backlogs.observe_outcomes(),
    )
    notes = [*stored.notes, *invocations.notes, *letter_notes]
    others = [*(run_of_letter(letter) for letter in letters if letter.get("call")), *invocations.runs]
    known, now = [*stored.runs, *others], time.time_ns()
    start, end = now - (since or DEFAULT_SINCE_SECONDS) * SECOND, now
    if known and not since:
        start, end = _find_period(known, now)
    first_at = datetime.datetime.fromtimestamp(start / SECOND, datetime.UTC)
    try:
        held = await service.readers.call(service.held_search.find, functions, event_id, first_at)
    except PlatformError as error:
        held = HeldRuns()
        notes.append(f"the held events were not searched: {error.message}; try again")
    search = LogSearch(functions=functions, event_id=event_id, since=start, until=end)
    try:
        log = await access.search_logs(search)
    except PlatformError as error:
        log = CorrelatedLines(steps=(), notes=(f"the logs were not searched: {error.message}; try again",))
    logs = split_log(log.steps, event_id)
    missing = {*logs, *(run.entry.run_id for run in (*others, *held.runs))} - {run.id for run in stored.runs}
    deliveries = combine([*stored.runs, *await service.runs.find_all(missing), *others], logs, held.runs)
    described = await access.describe_runs([delivery.run for delivery in deliveries])

    notes += log.notes
    if log.before:
        notes.append("earlier log lines are omitted; to read them, search the logs for this event's ID")
    if not since and (not deliveries or end < now):
        period = "around the time of its records" if known else "of the last hour"
        notes.append(f"only the logs {period} were searched; to search more, {SET_SINCE}")
    reached = {delivery.run.function for delivery in deliveries}
    blocked = {name: backlog for name, backlog in sorted(all_blocked.items()) if functions.includes(name)}
    waiting = [name for name, backlog in blocked.items() if _is_blocked_by(backlog, event_id)]
    for place, candidates in (
        ("in the blocked backlog", [name for name in blocked if name not in waiting]),
        ("in the suspended, ordered backlog", service.live_status.suspended_ordered),
        ("among the unsearched held events", held.unsearched),
    ):
        if unreached := [name for name in candidates if functions.includes(name) and name not in reached]:
            notes.append(f"the event may be waiting {place} of {_list_names(unreached)}")
    if tenants := _find_stopped_tenants(functions, outcomes) - {function.owner for function in reached}:
        notes.append(f"the event may be waiting for {abbreviate(sorted(tenants), _MAX_NAMES)}: {_NO_ROOM}")
    return {
        "event_id": event_id,
        "message": _summarize(deliveries, waiting, has_letters=bool(letters)),
        "functions": [
            _describe(delivery, run, letters, _explain(service, delivery.run, outcomes))
            for delivery, run in zip(deliveries, described, strict=True)
        ],
        "dead_letters": letters,
        "notes": notes,
    }


def _summarize(deliveries: Sequence[Delivery], blocked: Sequence[FunctionId], *, has_letters: bool) -> str:
    message = "the event is in the dead-letter queue" if has_letters else _UNKNOWN
    if deliveries:
        message = (
            f"the event was sent to {pluralize(len({each.run.function for each in deliveries}), 'function')}"
        )
        if held := [each.run.function for each in deliveries if each.run.state == HELD]:
            message += f", and is held for {_list_names(held)}"
        message += f"; for any other subscriber, {_GAPS}"
    if blocked:
        return f"the event waits for its next attempt, and blocks {_list_names(blocked)}; {message}"
    return message


def _explain(service: RunDependencies, run: Run, outcomes: WaitingOutcomes) -> str | None:
    """Return why an event is held, or why its sender may not know that it has ended."""
    tenant = run.function.owner
    if run.state == HELD:
        resumed = "it is being released" if outcomes.room.may_run(tenant) else _NO_ROOM
        return service.live_status.explain_suspension(run.function) or resumed
    has_waiting = tenant in outcomes.by_tenant and outcomes.by_tenant[tenant].count
    return _UNDELIVERED if has_waiting and run.state in (SUCCEEDED, FAILED) else None


def _is_blocked_by(backlog: Backlog, event_id: str) -> bool:
    return bool(backlog.blocker and not backlog.blocker.is_gap and backlog.blocker.event_id == event_id)


def _find_stopped_tenants(functions: FunctionFilter, outcomes: WaitingOutcomes) -> set[str]:
    """Return the selected tenants whose events do not run, because they have no room for outcomes."""
    owner = stages.owner_of(functions.third_party_id)
    return {
        name
        for name in ([owner] if owner else outcomes.by_tenant)
        if name and not outcomes.room.may_run(name)
    }


def _list_names(functions: Sequence[FunctionId]) -> str:
    return abbreviate([each.label for each in functions], _MAX_NAMES)


def _find_period(runs: Sequence[Run], now: int) -> tuple[int, int]:
    """Return the times in nanoseconds between which the runs have probably logged."""
    first, last = min(run.began_at for run in runs), max(run.history[-1].at for run in runs)
    is_open = any(run.state == RUNNING or (run.kind, run.state) == (CALL, RESENT) for run in runs)
    start, end = (int(at.timestamp() * SECOND) for at in (first - _LOG_MARGIN, last + _LOG_MARGIN))
    return start, now if is_open else end


def _describe(
    delivery: Delivery, run: RunJson, letters: Sequence[Mapping[str, Any]], note: str | None
) -> DeliveryJson:
    key, is_shared = delivery.run.entry.run_id, run["kind"] != JOB
    return {
        "third_party_id": run["third_party_id"],
        "parser_id": run["parser_id"],
        "event": run["event"],
        "state": run["state"],
        "attempts": run["attempts"],
        "revision": run["revision"],
        "ended_at": run["updated_at"],
        "next_try_at": run["next_try_at"],
        "error": run["error"] if run["error"]["message"] and run["state"] != SUCCEEDED else None,
        "run_id": run["id"] if delivery.has_record else None,
        "dead_letter": next((letter["id"] for letter in letters if run_of(letter) == key), None),
        "note": note,
        "lines": [line_json(line.at, line.text, is_shared=is_shared) for line in delivery.lines],
    }
