"""Runs callbacks at given times, from one thread."""

import heapq
import itertools
from collections.abc import Callable

from kn_common.system import REAL, System, Thread

Action = Callable[[], object]


class Wakeups:
    """A thread-safe scheduler. Its callbacks must return quickly."""

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._heap: list[tuple[float, int, Action]] = []
        self._order = itertools.count()
        self._changed = system.condition()
        self._closed = False
        self._thread: Thread | None = None

    def __len__(self) -> int:
        """Return the number of pending callbacks."""
        return len(self._heap)

    def add(self, at: float, action: Action) -> None:
        """Run `action` at a Unix time, or immediately if that time has passed."""
        with self._changed:
            heapq.heappush(self._heap, (at, next(self._order), action))
            self._thread = self._thread or self._system.spawn(self._run, "wakeups")
            if self._heap[0][2] is action:
                self._changed.notify_all()

    def close(self) -> None:
        """Stop running callbacks."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _run(self) -> None:
        while True:
            with self._changed:
                now = self._system.time
                while not self._closed and (not self._heap or self._heap[0][0] > now()):
                    self._changed.wait(self._heap[0][0] - now() if self._heap else None)
                if self._closed:
                    return
                _, _, action = heapq.heappop(self._heap)
            action()
