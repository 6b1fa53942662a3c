"""What a trial has found, as a function's record has it: numbers and places, but no values of calls. Pure."""

import math
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from automation.functions.error_texts import NOT_MADE, NOT_RUN_PREFIXES, error_class
from monitor.trial.comparison import DIFFERS, FAILS, MENDED, SAME, UNJUDGED

_SAYS: Final = {
    SAME: ("returns the same response", "return the same response"),
    MENDED: ("failed before and now succeeds", "failed before and now succeed"),
    DIFFERS: ("differs", "differ"),
    FAILS: ("fails", "fail"),
    UNJUDGED: ("is inconclusive", "are inconclusive"),
}
_GROUPS: Final = 4
"""Ways to differ or to fail that are recorded, of each kind; the report has all."""
_CHARACTERS: Final = 300
_ANY_ERROR: Final = "an error"
_OWN_ERRORS: Final = ("the function's process ended", "ENDED")
"""Errors that `monitor.trial.caller` reports in place of a function."""
_WHOLE_RESPONSE: Final = ("the response", "the answer")
"""The displayed name for a difference in the whole response, and its name in reports and stored records."""
_PLACE: Final = re.compile(r" in (?P<file>[\w./@-]{1,200}\.(?:py|go|[cm]?[jt]sx?)), line \d{1,9}\Z")
_URL_PATH: Final = re.compile(r"(://)(?:[^/\s@]*+@)?([^/?\s]*+).*", re.DOTALL)
_FIELD: Final = re.compile(r"(?:[A-Za-z_$][A-Za-z_$-]{0,40}+\d{0,3}+[A-Za-z_]{0,20}+|\[\])(?:\[\])*+")
"""A key that looks like a field name. Addresses, ids and numbers that a response uses as keys do not."""
_SECTION: Final = re.compile(
    r"(\b(?:\d+|invocation|call) (?:differs? \(|fails?: |(?:is|are) (?:inconclusive|not judged): ))"
)
"""Start of a section of a verdict. Stored plans of version 0.2.0 have `call` and `not judged`."""
_SECTION_END: Final = re.compile(r"\)?(?:, and others)?(?:, |; it is slower: \d+ ms instead of \d+ ms)?\Z")


@dataclass(frozen=True, kw_only=True)
class Group:
    """Calls that fare alike."""

    kind: str
    """One of the kinds of `monitor.trial.comparison`."""
    calls: int
    what: str = ""
    """Fields that differ, or an error's class and place; empty: nothing, or several things.

    Records of 0.2.0 have the error's text here, so it is shown only through `summarize`.
    """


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
            return summarize_failure(self.failure) or f"inconclusive: {self.unjudged}"
        calls = sum(one.calls for one in self.groups)
        said = ", ".join(self._of(kind) for kind in _SAYS if self._count(kind))
        whole = (
            f"of the last {calls} invocations, {said}"
            if calls > 1
            else f"the last invocation {said.removeprefix('1 ')}"
        )
        return whole + (f"; it is slower: {self.slower}" if self.slower else "")

    def as_json(self) -> dict[str, Any]:
        """Return it as REST has it."""
        return {"text": self.text, "calls": {kind: self._count(kind) for kind in _SAYS}}

    def _count(self, kind: str) -> int:
        return sum(one.calls for one in self.groups if one.kind == kind)

    def _of(self, kind: str) -> str:
        count = self._count(kind)
        whats = list(dict.fromkeys(summarize(kind, one.what) for one in self.groups if one.kind == kind))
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
    summaries = ((kind, summarize(kind, what)) for kind, what in findings)
    for (kind, what), calls in Counter(summaries).most_common():
        seen[kind] += 1
        groups[kind, what[:_CHARACTERS] if seen[kind] <= _GROUPS else ""] += calls
    return tuple(Group(kind=kind, what=what, calls=calls) for (kind, what), calls in groups.items())


def summarize(kind: str, what: str) -> str:
    """Return a finding without event data: field names, or an error's class and place. Idempotent."""
    if not what:
        return ""
    if kind == DIFFERS:
        return ", ".join(dict.fromkeys(map(_summarize_field, what.split(", "))))
    if kind == UNJUDGED:
        # The reason is the platform's own text. It ends with a URL, or is followed by an error.
        reason, _, message = what.partition(": ")
        name = error_class(message)
        return _URL_PATH.sub(r"\1\2", reason) + (f": {name}" if name else "")
    place = _PLACE.search(what)
    message, file = (what[: place.start()], place["file"]) if place else (what, "")
    name = message if message in _OWN_ERRORS else error_class(message, file) or _ANY_ERROR
    return name + (place[0] if place else "")


def summarize_failure(failure: str) -> str:
    """Return why a trial failed, without the text of an exception in the program that replays the calls."""
    for prefix in NOT_RUN_PREFIXES:
        if failure.startswith(prefix):
            cause = failure.removeprefix(prefix)
            return NOT_MADE + (error_class(cause) or cause)
    return failure


def summarize_plan_line(line: str) -> str:
    """Return a line of a pending plan without error texts: 0.2.0 stored whole verdicts in these lines."""
    about, separator, verdict = line.partition(": ")
    if about != "calls":
        return line
    start, *sections = _SECTION.split(verdict)
    parts = [about, separator, summarize_failure(start)]
    for heading, text in zip(sections[::2], sections[1::2], strict=True):
        kind = DIFFERS if heading.endswith("(") else FAILS if " fail" in heading else UNJUDGED
        end = _SECTION_END.search(text)
        assert end is not None  # the pattern also matches nothing
        ending = end[0] if kind == DIFFERS else end[0].removeprefix(")")
        parts += [heading, summarize(kind, text[: len(text) - len(ending)]), ending]
    return "".join(parts)


def _summarize_field(path: str) -> str:
    if path in _WHOLE_RESPONSE:
        return _WHOLE_RESPONSE[0]
    return path if all(map(_FIELD.fullmatch, path.split("."))) else "…"
