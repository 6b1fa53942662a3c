"""A queue for each function: its events run in order, those of different functions in parallel.

A queue exists only while it has events. A queued build.start that a newer one supersedes is not carried out;
it is answered once the newer one is recorded. Copies of an event that is not answered yet wait for the same
answer: senders repeat events after a timeout, and would fill the queue with them.

Limits are those of one third party. Others still find places and threads, twice as many being there.

A sender that hangs up, or gets a 503 after 30 seconds (`REQUEST_TIMEOUT_SECONDS`), stops nothing: the same
event sent again tells how the work ended. On SIGTERM a replica finishes what it has accepted. Python runs one
thread at a time, so a replica uses one core and a little more.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from automation.errors import DependencyUnavailable, DeployFailed, OutOfTurn, PlatformError, Saturated
from automation.events.model import BuildStart, EventMeta, FunctionEvent, FunctionId, Reply
from automation.functions import replies
from automation.functions.transition import KNOWN_SECONDS
from automation.ports import OFF, Tracer
from automation.threads import FairSemaphore
from state_storage.system import REAL, System

_LOG: Final = logging.getLogger(__name__)

_COPIES: Final = 10
"""Waiting copies for each place in the queues. They take no place, but each keeps its request in memory."""


Handle = Callable[[FunctionEvent, tuple[EventMeta, ...]], Reply]
"""Carries out one event, and records the superseded ones with it; runs in a worker thread."""


@dataclass(frozen=True)
class Stats:
    """Current numbers of the queues."""

    queue_depth: int
    """Accepted events that are not started."""
    active: int
    """Events in progress."""
    workers: int
    """Maximum of events in progress of one third party."""
    limit: int
    """Maximum of accepted events of one third party, in progress included."""


@dataclass(eq=False)
class _QueuedEvent:
    """A queued event and the future for its reply."""

    event: FunctionEvent
    answer: asyncio.Future[Reply]
    deliveries: list[EventMeta]
    """Attributes of the event and of its copies, which may have come in different batches."""
    queued_ns: int
    supersedes: "list[_QueuedEvent]" = field(default_factory=list)

    def resolve(self, reply: Reply) -> None:
        """Set the reply, unless the caller has gone."""
        if not self.answer.done():
            self.answer.set_result(reply)

    def fail(self, error: PlatformError) -> None:
        """Set an error as the result, unless the caller has gone."""
        _hold(self.deliveries, self.event.function, error)
        if not self.answer.done():
            self.answer.set_exception(error)


class EventQueues:
    """Runs events in worker threads, in order for each function, and returns their replies."""

    def __init__(
        self, handle: Handle, *, threads: int, limit: int, tracer: Tracer = OFF, system: System = REAL
    ) -> None:
        self._system = system
        self._handle = handle
        self._tracer = tracer
        self._limit = limit
        self._pool = system.executor(2 * threads, "function")
        self._threads = threads
        self._turns = FairSemaphore[asyncio.Future[None]](2 * threads, system)
        self._places = FairSemaphore[None](2 * limit, system)
        self._places_of_copies = FairSemaphore[None](2 * _COPIES * limit, system)
        self._queues: dict[FunctionId, deque[_QueuedEvent]] = {}
        self._drains: set[asyncio.Task[None]] = set()
        self._open: set[_QueuedEvent] = set()
        self._latest: dict[tuple[object, ...], _QueuedEvent] = {}
        self._known: dict[tuple[object, ...], Reply] = {}
        self._running = 0
        self._closing = False

    @property
    def stats(self) -> Stats:
        """Current numbers."""
        return Stats(
            queue_depth=len(self._open) - self._running,
            active=self._running,
            workers=self._threads,
            limit=self._limit,
        )

    async def submit(self, event: FunctionEvent) -> Reply:
        """Queue an event and wait for its reply. Raises Saturated, and the errors of the event itself.

        A copy of an event that is not answered yet gets the same reply or error. Cancelling the caller does
        not cancel the event. If an event of a batch has to be sent again, so do the function's later events
        in that batch.
        """
        if known := self._known.get(_key(event)):
            return known
        first = self._latest.get(_key(event))
        if first is not None and _content(first.event) != _content(event):
            first = None
        if error := self._refusal(event.function.third_party_id, is_copy=first is not None):
            _hold([event.meta], event.function, error)
            raise error
        if first is None:
            return await asyncio.shield(self._queue(event).answer)
        first.deliveries.append(event.meta)
        try:
            return replace(await asyncio.shield(first.answer), repeated=True)
        finally:
            self._places_of_copies.release(event.function.third_party_id)

    def _refusal(self, third_party: str, *, is_copy: bool) -> PlatformError | None:
        """Take a place for an event or for a copy of one; else return why it cannot be accepted."""
        if self._closing:
            return DependencyUnavailable("the control plane is shutting down; resend the event")
        places = self._places_of_copies if is_copy else self._places
        if places.acquire(third_party):
            return None
        what = f"{places.taken(third_party)} {'repeated events' if is_copy else 'events'} of {third_party}"
        return Saturated(f"{what} are queued, which is the limit; retry later")

    def _queue(self, event: FunctionEvent) -> _QueuedEvent:
        loop, function = asyncio.get_running_loop(), event.function
        item = _QueuedEvent(event, loop.create_future(), [event.meta], int(self._system.time() * 1e9))
        self._open.add(item)
        self._latest[_key(event)] = item
        item.answer.add_done_callback(lambda _: self._forget(item))
        if function in self._queues:
            self._queues[function].append(item)
        else:
            queue = self._queues[function] = deque([item])
            task = loop.create_task(self._drain(function, queue))
            self._drains.add(task)
            task.add_done_callback(self._drains.discard)
        return item

    def _forget(self, item: _QueuedEvent) -> None:
        self._open.discard(item)
        self._places.release(item.event.function.third_party_id)
        if self._latest.get(_key(item.event)) is item:
            del self._latest[_key(item.event)]

    async def close(self, grace_seconds: float) -> None:
        """Accept no further events, finish accepted ones within the grace period, and refuse the rest."""
        self._closing = True
        if self._drains:
            await asyncio.wait(self._drains, timeout=grace_seconds)
        for item in tuple(self._open):
            item.fail(DependencyUnavailable("the control plane was shut down; resend the event"))
        for task in self._drains:
            task.cancel()
        self._pool.shutdown(wait=False, cancel_futures=True)

    async def _drain(self, function: FunctionId, queue: deque[_QueuedEvent]) -> None:
        try:
            while queue:
                turn = asyncio.get_running_loop().create_future()
                if not self._turns.acquire_or_wait(function.third_party_id, turn):
                    await turn
                try:
                    await self._work_on(_take(queue), queue)
                finally:
                    for _, waiting in self._turns.release(function.third_party_id):
                        if not waiting.done():  # else the service is ending
                            waiting.set_result(None)
        finally:
            del self._queues[function]

    async def _work_on(self, item: _QueuedEvent, queue: deque[_QueuedEvent]) -> None:
        """Carry out one event; if it fails or decides nothing, queue those again that it was to supersede."""
        batch, function = item.event.meta.batch, item.event.function
        if batch and batch.holds(function, item.event.meta.position):
            said = f"another event for {function} in this batch was not processed; resend the batch"
            item.fail(OutOfTurn(said))
            queue.extendleft(reversed(item.supersedes))
            return
        metas = tuple(older.event.meta for older in item.supersedes)
        self._running += 1
        try:
            loop = asyncio.get_running_loop()
            reply = await loop.run_in_executor(self._pool, self._carry_out, item, metas)
        except PlatformError as error:
            item.fail(error)
            queue.extendleft(reversed(item.supersedes))
        else:
            item.resolve(reply)
            if reply.repeated:
                self._known[_key(item.event)] = reply
                loop.call_later(KNOWN_SECONDS, self._known.pop, _key(item.event), None)
            if reply.decided:
                for older in item.supersedes:
                    older.resolve(replies.superseded_request(older.event.meta, by=item.event.meta))
            else:
                queue.extendleft(reversed(item.supersedes))
        finally:
            self._running -= 1

    def _carry_out(self, item: _QueuedEvent, superseded: tuple[EventMeta, ...]) -> Reply:
        """Carry an event out in a worker thread, and trace its wait and the work.

        Raises PlatformError only: a defect in one event must not end the queue of its function.
        """
        event, parent = _for_all(item), item.event.meta.traceparent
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


def _hold(deliveries: Iterable[EventMeta], function: FunctionId, error: PlatformError) -> None:
    """Hold the function's later events in these batches if the error asks for a retry."""
    for meta in deliveries:
        if meta.batch and error.retry_after is not None:
            meta.batch.hold(function, meta.position)


