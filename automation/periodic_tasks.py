"""Periodic tasks that run in worker threads while the process runs."""

import asyncio
import contextlib
import datetime
import logging
from collections.abc import Callable, Iterable
from concurrent.futures import Executor
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field, replace
from types import TracebackType
from typing import Final, Protocol, TypeVar

from automation.errors import PlatformError
from automation.functions.record import UnreadableRecord
from state_storage.system import REAL, System

TOGETHER_SECONDS: Final = 0.1
ROLLOUTS: Final = "rollouts"
BUILDS: Final = "turns"
LOGS: Final = "logs"
RUNS: Final = "runs"
SCANS: Final = "scans"
TRIALS: Final = "trials"
"""Names of tasks, of which an event may trigger some."""

Ended = Callable[[], bool]
"""Returns whether a task should stop."""

FAILING_RUNS: Final = 3
FAILING_AFTER: Final = datetime.timedelta(minutes=1)
"""A task keeps failing once it has failed so many runs in a row, for at least so long."""

_ERROR_CHARACTERS: Final = 300
_LOG: Final = logging.getLogger(__name__)
_Item = TypeVar("_Item")
_Result = TypeVar("_Result")

_run_errors: Final = ContextVar[list[str]]("run_errors")
"""Errors of the current run of a periodic task, including those that `Isolated` has suppressed."""


@dataclass(frozen=True, kw_only=True)
class TaskFailure:
    """A task that keeps failing."""

    task: str
    since: str
    """Time of the first failed run, in RFC 3339."""
    error: str
    """The first error of the latest run."""


class TaskHealth:
    """Tracks the failed runs of one task."""

    def __init__(self) -> None:
        self.failed_runs = 0
        self.failure: TaskFailure | None = None
        """Set while the task keeps failing."""
        self._streak: tuple[datetime.datetime, int] | None = None
        """Time of the first of the consecutive failed runs, and their number."""

    def record(self, task: str, error: str, now: datetime.datetime) -> None:
        """Record the end of a run; `error` is empty if it succeeded."""
        if not error:
            self.failure = self._streak = None
            return
        since, runs = self._streak or (now, 0)
        self._streak = since, runs + 1
        self.failed_runs += 1
        if runs + 1 >= FAILING_RUNS and now - since >= FAILING_AFTER:
            self.failure = TaskFailure(task=task, since=since.isoformat(), error=error)


@dataclass(frozen=True)
class PeriodicTask:
    """A periodic task that runs in a worker thread."""

    name: str
    run_once: Callable[[Ended], int]
    seconds: float
    pace: Callable[[], float | None] = lambda: None
    """Returns a shorter interval in seconds for the next run; None: the usual one."""
    triggered: asyncio.Event = field(default_factory=asyncio.Event)
    """Set to run the task now."""
    health: TaskHealth = field(default_factory=TaskHealth)

    async def run(self, ended: Ended, system: System = REAL) -> None:
        """Run the task periodically until cancelled; a failed run is logged.

        It has a thread of its own: one that waits for a slow server holds up neither the others nor `/ready`.
        """
        thread = system.executor(1, self.name)
        try:
            await self._run(thread, ended, system)
        finally:  # what runs there at the end is not waited for
            thread.shutdown(wait=False, cancel_futures=True)

    async def _run(self, thread: Executor, ended: Ended, system: System) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await loop.run_in_executor(thread, copy_context().run, self._run_and_record, ended, system)
            # Events within 0.1 seconds trigger one run.
            await asyncio.sleep(min(self.seconds, TOGETHER_SECONDS))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.triggered.wait(), self.pace() or self.seconds)
            self.triggered.clear()

    def _run_and_record(self, ended: Ended, system: System) -> None:
        errors = list[str]()
        _run_errors.set(errors)
        try:
            count = self.run_once(ended)
            _LOG.debug("background task finished", extra={"kl_rounds": self.name, "kl_count": count})
        except PlatformError as error:
            _LOG.warning("background task failed", extra={"kl_rounds": self.name, "kl_error": error.message})
            errors.append(_summarize(error))
        except Exception as error:
            # A defect in one object must not stop the periodic tasks.
            _LOG.exception("background task failed", extra={"kl_rounds": self.name})
            errors.append(_summarize(error))
        self.health.record(self.name, errors[0] if errors else "", system.now())


