"""Models how the old code's values vary at one path, and tests new values against the model.

The model is learned from pairs of simultaneous responses of the old code to the same event. A pattern is used
only after enough observations, because a false positive is worse than missing a subtle change. This module
has no side effects.
"""

import datetime
import functools
import json
import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, TypeGuard

CLOCK_TOLERANCE_SECONDS = 30.0
"""Maximum difference between two simultaneous clock readings."""
_TOLERANCE_FACTOR = 3
"""A new number may deviate by this multiple of the old code's own spread."""
_MIN_WORD_SAMPLES = 12
"""Number of distinct words required before their length, case and first character are checked."""
_TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?(?:Z|[+-]\d\d:?\d\d)?")
_SORTED = json.JSONEncoder(sort_keys=True)
_WORD = re.compile(rf"{_TIME.pattern}|[A-Za-z0-9]+|.", re.DOTALL)


class Variation:
    """The variation at one path. `pairs` are the old code's differing values at that path."""

    def __init__(self, pairs: Sequence[tuple[Any, Any]]) -> None:
        self._types = {_type(value) for pair in pairs for value in pair}
        steps = [left - right for left, right in pairs if _is_number(left) and _is_number(right)]
        self._steps = min(steps, default=0), max(steps, default=0)
        texts = [
            tuple(map(_WORD.findall, pair)) for pair in pairs if all(isinstance(value, str) for value in pair)
        ]
        self._is_free_form = any(len(left) != len(right) for left, right in texts)
        lengths = [len(value) for pair in pairs for value in pair if isinstance(value, str)]
        self._lengths = min(lengths, default=0), max(lengths, default=0)
        seen = defaultdict[tuple[int, int], set[str]](set)
        self._seconds = CLOCK_TOLERANCE_SECONDS
        for left, right in (pair for pair in texts if len(pair[0]) == len(pair[1])):
            for index, word_pair in enumerate(zip(left, right, strict=True)):
                if word_pair[0] != word_pair[1]:
                    seen[len(left), index].update(word_pair)
                    self._seconds = max(
                        self._seconds, _TOLERANCE_FACTOR * (_seconds_between(*word_pair) or 0)
                    )
        self._words = {position: _word_predicate(words) for position, words in seen.items()}
        """Predicates for the words that varied, by the string's word count and the word's position."""
        first_values, second_values = (
            {canonical_json(value) for value in side} for side in zip(*pairs, strict=True)
        )
        self.is_choice = 2 * len(first_values & second_values) >= len(second_values)
        """Whether both processes choose from the same small set of values."""

    def allows(self, old: Any, new: Any) -> bool:
        """Whether the old code could have returned `new` instead of `old`."""
        if _type(new) not in self._types:
            return False
        if _is_number(old) and _is_number(new):
            return self._allows_number(old, new)
        return self._allows_text(old, new) if isinstance(old, str) and isinstance(new, str) else True

    def _allows_number(self, old: float, new: float) -> bool:
        step = max(map(abs, self._steps))
        if abs(new - old) <= _TOLERANCE_FACTOR * step or is_clock_reading(old, new):
            return True
        # One process may always have the higher value, as with a PID or uptime. In that case, only a change
        # to a nearly constant number is significant.
        is_random = self._steps[0] < 0 < self._steps[1]
        return not (is_random or _epoch_unit(old) or (1000 * step < abs(old) < 10 * abs(new - old)))

    def _allows_text(self, old: str, new: str) -> bool:
        before, after = _WORD.findall(old), _WORD.findall(new)
        if self._is_free_form:  # For example base64, or random sentences.
            return self._lengths[0] // 2 <= len(new) <= 2 * self._lengths[1]
        return len(before) == len(after) and all(
            old_word == new_word or self._allows_word(old_word, new_word, (len(before), index))
            for index, (old_word, new_word) in enumerate(zip(before, after, strict=True))
        )

    def _allows_word(self, old: str, new: str, position: tuple[int, int]) -> bool:
        if _TIME.fullmatch(old):
            seconds = _seconds_between(old, new)
            return seconds is not None and seconds <= self._seconds
        return position in self._words and self._words[position](new)


def _word_predicate(seen: set[str]) -> Callable[[str], bool]:
    """Return a predicate for words that resemble these. The samples are scanned only once."""
    if len(seen) < _MIN_WORD_SAMPLES:
        return lambda word: True
    lengths, first_characters, letters = set(map(len, seen)), {sample[0] for sample in seen}, "".join(seen)
    is_lower, is_upper = letters.islower(), letters.isupper()
    return lambda word: (
        min(lengths) <= len(word) <= max(lengths)
        and (len(first_characters) > 1 or word[0] in first_characters)
        and not (is_lower and word != word.lower())
        and not (is_upper and word != word.upper())
    )


def is_clock_reading(old: Any, new: Any) -> bool:
    """Whether two values may be clock readings taken at nearly the same time."""
    if _is_number(old) and _is_number(new):
        unit = _epoch_unit(old)  # An integer may be too large to subtract from a float.
        return unit > 0 and unit == _epoch_unit(new) and abs(new - old) <= CLOCK_TOLERANCE_SECONDS * unit
    seconds = _seconds_between(old, new) if isinstance(old, str) and isinstance(new, str) else None
    return seconds is not None and seconds <= CLOCK_TOLERANCE_SECONDS


def canonical_json(value: Any) -> str:
    """Return a string by which values can be counted and sorted."""
    return _SORTED.encode(value)


def _epoch_unit(number: float) -> float:
    """Return the units per second if a number may be a current Unix timestamp, otherwise 0."""
    return next((unit for unit in (1, 1e3, 1e6, 1e9) if 1.5e9 * unit < number < 3e9 * unit), 0)


@functools.lru_cache(maxsize=16_384)  # Each round evaluates all attempts again.
def _seconds_between(left: str, right: str) -> float | None:
    """Return the seconds between two timestamps of the same format, otherwise None."""
    if not (_TIME.fullmatch(left) and _TIME.fullmatch(right)):
        return None
    if len({re.sub(r"\d", "9", re.sub(r"[.,]\d+", "", timestamp)) for timestamp in (left, right)}) > 1:
        return None
    try:
        first, second = map(datetime.datetime.fromisoformat, (left, right))
    except ValueError:
        return None
    return abs((first - second).total_seconds()) if first.utcoffset() == second.utcoffset() else None


def _is_number(value: Any) -> TypeGuard[float]:
    return type(value) in (int, float)


def _type(value: Any) -> type:
    return float if _is_number(value) else type(value)
