"""PingSources: sends an event at each scheduled time, as Knative's adapter does."""

import asyncio
import datetime
import logging
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from automation.events.cron import Cron
from local.emulator.eventing.messages import Message
from local.emulator.eventing.sender import Sender
from local.emulator.objects import Key
from local.emulator.tasks import Tasks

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

    async def sleep_until(self, moment: datetime.datetime) -> None:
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

    def event(self, source_key: Key, moment: datetime.datetime) -> Message:
        """Return the event for a scheduled time."""
        attributes = {
            "id": str(uuid.uuid4()),
            "source": f"/apis/v1/namespaces/{source_key[0]}/pingsources/{source_key[1]}",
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

    def set(self, source_key: Key, ping: Ping | None) -> None:
        """Add, change or (with None) remove a PingSource. Missed times are skipped."""
        if self._pings.get(source_key) == ping:
            return
        self._pings.pop(source_key, None)
        self._next.pop(source_key, None)
        if ping is not None:
            self._pings[source_key] = ping
            self._schedule_next(source_key, self._clock.now())
        self._changed.set()

    def start(self) -> None:
        """Start sending events."""
        self._tasks.spawn(self._run())

    async def stop(self) -> None:
        """Stop sending events."""
        await self._tasks.stop()

    def _schedule_next(self, source_key: Key, after: datetime.datetime) -> None:
        next_time = self._pings[source_key].cron.next_after(after)
        if next_time is None:
            self._next.pop(source_key, None)
        else:
            self._next[source_key] = next_time

    async def _run(self) -> None:
        while True:
            self._changed.clear()
            await self._wait(min(self._next.values(), default=None))
            now = self._clock.now()
            for source_key in [source_key for source_key, moment in self._next.items() if moment <= now]:
                self._tasks.spawn(self._deliver(source_key, self._pings[source_key], self._next[source_key]))
                self._schedule_next(source_key, now)

    async def _wait(self, deadline: datetime.datetime | None) -> None:
        """Wait until the given time, or until the schedules change."""
        waits: list[asyncio.Future[Any]] = [asyncio.ensure_future(self._changed.wait())]
        if deadline is not None:
            waits.append(asyncio.ensure_future(self._clock.sleep_until(deadline)))
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in waits:
                task.cancel()

    async def _deliver(self, source_key: Key, ping: Ping, scheduled_at: datetime.datetime) -> None:
        event = ping.event(source_key, scheduled_at)
        for attempt in range(_RETRIES + 1):
            response = await self._sender.send(ping.url, event, _TIMEOUT_SECONDS)
            if response.is_success:
                return
            await asyncio.sleep(_FIRST_WAIT_SECONDS * 2**attempt)
        _log.error(
            "dropped the event of PingSource %s/%s: status %d from %s", *source_key, response.status, ping.url
        )
