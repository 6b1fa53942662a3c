"""Decides for each invocation whether the new code responds like the old code.

Recorded responses cannot be used for this, because most contain IDs, times or random values. The old code is
therefore invoked twice, at the same time as the new code. Where the two old responses agree, the new one must
match them. Elsewhere it must be similar (see `variation`). A difference counts only if it occurs in every
attempt. This module has no side effects.
"""

import functools
import json
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from monitor.trial.variation import Variation, canonical_json, is_clock_reading

SAME, FIXED, DIFFERS, FAILS, UNJUDGED = "same", "mended", "differs", "fails", "unjudged"

_MISSING = "(missing)"
_LENGTH, _ITEM = "#", "[]"
"""Path segments for a list's length and for its items."""
_SIGNIFICANT_COUNT = 14
"""Number of occurrences that rules out chance.

The probability that the new code is the outlier of three this many times in a row is one in five million.
"""
MAX_KEPT_CHARACTERS = 24 * 2**20
"""Limit for the parts of responses that differ. With their differences, they take up to ten times as much."""
_MAX_EXAMPLE_LENGTH = 80
_MAX_NAMED_FIELDS = 5

FieldPath = tuple[str, ...]


class Outcome(NamedTuple):
    """The outcome of an invocation: a value or an error."""

    value: Any = None
    error: str = ""
    """The exception type if known, otherwise the error code."""
    message: str = ""
    stack: str = ""
    ms: float = 0.0
    needs: str = ""
    """A resource that the invocation needed but did not have in the replay test. Empty if none is known."""


class Attempt(NamedTuple):
    """One invocation, sent to all three instances at the same time."""

    old: Outcome
    again: Outcome
    new: Outcome

    @property
    def is_identical(self) -> bool:
        """Whether all three outcomes are identical."""
        return self.old[:2] == self.again[:2] == self.new[:2]


class Finding(NamedTuple):
    """The result for one invocation."""

    kind: str
    what: str = ""
    """The fields that differ, or the error. Invocations with the same problem have the same value."""
    example: str = ""
    """The first differing value, together with the old value."""
    stack: str = ""
    is_doubted: bool = False
    """Whether more attempts may show that the difference is random."""


class Comparison:
    """Collects the attempts of invocations. `failed` marks those that originally failed."""

    def __init__(self, failed: Sequence[bool]) -> None:
        self.attempts: list[list[Attempt]] = [[] for _ in failed]
        self._failed = failed
        self._kept_characters = 0
        self._unordered: set[FieldPath] = set()
        self._differences: dict[tuple[int, int], _Differences] = {}
        """Cached differences by invocation index and attempt index."""

    @property
    def is_full(self) -> bool:
        """Whether further attempts might not fit into the memory."""
        return self._kept_characters > MAX_KEPT_CHARACTERS

    def add(self, call: int, attempt: Attempt) -> None:
        """Add an attempt of an invocation."""
        values = _without_common_parts([outcome.value for outcome in attempt])
        attempt = Attempt(*(each._replace(value=value) for each, value in zip(attempt, values, strict=True)))
        self._kept_characters += sum(len(repr(value)) for value in values)
        self.attempts[call].append(attempt)
        if reordered := set(_reordered(attempt.old.value, attempt.again.value)) - self._unordered:
            self._unordered |= reordered
            self._differences.clear()

    def findings(self) -> list[Finding]:
        """Return the result for each invocation, based on all its attempts."""
        values = _ValueComparator([list(self._differences_for(call)) for call in range(len(self.attempts))])
        skipped = "the differences are too large to compare" if self.is_full else "the replay test timed out"
        results = [
            _finding_from_errors(attempts, has_failed=self._failed[index]) or values.finding(index)
            if attempts
            else Finding(UNJUDGED, skipped)
            for index, attempts in enumerate(self.attempts)
        ]
        is_flaky = any(item.old.error != item.again.error for attempts in self.attempts for item in attempts)
        is_certain = not is_flaky and sum(item.kind == FAILS for item in results) >= _SIGNIFICANT_COUNT
        return [item._replace(is_doubted=not is_certain) if item.kind == FAILS else item for item in results]

    def _differences_for(self, call: int) -> Iterator["_Differences"]:
        """Yield the differences for each attempt of an invocation in which no instance failed."""
        for number, attempt in enumerate(self.attempts[call]):
            if (call, number) not in self._differences and not any(outcome.error for outcome in attempt):
                old, *others = (self._sort_unordered(outcome.value) for outcome in attempt)
                baseline, new = (
                    {path: (before, after) for path, before, after in _differences(old, other)}
                    for other in others
                )
                self._differences[call, number] = _Differences(baseline, new)
            if (call, number) in self._differences:
                yield self._differences[call, number]

    def _sort_unordered(self, value: Any, path: FieldPath = ()) -> Any:
        """Return a value in which the lists with a random order are sorted."""
        if not self._unordered or not isinstance(value, dict | list):
            return value
        if isinstance(value, dict):
            return {key: self._sort_unordered(item, (*path, key)) for key, item in value.items()}
        items = [self._sort_unordered(item, (*path, _ITEM)) for item in value]
        return sorted(items, key=canonical_json) if path in self._unordered else items


