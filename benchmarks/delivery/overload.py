"""Sends events faster than they can be delivered, and counts those that run.

The senders write HTTP themselves. They share the CPU with the programs that they measure, and a client
library would need most of a core at these rates.
"""

import asyncio
import itertools
import json
import re
import time
import uuid
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import urlsplit

from benchmarks.delivery.functions import TENANT
from benchmarks.delivery.load import PADDING, Sender, Target
from benchmarks.measure import Measured
from components.manifests.function import START_EVENT, start_source

FACTOR: Final = 3
BACKLOG_BYTES: Final = 2 * 2**20
"""A backlog of the default size would take minutes to fill."""
_ROUNDS: Final = 5
_CONNECTIONS: Final = 128
_STALLED_SECONDS: Final = 30
"""If no event runs for this long, the remaining ones count as lost."""
_CONTENT_LENGTH: Final = re.compile(rb"content-length: (\d+)", re.IGNORECASE)


@dataclass
class _Run:
    """The events of one function, at one rate."""

    sender: Sender
    url: str
    function: str
    data: Mapping[str, Any]
    statuses: Counter[int] = field(default_factory=Counter)
    arrivals: list[asyncio.Future[float]] = field(default_factory=list)
    """When the handler reported each accepted event."""
    started_at: float = 0.0
    full_at: float | None = None
    """When the first 429 arrived."""

    async def send(self, seconds: float, connections: int, rate: float | None = None) -> float:
        """Send for some time, and return the completed events per second.

        With a rate, senders ignore `Retry-After`. Without one, each waits until its event has run.
        """
        numbers, self.started_at = itertools.count(), time.perf_counter()
        await asyncio.gather(*(self._repeat(numbers, seconds, rate) for _ in range(connections)))
        return self.compute_rate(until=self.started_at + seconds)

    def compute_rate(self, until: float) -> float:
        """Return the completed events per second from the start to this time."""
        completed = sum(arrival.done() and arrival.result() <= until for arrival in self.arrivals)
        return completed / (until - self.started_at)

    async def count_lost(self) -> int:
        """Wait for as long as accepted events run, and return the number of the others."""
        pending, previous = set(self.arrivals), 0
        while pending and len(pending) != previous:
            previous = len(pending)
            _, pending = await asyncio.wait(pending, timeout=_STALLED_SECONDS)
        return len(pending)

    async def _repeat(self, numbers: Iterator[int], seconds: float, rate: float | None) -> None:
        address, started = urlsplit(self.url), self.started_at
        reader, writer = await asyncio.open_connection(address.hostname, address.port)
        while time.perf_counter() < started + seconds:
            if rate:
                await asyncio.sleep(started + next(numbers) / rate - time.perf_counter())
            name = uuid.uuid4().hex
            arrival = self.sender.expect(name)
            writer.write(self._encode(name))
            head = await reader.readuntil(b"\r\n\r\n")
            if length := _CONTENT_LENGTH.search(head):
                await reader.readexactly(int(length[1]))
            status = int(head.split(maxsplit=2)[1])
            self.statuses[status] += 1
            if status == HTTPStatus.ACCEPTED:
                self.arrivals.append(arrival)
                if not rate:
                    await asyncio.wait([arrival], timeout=_STALLED_SECONDS)
            elif status == HTTPStatus.TOO_MANY_REQUESTS:
                self.full_at = self.full_at or time.perf_counter()
        writer.close()

    def _encode(self, name: str) -> bytes:
        body = json.dumps({"id": name, "port": self.sender.port, "padding": PADDING, **self.data})
        return (
            f"POST / HTTP/1.1\r\nhost: broker\r\ncontent-type: application/json\r\n"
            f"content-length: {len(body)}\r\nce-specversion: 1.0\r\nce-id: {name}\r\n"
            f"ce-type: {START_EVENT}\r\nce-source: {start_source(TENANT)}\r\n"
            f"ce-subject: {self.function}\r\n\r\n{body}"
        ).encode()


async def measure_overload(
    sender: Sender, target: Target, function: str, data: Mapping[str, Any], *, senders: int, seconds: float
) -> Measured:
    """Return the round with the median ratio, and the events that were lost in any round."""
    create_run = partial(_Run, sender, target.urls[0], function, data)
    await create_run().send(1, senders)
    rounds = [await _measure_round(create_run, target, senders, seconds) for _ in range(_ROUNDS)]
    return sorted(rounds, key=lambda figures: figures["to_peak"])[_ROUNDS // 2] | {
        "lost_events": sum(figures["lost_events"] for figures in rounds),
        "rounds": [figures["to_peak"] for figures in rounds],
    }


async def _measure_round(
    create_run: Callable[[], _Run], target: Target, senders: int, seconds: float
) -> Measured:
    """Measure a function's peak rate, and then its rate while events arrive FACTOR times as fast."""
    peak, peak_cores = await _count_cores(target, create_run().send(seconds / 2, senders))
    overload = create_run()
    completed, cores = await _count_cores(target, overload.send(seconds, _CONNECTIONS, FACTOR * peak))
    return {
        "to_peak": round(completed / peak, 2),
        "to_peak_until_full": overload.full_at and round(overload.compute_rate(overload.full_at) / peak, 2),
        "lost_events": await overload.count_lost(),
        "events_per_second": {
            "peak": round(peak),
            "sent": round(overload.statuses.total() / seconds),
            "completed": round(completed),
        },
        "responses": dict(sorted(overload.statuses.items())),
        "peak_cores": peak_cores,
        "cores": cores,
    }


async def _count_cores(target: Target, sending: Awaitable[float]) -> tuple[float, dict[str, float]]:
    """Return the result of sending, and the cores that each role used meanwhile."""
    before, started = target.cpu_seconds() | {"senders": time.process_time()}, time.perf_counter()
    rate = await sending
    after, seconds = target.cpu_seconds() | {"senders": time.process_time()}, time.perf_counter() - started
    return rate, {role: round((after[role] - before[role]) / seconds, 2) for role in after}
