"""Formats dead letters for the CLI and the console.

The input is the JSON of the REST API. Dead letters from an earlier release have no `call`.
"""

import base64
from collections.abc import Mapping
from typing import Any, Final

from automation.dead_letters import causes
from automation.events import untrusted_json
from automation.events.http_binding import is_structured
from automation.functions import texts

WORDS: Final[Mapping[str, str]] = {
    causes.SUBSCRIBER_DOWN: "The subscriber did not respond",
    causes.TIMEOUT: "The subscriber timed out",
    causes.DEPENDENCY: "A dependency of the subscriber was unavailable",
    causes.QUEUE_FULL: "The subscriber was overloaded",
    causes.CONFLICT: "The subscriber was busy with another event",
    causes.SYSTEM: "The subscriber failed",
    causes.VALIDATION: "The event was invalid, or the handler raised a type or value error",
    causes.RUNTIME: "The function's code failed",
    causes.DENIED: "The sender lacks a permission",
    causes.NOT_FOUND: "The event's subject did not exist",
    causes.OUTDATED: "The plan was outdated",
    causes.REFUSED: "The subscriber rejected the event",
    causes.UNKNOWN: "The cause is unknown",
}
"""A description of each cause for users."""

Json = Mapping[str, Any]


def describe_cause(letter: Json) -> str:
    """Return the description of a dead letter's cause. A stopped loop has that of an invalid event."""
    if refusal := letter.get("refused_outcome"):
        response = f"responded with {refusal['status']}" if refusal["status"] else "was not reached"
        return f"The callback's receiver {response}"
    return "A loop of events was stopped" if letter.get("stopped_loop_at") else WORDS.get(letter["cause"], "")


def function_of(letter: Json) -> str:
    """Return the function that a dead letter's event targets or concerns, or an empty string."""
    if call := letter.get("call"):
        return str(call["function"])
    if name := letter.get("stopped_loop_at") or (letter.get("refused_outcome") or {}).get("function"):
        return str(name)
    event_type, subject = letter["type"] or "", letter["subject"] or ""
    return subject if texts.short_event_type(event_type) != event_type and subject.count("/") == 1 else ""


def kind_of(letter: Json) -> str:
    """Return the kind of the event that the sender originally sent."""
    return texts.invocation_kind((letter.get("call") or letter)["type"] or "an event without a type")


def title_of(letter: Json) -> str:
    """Return a dead letter's title: the original subject, or else the kind of its event."""
    subject = (letter.get("call") or letter)["subject"]
    return str(subject) if subject and subject != function_of(letter) else kind_of(letter)


def run_of(letter: Json) -> str:
    """Return the run ID of a dead letter's failed invocation. Empty if it is not an invocation."""
    return str((letter.get("call") or {}).get("run_id", ""))


def error_of(letter: Json) -> str:
    """Return the error message in the receiver's response, or an empty string."""
    response = _parse_json_or_text(letter.get("error_data") or "")
    error = response.get("error") if isinstance(response, dict) else None
    message = error.get("message") if isinstance(error, dict) else error
    return message if isinstance(message, str) else ""


def data_of(letter: Json) -> Any:
    """Return a dead letter's data as a handler receives it: JSON, text or None."""
    if letter.get("data") is None:
        return _decode_base64(letter.get("data_base64") or "")
    data = _parse_json_or_text(letter["data"])
    if isinstance(data, dict) and is_structured(letter.get("content_type")):
        return _decode_base64(data["data_base64"]) if "data_base64" in data else data.get("data")
    return data


def _decode_base64(encoded: Any) -> Any:
    """Decode base64 as JSON or text. Return a short description for binary data."""
    try:
        data = base64.b64decode(encoded)
        return _parse_json_or_text(data.decode())
    except UnicodeDecodeError:
        return f"{texts.pluralize(len(data), 'byte')} of binary data"
    except (ValueError, TypeError):
        return encoded


def _parse_json_or_text(text: str) -> Any:
    return untrusted_json.loads_for_display(text) if text else None
