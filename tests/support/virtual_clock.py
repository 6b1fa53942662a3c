"""A pytest plugin that runs the tests with the marker `virtual_clock` in virtual time.

It works like Go's `testing/synctest`. The clock stands still while any thread of the process can run. When
all threads are blocked, it jumps to the next deadline. A timeout therefore costs no real time, and a busy
machine cannot make it expire early.

A library that only replaces the event loop's clock is not enough here, because the service's coroutines wait
for threads, and those have deadlines of their own.

These are virtual: `time.time`, `time.monotonic`, `time.sleep`, all timers of asyncio, and the timeouts of
`threading.Condition`, which `Event`, `Semaphore`, `Queue` and `Future` are built on. These are not:
`datetime.now`, file times, and the timeouts of sockets, locks, `SimpleQueue` and `Thread.join`. The clock
does not wait for other processes, so a test that uses one cannot have the marker.
"""

import contextlib
import os
import queue
import select
import selectors
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import pytest

_TICK_SECONDS: Final = 1e-6
"""Each reading advances the clock this much, so that timestamps differ, as those of a real clock do."""
_MIN_POLL_SECONDS: Final = 0.0001
_MAX_POLL_SECONDS: Final = 0.005
"""The real time between two checks of whether all threads are blocked. It grows while they work."""

_real_sleep: Final = time.sleep
_real_wait: Final = threading.Condition.wait
_real_select: Final = selectors.DefaultSelector.select


@pytest.fixture(autouse=True)
def virtual_clock(request: pytest.FixtureRequest) -> Iterator[None]:
    """Use virtual time from before the test's other fixtures are set up until they are torn down."""
    if not request.node.get_closest_marker("virtual_clock"):
        yield
        return
    if sys.platform != "linux":
        pytest.skip("the virtual clock reads the states of threads from Linux's /proc")
    with VirtualClock().install():
        yield


@dataclass(eq=False)
class _Timer:
    deadline: float
    wake: Callable[[], object]
    has_expired: bool = False


class VirtualClock:
    """A clock for all threads and event loops of this process."""

    def __init__(self) -> None:
        self._now = time.monotonic()
        self._epoch = time.time() - self._now
        self._timers: list[_Timer] = []
        # Reentrant, because a finalizer or a signal handler may read the clock at any point.
        self._lock = threading.RLock()
        self._is_running = True

    @contextlib.contextmanager
    def install(self) -> Iterator[None]:
        """Replace the standard library's clocks and timeouts within this context."""
        driver = threading.Thread(target=self._drive, name="virtual-clock")
        driver.start()
        try:
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(time, "monotonic", self._read)
                patch.setattr(time, "time", lambda: self._epoch + self._read())
                patch.setattr(time, "sleep", self._sleep)
                # These modules import `time.monotonic` under other names.
                patch.setattr(threading, "_time", self._read)
                patch.setattr(queue, "time", self._read)
                patch.setattr(threading.Condition, "wait", lambda it, timeout=None: self._wait(it, timeout))
                patch.setattr(
                    selectors.DefaultSelector, "select", lambda it, timeout=None: self._select(it, timeout)
                )
                yield
        finally:
            with self._lock:
                self._is_running = False
                for timer in self._timers[:]:  # of threads that outlive the test
                    self._expire(timer)
            driver.join()

    def _read(self) -> float:
        with self._lock:
            self._now += _TICK_SECONDS
            return self._now

    def _sleep(self, seconds: float) -> None:
        if seconds <= 0:
            # This only releases the GIL. A real `sleep(0)` blocks until the kernel's timer fires, and the
            # clock would jump meanwhile.
            select.select([], [], [], seconds)
            return
        (blocker := threading.Lock()).acquire()
        with self._set_timer(seconds, blocker.release):
            blocker.acquire()

    def _wait(self, condition: Any, timeout: float | None) -> bool:
        """Wait as `Condition.wait` does: on a lock in the condition's list, which `notify` releases."""
        if timeout is None or timeout <= 0:
            return _real_wait(condition, timeout)
        (blocker := threading.Lock()).acquire()
        condition._waiters.append(blocker)
        state = condition._release_save()
        try:
            with self._set_timer(timeout, lambda: _release_if_locked(blocker)) as timer:
                blocker.acquire()
            return not timer.has_expired
        finally:
            condition._acquire_restore(state)
            with contextlib.suppress(ValueError):
                condition._waiters.remove(blocker)

    def _select(self, selector: Any, timeout: float | None) -> Any:
        """Wait for a selector's files, as an event loop does until its next timer is due."""
        if timeout is None or timeout <= 0:
            return _real_select(selector, timeout)
        alarm, poller = os.eventfd(0), select.poll()
        try:
            poller.register(selector, select.POLLIN)
            poller.register(alarm, select.POLLIN)
            with self._set_timer(timeout, lambda: os.eventfd_write(alarm, 1)):
                poller.poll()
        finally:
            os.close(alarm)
        return _real_select(selector, 0)

    @contextlib.contextmanager
    def _set_timer(self, seconds: float, wake: Callable[[], object]) -> Iterator[_Timer]:
        """Call `wake` after these seconds, unless the context has ended."""
        with self._lock:
            self._timers.append(timer := _Timer(self._now + seconds, wake))
            if not self._is_running:
                self._expire(timer)
        try:
            yield timer
        finally:
            with self._lock:
                if not timer.has_expired:
                    self._timers.remove(timer)

    def _expire(self, timer: _Timer) -> None:
        self._timers.remove(timer)
        timer.has_expired = True
        timer.wake()

    def _drive(self) -> None:
        """Expire the earliest timer whenever all other threads are blocked."""
        pause = _MIN_POLL_SECONDS
        while self._is_running:
            _real_sleep(pause)
            if not self._timers or not _are_other_threads_blocked():
                pause = min(2 * pause, _MAX_POLL_SECONDS)
                continue
            pause = _MIN_POLL_SECONDS
            with self._lock:
                if timer := min(self._timers, key=lambda timer: timer.deadline, default=None):
                    self._now = max(self._now, timer.deadline)
                    self._expire(timer)


def _release_if_locked(lock: threading.Lock) -> None:
    with contextlib.suppress(RuntimeError):
        lock.release()


def _are_other_threads_blocked() -> bool:
    """Return whether all other threads are asleep, and none has run during this check.

    The kernel knows this even of a thread that is ready but has no CPU. A thread that waits for the GIL is
    asleep too, but opening the first file releases the GIL and wakes it.
    """
    try:
        cpu_times = _read_cpu_times()
        return all(map(_is_asleep, cpu_times)) and cpu_times == _read_cpu_times()
    except OSError:  # a thread has just ended
        return False


def _read_cpu_times() -> dict[int, int]:
    """Return the CPU time of each other thread, by its ID."""
    thread_ids = set(map(int, os.listdir("/proc/self/task"))) - {threading.get_native_id()}
    # This is how pthread_getcpuclockid derives a clock's ID. It also works for threads that are not Python's.
    return {thread_id: time.clock_gettime_ns(~thread_id << 3 | 6) for thread_id in sorted(thread_ids)}


def _is_asleep(thread_id: int) -> bool:
    descriptor = os.open(f"/proc/self/task/{thread_id}/stat", os.O_RDONLY)
    try:
        return os.read(descriptor, 128).rpartition(b") ")[2].startswith(b"S")
    finally:
        os.close(descriptor)
