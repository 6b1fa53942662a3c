"""Events of runs that are kept as dead letters: no answer of theirs went through this service."""

import json
from itertools import product
from typing import Any, Final
from urllib.parse import urlencode

from starlette.requests import Request

from automation.calls.messages import start_id
from automation.dead_letters.letters import DeadLetterQueue
from automation.errors import DependencyUnavailable, PlatformError
from automation.runs.record import CALL, Run
from service.errors import AccessDenied, StateConflict
from service.rest.dead_letter_forwarding import DeadLetters

_LETTERS: Final = "/api/dlq/letters"


async def letter_of(letters: DeadLetters, request: Request, run: Run) -> dict[str, Any] | None:
    """Return a run's dead letter with its body and its `place`; None if none is known.

    While the queue is read, its messages are hidden from others: not for pages that refresh themselves.
    """
    if run.has_event or run.kind != CALL or run.next_try_at or run.went_well:
        return None
    try:
        letter, place = await _letter(letters, request, run)
        if not letter:
            return None
        target = f"{_LETTERS}/{letter}?place={place}"
        answer = await letters.ask(request, "GET", target, _headers(request), b"")
    except PlatformError:  # a run is worth showing without its data
        return None
    return {**json.loads(answer.body), "place": place} if answer.status == 200 else None


async def replay(letters: DeadLetters, request: Request, run: Run) -> None:
    """Replay the dead letter with a run's event. Raises StateConflict if there is none."""
    letter, place = await _letter(letters, request, run)
    if letter:
        body = json.dumps({"place": place}).encode()
        answer = await letters.ask(request, "POST", f"{_LETTERS}/{letter}/replay", _headers(request), body)
        told = json.loads(answer.body) if answer.status in (200, 403) else {}
        if answer.status == 403:
            raise AccessDenied(told["error"])
        if told.get("replayed"):
            return
        if told:
            raise DependencyUnavailable(told["stopped"] or told["failures"][0]["error"])
    raise StateConflict(
        "the event of this call is not kept: its sender did not call through this service, and it is no dead "
        "letter, or no longer; let its sender send it again"
    )


async def _letter(letters: DeadLetters, request: Request, run: Run) -> tuple[str, str]:
    """Return the id and the queue of the dead letter with a run's event; empty: there is none."""
    event = run.entry.event
    filters = [f"id={start_id(run.function, event.source, event.id)}"]
    if "," not in event.id + event.source:  # it may have reached the function as it was sent
        filters.append(f"id={event.id},source={event.source}")
    for place, wanted in product(DeadLetterQueue, filters) if letters.are_kept else ():
        query = urlencode({"filter": wanted, "count": 1, "place": place})
        answer = await letters.ask(request, "GET", f"{_LETTERS}?{query}", _headers(request), b"")
        if answer.status in (409, 429) or answer.status >= 500:
            raise DependencyUnavailable("the dead letters cannot be looked through now; try again later")
        if answer.status == 200 and (found := json.loads(answer.body).get("letters")):
            return str(found[0]["id"]), place
    return "", ""


def _headers(request: Request) -> dict[str, str]:
    token = {"authorization": request.state.handed_on} if request.state.handed_on else {}
    return {**token, "content-type": "application/json"}
