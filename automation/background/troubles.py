"""Finds the functions by which people lose, for alerts and the doctor.

All of it is read from buckets and the cluster. So every replica knows it, also after its restart, and a call
counts although the function's own counters have died with its process.
"""

import datetime
import sys
from collections.abc import Callable, Mapping
from itertools import takewhile
from typing import Any, Final, NamedTuple, Self

from automation.calls.calls import ProcessEnds
from automation.events.model import FunctionId
from automation.functions.failed_calls import may_go_on
from automation.functions.state import Phase
from automation.functions.status import Reason
from automation.parts import Parts
from automation.periodic_tasks import Isolated
from automation.runs.list import Failures
from automation.runs.record import FAILED
from components.declarations import Program

TROUBLE_SECONDS: Final = 30.0
"""Interval of the looks at failed calls, and the shortest one of those at all functions."""
SURVEY_SECONDS: Final = 900.0
"""The longest one of those at all functions."""
RECENT: Final = datetime.timedelta(minutes=10)
"""How long a failed call counts."""

_SURVEYED: Final = 20
"""Functions that are looked at for each second of the interval: each takes about a millisecond of CPU."""
_LOOKED_UP: Final = 50
"""Functions whose last failed calls are read; those with most failed calls come first."""
_LAST: Final = 3


class _Known(NamedTuple):
    """What is kept of a function's summary."""

    revision: int = 0
    changed_at: str = ""
    is_deleted: bool = False
    is_broken: bool = False

    @classmethod
    def of(cls, one: Mapping[str, Any]) -> Self:
        is_broken = any(each["reason"] == Reason.REVISION_FAILED for each in one["status"]["conditions"])
        return cls(one["revision"] or 0, one["desired_at"] or "", one["phase"] == Phase.DELETED, is_broken)


class Troubles:
    """What the last rounds have found; it stays while nothing can be read. Attributes are for any thread.

    Rounds raise DependencyUnavailable.
    """

    def __init__(self, parts: Parts, ends: ProcessEnds) -> None:
        self._parts = parts
        self._ends = ends
        self._known: Mapping[FunctionId, _Known] = {}
        self._suspects: frozenset[FunctionId] | None = None
        self.failed_calls: Mapping[FunctionId, int] = {}
        """Calls that failed lately. An event that was tried several times is one."""
        self.broken: frozenset[FunctionId] = frozenset()
        """Functions whose revision does not start."""
        self.unknown: frozenset[FunctionId] = frozenset()
        """Functions that are in the cluster, and not in the state."""

    def count_calls(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Count failed calls; return of how many functions."""
        found = sorted(self._parts.runs.failures(within=RECENT).items(), key=lambda each: -each[1].count)
        counts = {function: failures.count for function, failures in found}
        for function, failures in takewhile(lambda _: not ended(), found[:_LOOKED_UP]):
            with Isolated("failed to read failed invocations", kl_function=str(function)):
                counts[function] = self._unmended(function, failures)
        self.failed_calls = {function: count for function, count in counts.items() if count}
        return len(self.failed_calls)

    def pace(self) -> float:
        """Return the seconds until the next survey."""
        return min(max(TROUBLE_SECONDS, (len(self._known) + len(self.unknown)) / _SURVEYED), SURVEY_SECONDS)

    def survey(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Compare the cluster's functions with the recorded ones; return how many are in trouble."""
        if self._suspects is None:  # A replica that starts reads all stacks anyway: they are known next time.
            self._suspects = frozenset()
            return 0
        deployed = list(self._parts.services.functions())
        self._known = {
            FunctionId(one["third_party_id"], one["parser_id"]): _Known.of(one)
            for one in self._parts.directory.summaries()
        }
        self.broken = frozenset(function for function, known in self._known.items() if known.is_broken)
        # A new function's objects are there a moment before its record.
        suspects = frozenset(one for one in deployed if not self._known.get(one, _Known()).revision)
        self.unknown, self._suspects = self._without_owner(suspects & self._suspects), suspects
        return len(self.broken | self.unknown)

    def _without_owner(self, functions: frozenset[FunctionId]) -> frozenset[FunctionId]:
        """Return those whose Service is in no stack: a failed update leaves it there, without revision."""
        stacks = {one.name for one in self._parts.stacks.listed()} if functions else set()
        return frozenset(
            one
            for one in functions
            if one.stack not in stacks
            or all(step.kind != "Service" for step in self._parts.stacks.preview(one.stack, Program()))
        )

    def _unmended(self, function: FunctionId, failures: Failures) -> int:
        """Return the failed calls since a function's last change; 0 if the last ones need no person."""
        known, now = self._known.get(function, _Known()), self._parts.clock()
        last = () if known.is_deleted else self._parts.runs.find_all(failures.runs[:_LAST])
        serving = range(known.revision, sys.maxsize)  # also those that are newer than the survey
        if not any(run.state == FAILED and may_go_on(run.as_json(), serving, now) for run in last):
            return 0
        age = now - datetime.datetime.fromisoformat(known.changed_at) if known.changed_at else RECENT
        age = age if datetime.timedelta() < age < RECENT else RECENT
        since = failures if age == RECENT else self._parts.runs.failures(function, age).get(function)
        # Calls that come while a process starts again are in no log: each of its ends stands for one.
        return since.count + self._ends.count(function.name, now - age) if since else 0
