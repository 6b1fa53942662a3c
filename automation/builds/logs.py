"""Reads a build's log from the pod while the build runs, and from the archive afterwards.

Each call reads one chunk, so a slow client needs no more memory than a fast one.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field
from typing import Final, Generic, Protocol, TypeVar

from automation.builds.archive import Archive
from automation.builds.entries import Entry
from automation.builds.log_lines import Line, LineSplitter
from automation.concurrency.threads import FairSemaphore
from automation.errors import DependencyUnavailable, PlatformError
from automation.ports import ByteStream, LiveLogs
from kn_common.system import REAL, System

POLL_SECONDS: Final = 0.5
"""Polling interval while waiting for the container to start or for the result to be recorded."""
POLLS_PER_DIAGNOSIS: Final = 10
"""Number of polls between two checks of why the build's pod is not scheduled."""
OUTCOME_TIMEOUT_SECONDS: Final = 150.0
"""Time to wait for the recorded result after the container exits.

A lost report is replaced within this time.
"""
MAX_FAILURES: Final = 5
"""Consecutive failures after which reading fails. The client may resume after its last line."""
MAX_FOLLOWERS: Final = 16
"""Maximum number of logs that are read in parallel, each in a mostly idle thread."""
_T = TypeVar("_T")
_Chunk_co = TypeVar("_Chunk_co", covariant=True)


@dataclass(frozen=True)
class LogChunk:
    """The next part of a log."""

    lines: tuple[Line, ...] = ()
    """New lines. Empty if there are none yet."""
    ended: Entry | None = None
    """The build's entry, set at the end of the log.

    Its status is `running` if no result was reported in time.
    """
    waits: str = ""
    """Why the build's pod is not scheduled yet. Empty if it is, or if that was already reported."""


class LogFollower:
    """Reads the lines after a given number. `read` and `close` may be called from different threads."""

    def __init__(
        self,
        entry: Entry,
        archive: Archive,
        live: LiveLogs,
        reload_entry: Callable[[], Entry | None],
        *,
        after: int = 0,
        system: System = REAL,
    ) -> None:
        self._entry = entry
        self._is_entry_stale = False
        self._archive = archive
        self._live = live
        self._reload_entry = reload_entry
        self._last_line = after
        self._system = system
        self._stream: ByteStream | None = None
        self._lines = LineSplitter()
        self._complete = False
        """Whether the current stream contains the container's whole log."""
        self._ended_at: float | None = None
        self._failures = 0
        self._closed = False
        self._polls = 0
        self._last_reason = ""

    def read(self) -> LogChunk:
        """Wait for the next chunk and return it. Raises DependencyUnavailable."""
        try:
            return self._read()
        except PlatformError as error:
            self._close_stream()
            self._failures += 1
            if self._failures >= MAX_FAILURES or self._closed:
                raise DependencyUnavailable(f"cannot read the rest of the log: {error.message}") from error
            return self._sleep()

    def close(self) -> None:
        """Interrupt a blocked `read`."""
        self._closed = True
        stream = self._stream
        if stream:
            stream.close()

    def _read(self) -> LogChunk:
        if self._stream is None:
            return self._open()
        data = self._stream.read()
        if data:
            self._failures = 0
            return LogChunk(self._take_unseen(self._lines.feed(data)))
        # An interrupted live log may end within a line, which is read again from the next stream.
        rest = self._take_unseen(self._lines.end()) if self._complete else ()
        self._close_stream()
        return LogChunk(rest, ended=self._entry if self._entry.ended and self._complete else None)

    def _open(self) -> LogChunk:
        """Open the log in the archive or the pod, if it exists already."""
        previous, is_stale, self._is_entry_stale = self._entry, self._is_entry_stale, True
        if is_stale:
            self._entry = self._reload_entry() or previous
        if self._entry.ended:
            self._complete = True
            return self._start_stream(self._archive.open_log(self._entry)) or LogChunk(ended=self._entry)
        if self._entry.image_uri != previous.image_uri:
            # No image could be reused, so another pod builds one. Continue with that pod's log.
            self._complete, self._last_line, self._ended_at = False, 0, None
        if self._complete:
            return self._await_outcome()
        live = self._live.open(self._entry.job_name, follow=True)
        if live is None:
            return self._wait_for_pod()
        self._complete = live.ended
        return self._start_stream(live.stream) or LogChunk()

    def _start_stream(self, stream: ByteStream | None) -> LogChunk | None:
        if stream is None:
            return None
        self._stream, self._lines = stream, LineSplitter()
        if self._closed:
            stream.close()
        return LogChunk()

    def _wait_for_pod(self) -> LogChunk:
        """Report once per reason why the build has not started. A new node takes minutes."""
        self._polls += 1
        if self._polls % POLLS_PER_DIAGNOSIS == POLLS_PER_DIAGNOSIS // 2:
            reason = self._live.pending_reason(self._entry.job_name)
            if reason and reason != self._last_reason:
                self._last_reason = reason
                return LogChunk(waits=reason)
        return self._sleep()

    def _await_outcome(self) -> LogChunk:
        now = self._system.monotonic()
        self._ended_at = self._ended_at or now
        if now - self._ended_at > OUTCOME_TIMEOUT_SECONDS:
            return LogChunk(ended=self._entry)
        return self._sleep()

    def _sleep(self) -> LogChunk:
        self._system.sleep(POLL_SECONDS)
        return LogChunk()

    def _close_stream(self) -> None:
        stream, self._stream = self._stream, None
        if stream:
            stream.close()

    def _take_unseen(self, lines: Iterable[Line]) -> tuple[Line, ...]:
        """Return the lines that the client does not have yet."""
        unseen = tuple(line for line in lines if line.number > self._last_line)
        self._last_line = unseen[-1].number if unseen else self._last_line
        return unseen


