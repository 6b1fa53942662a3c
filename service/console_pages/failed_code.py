"""The code lines where a run failed, or where it waits, with those around them."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from automation.app import Automation
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.failed_calls import frame_of
from service.console_pages.code import Texts

Line = tuple[int, str, bool]
"""A line's number, its text, and whether it is the one that failed."""
_AROUND: Final = 3
"""Lines of code before the one that failed, and after it."""

_KEPT: Final = 256

_lines: dict[tuple[object, ...], Sequence[Line]] = {}
"""The code of a revision never changes, and pages are asked for again every few seconds."""


async def failed_lines(automation: Automation, run: Mapping[str, Any]) -> Sequence[Line]:
    """Return the code around the place where a run failed; empty if it is not known. Raises nothing."""
    frame = frame_of(run)
    return await lines_at(automation, run, {**frame, "revision": run["revision"]}) if frame else ()


async def lines_at(automation: Automation, of: Mapping[str, Any], place: Mapping[str, Any]) -> Sequence[Line]:
    """Return the code around a revision's `file` and `line`, likewise; `of` has the function's ids."""
    what = place["file"], place["line"]
    return await _lines_of(automation, of, place["revision"], what, lambda texts: place)


async def named_lines(automation: Automation, run: Mapping[str, Any], name: str) -> Sequence[Line]:
    """Return the code around the only place that has a step's name in quotes, as `failed_lines` does."""
    return await _lines_of(automation, run, run["revision"], (name,), lambda texts: place_named(texts, name))


async def _lines_of(
    automation: Automation,
    of: Mapping[str, Any],
    revision: int | None,
    what: tuple[object, ...],
    find: Callable[[Mapping[str, str]], Mapping[str, Any] | None],
) -> Sequence[Line]:
    function = FunctionId(of["third_party_id"], of["parser_id"])
    if not revision:
        return ()
    key = function, revision, *what
    if key not in _lines:
        try:
            with await automation.code.open_revision(function, revision) as archive:
                texts = (await asyncio.to_thread(Texts.of, archive)).texts
        except PlatformError:
            return ()
        while len(_lines) >= _KEPT:
            del _lines[next(iter(_lines))]
        place = find(texts)
        _lines[key] = around(texts.get(place["file"], ""), place["line"]) if place else ()
    return _lines[key]


def around(text: str, number: int) -> Sequence[Line]:
    """Return the line with a number and those around it; empty if the text has no such line."""
    lines = text.splitlines()
    if not 0 < number <= len(lines):
        return ()
    first, last = max(1, number - _AROUND), min(len(lines), number + _AROUND)
    while first < number and not lines[first - 1].strip():
        first += 1
    while last > number and not lines[last - 1].strip():
        last -= 1
    return [(at, lines[at - 1], at == number) for at in range(first, last + 1)]


def place_named(texts: Mapping[str, str], name: str) -> Mapping[str, Any] | None:
    """Return the file and line that has a step's name in quotes; None if none or several have."""
    quoted = [mark + name + mark for mark in ("'", '"', "`")]
    found = [
        {"file": file, "line": number}
        for file, text in texts.items()
        for number, line in enumerate(text.splitlines(), 1)
        if any(one in line for one in quoted)
    ]
    return found[0] if name and len(found) == 1 else None