class PeriodicTasks:
    """All periodic tasks of a process."""

    def __init__(self, rounds: Iterable[PeriodicTask] = (), system: System = REAL) -> None:
        self._system = system
        self.rounds = tuple(rounds)
        self._tasks: list[asyncio.Task[None]] = []
        self._closing = system.event()

    def begin(self) -> None:
        """Start the tasks, unless they run."""
        if not self._tasks:
            loop = asyncio.get_running_loop()
            self._tasks = [
                loop.create_task(one.run(self._closing.is_set, self._system)) for one in self.rounds
            ]

    def trigger(self, name: str) -> None:
        """Run the task of this name now, if there is one."""
        for one in self.rounds:
            if one.name == name:
                one.triggered.set()

    def trigger_from_thread(self, name: str) -> None:
        """Do the same from another thread than the event loop's."""
        for task in self._tasks[:1]:
            task.get_loop().call_soon_threadsafe(self.trigger, name)

    def failures(self) -> list[TaskFailure]:
        """Return the tasks of this process that keep failing."""
        return [failure for one in self.rounds if (failure := one.health.failure)]

    async def close(self) -> None:
        """Stop the tasks; a run in progress ends after its current step."""
        self._closing.set()  # a thread cannot be cancelled, and the process waits for its threads
        for task in self._tasks:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task


# Which replica does a background task, and how far all of them are with it.
#
# Both are in one versioned Kubernetes object for each task. A replica changes it before it does anything, so
# that no two replicas do the same.


@dataclass(frozen=True, kw_only=True)
class Place:
    """Position of a task."""

    last: str = ""
    """The last stack that was looked at, or the name of the replica that does the task."""
    at: datetime.datetime | None = None
    """Time until which the rate is used up, or the replica has its turn; None: nobody has begun."""
    version: str = ""
    """Version of the stored object; empty: there is none."""


class ScanCursor(Protocol):
    """Stores the position of a task for all replicas.

    Every method but `close` raises DependencyUnavailable.
    """

    def place(self) -> Place:
        """Return the current position."""

    def move(self, place: Place) -> bool:
        """Store the position; return False, and store nothing, if another replica has changed it."""

    def close(self) -> None:
        """Close all connections."""


class ReplicaTurn:
    """Has one replica at a time do a task. Another one goes on once it has been silent for `length`."""

    def __init__(
        self,
        cursor: ScanCursor,
        now: Callable[[], datetime.datetime],
        length: datetime.timedelta,
        system: System = REAL,
    ) -> None:
        self._cursor = cursor
        self._now = now
        self._length = length
        self._name = str(system.uuid())

    def is_ours(self) -> bool:
        """Take or keep the turn, and return whether this replica has it. Raises DependencyUnavailable."""
        place, now = self._cursor.place(), self._now()
        if place.last != self._name and place.at and place.at > now:
            return False
        return self._cursor.move(replace(place, last=self._name, at=now + self._length))


# Keeps what goes wrong with one object of a round from the others.


class Isolated:
    """Logs an error with one object instead of raising it: the round goes on, and the next one tries again.

    The error makes the current run of a periodic task count as failed. `about` are the log line's fields.
    """

    def __init__(self, message: str, **about: str) -> None:
        self._message, self._about = message, about

    def __enter__(self) -> None:
        pass

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool:
        if isinstance(error, PlatformError | UnreadableRecord):  # their text says everything
            _LOG.warning(self._message, extra={**self._about, "kl_error": str(error)})
        elif isinstance(error, Exception):  # an object that nobody foresaw, or a defect
            _LOG.error(self._message, extra={**self._about, "kl_error": str(error)}, exc_info=error)
        if isinstance(error, Exception) and (errors := _run_errors.get(None)) is not None:
            errors.append(_summarize(error, self._message, *self._about.values()))
        return error is None or isinstance(error, Exception)


def map_in_context(pool: Executor, work: Callable[[_Item], _Result], items: Iterable[_Item]) -> list[_Result]:
    """Process items in a thread pool as part of the current run, so that `Isolated` can report to it."""
    futures = [pool.submit(copy_context().run, work, item) for item in items]
    return [future.result() for future in futures]


def _summarize(error: Exception, *context: str) -> str:
    """Return an error for any reader. The text of an unexpected error may quote a tenant's data."""
    text = str(error) if isinstance(error, PlatformError) else type(error).__name__
    return ": ".join((*context, text))[:_ERROR_CHARACTERS]
