"""Build queue of an environment: its limits, and the order in which waiting builds start. Pure.

The third party with the fewest running builds is next, so that five hundred builds of one do not delay the
others. Among equals, the build that has waited longest is next. A priority adds to the waiting time or
reduces it, so a build of low priority starts in the end, too.

A burst may pass the limit of waiting builds for 5 seconds. `GET /functions/…` shows a build's place under
`build.queue`.
"""

import datetime
from collections import Counter, defaultdict, deque
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from automation.events.model import FunctionId, Priority
from automation.settings import Limits

_HEAD_START: Final[Mapping[str, datetime.timedelta]] = {
    Priority.LOW: datetime.timedelta(minutes=-15),
    Priority.NORMAL: datetime.timedelta(0),
    Priority.HIGH: datetime.timedelta(minutes=15),
    Priority.URGENT: datetime.timedelta(hours=1),
}
"""Waiting time that a priority adds."""


@dataclass(frozen=True, kw_only=True)
class BuildJob:
    """A build whose Job has not ended."""

    name: str
    function: FunctionId
    build_id: str = ""
    priority: str = Priority.NORMAL
    since: datetime.datetime
    """Time when the build entered the queue."""
    waits: bool

    @property
    def rank(self) -> tuple[datetime.datetime, str]:
        """Sort key among third parties with equally many running builds; the smallest goes first."""
        return self.since - _HEAD_START.get(self.priority, datetime.timedelta(0)), self.name


@dataclass(frozen=True, kw_only=True)
class BuildQueue:
    """All running and waiting builds of an environment, and its limits."""

    jobs: tuple[BuildJob, ...] = ()
    limits: Limits
    what: str = "builds"
    """What the Jobs are, for texts."""

    @cached_property
    def running(self) -> Counter[str]:
        """Number of running builds by third party."""
        return Counter(job.function.third_party_id for job in self.jobs if not job.waits)

    @cached_property
    def waiting(self) -> Counter[str]:
        """Number of waiting builds by third party."""
        return Counter(job.function.third_party_id for job in self.jobs if job.waits)

    @cached_property
    def order(self) -> tuple[BuildJob, ...]:
        """Waiting builds in the order in which they will start, if no build is added or ends."""
        return tuple(_in_turn(self.jobs, self.running))

    def has_room(self, third_party_id: str, *, small: bool = False) -> bool:
        """Return whether a new build of a third party could start at once, with no other ahead of it.

        A small one, which only replaces an image's code, takes a second or two and little of a node. It
        passes those that wait, and there may be as many again of them.
        """
        if small:
            own, everybody = self.running[third_party_id], self.running.total()
            return _below(everybody, 2 * self.limits.running) and _below(own, 2 * self.limits.third_party)
        ahead = self.running[third_party_id] + self.waiting[third_party_id]
        everybody = self.running.total() + self.waiting.total()
        return _below(everybody, self.limits.running) and _below(ahead, self.limits.third_party)

    def place(self, job_name: str) -> Mapping[str, int] | None:
        """Return a waiting build's position, from 1, with the queue's counts; None if it does not wait."""
        names = [job.name for job in self.order]
        if job_name not in names:
            return None
        return {
            "position": names.index(job_name) + 1,
            "waiting": len(names),
            "running": self.running.total(),
            "limit": self.limits.running,
        }

    def refusal(self, third_party_id: str) -> str | None:
        """Return the reason why the queue takes no further build of a third party; None if it does."""
        own, everybody = self.waiting[third_party_id], self.waiting.total()
        counts = f"running {self.what}: {self.running.total()} (limit {self.limits.running})"
        if not _below(own, self.limits.third_party_waiting):
            whose = (
                f"queued {self.what} of tenant {third_party_id}: {own} (limit "
                f"{self.limits.third_party_waiting})"
            )
            return f"the queue is full: {whose}; {counts}; retry later"
        if not _below(everybody, self.limits.waiting):
            allowed = f"queued {self.what}: {everybody} (limit {self.limits.waiting})"
            return f"the queue is full: {allowed}; {counts}; retry later"
        return None

    def admissible(self, passed_over: Container[str] = ()) -> tuple[BuildJob, ...]:
        """Return the waiting builds that may start now, in order, without the Jobs in `passed_over`."""
        running = Counter(self.running)
        begun: list[BuildJob] = []
        for job in self.order:
            third_party = job.function.third_party_id
            if not _below(running.total(), self.limits.running):
                break
            if job.name not in passed_over and _below(running[third_party], self.limits.third_party):
                running[third_party] += 1
                begun.append(job)
        return tuple(begun)


def _below(count: int, limit: int) -> bool:
    return not limit or count < limit


def _in_turn(jobs: Iterable[BuildJob], running: Mapping[str, int]) -> Iterator[BuildJob]:
    """Yield waiting builds in the order in which they start; a yielded build counts as running."""
    begun, waiting = Counter(running), defaultdict[str, deque[BuildJob]](deque)
    for job in sorted((job for job in jobs if job.waits), key=lambda job: job.rank):
        waiting[job.function.third_party_id].append(job)
    while waiting:
        third_party = min(waiting, key=lambda one: (begun[one], waiting[one][0].rank))
        yield waiting[third_party].popleft()
        begun[third_party] += 1
        if not waiting[third_party]:
            del waiting[third_party]
