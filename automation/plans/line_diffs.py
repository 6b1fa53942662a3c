"""Compares texts by line, within a budget. difflib needs up to cubic time, depending on the lines."""

import difflib
from collections.abc import Sequence
from typing import Final

MAX_STEPS: Final = 2_000_000
"""Line comparisons for all files of a change. A few edits of a large file need a small part of them."""


class _BudgetExceeded(Exception):
    pass


class LineDiffs:
    """Compares the files of one change, which share the budget."""

    def __init__(self) -> None:
        self._remaining_steps = MAX_STEPS

    def compare(self, before: Sequence[str], after: Sequence[str]) -> tuple[str, ...] | None:
        """Return the hunks of a unified diff, or None if that would exceed the budget."""
        # No file may use all that remains, so that a generated one does not hide the edits of the next.
        allowed_steps = self._remaining_steps // 2
        matcher = _CountingMatcher(before, after, allowed_steps)
        try:
            matcher.get_matching_blocks()  # `unified_diff` takes no matcher, so this is a trial run.
        except _BudgetExceeded:
            return None
        finally:
            self._remaining_steps -= min(matcher.steps, allowed_steps)
        return tuple(difflib.unified_diff(before, after, lineterm=""))[2:]


class _CountingMatcher(difflib.SequenceMatcher[str]):
    b2j: dict[str, list[int]]
    """The positions of each line in the second text."""

    def __init__(self, before: Sequence[str], after: Sequence[str], allowed_steps: int) -> None:
        super().__init__(None, before, after)
        self._before, self._allowed_steps, self.steps = before, allowed_steps, 0

    def find_longest_match(
        self, alo: int = 0, ahi: int | None = None, blo: int = 0, bhi: int | None = None
    ) -> difflib.Match:
        self.steps += sum(1 + len(self.b2j.get(line, ())) for line in self._before[alo:ahi])
        if self.steps > self._allowed_steps:
            raise _BudgetExceeded
        return super().find_longest_match(alo, ahi, blo, bhi)
