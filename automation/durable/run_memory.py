"""Limits the memory that the runs in flight take in one replica.

A run grows after its invocation has started, so each checkpoint asks again. The largest run does not count,
so that one of any allowed size can always finish, and holds up no small ones.
"""

from typing import Final, NamedTuple

from automation.durable.run_state import Execution
from kn_common.system import REAL, System

TENANT_BYTES: Final = 64 * 2**20
TOTAL_BYTES: Final = 256 * 2**20
SMALL_TENANT_BYTES: Final = 4 * 2**20
"""A tenant with no more than this never waits for other tenants."""
_ADMITTED_LOAD: Final = 0.5
"""Leaves room to grow, because a run that has waited is read again."""
_SILENT_SECONDS: Final = 60.0
"""How long a woken run counts, or another replica's invocation after its last checkpoint here."""


class _Use(NamedTuple):
    tenant: str
    size: int
    expires_at: float = float("inf")


class RunMemory:
    """Thread-safe. `call` is the ID of an invocation."""

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._lock = system.lock()
        self._in_flight: dict[str, _Use] = {}
        """By invocation, or by run while a woken one is being read."""
        self._waiting: dict[str, _Use] = {}
        """By run, in arrival order."""

    def is_waiting(self, run: str) -> bool:
        """Return whether a run waits for memory."""
        return run in self._waiting

    def is_counted(self, execution: Execution) -> bool:
        """Return whether a run counts as in flight."""
        return (execution.call.id if execution.call else execution.id) in self._in_flight

    def admit(self, call: str, execution: Execution) -> bool:
        """Count a new invocation, or return False and let its run wait."""
        use = _Use(execution.tenant, execution.size)
        with self._lock:
            self._in_flight.pop(call, None)
            was_woken = self._in_flight.pop(execution.id, None)
            if not was_woken and _measure_load(use, [*self._in_flight.values()]) > _ADMITTED_LOAD:
                self._waiting[execution.id] = use
                return False
            self._in_flight[call] = use
            self._waiting.pop(execution.id, None)
            return True

    def grow(self, call: str, execution: Execution, *, is_own: bool) -> float:
        """Count a run's new size. Return the load, which is above 1 if the run must make room."""
        use = _Use(execution.tenant, execution.size)
        with self._lock:
            before = self._in_flight.pop(call, use)
            others = [*self._in_flight.values()]
            expires_at = use.expires_at if is_own else self._system.monotonic() + _SILENT_SECONDS
            self._in_flight[call] = use._replace(expires_at=expires_at)
        return _measure_load(use, others, before.size)

    def wait(self, execution: Execution) -> None:
        """Let a run wait that has had to make room."""
        with self._lock:
            self._waiting[execution.id] = _Use(execution.tenant, execution.size)

    def release(self, call: str = "") -> list[str]:
        """Stop counting an invocation and the silent ones. Return the waiting runs that fit now."""
        now, woken = self._system.monotonic(), []
        with self._lock:
            self._in_flight = {
                name: use for name, use in self._in_flight.items() if name != call and use.expires_at > now
            }
            full = set[str]()
            for run, use in list(self._waiting.items()):
                if use.tenant in full or _measure_load(use, [*self._in_flight.values()]) > _ADMITTED_LOAD:
                    full.add(use.tenant)
                else:
                    self._in_flight[run] = self._waiting.pop(run)._replace(expires_at=now + _SILENT_SECONDS)
                    woken.append(run)
        return woken


def _measure_load(use: _Use, others: list[_Use], earlier_size: int = -1) -> float:
    """Return the fraction of the tighter limit that is used with this run, unless it has been the largest.

    Its new size would not do, because runs that grow in step are each the largest at their checkpoints.
    """
    own_sizes = [other.size for other in others if other.tenant == use.tenant]
    limits = [(own_sizes, TENANT_BYTES)]
    if use.size + sum(own_sizes) > SMALL_TENANT_BYTES:
        limits.append(([other.size for other in others], TOTAL_BYTES))
    loads = [0.0]
    for sizes, limit in limits:
        largest = max(sizes, default=0)
        if earlier_size < largest:
            loads.append((use.size + sum(sizes) - max(use.size, largest)) / limit)
    return max(loads)
