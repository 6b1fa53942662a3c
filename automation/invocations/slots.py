"""Limits concurrent synchronous invocations on one replica, to prevent starvation.

A waiting invocation holds a thread, and its handler may invoke other functions. One function may therefore
not use all threads of its tenant.
"""

from collections import Counter
from collections.abc import Callable
from typing import TypeVar

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import Saturated
from automation.events.model import FunctionId
from kn_common.system import REAL, System

_T = TypeVar("_T")


class InvocationSlots:
    """Runs invocations in threads. Use it from one event loop only.

    A function gets a slot only while its tenant has room for as many more as it holds, so at most `limit`.
    """

    def __init__(self, limit: int, system: System = REAL) -> None:
        share = 3 * limit // 2
        self._threads = BoundedExecutor(share, share, "synchronous invocations are in progress", system)
        self._by_function = Counter[FunctionId]()

    async def run(self, invoke: Callable[[], _T], function: FunctionId) -> _T:
        """Return the result of an invocation. Raises Saturated, and any error of the invocation."""
        tenant, in_progress = requester(function.owner), self._by_function[function]
        if not self._threads.has_room(tenant, in_progress + 1):
            raise Saturated(
                f"{in_progress} synchronous invocations of {function} are in progress, which is the limit; "
                "retry later"
            )
        self._by_function[function] += 1
        try:
            return await self._threads.run(invoke, tenant)
        finally:
            # Unlike item assignment, subtraction removes the keys whose count is zero.
            self._by_function -= Counter([function])

    def close(self) -> None:
        """Stop accepting invocations."""
        self._threads.close()
