"""Servers that take turns within one run, so that what else the machine does falls on all of them.

What counts is the CPU time of a server and its child processes, of which other work takes nothing.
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

from emulator.ports import free_port

ROUNDS = 120
REQUESTS = 160
"""Requests of one round: short, so that some rounds meet nothing else that the machine does."""
WARM_UPS = 20
QUIET = 0.1
"""Share of the starts that count: the quickest ones."""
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
"""Linux numbers the clock of a process's CPU time by its inverted id, and the kind in three bits."""

Start = Callable[[int], subprocess.Popen[str]]
"""Starts a server on a port."""


class Client:
    """Some connections, a call on each at one time; no library, so that what is measured is the server."""

    def __init__(self, port: int, connections: int = 1, request: bytes = EVENT) -> None:
        self._request = request
        self._sockets = [
            socket.create_connection(("127.0.0.1", port), timeout=20) for _ in range(connections)
        ]
        for each in self._sockets:
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def call(self, count: int = 1) -> None:
        """Ask on every connection, read the whole answers; again, until at least `count` calls."""
        for _ in range(-(-count // len(self._sockets))):
            for each in self._sockets:
                each.sendall(self._request)
            for each in self._sockets:
                _read_answer(each)

    def close(self) -> None:
        """Close the connections."""
        for each in self._sockets:
            each.close()


def _read_answer(connection: socket.socket) -> None:
    answer = connection.recv(65536)
    while not _is_whole(answer):
        piece = connection.recv(65536)
        if not piece:
            raise ConnectionResetError(f"the answer ended early: {answer!r}")
        answer += piece
    assert answer.startswith(b"HTTP/1.1 200"), answer


def _is_whole(answer: bytes) -> bool:
    head, end, body = answer.partition(b"\r\n\r\n")
    if not end:
        return False
    _, _, rest = head.lower().partition(b"content-length:")
    return len(body) >= int(rest.split(b"\r\n")[0])


@contextlib.contextmanager
def one_core() -> Iterator[None]:
    """Keep this process and those that it starts on one core.

    Waking a process on another core costs as much as a call, and where the scheduler puts whom is chance.
    """
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


@contextlib.contextmanager
def reader_of_logs() -> Iterator[IO[bytes]]:
    """A pipe that is read by another process, as a container's output is."""
    reader = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    assert reader.stdin is not None
    with reader, reader.stdin as pipe:
        yield pipe


@dataclass
class Calls:
    """What a server took for calls, by round, and holds after them."""

    cpu_us: list[float] = field(default_factory=list)
    """CPU time for a call."""
    wall_us: list[float] = field(default_factory=list)
    memory_mib: float = 0.0
    """What is its own, and its share of what others use as well."""


def calls(
    sides: Mapping[str, Start], connections: int, rounds: int = ROUNDS, request: bytes = EVENT
) -> dict[str, Calls]:
    """Call every server, with so many calls at one time."""
    found = {name: Calls() for name in sides}
    with contextlib.ExitStack() as stack:
        running = {name: stack.enter_context(serving(start)) for name, start in sides.items()}
        for number in range(-WARM_UPS, rounds):
            for name, (process, port) in running.items():
                # New connections: some servers close idle ones. What those cost falls on the calls before.
                with contextlib.closing(connected(port, connections, request)) as client:
                    client.call(REQUESTS)
                    before, began = cpu_us(process.pid), time.perf_counter()
                    client.call(REQUESTS)
                    wall = time.perf_counter() - began
                    cpu = cpu_us(process.pid) - before
                if number >= 0:
                    found[name].wall_us.append(wall * 1e6 / REQUESTS)
                    found[name].cpu_us.append(cpu / REQUESTS)
        for name, (process, _) in running.items():
            found[name].memory_mib = _memory_mib(process.pid)
    return found


def ratio(mine: Sequence[float], others: Sequence[float]) -> float:
    """The median of the rounds' ratios: the sides of one round met the same machine."""
    return statistics.median(one / other for one, other in zip(mine, others, strict=True))


def cpu_us(pid: int) -> float:
    """CPU time so far of a process and its children, threads that have ended included."""
    return sum(time.clock_gettime_ns(~each << 3 | _CPU_CLOCK) for each in _family(pid)) / 1000


def _family(pid: int) -> list[int]:
    """Return a process and all below it; psutil would look at every process of the machine."""
    found = [pid]
    for thread in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):  # a thread that has ended meanwhile
            for child in thread.read_text().split():
                found += _family(int(child))
    return found


def _memory_mib(pid: int) -> float:
    return sum(psutil.Process(each).memory_full_info().pss for each in _family(pid)) / 2**20


@dataclass
class Starts:
    """What a server took from its process's creation to its first answer, by start."""

    wall_ms: list[float] = field(default_factory=list)
    cpu_ms: list[float] = field(default_factory=list)

    @property
    def quiet_ms(self) -> float:
        """The time of the starts that met little else."""
        return statistics.median(sorted(self.wall_ms)[: int(len(self.wall_ms) * QUIET)])


def starts(sides: Mapping[str, Start], count: int = STARTS) -> dict[str, Starts]:
    """Start every server again and again."""
    found = {name: Starts() for name in sides}
    for _ in range(count):
        for name, start in sides.items():
            began = time.perf_counter()
            with serving(start) as (process, port), contextlib.closing(connected(port)) as client:
                client.call()
                found[name].wall_ms.append((time.perf_counter() - began) * 1000)
                found[name].cpu_ms.append(cpu_us(process.pid) / 1000)
    return found


@contextlib.contextmanager
def serving(start: Start) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Run a server until the block ends; gives its process and its port."""
    port = free_port(0)
    process = start(port)
    try:
        yield process, port
    finally:
        for each in reversed(_family(process.pid)):
            with contextlib.suppress(ProcessLookupError):
                os.kill(each, signal.SIGKILL)
        process.wait()


def connected(port: int, connections: int = 1, request: bytes = EVENT) -> Client:
    """Connect to a server as soon as it listens."""
    deadline = time.monotonic() + 20
    while True:
        try:
            return Client(port, connections, request)
        except ConnectionRefusedError:
            assert time.monotonic() < deadline, "the server does not listen"
            time.sleep(0.0005)
