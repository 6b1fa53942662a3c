"""Says of each call whether new code answers as the old code does. Pure.

Old answers would not do for that: most have ids, times or random values. So the old code is called twice
beside the new one. Where its own two answers agree, the new one has to as well; elsewhere it has to be like
them (`variation`). A difference counts if it is there in every try of a call.
"""

import json
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from monitor.trial.variation import Variation, is_clock, text_of

SAME, MENDED, DIFFERS, FAILS, UNJUDGED = "same", "mended", "differs", "fails", "unjudged"

_MISSING = "(missing)"
_LENGTH, _ITEM = "#", "[]"
"""Ends of the places of a list's length, and of its items."""
_NO_CHANCE = 14
"""Of three answers, the odd one is the new code's so often in a row once in five million times."""
_CHARACTERS = 80

Place = tuple[str, ...]


class Answer(NamedTuple):
    """How a call ended: with a value, or with an error."""

    value: Any = None
    error: str = ""
    """Type of the exception, else the error's class."""
    message: str = ""
    stack: str = ""
    ms: float = 0.0
    needs: str = ""
    """What the call did not get in the trial; empty: nothing is known to lack."""


class Try(NamedTuple):
    """One call, made three times at one moment."""

    old: Answer
    again: Answer
    new: Answer

    @property
    def is_alike(self) -> bool:
        """Whether all three ended in just the same way."""
        return self.old[:2] == self.again[:2] == self.new[:2]


class Finding(NamedTuple):
    """How a call fares."""

    kind: str
    what: str = ""
    """The fields that differ, or the error; the same for calls that fare alike."""
    example: str = ""
    """The first value that differs, beside the old one."""
    stack: str = ""


def judged(tries: Sequence[Sequence[Try]], failed: Sequence[bool]) -> list[Finding]:
    """Return how each call fares, by all of its tries. `failed` says which ones did so in their time."""
    values = _Values([[one for one in own if not any(each.error for each in one)] for own in tries])
    return [
        _by_errors(own, has_failed=failed[at]) or values.finding(at)
        if own
        else Finding(UNJUDGED, "time ran out")
        for at, own in enumerate(tries)
    ]


def _by_errors(tries: Sequence[Try], *, has_failed: bool) -> Finding | None:
    """Return how a call fares that fails or lacks something; None if its values decide."""
    old, again, new = tries[0]
    if old.needs:
        return Finding(UNJUDGED, f"needs {old.needs}")
    if any(one.old.error != one.again.error for one in tries):
        return Finding(
            UNJUDGED, f"the running code fails by chance: {old.message or again.message}".strip(": ")
        )
    if old.error and old.error == new.error:
        return Finding(SAME) if has_failed else Finding(UNJUDGED, f"fails in a trial only: {old.message}")
    if new.error:
        return Finding(FAILS, new.message, stack=new.stack)
    return Finding(MENDED, old.error) if old.error else None


