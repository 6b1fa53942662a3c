"""Running the handler within its time.

A call runs in the thread that serves its connection: handing it to another one costs time, and is done for
functions that have one call at a time, or need it (`thread_affinity.py`). A handler that has begun is never
called again for the same request, and a call that had to wait begins only if its caller is still there.

One thread watches the deadlines of all calls. When a call's time is over, it is answered from there, and an
async handler is cancelled; a synchronous one cannot be stopped from outside. A handler that has not ended
shortly after is stuck: the instance then takes no new calls, lets the others finish and is replaced, so that
stuck threads never pile up. A process for each call could be ended, but would cost tens of milliseconds, and
the connections that parsers keep between calls.
"""

import contextlib
import functools
import logging
import sys
import threading
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from . import call_failures, logs
from .call_failures import Code, Failure, Outcome
from .context import Context, current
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
"""How long after its time limit a handler may still end before it counts as stuck."""

_OF_THREADS = (
    "signal only works in main thread",
    "no current event loop in thread 'http'",
    "'_thread._local' object has no attribute",
)
"""Python's errors for code that works in the main thread only."""
_OF_SQLITE = "SQLite objects created in a thread"
"""Its error for a connection that an earlier call has opened in its own thread."""
_ONE_AT_A_TIME = "set spec.scaling.containerConcurrency to 1"
_log = logging.getLogger("wrapper")

_NEVER = float("inf")
"""The deadline of a call for which the instance was given up."""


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
        self._running: set[_Task] = set()
        """Handlers that have not ended, late ones included."""
        self._lock = threading.Lock()
        self._place_free = threading.Condition(self._lock)
        self._waiting = 0
        self._looked_at = threading.Condition(self._lock)
        self._next_look = float("inf")
        """The time at which the watching thread checks the deadlines again."""

    def watch(self) -> None:
        """Choose the thread of calls, and start to watch their deadlines."""
        if not self._in_main_thread and needs_main_thread(self._handler.function):
            self._move()
        threading.Thread(target=self._watch, name="deadlines", daemon=True).start()

    def wait_for(self, value: Awaitable[None], seconds: float | None = None) -> None:
        """Run what is no call in the event loop of calls. Raises what that raises, or TimeoutError."""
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
        """Run the handler and return how it ended; `within_seconds` is the time that the event itself leaves.

        `is_gone` says whether the caller has gone; it is asked if the call had to wait.

        When it did not end in time, `on_late` was called with the outcome from another thread, and None is
        returned when the handler ends at last; `on_stuck` is called when it does not.
        """
        if not self._suspects.found:
            return self._call(data, context, on_late, is_gone, within_seconds)
        if self._suspects.deaths(context.event):
            error = "the function's process ended during this call"
            logs.log_failure(context, error_code=Code.RUNTIME, error=error)
        latest = time.monotonic() + within_seconds
        with self._suspects.turn(context.event, min(self._timeout_seconds, within_seconds)):
            left = latest - time.monotonic()
            if left <= 0:
                return Outcome(None, call_failures.past_deadline(), 0.0)
            if is_gone():
                return Outcome(None, call_failures.caller_gone(), 0.0)
            return self._call(data, context, on_late, is_gone, left)

    def _call(
        self,
        data: Any,
        context: Context,
        on_late: Callable[[Outcome], None],
        is_gone: Callable[[], bool],
        within_seconds: float,
    ) -> Outcome | None:
        task = _Task(self._handler, data, context, self._loop, on_late)
        if refusal := self._enter(task, is_gone, within_seconds):
            return refusal
        task.slot = self._suspects.begin(context.event)
        if self._in_main_thread:
            self._main_thread.run(functools.partial(self._module_context.run, task.run))
        else:
            self._module_context.run(task.run)
            if task.failure:
                self._learn(task)
        duration = time.monotonic() - task.began
        with self._lock:
            self._running.discard(task)
            if self._waiting:
                self._place_free.notify()
            late = task.late
        self._suspects.end(task.slot)
        if late is None:
            return Outcome(task.result, task.failure, duration)
        late.wait()
        return None

    def _learn(self, task: "_Task") -> None:
        """Say what helps a handler that failed because of its thread, and do that for the calls to come."""
        failure = task.failure
        if failure is None or not any(text in failure.message for text in (*_OF_THREADS, _OF_SQLITE)):
            return
        message = f"{failure.message}; {_ONE_AT_A_TIME}"
        task.failure = failure._replace(code=Code.RUNTIME, message=message, kind="runtime")
        if _OF_SQLITE not in failure.message and not task.is_async and not self._in_main_thread:
            self._move()

    def _move(self) -> None:
        """Call the handler in the main thread from now on."""
        with self._lock:
            self._in_main_thread, self._max_concurrency = True, 1
        _log.warning(
            f"the handler requires the main thread, so invocations run one at a time; {_ONE_AT_A_TIME}"
        )

    def _enter(self, task: "_Task", is_gone: Callable[[], bool], within_seconds: float) -> Outcome | None:
        """Wait for a free place; return why the handler is not to begin."""
        now = time.monotonic()
        latest = now + within_seconds
        with self._lock:
            if len(self._running) >= self._max_concurrency:
                began = now
                self._waiting += 1
                free = self._place_free.wait_for(
                    lambda: len(self._running) < self._max_concurrency,
                    min(self._timeout_seconds, within_seconds),
                )
                self._waiting -= 1
                now = time.monotonic()
                if not free:
                    return Outcome(None, call_failures.saturated(self._max_concurrency), now - began)
                if is_gone():
                    self._place_free.notify()
                    return Outcome(None, call_failures.caller_gone(), now - began)
            task.began = now
            due = now + self._timeout_seconds
            if latest <= due:
                due, task.hurried = latest, True
            task.due = task.context.deadline = due
            self._running.add(task)
            if due < self._next_look:
                self._looked_at.notify()
            return None

    def _watch(self) -> None:
        with self._lock:
            while True:
                now = time.monotonic()
                for task in [each for each in self._running if each.due <= now]:
                    self._overdue(task)
                # A call that begins from now on is due a whole timeout later, or says so.
                dues = [each.due for each in self._running if each.due < _NEVER]
                self._next_look = min(dues, default=now + self._timeout_seconds)
                self._looked_at.wait(max(0.0, self._next_look - time.monotonic()))

    def _overdue(self, task: "_Task") -> None:
        """Give up a call or, the second time, the instance; in a thread that may wait for a slow peer."""
        if task.late is not None:
            task.due = _NEVER
            action = self._on_stuck
        else:
            self._suspects.clear(task.slot)
            task.late, task.due = threading.Event(), task.due + GRACE_SECONDS
            action = functools.partial(self._give_up, task, task.late)
        threading.Thread(target=action, name="late", daemon=True).start()

    def _give_up(self, task: "_Task", answered: threading.Event) -> None:
        task.cancel()
        failure = call_failures.timed_out(self._timeout_seconds)
        if task.hurried:
            seconds = task.context.deadline - task.began
            failure = call_failures.timed_out(seconds, "the event's metadata.deadlineAt")
        try:
            task.on_late(Outcome(None, failure, time.monotonic() - task.began))
        finally:
            answered.set()


