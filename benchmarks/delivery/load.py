"""Sends events, and measures their latency and the CPU time that they cause."""

import asyncio
import itertools
import socket
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

import aiohttp

from benchmarks.delivery.functions import CUSTOM_TYPE, ECHO, TENANT
from benchmarks.measure import Measured, cpu_seconds, percentiles
from components.manifests.function import START_EVENT, start_source

NAMED: Final = {"ce-type": START_EVENT, "ce-subject": ECHO}
SUBSCRIBED: Final = {"ce-type": CUSTOM_TYPE, "ce-thirdpartyid": TENANT}
THROUGH_API: Final = {"ce-type": "io.knative.lambda.invoke.async", "ce-subject": f"{TENANT}/{ECHO}"}
PADDING: Final = "x" * 500
_RECEIVE_BYTES: Final = 8 * 2**20
_TIMEOUT_SECONDS: Final = 120
_SETTLE_SECONDS: Final = 2.0
"""Time for the last responses, log lines and invocation records to be processed."""
_REST_SECONDS: Final = 5.0


@dataclass(frozen=True)
class Target:
    """A running delivery path."""

    urls: Sequence[str]
    """The URLs that accept events. Senders alternate between them."""
    service_url: str
    """The control plane, which accepts THROUGH_API events."""
    processes: Mapping[str, Sequence[int]]
    """Process IDs by role."""

    def cpu_seconds(self) -> dict[str, float]:
        """Return the CPU time so far, by role."""
        return {role: sum(map(cpu_seconds, pids)) for role, pids in self.processes.items()}


class Sender(asyncio.DatagramProtocol):
    """Posts events, and receives the handler's report of each."""

    def __init__(self, http: aiohttp.ClientSession) -> None:
        self._http = http
        self._numbers = itertools.count()
        self._waiting: dict[bytes, asyncio.Future[float]] = {}
        self.port = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Note the port to which the handler reports."""
        self.port = transport.get_extra_info("sockname")[1]
        # A dropped datagram would look like a lost event.
        transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BYTES)

    def datagram_received(self, data: bytes, addr: Any) -> None:
        """Record the arrival of an event."""
        if (arrival := self._waiting.pop(data, None)) and not arrival.done():
            arrival.set_result(time.perf_counter())

    def expect(self, name: str) -> asyncio.Future[float]:
        """Return a future for the time at which the handler reports the event with this name."""
        return self._waiting.setdefault(name.encode(), asyncio.get_running_loop().create_future())

    async def post(self, target: Target, attributes: Mapping[str, str], data: Mapping[str, Any]) -> None:
        """Return once an event is accepted."""
        number = next(self._numbers)
        headers = {"ce-specversion": "1.0", "ce-id": str(number), "ce-source": start_source(TENANT)}
        url = target.urls[number % len(target.urls)]
        if attributes is THROUGH_API:
            url, data = target.service_url, {"payload": data}
        async with self._http.post(url, json=data, headers={**headers, **attributes}) as response:
            response.raise_for_status()

    async def measure_latency(self, target: Target, attributes: Mapping[str, str]) -> float:
        """Return the seconds from sending an event to the start of its handler."""
        name, started = f"{time.perf_counter_ns()}", time.perf_counter()
        arrival = self.expect(name)
        await self.post(target, attributes, {"id": name, "port": self.port, "padding": PADDING})
        return await asyncio.wait_for(arrival, _TIMEOUT_SECONDS) - started

    async def measure_latencies(
        self, target: Target, attributes: Mapping[str, str], *, events: int, senders: int
    ) -> list[float]:
        """Return the latencies of events. Each sender has one event in flight."""
        return await repeat(lambda: self.measure_latency(target, attributes), events, senders)

    async def measure_load(
        self, target: Target, attributes: Mapping[str, str], *, events: int, senders: int
    ) -> Measured:
        """Return the rate, the latency, and the CPU time per event beyond that at rest."""
        await self.measure_latencies(target, attributes, events=2 * senders + 100, senders=senders)
        await asyncio.sleep(_SETTLE_SECONDS)
        resting = target.cpu_seconds()
        await asyncio.sleep(_REST_SECONDS)
        before, started = target.cpu_seconds(), time.perf_counter()
        latencies = await self.measure_latencies(target, attributes, events=events, senders=senders)
        seconds = time.perf_counter() - started
        await asyncio.sleep(_SETTLE_SECONDS)
        after, rests = target.cpu_seconds(), (time.perf_counter() - started) / _REST_SECONDS
        used = {role: after[role] - before[role] - rests * (before[role] - resting[role]) for role in after}
        return {
            "events_per_second": round(events / seconds),
            "latency_ms": percentiles(latencies),
            "cpu_ms": {role: round(max(0.0, used[role]) / events * 1000, 3) for role in used},
        }

    async def measure_total_cpu(self, target: Target, *, events: int, senders: int) -> dict[str, float]:
        """Return the milliseconds of CPU time per event by role, for equal numbers of events of each kind."""
        kinds = (NAMED, SUBSCRIBED, THROUGH_API)

        async def send(count: int) -> dict[str, float]:
            for attributes in kinds:
                await self.measure_latencies(target, attributes, events=count, senders=senders)
            await asyncio.sleep(_SETTLE_SECONDS)
            return target.cpu_seconds()

        before, after = await send(100), await send(events)
        return {role: (after[role] - before[role]) / (len(kinds) * events) * 1000 for role in after}


async def repeat(work: Callable[[], Any], times: int, workers: int) -> list[Any]:
    """Await `work()` this many times, with a fixed number of workers. Return the results."""
    remaining, results = iter(range(times)), []

    async def run_worker() -> None:
        results.extend([await work() for _ in remaining])

    await asyncio.gather(*(run_worker() for _ in range(workers)))
    return results


@asynccontextmanager
async def open_sender() -> AsyncIterator[Sender]:
    """Yield a sender that listens on a free port."""
    async with aiohttp.ClientSession() as http:
        transport, sender = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: Sender(http), local_addr=("127.0.0.1", 0)
        )
        try:
            yield sender
        finally:
            transport.close()
