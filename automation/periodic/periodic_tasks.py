"""Periodic tasks that run in worker threads while the process runs."""

import asyncio
import contextlib
import datetime
import inspect
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator
from concurrent.futures import Executor
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field
from types import TracebackType
from typing import Final, TypeVar

from automation.concurrency import requesters
from automation.errors import PlatformError
from automation.functions.serialization import UnreadableRecord
from kn_common.system import REAL, System

DEBOUNCE_SECONDS: Final = 0.1
ROLLOUTS: Final = "rollouts"
BUILDS: Final = "turns"
LOGS: Final = "logs"
RUNS: Final = "runs"
SCANS: Final = "scans"
REPLAY_TESTS: Final = "trials"
"""Names of the tasks that events can trigger."""

ShouldStop = Callable[[], bool]
"""Returns whether a task should stop."""

FAILING_RUNS: Final = 3
FAILING_AFTER: Final = datetime.timedelta(minutes=1)
"""A task counts as failing after this many consecutive failed runs over at least this time."""

_MAX_ERROR_CHARACTERS: Final = 300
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
        """Record the result of a run. `error` is empty if the run succeeded."""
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
    """A periodic task. It runs in a worker thread, unless `run_once` is a coroutine function."""

    name: str
    run_once: Callable[[ShouldStop], int | Awaitable[int]]
    seconds: float
    pace: Callable[[], float | None] = lambda: None
    """Returns a shorter interval in seconds for the next run, or None for the default."""
    triggered: asyncio.Event = field(default_factory=asyncio.Event)
    """Set to run the task now."""
    health: TaskHealth = field(default_factory=TaskHealth)

    async def run(self, should_stop: ShouldStop, system: System = REAL) -> None:
        """Run the task periodically until cancelled. A failed run is logged.

        Each task has its own thread, so a task that waits for a slow server does not block other tasks or
        `/ready`.
        """
        requesters.act_as(requesters.PLATFORM)  # A tenant's request may have started the tasks.
        thread = system.executor(1, self.name)
        try:
            await self._run(thread, should_stop, system)
        finally:  # do not wait for a run in progress
            thread.shutdown(wait=False, cancel_futures=True)

    async def _run(self, thread: Executor, should_stop: ShouldStop, system: System) -> None:
        loop = asyncio.get_running_loop()
        while True:
            if inspect.iscoroutinefunction(self.run_once):
                with self._record_run(system) as log_count:
                    log_count(await self.run_once(should_stop))
            else:
                await loop.run_in_executor(
                    thread, copy_context().run, self._run_in_thread, should_stop, system
                )
            # Events within 0.1 seconds trigger one run.
            await asyncio.sleep(min(self.seconds, DEBOUNCE_SECONDS))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.triggered.wait(), self.pace() or self.seconds)
            self.triggered.clear()

    def _run_in_thread(self, should_stop: ShouldStop, system: System) -> None:
        with self._record_run(system) as log_count:
            log_count(self.run_once(should_stop))

    @contextlib.contextmanager
    def _record_run(self, system: System) -> Iterator[Callable[[object], None]]:
        """Record the result of the run in the block. Yield the function that logs its count."""
        errors = list[str]()
        _run_errors.set(errors)
        try:
            yield lambda count: _LOG.debug(
                "background task finished", extra={"kl_rounds": self.name, "kl_count": count}
            )
        except PlatformError as error:
            _LOG.warning("background task failed", extra={"kl_rounds": self.name, "kl_error": error.message})
            errors.append(_summarize(error))
        except Exception as error:
            # A bug triggered by one object must not stop the periodic tasks.
            _LOG.exception("background task failed", extra={"kl_rounds": self.name})
            errors.append(_summarize(error))
        self.health.record(self.name, errors[0] if errors else "", system.now())


class PeriodicTasks:
    """All periodic tasks of a process."""

    def __init__(self, tasks: Iterable[PeriodicTask] = (), system: System = REAL) -> None:
        self._system = system
        self.tasks = tuple(tasks)
        self._running: list[asyncio.Task[None]] = []
        self._closing = system.event()

    def start(self) -> None:
        """Start the tasks, unless they are already running."""
        if not self._running:
            loop = asyncio.get_running_loop()
            self._running = [
                loop.create_task(task.run(self._closing.is_set, self._system)) for task in self.tasks
            ]

    def trigger(self, name: str) -> None:
        """Run the task with this name now, if there is one."""
        for task in self.tasks:
            if task.name == name:
                task.triggered.set()

    def start_and_trigger(self, name: str) -> None:
        """Like `trigger`, even if no request has started the tasks yet."""
        self.start()
        self.trigger(name)

    def trigger_from_thread(self, name: str) -> None:
        """Like `trigger`, but callable from any thread."""
        for task in self._running[:1]:
            task.get_loop().call_soon_threadsafe(self.trigger, name)

    def failures(self) -> list[TaskFailure]:
        """Return the tasks of this process that keep failing."""
        return [failure for task in self.tasks if (failure := task.health.failure)]

    async def close(self) -> None:
        """Stop the tasks. A run in progress stops after its current step."""
        self._closing.set()  # a thread cannot be cancelled, and the process waits for its threads
        for task in self._running:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task


class Isolated:
    """Logs and suppresses an error with one object, so that the run continues and the next one retries.

    The error makes the current run of a periodic task count as failed. The keyword arguments are log fields.
    """

    def __init__(self, message: str, **log_fields: str) -> None:
        self._message, self._log_fields = message, log_fields

    def __enter__(self) -> None:
        pass

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool:
        if isinstance(error, PlatformError | UnreadableRecord):  # their message is sufficient
            _LOG.warning(self._message, extra={**self._log_fields, "kl_error": str(error)})
        elif isinstance(error, Exception):  # an unexpected object, or a bug
            _LOG.error(self._message, extra={**self._log_fields, "kl_error": str(error)}, exc_info=error)
        if isinstance(error, Exception) and (errors := _run_errors.get(None)) is not None:
            errors.append(_summarize(error, self._message, *self._log_fields.values()))
        return error is None or isinstance(error, Exception)


def map_in_context(pool: Executor, work: Callable[[_Item], _Result], items: Iterable[_Item]) -> list[_Result]:
    """Process items in a thread pool as part of the current run, so that `Isolated` can report to it."""
    futures = [pool.submit(copy_context().run, work, item) for item in items]
    return [future.result() for future in futures]


def _summarize(error: Exception, *context: str) -> str:
    """Summarize an error for any reader. An unexpected error's message may quote tenant data."""
    text = str(error) if isinstance(error, PlatformError) else type(error).__name__
    return ": ".join((*context, text))[:_MAX_ERROR_CHARACTERS]