class LogReader(Protocol[_Chunk_co]):
    """Reads a log for one client. `read` and `close` may be called from different threads."""

    def read(self) -> _Chunk_co:
        """Wait for the next chunk and return it. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Interrupt a blocked `read`."""


class Log(Generic[_T]):
    """An open log. Use it from one event loop only. The caller must call `close`."""

    def __init__(self, reader: LogReader[_T], pool: Executor, release: Callable[[], None]) -> None:
        self._reader = reader
        self._pool = pool
        self._release = release
        self._next: Future[_T] | None = None

    async def read(self, patience_seconds: float) -> _T | None:
        """Return the next chunk, or None on timeout. Raises DependencyUnavailable."""
        self._next = self._next or self._pool.submit(self._reader.read)
        waiting = asyncio.wrap_future(self._next)
        done, _ = await asyncio.wait((waiting,), timeout=patience_seconds)
        if not done:
            return None
        self._next = None
        return waiting.result()

    def close(self) -> None:
        """Stop reading. The log counts toward the limit until its thread has finished."""
        self._reader.close()
        if self._next is None or self._next.cancel():
            self._release()
        else:
            loop = asyncio.get_running_loop()
            self._next.add_done_callback(lambda _: loop.call_soon_threadsafe(self._release))


class OpenLogs:
    """The logs that are being read, each in its own thread. Use it from one event loop only."""

    def __init__(self, max_followers: int = MAX_FOLLOWERS, system: System = REAL) -> None:
        self._slots = FairSemaphore[None](max_followers, system)
        self._threads = system.executor(self._slots.capacity, "follower")
        self._open: dict[LogReader[object], str] = {}
        """The tenant of each reader."""

    def open(self, reader: LogReader[_T], tenant: str) -> Log[_T]:
        """Return a log that the caller closes. Raises Saturated."""
        self._slots.require(tenant, "log streams are open")
        self._open[reader] = tenant
        return Log(reader, self._threads, lambda: self._release(reader))

    def close(self) -> None:
        """Close all logs."""
        for reader in tuple(self._open):
            reader.close()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _release(self, reader: LogReader[object]) -> None:
        if reader in self._open:  # A log may be closed twice.
            self._slots.release(self._open.pop(reader))


MAX_LOG_BYTES: Final = 2 * 1024 * 1024
"""Maximum stored size of a log. A longer log is truncated at the beginning."""
LOG_SECONDS: Final = 15.0
"""Maximum time that copying a log may delay the function's events."""


@dataclass
class Tail:
    """The last lines of a log, up to a number of bytes."""

    limit: int = MAX_LOG_BYTES
    _lines: deque[Line] = field(default_factory=deque)
    _bytes: int = 0

    def add(self, lines: Iterable[Line]) -> None:
        """Add lines, and drop the oldest beyond the limit."""
        for line in lines:
            self._lines.append(line)
            self._bytes += _size(line)
        while self._bytes > self.limit and len(self._lines) > 1:
            self._bytes -= _size(self._lines.popleft())

    def body(self) -> bytes:
        """Return the lines as UTF-8, preceded by a note if earlier lines were omitted."""
        first = self._lines[0].number if self._lines else 1
        note = f"[{first - 1} earlier lines are left out]\n" if first > 1 else ""
        return f"{note}{self.text()}".encode()

    def text(self) -> str:
        """Return the lines without the note about omitted lines."""
        return "".join(f"{line.text}\n" for line in self._lines)


def _size(line: Line) -> int:
    return len(line.text.encode()) + 1


def read_tail(stream: ByteStream, limit: int, *, seconds: float, system: System = REAL) -> Tail:
    """Read a log for at most `seconds`, close it, and return its last `limit` bytes.

    Raises DependencyUnavailable.
    """
    lines, tail = LineSplitter(), Tail(limit=limit)
    deadline = system.monotonic() + seconds
    try:
        while (chunk := stream.read()) and system.monotonic() < deadline:
            tail.add(lines.feed(chunk))
    finally:
        stream.close()
    tail.add(lines.end())
    return tail
