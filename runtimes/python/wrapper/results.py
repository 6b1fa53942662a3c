"""Serializes handler results as JSON, or reports which value is not serializable."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from .call_failures import Outcome, ResultNotJson, result_too_large
from .events import DIRECT_SOURCE, Envelope
from .limits import MAX_RESULT_BYTES

MAX_PATH_CHARACTERS = 200
"""Maximum length of the path to an unserializable value in an error message."""


def to_json(value: Any) -> str:
    """Return a handler's result as JSON. Raises ResultNotJson, which names the invalid value."""
    try:
        return encode_json(value)
    except (TypeError, ValueError, RecursionError) as error:
        raise ResultNotJson(
            f"the handler's result is not JSON-serializable: {error}{invalid_value_path(value)}; return "
            f"dicts with "
            "string keys, lists, strings, finite numbers, booleans and None"
        ) from error


def invalid_value_path(value: Any) -> str:
    """Return the path to the first unserializable value, or "" if it is the top-level value."""
    path = ""
    while len(path) < MAX_PATH_CHARACTERS:
        items: Iterable[tuple[Any, Any]] = value.items() if isinstance(value, Mapping) else ()
        items = enumerate(value) if isinstance(value, list | tuple) else items
        key, value = next(((key, item) for key, item in items if not _is_json(item)), (None, None))
        if key is None:
            break
        path += f"[{key!r}]"
    return path and f" at {path[:MAX_PATH_CHARACTERS]}"


def _is_json(value: Any) -> bool:
    try:
        encode_json(value)
    except (TypeError, ValueError, RecursionError):
        return False
    return True


def _encode_special(value: object) -> object:
    """Encode times (ISO 8601) and UUIDs as all runtimes do. As a string, a Decimal loses no digit."""
    if isinstance(value, Mapping):
        return dict(value)
    kinds = {(base.__module__, base.__name__) for base in type(value).__mro__}
    if kinds & _TIMES:
        return str(value.isoformat())  # type: ignore[attr-defined]
    if kinds & {("uuid", "UUID"), ("decimal", "Decimal")}:
        return str(value)
    if isinstance(value, bytes) and any(name == "HexBytes" for _, name in kinds):
        return f"0x{bytes.hex(value)}"  # Its own `hex` has the prefix only in some versions.
    raise TypeError(f"it contains a {type(value).__qualname__}")


_TIMES = {("datetime", "date"), ("datetime", "time")}
"""Matched by name, because importing these modules would slow a cold start."""

encode_json = json.JSONEncoder(
    allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_encode_special
).encode


def enforce_size_limit(event: Envelope, outcome: Outcome) -> Outcome:
    """Return a failure if the result is too large for the Broker, which would retry the event.

    Direct invocations have no limit.
    """
    text = outcome.result or ""
    if len(text) * 4 <= MAX_RESULT_BYTES or event.source == DIRECT_SOURCE:
        return outcome
    size = len(text.encode("utf-8", "backslashreplace"))
    if size <= MAX_RESULT_BYTES:
        return outcome
    return Outcome(None, result_too_large(size, MAX_RESULT_BYTES), outcome.duration_seconds)
