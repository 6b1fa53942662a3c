"""The path of outcomes from a Trigger's queue to the backend, with default limits and on a virtual clock.

The control plane's callbacks are real. As in eventing-rabbitmq's dispatcher, all tenants share the slots, and
an outcome keeps its slot during the backoff.
"""

import asyncio
import base64
import itertools
import json
import random

from automation.dead_letters.causes import REJECTED, is_retryable_status, reason_of_failure
from automation.dead_letters.views import PERMANENT, TRANSIENT
from automation.errors import CallbackFailed
from components.manifests.trigger import LONG_RETRY_DELIVERY, MAX_PARALLELISM
from tests.automation.consumer.outcome_stream import ControlPlane


class TriggerStream:
    """Each block has one outcome for each tenant. Dead letters are not replayed."""

    def __init__(self, respond, *, tenants, replicas=1):
        self.control_plane = ControlPlane(respond, replicas)
        self.clock, self.arrivals = self.control_plane.clock, self.control_plane.arrivals
        self.sent_at = {}
        self.dead_letters = {}
        """The time and the category of each dead letter, by tenant and block."""
        self._tenants, self._queue = tenants, asyncio.Queue()

    @property
    def missing(self):
        """The tenant and the block of each outcome that the backend has not accepted."""
        return set(itertools.product(range(self._tenants), self.sent_at)) - self.arrivals.keys()

    def run(self, seconds, *, block_seconds=1, drain_seconds=0):
        """Send blocks for some time, and then wait until no outcome is left, for at most `drain_seconds`."""
        self.clock.run(self._run(seconds, block_seconds, drain_seconds))
        return self

    async def _run(self, seconds, block_seconds, drain_seconds):
        slots = [asyncio.create_task(self._dispatch()) for _ in range(MAX_PARALLELISM)]
        for block in range(seconds // block_seconds):
            self.sent_at[block] = self.clock.seconds
            for tenant in random.Random(block).sample(range(self._tenants), self._tenants):
                self._queue.put_nowait((tenant, block))
            await asyncio.sleep(block_seconds)
        await asyncio.wait(
            [asyncio.create_task(self._queue.join()), *slots],
            timeout=drain_seconds,
            return_when=asyncio.FIRST_COMPLETED,
        )
        for slot in filter(asyncio.Task.done, slots):
            slot.result()

    async def _dispatch(self):
        while True:
            key = await self._queue.get()
            if category := await self._deliver(*key):
                self.dead_letters[key] = self.clock.seconds, category
            self._queue.task_done()

    async def _deliver(self, tenant, block):
        """Return the category of the outcome's dead letter, or None if the backend has accepted it."""
        for retry in range(LONG_RETRY_DELIVERY["retry"] + 1):
            await asyncio.sleep(retry)
            if not (error := await self.control_plane.report(tenant, block)):
                return None
            is_stored = isinstance(error, CallbackFailed) and error.should_dead_letter
            if is_stored or not is_retryable_status(error.status):
                response = base64.b64encode(json.dumps({"error": error.message}).encode()).decode()
                attributes = {"knativeerrorcode": f"{error.status}", "knativeerrordata": response}
                return PERMANENT if reason_of_failure(attributes) == REJECTED else TRANSIENT
        return TRANSIENT