class _Differences(NamedTuple):
    """The pairs of differing values in one attempt, by path."""

    own: dict[FieldPath, tuple[Any, Any]]
    """Differences between the two responses of the old code."""
    new: dict[FieldPath, tuple[Any, Any]]


def _without_common_parts(values: Sequence[Any]) -> list[Any]:
    """Return the values with None for each member that is the same in all. A response can have megabytes.

    A list that differs stays whole, because its order may be random.
    """
    if all(value == values[0] and repr(value) == repr(values[0]) for value in values[1:]):
        return [None] * len(values)
    if not all(isinstance(value, dict) for value in values):
        return list(values)
    shared = {
        key: _without_common_parts([value[key] for value in values])
        for key in values[0]
        if all(key in value for value in values)
    }
    return [
        {key: shared[key][index] if key in shared else item for key, item in value.items()}
        for index, value in enumerate(values)
    ]


def _finding_from_errors(attempts: Sequence[Attempt], *, has_failed: bool) -> Finding | None:
    """Return the result for an invocation that fails or lacks a resource, otherwise None."""
    old, again, new = attempts[0]
    if old.needs:
        return Finding(UNJUDGED, f"needs {old.needs}")
    if any(attempt.old.error != attempt.again.error for attempt in attempts):
        return Finding(
            UNJUDGED, f"the current code fails intermittently: {old.message or again.message}".strip(": ")
        )
    if old.error and new.needs:
        # Fixed code may now run far enough to need a database. This exception does not apply if the old code
        # succeeded. Otherwise a change could pass an approval gate by making every invocation need an
        # unavailable resource.
        return Finding(UNJUDGED, f"needs {new.needs}")
    if old.error and old.error == new.error:
        return (
            Finding(SAME)
            if has_failed
            else Finding(UNJUDGED, f"fails only in the replay test: {old.message}")
        )
    if new.error:
        return Finding(FAILS, new.message, stack=new.stack)
    return Finding(FIXED, old.error) if old.error else None


