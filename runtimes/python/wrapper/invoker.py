"""Runs the handler and enforces its timeout.

An invocation runs in its connection's thread, because a handoff is slow. It runs in the main thread only if
the concurrency is 1 or the handler requires it (`thread_affinity.py`). A handler is never started twice for
one request. A queued invocation starts only if its client is still connected.

One watchdog thread tracks all deadlines. On a timeout, it sends the response and cancels an async handler. A
synchronous handler cannot be stopped. If it does not return shortly afterwards, it is considered stuck. The
instance then stops accepting invocations, drains and is replaced, so stuck threads never accumulate. A
process per invocation could be killed, but it would cost tens of milliseconds and prevent handlers from
reusing connections.
"""

import contextlib
import functools
import logging
import sys
import threading
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from . import call_failures, logs, printed_lines, records
from .call_failures import Code, Failure, Outcome
from .context import Context, Trace, current
from .crashes import Suspects
from .handlers import Handler
from .main_thread import MainThread
from .module_context import ModuleContext
from .results import to_json
from .thread_affinity import needs_main_thread

if TYPE_CHECKING:
    import asyncio
    import concurrent.futures

GRACE_SECONDS = 0.5
"""How long a handler may run past its timeout before it is considered stuck."""

_MAIN_THREAD_ERRORS = (
    "signal only works in main thread",
    "no current event loop in thread 'http'",
    "'_thread._local' object has no attribute",
)
"""Python's error messages for code that works only in the main thread."""
_SQLITE_THREAD_ERROR = "SQLite objects created in a thread"
"""SQLite's error for a connection that an earlier invocation opened in another thread."""
_CONCURRENCY_HINT = "set spec.scaling.containerConcurrency to 1"
_log = logging.getLogger("wrapper")

_NEVER = float("inf")
"""The deadline of an invocation that is being debugged, or that is stuck and already ends the instance."""


