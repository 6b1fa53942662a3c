"""What a trial has found, as a function's record has it: numbers and places, but no values of calls. Pure."""

import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from monitor.trial.comparison import DIFFERS, FAILS, MENDED, SAME, UNJUDGED

_SAYS: Final = {
    SAME: ("answers the same", "answer the same"),
    MENDED: ("failed and now works", "failed and now work"),
    DIFFERS: ("differs", "differ"),
    FAILS: ("fails", "fail"),
    UNJUDGED: ("is not judged", "are not judged"),
}
_GROUPS: Final = 4
"""Ways to differ or to fail that are recorded, of each kind; the report has all."""
_CHARACTERS: Final = 300


@dataclass(frozen=True, kw_only=True)
class Group:
    """Calls that fare alike."""

    kind: str
    """One of the kinds of `monitor.trial.comparison`."""
    calls: int
    what: str = ""
    """Fields that differ, or an error with its place; empty: nothing, or several things."""


@dataclass(frozen=True, kw_only=True)
class Verdict:
    """How the calls fared, or why none was made."""

    groups: tuple[Group, ...] = ()
    slower: str = ""
    """How much longer the worst call takes; empty: none does."""
    unjudged: str = ""
    """Why this function cannot be tried."""
    failure: str = ""
    """Why the new code, or the trial itself, did not get to the calls."""

    @property
    def harmed(self) -> float:
        """Number of calls that differ or fail; after a failure any may."""
        return math.inf if self.failure else self._count(DIFFERS) + self._count(FAILS)

    @property
    def is_clean(self) -> bool:
        """Whether all calls were judged, and none fares worse."""
        return bool(self.groups) and not (self.harmed or self._count(UNJUDGED) or self.slower)

    @property
    def text(self) -> str:
        """All of it in one sentence."""
        if not self.groups:
            return self.failure or f"not judged: {self.unjudged}"
        calls = sum(one.calls for one in self.groups)
        said = ", ".join(self._of(kind) for kind in _SAYS if self._count(kind))
        whole = (
            f"of the last {calls} calls {said}" if calls > 1 else f"the last call {said.removeprefix('1 ')}"
        )
        return whole + (f"; it is slower: {self.slower}" if self.slower else "")

    def as_json(self) -> dict[str, Any]:
        """Return it as REST has it."""
        return {"text": self.text, "calls": {kind: self._count(kind) for kind in _SAYS}}

    def _count(self, kind: str) -> int:
        return sum(one.calls for one in self.groups if one.kind == kind)

    def _of(self, kind: str) -> str:
        count, whats = self._count(kind), [one.what for one in self.groups if one.kind == kind]
        said = f"{count} {_SAYS[kind][count > 1]}"
        if kind in (SAME, MENDED):
            return said
        if kind == DIFFERS:
            fields = dict.fromkeys(each or "…" for what in whats for each in what.split(", "))
            return f"{said} ({', '.join(fields)})"
        return f"{said}: {whats[0]}" + (", and others" if whats[1:] else "")


def grouped(findings: Iterable[tuple[str, str]]) -> tuple[Group, ...]:
    """Return the groups of calls, each of which is given by its kind and `what`; the largest first."""
    groups, seen = Counter[tuple[str, str]](), Counter[str]()
    for (kind, what), calls in Counter(findings).most_common():
        seen[kind] += 1
        groups[kind, what[:_CHARACTERS] if seen[kind] <= _GROUPS else ""] += calls
    return tuple(Group(kind=kind, what=what, calls=calls) for (kind, what), calls in groups.items())
