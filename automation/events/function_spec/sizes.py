"""The size limit of a whole spec. It also covers the fields that have no limit of their own."""

from collections.abc import Mapping
from typing import Any, Final

from automation.events.field_readers import Fields, validation_error

MAX_BYTES: Final = 128 * 1024
"""Above what the limits of `env`, `on` and `schedules` allow together. Each retained revision stores it."""


def check_written(fields: Fields) -> None:
    """Raise InvalidEvent if an event's spec is too large, before any of it is parsed. Code does not count."""
    spec, layers = fields.value("spec"), fields.value("layers")
    if isinstance(spec, Mapping):
        check({name: value for name, value in spec.items() if name != "source"})
    if isinstance(layers, Mapping):
        check(layers)


def check(sections: Mapping[str, Any], *, allowed_bytes: int = 0) -> None:
    """Raise InvalidEvent if the sections exceed both the limit and `allowed_bytes`."""
    if (size := measure(sections)) > max(MAX_BYTES, allowed_bytes):
        largest = max(sections, key=lambda name: measure(sections[name]))
        problem = f"the settings have {size} bytes, which exceeds the limit of {MAX_BYTES}"
        raise validation_error([f"spec: {problem}; shorten `{largest[:64]}`, or move data into the code"])


def measure(document: Any) -> int:
    """Return the size of the keys and strings in UTF-8, plus one byte for each value."""
    size, pending = 0, [document]
    while pending:
        value = pending.pop()
        size += 1
        if isinstance(value, str):
            size += len(value.encode(errors="replace"))
        elif isinstance(value, Mapping):
            pending += (*value, *value.values())
        elif isinstance(value, list | tuple):
            pending += value
    return size