class Invoker:
    """Calls one handler, from any number of threads, at most `max_concurrency` at a time."""

    def __init__(
        self,
        handler: Handler,
        *,
        timeout_seconds: float,
        max_concurrency: int,
        on_stuck: Callable[[], None],
        main_thread: MainThread,
    ) -> None:
        self._handler = handler
        self._timeout_seconds = timeout_seconds
        self._max_concurrency = max_concurrency
        self._on_stuck = on_stuck
        self._main_thread = main_thread
        self._module_context = ModuleContext()
        self._in_main_thread = max_concurrency == 1
        self._loop = _Loop(self._module_context)
        self._suspects = Suspects()
        self.crashed_count = sum(map(len, self._suspects.slots_by_digest.values()))
        """The invocations during which earlier processes of this instance have crashed."""
        self._running: set[_Task] = set()
        """Handlers that are still running, including those that timed out."""
        self._lock = threading.Lock()
        self._slot_freed = threading.Condition(self._lock)
        self._waiting = 0
        self._deadlines_changed = threading.Condition(self._lock)
        self._next_check = float("inf")
        """The time of the watchdog's next check."""

    def start_watchdog(self) -> None:
        """Choose the thread for invocations, and start the watchdog."""
        if not self._in_main_thread and needs_main_thread(self._handler.function):
            self._switch_to_main_thread()
        threading.Thread(target=self._run_watchdog, name="deadlines", daemon=True).start()

    def wait_for(self, value: Awaitable[None], seconds: float | None = None) -> None:
        """Run an awaitable in the handlers' event loop. Raises its exception, or TimeoutError."""
        self._loop.submit(value).result(seconds)

    def call(
        self,
        data: Any,
        context: Context,
        on_late: Callable[[Outcome], None],
        is_gone: Callable[[], bool],
        *,
        within_seconds: float = float("inf"),
    ) -> Outcome | None:
        """Run the handler and return its outcome.

        `within_seconds` is the time left until the event's own deadline. `is_gone` reports whether the client
        has disconnected, and is checked after waiting.

        On a timeout, `on_late` receives the outcome in another thread, and this method returns None when the
        handler finally returns. `on_stuck` is called if it does not return.
        """
        if not self._suspects.slots_by_digest:
            return self._invoke(data, context, on_late, is_gone, within_seconds)
        deadline = time.monotonic() + within_seconds
        if self._suspects.crash_count(context.event):
            failure = call_failures.process_ended()
            logs.log_failure(context, error_code=failure.code, error=failure.message)
            if records.sender:
                records.sender.add(context, 0, failure)
        with self._suspects.isolate(context.event, min(self._timeout_seconds, within_seconds)):
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                return Outcome(None, call_failures.past_deadline(), 0.0)
            if is_gone():
                return Outcome(None, call_failures.client_disconnected(), 0.0)
            return self._invoke(data, context, on_late, is_gone, remaining)

    def _invoke(
        self,
        data: Any,
        context: Context,
        on_late: Callable[[Outcome], None],
        is_gone: Callable[[], bool],
        within_seconds: float,
    ) -> Outcome | None:
        task = _Task(self._handler, data, context, self._loop, on_late)
        if rejection := self._acquire_slot(task, is_gone, within_seconds):
            return rejection
        task.slot = self._suspects.begin(context.event)
        if self._in_main_thread:
            self._main_thread.run(functools.partial(self._module_context.run, task.run))
        else:
            self._module_context.run(task.run)
            if task.failure:
                self._handle_thread_error(task)
        duration = time.monotonic() - task.began
        with self._lock:
            self._running.discard(task)
            if self._waiting:
                self._slot_freed.notify()
            late = task.late
        self._suspects.end(task.slot)
        if late is None:
            return Outcome(task.result, task.failure, duration)
        late.wait()
        return None

    def _handle_thread_error(self, task: "_Task") -> None:
        """Add a hint to a thread-related failure, and move later invocations to the main thread."""
        failure = task.failure
        if failure is None or not any(
            text in failure.message for text in (*_MAIN_THREAD_ERRORS, _SQLITE_THREAD_ERROR)
        ):
            return
        message = f"{failure.message}; {_CONCURRENCY_HINT}"
        task.failure = failure._replace(code=Code.RUNTIME, message=message, kind="runtime")
        if _SQLITE_THREAD_ERROR not in failure.message and not task.is_async and not self._in_main_thread:
            self._switch_to_main_thread()

    def _switch_to_main_thread(self) -> None:
        """Call the handler in the main thread from now on."""
        with self._lock:
            self._in_main_thread, self._max_concurrency = True, 1
        _log.warning(
            f"the handler requires the main thread, so invocations run one at a time; {_CONCURRENCY_HINT}"
        )

    def _acquire_slot(
        self, task: "_Task", is_gone: Callable[[], bool], within_seconds: float
    ) -> Outcome | None:
        """Wait for a concurrency slot. Return an outcome if the handler must not start."""
        now = time.monotonic()
        event_deadline = now + within_seconds
        with self._lock:
            if len(self._running) >= self._max_concurrency:
                queued_at = now
                self._waiting += 1
                has_slot = self._slot_freed.wait_for(
                    lambda: len(self._running) < self._max_concurrency,
                    min(self._timeout_seconds, within_seconds),
                )
                self._waiting -= 1
                now = time.monotonic()
                if not has_slot:
                    return Outcome(None, call_failures.saturated(self._max_concurrency), now - queued_at)
                if is_gone():
                    self._slot_freed.notify()
                    return Outcome(None, call_failures.client_disconnected(), now - queued_at)
            task.began = now
            due = now + self._timeout_seconds
            if event_deadline <= due:
                due, task.hurried = event_deadline, True
            task.due = task.context.deadline = due
            self._running.add(task)
            if due < self._next_check:
                self._deadlines_changed.notify()
            return None

    def _run_watchdog(self) -> None:
        with self._lock:
            while True:
                now = time.monotonic()
                for task in [running for running in self._running if running.due <= now]:
                    self._handle_overdue(task)
                # A new invocation either has a deadline a full timeout later, or notifies this thread.
                deadlines = [running.due for running in self._running if running.due < _NEVER]
                self._next_check = min(deadlines, default=now + self._timeout_seconds)
                self._deadlines_changed.wait(max(0.0, self._next_check - time.monotonic()))

    def _handle_overdue(self, task: "_Task") -> None:
        """Time out an overdue invocation. If it is overdue again, stop the instance.

        The action runs in a separate thread, because it may block.
        """
        if task.context.is_debugged:
            task.due = _NEVER
            return
        if task.context.is_event_stream and not self._is_clogged(task):
            task.due = time.monotonic() + self._timeout_seconds
            return
        if task.late is not None:
            task.due = _NEVER
            action = self._on_stuck
        else:
            self._suspects.clear(task.slot)
            # The grace period starts now. If the process was throttled, the deadline passed long ago.
            task.late, task.due = threading.Event(), time.monotonic() + GRACE_SECONDS
            action = functools.partial(self._time_out, task, task.late)
        threading.Thread(target=action, name="late", daemon=True).start()

    def _is_clogged(self, stream: "_Task") -> bool:
        """Return whether a closed event stream has had time to stop, and such streams hold half the slots."""
        closed_count = sum(task.context.is_event_stream for task in self._running)
        has_had_time = time.monotonic() >= stream.began + 2 * self._timeout_seconds
        return has_had_time and 2 * closed_count >= self._max_concurrency

    def _time_out(self, task: "_Task", responded: threading.Event) -> None:
        task.cancel()
        printed_lines.flush(task.context)
        failure = call_failures.timed_out(self._timeout_seconds)
        if task.hurried:
            seconds = task.context.deadline - task.began
            failure = call_failures.timed_out(seconds, "the event's metadata.deadlineAt")
        try:
            task.on_late(Outcome(None, failure, time.monotonic() - task.began))
        finally:
            responded.set()


