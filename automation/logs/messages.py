"""What a line of a function's log says to people, for terminal, console and runs alike. Pure."""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.functions import texts

_HANDLED: Final = "the event was handled"
_NOT_HANDLED: Final = "the event was not handled"
"""A runtime's last line for a call has one of these."""
QUIET: Final = ("", "debug", "info")
"""Levels that report no error."""
_SHOWN_APART: Final = frozenset({"timestamp", "level", "message", "stack"})
_OF_RUNTIMES: Final = frozenset(
    {
        "logger",
        "service",
        "third_party_id",
        "parser_id",
        "correlation_id",
        "invocation",
        "cloudevent",
        "trace_id",
        "span_id",
        "trace_flags",
    }
)
"""What the runtimes add to each line; with other loggers, such as winston, these names are its own."""
_PLAIN: Final = re.compile(r"[^\s\"=]+")
_UUID: Final = re.compile(r"([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NAME_CHARACTERS: Final = 60


@dataclass(frozen=True, kw_only=True)
class Message:
    """A line that a function printed, or a message of its logger or its runtime."""

    level: str = ""
    """Empty: the function's code printed the line."""
    text: str
    """The message with its fields: `charging order=17 shop="north gate"`."""
    stack: str = ""
    is_routine: bool = False
    """Whether it only says that the runtime does its work."""
    failed_event: tuple[str, str] | None = None
    """Source and id of the event whose failed call it ends."""

    @property
    def is_error(self) -> bool:
        """Whether it reports an error."""
        return self.level not in QUIET


def read(raw: str) -> Message:
    """Return what a line says. Text that is not a logger's JSON is kept unchanged."""
    try:
        told = json.loads(raw)
        level, message = str(told["level"]), told["message"]
    except (ValueError, KeyError, TypeError):
        return Message(text=raw)
    event = told.get("cloudevent")
    ends_call = isinstance(event, dict) and message in (_HANDLED, _NOT_HANDLED)
    failed = ends_call and message == _NOT_HANDLED
    return Message(
        level=level,
        text=_call(told) if ends_call else " ".join((str(message), *_fields(told))).strip(),
        stack=str(told.get("stack") or "").rstrip(),
        is_routine=level in QUIET and told.get("logger") == "wrapper",
        failed_event=(str(event.get("source", "")), str(event.get("id", ""))) if failed else None,
    )


def _call(told: Mapping[str, Any]) -> str:
    """Return a call in one line: `order.paid 17 was handled in 3 ms`."""
    event, call = told["cloudevent"], told.get("invocation")
    name = str(event.get("subject") or event.get("id") or "")
    if name == f"{told.get('third_party_id')}/{told.get('parser_id')}":  # as calls have it
        name = str(event.get("id") or "")
    name = _UUID.sub(r"\1", name)[:_NAME_CHARACTERS]
    what = f"{texts.call_kind(str(event.get('type') or 'parser.start'))} {name}".strip()
    ms = call.get("duration_ms") if isinstance(call, dict) else None
    took = texts.seconds(ms / 1000) if isinstance(ms, int | float) else ""
    if told["message"] == _HANDLED:
        return f"{what} was handled" + (f" in {took}" if took else "")
    error = str(told.get("error") or "").partition("\n")[0]
    return f"{what} failed" + (f" after {took}" if took else "") + (f": {error}" if error else "")


def _fields(told: Mapping[str, Any]) -> Iterator[str]:
    """Yield a line's fields; an error is left out if the line's stack has it."""
    hidden = _SHOWN_APART | _OF_RUNTIMES if "parser_id" in told else _SHOWN_APART
    for name, value in told.items():
        if name in hidden or (name == "error" and str(value) in str(told.get("stack"))):
            continue
        plain = isinstance(value, str) and _PLAIN.fullmatch(value)
        yield f"{name}={value if plain else json.dumps(value, ensure_ascii=False)}"
