"""Events of runs that are kept as dead letters: no answer of theirs went through this service."""

import base64
import json
from typing import Any, Final
from urllib.parse import urlencode

from starlette.requests import Request

from automation.calls.messages import start_id
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.http_binding import STRUCTURED
from automation.runs.record import CALL, Run
from service.errors import AccessDenied, StateConflict
from service.rest.dead_letter_forwarding import DeadLetters

_LETTERS: Final = "/api/dlq/letters"


async def data_of(letters: DeadLetters, request: Request, run: Run) -> Any:
    """Return the data of a run's dead letter: JSON, or text; None if it is not known.

    While the queue is read, its messages are hidden from others: not for pages that refresh themselves.
    """
    if run.has_event or run.kind != CALL or run.next_try_at:
        return None
    try:
        letter = await _letter(letters, request, run)
        if not letter:
            return None
        answer = await letters.ask(request, "GET", f"{_LETTERS}/{letter}", _headers(request), b"")
    except PlatformError:  # a run is worth showing without its data
        return None
    return _data(json.loads(answer.body)) if answer.status == 200 else None


async def replay(letters: DeadLetters, request: Request, run: Run) -> None:
    """Replay the dead letter with a run's event. Raises StateConflict if there is none."""
    if letter := await _letter(letters, request, run):
        answer = await letters.ask(request, "POST", f"{_LETTERS}/{letter}/replay", _headers(request), b"")
        if answer.status == 200:
            return
        if answer.status == 403:
            raise AccessDenied(json.loads(answer.body)["error"])
    raise StateConflict(
        "the event of this call is not kept: its sender did not call through this service, and it is no dead "
        "letter, or no longer; let its sender send it again"
    )


async def _letter(letters: DeadLetters, request: Request, run: Run) -> str:
    """Return the id of the dead letter with a run's event; empty: there is none."""
    event = run.entry.event
    for event_id in (event.id, start_id(run.function, event.source, event.id)):
        if not letters.are_kept or "," in event_id:
            continue
        query = urlencode({"filter": f"id={event_id}", "count": 1})
        answer = await letters.ask(request, "GET", f"{_LETTERS}?{query}", _headers(request), b"")
        if answer.status in (409, 429) or answer.status >= 500:
            raise DependencyUnavailable("the dead letters cannot be looked through now; try again later")
        if answer.status == 200 and (found := json.loads(answer.body).get("letters")):
            return str(found[0]["id"])
    return ""


def _headers(request: Request) -> dict[str, str]:
    return {"authorization": request.state.handed_on} if request.state.handed_on else {}


def _data(letter: dict[str, Any]) -> Any:
    """Return a letter's data as a handler gets it."""
    text = letter.get("data")
    if text is None:
        text = base64.b64decode(letter.get("data_base64") or "").decode(errors="replace")
    try:
        data = json.loads(text)
    except ValueError:
        return text or None
    is_event = (letter.get("content_type") or "").lower().startswith(STRUCTURED)
    return data.get("data") if is_event and isinstance(data, dict) else data
