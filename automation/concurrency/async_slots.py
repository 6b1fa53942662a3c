"""Limits the coroutines of each tenant as `BoundedExecutor` limits its threads."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

from automation.concurrency.threads import FairSemaphore
from kn_common.system import REAL, System


class AsyncSlots:
    """Lets a tenant hold `share` slots, and queues further coroutines. Use it from one event loop only."""

    def __init__(self, share: int, system: System = REAL) -> None:
        self._slots = FairSemaphore[asyncio.Future[None]](share, system)
        self.capacity = self._slots.capacity

    @contextlib.asynccontextmanager
    async def hold(self, tenant: str) -> AsyncIterator[None]:
        """Wait for a slot, and hold it for a block."""
        granted = asyncio.get_running_loop().create_future()
        try:
            if not self._slots.acquire_or_wait(tenant, granted):
                await granted
            yield
        finally:
            # A cancelled waiter stays queued. Its slot is passed on when its turn comes.
            unused = [] if granted.cancelled() else [tenant]
            while unused:
                for next_tenant, waiter in self._slots.release(unused.pop()):
                    if waiter.cancelled():
                        unused.append(next_tenant)
                    else:
                        waiter.set_result(None)
