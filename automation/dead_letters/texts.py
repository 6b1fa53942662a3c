"""Dead letters in people's words, for the command line and the console. Pure.

The input are letters as the REST API shows them; an earlier release's have no `call`.
"""

import base64
import json
from collections.abc import Mapping
from typing import Any, Final

from automation.dead_letters import letters
from automation.events.http_binding import is_structured
from automation.functions import texts

Json = Mapping[str, Any]

WORDS: Final[Mapping[str, str]] = {
    letters.SUBSCRIBER_DOWN: "The receiver did not answer",
    letters.TIMEOUT: "The receiver took too long",
    letters.DEPENDENCY: "A service that the receiver needs was unavailable",
    letters.QUEUE_FULL: "The receiver was at its limit",
    letters.CONFLICT: "The receiver was busy with another event",
    letters.SYSTEM: "The receiver failed",
    letters.VALIDATION: "The event was invalid",
    letters.RUNTIME: "The function's code failed",
    letters.DENIED: "The sender lacks a permission",
    letters.NOT_FOUND: "The event's subject did not exist",
    letters.OUTDATED: "The plan was outdated",
    letters.REFUSED: "The receiver refused the event",
    letters.UNKNOWN: "The cause is unknown",
}
"""Text by cause."""


def function_of(letter: Json) -> str:
    """Return the function that a letter's event is for or about; empty: none."""
    if call := letter.get("call"):
        return str(call["function"])
    event_type, subject = letter["type"] or "", letter["subject"] or ""
    return subject if texts.kind(event_type) != event_type and subject.count("/") == 1 else ""


def kind_of(letter: Json) -> str:
    """Return the kind of the event as its sender has sent it."""
    return texts.call_kind((letter.get("call") or letter)["type"] or "an event without a type")


def title_of(letter: Json) -> str:
    """Return what a letter is about: the subject that its sender gave, else the kind of its event."""
    subject = (letter.get("call") or letter)["subject"]
    return str(subject) if subject and subject != function_of(letter) else kind_of(letter)


def run_of(letter: Json) -> str:
    """Return the id that the failed call of a letter has, if one is kept; empty: it is of no call."""
    return str((letter.get("call") or {}).get("run_id", ""))


def error_of(letter: Json) -> str:
    """Return the message in a receiver's answer; empty if it has none, or there was no answer."""
    answer = _parsed(letter.get("error_data") or "")
    error = answer.get("error") if isinstance(answer, dict) else None
    said = error.get("message") if isinstance(error, dict) else error
    return said if isinstance(said, str) else ""


def data_of(letter: Json) -> Any:
    """Return a letter's data as a handler gets it: JSON, or text; None if it has none."""
    if letter.get("data") is None:
        return _decoded(letter.get("data_base64") or "")
    data = _parsed(letter["data"])
    if isinstance(data, dict) and is_structured(letter.get("content_type")):
        return _decoded(data["data_base64"]) if "data_base64" in data else data.get("data")
    return data


def _decoded(encoded: Any) -> Any:
    """Return the JSON or text in base64, or a note if it is neither."""
    try:
        data = base64.b64decode(encoded)
        return _parsed(data.decode())
    except UnicodeDecodeError:
        return f"{texts.counted(len(data), 'byte')} of binary data"
    except (ValueError, TypeError):
        return encoded


def _parsed(text: str) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return text or None
