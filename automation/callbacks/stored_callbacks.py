"""Keeps failed callbacks in the bucket, where there is no consumer that could retry them.

    waiting-outcomes/_{tenant}/{receiver}/{Unix milliseconds}_{cost}_{ID}    headers as a JSON line, and body
    waiting-outcomes/summary                                                 what the last pass has left

The replica with the lease makes the passes, and the others read its summary. A pass ends for a tenant after
its share of failures, and the next one continues behind them, so that a result that the receiver can never
store holds up no other.
"""

import asyncio
import bisect
import contextlib
import datetime
import json
import re
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from automation.callbacks.callback_requests import Receiver, send_callback
from automation.concurrency.listings import TenantKeys
from automation.concurrency.requesters import PLATFORM, requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import CallbackFailed, InvalidEvent, OutcomesFull, Suspended
from automation.events.function_ids import NAME
from automation.events.model import FunctionId
from automation.functions.lost_outcomes import LostOutcomes
from automation.functions.waiting_outcomes import NO_ROOM, RETENTION_SECONDS, TenantOutcomes, WaitingOutcomes
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import AsyncEventSink
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskCursor, TaskLease
from automation.ports import ObjectStore
from automation.quotas.storage_budget import compute_cost
from components.manifests.trigger import MAX_PARALLELISM
from components.naming import WAITING_OUTCOMES, stages
from kn_common.system import System

_PREFIX: Final = f"{WAITING_OUTCOMES}_"
_SUMMARY: Final = f"{WAITING_OUTCOMES}summary"
_KEY: Final = re.compile(rf"{_PREFIX}([^/]*)/({'|'.join(Receiver)})/([0-9]{{13}})_([0-9]+)_\w+")
TENANT_KEYS: Final = (TenantKeys(_PREFIX),)
TASK: Final = "waiting-outcomes"
RETRY_SECONDS: Final = 30.0
_PASS_SECONDS: Final = 10.0
"""A pass starts no attempt after this time, so that it ends within its lease."""
_LEASE_TIME: Final = datetime.timedelta(seconds=60)
_MIN_FAILURES: Final = 2
_THREADS: Final = 16
_LARGE_BYTES: Final = 2**20
_MAX_LARGE: Final = 4
"""How many large outcomes are in memory at a time."""


class _Stored(NamedTuple):
    key: str
    tenant: str
    receiver: Receiver
    stored_at: float
    cost: int


_Folders = dict[tuple[str, Receiver], deque[_Stored]]


