"""Lists, shows, replays and purges dead letters, on request and on a schedule.

Each dead letter carries its own replay count and storage time, so no other store is needed.
"""

import asyncio
import bisect
import builtins
import datetime
import hashlib
import json
import logging
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field
from itertools import accumulate, compress, takewhile
from typing import Any, Final, NamedTuple, Protocol, TypeVar

from automation.concurrency.requesters import requester
from automation.concurrency.threads import FairSemaphore
from automation.dead_letters.catch_up import CatchUp
from automation.dead_letters.causes import SUBSCRIBER_DOWN
from automation.dead_letters.filters import Query
from automation.dead_letters.outcomes import awaits_final_outcome, build_final_outcome
from automation.dead_letters.overflow import OverflowPass, receiver_key
from automation.dead_letters.stores import (
    DeadLetterQueue,
    QueueSession,
    QueueSessions,
    ReplayRejected,
    ReplayTargetFull,
    SearchUnfinished,
    SelectedMessage,
    Visit,
)
from automation.dead_letters.tenant_replays import check_replay
from automation.dead_letters.views import (
    CATEGORIES,
    MAX_NAME_LENGTH,
    MAX_NAMED,
    TRANSIENT,
    DeadLetterInfo,
    NotReplayable,
    describe,
    detail,
    read_bytes,
    to_replay_message,
)
from automation.events.amqp_message import AmqpMessage
from components.manifests.amqp_variables import ReplayVariables
from components.manifests.queue_limits import DEAD_LETTERS
from components.naming import stages
from kn_common.system import REAL, System

MAX_SELECTED_BYTES: Final = 16 * 1024 * 1024
"""Maximum memory for selected dead letters. Further ones wait for the next call."""
_MAX_PAGE_BYTES: Final = 2 * 1024 * 1024
"""Maximum size of a page as JSON. It has room for 1,000 dead letters, unless their attributes are long."""
_CONCURRENT_REPLAYS: Final = 50
"""How many replays wait for their confirmations at a time."""
_CONCURRENT_BYTES: Final = 1024 * 1024
"""Maximum size of concurrent replays or outcomes, because publishing makes several copies of each."""
EXPIRY_SECONDS: Final = DEAD_LETTERS["message-ttl"] / 1000 - 12 * 3600
"""RabbitMQ drops an expired message silently, so one that awaits its final outcome is removed earlier.

The margin covers the longest interval between scheduled replays, a full queue, and an outage of the service.
"""
_EXPIRED: Final = "the dead letter expired before its automatic replay"
_PURGED: Final = "the dead letter was purged before its automatic replay"

_Item = TypeVar("_Item")
_Predicate = Callable[[AmqpMessage, DeadLetterInfo], bool]

logger = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class ReplayPolicy(ReplayVariables):
    """Limits and intervals of replays."""

    longest_wait_seconds: float = 6 * 3600.0
    has_consumer: bool = False
    """Whether the platform's consumer is deployed. Only it causes overflow."""
    promises_replays: bool = True
    """Whether the outcome of a transient dead letter has `willReplay: true`."""

    def wait_seconds(self, replays: int) -> float:
        """Return the delay before the next scheduled replay, given the number of earlier replays."""
        return float(min(self.longest_wait_seconds, self.first_wait_seconds * 2 ** min(replays, 32)))


class NotAllowed(Exception):
    """The requester may not send this event. The message names the missing permission."""


Admit = Callable[[AmqpMessage], None]
"""Checks that the requester of a replay may send its event. Raises NotAllowed."""


def _admit_all(event: AmqpMessage) -> None:
    """Allow the platform's own replays, which have no requester."""


class ReplayMetrics(Protocol):
    """Metrics of replays and purges."""

    def count_replay(self, category: str, outcome: str) -> None:
        """Count a replay. `outcome` is `success` or `failure`."""

    def count_purge(self, count: int) -> None:
        """Count purged dead letters."""


