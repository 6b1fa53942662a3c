"""An environment's build queue: its limits, and the order in which queued builds start.

The tenant with the fewest running builds goes next, so that one tenant's 500 builds do not delay the others.
Ties go to the build that has waited longest. A priority adds to or subtracts from the waiting time, so a
low-priority build eventually starts too.

Stages never hold up their tenant's production. Its builds count only each other against the tenant's limit,
and they overtake those of stages.

A burst may exceed the limit of queued builds for 5 seconds. `GET /functions/…` shows a build's position under
`build.queue`.
"""

import datetime
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from automation.api_types.builds import QueuePositionJson
from automation.events.model import FunctionId, Priority
from automation.settings import BuildLimits
from components.naming import stages

_HEAD_START: Final[Mapping[str, datetime.timedelta]] = {
    Priority.LOW: datetime.timedelta(minutes=-15),
    Priority.NORMAL: datetime.timedelta(0),
    Priority.HIGH: datetime.timedelta(minutes=15),
    Priority.URGENT: datetime.timedelta(hours=1),
}
"""Waiting time that a priority adds."""
_STAGE_DELAY: Final = datetime.timedelta(hours=1)
"""How much longer the build of a stage must have waited than one of production, to start first."""


@dataclass(frozen=True, kw_only=True)
class BuildJob:
    """A build whose Job has not finished."""

    name: str
    function: FunctionId
    build_id: str = ""
    priority: str = Priority.NORMAL
    since: datetime.datetime
    """Time when the build entered the queue."""
    waits: bool
    amounts: Mapping[str, int] = field(default_factory=dict, compare=False)
    """What the Job of a run uses of its tenant's CPU and memory quotas."""

    @property
    def rank(self) -> tuple[datetime.datetime, str]:
        """Sort key among tenants with the same number of running builds. The smallest goes first."""
        since = self.since + _STAGE_DELAY if self.function.stage else self.since
        return since - _HEAD_START.get(self.priority, datetime.timedelta(0)), self.name


@dataclass(frozen=True, kw_only=True)
class BuildQueue:
    """All running and waiting builds of an environment, and its limits."""

    jobs: tuple[BuildJob, ...] = ()
    limits: BuildLimits
    what: str = "builds"
    """What the Jobs are called in messages."""

    @cached_property
    def running(self) -> Counter[str]:
        """Number of running builds by tenant."""
        return Counter(job.function.owner for job in self.jobs if not job.waits)

    @cached_property
    def waiting(self) -> Counter[str]:
        """Number of queued builds by tenant."""
        return Counter(job.function.owner for job in self.jobs if job.waits)

    @cached_property
    def order(self) -> tuple[BuildJob, ...]:
        """Queued builds in the order in which they will start, if the queue does not change."""
        return tuple(_in_start_order(self.jobs, self.running))

    def has_capacity(self, third_party_id: str, *, small: bool = False) -> bool:
        """Return whether a tenant's new build could start immediately, with no other ahead of it.

        A small build only replaces an image's code, and takes a second or two and few resources. It bypasses
        queued builds, and its limits are doubled.
        """
        tenant_limit = self.limits.running_of(stages.owner_of(third_party_id))
        if small:
            running = [job for job in self.jobs if not job.waits]
            return _is_below_limit(len(running), 2 * self.limits.running) and _is_below_limit(
                _count_competing(running, third_party_id), 2 * tenant_limit
            )
        return _is_below_limit(len(self.jobs), self.limits.running) and _is_below_limit(
            _count_competing(self.jobs, third_party_id), tenant_limit
        )

    def position(self, job_name: str) -> QueuePositionJson | None:
        """Return a queued build's 1-based position and the queue's counts, or None if it is not queued."""
        names = [job.name for job in self.order]
        if job_name not in names:
            return None
        return {
            "position": names.index(job_name) + 1,
            "waiting": len(names),
            "running": self.running.total(),
            "limit": self.limits.running,
        }

    def rejection_reason(self, third_party_id: str) -> str | None:
        """Return why the queue accepts no more builds of a tenant, or None."""
        tenant, stage = stages.split_tenant(third_party_id)
        tenant_count, total = self.waiting[tenant], self.waiting.total()
        counts = f"running {self.what}: {self.running.total()} (limit {self.limits.running})"
        if not _is_below_limit(tenant_count, self.limits.third_party_waiting):
            tenant_summary = (
                f"queued {self.what} of tenant {tenant}: {tenant_count} (limit "
                f"{self.limits.third_party_waiting})"
            )
            return f"the queue is full: {tenant_summary}; {counts}; retry later"
        in_stages = sum(job.waits and job.function.owner == tenant for job in self.jobs if job.function.stage)
        stage_limit = (self.limits.third_party_waiting + 1) // 2  # The other half is reserved for production.
        if stage and not _is_below_limit(in_stages, stage_limit):
            stage_summary = (
                f"queued {self.what} in stages of tenant {tenant}: {in_stages} (limit {stage_limit})"
            )
            return f"the queue is full: {stage_summary}; {counts}; retry later"
        if not _is_below_limit(total, self.limits.waiting):
            total_summary = f"queued {self.what}: {total} (limit {self.limits.waiting})"
            return f"the queue is full: {total_summary}; {counts}; retry later"
        return None

    def admissible(
        self, skipped: Container[str] = (), admit: Callable[[BuildJob], bool] = lambda _: True
    ) -> tuple[BuildJob, ...]:
        """Return the queued builds that may start now, in order, except the Jobs in `skipped`.

        `admit` is called last for each of them. A build that it rejects leaves its place to the next.
        """
        running = [job for job in self.jobs if not job.waits]
        admitted: list[BuildJob] = []
        for job in self.order:
            if not _is_below_limit(len(running), self.limits.running):
                break
            if job.function.owner in self.limits.suspended:
                continue
            competing = _count_competing(running, job.function.third_party_id)
            has_place = _is_below_limit(competing, self.limits.running_of(job.function.owner))
            if job.name not in skipped and has_place and admit(job):
                running.append(job)
                admitted.append(job)
        return tuple(admitted)


def _count_competing(jobs: Iterable[BuildJob], third_party_id: str) -> int:
    """Count the builds that a new one must fit next to. For production, those of stages are omitted."""
    tenant, stage = stages.split_tenant(third_party_id)
    return sum((job.function.owner if stage else job.function.third_party_id) == tenant for job in jobs)


def _is_below_limit(count: int, limit: int) -> bool:
    return not limit or count < limit


def _in_start_order(jobs: Iterable[BuildJob], running: Mapping[str, int]) -> Iterator[BuildJob]:
    """Yield queued builds in start order. Each yielded build counts as running."""
    started, waiting = Counter(running), defaultdict[str, deque[BuildJob]](deque)
    for job in sorted((job for job in jobs if job.waits), key=lambda job: job.rank):
        waiting[job.function.owner].append(job)
    while waiting:
        tenant = min(waiting, key=lambda name: (started[name], waiting[name][0].rank))
        yield waiting[tenant].popleft()
        started[tenant] += 1
        if not waiting[tenant]:
            del waiting[tenant]
