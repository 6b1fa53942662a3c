"""The path from a result to the backend with Triggers and on the local platform, on a virtual clock.

The control plane's callbacks and their retries are real. As in eventing-rabbitmq's dispatcher, all tenants
share the slots, and an outcome keeps its slot during the backoff.
"""

import asyncio

from automation.callbacks.callback_requests import Receiver
from automation.callbacks.stored_callbacks import RETRY_SECONDS, StoredCallbacks
from automation.dead_letters.causes import is_retryable_status
from automation.events.field_readers import header_attributes
from automation.functions.waiting_outcomes import FULL_SHARE
from components.manifests.trigger import LONG_RETRY_DELIVERY, MAX_PARALLELISM
from tests.automation.consumer.outcome_stream import CONFIG, BlockStream, create_callbacks, report
from tests.automation.memory_stores import MemoryObjects, MemoryScanCursor


class TriggerStream(BlockStream):
    """The replicas of the control plane share a bucket."""

    def __init__(self, respond, *, tenants, result_bytes=600, backlog_bytes=CONFIG.backlog_bytes, replicas=2):
        super().__init__(respond, tenants, result_bytes)
        self.objects, self._cursor, self._queue = MemoryObjects(), MemoryScanCursor(), asyncio.Queue()
        self._limit_bytes = int(FULL_SHARE * backlog_bytes)
        self._replicas = [self._create_replica() for _ in range(replicas)]

    @property
    def waiting(self):
        return self._replicas[-1][0].waiting

    @property
    def lost(self):
        return self._replicas[-1][0].lost.read()

    async def admit(self, tenant=""):
        self.clock.random.choice(self._replicas)[0].require_room(tenant)

    async def purge(self, tenant):
        await self._replicas[-1][0].purge(tenant, 10**6)

    def restart(self):
        """Replace all replicas, in the middle of their work."""
        self._replicas = [self._create_replica() for _ in self._replicas]
        for task in self._retries:
            task.cancel()
        self._retries = [asyncio.create_task(self._retry(*replica[:2])) for replica in self._replicas]

    def _create_replica(self):
        is_due, receivers = asyncio.Event(), {Receiver.BACKEND: self.backend}
        stored = StoredCallbacks(
            self.objects, self._cursor, receivers, self._limit_bytes, is_due.set, self.clock
        )
        return stored, is_due, create_callbacks(self.backend, self.clock, stored)

    def _start(self):
        self._slots = [asyncio.create_task(self._dispatch()) for _ in range(MAX_PARALLELISM)]
        self._retries = [asyncio.create_task(self._retry(*replica[:2])) for replica in self._replicas]

    def _stop(self):
        for task in filter(asyncio.Task.done, (*self._slots, *self._retries)):
            task.result()

    def _invoke(self, tenant, block):
        self._queue.put_nowait((tenant, block))

    async def _retry(self, stored, is_due):
        while True:
            is_due.clear()
            await stored.run_once()
            timer = asyncio.get_running_loop().call_later(stored.next_interval() or RETRY_SECONDS, is_due.set)
            await is_due.wait()
            timer.cancel()

    async def _dispatch(self):
        while True:
            key = await self._queue.get()
            if not await self._deliver(self._run_function(*key)):
                self.dead_letters[key] = self.clock.seconds

    async def _deliver(self, result):
        for retry in range(LONG_RETRY_DELIVERY["retry"] + 1):
            await asyncio.sleep(retry)
            *_, callbacks = self.clock.random.choice(self._replicas)
            response = await report(callbacks, header_attributes(result.headers), result.body)
            if response.is_success or not is_retryable_status(response.status):
                break
        return response.is_success
