"""Source excerpts around the line where a run failed or is waiting."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from automation.api_types.functions import FunctionJson
from automation.api_types.runs import RunJson
from automation.api_types.status import PlaceJson, SourceLineJson
from automation.builds.uploads import CodeArchive
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.failure_groups import frame_of
from automation.functions.remedies import revision_entry
from service.console_pages.code import ArchiveFiles

Line = tuple[int, str, bool]
"""A line's number, its text, and whether it is the one that failed."""
_CONTEXT_LINES: Final = 3
"""Number of lines shown before and after the failed one."""

_CACHE_SIZE: Final = 256

_cache: dict[tuple[object, ...], Sequence[Line]] = {}
"""Excerpts are cached by content hash, because pages reload every few seconds."""


async def failed_lines(code: CodeArchive, description: FunctionJson | None, run: RunJson) -> Sequence[Line]:
    """Return the code around a run's error, or nothing if its location is unknown. Never raises."""
    frame = frame_of(run)
    return (
        await lines_at(
            code, description, {"file": frame["file"], "line": frame["line"], "revision": run["revision"]}
        )
        if frame
        else ()
    )


async def lines_at(
    code: CodeArchive, description: FunctionJson | None, location: PlaceJson
) -> Sequence[Line]:
    """Return the code around a revision's `file` and `line`."""
    cache_key = location["file"], location["line"]
    return await _load_excerpt(code, description, location["revision"], cache_key, lambda texts: location)


async def step_lines(
    code: CodeArchive, description: FunctionJson | None, run: RunJson, name: str
) -> Sequence[Line]:
    """Return the code around the only quoted occurrence of a step's name. Never raises."""
    return await _load_excerpt(
        code, description, run["revision"], (name,), lambda texts: find_step_location(texts, name)
    )


async def _load_excerpt(
    code: CodeArchive,
    description: FunctionJson | None,
    revision: int | None,
    cache_key: tuple[object, ...],
    find: Callable[[Mapping[str, str]], SourceLineJson | None],
) -> Sequence[Line]:
    if not (description and revision and (entry := revision_entry(description, revision))):
        return ()
    function = FunctionId.from_json(description)
    key = function, entry["content_hash"], *cache_key
    if key not in _cache:
        try:
            with await code.open_revision(function, revision) as archive:
                texts = (await asyncio.to_thread(ArchiveFiles.from_archive, archive)).texts
        except PlatformError:
            return ()
        while len(_cache) >= _CACHE_SIZE:
            del _cache[next(iter(_cache))]
        location = find(texts)
        _cache[key] = excerpt(texts.get(location["file"], ""), location["line"]) if location else ()
    return _cache[key]


def excerpt(text: str, number: int) -> Sequence[Line]:
    """Return a line with its context, or nothing if the text has no such line."""
    lines = text.splitlines()
    if not 0 < number <= len(lines):
        return ()
    first, last = max(1, number - _CONTEXT_LINES), min(len(lines), number + _CONTEXT_LINES)
    while first < number and not lines[first - 1].strip():
        first += 1
    while last > number and not lines[last - 1].strip():
        last -= 1
    return [
        (line_number, lines[line_number - 1], line_number == number) for line_number in range(first, last + 1)
    ]


def find_step_location(texts: Mapping[str, str], name: str) -> SourceLineJson | None:
    """Return the file and line of a step's quoted name, or None unless it occurs exactly once."""
    quoted = [quote + name + quote for quote in ("'", '"', "`")]
    matches: list[SourceLineJson] = [
        {"file": file, "line": number}
        for file, text in texts.items()
        for number, line in enumerate(text.splitlines(), 1)
        if any(literal in line for literal in quoted)
    ]
    return matches[0] if name and len(matches) == 1 else None