class _Task:
    """One invocation."""

    # Class-level defaults: few invocations change them, and setting them each time is slow.
    late: threading.Event | None = None
    """Created on timeout, and set once the response is sent. The connection stays open until then."""
    began = due = 0.0
    slot = -1
    hurried = False
    """Whether the event's deadline limits the invocation, rather than the function's timeout."""
    result: str | None = None
    failure: Failure | None = None
    _future: "concurrent.futures.Future[Any] | None" = None
    _cancelled = False

    def __init__(
        self,
        handler: Handler,
        data: Any,
        context: Context,
        loop: "_Loop",
        on_late: Callable[[Outcome], None],
    ) -> None:
        self._handler, self._data, self.context = handler, data, context
        self._loop = loop
        self.on_late = on_late

    def cancel(self) -> None:
        """Cancel the handler. This is possible only while it awaits."""
        self._cancelled = True
        if self._future is not None:
            self._future.cancel()

    def run(self) -> None:
        """Call the handler and store its result or failure. Never raises."""
        current.set(self.context)
        printed_lines.begin(self.context)
        try:
            if "opentelemetry.trace" in sys.modules and self.context.trace.traceparent:
                _join_trace(self.context.trace)
            value = self._handler(self._data, self.context)
            if type(value) is not dict and isinstance(value, Awaitable):
                value = self._await(value)
            self.result = to_json(value)
        # Catch everything from the function's code, so that sys.exit ends only the invocation.
        except BaseException as error:
            self.failure = call_failures.from_exception(error)
        finally:
            printed_lines.end(self.context)
            try:  # noqa: SIM105 - contextlib.suppress would take as long as the flush
                sys.stdout.flush()
            except (OSError, ValueError):
                pass

    @property
    def is_async(self) -> bool:
        """Whether the handler ran in the thread of the event loop."""
        return self._future is not None

    def _await(self, value: Awaitable[Any]) -> Any:
        self._future = self._loop.submit(value)
        if self._cancelled:
            self._future.cancel()
        return self._future.result()


def _join_trace(trace: Trace) -> None:
    """Make the handler's span the parent of the spans of the function's own OpenTelemetry SDK.

    Nothing has to be detached, because each invocation runs in its own copy of the context.
    """
    with contextlib.suppress(ImportError):  # The function chooses the version.
        from opentelemetry.context import attach
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        attach(TraceContextTextMapPropagator().extract(trace._asdict()))


class _Loop:
    """One event loop for all async handlers, so that clients reused between invocations work.

    It is created lazily, because asyncio doubles the wrapper's startup time.
    """

    def __init__(self, module_context: ModuleContext) -> None:
        self._module_context = module_context
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None

    def submit(self, value: Awaitable[Any]) -> "concurrent.futures.Future[Any]":
        import asyncio

        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                self._loop.set_task_factory(_create_task)
                self._loop.set_exception_handler(_log_late_error)
                run = functools.partial(self._run, self._loop)
                threading.Thread(
                    target=self._module_context.run, args=(run,), name="asyncio", daemon=True
                ).start()
        return asyncio.run_coroutine_threadsafe(_as_coroutine(value), self._loop)

    @staticmethod
    def _run(loop: "asyncio.AbstractEventLoop") -> None:
        while True:
            # These exceptions must stop only the task that raised them.
            with contextlib.suppress(SystemExit, KeyboardInterrupt):
                loop.run_forever()


def _create_task(loop: "asyncio.AbstractEventLoop", coroutine: Any, **options: Any) -> "asyncio.Future[Any]":
    """Create a task that records the invocation that started it."""
    import asyncio

    task = asyncio.Task(coroutine, loop=loop, **options)
    task.call = current.get()  # type: ignore[attr-defined]
    return task


def _log_late_error(_loop: "asyncio.AbstractEventLoop", details: dict[str, Any]) -> None:
    """Log the exception of a task or callback that no code awaits."""
    task, handle = details.get("task") or details.get("future"), details.get("handle")
    invocation = handle._context.get(current) if handle else getattr(task, "call", None)
    logs.log_background_error(invocation, details["message"], details.get("exception"))


async def _as_coroutine(value: Awaitable[Any]) -> Any:
    return await value
