"""The queue of builds, if their number is limited: who may start at once, and who has the next turn.

Where builds are limited, one that finds no free slot gets a suspended Job. Every replica lists the Jobs and
decides by them alone which build is next (`automation/functions/build_queue.py` has the order). Turns and
taken slots are written to the ConfigMap `knative-lambda-build-turns` first, and the API server refuses the
slower of two replicas. So the limit holds over all of them, and any replica can finish a turn that another
began.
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
from automation.functions.pods import job_end
from automation.periodic_tasks import Isolated
from automation.ports import Admissions, BuildObserver, Reservation
from automation.settings import Limits
from components.manifests import kaniko
from state_storage.system import REAL, System

# Reads the environment's build queue from the Jobs in the cluster.
#
# A recorded admission counts as a running build, and any replica may carry it out. So does a reservation: its
# build does not wait, and its Job is being created.

FRESH: Final = datetime.timedelta(seconds=5)
"""Age up to which a queue may be reused."""

RESERVED_FOR: Final = datetime.timedelta(seconds=15)
"""Time after which a reservation of an ended process, or of another replica, no longer counts.

A build whose Job takes longer to create may pass the limit.
"""
_LONG_AGO: Final = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
Json = Mapping[str, Any]


@dataclass(frozen=True)
class Seen:
    """The queue at a time, and the admissions that it was read with."""

    at: datetime.datetime
    queue: BuildQueue
    admissions: Admissions


class BuildQueueReader:
    """Reads the queue, and caches it for FRESH. Thread-safe."""

    def __init__(
        self, observer: BuildObserver, limits: Limits, clock: Callable[[], datetime.datetime]
    ) -> None:
        self.limits = limits
        self._observer = observer
        self._clock = clock
        self._seen: Seen | None = None
        self._released: dict[str, datetime.datetime] = {}

    def limited(self) -> BuildQueue | None:
        """Return the queue; None if the environment has no limits. Raises DependencyUnavailable."""
        return self.read() if self.limits.are_set else None

    def limiting(self, third_party_id: str) -> BuildQueue | None:
        """Return the queue for a new build, see `look`; None if the environment has no limits."""
        return self.look(third_party_id).queue if self.limits.are_set else None

    def read(self) -> BuildQueue:
        """Return the queue, at most FRESH old. Raises DependencyUnavailable."""
        return self.look().queue

    def look(self, third_party_id: str = "") -> Seen:
        """Return the queue with its admissions, at most FRESH old. Raises DependencyUnavailable.

        For a new build of a third party an older one will do, if it has room: if builds have started since,
        the API server refuses the build's reservation.
        """
        seen, now = self._seen, self._clock()
        if seen and (now - seen.at < FRESH or (third_party_id and seen.queue.has_room(third_party_id))):
            return seen
        admissions = self.admissions()
        queue = build_queue(self._observer.jobs(), self.limits, admissions.jobs, admissions.reserved)
        return self.remember(Seen(now, queue, admissions))

    def remember(self, seen: Seen) -> Seen:
        """Cache a queue that was just read, and return it."""
        self._seen = seen
        return seen

    def forget(self) -> None:
        """Read the queue anew next time."""
        self._seen = None

    def admissions(self) -> Admissions:
        """Return the recorded admissions; to be read before the Jobs, so that no build is missed."""
        now, found = self._clock(), self._observer.admissions()
        self._released = {name: at for name, at in self._released.items() if now - at < RESERVED_FOR}
        return replace(found, reserved=self.counted(found.reserved))

    def counted(self, reserved: Iterable[Reservation]) -> tuple[Reservation, ...]:
        """Return the reservations that still count."""
        now = self._clock()
        fresh = (one for one in reserved if now - one.at < RESERVED_FOR)
        return tuple(one for one in fresh if one.at > self._released.get(one.job_name, _LONG_AGO))

    def release(self, job_name: str) -> None:
        """No longer count this process's reservation for a build: its Job exists, or will not."""
        self._released[job_name] = self._clock()


def build_queue(
    jobs: Iterable[Json],
    limits: Limits,
    admitted: frozenset[str] = frozenset(),
    reserved: Iterable[Reservation] = (),
) -> BuildQueue:
    """Return the builds whose Jobs have not ended, and those of `reserved` whose Jobs are not there yet.

    The latter, and the Jobs in `admitted`, count as running.
    """
    found = [job for job in map(_build_job, jobs) if job]
    names = {job.name for job in found}
    begun = (replace(job, waits=job.waits and job.name not in admitted) for job in found)
    coming = (_coming(one) for one in reserved if one.job_name not in names)
    return BuildQueue(jobs=(*begun, *coming), limits=limits)


def _coming(reserved: Reservation) -> BuildJob:
    function = FunctionId(reserved.third_party_id, "")
    return BuildJob(name=reserved.job_name, function=function, since=reserved.at, waits=False)


def suspended(jobs: Iterable[Json]) -> frozenset[str]:
    """Return the names of the suspended Jobs."""
    return frozenset(job.name for job in map(_build_job, jobs) if job and job.waits)


def _build_job(job: Json) -> BuildJob | None:
    """Return the build of a Job; None if the Job has ended, is being deleted, or builds no function."""
    metadata, labels = job["metadata"], job["metadata"].get("labels") or {}
    third_party, parser = (labels.get(f"build.notifi.network/{one}-id") for one in ("third-party", "parser"))
    if metadata.get("deletionTimestamp") or job_end(job) or not third_party or not parser:
        return None
    notes = metadata.get("annotations") or {}
    since = notes.get(kaniko.QUEUED_AT) or metadata.get("creationTimestamp")
    return BuildJob(
        name=metadata["name"],
        function=FunctionId(third_party, parser),
        build_id=labels.get(kaniko.BUILD_ID, ""),
        priority=notes.get(kaniko.PRIORITY, Priority.NORMAL),
        since=datetime.datetime.fromisoformat(since) if since else _LONG_AGO,
        waits=bool(job["spec"].get("suspend")),
    )


