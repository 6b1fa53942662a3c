"""What the old code answers anew each time at one place, and whether a value is like that. Pure.

It is learnt from pairs: two answers of the old code to the same event, at the same moment. A trait counts
only once it was seen often enough, since a false alarm costs more trust than a fine change that is missed.
"""

import datetime
import json
import re
from collections import defaultdict
from collections.abc import Sequence
from typing import Any, TypeGuard

SECONDS = 30.0
"""By how much two readings of the clock may differ."""
_ROOM = 3
"""How many times as far apart as the old code's own two a new number may be."""
_ENOUGH = 12
"""Different words from which on their lengths, their case and their beginning count."""
_TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?(?:Z|[+-]\d\d:?\d\d)?")
_WORD = re.compile(rf"{_TIME.pattern}|[A-Za-z0-9]+|.", re.DOTALL)


class Variation:
    """Of one place; `pairs` are the old code's values there, wherever its two answers differed."""

    def __init__(self, pairs: Sequence[tuple[Any, Any]]) -> None:
        self._types = {_type(each) for pair in pairs for each in pair}
        self._steps = [one - other for one, other in pairs if _is_number(one) and _is_number(other)]
        texts = [tuple(map(_WORD.findall, pair)) for pair in pairs if all(isinstance(x, str) for x in pair)]
        self._is_free = any(len(one) != len(other) for one, other in texts)
        self._lengths = [len(each) for pair in pairs for each in pair if isinstance(each, str)]
        self._words = defaultdict[tuple[int, int], set[str]](set)
        """What varied in texts of some number of words, by that number and the word's position."""
        self._seconds = SECONDS
        for one, other in (pair for pair in texts if len(pair[0]) == len(pair[1])):
            for at, both in enumerate(zip(one, other, strict=True)):
                if both[0] != both[1]:
                    self._words[len(one), at].update(both)
                    self._seconds = max(self._seconds, _ROOM * (_apart(*both) or 0))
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
        step = max(map(abs, self._steps), default=0)
        if abs(new - old) <= _ROOM * step or is_clock(old, new):
            return True
        # One process may always be ahead, as with its id or age. Then only a nearly fixed number tells.
        is_chance = min(self._steps, default=0) < 0 < max(self._steps, default=0)
        return not (is_chance or _unit(old) or (1000 * step < abs(old) < 10 * abs(new - old)))

    def _allows_text(self, old: str, new: str) -> bool:
        before, after = _WORD.findall(old), _WORD.findall(new)
        if self._is_free:  # as base64 and sentences of chance are
            return min(self._lengths) // 2 <= len(new) <= 2 * max(self._lengths)
        return len(before) == len(after) and all(
            one == other or self._allows_word(one, other, self._words[len(before), at])
            for at, (one, other) in enumerate(zip(before, after, strict=True))
        )

    def _allows_word(self, old: str, new: str, seen: set[str]) -> bool:
        if _TIME.fullmatch(old):
            apart = _apart(old, new)
            return apart is not None and apart <= self._seconds
        if len(seen) < _ENOUGH:
            return bool(seen)
        lengths, beginnings, letters = set(map(len, seen)), {one[0] for one in seen}, "".join(seen)
        return (
            min(lengths) <= len(new) <= max(lengths)
            and (len(beginnings) > 1 or new[0] in beginnings)
            and not (letters.islower() and new != new.lower())
            and not (letters.isupper() and new != new.upper())
        )


def is_clock(old: Any, new: Any) -> bool:
    """Whether two values may be readings of the clock at nearly one moment."""
    if _is_number(old) and _is_number(new):
        return abs(new - old) <= SECONDS * _unit(old)
    apart = _apart(old, new) if isinstance(old, str) and isinstance(new, str) else None
    return apart is not None and apart <= SECONDS


def text_of(value: Any) -> str:
    """Return a text by which values can be counted and sorted."""
    return json.dumps(value, sort_keys=True)


def _unit(number: float) -> float:
    """Return how much a second is if a number may be a time of these years since 1970; else 0."""
    return next((unit for unit in (1, 1e3, 1e6, 1e9) if 1.5e9 < number / unit < 3e9), 0)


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