class _ValueComparator:
    """Evaluates invocations by the differences in all attempts of all invocations."""

    def __init__(self, attempts: Sequence[Sequence[_Differences]]) -> None:
        self._attempts, all_attempts = attempts, [attempt for group in attempts for attempt in group]
        varied = defaultdict[FieldPath, list[tuple[Any, Any]]](list)
        for path, pair in (item for attempt in all_attempts for item in attempt.own.items()):
            varied[_without_indexes(path)].append(pair)
        self._variations = {path: Variation(pairs) for path, pairs in varied.items()}
        choices = {path for path, variation in self._variations.items() if variation.is_choice}
        known = {(path, canonical_json(value)) for path in choices for pair in varied[path] for value in pair}
        choice_counts = Counter(
            (general, canonical_json(new))
            for attempt in all_attempts
            for path, (_, new) in attempt.new.items()
            if (general := _without_indexes(path)) in choices
        )
        self._new_only_values = {
            value for value, count in choice_counts.items() if count >= _SIGNIFICANT_COUNT
        } - known
        """Values that the new code often returns and the old code never does."""
        first_attempt_counts = Counter(
            path
            for group in attempts
            if group
            for path, pair in group[0].new.items()
            if not is_clock_reading(*pair)
        )
        self._certain_paths = {
            path
            for path, count in first_attempt_counts.items()
            if count >= _SIGNIFICANT_COUNT and _without_indexes(path) not in varied
        }
        """Paths at which only the first attempt counts. Code may treat a repeated event differently."""

    def finding(self, call: int) -> Finding:
        """Return the result for an invocation whose first attempt succeeded."""
        attempts = self._attempts[call]
        certain = {
            path
            for path, (_, new) in attempts[0].new.items()
            if path in self._certain_paths
            or (
                self._new_only_values
                and (_without_indexes(path), canonical_json(new)) in self._new_only_values
            )
        }
        differing = [
            path
            for path in attempts[0].new
            if path in certain or all(self._is_significant(attempt, path) for attempt in attempts)
        ]
        lists = [path[:-1] for path in differing if path[-1] == _LENGTH]
        # If a list's length differs, its items are probably shifted, so only the length is reported.
        reported = [
            path
            for path in differing
            if path[-1] == _LENGTH or not any(path[: len(prefix)] == prefix for prefix in lists)
        ]
        if not reported:
            return Finding(SAME)
        before, after = (
            f"{value} items" if reported[0][-1] == _LENGTH else _format_example(value)
            for value in attempts[0].new[reported[0]]
        )
        fields = ", ".join([*dict.fromkeys(map(_format_path, reported))][:_MAX_NAMED_FIELDS])
        return Finding(
            DIFFERS, fields, f"{after} instead of {before}", is_doubted=not certain.issuperset(reported)
        )

    def _is_significant(self, attempt: _Differences, path: FieldPath) -> bool:
        """Whether an attempt's new value differs by more than the old code's own variation."""
        if path not in attempt.new:
            return False
        return path not in attempt.own or not self._variations[_without_indexes(path)].allows(
            *attempt.new[path]
        )


def _differences(left: Any, right: Any, path: FieldPath = ()) -> Iterator[tuple[FieldPath, Any, Any]]:
    """Yield the differences of two values, ignoring key order and floating-point rounding."""
    if left == right and repr(left) == repr(right):  # Compare the reprs too, because 1 == True in Python.
        return
    if isinstance(left, dict) and isinstance(right, dict):
        for key in left | right:
            yield from _differences(left.get(key, _MISSING), right.get(key, _MISSING), (*path, key))
    elif isinstance(left, list) and isinstance(right, list):
        yield from _differences(len(left), len(right), (*path, _LENGTH))
        for index, pair in enumerate(zip(left, right, strict=False)):
            yield from _differences(*pair, (*path, f"{_ITEM}{index}"))
    elif not _is_close(left, right):
        yield path, left, right


def _is_close(left: Any, right: Any) -> bool:
    """Only two floats may differ in their last digits. An integer is compared exactly."""
    kinds = {type(left), type(right)}
    if kinds == {float}:
        return math.isclose(left, right, rel_tol=1e-12)
    return kinds == {int, float} and left == right


def _reordered(left: Any, right: Any, path: FieldPath = ()) -> Iterator[FieldPath]:
    """Yield the paths of lists that have the same items in a different order."""
    if isinstance(left, dict) and isinstance(right, dict):
        for key in left.keys() & right.keys():
            yield from _reordered(left[key], right[key], (*path, key))
    elif isinstance(left, list) and isinstance(right, list) and left != right:
        if sorted(map(canonical_json, left)) == sorted(map(canonical_json, right)):
            yield path
        for pair in zip(left, right, strict=False):
            yield from _reordered(*pair, (*path, _ITEM))


@functools.cache
def _without_indexes(path: FieldPath) -> FieldPath:
    """Return a path without list indexes."""
    return tuple(_ITEM if part.startswith(_ITEM) else part for part in path)


def _format_path(path: FieldPath) -> str:
    parts = [part for part in _without_indexes(path) if part != _LENGTH]
    return ".".join(parts[parts[0] == "body" :]).replace(f".{_ITEM}", _ITEM) or "the answer"


def _format_example(value: Any) -> str:
    text = value if value == _MISSING else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= _MAX_EXAMPLE_LENGTH else f"{text[:_MAX_EXAMPLE_LENGTH]}…"
