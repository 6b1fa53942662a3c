"""Limits the number of handler invocations that one replica makes at a time."""

from typing import Final

from automation.concurrency.threads import FairSemaphore
from automation.durable.run_state import CurrentInvocation, Execution
from kn_common.system import REAL, System

MAX_CONCURRENT_INVOCATIONS: Final = 256
"""Maximum concurrent handler invocations per replica. Each holds an idle thread."""


class InvocationSlots:
    """Tracks this replica's invocations in flight. Tenants share the slots fairly."""

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._semaphore = FairSemaphore[str](MAX_CONCURRENT_INVOCATIONS // 2, system)
        self._tenants: dict[str, str] = {}
        """The tenant of each invocation in flight."""

    @property
    def is_idle(self) -> bool:
        """Whether no invocation is in flight."""
        return not self._tenants

    def is_in_flight(self, call: CurrentInvocation | None) -> bool:
        """Return whether an invocation holds a slot of this replica."""
        return call is not None and call.id in self._tenants

    def is_waiting(self, run: str) -> bool:
        """Return whether a run is waiting for a slot."""
        return run in self._semaphore

    def acquire(self, execution: Execution) -> str:
        """Acquire a slot and return a new invocation ID, or an empty string if the run must wait."""
        acquired = self._semaphore.acquire_or_wait(execution.tenant, execution.id)
        return self._register(execution.tenant) if acquired else ""

    def release(self, call: str, *, reassign: bool) -> list[tuple[str, str]]:
        """Release an invocation's slot. Return the runs that get a slot, with their invocation IDs.

        If `reassign` is False, the slot is not reused.
        """
        tenant = self._tenants.pop(call)
        if not reassign:
            return []
        return [(run, self._register(next_tenant)) for next_tenant, run in self._semaphore.release(tenant)]

    def _register(self, tenant: str) -> str:
        call = self._system.uuid().hex
        self._tenants[call] = tenant
        return call
