"""Remembers when the pods of tenants ran and what they requested, from the events of the pod watch.

A watch reports every pod, however briefly it exists. All values come from the API server, and none from a
pod's own processes.
"""

import math
from collections.abc import Set
from dataclasses import dataclass, replace
from typing import Final

from automation.events.field_readers import parse_time
from automation.events.model import FunctionId
from automation.metering.intervals import Interval
from automation.ports import Json
from kn_common.kubernetes_client.pod_resources import pod_request
from kn_common.system import REAL, System

_MIN_SECONDS: Final = 1
"""Kubernetes records whole seconds, so a shorter pod would not count at all."""


@dataclass(frozen=True, kw_only=True)
class Lifetime:
    """The time for which a pod has reserved its requests on a node, in seconds since the epoch."""

    function: FunctionId
    cores: float
    gib: float
    start: float
    end: float = math.inf

    def ended_by(self, moment: float) -> "Lifetime":
        """Return the lifetime of this pod, given that it no longer runs at that time."""
        return replace(self, end=min(self.end, max(moment, self.start + _MIN_SECONDS)))


class PodLifetimes:
    """The pods that one replica has seen, and when it was watching. Thread-safe."""

    def __init__(self, system: System = REAL) -> None:
        self._lock = system.lock()
        self._by_uid: dict[str, Lifetime] = {}
        self._watched: list[Interval] = []

    def update(self, pod: Json, now: float, *, is_deleted: bool = False) -> None:
        """Record the state of a pod. One that no node has accepted reserves nothing."""
        metadata, status = pod["metadata"], pod.get("status", {})
        if (start := _parse_seconds(status.get("startTime"))) is None:
            return
        with self._lock:
            known = self._by_uid.get(metadata["uid"])
            lifetime = known or Lifetime(
                function=FunctionId.from_labels(pod),
                cores=pod_request(pod["spec"], "cpu"),
                gib=pod_request(pod["spec"], "memory") / 2**30,
                start=start,
            )
            if status.get("phase") in ("Succeeded", "Failed"):
                lifetime = lifetime.ended_by(_finished_at(status) or (now if known else start))
            elif is_deleted:
                lifetime = lifetime.ended_by(now)
            elif deadline := _parse_seconds(metadata.get("deletionTimestamp")):
                # The pod of a lost node stays in the API after its grace period. The last update of any other
                # pod moves the deadline back to the start of that period.
                is_final = metadata.get("deletionGracePeriodSeconds") == 0
                lifetime = lifetime.ended_by(now if known and is_final else deadline)
            self._by_uid[metadata["uid"]] = lifetime

    def begin_watch(self, listed_uids: Set[str], now: float) -> None:
        """Record a complete listing. Pods that it lacks count until the previous watch was last confirmed."""
        with self._lock:
            confirmed_at = self._watched[-1][1] if self._watched else now
            for uid in self._by_uid.keys() - listed_uids:
                self._by_uid[uid] = self._by_uid[uid].ended_by(confirmed_at)
            self._watched.append((now, now))

    def confirm_watch(self, now: float) -> None:
        """Record that no event has been missed since the last listing."""
        with self._lock:
            self._watched[-1] = self._watched[-1][0], now

    def snapshot(self) -> tuple[list[Lifetime], list[Interval]]:
        """Return the lifetimes, and the ascending intervals for which they include every pod."""
        with self._lock:
            return list(self._by_uid.values()), list(self._watched)

    def forget(self, before: float) -> None:
        """Drop what ended before a time."""
        with self._lock:
            self._by_uid = {uid: pod for uid, pod in self._by_uid.items() if pod.end > before}
            self._watched[:-1] = [(start, end) for start, end in self._watched[:-1] if end > before]


def _finished_at(status: Json) -> float:
    """Return when a pod's last container ended, or 0 if that is unknown."""
    containers = (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ()))
    exits = (container.get("state", {}).get("terminated") or {} for container in containers)
    return max((_parse_seconds(state.get("finishedAt")) or 0 for state in exits), default=0)


def _parse_seconds(timestamp: str | None) -> float | None:
    moment = parse_time(timestamp)
    return moment.timestamp() if moment else None
