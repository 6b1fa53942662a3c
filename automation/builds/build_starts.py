"""Starts new builds immediately if a slot is free, and queued builds when a slot becomes free.

A queued build has a suspended Job, which a second update of the function's stack resumes. With a reserved
slot, the first update creates a running Job.
"""

import contextlib
import datetime
import logging
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from automation.builds.queue import BuildQueueReader, QueueSnapshot, build_queue, suspended_job_names
from automation.errors import DependencyUnavailable, PlatformError, StackBusy
from automation.events.model import FunctionId
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.periodic.periodic_tasks import Isolated
from automation.ports import BuildObserver, Reservation
from kn_common.system import REAL, System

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
