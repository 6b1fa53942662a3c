"""Limits the synchronous invocations that one replica waits for, so that none of them starves another.

A waiting invocation holds a thread, and its handler may invoke other functions. So neither a tenant nor one
of its functions may take the last free threads.
"""

from collections import Counter
from collections.abc import Callable
from typing import Final, TypeVar

from automation.errors import Saturated
from automation.events.model import FunctionId
from automation.threads import BoundedExecutor
from kn_common.state_storage.system import REAL, System

_T = TypeVar("_T")
_SHARES: Final = 3
"""A function's invocations count three times: as its own, as its tenant's, and against the free slots."""


class InvocationSlots:
    """Runs invocations in threads. A function alone gets `limit` slots. For one event loop."""

    def __init__(self, limit: int, system: System = REAL) -> None:
        self._slots = _SHARES * limit
        self._threads = BoundedExecutor(
            self._slots, self._slots, "synchronous invocations are in progress", system
        )
        self._by_function = Counter[FunctionId]()
        self._by_tenant = Counter[str]()

    async def run(self, invoke: Callable[[], _T], function: FunctionId) -> _T:
        """Return the result of an invocation. Raises Saturated, and any error of the invocation."""
        tenant, in_progress = function.third_party_id, self._by_function[function]
        if in_progress + self._by_tenant[tenant] >= self._slots - self._by_tenant.total():
            raise Saturated(
                f"{in_progress} synchronous invocations of {function} are in progress, which is the limit; "
                f"retry "
                "later"
            )
        self._by_function[function] += 1
        self._by_tenant[tenant] += 1
        try:
            return await self._threads.run(invoke)
        finally:
            # Unlike item assignment, subtraction removes the keys whose count is zero.
            self._by_function -= Counter([function])
            self._by_tenant -= Counter([tenant])

    def close(self) -> None:
        """Accept no more invocations."""
        self._threads.close()
