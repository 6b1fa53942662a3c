"""PingSources: sends an event at each scheduled time, as Knative's adapter does."""

import asyncio
import datetime
import logging
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from automation.events.cron import Cron
from emulator.eventing.messages import Message
from emulator.eventing.sender import Sender
from emulator.objects import Key
from emulator.tasks import Tasks

TYPE = "dev.knative.sources.ping"
_RETRIES = 5
_FIRST_WAIT_SECONDS = 0.05
_TIMEOUT_SECONDS = 30.0

_log = logging.getLogger(__name__)


class Clock:
    """The system's clock."""

    def now(self) -> datetime.datetime:
        """Return the current time in UTC."""
        return datetime.datetime.now(datetime.UTC)

    async def reach(self, moment: datetime.datetime) -> None:
        """Wait until a time. May return a little early."""
        await asyncio.sleep((moment - self.now()).total_seconds())


@dataclass(frozen=True)
class Ping:
    """The event, schedule and destination of a PingSource."""

    cron: Cron
    url: str
    data: bytes | None = None
    content_type: str = ""
    extensions: Mapping[str, str] = field(default_factory=dict)

    def event(self, at: Key, moment: datetime.datetime) -> Message:
        """Return the event for a scheduled time."""
        attributes = {
            "id": str(uuid.uuid4()),
            "source": f"/apis/v1/namespaces/{at[0]}/pingsources/{at[1]}",
            "type": TYPE,
            "time": moment.isoformat().replace("+00:00", "Z"),
            **({"datacontenttype": self.content_type} if self.content_type else {}),
        }
        return Message({**attributes, **self.extensions}, self.data)


class Schedules:
    """Sends the events of all PingSources."""

    def __init__(self, sender: Sender, clock: Clock) -> None:
        self._sender = sender
        self._clock = clock
        self._pings: dict[Key, Ping] = {}
        self._next: dict[Key, datetime.datetime] = {}
        self._changed = asyncio.Event()
        self._tasks = Tasks()

    def set(self, at: Key, ping: Ping | None) -> None:
        """Add, change or (with None) remove a PingSource. Missed times are not made up for."""
        if self._pings.get(at) == ping:
            return
        self._pings.pop(at, None)
        self._next.pop(at, None)
        if ping is not None:
            self._pings[at] = ping
            self._plan(at, self._clock.now())
        self._changed.set()

    def start(self) -> None:
        """Start sending events."""
        self._tasks.spawn(self._run())

    async def stop(self) -> None:
        """Stop sending events."""
        await self._tasks.stop()

    def _plan(self, at: Key, after: datetime.datetime) -> None:
        moment = self._pings[at].cron.next_after(after)
        if moment is None:
            self._next.pop(at, None)
        else:
            self._next[at] = moment

    async def _run(self) -> None:
        while True:
            self._changed.clear()
            await self._wait(min(self._next.values(), default=None))
            now = self._clock.now()
            for at in [at for at, moment in self._next.items() if moment <= now]:
                self._tasks.spawn(self._deliver(at, self._pings[at], self._next[at]))
                self._plan(at, now)

    async def _wait(self, moment: datetime.datetime | None) -> None:
        """Wait until `moment`, or until the schedules change."""
        waits: list[asyncio.Future[Any]] = [asyncio.ensure_future(self._changed.wait())]
        if moment is not None:
            waits.append(asyncio.ensure_future(self._clock.reach(moment)))
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in waits:
                task.cancel()

    async def _deliver(self, at: Key, ping: Ping, moment: datetime.datetime) -> None:
        event = ping.event(at, moment)
        for attempt in range(_RETRIES + 1):
            answer = await self._sender.send(ping.url, event, _TIMEOUT_SECONDS)
            if answer.is_success:
                return
            await asyncio.sleep(_FIRST_WAIT_SECONDS * 2**attempt)
        _log.error("dropped the event of PingSource %s/%s: status %d from %s", *at, answer.status, ping.url)
