"""Property paths such as `spec.ports[0]["a.b"]` and `data.*`, as in ignoreChanges and replaceOnChanges."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from engine.values.model import Secret

Path = tuple[str | int, ...]
"""Keys of objects as str, indices of lists as int. `*` matches any key or index."""

WILDCARD: Final = "*"
ABSENT: Final = object()
"""Marks a value that does not exist."""

_STEP = re.compile(r'\.?([^.\[\]"]+)|\.?\[(?:"((?:[^"\\]|\\.)*)"|(\d+)|(\*))\]|\.?"((?:[^"\\]|\\.)*)"')


def parse(text: str) -> Path:
    """Split a path. Raises ValueError if it is malformed."""
    steps: list[str | int] = []
    position = 0
    while position < len(text):
        match = _STEP.match(text, position)
        if match is None:
            raise ValueError(f"{text!r} is not a valid property path (at character {position + 1})")
        steps.append(_step(match))
        position = match.end()
    return tuple(steps)


def covers(path: Path, other: Path) -> bool:
    """Return whether `other` equals `path` or is below it."""
    return len(path) <= len(other) and all(
        step in (WILDCARD, other_step) for step, other_step in zip(path, other, strict=False)
    )


def member(container: Any, step: str | int) -> Any:
    """Return the value at one step of a path, or ABSENT."""
    if isinstance(container, Mapping) and isinstance(step, str):
        return container.get(step, ABSENT)
    if isinstance(container, list) and isinstance(step, int) and step < len(container):
        return container[step]
    return ABSENT


def reset(new: dict[str, Any], old: dict[str, Any], paths: Sequence[str]) -> dict[str, Any]:
    """Return `new` with the values of `old` at the paths. Values that `old` lacks there are removed.

    Ignores paths whose parent is missing in `new` or `old`.
    """
    result: Any = new
    for text in paths:
        result = _reset(result, old, parse(text))
    return dict(result)


def _step(match: re.Match[str]) -> str | int:
    bare, quoted, index, wildcard, bare_quoted = match.groups()
    if index is not None:
        return int(index)
    escaped = quoted if quoted is not None else bare_quoted
    if escaped is not None:
        return re.sub(r"\\(.)", r"\1", escaped)
    return wildcard or bare


def _reset(new: Any, old: Any, path: Path) -> Any:
    if not path:
        return old
    if isinstance(new, Secret) or isinstance(old, Secret):
        inside = _reset(_unwrap_once(new), _unwrap_once(old), path)
        return Secret(inside) if isinstance(new, Secret) else inside
    if isinstance(new, dict) and isinstance(old, dict):
        return _reset_object(new, old, path)
    if isinstance(new, list) and isinstance(old, list):
        return _reset_list(new, old, path)
    return new


def _reset_object(new: dict[str, Any], old: dict[str, Any], path: Path) -> dict[str, Any]:
    step, rest = path[0], path[1:]
    result = dict(new)
    for key in dict.fromkeys([*new, *old]) if step == WILDCARD else [str(step)]:
        if not rest:
            result[key] = old.get(key, ABSENT)
        elif key in new and key in old:
            result[key] = _reset(new[key], old[key], rest)
    return {key: value for key, value in result.items() if value is not ABSENT}


def _reset_list(new: list[Any], old: list[Any], path: Path) -> list[Any]:
    step, rest = path[0], path[1:]
    if step == WILDCARD and not rest:
        return list(old)
    result = list(new)
    for index in range(len(new)) if step == WILDCARD else [step]:
        if isinstance(index, int) and index < len(new) and index < len(old):
            result[index] = _reset(new[index], old[index], rest)
    return result


def _unwrap_once(value: Any) -> Any:
    return value.value if isinstance(value, Secret) else value
