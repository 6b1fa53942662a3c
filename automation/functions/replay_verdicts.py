"""The recorded verdict of a replay test: counts and locations, but no invocation data."""

import math
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from automation.api_types.rollouts import VerdictJson
from automation.functions.error_texts import error_class
from automation.functions.failure_kinds import FailureKind
from monitor.trial.comparison import DIFFERS, FAILS, FIXED, SAME, UNJUDGED

_PHRASES: Final = {
    SAME: ("returns the same response", "return the same response"),
    FIXED: ("failed before and now succeeds", "failed before and now succeed"),
    DIFFERS: ("differs", "differ"),
    FAILS: ("fails", "fail"),
    UNJUDGED: ("is inconclusive", "are inconclusive"),
}
_MAX_GROUPS: Final = 4
"""Maximum number of recorded groups of each kind. The full report has all of them."""
_MAX_CHARACTERS: Final = 300
_ANY_ERROR: Final = "an error"
_PLATFORM_ERRORS: Final = ("the function's process ended", "ENDED")
"""Errors that `monitor.trial.caller` reports in place of a function."""
_WHOLE_RESPONSE: Final = ("the response", "the answer")
"""The displayed name for a difference in the whole response, and its name in reports and stored records."""
_ERROR_LOCATION: Final = re.compile(r" in (?P<file>[\w./@-]{1,200}\.(?:py|go|[cm]?[jt]sx?)), line \d{1,9}\Z")
_URL_PATH: Final = re.compile(r"(://)(?:[^/\s@]*+@)?([^/?\s]*+).*", re.DOTALL)
_FIELD: Final = re.compile(r"(?:[A-Za-z_$][A-Za-z_$-]{0,40}+\d{0,3}+[A-Za-z_]{0,20}+|\[\])(?:\[\])*+")
"""Matches a key that looks like a field name, unlike email addresses, IDs and numbers."""


@dataclass(frozen=True, kw_only=True)
class Group:
    """Invocations with the same result."""

    kind: str
    """One of the kinds of `monitor.trial.comparison`."""
    calls: int
    what: str = ""
    """The fields that differ, or an error's class and location. Empty if there is no single detail.

    Records from version 0.2.0 have the error message here, so it is shown only through `summarize`.
    """


@dataclass(frozen=True, kw_only=True)
class Verdict:
    """The results of the replayed invocations, or why none was replayed."""

    groups: tuple[Group, ...] = ()
    slower: str = ""
    """How much slower the worst invocation is. Empty if none is slower."""
    unjudged: str = ""
    """Why this function cannot be replay-tested. With `groups`, why some events were not replayed."""
    failure: str = ""
    """Why the new code or the test itself failed before any invocation."""
    failure_kind: FailureKind | None = None

    @classmethod
    def not_run(cls, cause: str) -> "Verdict":
        """Return the verdict of a test that failed itself, without the text of an exception."""
        failure = f"the replay test could not run: {error_class(cause) or cause}"
        return cls(failure=failure, failure_kind=FailureKind.TEST_NOT_RUN)

    @property
    def regressions(self) -> float:
        """Number of invocations that differ or fail. Infinite if the test failed or is inconclusive."""
        is_conclusive = self.groups and not self._count(UNJUDGED)
        return self._count(DIFFERS) + self._count(FAILS) if is_conclusive else math.inf

    @property
    def is_clean(self) -> bool:
        """Whether all invocations were conclusive and none regressed."""
        return not (self.regressions or self.slower)

    @property
    def text(self) -> str:
        """The verdict in one sentence."""
        if not self.groups:
            return self.failure or f"inconclusive: {self.unjudged}"
        total = sum(group.calls for group in self.groups)
        results = ", ".join(self._describe(kind) for kind in _PHRASES if self._count(kind))
        sentence = (
            f"of the last {total} invocations, {results}"
            if total > 1
            else f"the last invocation {results.removeprefix('1 ')}"
        )
        remarks = (self.slower and f"it is slower: {self.slower}", self.unjudged)
        return "; ".join([sentence, *filter(None, remarks)])

    def as_json(self) -> VerdictJson:
        """Return the verdict as JSON for the REST API."""
        verdict: VerdictJson = {"text": self.text, "calls": {kind: self._count(kind) for kind in _PHRASES}}
        return (
            {**verdict, "failure_kind": self.failure_kind or FailureKind.OTHER} if self.failure else verdict
        )

    def _count(self, kind: str) -> int:
        return sum(group.calls for group in self.groups if group.kind == kind)

    def _describe(self, kind: str) -> str:
        count = self._count(kind)
        details = list(
            dict.fromkeys(summarize(kind, group.what) for group in self.groups if group.kind == kind)
        )
        phrase = f"{count} {_PHRASES[kind][count > 1]}"
        if kind in (SAME, FIXED):
            return phrase
        if kind == DIFFERS:
            fields = dict.fromkeys(
                field_name or "…" for detail in details for field_name in detail.split(", ")
            )
            return f"{phrase} ({', '.join(fields)})"
        return f"{phrase}: {details[0]}" + (", and others" if details[1:] else "")


def group_findings(findings: Iterable[tuple[str, str]]) -> tuple[Group, ...]:
    """Group invocations by their kind and detail, largest group first."""
    groups, groups_by_kind = Counter[tuple[str, str]](), Counter[str]()
    summaries = ((kind, summarize(kind, detail)) for kind, detail in findings)
    for (kind, detail), calls in Counter(summaries).most_common():
        groups_by_kind[kind] += 1
        groups[kind, detail[:_MAX_CHARACTERS] if groups_by_kind[kind] <= _MAX_GROUPS else ""] += calls
    return tuple(Group(kind=kind, what=detail, calls=calls) for (kind, detail), calls in groups.items())


def summarize(kind: str, detail: str) -> str:
    """Reduce a finding to field names, or to an error's class and location. Idempotent.

    The result contains no event data.
    """
    if not detail:
        return ""
    if kind == DIFFERS:
        return ", ".join(dict.fromkeys(map(_summarize_field, detail.split(", "))))
    if kind == UNJUDGED:
        # The reason is the platform's own text. It ends with a URL, or is followed by an error.
        reason, _, message = detail.partition(": ")
        name = error_class(message)
        return _URL_PATH.sub(r"\1\2", reason) + (f": {name}" if name else "")
    location = _ERROR_LOCATION.search(detail)
    message, file = (detail[: location.start()], location["file"]) if location else (detail, "")
    name = message if message in _PLATFORM_ERRORS else error_class(message, file) or _ANY_ERROR
    return name + (location[0] if location else "")


def _summarize_field(path: str) -> str:
    if path in _WHOLE_RESPONSE:
        return _WHOLE_RESPONSE[0]
    return path if all(map(_FIELD.fullmatch, path.split("."))) else "…"
