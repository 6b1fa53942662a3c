"""Says of each call whether new code answers as the old code does. Pure.

Old answers would not do for that: most have ids, times or random values. So the old code is called twice
beside the new one. Where its own two answers agree, the new one has to as well; elsewhere it has to be like
them (`variation`). A difference counts if it is there in every try of a call.
"""

import functools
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
_NAMED = 5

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
    is_doubted: bool = False
    """Whether further tries may show that it was chance."""


class Comparison:
    """Takes the tries of calls as they are made; `failed` says which calls did so in their time."""

    def __init__(self, failed: Sequence[bool]) -> None:
        self.tries: list[list[Try]] = [[] for _ in failed]
        self._failed = failed
        self._unordered: set[Place] = set()
        self._differences: dict[tuple[int, int], _Differences] = {}
        """Of the tries so far, by the numbers of call and try."""

    def add(self, call: int, made: Try) -> None:
        """Take a further try of a call."""
        self.tries[call].append(made)
        if reordered := set(_reordered(made.old.value, made.again.value)) - self._unordered:
            self._unordered |= reordered
            self._differences.clear()

    def findings(self) -> list[Finding]:
        """Return how each call fares, by all of its tries."""
        values = _Values([list(self._of(call)) for call in range(len(self.tries))])
        found = [
            _by_errors(own, has_failed=self._failed[at]) or values.finding(at)
            for at, own in enumerate(self.tries)
        ]
        by_chance = any(one.old.error != one.again.error for own in self.tries for one in own)
        is_sure = not by_chance and sum(one.kind == FAILS for one in found) >= _NO_CHANCE
        return [one._replace(is_doubted=not is_sure) if one.kind == FAILS else one for one in found]

    def _of(self, call: int) -> Iterator["_Differences"]:
        """Yield the differences in a call's tries in which nothing failed."""
        for number, made in enumerate(self.tries[call]):
            if (call, number) not in self._differences and not any(one.error for one in made):
                old, *others = (self._sorted(one.value) for one in made)
                own, new = ({at: (was, now) for at, was, now in _differences(old, one)} for one in others)
                self._differences[call, number] = _Differences(own, new)
            if (call, number) in self._differences:
                yield self._differences[call, number]

    def _sorted(self, value: Any, place: Place = ()) -> Any:
        """Return a value with those lists sorted whose order is up to chance."""
        if not self._unordered or not isinstance(value, dict | list):
            return value
        if isinstance(value, dict):
            return {key: self._sorted(each, (*place, key)) for key, each in value.items()}
        items = [self._sorted(each, (*place, _ITEM)) for each in value]
        return sorted(items, key=text_of) if place in self._unordered else items


class _Differences(NamedTuple):
    """The old value and the other one, wherever one try has two."""

    own: dict[Place, tuple[Any, Any]]
    """Between the answers of the old code."""
    new: dict[Place, tuple[Any, Any]]


def _by_errors(tries: Sequence[Try], *, has_failed: bool) -> Finding | None:
    """Return how a call fares that fails or lacks something; None if its values decide."""
    if not tries:
        return Finding(UNJUDGED, "the replay test timed out")
    old, again, new = tries[0]
    if old.needs:
        return Finding(UNJUDGED, f"needs {old.needs}")
    if any(one.old.error != one.again.error for one in tries):
        return Finding(
            UNJUDGED, f"the current code fails intermittently: {old.message or again.message}".strip(": ")
        )
    if old.error and new.needs:
        # A fix may get as far as a database. An invocation that succeeded with the old code is judged below:
        # otherwise a change could pass an approval gate by making every invocation need something.
        return Finding(UNJUDGED, f"needs {new.needs}")
    if old.error and old.error == new.error:
        return (
            Finding(SAME)
            if has_failed
            else Finding(UNJUDGED, f"fails only in the replay test: {old.message}")
        )
    if new.error:
        return Finding(FAILS, new.message, stack=new.stack)
    return Finding(MENDED, old.error) if old.error else None


class _Values:
    """Judges calls by the differences in all tries of all calls."""

    def __init__(self, tries: Sequence[Sequence[_Differences]]) -> None:
        self._tries, every = tries, [one for own in tries for one in own]
        varied = defaultdict[Place, list[tuple[Any, Any]]](list)
        for place, pair in (item for one in every for item in one.own.items()):
            varied[_general(place)].append(pair)
        self._variations = {place: Variation(pairs) for place, pairs in varied.items()}
        choices = {place for place, variation in self._variations.items() if variation.is_choice}
        known = {(place, text_of(each)) for place in choices for pair in varied[place] for each in pair}
        chosen = Counter(
            (general, text_of(new))
            for one in every
            for place, (_, new) in one.new.items()
            if (general := _general(place)) in choices
        )
        self._foreign = {value for value, count in chosen.items() if count >= _NO_CHANCE} - known
        """Values that the new code often chooses, and the old one never."""
        firsts = Counter(at for own in tries if own for at, pair in own[0].new.items() if not is_clock(*pair))
        self._sure = {
            at for at, count in firsts.items() if count >= _NO_CHANCE and _general(at) not in varied
        }
        """Places where first tries count alone: code may answer otherwise to an event that it has seen."""

    def finding(self, call: int) -> Finding:
        """Return how a call fares whose first try went well."""
        tries = self._tries[call]
        sure = {
            place
            for place, (_, new) in tries[0].new.items()
            if place in self._sure or (self._foreign and (_general(place), text_of(new)) in self._foreign)
        }
        found = [at for at in tries[0].new if at in sure or all(self._is_unlike(one, at) for one in tries)]
        lists = [place[:-1] for place in found if place[-1] == _LENGTH]
        # The items of a list that has another length are likely to be shifted.
        places = [one for one in found if one[-1] == _LENGTH or not any(one[: len(x)] == x for x in lists)]
        if not places:
            return Finding(SAME)
        was, now = (
            f"{one} items" if places[0][-1] == _LENGTH else _short(one) for one in tries[0].new[places[0]]
        )
        what = ", ".join([*dict.fromkeys(map(_name, places))][:_NAMED])
        return Finding(DIFFERS, what, f"{now} instead of {was}", is_doubted=not sure.issuperset(places))

    def _is_unlike(self, one: _Differences, place: Place) -> bool:
        """Whether the new value of one try is neither the old one, nor like it where that varies."""
        if place not in one.new:
            return False
        return place not in one.own or not self._variations[_general(place)].allows(*one.new[place])


def _differences(one: Any, other: Any, place: Place = ()) -> Iterator[tuple[Place, Any, Any]]:
    """Yield where two values differ. The order of keys and the last digits of fractions are no difference."""
    if one == other and repr(one) == repr(other):  # for Python, 1 is True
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


@functools.cache
def _general(place: Place) -> Place:
    """Return a place without the numbers of items."""
    return tuple(_ITEM if part.startswith(_ITEM) else part for part in place)


def _name(place: Place) -> str:
    parts = [part for part in _general(place) if part != _LENGTH]
    return ".".join(parts[parts[0] == "body" :]).replace(f".{_ITEM}", _ITEM) or "the answer"


def _short(value: Any) -> str:
    text = value if value == _MISSING else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= _CHARACTERS else f"{text[:_CHARACTERS]}…"