# Starts new builds that need not wait, and queued ones when capacity is free.
#
# A build that waits has a suspended Job, which a second update of the function's stack starts. With a
# reserved slot the Job may run from the first update on.

_TRIES: Final = 5
"""Tries of one reservation after another replica has changed the admissions."""


class BuildSlots:
    """Slots for running builds, of all replicas. Thread-safe.

    The API server refuses a write to outdated admissions. So if it takes one, no build has started since the
    queue was read, and the cached queue is right but for builds that have ended.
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
    def reserved(
        self, function: FunctionId, job_name: str, *, small: bool = False
    ) -> Iterator[BuildQueue | None]:
        """Reserve a slot while the Job of a new build is created; yield None.

        If none is free by now, yield the queue in which the build has to wait. `small` is as in
        `BuildQueue.has_room`. Raises DependencyUnavailable.
        """
        with self._lock:
            queue = self._reserve(function, job_name, small)
        try:
            yield queue
        except BaseException:
            self._queue.forget()  # there may be no Job
            raise
        finally:
            if queue is None:
                self._queue.release(job_name)

    def _reserve(self, function: FunctionId, job_name: str, small: bool) -> BuildQueue | None:
        for _ in range(_TRIES):
            seen, now = self._queue.look(function.third_party_id), self._clock()
            if not seen.queue.has_room(function.third_party_id, small=small):
                break
            one = Reservation(job_name, function.third_party_id, now)
            counted = self._queue.counted(seen.admissions.reserved)
            admissions = replace(seen.admissions, reserved=(*counted, one))
            if version := self._observer.record_admissions(admissions):
                job = BuildJob(name=job_name, function=function, since=now, waits=False)
                queue = replace(seen.queue, jobs=(*seen.queue.jobs, job))
                self._queue.remember(Seen(seen.at, queue, replace(admissions, version=version)))
                return None
            self._queue.forget()
        return seen.queue


WAITING_SECONDS: Final = 5.0
"""Interval of the rounds while builds wait; each event that may make room starts one, too."""

_LOG: Final = logging.getLogger(__name__)

Admit = Callable[[FunctionId, str], bool]
"""Starts the build of this Job; returns False if it is not queued any more. Raises PlatformError."""


class BuildStarter:
    """Starts queued builds. One run at a time, in one thread."""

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

    def pace(self) -> float | None:
        """Return the seconds until the next round if builds wait; None: nothing is urgent."""
        return WAITING_SECONDS if self._waiting else None

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Start all queued builds that the limits allow; return how many.

        Without limits these are all queued builds. Raises DependencyUnavailable.
        """
        started, passed_over = 0, frozenset[str]()
        for _ in range(_TRIES):
            admitted = self._admitted(passed_over)
            if admitted is None:
                continue  # another replica has admitted builds meanwhile
            results = {name: self._started(function, name) for function, name in admitted if not ended()}
            started += sum(result is True for result in results.values())
            refused = frozenset(name for name, result in results.items() if result is False)
            passed_over |= refused
            if not refused or ended():
                break
        return started

    def _admitted(self, passed_over: frozenset[str]) -> list[tuple[FunctionId, str]] | None:
        """Record admissions, and return the builds to start; None if another replica has changed them."""
        # Admissions are read before Jobs, so that a build that starts meanwhile still counts.
        before = self._queue.admissions()
        now, jobs = self._clock(), self._observer.jobs()
        waiting = suspended(jobs)
        self._waiting = bool(waiting)
        pending = (before.jobs & waiting) - passed_over
        queue = build_queue(jobs, self._queue.limits, pending, before.reserved)
        self._queue.remember(Seen(now, queue, before))
        admissible = queue.admissible(passed_over)
        if admissible and self._observer.lacks_nodes():
            # Kubernetes tries such a build again after up to 10 s. Newer ones would take its room each time.
            admissible = ()
        admitted = [*(job for job in queue.jobs if job.name in pending), *admissible]
        names = frozenset(job.name for job in admitted) | self._unrecorded(queue, before.jobs - waiting)
        if names != before.jobs and not self._observer.record_admissions(replace(before, jobs=names)):
            return None
        return [(job.function, job.name) for job in admitted]

    def _unrecorded(self, queue: BuildQueue, begun: frozenset[str]) -> frozenset[str]:
        """Record in the functions' stacks that admitted Jobs have started; return those where that failed.

        A replica may have ended between the start of a Job and its record.
        """
        jobs = [job for job in queue.jobs if job.name in begun]
        return frozenset(job.name for job in jobs if self._started(job.function, job.name) is None)

    def _started(self, function: FunctionId, job_name: str) -> bool | None:
        """Start a build; return False if it is not queued any more, None to retry it in the next run."""
        with Isolated("failed to start a build", kl_function=str(function), kl_job=job_name):
            return self._start(function, job_name)
        return False

    def _start(self, function: FunctionId, job_name: str) -> bool | None:
        extra = {"kl_function": str(function), "kl_job": job_name}
        try:
            started = self._admit(function, job_name)
        except (DependencyUnavailable, StackBusy) as error:
            # Another replica may be starting it, so it keeps its capacity.
            _LOG.info("cannot start a build yet", extra={**extra, "kl_error": error.message})
            return None
        except PlatformError as error:
            why = "; ".join([error.message, *error.details])
            _LOG.warning("failed to start a build", extra={**extra, "kl_error": why})
            return False
        if started:
            _LOG.info("started a queued build", extra=extra)
        return started
