"""Reads a build's log: from the pod while the build runs, later from the archive.

Each call reads one piece, so a slow client needs no more memory than a fast one.
"""

import asyncio
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field
from typing import Final, Generic, NamedTuple, Protocol, TypeVar

from automation.builds.archive import Archive, Entry
from automation.errors import DependencyUnavailable, PlatformError, Saturated
from automation.ports import ByteStream, LiveLogs
from monitor.build_log import MASK, clean
from state_storage.system import REAL, System

# Splits a build's log into numbered lines, and masks secrets.
#
# The number and text of a line are equal in the live log and in the archive, so a client can resume after any
# line. There is one exception: the kubelet rotates logs at 10 MiB, and the numbers of a running build then
# start again.

MAX_LINE_BYTES: Final = 16 * 1024
"""Most bytes in a line; longer lines are split."""

MAX_KEY_LINES: Final = 256
"""Lines that are masked after the start of a private key that never ends. An 8192-bit RSA key has 100."""

_BREAK: Final = re.compile(rb"\r\n|\r|\n")
_OPENS: Final = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----")
_CLOSES: Final = re.compile(r"-----END [A-Z ]*PRIVATE KEY-----")
_OMITTED: Final = re.compile(r"\[(\d{1,12}) earlier lines are left out\]")


class Line(NamedTuple):
    """One line of a log."""

    number: int
    """Number of the line, from 1."""
    text: str
    """Text without line break and control characters, with secrets masked."""


@dataclass
class Lines:
    """Splits a stream of bytes into lines."""

    _rest: bytes = b""
    _count: int = 0
    _key_lines_left: int = 0

    @property
    def is_in_key(self) -> bool:
        """Whether the next line continues a private key."""
        return self._key_lines_left > 0

    def feed(self, piece: bytes) -> Iterator[Line]:
        """Add bytes, and yield the lines that are complete."""
        data = self._rest + piece
        # The next piece may begin with the line feed that belongs to this carriage return.
        held = data[-1:] if data.endswith(b"\r") else b""
        *whole, rest = _BREAK.split(data[: len(data) - len(held)])
        if len(rest) > MAX_LINE_BYTES:
            cut = (len(rest) - 1) // MAX_LINE_BYTES * MAX_LINE_BYTES
            whole, rest = [*whole, rest[:cut]], rest[cut:]
        self._rest = rest + held
        for raw in whole:
            yield from self._lines(raw)

    def end(self) -> Iterator[Line]:
        """Yield the last line if it has no line break."""
        rest, self._rest = self._rest.rstrip(b"\r"), b""
        if rest:
            yield from self._lines(rest)

    def _lines(self, raw: bytes) -> Iterator[Line]:
        for start in range(0, max(1, len(raw)), MAX_LINE_BYTES):
            text = self._cleaned(raw[start : start + MAX_LINE_BYTES].decode("utf-8", "replace"))
            omitted = _OMITTED.fullmatch(text) if self._count == 0 else None
            self._count = int(omitted[1]) if omitted else self._count + 1
            yield Line(self._count, text)

    def _cleaned(self, text: str) -> str:
        """Return a line with secrets masked, also within a private key of several lines."""
        if self.is_in_key:
            self._key_lines_left = 0 if _CLOSES.search(text) else self._key_lines_left - 1
            return MASK
        if _OPENS.search(_CLOSES.split(text)[-1]):
            self._key_lines_left = MAX_KEY_LINES
        return clean(text)


PAUSE_SECONDS: Final = 0.5
"""Pause between two checks for a container that has not started, or an end that is not recorded."""
LOOKS: Final = 10
"""Number of such checks for each question why the build has no pod on a node."""
OUTCOME_SECONDS: Final = 150.0
"""Longest wait for the recorded end after the container's; a lost report is replaced within that time."""
MAX_FAILURES: Final = 5
"""Failures in a row after which reading ends with an error; the client may resume after its last line."""
MAX_FOLLOWERS: Final = 16
"""Most logs read in parallel, each in a thread that is mostly idle."""
_T = TypeVar("_T")
_Part_co = TypeVar("_Part_co", covariant=True)


