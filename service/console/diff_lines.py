"""Numbers the lines of a diff for the plan pages."""

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

_HUNK: Final = re.compile(r"@@ -(\d+)(?:,\d+)? \+(\d+)(?:,\d+)? @@")


class CodeLine(NamedTuple):
    """A line of a file's diff."""

    element: str
    """HTML element: `ins`, `del`, or `span` for an unchanged line."""
    number: int | None
    """The line number, which refers to the old file for a deleted line. None marks omitted lines."""
    text: str


def number_lines(lines: Iterable[str]) -> Iterator[CodeLine]:
    """Yield the lines of a unified diff's hunks with their numbers."""
    old = new = 0
    for line in lines:
        if hunk := _HUNK.match(line):
            if old or int(hunk[2]) > 1:
                yield CodeLine("span", None, "")
            old, new = int(hunk[1]), int(hunk[2])
        elif line.startswith("-"):
            yield CodeLine("del", old, line[1:])
            old += 1
        else:
            yield CodeLine("ins" if line.startswith("+") else "span", new, line[1:])
            old, new = old + (not line.startswith("+")), new + 1
