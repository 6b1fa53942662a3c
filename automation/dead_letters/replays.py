"""Lists, shows, replays and purges dead letters, on request and on a schedule.

Each letter holds its own replay count and time of storage, so no other store is needed.
"""

import asyncio
import builtins
import datetime
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final, Protocol

from automation.dead_letters.letters import (
    SUBSCRIBER_DOWN,
    DeadLetterQueue,
    Message,
    QueueSession,
    QueueSessions,
    TakenMessage,
    TargetRefuses,
    Visit,
)
from automation.dead_letters.views import (
    CATEGORIES,
    MAX_NAMED,
    TRANSIENT,
    NotReplayable,
    Query,
    StoredLetter,
    describe,
    detail,
    replay,
)
from state_storage.system import REAL, System

MAX_HELD_BYTES: Final = 16 * 1024 * 1024
"""Maximum size of the bodies in memory at one time; further letters wait for the next call."""


@dataclass(frozen=True, kw_only=True)
class Rules:
    """Limits and intervals of replays."""

    most_replays: int = 3
    """An event that fails again after this many replays is poison."""
    first_wait_seconds: float = 300.0
    """Wait before the first scheduled replay of a letter; doubled after each replay."""
    longest_wait_seconds: float = 6 * 3600.0
    most_waiting: int = 100
    """Maximum number of events in the target's queue; above it, replays stop."""
    gap_seconds: float = 0.1
    """Pause between two replays, so that receivers keep up."""
    batch: int = 10
    """Maximum number of letters that one scheduled run replays."""

    def wait_seconds(self, replays: int) -> float:
        """Return the wait before the next scheduled replay of a letter with this many replays."""
        return float(min(self.longest_wait_seconds, self.first_wait_seconds * 2 ** min(replays, 32)))


class NotAllowed(Exception):
    """Whoever asks for a replay may not send this event; the text names the right."""


Admit = Callable[[Message], None]
"""Checks that whoever asks for a replay may send its event. Raises NotAllowed."""


def _admit_all(event: Message) -> None:
    """Let the platform's own replays pass: the Broker had these events, and delivers them once more."""


class Counts(Protocol):
    """Metrics of replays and purges."""

    def count_replay(self, category: str, outcome: str) -> None:
        """Count a replay; its outcome is `success` or `failure`."""

    def count_purge(self, count: int) -> None:
        """Count purged letters."""


@dataclass
class Report:
    """Result of a replay."""

    replayed: list[dict[str, Any]]
    failed: list[dict[str, Any]]
    stopped: str | None = None
    """Why the replay stopped early."""
    complete: bool = True
    """Whether all letters were read; if not, more may match."""
    denied: list[dict[str, Any]] = field(default_factory=list)
    """Letters that failed because whoever asks may not send their events."""

    @property
    def is_empty(self) -> bool:
        """Whether there was nothing to replay."""
        return not (self.replayed or self.failed or self.denied or self.stopped)

    def document(self) -> dict[str, Any]:
        """Return it as JSON."""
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
class Group:
    """Letters of one cause, as they are counted."""

    count: int = 0
    times: list[datetime.datetime] = field(default_factory=list)
    """Times when the oldest and the newest letter were stored."""
    subjects: list[str] = field(default_factory=list)
    types: list[str] = field(default_factory=list)

    def add(self, kept: StoredLetter) -> None:
        """Count a letter."""
        self.count += 1
        if kept.kept_at:
            self.times = [min([*self.times, kept.kept_at]), max([*self.times, kept.kept_at])]
        for names, name in ((self.subjects, "subject"), (self.types, "type")):
            if len(names) < MAX_NAMED and kept.attributes.get(name, "") not in ("", *names):
                names.append(kept.attributes[name])

    def document(self) -> dict[str, Any]:
        """Return it as JSON."""
        oldest, newest = [time.isoformat() for time in self.times] or (None, None)
        names = {"subjects": self.subjects, "types": self.types}
        return {"count": self.count, "oldest": oldest, "newest": newest, **names}


