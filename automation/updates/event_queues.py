"""One queue per function. Its events run in order, and different functions run in parallel.

A queue exists only while it has events. A queued build.start that a newer one supersedes is not processed,
and gets its reply once the newer one is recorded. Duplicates of a pending event wait for the same reply,
because senders retry after a timeout and would otherwise fill the queue.

Limits apply per tenant. The total capacity is twice as large, so other tenants still get slots and threads.

Processing continues if a sender disconnects or gets a 503 after 30 seconds (`REQUEST_TIMEOUT_SECONDS`).
Resending the event returns the result. On SIGTERM, a replica finishes the events that it has accepted. Python
runs one thread at a time, so a replica uses little more than one core.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from automation.concurrency.async_slots import AsyncSlots
from automation.concurrency.requesters import requester
from automation.concurrency.threads import FairSemaphore
from automation.errors import DependencyUnavailable, DeployFailed, OutOfOrder, PlatformError, Saturated
from automation.events.model import BuildStart, EventMeta, FunctionEvent, FunctionId, Reply
from automation.functions import replies
from automation.functions.duplicates import DUPLICATE_CACHE_SECONDS
from automation.ports import NULL_TRACER, Tracer
from kn_common.system import REAL, System

_LOG: Final = logging.getLogger(__name__)

_DUPLICATES_PER_SLOT: Final = 10
"""Waiting duplicates per queue slot. They use no slot, but each keeps its request in memory."""


EventHandler = Callable[[FunctionEvent, tuple[EventMeta, ...]], Reply]
"""Processes one event and records the superseded ones with it. Runs in a worker thread."""


@dataclass(frozen=True)
class Stats:
    """Current statistics of the queues."""

    queue_depth: int
    """Number of accepted events that have not started."""
    active: int
    """Events in progress."""
    workers: int
    """Maximum number of events in progress per tenant."""
    limit: int
    """Maximum number of accepted events per tenant, including those in progress."""


@dataclass(eq=False)
class _QueuedEvent:
    """A queued event and the future for its reply."""

    event: FunctionEvent
    answer: asyncio.Future[Reply]
    deliveries: list[EventMeta]
    """Attributes of the event and its duplicates, which may have arrived in different batches."""
    queued_ns: int
    tenant: str
    """Whose slots it uses. See `automation.concurrency.requesters`."""
    supersedes: "list[_QueuedEvent]" = field(default_factory=list)

    def resolve(self, reply: Reply) -> None:
        """Set the reply, unless the future is already done."""
        if not self.answer.done():
            self.answer.set_result(reply)

    def fail(self, error: PlatformError) -> None:
        """Set the error, unless the future is already done."""
        _block_later_events(self.deliveries, self.event.function, error)
        if not self.answer.done():
            self.answer.set_exception(error)


class EventQueues:
    """Runs events in worker threads, in order for each function, and returns their replies."""

    def __init__(
        self,
        handle: EventHandler,
        *,
        threads: int,
        limit: int,
        tracer: Tracer = NULL_TRACER,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._handle = handle
        self._tracer = tracer
        self._limit = limit
        self._threads = threads
        self._worker_slots = AsyncSlots(threads, system)
        self._pool = system.executor(self._worker_slots.capacity, "function")
        self._queue_slots = FairSemaphore[None](limit, system)
        self._duplicate_slots = FairSemaphore[None](_DUPLICATES_PER_SLOT * limit, system)
        self._queues: dict[FunctionId, deque[_QueuedEvent]] = {}
        self._drains: set[asyncio.Task[None]] = set()
        self._pending: set[_QueuedEvent] = set()
        self._latest: dict[tuple[object, ...], _QueuedEvent] = {}
        self._cached_replies: dict[tuple[object, ...], Reply] = {}
        self._running = 0
        self._closing = False

    @property
    def stats(self) -> Stats:
        """Current statistics."""
        return Stats(
            queue_depth=len(self._pending) - self._running,
            active=self._running,
            workers=self._threads,
            limit=self._limit,
        )

    async def submit(self, event: FunctionEvent) -> Reply:
        """Queue an event and wait for its reply. Raises Saturated and the event's own errors.

        A duplicate of a pending event gets the same reply or error. Cancelling the caller does not cancel the
        event. If an event of a batch must be resent, so must the function's later events in that batch.
        """
        if cached := self._cached_replies.get(_key(event)):
            return cached
        original = self._latest.get(_key(event))
        if original is not None and _without_delivery_fields(original.event) != _without_delivery_fields(
            event
        ):
            original = None
        tenant = requester(event.function.owner)
        if error := self._acquire_slot(event, tenant, is_copy=original is not None):
            _block_later_events([event.meta], event.function, error)
            raise error
        if original is None:
            return await asyncio.shield(self._enqueue(event, tenant).answer)
        original.deliveries.append(event.meta)
        try:
            return replace(await asyncio.shield(original.answer), repeated=True)
        finally:
            self._duplicate_slots.release(tenant)

    def _acquire_slot(self, event: FunctionEvent, tenant: str, *, is_copy: bool) -> PlatformError | None:
        """Acquire a slot for an event or a duplicate. Return the error if that is not possible."""
        if self._closing:
            return DependencyUnavailable("the control plane is shutting down; resend the event")
        slots = self._duplicate_slots if is_copy else self._queue_slots
        if slots.acquire(tenant):
            return None
        kind = "repeated events" if is_copy else "events"
        subject = f"{slots.slots_in_use(tenant)} {kind} of {event.function.owner}"
        return Saturated(f"{subject} are queued, which is the limit; retry later")

    def _enqueue(self, event: FunctionEvent, tenant: str) -> _QueuedEvent:
        loop, function = asyncio.get_running_loop(), event.function
        item = _QueuedEvent(event, loop.create_future(), [event.meta], int(self._system.time() * 1e9), tenant)
        self._pending.add(item)
        self._latest[_key(event)] = item
        item.answer.add_done_callback(lambda _: self._release(item))
        if function in self._queues:
            self._queues[function].append(item)
        else:
            queue = self._queues[function] = deque([item])
            task = loop.create_task(self._drain(function, queue))
            self._drains.add(task)
            task.add_done_callback(self._drains.discard)
        return item

    def _release(self, item: _QueuedEvent) -> None:
        self._pending.discard(item)
        self._queue_slots.release(item.tenant)
        if self._latest.get(_key(item.event)) is item:
            del self._latest[_key(item.event)]

    async def close(self, grace_seconds: float) -> None:
        """Stop accepting events, finish the accepted ones within the grace period, and fail the rest."""
        self._closing = True
        if self._drains:
            await asyncio.wait(self._drains, timeout=grace_seconds)
        for item in tuple(self._pending):
            item.fail(DependencyUnavailable("the control plane was shut down; resend the event"))
        for task in self._drains:
            task.cancel()
        self._pool.shutdown(wait=False, cancel_futures=True)

    async def _drain(self, function: FunctionId, queue: deque[_QueuedEvent]) -> None:
        try:
            while queue:
                async with self._worker_slots.hold(queue[0].tenant):
                    await self._process(_pop_next(queue), queue)
        finally:
            del self._queues[function]

    async def _process(self, item: _QueuedEvent, queue: deque[_QueuedEvent]) -> None:
        """Process one event. If it fails or has no effect, requeue the events that it superseded."""
        batch, function = item.event.meta.batch, item.event.function
        if batch and batch.is_blocked(function, item.event.meta.position):
            message = f"another event for {function} in this batch was not processed; resend the batch"
            item.fail(OutOfOrder(message))
            queue.extendleft(reversed(item.supersedes))
            return
        metas = tuple(older.event.meta for older in item.supersedes)
        self._running += 1
        try:
            loop = asyncio.get_running_loop()
            reply = await loop.run_in_executor(self._pool, self._process_in_thread, item, metas)
        except PlatformError as error:
            item.fail(error)
            queue.extendleft(reversed(item.supersedes))
        else:
            item.resolve(reply)
            if reply.repeated:
                self._cached_replies[_key(item.event)] = reply
                loop.call_later(DUPLICATE_CACHE_SECONDS, self._cached_replies.pop, _key(item.event), None)
            if reply.decided:
                for older in item.supersedes:
                    older.resolve(replies.superseded_request(older.event.meta, by=item.event.meta))
            else:
                queue.extendleft(reversed(item.supersedes))
        finally:
            self._running -= 1

    def _process_in_thread(self, item: _QueuedEvent, superseded: tuple[EventMeta, ...]) -> Reply:
        """Process an event in a worker thread, and trace its wait and its processing.

        Raises only PlatformError, because a bug in one event must not stop its function's queue.
        """
        event, parent = _with_superseded_contexts(item), item.event.meta.traceparent
        with self._tracer.span("wait in queue", parent=parent, began_ns=item.queued_ns):
            pass  # the wait has just ended
        try:
            with self._tracer.span("process event", parent=parent):
                return self._handle(event, superseded)
        except PlatformError:
            raise
        except Exception as error:
            _LOG.exception(
                "event failed", extra={"kl_event_id": event.meta.id, "kl_function": str(event.function)}
            )
            raise DeployFailed("internal error; see the control plane's log") from error


def _block_later_events(deliveries: Iterable[EventMeta], function: FunctionId, error: PlatformError) -> None:
    """Block the function's later events in these batches if the error is retryable."""
    for meta in deliveries:
        if meta.batch and error.retry_after is not None:
            meta.batch.block(function, meta.position)


