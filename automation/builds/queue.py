"""Reads the environment's build queue from the Jobs in the cluster.

A recorded admission counts as a running build, and any replica may start it. A reservation also counts: its
build is not queued, and its Job is being created.

A build that finds no free slot gets a suspended Job. Every replica lists the Jobs and picks the next build
from them alone (`automation/functions/build_queue.py` defines the order). Admissions and reservations are
first written to the ConfigMap `knative-lambda-build-turns`, where the API server rejects the slower of two
replicas. The limit therefore holds across replicas, and any replica can complete an admission that another
started.
"""

import datetime
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.events.model import FunctionId, Priority
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.functions.job_status import job_end
from automation.ports import Admissions, BuildObserver, Reservation
from automation.settings import BuildLimits
from components.manifests import kaniko

CACHE_TTL: Final = datetime.timedelta(seconds=5)
"""Age up to which a queue may be reused."""

RESERVATION_TTL: Final = datetime.timedelta(seconds=15)
"""Time after which a reservation of an exited process or another replica expires.

A build whose Job takes longer to create may exceed the limit.
"""
_EPOCH: Final = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
Json = Mapping[str, Any]


@dataclass(frozen=True)
class QueueSnapshot:
    """A snapshot of the queue and of the admissions that were read with it."""

    at: datetime.datetime
    queue: BuildQueue
    admissions: Admissions


class BuildQueueReader:
    """Reads the queue and caches it for CACHE_TTL. Thread-safe."""

    def __init__(
        self,
        observer: BuildObserver,
        get_limits: Callable[[], BuildLimits],
        clock: Callable[[], datetime.datetime],
    ) -> None:
        self._get_limits = get_limits
        self._observer = observer
        self._clock = clock
        self._cached: QueueSnapshot | None = None
        self._released: dict[str, datetime.datetime] = {}

    @property
    def limits(self) -> BuildLimits:
        """The current limits."""
        return self._get_limits()

    def read_if_limited(self) -> BuildQueue | None:
        """Return the queue, or None if the environment has no limits. Raises DependencyUnavailable."""
        return self.read() if self.limits.are_set else None

    def read_for_new_build(self, third_party_id: str) -> BuildQueue | None:
        """Return the queue for a new build (see `snapshot`), or None if there are no limits."""
        return self.snapshot(third_party_id).queue if self.limits.are_set else None

    def read(self) -> BuildQueue:
        """Return the queue, at most CACHE_TTL old. Raises DependencyUnavailable."""
        return self.snapshot().queue

    def snapshot(self, third_party_id: str = "") -> QueueSnapshot:
        """Return the queue and its admissions, at most CACHE_TTL old. Raises DependencyUnavailable.

        For a tenant's new build, an older snapshot with free capacity is sufficient. If builds have started
        since, the API server rejects the reservation.
        """
        cached, now = self._cached, self._clock()
        if cached and third_party_id:  # Its quota may have changed.
            cached = replace(cached, queue=replace(cached.queue, limits=self.limits))
        if cached and (
            now - cached.at < CACHE_TTL or (third_party_id and cached.queue.has_capacity(third_party_id))
        ):
            return cached
        admissions = self.admissions()
        queue = build_queue(self._observer.jobs(), self.limits, admissions.jobs, admissions.reserved)
        return self.cache(QueueSnapshot(now, queue, admissions))

    def cache(self, snapshot: QueueSnapshot) -> QueueSnapshot:
        """Cache a queue that was just read, and return it."""
        self._cached = snapshot
        return snapshot

    def invalidate(self) -> None:
        """Discard the cached queue."""
        self._cached = None

    def admissions(self) -> Admissions:
        """Return the recorded admissions. Read them before the Jobs, so that no build is missed."""
        now, recorded = self._clock(), self._observer.admissions()
        self._released = {
            name: released_at
            for name, released_at in self._released.items()
            if now - released_at < RESERVATION_TTL
        }
        return replace(recorded, reserved=self.active_reservations(recorded.reserved))

    def active_reservations(self, reserved: Iterable[Reservation]) -> tuple[Reservation, ...]:
        """Return the reservations that have not expired or been released."""
        now = self._clock()
        unexpired = (reservation for reservation in reserved if now - reservation.at < RESERVATION_TTL)
        return tuple(
            reservation
            for reservation in unexpired
            if reservation.at > self._released.get(reservation.job_name, _EPOCH)
        )

    def release(self, job_name: str) -> None:
        """Release this process's reservation for a build whose Job was created or abandoned."""
        self._released[job_name] = self._clock()


def build_queue(
    jobs: Iterable[Json],
    limits: BuildLimits,
    admitted: frozenset[str] = frozenset(),
    reserved: Iterable[Reservation] = (),
) -> BuildQueue:
    """Return the queue of unfinished build Jobs and of reservations that have no Job yet.

    These reservations and the Jobs in `admitted` count as running.
    """
    existing = [job for job in map(_build_job, jobs) if job]
    names = {job.name for job in existing}
    current = (replace(job, waits=job.waits and job.name not in admitted) for job in existing)
    reserved_jobs = (
        _reserved_job(reservation) for reservation in reserved if reservation.job_name not in names
    )
    return BuildQueue(jobs=(*current, *reserved_jobs), limits=limits)


def _reserved_job(reserved: Reservation) -> BuildJob:
    function = FunctionId(reserved.third_party_id, "")
    return BuildJob(name=reserved.job_name, function=function, since=reserved.at, waits=False)


def suspended_job_names(jobs: Iterable[Json]) -> frozenset[str]:
    """Return the names of the suspended Jobs."""
    return frozenset(job.name for job in map(_build_job, jobs) if job and job.waits)


def _build_job(job: Json) -> BuildJob | None:
    """Return a Job's build, or None if the Job has finished, is being deleted or has no function."""
    metadata, labels = job["metadata"], job["metadata"].get("labels") or {}
    tenant, function_name = (
        labels.get(f"build.notifi.network/{label}-id") for label in ("third-party", "parser")
    )
    if metadata.get("deletionTimestamp") or job_end(job) or not tenant or not function_name:
        return None
    annotations = metadata.get("annotations") or {}
    since = annotations.get(kaniko.QUEUED_AT) or metadata.get("creationTimestamp")
    return BuildJob(
        name=metadata["name"],
        function=FunctionId(tenant, function_name),
        build_id=labels.get(kaniko.BUILD_ID, ""),
        priority=annotations.get(kaniko.PRIORITY, Priority.NORMAL),
        since=datetime.datetime.fromisoformat(since) if since else _EPOCH,
        waits=bool(job["spec"].get("suspend")),
    )
