"""Finds failing and orphaned functions, for alerts and `kn-lambda doctor`.

All data comes from buckets and the cluster. Every replica therefore has it, even after a restart, and a
failed invocation counts even if the function's own counters were lost with its process.
"""

import datetime
import sys
from collections import Counter
from collections.abc import Callable, Mapping
from itertools import takewhile
from typing import Final, NamedTuple, Self

from automation.api_types.functions import FunctionSummaryJson
from automation.api_types.runs import RunJson
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.functions.conditions import Reason
from automation.functions.failure_groups import may_recur
from automation.functions.state import Phase
from automation.invocations.process_exits import ProcessExits
from automation.periodic.periodic_tasks import Isolated
from automation.ports import DeploymentEngine
from automation.rollouts.rollout_watcher import ServiceObserver
from automation.runs.failure_summary import FailureSummary
from automation.runs.record import FAILED
from automation.runs.store import RunStore
from components.resources.declarations import Program

FAILURE_CHECK_SECONDS: Final = 30.0
"""Interval of the check for failed invocations, and minimum interval between scans."""
MAX_SCAN_INTERVAL_SECONDS: Final = 900.0
"""Maximum interval between scans of all functions."""
FAILURE_WINDOW: Final = datetime.timedelta(minutes=10)
"""Time window in which failed invocations are counted."""

_FUNCTIONS_PER_SECOND: Final = 20
"""Functions scanned per second of the interval. Each takes about a millisecond of CPU."""
_INSPECTED_RUNS: Final = 3


class _FunctionSummary(NamedTuple):
    """The cached fields of a function's summary."""

    revision: int = 0
    changed_at: str = ""
    is_deleted: bool = False
    is_broken: bool = False

    @classmethod
    def from_json(cls, summary: FunctionSummaryJson) -> Self:
        is_broken = any(
            condition["reason"] == Reason.REVISION_FAILED for condition in summary["status"]["conditions"]
        )
        return cls(
            summary["revision"] or 0,
            summary["desired_at"] or "",
            summary["phase"] == Phase.DELETED,
            is_broken,
        )


class _RecentFailures(NamedTuple):
    """A function's summary without most of its runs, which can be large."""

    read_at: float
    counts: FailureSummary
    latest_runs: list[RunJson]


class HealthMonitor:
    """The results of the latest checks, which are retained if a check fails.

    Any thread may read the attributes. The checks raise DependencyUnavailable.
    """

    def __init__(
        self,
        *,
        stacks: DeploymentEngine,
        services: ServiceObserver,
        function_list: FunctionList,
        runs: RunStore,
        clock: Callable[[], datetime.datetime],
        process_exits: ProcessExits,
    ) -> None:
        self._stacks = stacks
        self._services = services
        self._function_list = function_list
        self._runs = runs
        self._clock = clock
        self._process_exits = process_exits
        self._summaries: Mapping[FunctionId, _FunctionSummary] = {}
        self._orphan_candidates: frozenset[FunctionId] | None = None
        self._failures: dict[FunctionId, _RecentFailures] = {}
        self.failed_calls: Mapping[FunctionId, int] = {}
        """Recent failed invocations by function, most first. Retries of one event count once."""
        self.broken: frozenset[FunctionId] = frozenset()
        """Functions whose revision does not start."""
        self.unknown: frozenset[FunctionId] = frozenset()
        """Orphaned functions, which exist in the cluster but not in the state."""

    def count_failed_invocations(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Count failed invocations, and return the number of affected functions."""
        now, counts = self._clock(), Counter[FunctionId]()
        oldest = (now - FAILURE_WINDOW).timestamp()
        changes = {
            function: at for function, at in self._runs.summaries.list_changes().items() if at > oldest
        }
        self._failures = {
            function: known for function, known in self._failures.items() if function in changes
        }
        named = {function: function for function in self._summaries}  # A run's record lacks the name.
        for function, changed_at in takewhile(lambda _: not should_stop(), changes.items()):
            if function not in self._failures or self._failures[function].read_at <= changed_at:
                with Isolated("failed to read failed invocations", kl_function=str(function)):
                    summary = self._runs.summaries.read(function)
                    runs = summary.list_runs(now)[:_INSPECTED_RUNS]
                    latest = [run.as_json() for run in runs if now - run.listed_at <= FAILURE_WINDOW]
                    self._failures[function] = _RecentFailures(now.timestamp(), summary.omit_runs(), latest)
        for function, failures in self._failures.items():
            function = named.get(function, function)
            counts[function] = self._count_unresolved(function, failures)
        self.failed_calls = {function: count for function, count in counts.most_common() if count}
        return len(self.failed_calls)

    def next_interval(self) -> float:
        """Return the seconds until the next scan."""
        return min(
            max(FAILURE_CHECK_SECONDS, (len(self._summaries) + len(self.unknown)) / _FUNCTIONS_PER_SECOND),
            MAX_SCAN_INTERVAL_SECONDS,
        )

    def survey(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Compare the cluster's functions with the state, and return how many are broken or orphaned."""
        if self._orphan_candidates is None:
            # A starting replica reads all stacks anyway, so wait for the next run.
            self._orphan_candidates = frozenset()
            return 0
        deployed = list(self._services.list_functions())
        self._summaries = {
            FunctionId.from_json(entry): _FunctionSummary.from_json(entry)
            for entry in self._function_list.recent_summaries()
        }
        self.broken = frozenset(
            function for function, summary in self._summaries.items() if summary.is_broken
        )
        # A new function's objects exist briefly before its record does.
        candidates = frozenset(
            entry for entry in deployed if not self._summaries.get(entry, _FunctionSummary()).revision
        )
        self.unknown, self._orphan_candidates = (
            self._find_orphans(candidates & self._orphan_candidates),
            candidates,
        )
        return len(self.broken | self.unknown)

    def _find_orphans(self, functions: frozenset[FunctionId]) -> frozenset[FunctionId]:
        """Return the functions whose Service is in no stack.

        After a failed update, the Service is in the stack although there is no revision.
        """
        stacks = {entry.name for entry in self._stacks.list_stacks()} if functions else set()
        return frozenset(
            function
            for function in functions
            if function.stack not in stacks
            or all(step.kind != "Service" for step in self._stacks.preview(function.stack, Program()))
        )

    def _count_unresolved(self, function: FunctionId, failures: _RecentFailures) -> int:
        """Count the failures since a function's last change.

        Return 0 if the latest failures need no action.
        """
        summary, now = self._summaries.get(function, _FunctionSummary()), self._clock()
        serving = range(summary.revision, sys.maxsize)  # includes revisions that are newer than the last scan
        needs_action = [
            run["state"] == FAILED and may_recur(run, serving, now) for run in failures.latest_runs
        ]
        # Above its tenant's budget, a function has counts without runs.
        if summary.is_deleted or (needs_action and not any(needs_action)):
            return 0
        age = (
            now - datetime.datetime.fromisoformat(summary.changed_at)
            if summary.changed_at
            else FAILURE_WINDOW
        )
        age = age if datetime.timedelta() < age < FAILURE_WINDOW else FAILURE_WINDOW
        count = failures.counts.count(now - age)
        # Invocations during a process restart are not logged, so each process exit counts as one.
        return count and count + self._process_exits.count(function.name, now - age)
