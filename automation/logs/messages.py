"""What a line of a function's log says to people, for terminal, console and runs alike. Pure."""

import contextlib
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.functions import texts

_HANDLED: Final = "the event was handled"
_NOT_HANDLED: Final = "the event was not handled"
"""A runtime's last line for a call has one of these."""
_OF_A_RUNTIME: Final = '{"timestamp":'
"""How all lines of the runtimes begin."""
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
_PATH_CHARACTERS: Final = 200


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


def parts_of(raw: str) -> tuple[str, Mapping[str, Any] | None]:
    """Return what was printed in a line, and the JSON object after that; None: it has none.

    Code that prints without a line end, as progress bars do, has the runtime's next line follow in the same.
    """
    for start in dict.fromkeys((0, raw.rfind(_OF_A_RUNTIME))):
        if start >= 0 and raw.startswith("{", start):
            with contextlib.suppress(ValueError, RecursionError):
                return raw[:start], json.loads(raw[start:])
    return raw, None


def read(raw: str) -> Message:
    """Return what a line says. Text that is not a logger's JSON is kept unchanged."""
    printed, told = parts_of(raw)
    if told is None or not {"level", "message"} <= told.keys():
        return Message(text=raw)
    level, message = str(told["level"]), told["message"]
    event: Any = told.get("cloudevent")
    ends_call = isinstance(event, dict) and message in (_HANDLED, _NOT_HANDLED)
    failed = ends_call and message == _NOT_HANDLED
    said = [_call(told)] if ends_call else [str(message), *_fields(told)]
    return Message(
        level=level,
        text=" ".join((printed, *said)).strip(),
        stack=str(told.get("stack") or "").rstrip(),
        is_routine=level in QUIET and told.get("logger") == "wrapper" and not printed,
        failed_event=(str(event.get("source", "")), str(event.get("id", ""))) if failed else None,
    )


def request_of(told: Mapping[str, Any]) -> str:
    """Return method and path in the last line of a request of the web; empty for other calls."""
    http = told.get("http")
    return f"{http.get('method')} {http.get('path')}"[:_PATH_CHARACTERS] if isinstance(http, dict) else ""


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
    done = "was handled"
    if request := request_of(told):
        what, done = request, f"was answered with {told['http'].get('status')}"
    if told["message"] == _HANDLED:
        return f"{what} {done}" + (f" in {took}" if took else "")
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