class StoredCallbacks:
    """Use it from one event loop. Its coroutines raise PlatformError."""

    def __init__(
        self,
        objects: ObjectStore,
        cursor: TaskCursor,
        receivers: Mapping[Receiver, AsyncEventSink | None],
        limit_bytes: int,
        retry_soon: Callable[[], None],
        system: System,
    ) -> None:
        self._objects = objects
        self._lease = TaskLease(cursor, system.now, _LEASE_TIME, system)
        self._receivers = receivers
        self._retry_soon = retry_soon
        self._system = system
        self._threads = BoundedExecutor(_THREADS, what="outcomes are being stored", system=system)
        self._large = asyncio.Semaphore(_MAX_LARGE)
        self._positions: dict[tuple[str, Receiver], str] = {}
        """The last key that was tried in each folder. The folder that has waited longest comes first."""
        self._is_behind = False
        self.waiting = WaitingOutcomes(limit_bytes)
        self.lost = LostOutcomes(system)

    def require_room(self, tenant: str) -> None:
        """Raise OutcomesFull instead of accepting an event of a tenant or, without one, a shared event."""
        if not self.waiting.room.admits(stages.owner_of(tenant)):
            raise OutcomesFull

    def may_run(self, tenant: str) -> bool:
        """Return whether a tenant's functions may get the events that were accepted. Thread-safe."""
        return self.waiting.room.may_run(tenant)

    def require_may_run(self, function: FunctionId) -> None:
        """Raise Suspended if an event that the Broker has accepted for a function must be held."""
        if not self.may_run(function.owner):
            raise Suspended(NO_ROOM, str(function))

    async def add(self, tenant_id: str, receiver: Receiver, request: Message) -> None:
        """Store a callback that has failed, whether or not its tenant has room."""
        tenant = owner if NAME.accepts(owner := stages.owner_of(tenant_id)) else ""
        stored = json.dumps(dict(request.headers)).encode() + b"\n" + request.body
        cost = compute_cost(len(stored), 1)
        name = f"{int(1000 * self._system.time()):013}_{cost}_{self._system.uuid().hex}"
        put = partial(self._objects.put, f"{_PREFIX}{tenant}/{receiver}/{name}", stored, "application/json")
        await self._threads.run(put, requester(tenant))
        if not self.waiting.by_tenant:  # Otherwise each failure would add a pass.
            self._retry_soon()
        # Until the next pass, released events could produce many times the tenant's limit.
        known = self.waiting.by_tenant.get(tenant, TenantOutcomes())
        grown = replace(known, count=known.count + 1, size_bytes=known.size_bytes + cost)
        self.waiting = replace(self.waiting, by_tenant={**self.waiting.by_tenant, tenant: grown})

    async def purge(self, tenant: str, limit: int) -> int:
        """Delete at most `limit` outcomes of a tenant, and return their number."""

        def delete() -> int:
            with self._system.executor(_THREADS, TASK) as pool:
                keys = islice(self._objects.keys(f"{_PREFIX}{tenant}/"), limit)
                return len(list(pool.map(self._objects.delete, keys)))

        if count := await self._threads.call(delete):
            self._retry_soon()
        return count

    async def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Make a pass, or read another replica's summary. Return the number of outcomes that have left."""
        self._is_behind = False
        if not await self._threads.run(lambda: any(self._objects.keys(WAITING_OUTCOMES)), PLATFORM):
            self.waiting = replace(self.waiting, by_tenant={})
            return 0
        if summary := await self._threads.run(partial(self._objects.get, _SUMMARY), PLATFORM):
            document = json.loads(summary)
            self.waiting = replace(
                self.waiting, by_tenant=WaitingOutcomes.from_json(document["waiting"]).by_tenant
            )
            self.lost.merge(document["lost"])
        if not await self._threads.run(self._lease.try_acquire, PLATFORM):
            return 0
        folders = await self._threads.run(self._list, PLATFORM)
        errors, count = await self._retry(folders, should_stop)
        self._summarize(folders, errors)
        await self._threads.run(partial(self._store_summary, self.lost.read()), PLATFORM)
        return count

    def next_interval(self) -> float | None:
        """Return a delay that grows with the age of the oldest outcome."""
        ages = [outcomes.age_seconds for outcomes in self.waiting.by_tenant.values()]
        return 0.1 if self._is_behind else min(max(1.0, *ages), RETRY_SECONDS) if ages else None

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    def _list(self) -> _Folders:
        """Return the outcomes of each folder, starting behind the last one that was tried."""
        folders: _Folders = defaultdict(deque)
        for match in filter(None, map(_KEY.fullmatch, self._objects.keys(_PREFIX))):
            stored = _Stored(match[0], match[1], Receiver(match[2]), int(match[3]) / 1000, int(match[4]))
            folders[stored.tenant, stored.receiver].append(stored)
        self._positions = {folder: key for folder, key in self._positions.items() if folder in folders}
        for folder, last_key in self._positions.items():
            folders[folder].rotate(-bisect.bisect([stored.key for stored in folders[folder]], last_key))
        return folders

    async def _retry(
        self, folders: _Folders, should_stop: ShouldStop
    ) -> tuple[dict[str, CallbackFailed], int]:
        """Remove the outcomes that leave from `folders`. Return the tenants' errors, and that number."""
        order = [*(folders.keys() - self._positions.keys()), *self._positions]
        # A turn is used up by a failure, and returns after a success.
        turns = deque(order * max(_MIN_FAILURES, MAX_PARALLELISM // max(1, len(order))))
        deadline, errors, kept = self._system.monotonic() + _PASS_SECONDS, {}, list[_Stored]()

        async def work() -> int:
            count = 0
            while turns and self._system.monotonic() < deadline and not should_stop():
                if not folders[folder := turns.popleft()]:
                    continue
                stored, has_left = folders[folder].popleft(), False
                self._positions.pop(folder, None)
                self._positions[folder] = stored.key
                with Isolated("failed to retry a callback", kl_third_party=stored.tenant):
                    try:
                        await self._attempt(stored)
                        has_left = True
                    except CallbackFailed as error:
                        errors[stored.tenant] = error
                if has_left:
                    turns.append(folder)
                    count += 1
                else:
                    kept.append(stored)
            return count

        count = sum(await asyncio.gather(*(work() for _ in range(MAX_PARALLELISM))))
        self._is_behind = any(folders[folder] for folder in turns)
        for stored in kept:
            folders[stored.tenant, stored.receiver].append(stored)
        return errors, count

    async def _attempt(self, stored: _Stored) -> None:
        """Send a callback, and delete it unless it needs another attempt. Raises CallbackFailed then."""
        async with self._large if stored.cost > _LARGE_BYTES else contextlib.nullcontext():
            if not (content := await self._threads.run(partial(self._objects.get, stored.key), PLATFORM)):
                return
            head, _, body = content.partition(b"\n")
            request = Message(body=body, content_type="application/json", headers=json.loads(head))
            try:
                await self._send(stored.receiver, request)
            except CallbackFailed:
                if self._system.time() - stored.stored_at <= RETENTION_SECONDS:
                    raise
                event = json.loads(body)
                self.lost.record(stored.tenant, event.get("function"), event.get("event", {}).get("id"))
        await self._threads.run(partial(self._objects.delete, stored.key), PLATFORM)

    async def _send(self, receiver: Receiver, request: Message) -> None:
        if not (sink := self._receivers[receiver]):
            raise CallbackFailed(f"{receiver} is no longer set")
        with contextlib.suppress(InvalidEvent):  # The receiver has said that it never wants this outcome.
            await send_callback(sink, receiver, request, None)

    def _summarize(self, folders: _Folders, errors: Mapping[str, CallbackFailed]) -> None:
        remaining, by_tenant = defaultdict[str, list[_Stored]](list), {}
        for (tenant, _), outcomes in folders.items():
            remaining[tenant] += outcomes
        for tenant, all_stored in remaining.items():
            known, error = self.waiting.by_tenant.get(tenant, TenantOutcomes()), errors.get(tenant)
            if all_stored:
                by_tenant[tenant] = TenantOutcomes(
                    count=len(all_stored),
                    size_bytes=sum(stored.cost for stored in all_stored),
                    age_seconds=max(0.0, self._system.time() - min(each.stored_at for each in all_stored)),
                    status=error.response_status if error else known.status,
                    error=error.message if error else known.error,
                )
        self.waiting = replace(self.waiting, by_tenant=by_tenant)

    def _store_summary(self, lost: Mapping[str, float]) -> None:
        if self.waiting.by_tenant or lost:
            summary = json.dumps({"waiting": self.waiting.as_json(), "lost": lost}).encode()
            self._objects.put(_SUMMARY, summary, "application/json")
        else:
            self._objects.delete(_SUMMARY)
