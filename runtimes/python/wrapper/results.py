"""Results of handlers to JSON text, or to an error that names the value that is not JSON. Pure."""

import json
from collections.abc import Iterable
from typing import Any

from .call_failures import Outcome, ResultNotJson, too_long
from .context import Context
from .events import DIRECT_SOURCE

MAX_RESULT_BYTES = 8 * 1024 * 1024 - 16 * 1024
"""The longest result of an event: the Broker takes 8 MiB, including the fields about the call."""

MAX_WAY_CHARACTERS = 200
"""The longest path to a value that is not JSON, in an error."""


def to_json(value: Any) -> str:
    """Return a handler's result as JSON text. Raises ResultNotJson, which says what is not JSON."""
    try:
        return _encode(value)
    except (TypeError, ValueError, RecursionError) as error:
        raise ResultNotJson(
            f"the handler's result is not JSON-serializable: {error}{_place(value)}; return dicts with "
            "string keys, lists, strings, finite numbers, booleans and None"
        ) from error


def _place(value: Any) -> str:
    """Return the path to the first value that JSON cannot hold, empty if it is the whole value."""
    way = ""
    while len(way) < MAX_WAY_CHARACTERS:
        items: Iterable[tuple[Any, Any]] = value.items() if isinstance(value, dict) else ()
        items = enumerate(value) if isinstance(value, list | tuple) else items
        key, value = next(((key, item) for key, item in items if not _is_json(item)), (None, None))
        if key is None:
            break
        way += f"[{key!r}]"
    return way and f" at {way[:MAX_WAY_CHARACTERS]}"


def _is_json(value: Any) -> bool:
    try:
        _encode(value)
    except (TypeError, ValueError, RecursionError):
        return False
    return True


def _text_of(value: object) -> str:
    """Return times (ISO 8601) and UUIDs as the texts that JSON has for them in all languages."""
    kinds = {(each.__module__, each.__name__) for each in type(value).__mro__}
    if kinds & _TIMES:
        return str(value.isoformat())  # type: ignore[attr-defined]
    if ("uuid", "UUID") in kinds:
        return str(value)
    raise TypeError(f"it contains a {type(value).__qualname__}")


_TIMES = {("datetime", "date"), ("datetime", "time")}
"""By their names, because these modules cost a cold start milliseconds."""

_encode = json.JSONEncoder(
    allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_text_of
).encode


def deliverable(context: Context, outcome: Outcome) -> Outcome:
    """Refuse a result that the Broker would refuse, and then ask for again; direct calls have none."""
    text = outcome.result or ""
    if len(text) * 4 <= MAX_RESULT_BYTES or context.event.source == DIRECT_SOURCE:
        return outcome
    size = len(text.encode("utf-8", "backslashreplace"))
    if size <= MAX_RESULT_BYTES:
        return outcome
    return Outcome(None, too_long(size, MAX_RESULT_BYTES), outcome.duration_seconds)
