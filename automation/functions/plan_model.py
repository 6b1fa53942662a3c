"""The data model of a plan: its steps, code changes and resource demand.

A plan consists of the steps that the engine previews for the state after the event and its build.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from automation.api_types.plans import (
    CodeChangeJson,
    DemandJson,
    DifferenceJson,
    FileChangeJson,
    PlanJson,
    PlanStepJson,
)
from automation.events.job_limits import JobLimits
from automation.functions.plan_permissions import Permission, granted_permissions, is_function, object_name
from components.constants.prices import CORE_HOUR, GIB_HOUR, HOURS_IN_A_MONTH
from components.manifests.function import list_pod_containers, read_keep_warm_seconds
from kn_common import quantities


@dataclass(frozen=True)
class Demand:
    """Resource requests of all pods that a function may have at one time."""

    cores: float = 0.0
    gib: float = 0.0
    always: float = 0.0
    """The fraction that is requested without any traffic, because of the minimum scale."""
    warm: float = 0.0
    """The fraction that a warm instance requests after the last request. 0 if there is a minimum scale."""
    without_proxy: tuple[float, float] = (0.0, 0.0)
    """Cores and GiB without queue-proxy. Plan IDs cover these, so that they outlast a change of its keys."""

    def __add__(self, other: "Demand") -> "Demand":
        """Return the combined demand."""
        return Demand(self.cores + other.cores, self.gib + other.gib)

    @property
    def monthly_usd(self) -> float:
        """Cost per month in US dollars."""
        return HOURS_IN_A_MONTH * (self.cores * CORE_HOUR + self.gib * GIB_HOUR)

    def as_json(self) -> DemandJson:
        """Return the fields of a plan's JSON."""
        return {
            "cores": round(self.cores, 3),
            "gib": round(self.gib, 3),
            "monthly_usd": round(self.monthly_usd, 2),
        }


def service_demand(manifest: Mapping[str, Any]) -> Demand | None:
    """Return the demand of a function's Knative Service, or None for any other object."""
    if not is_function(manifest):
        return None
    scale = manifest["spec"]["template"]["metadata"]["annotations"]
    pods = int(scale["autoscaling.knative.dev/max-scale"])
    requests = [container["resources"]["requests"] for container in list_pod_containers(manifest)]
    min_pods = int(scale.get("autoscaling.knative.dev/min-scale", 0))
    return Demand(
        *_sum_requests(requests, pods),
        min_pods / pods,
        1 / pods if read_keep_warm_seconds(manifest) and not min_pods else 0.0,
        _sum_requests(requests[:-1], pods),
    )


def _sum_requests(requests: Sequence[Mapping[str, str]], pods: int) -> tuple[float, float]:
    cores = pods * sum(quantities.number(request["cpu"]) for request in requests)
    return cores, pods * sum(quantities.number(request["memory"]) for request in requests) / 2**30


def job_demand(limits: JobLimits, concurrency: int) -> Demand:
    """Return the demand of a function's Jobs at their maximum concurrency."""
    return Demand(
        concurrency * quantities.number(limits.cpu), concurrency * quantities.number(limits.memory) / 2**30
    )


NEW: Final = "new"
CHANGED: Final = "changed"
REMOVED: Final = "removed"

_MAX_DIFF_CHARACTERS: Final = 128 * 1024
"""Maximum size of the diffs in a plan. For further files, only the line counts are included."""


@dataclass(frozen=True, kw_only=True)
class Difference:
    """A property that differs. `before` or `after` is None if there is no value."""

    path: str
    """Path such as `spec.template.spec.containers[0].image`."""
    before: Any
    after: Any
    replaces: bool = False
    """Whether the change replaces the resource."""

    def as_json(self) -> DifferenceJson:
        """Return the fields of a plan's JSON."""
        return {"path": self.path, "before": self.before, "after": self.after, "replaces": self.replaces}


@dataclass(frozen=True, kw_only=True)
class Step:
    """Planned operation on one resource. Secrets in the inputs are masked."""

    op: str
    """Pulumi's name of the operation, such as create, update, replace or delete."""
    type: str
    """Pulumi type token, such as `kubernetes:batch/v1:Job`."""
    name: str
    """Name of the resource in the program."""
    id: str
    """The provider's ID, such as `namespace/name`. Empty for a new resource."""
    reason: str = ""
    """Reason for a replacement."""
    differences: tuple[Difference, ...] = ()
    before: Mapping[str, Any] = field(default_factory=dict)
    """All current inputs. Empty for a new resource."""
    after: Mapping[str, Any] = field(default_factory=dict)
    """All planned inputs. Empty for a deleted resource."""

    @property
    def kind(self) -> str:
        """Kind of the object, such as `Job`."""
        return self.type.rpartition(":")[2]

    @property
    def removes(self) -> bool:
        """Whether an object is deleted or replaced. Build Jobs are excluded, because that is routine."""
        return self.op in ("replace", "delete") and self.kind != "Job"

    def as_json(self) -> PlanStepJson:
        """Return the step as JSON, with all inputs for a new resource, or else the differences."""
        step: PlanStepJson = {
            "op": self.op,
            "type": self.type,
            "name": self.name,
            "id": self.id or object_name(self.after),
            "reason": self.reason,
            "after": self.after,
            "differences": [difference.as_json() for difference in self.differences],
        }
        if not self.reason:
            del step["reason"]
        if self.before:
            del step["after"]
        return step


