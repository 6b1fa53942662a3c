"""What the old code answers anew each time at one place, and whether a value is like that. Pure.

It is learnt from pairs: two answers of the old code to the same event, at the same moment. A trait counts
only once it was seen often enough, since a false alarm costs more trust than a fine change that is missed.
"""

import datetime
import functools
import json
import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, TypeGuard

SECONDS = 30.0
"""By how much two readings of the clock may differ."""
_ROOM = 3
"""How many times as far apart as the old code's own two a new number may be."""
_ENOUGH = 12
"""Different words from which on their lengths, their case and their beginning count."""
_TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?(?:Z|[+-]\d\d:?\d\d)?")
_SORTED = json.JSONEncoder(sort_keys=True)
_WORD = re.compile(rf"{_TIME.pattern}|[A-Za-z0-9]+|.", re.DOTALL)


class Variation:
    """Of one place; `pairs` are the old code's values there, wherever its two answers differed."""

    def __init__(self, pairs: Sequence[tuple[Any, Any]]) -> None:
        self._types = {_type(each) for pair in pairs for each in pair}
        steps = [one - other for one, other in pairs if _is_number(one) and _is_number(other)]
        self._steps = min(steps, default=0), max(steps, default=0)
        texts = [tuple(map(_WORD.findall, pair)) for pair in pairs if all(isinstance(x, str) for x in pair)]
        self._is_free = any(len(one) != len(other) for one, other in texts)
        lengths = [len(each) for pair in pairs for each in pair if isinstance(each, str)]
        self._lengths = min(lengths, default=0), max(lengths, default=0)
        seen = defaultdict[tuple[int, int], set[str]](set)
        self._seconds = SECONDS
        for one, other in (pair for pair in texts if len(pair[0]) == len(pair[1])):
            for at, both in enumerate(zip(one, other, strict=True)):
                if both[0] != both[1]:
                    seen[len(one), at].update(both)
                    self._seconds = max(self._seconds, _ROOM * (_apart(*both) or 0))
        self._words = {place: _likeness(words) for place, words in seen.items()}
        """What varied in texts of some number of words, by that number and the word's position."""
        own, others = ({text_of(each) for each in side} for side in zip(*pairs, strict=True))
        self.is_choice = 2 * len(own & others) >= len(others)
        """Whether both processes take their values from the same few."""

    def allows(self, old: Any, new: Any) -> bool:
        """Whether the old code could have answered `new` as well as `old`."""
        if _type(new) not in self._types:
            return False
        if _is_number(old) and _is_number(new):
            return self._allows_number(old, new)
        return self._allows_text(old, new) if isinstance(old, str) and isinstance(new, str) else True

    def _allows_number(self, old: float, new: float) -> bool:
        step = max(map(abs, self._steps))
        if abs(new - old) <= _ROOM * step or is_clock(old, new):
            return True
        # One process may always be ahead, as with its id or age. Then only a nearly fixed number tells.
        is_chance = self._steps[0] < 0 < self._steps[1]
        return not (is_chance or _unit(old) or (1000 * step < abs(old) < 10 * abs(new - old)))

    def _allows_text(self, old: str, new: str) -> bool:
        before, after = _WORD.findall(old), _WORD.findall(new)
        if self._is_free:  # as base64 and sentences of chance are
            return self._lengths[0] // 2 <= len(new) <= 2 * self._lengths[1]
        return len(before) == len(after) and all(
            one == other or self._allows_word(one, other, (len(before), at))
            for at, (one, other) in enumerate(zip(before, after, strict=True))
        )

    def _allows_word(self, old: str, new: str, place: tuple[int, int]) -> bool:
        if _TIME.fullmatch(old):
            apart = _apart(old, new)
            return apart is not None and apart <= self._seconds
        return place in self._words and self._words[place](new)


def _likeness(seen: set[str]) -> Callable[[str], bool]:
    """Return the test whether a word is like these. They are looked through once: each try adds two."""
    if len(seen) < _ENOUGH:
        return lambda word: True
    lengths, beginnings, letters = set(map(len, seen)), {one[0] for one in seen}, "".join(seen)
    is_lower, is_upper = letters.islower(), letters.isupper()
    return lambda word: (
        min(lengths) <= len(word) <= max(lengths)
        and (len(beginnings) > 1 or word[0] in beginnings)
        and not (is_lower and word != word.lower())
        and not (is_upper and word != word.upper())
    )


def is_clock(old: Any, new: Any) -> bool:
    """Whether two values may be readings of the clock at nearly one moment."""
    if _is_number(old) and _is_number(new):
        return abs(new - old) <= SECONDS * _unit(old)
    apart = _apart(old, new) if isinstance(old, str) and isinstance(new, str) else None
    return apart is not None and apart <= SECONDS


def text_of(value: Any) -> str:
    """Return a text by which values can be counted and sorted."""
    return _SORTED.encode(value)


def _unit(number: float) -> float:
    """Return how much a second is if a number may be a time of these years since 1970; else 0."""
    return next((unit for unit in (1, 1e3, 1e6, 1e9) if 1.5e9 < number / unit < 3e9), 0)


@functools.lru_cache(maxsize=16_384)  # each round of a trial judges all tries again
def _apart(one: str, other: str) -> float | None:
    """Return the seconds between two times that are written alike, but for fractions; else None."""
    if not (_TIME.fullmatch(one) and _TIME.fullmatch(other)):
        return None
    if len({re.sub(r"\d", "9", re.sub(r"[.,]\d+", "", each)) for each in (one, other)}) > 1:
        return None
    try:
        first, second = map(datetime.datetime.fromisoformat, (one, other))
    except ValueError:
        return None
    return abs((first - second).total_seconds()) if first.utcoffset() == second.utcoffset() else None


def _is_number(value: Any) -> TypeGuard[float]:
    return type(value) in (int, float)


def _type(value: Any) -> type:
    return float if _is_number(value) else type(value)
