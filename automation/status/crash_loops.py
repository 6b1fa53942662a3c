"""Finds the functions whose process keeps exiting, while no invocation completes.

A pod reports its invocations to any one replica. The replicas therefore share, in a ConfigMap, when each
function with a recent exit last completed one. The invocation history cannot serve for this, because it is
optional, and omits durable functions.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from automation.events.model import FunctionId
from automation.functions.pod_status import Json, ProcessExit
from automation.invocations.gateway_errors import CRASH_LOOP_CRASHES, CRASH_LOOP_GAP
from automation.invocations.process_exits import ProcessExits
from automation.logs.sources import sends_records
from automation.periodic.periodic_tasks import ShouldStop
from automation.periodic.task_leases import TaskCursor
from kn_common.system import System

TASK: Final = "crashes"
CHECK_SECONDS: Final = 5.0


@dataclass(kw_only=True)
class CrashLoops:
    """Thread-safe."""

    list_pods: Callable[[FunctionId | None], Iterable[Json]]
    process_exits: ProcessExits
    cursor: TaskCursor
    system: System
    last_exits: Mapping[FunctionId, ProcessExit] = field(default_factory=dict, init=False)
    """The functions that are in a crash loop, each with its last exit."""
    _completed_at: dict[FunctionId, float] = field(default_factory=dict, init=False)

    def is_crashing(self, function: FunctionId) -> bool:
        """Return whether a function is in a crash loop."""
        return function in self.last_exits

    def record_completion(self, function: FunctionId) -> None:
        """Note that an invocation has ended without a crash, even if it failed or timed out."""
        self._completed_at[function] = self.system.time()

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Update `last_exits`, and return their number. Raises DependencyUnavailable."""
        oldest = self.system.time() - CRASH_LOOP_CRASHES * CRASH_LOOP_GAP.total_seconds()
        for function in [function for function, at in self._completed_at.copy().items() if at < oldest]:
            del self._completed_at[function]
        # Without records, it is unknown whether invocations complete.
        functions = {FunctionId.from_labels(pod) for pod in self.list_pods(None) if sends_records(pod)}
        streaks = {
            function: exits
            for function in functions
            if (exits := self.process_exits.list_consecutive(function.name, CRASH_LOOP_GAP))
        }
        completed_at = self._share_completions(streaks, oldest) if streaks else {}
        self.last_exits = {
            function: exits[0]
            for function, exits in streaks.items()
            if sum(each.at.timestamp() > completed_at.get(str(function), 0) for each in exits)
            >= CRASH_LOOP_CRASHES
        }
        return len(self.last_exits)

    def _share_completions(self, functions: Iterable[FunctionId], oldest: float) -> dict[str, float]:
        """Return the times of all replicas. After a conflict, the next run stores this replica's."""
        position = self.cursor.position()
        stored: dict[str, float] = json.loads(position.last or "{}")
        merged = {name: at for name, at in stored.items() if at >= oldest}
        for function in functions:
            if (at := self._completed_at.get(function, 0)) > merged.get(str(function), 0):
                merged[str(function)] = at
        if merged != stored:
            self.cursor.advance(replace(position, last=json.dumps(merged)))
        return merged