@dataclass(frozen=True, kw_only=True)
class Plan:
    """All steps of one update, and a digest of the function that they start from."""

    version: str
    steps: tuple[Step, ...]
    runs: Mapping[int, int] = field(default_factory=dict)
    """Number of unfinished durable runs by revision."""
    jobs: tuple[JobLimits | None, JobLimits | None] = (None, None)
    """Job limits before and after the update. None means that Jobs are disabled."""
    jobs_at_once: int = 0
    """Number of the function's Jobs that may run concurrently."""
    running: Demand | None = None
    """Demand of the function's instances, if only the Job limits change."""
    harmed: float = 0
    """Number of recorded invocations that differ or fail in the plan's replay test."""
    restored_rights: tuple[Permission, ...] = ()
    """Permissions that a rollback gains although no object shows them."""

    @property
    def counts(self) -> dict[str, int]:
        """Number of steps by operation."""
        return dict(Counter(step.op for step in self.steps))

    @property
    def changes_jobs(self) -> bool:
        """Whether the Job limits change. This counts as a step, although it affects no object."""
        return self.jobs[0] != self.jobs[1]

    @cached_property
    def demand(self) -> tuple[Demand | None, Demand | None]:
        """Peak demand of instances and Jobs, before and after. None if absent or unchanged."""
        instances = self.instances
        if not any(instances):
            if not self.changes_jobs:
                return instances
            instances = self.running, self.running
        before, after = (
            (instance_demand or Demand()) + job_demand(limits, self.jobs_at_once)
            if limits
            else instance_demand
            for instance_demand, limits in zip(instances, self.jobs, strict=True)
        )
        return before, after

    @cached_property
    def instances(self) -> tuple[Demand | None, Demand | None]:
        """Peak demand of the function's instances, before and after. None if no Service is affected."""
        before = (service_demand(step.before) for step in self.steps)
        after = (service_demand(step.after) for step in self.steps)
        return next(filter(None, before), None), next(filter(None, after), None)

    @cached_property
    def rights(self) -> tuple[tuple[Permission, ...], tuple[Permission, ...]]:
        """The permissions that are gained and those that are lost, each sorted by text."""
        before = {permission for step in self.steps for permission in granted_permissions(step.before)}
        after = {permission for step in self.steps for permission in granted_permissions(step.after)}
        after.update(self.restored_rights)
        return tuple(sorted(after - before, key=str)), tuple(sorted(before - after, key=str))

    def as_json(self) -> PlanJson:
        """Return the steps, their counts, the demand, and the permissions gained and lost."""
        gained, lost = self.rights
        before, after = self.demand
        return {
            "base_version": self.version,
            "changes": self.counts,
            "steps": [step.as_json() for step in self.steps],
            "demand": {
                "before": before.as_json() if before else None,
                "after": after.as_json() if after else None,
            },
            "rights_gained": list(map(str, gained)),
            "rights_lost": list(map(str, lost)),
        }


@dataclass(frozen=True, kw_only=True)
class FileChange:
    """A file that differs."""

    path: str
    change: str
    """NEW, CHANGED or REMOVED."""
    lines: tuple[str, ...] | None
    """Hunks of a unified diff. None if the file is binary or too long to compare."""

    @property
    def added(self) -> int | None:
        """Number of added lines, or None if unknown."""
        return self._count("+")

    @property
    def removed(self) -> int | None:
        """Number of removed lines, or None if unknown."""
        return self._count("-")

    def _count(self, sign: str) -> int | None:
        return None if self.lines is None else sum(line.startswith(sign) for line in self.lines)


@dataclass(frozen=True, kw_only=True)
class CodeChange:
    """How the code of a new revision differs from the code of the running revision."""

    since: int = 0
    """Number of the running revision, or 0 if there is none."""
    files: tuple[FileChange, ...] = ()
    """All files that differ."""
    unknown: str = ""
    """Why the files could not be compared. Empty if they were compared."""

    def as_json(self) -> CodeChangeJson:
        """Return the fields of a plan's JSON."""
        files, budget = list[FileChangeJson](), _MAX_DIFF_CHARACTERS
        for file_change in self.files:
            size = sum(map(len, file_change.lines or ()))
            diff = None if file_change.lines is None or size > budget else list(file_change.lines)
            budget -= size if diff else 0
            files.append(
                {
                    "path": file_change.path,
                    "change": file_change.change,
                    "added": file_change.added,
                    "removed": file_change.removed,
                    "lines": diff,
                }
            )
        return {
            "compared_with": self.since or None,
            "files": None if self.unknown else files,
            "unknown": self.unknown or None,
        }