@dataclass(frozen=True)
class Piece:
    """The next part of a log."""

    lines: tuple[Line, ...] = ()
    """New lines; empty: none yet."""
    ended: Entry | None = None
    """Entry of the build at the end of the log; its status is `running` if no end was reported in time."""
    waits: str = ""
    """Why the build has no pod on a node yet; empty: it has one, or that was said before."""


class LogFollower:
    """Reads the lines after a given number. `read` and `close` may be called from different threads."""

    def __init__(
        self,
        entry: Entry,
        archive: Archive,
        live: LiveLogs,
        look: Callable[[], Entry | None],
        *,
        after: int = 0,
        system: System = REAL,
    ) -> None:
        self._entry = entry
        self._archive = archive
        self._live = live
        self._look = look
        self._last = after
        self._system = system
        self._stream: ByteStream | None = None
        self._lines = Lines()
        self._complete = False
        """Whether the present stream contains the container's whole log."""
        self._ended_at: float | None = None
        self._failures = 0
        self._closed = False
        self._looks = 0
        self._said = ""

    def read(self) -> Piece:
        """Wait for the next part and return it. Raises DependencyUnavailable."""
        try:
            return self._read()
        except PlatformError as error:
            self._let_go()
            self._failures += 1
            if self._failures >= MAX_FAILURES or self._closed:
                raise DependencyUnavailable(f"cannot read the rest of the log: {error.message}") from error
            return self._nothing()

    def close(self) -> None:
        """End a waiting `read`."""
        self._closed = True
        stream = self._stream
        if stream:
            stream.close()

    def _read(self) -> Piece:
        if self._stream is None:
            return self._open()
        data = self._stream.read()
        if data:
            self._failures = 0
            return Piece(self._new(self._lines.feed(data)))
        # An interrupted live log may end within a line, which is read again from the next stream.
        rest = self._new(self._lines.end()) if self._complete else ()
        self._let_go()
        return Piece(rest, ended=self._entry if self._entry.ended and self._complete else None)

    def _open(self) -> Piece:
        """Open the log in the archive or the pod, if it exists already."""
        before, self._entry = self._entry, self._look() or self._entry
        if self._entry.ended:
            self._complete = True
            return self._begin(self._archive.open_log(self._entry)) or Piece(ended=self._entry)
        if self._entry.image_uri != before.image_uri:
            # No image could be reused, and another pod builds one: its log follows.
            self._complete, self._last, self._ended_at = False, 0, None
        if self._complete:
            return self._await_outcome()
        live = self._live.open(self._entry.job_name, follow=True)
        if live is None:
            return self._waiting()
        self._complete = live.ended
        return self._begin(live.stream) or Piece()

    def _begin(self, stream: ByteStream | None) -> Piece | None:
        if stream is None:
            return None
        self._stream, self._lines = stream, Lines()
        if self._closed:
            stream.close()
        return Piece()

    def _waiting(self) -> Piece:
        """Say why the build does not start, once for each reason: a new node takes minutes."""
        self._looks += 1
        if self._looks % LOOKS == LOOKS // 2:
            why = self._live.obstacle(self._entry.job_name)
            if why and why != self._said:
                self._said = why
                return Piece(waits=why)
        return self._nothing()

    def _await_outcome(self) -> Piece:
        now = self._system.monotonic()
        self._ended_at = self._ended_at or now
        if now - self._ended_at > OUTCOME_SECONDS:
            return Piece(ended=self._entry)
        return self._nothing()

    def _nothing(self) -> Piece:
        self._system.sleep(PAUSE_SECONDS)
        return Piece()

    def _let_go(self) -> None:
        stream, self._stream = self._stream, None
        if stream:
            stream.close()

    def _new(self, lines: Iterable[Line]) -> tuple[Line, ...]:
        """Return the lines that the client does not have yet."""
        new = tuple(line for line in lines if line.number > self._last)
        self._last = new[-1].number if new else self._last
        return new


