"""Gives only spare CPU time to a tenant that keeps sending requests after they are rejected.

Slots and rates do not divide the CPU: all requests share one event loop, and all threads one interpreter
lock. With hundreds of requests in progress, a turn of the loop takes so long that every other request waits
for seconds. A tenant that stays within its limits, or that waits after a 429, is never throttled.
"""

import asyncio
import contextlib
import random
import time
from collections import OrderedDict, defaultdict
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Final

from automation.concurrency import large_payloads
from automation.concurrency.requesters import is_tenant, requester
from automation.concurrency.threads import FairSemaphore
from automation.errors import Saturated
from service.http.rate_limits import Bucket, Rate, touch

MAX_TENANT_REQUESTS: Final = 512
"""Requests that a tenant's credentials can have in progress, including long polls and streams."""
TOLERATED_REJECTIONS: Final = Rate(10, 50)
"""Each accepted request cancels one rejection, so a tenant just above a quota is not throttled."""
THROTTLE_SECONDS: Final = 20.0
"""How long a tenant stays throttled after its last rejection. It must outlast that rejection's pause."""
REJECTION_PAUSE_SECONDS: Final = 0.25
"""A sender that retries a 429 at once would otherwise take the CPU time that makes room for it."""
MAX_PAUSE_SECONDS: Final = 10.0
BUSY_CPU_SHARE: Final = 0.5
"""The share of one core above which this process has no spare time."""
BUSY_LAG_SECONDS: Final = 0.003
"""A slower timer also shows a busy process, whose share may be low because of a CPU limit."""
MAX_TURN_SECONDS: Final = 1.0
"""A throttled request starts at least this often, however busy other tenants keep the process."""
PROBE_SECONDS: Final = 0.01
"""The shortest turn. It gives a request time to show what it costs."""


@dataclass
class _Account:
    rejections: Bucket = field(default_factory=Bucket)
    throttled_until: float = 0.0
    queues: defaultdict[str, asyncio.Lock] = field(default_factory=lambda: defaultdict(asyncio.Lock))
    """A queue for each HTTP method, so that a change does not wait behind hundreds of reads."""
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)


class Throttle:
    """Starts the requests of throttled tenants one at a time. Use it from one event loop."""

    def __init__(self, cpu_seconds: Callable[[], float] = time.process_time) -> None:
        self._cpu_seconds = cpu_seconds
        self.in_progress = FairSemaphore[None](MAX_TENANT_REQUESTS)
        self._accounts = OrderedDict[str, _Account]()
        self._turn = asyncio.Lock()
        """Only the first request of each tenant waits for this lock, so tenants take turns."""
        self._last_turn = 0.0, cpu_seconds()
        """The clock and the process's CPU time when the last request started."""

    def is_throttled(self, tenant: str) -> bool:
        """Return whether a tenant gets only spare CPU time."""
        return tenant in self._accounts and time.monotonic() < self._accounts[tenant].throttled_until

    async def pause(self) -> None:
        """Wait like `wait`, but for a limited time. It is for a request that has started.

        The limit varies, because a burst of rejections would otherwise return as another burst.
        """
        seconds = random.uniform(MAX_PAUSE_SECONDS / 5, MAX_PAUSE_SECONDS)  # noqa: S311 - not a secret
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self.wait(method="")

    async def wait(self, method: str) -> bool:
        """Wait for the current tenant's turn, if it is throttled. Return whether it is."""
        if not self.is_throttled(requester()):
            return False
        tenant = requester()
        account = self._accounts[tenant]
        async with account.queues[method]:
            # This process's CPU time omits large payloads, including those that return through the Broker.
            while method == "POST" and large_payloads.is_busy_with(tenant) and self.is_throttled(tenant):
                await asyncio.sleep(REJECTION_PAUSE_SECONDS)
            async with account.turn, self._turn:
                await self._wait_for_spare_time()
                self._last_turn = time.monotonic(), self._cpu_seconds()
        return True

    @contextlib.asynccontextmanager
    async def delay_rejections(self) -> AsyncIterator[None]:
        """Count a tenant's 429 and delay it, because its client may retry at once."""
        try:
            yield
        except Saturated:
            if is_tenant(requester()):
                rejected = touch(self._accounts, requester(), _Account())
                is_flooding = rejected.rejections.take(TOLERATED_REJECTIONS, time.monotonic())
                if is_flooding or self.is_throttled(requester()):
                    rejected.throttled_until = time.monotonic() + THROTTLE_SECONDS
                await asyncio.sleep(REJECTION_PAUSE_SECONDS)
                await self.pause()
            raise
        if account := self._accounts.get(requester()):
            account.rejections.level = max(0.0, account.rejections.level - 1)

    async def _wait_for_spare_time(self) -> None:
        started_at, cpu_before = self._last_turn
        while True:
            probed_at = time.monotonic()
            await asyncio.sleep(PROBE_SECONDS)
            elapsed, lag = time.monotonic() - started_at, time.monotonic() - probed_at - PROBE_SECONDS
            is_busy = lag > BUSY_LAG_SECONDS or self._cpu_seconds() - cpu_before > BUSY_CPU_SHARE * elapsed
            if not is_busy or elapsed >= MAX_TURN_SECONDS:
                return
