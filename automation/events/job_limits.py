"""The limits of a function's runs as Jobs."""

from dataclasses import dataclass
from typing import Final

from automation.events.scalar_field import scalar
from kn_common import quantities

GPU: Final = "nvidia.com/gpu"
MAX_DEVICES: Final = 1000
MAX_PAYLOAD_BYTES: Final = 64 * 1024
"""Maximum data size of an event that starts a Job, because the Job object contains it."""


@dataclass(frozen=True, kw_only=True)
class JobLimits:
    """The resource limits and placement of one run."""

    timeout_seconds: int = scalar(
        "jobs.timeoutSeconds",
        (1, 7 * 24 * 3600),
        "The maximum duration of a run, in seconds. The stack key `functionJobSeconds` limits it.",
        aliases=("timeout_seconds",),
        default=3600,
    )
    cpu: str = "1"
    memory: str = "1Gi"
    """Kubernetes quantities for both request and limit, so that a long run is isolated from other pods."""
    devices: tuple[tuple[str, int], ...] = ()
    """Extended resources and their counts, sorted by name."""
    node_selector: tuple[tuple[str, str], ...] = ()
    """Labels of the nodes that it may run on, sorted."""
    tries: int = scalar(
        "jobs.tries",
        (1, 10),
        "The maximum number of attempts. A run is retried if its pod is lost or it fails with a retryable "
        "error.",
        default=3,
    )
    schedules: tuple[str, ...] = ()
    """Names of the function's schedules that run it as a Job."""

    @property
    def _sizes(self) -> dict[str, tuple[float, object]]:
        """Each limit by name, as a number and as it is written."""
        counts = {"timeoutSeconds": self.timeout_seconds, "tries": self.tries, **dict(self.devices)}
        return {
            "cpu": (quantities.number(self.cpu), self.cpu),
            "memory": (quantities.number(self.memory), self.memory),
            **{name: (number, number) for name, number in counts.items()},
        }

    def exceeded_by(self, requested: "JobLimits") -> list[str]:
        """Describe each requested value that exceeds these limits."""
        limits = self._sizes
        return [
            f"{name} {text} is not allowed; allowed: at most {limits[name][1] if name in limits else 0}"
            for name, (size, text) in requested._sizes.items()
            if size > (limits[name][0] if name in limits else 0)
        ]


@dataclass(frozen=True, kw_only=True)
class JobChanges:
    """Limits that one event sets for its run. None means that the function's limit applies."""

    timeout_seconds: int | None = None
    cpu: str | None = None
    memory: str | None = None
    devices: tuple[tuple[str, int], ...] | None = None
    node_selector: tuple[tuple[str, str], ...] | None = None
    tries: int | None = None
