"""Computes a revision's pod count like Knative's autoscaler. Pure: the time is passed in.

As in Knative, the count is derived from the mean concurrency and the target utilization. Scaling up uses only
the last tick. Scaling down uses the highest count within the idle time. The last pod then stays for the
retention period.
"""

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kn_common.durations import parse_go_duration

_PREFIX = "autoscaling.knative.dev/"
_DEFAULT_TARGET = 100.0
_DEFAULT_UTILIZATION = 70.0


@dataclass(frozen=True, kw_only=True)
class ServingOptions:
    """Serving settings, which correspond to Knative's config-autoscaler and config-deployment."""

    scale_to_zero_seconds: float = 30.0
    """How long a revision may be idle before its pods stop, unless its annotations override it."""
    tick_seconds: float = 0.5
    """The interval of scaling decisions. Scaling from zero is immediate."""
    max_queued: int = 10_000
    """The maximum number of queued requests per revision. Additional ones get 503."""
    progress_deadline_seconds: float = 600.0
    """How long a new revision may take to become ready."""


@dataclass(frozen=True, kw_only=True)
class Scaling:
    """Limits and target of one revision's scale."""

    min_scale: int = 0
    max_scale: int = 0
    """The maximum number of pods. 0 means no limit."""
    initial_scale: int = 1
    """The number of pods that a new revision must start before it is ready."""
    activation_scale: int = 1
    """The number of pods to start when scaling from zero."""
    target: float = _DEFAULT_TARGET * _DEFAULT_UTILIZATION / 100
    """The target number of concurrent requests per pod."""
    concurrency_limit: int = 0
    """The maximum number of concurrent requests per pod. 0 means no limit."""
    idle_seconds: float = 30.0
    """How long the load must stay low before the revision is scaled down, in seconds."""
    retention_seconds: float = 0.0
    """How much longer the last pod stays before the revision is scaled to zero, in seconds."""

    @classmethod
    def of(cls, revision: Mapping[str, Any], *, idle_seconds: float) -> "Scaling":
        """Read a revision's settings. `idle_seconds` is the default. Invalid values are ignored."""
        annotations = _Annotations(revision["metadata"].get("annotations") or {})
        limit = int(revision["spec"].get("containerConcurrency") or 0)
        target = annotations.number("target", _DEFAULT_TARGET)
        target = min(target, limit) if limit else target
        utilization = annotations.number("target-utilization-percentage", _DEFAULT_UTILIZATION) / 100
        delay = annotations.duration("scale-down-delay", annotations.duration("window", idle_seconds))
        min_scale = int(annotations.number("min-scale", annotations.number("minScale", 0)))
        return cls(
            min_scale=min_scale,
            max_scale=int(annotations.number("max-scale", annotations.number("maxScale", 0))),
            initial_scale=max(1, int(annotations.number("initial-scale", 1)), min_scale),
            activation_scale=max(1, int(annotations.number("activation-scale", 1))),
            target=max(target * utilization, 0.01),
            concurrency_limit=limit,
            idle_seconds=delay,
            retention_seconds=annotations.duration("scale-to-zero-pod-retention-period", 0.0),
        )

    def bounded(self, pods: int) -> int:
        """Clamp a pod count to the scale bounds."""
        return max(self.min_scale, min(pods, self.max_scale) if self.max_scale else pods)


class _Annotations:
    def __init__(self, annotations: Mapping[str, str]) -> None:
        self._annotations = annotations

    def number(self, name: str, default: float) -> float:
        try:
            value = float(self._annotations[_PREFIX + name])
        except (KeyError, ValueError):
            return default
        return value if math.isfinite(value) and value >= 0 else default

    def duration(self, name: str, default: float) -> float:
        try:
            return parse_go_duration(self._annotations.get(_PREFIX + name, ""))
        except ValueError:
            return default


class Autoscaler:
    """Computes the desired number of pods from a revision's concurrency at each tick."""

    def __init__(self, scaling: Scaling) -> None:
        self.scaling = scaling
        self._history: deque[tuple[float, int]] = deque()
        self._last_needed_at = -math.inf

    def observe(self, now: float, concurrency: float) -> int:
        """Record the mean concurrency since the last call, and return the desired number of pods.

        `now` is in seconds.
        """
        # Round, so that a request that finished a microsecond ago does not add a pod.
        self.record_desired(now, math.ceil(round(concurrency / self.scaling.target, 3)))
        pods = max(pods for _, pods in self._history)
        is_retained = now < self._last_needed_at + self.scaling.idle_seconds + self.scaling.retention_seconds
        return self.scaling.bounded(max(pods, int(is_retained)))

    def record_desired(self, now: float, pods: int) -> None:
        """Record the currently desired number of pods, and drop records older than the idle time."""
        if pods:
            self._last_needed_at = now
        while self._history and self._history[-1][1] <= pods:
            self._history.pop()
        self._history.append((now, pods))
        # The last record before the window still applies at its beginning.
        while len(self._history) > 1 and self._history[0][0] < now - self.scaling.idle_seconds:
            self._history.popleft()
