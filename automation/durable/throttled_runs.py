"""Tracks the runs whose functions had no free instance."""

from typing import Final

from kn_common.system import REAL, System


class ThrottledRuns:
    """Runs to retry as soon as their function responds to another run. Thread-safe."""

    def __init__(self, system: System = REAL) -> None:
        self._runs: Final[dict[str, dict[str, None]]] = {}
        """By function, in arrival order."""
        self._lock = system.lock()

    def add(self, function: str, run: str) -> None:
        """Add a run until it is invoked again."""
        with self._lock:
            self._runs.setdefault(function, {})[run] = None

    def remove(self, function: str, run: str) -> None:
        """Remove a run that is being invoked again."""
        with self._lock:
            self._discard(function, run)

    def pop(self, function: str) -> str | None:
        """Remove and return the run that has waited longest, or None."""
        with self._lock:
            run = next(iter(self._runs.get(function, ())), None)
            return run and self._discard(function, run)

    def _discard(self, function: str, run: str) -> str:
        runs = self._runs.get(function, {})
        runs.pop(run, None)
        if not runs:
            self._runs.pop(function, None)
        return run