class DeadLetterManager:
    """Manages dead letters. Only one call at a time has access to them, across all processes."""

    def __init__(self, sessions: QueueSessions, rules: Rules, counts: Counts, system: System = REAL) -> None:
        self._system = system
        self._sessions = sessions
        self._rules = rules
        self._counts = counts
        self._refused: set[str] = set()
        """Letters whose scheduled replay failed. They are tried again after all others."""

    async def status(self, place: DeadLetterQueue = DeadLetterQueue.WAITING) -> dict[str, Any]:
        """Return the number of letters by category and cause, and the state of the replay target, as JSON."""
        found: dict[str, int] = dict.fromkeys(CATEGORIES, 0)
        causes = defaultdict[str, Group](Group)

        def count(message: Message) -> Visit:
            kept = self._describe(message)
            found[kept.category] += 1
            causes[kept.cause].add(kept)
            return Visit.PASS

        async with self._sessions.open(place) as session:
            _, complete = await session.look(count)
            target = await session.target()
        largest_first = sorted(causes, key=lambda cause: (-causes[cause].count, cause))
        pressure = self._pressure(target.waiting, target.waiting, target.takers)
        return {
            "waiting": sum(found.values()),
            "categories": found,
            "causes": [{"cause": cause, **causes[cause].document()} for cause in largest_first],
            "complete": complete,
            "target": {"waiting": target.waiting, "takers": target.takers, "pressure": pressure},
        }

    async def list(self, place: DeadLetterQueue, query: Query, *, after: str = "") -> dict[str, Any]:
        """Return a page of letters as JSON, oldest first; `after` is `next` of the previous page."""
        now = self._system.now()
        found: builtins.list[StoredLetter] = []

        def note(message: Message) -> Visit:
            kept = self._describe(message)
            if query.matches(kept, now):
                found.append(kept)
            return Visit.PASS

        async with self._sessions.open(place) as session:
            _, complete = await session.look(note)
        found.sort(key=_position)
        rest = [kept for kept in found if _position(kept) > after]
        page = rest[: query.count]
        return {
            "letters": [kept.document(now) for kept in page],
            "count": len(page),
            "total": len(found),
            "next": _position(page[-1]) if len(rest) > len(page) else None,
            "complete": complete,
        }

    async def show(self, place: DeadLetterQueue, letter: str) -> dict[str, Any] | None:
        """Return one letter with its body as JSON; None if it does not exist."""
        async with self._sessions.open(place) as session:
            held, _ = await session.look(self._picking(Query(wanted={"letter": letter}, count=1)))
        if not held:
            return None
        return detail(held[0].message, self._describe(held[0].message), self._system.now())

    async def replay(
        self, place: DeadLetterQueue, query: Query, *, admit: Admit = _admit_all, force: bool = False
    ) -> Report:
        """Replay the matching letters one by one; `force` ignores the load of the replay target."""
        return await self._replay(place, self._picking(query), admit, force=force)

    async def purge(self, place: DeadLetterQueue, query: Query) -> dict[str, Any]:
        """Delete the matching letters for good, and return their number."""
        async with self._sessions.open(place) as session:
            held, complete = await session.look(self._picking(query))
            for one in held:
                await session.drop(one)
                self._counts.count_purge(1)
        return {"purged": len(held), "complete": complete}

    async def pass_schedule(self, admit: Admit = _admit_all) -> Report:
        """Replay the letters that are due: transient ones whose wait is over.

        One event may have ended its receiver during the others. So of letters whose receiver broke off, each
        receiver gets one at a time.
        """
        now = self._system.now()
        broken_off: set[str] = set()

        def is_due(kept: StoredLetter) -> bool:
            rested = kept.age_seconds(now) >= self._rules.wait_seconds(kept.replays)
            if kept.category != TRANSIENT or not rested or kept.id in self._refused:
                return False
            receiver = kept.attributes.get("knativeerrordest", "")
            if kept.cause != SUBSCRIBER_DOWN or not receiver:
                return True
            is_first = receiver not in broken_off
            broken_off.add(receiver)
            return is_first

        report = await self._replay(
            DeadLetterQueue.WAITING, self._holding(is_due, self._rules.batch), admit, force=False
        )
        self._refused.update(letter["id"] for letter in report.failed)
        if report.is_empty:
            self._refused.clear()
        return report

    async def _replay(
        self, place: DeadLetterQueue, wish: Callable[[Message], Visit], admit: Admit, *, force: bool
    ) -> Report:
        report = Report([], [])
        async with self._sessions.open(place) as session:
            held, report.complete = await session.look(wish)
            before = await session.target()
            for number, one in enumerate(held):
                if number:
                    await asyncio.sleep(self._rules.gap_seconds)
                now = await session.target()
                report.stopped = None if force else self._pressure(now.waiting, before.waiting, now.takers)
                if report.stopped is not None:
                    break
                await self._send(session, one, admit, report)
        return report

    async def _send(self, session: QueueSession, held: TakenMessage, admit: Admit, report: Report) -> None:
        kept = self._describe(held.message)
        named = {"id": kept.id, "event_id": kept.attributes.get("id")}
        try:
            event = replay(held.message, kept)
            admit(event)
            await session.send(held, event)
        except NotAllowed as error:
            report.denied.append({**named, "error": str(error)})
        except (NotReplayable, TargetRefuses) as error:
            self._counts.count_replay(kept.category, "failure")
            report.failed.append({**named, "error": str(error)})
        else:
            self._counts.count_replay(kept.category, "success")
            report.replayed.append(named)

    def _pressure(self, waiting: int, before: int, takers: int) -> str | None:
        """Return why the target should get no events now; None if it is ready."""
        if takers == 0:
            return "the target queue has no consumers"
        if waiting > self._rules.most_waiting:
            return f"the target queue has {waiting} events; the limit is {self._rules.most_waiting}"
        if waiting > before + self._rules.batch:
            return f"the target queue grew from {before} to {waiting} events during the replay"
        return None

    def _picking(self, query: Query) -> Callable[[Message], Visit]:
        now = self._system.now()
        return self._holding(lambda kept: query.matches(kept, now), query.count)

    def _holding(self, wanted: Callable[[StoredLetter], bool], count: int) -> Callable[[Message], Visit]:
        """Return a callback that takes up to `count` wanted letters, within the memory limit."""
        number = size = 0

        def wish(message: Message) -> Visit:
            nonlocal number, size
            if number >= count or (number and size + len(message.body) > MAX_HELD_BYTES):
                return Visit.STOP
            if not wanted(self._describe(message)):
                return Visit.PASS
            number, size = number + 1, size + len(message.body)
            return Visit.HOLD

        return wish

    def _describe(self, message: Message) -> StoredLetter:
        return describe(message, most_replays=self._rules.most_replays)


def _position(kept: StoredLetter) -> str:
    """Return the sort key of a letter: reading a queue may change its order."""
    return f"{kept.kept_at.astimezone(datetime.UTC).isoformat() if kept.kept_at else ''}_{kept.id}"
