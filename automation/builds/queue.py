"""The build queue, which decides which builds start when concurrency is limited.

A build that finds no free slot gets a suspended Job. Every replica lists the Jobs and picks the next build
from them alone (`automation/functions/build_queue.py` defines the order). Admissions and reservations are
first written to the ConfigMap `knative-lambda-build-turns`, where the API server rejects the slower of two
replicas. The limit therefore holds across replicas, and any replica can complete an admission that another
started.
"""

import contextlib
import datetime
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.errors import DependencyUnavailable, PlatformError, StackBusy
from automation.events.model import FunctionId, Priority
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.functions.pod_status import job_end
from automation.periodic_tasks import Isolated
from automation.ports import Admissions, BuildObserver, Reservation
from automation.settings import BuildLimits
from components.manifests import kaniko
from kn_common.state_storage.system import REAL, System

# Reads the environment's build queue from the Jobs in the cluster.
#
# A recorded admission counts as a running build, and any replica may start it. A reservation also counts: its
# build is not queued, and its Job is being created.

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
        self, observer: BuildObserver, limits: BuildLimits, clock: Callable[[], datetime.datetime]
    ) -> None:
        self.limits = limits
        self._observer = observer
        self._clock = clock
        self._cached: QueueSnapshot | None = None
        self._released: dict[str, datetime.datetime] = {}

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


# Starts new builds immediately if a slot is free, and queued builds when a slot becomes free.
#
# A queued build has a suspended Job, which a second update of the function's stack resumes. With a reserved
# slot, the first update creates a running Job.

_MAX_ATTEMPTS: Final = 5
"""Attempts to reserve a slot while other replicas change the admissions."""


class BuildSlots:
    """Build slots across all replicas. Thread-safe.

    The API server rejects a write to outdated admissions. If a write succeeds, no build has started since the
    queue was read, so the cached queue is correct except for builds that have ended.
    """

    def __init__(
        self,
        observer: BuildObserver,
        queue: BuildQueueReader,
        clock: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._observer = observer
        self._queue = queue
        self._clock = clock
        self._lock = system.lock()

    @contextlib.contextmanager
    def reserve(
        self, function: FunctionId, job_name: str, *, small: bool = False
    ) -> Iterator[BuildQueue | None]:
        """Reserve a slot while the Job of a new build is created, and yield None.

        If no slot is free, yield the queue that the build must wait in. `small` is passed to
        `BuildQueue.has_capacity`. Raises DependencyUnavailable.
        """
        with self._lock:
            queue = self._reserve(function, job_name, small)
        try:
            yield queue
        except BaseException:
            self._queue.invalidate()  # there may be no Job
            raise
        finally:
            if queue is None:
                self._queue.release(job_name)

    def _reserve(self, function: FunctionId, job_name: str, small: bool) -> BuildQueue | None:
        for _ in range(_MAX_ATTEMPTS):
            snapshot, now = self._queue.snapshot(function.third_party_id), self._clock()
            if not snapshot.queue.has_capacity(function.third_party_id, small=small):
                break
            reservation = Reservation(job_name, function.third_party_id, now)
            active = self._queue.active_reservations(snapshot.admissions.reserved)
            admissions = replace(snapshot.admissions, reserved=(*active, reservation))
            if version := self._observer.record_admissions(admissions):
                job = BuildJob(name=job_name, function=function, since=now, waits=False)
                queue = replace(snapshot.queue, jobs=(*snapshot.queue.jobs, job))
                self._queue.cache(QueueSnapshot(snapshot.at, queue, replace(admissions, version=version)))
                return None
            self._queue.invalidate()
        return snapshot.queue


WAITING_SECONDS: Final = 5.0
"""Polling interval while builds are queued. Events that may free a slot also trigger a run."""

_LOG: Final = logging.getLogger(__name__)

Admit = Callable[[FunctionId, str], bool]
"""Starts this Job's build. Returns False if it is no longer queued. Raises PlatformError."""


class BuildStarter:
    """Starts queued builds. Not thread-safe."""

    def __init__(
        self,
        observer: BuildObserver,
        queue: BuildQueueReader,
        admit: Admit,
        clock: Callable[[], datetime.datetime],
    ) -> None:
        self._observer = observer
        self._queue = queue
        self._admit = admit
        self._clock = clock
        self._waiting = False

    def next_interval(self) -> float | None:
        """Return a shorter interval while builds are queued, or None for the default."""
        return WAITING_SECONDS if self._waiting else None

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Start as many queued builds as the limits allow, and return their number.

        Without limits, all queued builds start. Raises DependencyUnavailable.
        """
        started, skipped = 0, frozenset[str]()
        for _ in range(_MAX_ATTEMPTS):
            admitted = self._record_admissions(skipped)
            if admitted is None:
                continue  # another replica admitted builds concurrently
            results = {
                name: self._try_start(function, name) for function, name in admitted if not should_stop()
            }
            started += sum(result is True for result in results.values())
            not_started = frozenset(name for name, result in results.items() if result is False)
            skipped |= not_started
            if not not_started or should_stop():
                break
        return started

    def _record_admissions(self, skipped: frozenset[str]) -> list[tuple[FunctionId, str]] | None:
        """Record admissions and return the builds to start, or None on a write conflict."""
        # Admissions are read before Jobs, so that a build that starts meanwhile still counts.
        admissions = self._queue.admissions()
        now, jobs = self._clock(), self._observer.jobs()
        waiting = suspended_job_names(jobs)
        self._waiting = bool(waiting)
        pending = (admissions.jobs & waiting) - skipped
        queue = build_queue(jobs, self._queue.limits, pending, admissions.reserved)
        self._queue.cache(QueueSnapshot(now, queue, admissions))
        admissible = queue.admissible(skipped)
        if admissible and self._observer.has_unschedulable_build():
            # Kubernetes retries an unschedulable build after up to 10 s. Newer builds would take its capacity
            # each time.
            admissible = ()
        admitted = [*(job for job in queue.jobs if job.name in pending), *admissible]
        names = frozenset(job.name for job in admitted) | self._record_started(
            queue, admissions.jobs - waiting
        )
        if names != admissions.jobs and not self._observer.record_admissions(replace(admissions, jobs=names)):
            return None
        return [(job.function, job.name) for job in admitted]

    def _record_started(self, queue: BuildQueue, started: frozenset[str]) -> frozenset[str]:
        """Record in the function stacks that admitted Jobs have started, and return the failures.

        A replica may have exited between starting a Job and recording it.
        """
        jobs = [job for job in queue.jobs if job.name in started]
        return frozenset(job.name for job in jobs if self._try_start(job.function, job.name) is None)

    def _try_start(self, function: FunctionId, job_name: str) -> bool | None:
        """Start a build. Return False if it is no longer queued, or None to retry in the next run."""
        with Isolated("failed to start a build", kl_function=str(function), kl_job=job_name):
            return self._start(function, job_name)
        return False

    def _start(self, function: FunctionId, job_name: str) -> bool | None:
        extra = {"kl_function": str(function), "kl_job": job_name}
        try:
            started = self._admit(function, job_name)
        except (DependencyUnavailable, StackBusy) as error:
            # Another replica may be starting the build, so it keeps its slot.
            _LOG.info("cannot start a build yet", extra={**extra, "kl_error": error.message})
            return None
        except PlatformError as error:
            reason = "; ".join([error.message, *error.details])
            _LOG.warning("failed to start a build", extra={**extra, "kl_error": reason})
            return False
        if started:
            _LOG.info("started a queued build", extra=extra)
        return started