@dataclass
class ReplayReport:
    """Result of a replay."""

    replayed: list[dict[str, Any]]
    failed: list[dict[str, Any]]
    stopped: str | None = None
    """Why the replay stopped early."""
    complete: bool = True
    """Whether all dead letters were read. If not, more may match."""
    denied: list[dict[str, Any]] = field(default_factory=list)
    """Dead letters whose events the requester may not send."""
    receivers: Counter[str] = field(default_factory=Counter, compare=False)
    """The replays by receiver, without those whose failure would go to the poison queue."""

    @property
    def is_empty(self) -> bool:
        """Whether there was nothing to replay."""
        return not (self.replayed or self.failed or self.denied or self.stopped)

    def document(self) -> dict[str, Any]:
        """Return the report as JSON."""
        failures = self.failed + self.denied
        return {
            "replayed": len(self.replayed),
            "failed": len(failures),
            "letters": self.replayed,
            "failures": failures,
            "stopped": self.stopped,
            "complete": self.complete,
        }


@dataclass
class CauseSummary:
    """A summary of the dead letters with one cause."""

    count: int = 0
    times: list[datetime.datetime] = field(default_factory=list)
    """When the oldest and the newest dead letter were stored."""
    subjects: list[str] = field(default_factory=list)
    types: list[str] = field(default_factory=list)

    def add(self, stored: DeadLetterInfo) -> None:
        """Count a dead letter."""
        self.count += 1
        if stored.kept_at:
            self.times = [min([*self.times, stored.kept_at]), max([*self.times, stored.kept_at])]
        for names, name in ((self.subjects, "subject"), (self.types, "type")):
            value = stored.attributes.get(name, "")[:MAX_NAME_LENGTH]
            if len(names) < MAX_NAMED and value not in ("", *names):
                names.append(value)

    def document(self) -> dict[str, Any]:
        """Return the summary as JSON."""
        oldest, newest = [time.isoformat() for time in self.times] or (None, None)
        names = {"subjects": self.subjects, "types": self.types}
        return {"count": self.count, "oldest": oldest, "newest": newest, **names}


class _Removal(NamedTuple):
    """A dead letter to delete, with its run if it has one, and the outcome that replaces it."""

    selected: SelectedMessage
    run_id: str
    outcome: AmqpMessage | None