def _key(event: FunctionEvent) -> tuple[object, ...]:
    meta = event.meta
    return event.function, meta.source, meta.id, meta.dry_run, meta.plan_id


def _without_delivery_fields(event: FunctionEvent) -> FunctionEvent:
    """Return the event without the fields that differ between deliveries."""
    return replace(event, meta=replace(event.meta, traceparent=None, tracestate="", correlation_id=""))


def _pop_next(queue: deque[_QueuedEvent]) -> _QueuedEvent:
    """Pop the next event to process, skipping build.starts that a newer queued one supersedes."""
    while True:
        item = queue.popleft()
        newer = next((other for other in queue if _supersedes(other.event, item.event)), None)
        if newer is None:
            return item
        newer.supersedes += [*item.supersedes, item]
        item.supersedes = []


def _with_superseded_contexts(item: _QueuedEvent) -> FunctionEvent:
    """Return the event with the scheduler contexts of superseded events, which share its result."""
    if not isinstance(item.event, BuildStart) or not item.supersedes:
        return item.event
    older = [superseded.event for superseded in item.supersedes]
    contexts = [context for event in older if isinstance(event, BuildStart) for context in event.contexts]
    own_context = item.event.context_id
    return replace(
        item.event,
        other_contexts=tuple(
            context_id for context_id in dict.fromkeys(contexts) if context_id != own_context
        ),
    )


def _supersedes(other: FunctionEvent, event: FunctionEvent) -> bool:
    """Whether `other`, queued later, supersedes `event`. A duplicate of `event` does not."""
    if not (isinstance(other, BuildStart) and isinstance(event, BuildStart)):
        return False
    if other.meta.dry_run or event.meta.dry_run or other.retry or (event.force and not other.force):
        return False
    if (other.meta.source, other.meta.id) == (event.meta.source, event.meta.id):
        return False
    return event.meta.time is None or other.meta.time is None or other.meta.time >= event.meta.time
