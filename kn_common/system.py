"""The clocks, sleep, threads, locks and randomness of a process, behind one interface.

`automation/` and this package get a `System` as an argument instead of calling the standard library.
The simulation in `tests/simulation/` passes its own, and so decides when time passes and which thread runs.
"""

import datetime
import random
import threading
import time
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import AbstractContextManager
from typing import Any, Final, Protocol
from uuid import UUID, uuid4


class Lock(AbstractContextManager[Any], Protocol):
    """A mutex, like `threading.Lock` or `threading.RLock`."""

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        """Acquire the lock. Return False on timeout."""

    def release(self) -> None:
        """Release the lock."""


class Event(Protocol):
    """A flag that threads can wait for, like `threading.Event`."""

    def set(self) -> None:
        """Set the flag, and wake all waiting threads."""

    def clear(self) -> None:
        """Clear the flag."""

    def is_set(self) -> bool:
        """Return whether the flag is set."""

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until the flag is set. Return False after the timeout."""


class Condition(AbstractContextManager[Any], Protocol):
    """A condition variable with its own reentrant lock, like `threading.Condition`."""

    def wait(self, timeout: float | None = None) -> bool:
        """Release the lock until a notification arrives. Return False after the timeout."""

    def wait_for(self, predicate: Callable[[], Any], timeout: float | None = None) -> Any:
        """Wait until the predicate is true or the timeout has passed, and return its last result."""

    def notify_all(self) -> None:
        """Wake all waiting threads."""


class Thread(Protocol):
    """A thread that has started."""

    def join(self, timeout: float | None = None) -> None:
        """Wait until the thread exits or the timeout expires."""

    def is_alive(self) -> bool:
        """Return whether the thread is still running."""


class System:
    """The real implementation, backed by the standard library. Thread-safe."""

    def __init__(self) -> None:
        self.random = random.Random()  # noqa: S311 - for jitter, never for secrets

    def time(self) -> float:
        """Return the seconds since the epoch."""
        return time.time()

    def now(self) -> datetime.datetime:
        """Return the current time in UTC."""
        return datetime.datetime.fromtimestamp(self.time(), datetime.UTC)

    def monotonic(self) -> float:
        """Return the value of a monotonic clock, in seconds."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Block the calling thread."""
        time.sleep(seconds)

    def uuid(self) -> UUID:
        """Return a random UUID."""
        return uuid4()

    def lock(self) -> Lock:
        """Return a new mutex."""
        return threading.Lock()

    def reentrant_lock(self) -> Lock:
        """Return a new reentrant mutex."""
        return threading.RLock()

    def event(self) -> Event:
        """Return a new flag that is not set."""
        return threading.Event()

    def condition(self) -> Condition:
        """Return a new condition variable."""
        return threading.Condition()

    def spawn(self, work: Callable[[], object], name: str) -> Thread:
        """Start a daemon thread."""
        thread = threading.Thread(target=work, name=name, daemon=True)
        thread.start()
        return thread

    def executor(self, threads: int, name: str) -> Executor:
        """Return a new thread pool.

        Wait for its futures with `result` or `exception`. `concurrent.futures.wait` bypasses this interface.
        """
        return ThreadPoolExecutor(threads, thread_name_prefix=name)


REAL: Final = System()
"""The default value for all `System` parameters."""