class Reading(Protocol[_Part_co]):
    """Reads a log for one client. `read` and `close` may be called from different threads."""

    def read(self) -> _Part_co:
        """Wait for the next part and return it. Raises DependencyUnavailable."""

    def close(self) -> None:
        """End a waiting `read`."""


class Log(Generic[_T]):
    """An open log. For one event loop; the caller must call `close`."""

    def __init__(self, following: Reading[_T], pool: Executor, release: Callable[[], None]) -> None:
        self._following = following
        self._pool = pool
        self._release = release
        self._next: Future[_T] | None = None

    async def read(self, patience_seconds: float) -> _T | None:
        """Return the next part; None if none arrives within the time. Raises DependencyUnavailable."""
        self._next = self._next or self._pool.submit(self._following.read)
        waiting = asyncio.wrap_future(self._next)
        done, _ = await asyncio.wait((waiting,), timeout=patience_seconds)
        if not done:
            return None
        self._next = None
        return waiting.result()

    def close(self) -> None:
        """Stop reading. The log counts towards the limit until its thread has ended."""
        self._following.close()
        if self._next is None or self._next.cancel():
            self._release()
        else:
            loop = asyncio.get_running_loop()
            self._next.add_done_callback(lambda _: loop.call_soon_threadsafe(self._release))


class OpenLogs:
    """The logs that are being read, each in a thread. For one event loop."""

    def __init__(self, most: int = MAX_FOLLOWERS, system: System = REAL) -> None:
        self._most = most
        self._threads = system.executor(most, "follower")
        self._open: set[Reading[object]] = set()

    def open(self, reading: Reading[_T]) -> Log[_T]:
        """Return a log that the caller closes. Raises Saturated."""
        if len(self._open) >= self._most:
            raise Saturated(f"{self._most} log streams are open, which is the limit; retry later")
        self._open.add(reading)
        return Log(reading, self._threads, lambda: self._open.discard(reading))

    def close(self) -> None:
        """Close all logs."""
        for reading in tuple(self._open):
            reading.close()
        self._threads.shutdown(wait=False, cancel_futures=True)


# How much of a build's log is kept after the build: its last lines.

MAX_LOG_BYTES: Final = 2 * 1024 * 1024
"""Most bytes stored of a log; of a longer one, the end."""
LOG_SECONDS: Final = 15.0
"""Longest time that copying a log may delay the function's events."""


@dataclass
class Tail:
    """The last lines of a log, up to a number of bytes."""

    limit: int = MAX_LOG_BYTES
    _kept: deque[Line] = field(default_factory=deque)
    _bytes: int = 0

    def add(self, lines: Iterable[Line]) -> None:
        """Add lines, and drop the oldest beyond the limit."""
        for line in lines:
            self._kept.append(line)
            self._bytes += _size(line)
        while self._bytes > self.limit and len(self._kept) > 1:
            self._bytes -= _size(self._kept.popleft())

    def body(self) -> bytes:
        """Return the lines as UTF-8, after a line with the number of omitted ones, if any."""
        first = self._kept[0].number if self._kept else 1
        note = f"[{first - 1} earlier lines are left out]\n" if first > 1 else ""
        return f"{note}{self.text()}".encode()

    def text(self) -> str:
        """Return the lines without that note."""
        return "".join(f"{line.text}\n" for line in self._kept)


def _size(line: Line) -> int:
    return len(line.text.encode()) + 1


def read_tail(stream: ByteStream, limit: int, *, seconds: float, system: System = REAL) -> Tail:
    """Read a log for at most `seconds`, close it, and return its last `limit` bytes.

    Raises DependencyUnavailable.
    """
    lines, tail = Lines(), Tail(limit=limit)
    deadline = system.monotonic() + seconds
    try:
        while (piece := stream.read()) and system.monotonic() < deadline:
            tail.add(lines.feed(piece))
    finally:
        stream.close()
    tail.add(lines.end())
    return tail