def _key(event: FunctionEvent) -> tuple[object, ...]:
    meta = event.meta
    return event.function, meta.source, meta.id, meta.dry_run, meta.plan_id


def _content(event: FunctionEvent) -> FunctionEvent:
    """Return the event without what is new in each delivery of it."""
    return replace(event, meta=replace(event.meta, traceparent=None, tracestate="", correlation_id=""))


def _take(queue: deque[_QueuedEvent]) -> _QueuedEvent:
    """Return the next event to carry out, without build.starts that a newer one in the queue supersedes."""
    while True:
        item = queue.popleft()
        newer = next((other for other in queue if _supersedes(other.event, item.event)), None)
        if newer is None:
            return item
        newer.supersedes += [*item.supersedes, item]
        item.supersedes = []


def _for_all(item: _QueuedEvent) -> FunctionEvent:
    """Return the event with the scheduler contexts of those that it supersedes: they get its result."""
    if not isinstance(item.event, BuildStart) or not item.supersedes:
        return item.event
    older = [one.event for one in item.supersedes]
    contexts = [context for event in older if isinstance(event, BuildStart) for context in event.contexts]
    own = item.event.context_id
    return replace(item.event, other_contexts=tuple(one for one in dict.fromkeys(contexts) if one != own))


def _supersedes(other: FunctionEvent, event: FunctionEvent) -> bool:
    """Whether `other`, queued later, supersedes `event`; a repetition of `event` does not."""
    if not (isinstance(other, BuildStart) and isinstance(event, BuildStart)):
        return False
    if other.meta.dry_run or event.meta.dry_run or other.retry or (event.force and not other.force):
        return False
    if (other.meta.source, other.meta.id) == (event.meta.source, event.meta.id):
        return False
    return event.meta.time is None or other.meta.time is None or other.meta.time >= event.meta.time
