"""Limits the memory of functions' responses, from their first bytes until they are passed on."""

import asyncio
from typing import Any, Final

from automation.concurrency.threads import FairSemaphore
from automation.events.size_limits import MAX_MESSAGE_BYTES

FREE_BYTES: Final = 16 * 1024
"""This much of a response is read at once. The rest waits in the network until there is memory for it."""
MEDIUM_BYTES: Final = 256 * 1024
"""Responses up to this size have memory of their own, so that a few large ones cannot keep them waiting."""


class ResponseMemory:
    """A tenant gets as much as the largest response needs. Use it from one event loop only."""

    def __init__(self) -> None:
        self._medium = FairSemaphore[None](MAX_MESSAGE_BYTES)
        self._large = FairSemaphore[None](MAX_MESSAGE_BYTES)

    def reserve(self, tenant: str, size_bytes: int, owner: asyncio.Task[Any]) -> bool:
        """Take memory if there is enough, and hold it until the task that handles the response ends.

        That task may wait long for RabbitMQ, and the results of all other functions then wait too.
        """
        pool = self._medium if size_bytes <= MEDIUM_BYTES else self._large
        if is_reserved := pool.acquire(tenant, size_bytes):
            owner.add_done_callback(lambda _: pool.release(tenant, size_bytes))
        return is_reserved
