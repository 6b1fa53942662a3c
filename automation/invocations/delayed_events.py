"""Publishes the events of a response later, if they exceed the tenant's quota or are many.

The handler has finished, so it cannot be told to slow down. To wait inside the request would hold one of the
Broker's deliveries, which all tenants share. The events are therefore stored, and a periodic task publishes
them at the quota's rate. If a replica exits, the next one repeats at most one batch, under the same IDs.
"""

import asyncio
import contextlib
import datetime
import json
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Final, Protocol
from urllib.parse import quote, unquote

from automation.concurrency.listings import TenantKeys
from automation.concurrency.requesters import PLATFORM, requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import BacklogFull
from automation.events.http_binding import STRUCTURED
from automation.outbox.cloudevents import Message
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskCursor, TaskLease
from automation.ports import ObjectStore
from components.naming import DELAYED_EVENTS
from kn_common.system import System

_PREFIX: Final = f"{DELAYED_EVENTS}_"
TENANT_KEYS: Final = (TenantKeys(_PREFIX),)
TASK: Final = "delayed-events"
IDLE_SECONDS: Final = 30.0
MAX_IMMEDIATE_EVENTS: Final = 50
"""How many events of one response are published before the response is acknowledged."""

_BATCH_EVENTS: Final = 500
_BATCH_BYTES: Final = 2**20
_BATCH_OBJECTS: Final = 64
_THREADS: Final = 8
"""A batch joins the objects of several responses, which are read and deleted in parallel."""
_BUSY_SECONDS: Final = 0.1
_SLOW_SECONDS: Final = 0.5
"""The interval while few events are allowed. It is the time in which half of a burst becomes free."""
_LEASE_TIME: Final = datetime.timedelta(seconds=20)


class Allowance(Protocol):
    """The quota `eventsPerSecond`."""

    def __call__(self, tenant_id: str, count: int, *, leaves_room: bool) -> int:
        """Charge as many of these events as fit now, and return their number.

        With `leaves_room`, half of the burst stays free for the tenant's other events.
        """


def allow_all(tenant_id: str, count: int, *, leaves_room: bool) -> int:
    """Be the allowance of a process without an HTTP service."""
    return count


@dataclass
class _Batch:
    keys: list[str]
    """The objects that hold the events. Empty once they are deleted."""
    unsent: deque[bytes]
    paused_until: float = 0.0
    """The monotonic time until which a receiver's backlog is taken to be full."""


