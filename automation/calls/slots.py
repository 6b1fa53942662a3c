"""Limits concurrent synchronous invocations on one replica, to prevent starvation.

A waiting invocation holds a thread, and its handler may invoke other functions. No tenant or function may
therefore use the last free threads.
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
"""Each invocation counts three times: for its function, for its tenant, and against free slots."""


class InvocationSlots:
    """Runs invocations in threads. Use it from one event loop only.

    A single function gets at most `limit` slots.
    """

    def __init__(self, limit: int, system: System = REAL) -> None:
        self._slots = _SHARES * limit
        self._threads = BoundedExecutor(
            self._slots, self._slots, "synchronous invocations are in progress", system
        )
        self._by_function = Counter[FunctionId]()
        self._by_tenant = Counter[str]()

    async def run(self, invoke: Callable[[], _T], function: FunctionId) -> _T:
        """Return the result of an invocation. Raises Saturated, and any error of the invocation."""
        tenant, in_progress = function.owner, self._by_function[function]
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
        """Stop accepting invocations."""
        self._threads.close()