class DeadLetterManager:
    """Manages dead letters. Only one call at a time has access to them, across all processes.

    A request that runs out of time reports what it has found as incomplete. If that is nothing, it raises
    SearchUnfinished, so an empty result always means that nothing matches.
    """

    def __init__(
        self,
        sessions: QueueSessions,
        policy: ReplayPolicy,
        metrics: ReplayMetrics,
        system: System = REAL,
        reserve_memory: Callable[[int], AbstractAsyncContextManager[object]] = nullcontext,
    ) -> None:
        """`reserve_memory` waits until the events that the process receives leave room for a large replay."""
        self._reserve_memory = reserve_memory
        self._system = system
        self._sessions = sessions
        self._policy = policy
        self._metrics = metrics
        self._failed_ids: set[str] = set()
        """Dead letters whose scheduled replay failed. They are retried after all others."""
        self._catch_up: CatchUp | None = None
        self._overflow_pass: OverflowPass | None = None

    async def status(
        self, queue_kind: DeadLetterQueue = DeadLetterQueue.WAITING, tenant: str = ""
    ) -> dict[str, Any]:
        """Return the dead-letter counts by category and cause, and the replay target's state, as JSON.

        With a tenant, only its dead letters are counted. The target is omitted, because all tenants share it.
        """
        by_category: dict[str, int] = dict.fromkeys(CATEGORIES, 0)
        causes = defaultdict[str, CauseSummary](CauseSummary)

        def count(message: AmqpMessage) -> Visit:
            stored = self._describe(message)
            if stages.includes(tenant, stored.owner):
                by_category[stored.category] += 1
                causes[stored.cause].add(stored)
            return Visit.PASS

        async with self._sessions.open(queue_kind) as session:
            _, complete = await session.scan(count)
            target = await session.target()
        largest_first = sorted(causes, key=lambda cause: (-causes[cause].count, cause))
        pressure = self._backpressure_reason(target.waiting, target.waiting, target.takers)
        target_state = {"waiting": target.waiting, "takers": target.takers, "pressure": pressure}
        return {
            "waiting": sum(by_category.values()),
            "categories": by_category,
            "causes": [{"cause": cause, **causes[cause].document()} for cause in largest_first],
            "complete": complete,
            **({} if tenant else {"target": target_state}),
        }

    async def list(self, queue_kind: DeadLetterQueue, query: Query, *, after: str = "") -> dict[str, Any]:
        """Return a page of dead letters as JSON, oldest first. `after` is the previous page's `next`."""
        now = self._system.now()
        page: builtins.list[tuple[str, str]] = []  # The sort key and the JSON of each dead letter.
        total, page_bytes, first_omitted = 0, 0, ""

        def collect(message: AmqpMessage) -> Visit:
            nonlocal total, page_bytes, first_omitted
            stored = self._describe(message)
            if not query.selects(message, stored, now):
                return Visit.PASS
            total, key = total + 1, _sort_key(stored)
            if key > after and (not first_omitted or key < first_omitted):
                entry = json.dumps(stored.document(now, with_data=query.with_data))
                bisect.insort(page, (key, entry))
                page_bytes += len(entry)
            while len(page) > query.count or (len(page) > 1 and page_bytes > _MAX_PAGE_BYTES):
                first_omitted, entry = page.pop()
                page_bytes -= len(entry)
            return Visit.PASS

        async with self._sessions.open(queue_kind) as session:
            _, complete = await session.scan(collect)
        _require_result(bool(page), complete)
        return {
            "letters": [json.loads(entry) for _, entry in page],
            "count": len(page),
            "total": total,
            "next": page[-1][0] if first_omitted else None,
            "complete": complete,
        }

    async def show(
        self, queue_kind: DeadLetterQueue, letter_id: str, tenant: str = "", *, with_data: bool = True
    ) -> dict[str, Any] | None:
        """Return one dead letter with its body as JSON, or None if it does not exist."""
        async with self._sessions.open(queue_kind) as session:
            selected, complete = await session.scan(
                self._select_matching(Query(wanted={"letter": letter_id}, tenant=tenant, count=1))
            )
        _require_result(bool(selected), complete)
        if not selected:
            return None
        message = selected[0].message
        return detail(message, self._describe(message), self._system.now(), with_data=with_data)

    async def replay(
        self, queue_kind: DeadLetterQueue, query: Query, *, admit: Admit = _admit_all, force: bool = False
    ) -> ReplayReport:
        """Replay the matching dead letters one by one. `force` ignores the replay target's load.

        A query by IDs publishes each event once, however many copies of it are stored.
        """
        visitor = self._select_matching(query)
        report = await self._replay(queue_kind, visitor, admit, force=force, once=bool(query.ids))
        _require_result(not report.is_empty, report.complete)
        if query.tenant and report.stopped:  # The reason counts the events of all tenants.
            report.stopped = "the target queue cannot accept events now"
        return report

    async def purge(self, queue_kind: DeadLetterQueue, query: Query) -> dict[str, Any]:
        """Permanently delete the matching dead letters, and return their number and their runs."""
        now = self._system.now()
        async with self._sessions.open(queue_kind) as session:
            removals, complete = await self._find_removals(
                session, lambda message, stored: query.selects(message, stored, now), query.count, _PURGED
            )
            # A purge is the remedy for full queues, so it must not depend on room for the outcomes.
            for message in await self._remove(session, removals):
                await session.delete(message)
            self._metrics.count_purge(len(removals))
        _require_result(bool(removals), complete)
        run_ids = [removal.run_id for removal in removals if removal.run_id]
        return {"purged": len(removals), "complete": complete, "run_ids": run_ids}

    async def purge_backlog(self, function: str, queues: Sequence[str]) -> dict[str, Any]:
        """Permanently delete a function's overflow and the events in its queues, and return their numbers.

        The session's lock keeps a replay from moving events to a queue that was already purged.
        """
        overflow_count = 0

        def delete(message: AmqpMessage) -> Visit:
            nonlocal overflow_count
            stored = self._describe(message)
            if not (stored.is_overflow and str(stored.function) == function):
                return Visit.PASS
            overflow_count += 1
            return Visit.DELETE

        async with self._sessions.open(DeadLetterQueue.WAITING) as session:
            _, complete = await session.scan(delete)
            self._metrics.count_purge(overflow_count)
            counts = [await session.purge_backlog(queue) for queue in queues]
        _require_result(bool(overflow_count), complete)
        return {"queued": sum(counts), "overflow": overflow_count, "complete": complete}

    async def purge_queue(self, queue: str) -> int:
        """Permanently delete the events in one of the consumer's queues, and return their number."""
        async with self._sessions.open(DeadLetterQueue.WAITING) as session:
            return await session.purge_backlog(queue)

    async def replay_overflow(self, admit: Admit = _admit_all) -> ReplayReport:
        """Replay as much of each receiver's overflow as it is likely to take."""
        report = ReplayReport([], [])
        current = OverflowPass(self._overflow_pass, MAX_SELECTED_BYTES, self._system.now())

        def select(message: AmqpMessage) -> Visit:
            stored = self._describe(message)
            is_wanted = stored.is_overflow and stored.id not in self._failed_ids
            return Visit.HOLD if is_wanted and current.select(stored) else Visit.PASS

        async with self._sessions.open(DeadLetterQueue.WAITING) as session:
            # While the previous pass's events are in the target queue, it is unknown which of them fit.
            target = await session.target()
            report.stopped = self._backpressure_reason(target.waiting, target.waiting, target.takers)
            if report.stopped:
                return report
            selected, report.complete = await session.scan(select)
            admitted = [*compress(selected, current.limit(self._describe(held.message) for held in selected))]
            self._overflow_pass = current
            await self._replay_concurrently(session, admitted, admit, report)
        self._failed_ids.update(letter["id"] for letter in report.failed)
        return report

    async def replay_due(self, admit: Admit = _admit_all) -> ReplayReport:
        """Replay the transient dead letters whose delay has passed, and then overflow.

        One event may have crashed the receiver while it was handling the others. A receiver that was down
        therefore gets one dead letter at a time. A tenant gets at most one batch, and leaves another for the
        others, so its backlog does not delay their replays. `CatchUp` adds more after a recovery.
        """
        now = self._system.now()
        crashed_receivers: set[str] = set()
        slots = FairSemaphore[None](self._policy.batch, self._system)
        has_overflow = has_more = has_expired = False
        catch_up = self._catch_up = CatchUp(self._catch_up, MAX_SELECTED_BYTES, now)

        def take_turn(stored: DeadLetterInfo) -> bool:
            receiver = (
                stored.attributes.get("knativeerrordest", "") if stored.cause == SUBSCRIBER_DOWN else ""
            )
            if receiver in crashed_receivers or not slots.acquire(requester(stored.owner)):
                return False
            if receiver:
                crashed_receivers.add(receiver)
            return True

        def is_selected(message: AmqpMessage, stored: DeadLetterInfo) -> bool:
            nonlocal has_overflow, has_more, has_expired
            has_expired |= self._is_expired(stored, now)
            has_overflow |= stored.is_overflow
            if not self._is_due(stored, now):
                return False
            is_in_batch = take_turn(stored)
            has_more |= not is_in_batch
            return is_in_batch

        report = await self._replay(
            DeadLetterQueue.WAITING, self._select(is_selected, slots.capacity), admit, force=False
        )
        catch_up.replayed = report.receivers
        if has_expired or not report.complete:
            while await self._expire_batch(now):
                await asyncio.sleep(self._policy.gap_seconds)
        if (has_more or not report.complete) and not (report.stopped or report.failed):
            await self._replay_more(catch_up, now, admit, report)
        self._failed_ids.update(letter["id"] for letter in report.failed)
        if report.is_empty or len(self._failed_ids) > DEAD_LETTERS["max-length"]:  # Some have left the queue.
            self._failed_ids.clear()
        if has_overflow:
            overflow = await self.replay_overflow(admit)
            report.replayed += overflow.replayed
            report.failed += overflow.failed
            report.denied += overflow.denied
        return report

    async def _expire_batch(self, now: datetime.datetime) -> bool:
        """Replace expired dead letters with their final outcomes. Return whether another batch may follow."""
        async with self._sessions.open(DeadLetterQueue.WAITING) as session:
            removals, complete = await self._find_removals(
                session, lambda _, stored: self._is_expired(stored, now), DEAD_LETTERS["max-length"], _EXPIRED
            )
            remaining = await self._remove(session, removals)
        return not complete and len(remaining) < len(removals)

    async def _find_removals(
        self, session: QueueSession, predicate: _Predicate, count: int, reason: str
    ) -> tuple[Sequence[_Removal], bool]:
        """Like `scan`. It keeps outcomes instead of bodies, so that large events need no further passes."""
        found, size = builtins.list[tuple[str, AmqpMessage | None]](), 0

        def visit(message: AmqpMessage) -> Visit:
            nonlocal size
            if len(found) >= count or size > MAX_SELECTED_BYTES:
                return Visit.STOP
            if not predicate(message, stored := self._describe(message)):
                return Visit.PASS
            outcome = None
            if self._awaits_outcome(stored):
                outcome = build_final_outcome(message, stored, reason, self._system.now())
                size += self._describe(outcome).memory_bytes
            size += stored.memory_bytes - stored.size_bytes
            found.append((call["run_id"] if (call := stored.call) else "", outcome))
            return Visit.MARK

        selected, complete = await session.scan(visit)
        return [_Removal(held, *fields) for held, fields in zip(selected, found, strict=True)], complete

    async def _remove(self, session: QueueSession, removals: Sequence[_Removal]) -> Sequence[SelectedMessage]:
        """Delete dead letters, after any final outcome. Return those whose outcome was rejected."""
        remaining = []

        async def remove(removal: _Removal) -> None:
            if not removal.outcome:
                return await session.delete(removal.selected)
            try:
                await session.replay(removal.selected, removal.outcome)
            except ReplayRejected:
                remaining.append(removal.selected)

        await session.target()  # It selects the queue for the outcomes.
        sizes = [len(removal.outcome.body) if removal.outcome else 0 for removal in removals]
        for batch in _split_into_batches(removals, sizes):
            await asyncio.gather(*map(remove, batch))
        if remaining:
            logger.warning("failed to publish the final outcomes of %d dead letters", len(remaining))
        return remaining

    def _awaits_outcome(self, stored: DeadLetterInfo) -> bool:
        return self._policy.promises_replays and awaits_final_outcome(stored)

    def _is_expired(self, stored: DeadLetterInfo, now: datetime.datetime) -> bool:
        return stored.age_seconds(now) >= EXPIRY_SECONDS and self._awaits_outcome(stored)

    def _is_due(self, stored: DeadLetterInfo, now: datetime.datetime) -> bool:
        if stored.category != TRANSIENT or stored.is_overflow or stored.id in self._failed_ids:
            return False
        return stored.age_seconds(now) >= self._policy.wait_seconds(stored.replays)

    async def _replay_more(
        self, catch_up: CatchUp, now: datetime.datetime, admit: Admit, report: ReplayReport
    ) -> None:
        def select(message: AmqpMessage) -> Visit:
            stored = self._describe(message)
            return Visit.HOLD if catch_up.select(stored, is_due=self._is_due(stored, now)) else Visit.PASS

        async with self._sessions.open(DeadLetterQueue.WAITING) as session:
            selected, _ = await session.scan(select)
            admitted = compress(selected, catch_up.limit(self._describe(held.message) for held in selected))
            await self._replay_concurrently(session, [*admitted], admit, report)

    async def _replay_concurrently(
        self, session: QueueSession, selected: Sequence[SelectedMessage], admit: Admit, report: ReplayReport
    ) -> None:
        sizes = [self._describe(held.message).memory_bytes for held in selected]
        for batch in takewhile(lambda _: not report.stopped, _split_into_batches(selected, sizes)):
            await asyncio.gather(*(self._replay_one(session, held, admit, report) for held in batch))

    async def _replay(
        self,
        queue_kind: DeadLetterQueue,
        visitor: Callable[[AmqpMessage], Visit],
        admit: Admit,
        *,
        force: bool,
        once: bool = False,
    ) -> ReplayReport:
        report, published = ReplayReport([], []), dict[object, dict[str, Any]]()
        async with self._sessions.open(queue_kind) as session:
            selected, report.complete = await session.scan(visitor)
            initial = await session.target()
            for index, message in enumerate(selected):
                key = self._identify(message.message) if once else index
                if key in published:
                    await session.delete(message)
                    report.replayed.append(published[key])
                    continue
                if index:
                    await asyncio.sleep(self._policy.gap_seconds)
                current = await session.target()
                report.stopped = (
                    None
                    if force
                    else self._backpressure_reason(current.waiting, initial.waiting, current.takers)
                )
                if report.stopped is None and await self._replay_one(session, message, admit, report):
                    published[key] = report.replayed[-1]
                if report.stopped is not None:
                    break
        return report

    def _identify(self, message: AmqpMessage) -> tuple[str, bytes]:
        """Return what the copies of an event share. A sender may have reused its ID for other data."""
        return self._describe(message).id, hashlib.sha256(read_bytes(message)).digest()

    async def _replay_one(
        self, session: QueueSession, selected: SelectedMessage, admit: Admit, report: ReplayReport
    ) -> bool:
        """Add the replay of a dead letter to a report, and return whether it has succeeded."""
        stored = self._describe(selected.message)
        ids = {"id": stored.id, "event_id": stored.event["id"][:MAX_NAME_LENGTH] or None}
        try:
            is_large = stored.size_bytes > _CONCURRENT_BYTES
            async with self._reserve_memory(MAX_SELECTED_BYTES) if is_large else nullcontext():
                event = to_replay_message(selected.message, stored)
                admit(event)
                check_replay(event)
                await session.replay(selected, event)
        except NotAllowed as error:
            report.denied.append({**ids, "error": str(error)})
        except (NotReplayable, ReplayRejected) as error:
            if stored.is_overflow and isinstance(error, ReplayTargetFull):  # It only has to wait longer.
                report.stopped = str(error)
                return False
            self._metrics.count_replay(stored.category, "failure")
            report.failed.append({**ids, "error": str(error)})
        else:
            self._metrics.count_replay(stored.category, "success")
            report.replayed.append(ids)
            report.receivers[receiver_key(stored)] += stored.replays + 1 < self._policy.most_replays
            return True
        return False

    def _backpressure_reason(self, waiting: int, initial_waiting: int, consumers: int) -> str | None:
        """Return why the target cannot accept events now, or None if it is ready."""
        if consumers == 0:
            return "the target queue has no consumers"
        if waiting > self._policy.most_waiting:
            return f"the target queue has {waiting} events; the limit is {self._policy.most_waiting}"
        if waiting > initial_waiting + self._policy.batch:
            return f"the target queue grew from {initial_waiting} to {waiting} events during the replay"
        return None

    def _select_matching(self, query: Query) -> Callable[[AmqpMessage], Visit]:
        now = self._system.now()
        return self._select(lambda message, stored: query.selects(message, stored, now), query.count)

    def _select(self, predicate: _Predicate, count: int) -> Callable[[AmqpMessage], Visit]:
        """Return a visitor that selects up to `count` matching dead letters, within the memory limit."""
        selected_count = size = 0

        def visit(message: AmqpMessage) -> Visit:
            nonlocal selected_count, size
            if selected_count >= count or (selected_count and size + len(message.body) > MAX_SELECTED_BYTES):
                return Visit.STOP
            if not predicate(message, stored := self._describe(message)):
                return Visit.PASS
            selected_count, size = selected_count + 1, size + stored.memory_bytes
            return Visit.HOLD

        return visit

    def _describe(self, message: AmqpMessage) -> DeadLetterInfo:
        return describe(
            message, most_replays=self._policy.most_replays, has_consumer=self._policy.has_consumer
        )


def _require_result(has_match: bool, is_complete: bool) -> None:
    if not (has_match or is_complete):
        raise SearchUnfinished


def _split_into_batches(items: Sequence[_Item], sizes: Sequence[int]) -> Iterator[Sequence[_Item]]:
    while items:
        totals = accumulate(sizes[:_CONCURRENT_REPLAYS])
        count = max(1, sum(total <= _CONCURRENT_BYTES for total in totals))
        yield items[:count]
        items, sizes = items[count:], sizes[count:]


def _sort_key(stored: DeadLetterInfo) -> str:
    """Return a stable sort key, because scanning a queue may change its order."""
    return f"{stored.kept_at.astimezone(datetime.UTC).isoformat() if stored.kept_at else ''}_{stored.id}"
