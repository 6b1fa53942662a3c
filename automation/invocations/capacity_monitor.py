"""Tracks which functions wait for capacity, so that a failed request costs no request to the cluster.

A ReplicaSet retries a rejected pod with a backoff of up to 17 minutes, and reports its first rejection until
then. Once the quota has room, the monitor therefore changes an annotation of the Revision. Knative copies it
to the pod template, so the Deployment starts a rolling update, whose first pod is created at once.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from automation.events.model import FunctionId
from automation.functions.capacity import assess_capacity, find_starting_revisions, has_room
from automation.functions.pod_status import Json
from automation.functions.shortages import Shortage
from automation.periodic.periodic_tasks import ShouldStop
from kn_common.system import REAL, System

CAPACITY_SECONDS: Final = 4.0
RETRY: Final = "lambda.knative.dev/retry"
"""Knative updates an annotation of an existing Deployment only if its key contains `knative.dev/`."""
MAX_RETRIES_PER_RUN: Final = 50


@dataclass
class CapacityMonitor:
    """Every replica runs it. While the cluster cannot be read, its last result applies. Thread-safe."""

    list_pods: Callable[[FunctionId | None], Sequence[Json]]
    list_rejected_revisions: Callable[[], Sequence[Json]]
    list_quotas: Callable[[], Sequence[Json]]
    annotate_revision: Callable[[str, Mapping[str, str]], None]
    system: System = REAL
    shortages: Mapping[FunctionId, Shortage] = field(default_factory=dict)

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of functions that wait. Raises DependencyUnavailable."""
        revisions = {each["metadata"]["name"]: each for each in self.list_rejected_revisions()}
        pods, outdated = self.list_pods(None), self._find_outdated(revisions)
        for name in outdated & find_starting_revisions(pods):
            del revisions[name]
        stalled = [revision for name, revision in revisions.items() if name in outdated]
        shortages = assess_capacity(pods, revisions.values())
        for function in map(FunctionId.from_labels, stalled):
            shortages[function] = shortages[function]._replace(quota="")
        self.shortages = shortages
        self._retry(stalled)
        return len(shortages)

    def find(self, function: FunctionId) -> Shortage | None:
        """Return why an instance of a function cannot start."""
        return self.shortages.get(function)

    def _find_outdated(self, revisions: Mapping[str, Json]) -> set[str]:
        """Return the names of the Revisions that report a quota that is no longer full."""
        quotas = self.list_quotas() if revisions else ()
        return {name for name, revision in revisions.items() if has_room(revision, quotas)}

    def _retry(self, revisions: Sequence[Json]) -> None:
        # All replicas agree on the value. It alternates each minute, because each new one adds a ReplicaSet.
        value = str(int(self.system.time() // 60) % 2)
        due = [each for each in revisions if each["metadata"].get("annotations", {}).get(RETRY) != value]
        # In random order, a Revision that cannot be patched does not block the others.
        for revision in self.system.random.sample(due, min(len(due), MAX_RETRIES_PER_RUN)):
            self.annotate_revision(revision["metadata"]["name"], {RETRY: value})
