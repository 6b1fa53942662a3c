"""Measures servers in alternating rounds, so that background load affects them equally.

The metric is the CPU time of a server and its child processes.
"""

import contextlib
import json
import os
import signal
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

import psutil

from kn_common.ports import reserve_port

ROUNDS = 120
REQUESTS = 160
"""Requests per round. Rounds are short, so that some are free of background load."""
WARM_UPS = 20
QUIET = 0.1
"""The fraction of the fastest starts that is used."""
STARTS = 20

_BODY = json.dumps({"contextId": "c", "parameters": {"blockId": "999999", "logIndices": [0]}}).encode()
EVENT = (
    b"POST / HTTP/1.1\r\nHost: f\r\nContent-Type: application/json\r\nce-specversion: 1.0\r\nce-id: e-1\r\n"
    b"ce-source: network.notifi.acme\r\nce-type: network.notifi.lambda.parser.start\r\nce-subject: p1\r\n"
    b"Content-Length: %d\r\n\r\n%b" % (len(_BODY), _BODY)
)
PAGE = b"GET / HTTP/1.1\r\nHost: acme-p1.fn.example.com\r\nX-Forwarded-For: 192.0.2.1\r\nAccept: */*\r\n\r\n"
"""A request from the internet."""
_CPU_CLOCK = 2
"""Linux derives a process's CPU clock ID from its inverted PID and a three-bit clock type."""

Start = Callable[[int], subprocess.Popen[str]]
"""Starts a server on a port."""


class Client:
    """A minimal HTTP client with one request in flight per connection."""

    def __init__(self, port: int, connections: int = 1, request: bytes = EVENT) -> None:
        self._request = request
        self._sockets = [
            socket.create_connection(("127.0.0.1", port), timeout=20) for _ in range(connections)
        ]
        for connection in self._sockets:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def call(self, count: int = 1) -> None:
        """Send a request on every connection and read the responses, at least `count` in total."""
        for _ in range(-(-count // len(self._sockets))):
            for connection in self._sockets:
                connection.sendall(self._request)
            for connection in self._sockets:
                _read_response(connection)

    def close(self) -> None:
        """Close the connections."""
        for connection in self._sockets:
            connection.close()


def _read_response(connection: socket.socket) -> None:
    response = connection.recv(65536)
    while not _is_complete(response):
        piece = connection.recv(65536)
        if not piece:
            raise ConnectionResetError(f"the response ended early: {response!r}")
        response += piece
    assert response.startswith(b"HTTP/1.1 200"), response


def _is_complete(response: bytes) -> bool:
    head, end, body = response.partition(b"\r\n\r\n")
    if not end:
        return False
    _, _, rest = head.lower().partition(b"content-length:")
    return len(body) >= int(rest.split(b"\r\n")[0])


@contextlib.contextmanager
def one_core() -> Iterator[None]:
    """Pin this process and its children to one core.

    Waking a process on another core costs as much as an invocation, and the scheduler's placement is random.
    """
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


@contextlib.contextmanager
def log_pipe() -> Iterator[IO[bytes]]:
    """A pipe that is read by another process, as a container's output is."""
    reader = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    assert reader.stdin is not None
    with reader, reader.stdin as pipe:
        yield pipe


@dataclass
class Calls:
    """A server's cost per invocation in each round, and its memory afterwards."""

    cpu_us: list[float] = field(default_factory=list)
    """CPU time for a call."""
    wall_us: list[float] = field(default_factory=list)
    memory_mib: float = 0.0
    """Proportional set size."""


def measure_calls(
    sides: Mapping[str, Start], connections: int, rounds: int = ROUNDS, request: bytes = EVENT
) -> dict[str, Calls]:
    """Invoke every server with this many concurrent connections."""
    results = {name: Calls() for name in sides}
    with contextlib.ExitStack() as stack:
        running = {name: stack.enter_context(serving(start)) for name, start in sides.items()}
        for number in range(-WARM_UPS, rounds):
            for name, (process, port) in running.items():
                # Reconnect, because some servers close idle connections. The first, untimed batch absorbs the
                # cost.
                with contextlib.closing(connect(port, connections, request)) as client:
                    client.call(REQUESTS)
                    before, began = cpu_us(process.pid), time.perf_counter()
                    client.call(REQUESTS)
                    wall = time.perf_counter() - began
                    cpu = cpu_us(process.pid) - before
                if number >= 0:
                    results[name].wall_us.append(wall * 1e6 / REQUESTS)
                    results[name].cpu_us.append(cpu / REQUESTS)
        for name, (process, _) in running.items():
            results[name].memory_mib = _memory_mib(process.pid)
    return results


def ratio(samples: Sequence[float], others: Sequence[float]) -> float:
    """Return the median of the per-round ratios. Samples of one round share the same load."""
    return statistics.median(value / other for value, other in zip(samples, others, strict=True))


def cpu_us(pid: int) -> float:
    """CPU time so far of a process and its children, threads that have ended included."""
    return sum(time.clock_gettime_ns(~member << 3 | _CPU_CLOCK) for member in _process_tree(pid)) / 1000


def _process_tree(pid: int) -> list[int]:
    """Return a process and its descendants. psutil would scan every process on the machine."""
    pids = [pid]
    for thread in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):  # a thread that has ended meanwhile
            for child in thread.read_text().split():
                pids += _process_tree(int(child))
    return pids


def _memory_mib(pid: int) -> float:
    return sum(psutil.Process(member).memory_full_info().pss for member in _process_tree(pid)) / 2**20


@dataclass
class Starts:
    """A server's cost from process creation to its first response, for each start."""

    wall_ms: list[float] = field(default_factory=list)
    cpu_ms: list[float] = field(default_factory=list)

    @property
    def quiet_ms(self) -> float:
        """The median time of the starts with the least background load."""
        return statistics.median(sorted(self.wall_ms)[: int(len(self.wall_ms) * QUIET)])


def measure_starts(sides: Mapping[str, Start], count: int = STARTS) -> dict[str, Starts]:
    """Start every server `count` times."""
    results = {name: Starts() for name in sides}
    for _ in range(count):
        for name, start in sides.items():
            began = time.perf_counter()
            with serving(start) as (process, port), contextlib.closing(connect(port)) as client:
                client.call()
                results[name].wall_ms.append((time.perf_counter() - began) * 1000)
                results[name].cpu_ms.append(cpu_us(process.pid) / 1000)
    return results


@contextlib.contextmanager
def serving(start: Start) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Run a server until the block ends. Yield its process and port."""
    with reserve_port() as port:
        process = start(port)
        try:
            yield process, port
        finally:
            for pid in reversed(_process_tree(process.pid)):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            process.wait()


def connect(port: int, connections: int = 1, request: bytes = EVENT) -> Client:
    """Connect to a server as soon as it listens."""
    deadline = time.monotonic() + 20
    while True:
        try:
            return Client(port, connections, request)
        except ConnectionRefusedError:
            assert time.monotonic() < deadline, "the server does not listen"
            time.sleep(0.0005)
