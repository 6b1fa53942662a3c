"""Tracks which functions wait for capacity, so that a failed request costs no request to the cluster."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from automation.events.model import FunctionId
from automation.functions.capacity import assess_capacity
from automation.functions.pod_status import Json
from automation.functions.shortages import Shortage
from automation.periodic.periodic_tasks import ShouldStop

CAPACITY_SECONDS: Final = 4.0


@dataclass
class CapacityMonitor:
    """Every replica runs it. While the cluster cannot be read, its last result applies. Thread-safe."""

    list_pods: Callable[[FunctionId | None], Sequence[Json]]
    list_rejected_revisions: Callable[[], Sequence[Json]]
    shortages: Mapping[FunctionId, Shortage] = field(default_factory=dict)

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of functions that wait. Raises DependencyUnavailable."""
        revisions = self.list_rejected_revisions()
        self.shortages = assess_capacity(self.list_pods(None), revisions)
        return len(self.shortages)

    def find(self, function: FunctionId) -> Shortage | None:
        """Return why an instance of a function cannot start."""
        return self.shortages.get(function)