class _Task:
    """One call."""

    # Few calls change these values, and setting them for each call takes time.
    late: threading.Event | None = None
    """Not None once the call was given up; set when it is answered: until then its connection stays open."""
    began = due = 0.0
    slot = -1
    hurried = False
    """Whether the event's own deadline limits the call, and not the function's time limit."""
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
        """Cancel the handler where that is possible, which is while it awaits."""
        self._cancelled = True
        if self._future is not None:
            self._future.cancel()

    def run(self) -> None:
        """Call the handler and keep its result or failure; never raises."""
        current.set(self.context)
        try:
            value = self._handler(self._data, self.context)
            if type(value) is not dict and isinstance(value, Awaitable):
                value = self._await(value)
            self.result = to_json(value)
        except BaseException as error:  # the top of the parser's code; sys.exit ends the call only
            self.failure = call_failures.from_exception(error)
        finally:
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


class _Loop:
    """One event loop for all async handlers, so that clients that they keep between calls stay usable.

    Made at the first need: asyncio doubles the wrapper's start.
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
                self._loop.set_task_factory(_task_of_call)
                self._loop.set_exception_handler(_log_late_error)
                run = functools.partial(self._run, self._loop)
                threading.Thread(
                    target=self._module_context.run, args=(run,), name="asyncio", daemon=True
                ).start()
        return asyncio.run_coroutine_threadsafe(_completed(value), self._loop)

    @staticmethod
    def _run(loop: "asyncio.AbstractEventLoop") -> None:
        while True:
            with contextlib.suppress(SystemExit, KeyboardInterrupt):  # ends the task that raised it
                loop.run_forever()


def _task_of_call(loop: "asyncio.AbstractEventLoop", coroutine: Any, **options: Any) -> "asyncio.Future[Any]":
    """Create a task that knows the call that started it."""
    import asyncio

    task = asyncio.Task(coroutine, loop=loop, **options)
    task.call = current.get()  # type: ignore[attr-defined]
    return task


def _log_late_error(_loop: "asyncio.AbstractEventLoop", told: dict[str, Any]) -> None:
    """Log the exception of a task or callback that no code awaits."""
    task, handle = told.get("task") or told.get("future"), told.get("handle")
    call = handle._context.get(current) if handle else getattr(task, "call", None)
    logs.log_late_error(call, told["message"], told.get("exception"))


async def _completed(value: Awaitable[Any]) -> Any:
    return await value