class DelayedEvents:
    """Use it from one event loop. Its coroutines raise PlatformError."""

    def __init__(
        self,
        objects: ObjectStore,
        cursor: TaskCursor,
        allowance: Allowance,
        send_soon: Callable[[], None],
        clock: Callable[[], datetime.datetime],
        system: System,
    ) -> None:
        self._allowance = allowance
        self._objects = objects
        self._lease = TaskLease(cursor, clock, _LEASE_TIME, system)
        self._send_soon = send_soon
        self._clock = clock
        self._system = system
        self._threads = BoundedExecutor(what="responses with many events are being stored", system=system)
        self._batches: dict[str, _Batch] = {}
        """The batch that is being published, by tenant ID."""
        self._busy_until = clock()
        self._interval = _BUSY_SECONDS

    @contextlib.asynccontextmanager
    async def admit(self, tenant_id: str, events: Sequence[Message]) -> AsyncIterator[Sequence[Message]]:
        """Yield the structured events that the block may publish, and then store the others.

        If the block fails, nothing is stored, because the Broker delivers the whole response again.
        """
        count = self._allowance(tenant_id, min(len(events), MAX_IMMEDIATE_EVENTS), leaves_room=False)
        yield events[:count]
        if excess := events[count:]:
            await self._threads.run(partial(self._store, tenant_id, excess), requester(tenant_id))
            self._send_soon()

    async def publish(self, send: Callable[[Message], None], should_stop: ShouldStop) -> int:
        """Publish each tenant's next events with `send`, which runs in a thread. Return their number."""
        waiting = await self._threads.run(lambda: set(self._list_tenants()), PLATFORM)
        if waiting:  # Other replicas cannot wake this one, so it stays alert for as long as it has the lease.
            self._busy_until = self._clock() + _LEASE_TIME
        has_lease = await self._threads.run(self._lease.try_acquire, PLATFORM) if waiting else False
        if should_stop() or not has_lease:
            self._batches.clear()
            return 0
        self._batches = {
            tenant_id: batch for tenant_id, batch in self._batches.items() if tenant_id in waiting
        }
        counts = await asyncio.gather(*(self._continue(tenant_id, send) for tenant_id in sorted(waiting)))
        self._interval = _BUSY_SECONDS if max(counts) > 1 else _SLOW_SECONDS
        return sum(counts)

    def next_interval(self) -> float | None:
        """Return a shorter interval while events are waiting, or were a moment ago."""
        if self._batches:
            return self._interval
        return 1.0 if self._clock() < self._busy_until else None

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    async def _continue(self, tenant_id: str, send: Callable[[Message], None]) -> int:
        with Isolated("failed to publish delayed events", kl_third_party=tenant_id):
            batch, tenant = self._batches.get(tenant_id), requester(tenant_id)
            if batch is None or not batch.keys:
                batch = self._batches[tenant_id] = await self._threads.run(
                    partial(self._load, tenant_id), tenant
                )
            if self._system.monotonic() < batch.paused_until:
                return 0
            count = self._allowance(tenant_id, min(len(batch.unsent), _BATCH_EVENTS // 2), leaves_room=True)
            return await self._threads.run(partial(self._send, batch, count, send), tenant)
        return 0

    def _store(self, tenant_id: str, events: Sequence[Message]) -> None:
        folder = f"{_folder_of(tenant_id)}{self._clock():%Y%m%dT%H%M%S.%f}/{self._system.uuid().hex}/"
        for number, bodies in enumerate(_split(events)):
            self._objects.put(f"{folder}{number:06}", json.dumps(bodies).encode(), "application/json")

    def _list_tenants(self) -> Iterator[str]:
        """Yield the tenant IDs that have events, with one request for each."""
        after = ""
        while key := next(self._objects.keys(DELAYED_EVENTS, after), ""):
            tenant_id = unquote(key.removeprefix(DELAYED_EVENTS).partition("/")[0][1:])
            after = key
            if key.startswith(_folder_of(tenant_id)):  # Any other object is not the platform's.
                yield tenant_id
                after = max(key, f"{_folder_of(tenant_id)}~")

    def _load(self, tenant_id: str) -> _Batch:
        """Return a tenant's oldest events."""
        keys = islice(self._objects.keys(_folder_of(tenant_id)), _BATCH_OBJECTS)
        batch, size = _Batch([], deque()), 0
        with self._system.executor(_THREADS, TASK) as pool:
            while group := list(islice(keys, _THREADS)):
                for key, stored in zip(group, pool.map(self._objects.get, group), strict=True):
                    batch.keys.append(key)
                    batch.unsent.extend(body.encode() for body in json.loads(stored or "[]"))
                    size += len(stored or "")
                    if len(batch.unsent) >= _BATCH_EVENTS or size >= _BATCH_BYTES:
                        return batch
        return batch

    def _send(self, batch: _Batch, count: int, send: Callable[[Message], None]) -> int:
        for sent in range(count):
            try:
                send(Message(body=batch.unsent[0], content_type=STRUCTURED, has_sender=True))
            except BacklogFull as error:  # The events are stored, so they wait here instead of overflowing.
                batch.paused_until = self._system.monotonic() + (error.retry_after or 0)
                return sent
            batch.unsent.popleft()
        if not batch.unsent:
            with self._system.executor(_THREADS, TASK) as pool:
                list(pool.map(self._objects.delete, batch.keys))
            batch.keys.clear()
        return count


def discard(objects: ObjectStore, tenant_id: str) -> None:
    """Delete the waiting events of a stage. Raises DependencyUnavailable."""
    for key in list(objects.keys(_folder_of(tenant_id))):
        objects.delete(key)


def _folder_of(tenant_id: str) -> str:
    """Return a tenant's folder. Without tenant isolation, the ID may be empty or any string."""
    return f"{_PREFIX}{quote(tenant_id[:200], safe='', errors='replace')}/"


def _split(events: Sequence[Message]) -> Iterator[list[str]]:
    bodies, size = list[str](), 0
    for event in events:
        if len(bodies) == _BATCH_EVENTS or size >= _BATCH_BYTES:
            yield bodies
            bodies, size = [], 0
        bodies.append(event.body.decode())
        size += len(event.body)
    yield bodies
