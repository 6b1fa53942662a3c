"""Records how function processes exited, because Kubernetes loses that when it deletes their pods."""

import datetime
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from itertools import pairwise, takewhile
from typing import Any, Final

from automation.errors import (
    DependencyUnavailable,
)
from automation.events.model import FunctionId
from automation.functions.node_failures import NodeFailures, assess_failures
from automation.functions.pod_status import ProcessExit, last_container_exit, process_exits
from automation.periodic.periodic_tasks import Isolated
from kn_common.system import REAL, System

PROCESS_EXIT_POLL_SECONDS: Final = 1.0
"""Interval at which the watched pods are checked for exits. The outcome of a crash waits for that."""

Json = Mapping[str, Any]

RESTART_SECONDS: Final = 300.0
"""Maximum backoff before Kubernetes restarts a container."""
STATUS_DELAY_SECONDS: Final = 3.0
"""Time until an exit appears in a pod's status. The kubelet polls every second."""
_PAUSE_SECONDS: Final = 0.2
_RETENTION: Final = datetime.timedelta(days=1)
_MAX_EXITS_PER_FUNCTION: Final = 16
_SERVICE_LABEL: Final = "serving.knative.dev/service"


class ProcessExits:
    """Retains function process exits for a day, because the pods are deleted after a minute.

    `pods` lists the pods of one function or of all, and raises DependencyUnavailable. Thread-safe.
    """

    def __init__(self, pods: Callable[[FunctionId | None], Iterable[Json]], system: System = REAL) -> None:
        self._system = system
        self._pods = pods
        self._exits: dict[str, deque[ProcessExit]] = {}
        self._lock = system.lock()
        self.node_failures = NodeFailures()
        """As of the last poll. The processes of a failed node end without a reported exit."""

    def run_once(self, should_stop: Callable[[], bool]) -> int:
        """Read all pods, and return the number of functions with a recorded exit."""
        pods = list(self._pods(None))
        self._record(pods)
        self.node_failures = assess_failures(pods)
        oldest = self._system.now() - _RETENTION
        with self._lock:
            self._exits = {name: exits for name, exits in self._exits.items() if max(exits).at > oldest}
            return len(self._exits)

    def wait(
        self, function: FunctionId, since: datetime.datetime, seconds: float = STATUS_DELAY_SECONDS
    ) -> ProcessExit | None:
        """Wait until Kubernetes reports an exit after `since`, and return the latest one or None."""
        deadline = self._system.monotonic() + seconds
        while True:
            try:
                pods = list(self._pods(function))
            except DependencyUnavailable:
                pods = []
            self._record(pods)
            last_exit = last_container_exit(pods, since)
            if last_exit or self._system.monotonic() + _PAUSE_SECONDS > deadline:
                return last_exit
            self._system.sleep(_PAUSE_SECONDS)

    def last_before(self, name: str, until: datetime.datetime, revision: str = "") -> ProcessExit | None:
        """Return the last known exit up to a time. `name` is the function's Kubernetes name.

        If `revision` is set, exits of other Knative revisions are ignored.
        """
        with self._lock:
            exits = [process_exit for process_exit in self._exits.get(name, ()) if process_exit.at <= until]
        return max(
            (process_exit for process_exit in exits if revision in ("", process_exit.revision)), default=None
        )

    def count(self, name: str, since: datetime.datetime) -> int:
        """Return the number of known exits since a time. `name` is the function's Kubernetes name."""
        with self._lock:
            return sum(process_exit.at >= since for process_exit in self._exits.get(name, ()))

    def list_consecutive(self, name: str, max_gap: datetime.timedelta) -> list[ProcessExit]:
        """Return the latest exits, newest first, back to the last longer time without one."""
        with self._lock:
            exits = sorted(self._exits.get(name, ()), reverse=True)
        gaps = pairwise([self._system.now(), *(process_exit.at for process_exit in exits)])
        return exits[: len(list(takewhile(lambda gap: gap[0] - gap[1] <= max_gap, gaps)))]

    def _record(self, pods: Iterable[Json]) -> None:
        with self._lock:
            for pod in pods:
                name = pod["metadata"].get("labels", {}).get(_SERVICE_LABEL, "")
                with Isolated("failed to parse a pod status", kl_pod=pod["metadata"].get("name", "")):
                    for process_exit in process_exits(pod):
                        exits = self._exits.setdefault(name, deque(maxlen=_MAX_EXITS_PER_FUNCTION))
                        times = [recorded.at for recorded in exits]
                        if process_exit.at in times:  # An eviction is reported after its container's exit.
                            exits[times.index(process_exit.at)] = process_exit
                        else:
                            exits.append(process_exit)