class _Values:
    """The answers of all tries in which nothing failed."""

    def __init__(self, tries: Sequence[Sequence[Try]]) -> None:
        pairs = ((one.old.value, one.again.value) for own in tries for one in own)
        self._unordered = {place for pair in pairs for place in _reordered(*pair)}
        self._tries = [[[self._sorted(each.value) for each in one] for one in own] for own in tries]
        varied, known = defaultdict[Place, list[tuple[Any, Any]]](list), set[tuple[Place, str]]()
        for old, again, _ in (one for own in self._tries for one in own):
            for place, *pair in _differences(old, again):
                varied[_general(place)].append((pair[0], pair[1]))
                known.update((_general(place), text_of(each)) for each in pair)
        self._variations = {place: Variation(pairs) for place, pairs in varied.items()}
        self._doubts = [list(map(self._unlike, own)) for own in self._tries]
        fresh = Counter(
            (_general(place), text_of(new))
            for own in self._tries
            for old, _, answer in own
            for place, _, new in _differences(old, answer)
        )
        self._foreign = {
            (place, text)
            for (place, text), count in fresh.items()
            if count >= _NO_CHANCE and (place, text) not in known
            if place in self._variations and self._variations[place].is_choice
        }
        """Values that the new code often chooses, and the old one never."""
        firsts = Counter(
            place for own in self._doubts if own for place, pair in own[0].items() if not is_clock(*pair)
        )
        self._steady = {
            place for place, count in firsts.items() if count >= _NO_CHANCE and _general(place) not in varied
        }
        """Places where first tries count alone: code may answer otherwise to an event that it has seen."""

    def finding(self, call: int) -> Finding:
        """Return how a call fares whose first try went well."""
        first, *others = self._doubts[call]
        found = {
            place: pair
            for place, pair in first.items()
            if place in self._steady or all(place in each for each in others)
        }
        old, _, new = self._tries[call][0]
        for place, was, now in _differences(old, new) if self._foreign else ():
            if (_general(place), text_of(now)) in self._foreign:
                found.setdefault(place, (was, now))
        lists = [place[:-1] for place in found if place[-1] == _LENGTH]
        # The items of a list that has another length are likely to be shifted.
        places = [one for one in found if one[-1] == _LENGTH or not any(one[: len(x)] == x for x in lists)]
        if not places:
            return Finding(SAME)
        was, now = (
            f"{each} items" if places[0][-1] == _LENGTH else _short(each) for each in found[places[0]]
        )
        return Finding(
            DIFFERS, ", ".join([*dict.fromkeys(map(_name, places))][:5]), f"{now} instead of {was}"
        )

    def _unlike(self, answers: Sequence[Any]) -> dict[Place, tuple[Any, Any]]:
        """Return where the new answer of one try is not like the old ones, with the old and the new value."""
        old, again, new = answers
        varies = {place for place, *_ in _differences(old, again)}
        return {
            place: (was, now)
            for place, was, now in _differences(old, new)
            if not (place in varies and self._variations[_general(place)].allows(was, now))
        }

    def _sorted(self, value: Any, place: Place = ()) -> Any:
        """Return a value with those lists sorted whose order is up to chance."""
        if not self._unordered or not isinstance(value, dict | list):
            return value
        if isinstance(value, dict):
            return {key: self._sorted(each, (*place, key)) for key, each in value.items()}
        items = [self._sorted(each, (*place, _ITEM)) for each in value]
        return sorted(items, key=text_of) if place in self._unordered else items


def _differences(one: Any, other: Any, place: Place = ()) -> Iterator[tuple[Place, Any, Any]]:
    """Yield where two values differ. The order of keys and the last digits of fractions are no difference."""
    if one == other and text_of(one) == text_of(other):  # for Python, 1 is True
        return
    if isinstance(one, dict) and isinstance(other, dict):
        for key in one | other:
            yield from _differences(one.get(key, _MISSING), other.get(key, _MISSING), (*place, key))
    elif isinstance(one, list) and isinstance(other, list):
        yield from _differences(len(one), len(other), (*place, _LENGTH))
        for at, pair in enumerate(zip(one, other, strict=False)):
            yield from _differences(*pair, (*place, f"{_ITEM}{at}"))
    elif not _is_close(one, other):
        yield place, one, other


def _is_close(one: Any, other: Any) -> bool:
    kinds = {type(one), type(other)}
    return float in kinds and kinds <= {int, float} and math.isclose(one, other, rel_tol=1e-12, abs_tol=1e-12)


def _reordered(one: Any, other: Any, place: Place = ()) -> Iterator[Place]:
    """Yield the places of lists that have the same items in another order."""
    if isinstance(one, dict) and isinstance(other, dict):
        for key in one.keys() & other.keys():
            yield from _reordered(one[key], other[key], (*place, key))
    elif isinstance(one, list) and isinstance(other, list) and one != other:
        if sorted(map(text_of, one)) == sorted(map(text_of, other)):
            yield place
        for pair in zip(one, other, strict=False):
            yield from _reordered(*pair, (*place, _ITEM))


def _general(place: Place) -> Place:
    """Return a place without the numbers of items."""
    return tuple(_ITEM if part.startswith(_ITEM) else part for part in place)


def _name(place: Place) -> str:
    parts = [part for part in _general(place) if part != _LENGTH]
    return ".".join(parts[parts[0] == "body" :]).replace(f".{_ITEM}", _ITEM) or "the answer"


def _short(value: Any) -> str:
    text = value if value == _MISSING else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= _CHARACTERS else f"{text[:_CHARACTERS]}…"
