"""Isolates events that were running when a previous process of this instance crashed.

An event can kill its process, for example by exhausting memory or calling `os._exit`. All concurrent
invocations die with it. The Broker redelivers them at the same time as that event, so they would fail in
every attempt and be dead-lettered with it.

To prevent this, each running handler records a digest of its event in a slot of a file. The file is in the
temporary folder, which outlives the container. A new process treats the digests that it finds there as
suspects. Each crash lowers a suspect's priority, so harmless events are processed first.
"""

import contextlib
import mmap
import os
import threading
import time
from binascii import crc32
from collections.abc import Iterator

from .events import Envelope

FILE = ".knative-lambda-calls"
SLOTS = 512
"""The number of 4-byte slots. Further concurrent invocations are not tracked."""
SUSPECT_SECONDS = 600
"""How long an event stays a suspect, unless its handler completes."""
DELAY_PER_CRASH_SECONDS = 0.3
"""A suspect's delay per crash, so that events that arrive with it run first."""
DRAIN_SECONDS = 5.0
"""How long a suspect waits for running invocations to finish."""
FLUSH_SECONDS = 0.1
"""How long a suspect then waits for the responses of those invocations to be sent."""


class Suspects:
    """Tracks the events that may crash the process, and the slots of running invocations."""

    def __init__(self) -> None:
        self.slots_by_digest: dict[int, list[int]] = {}
        """The slots in which each suspect was found, one per crash."""
        self._slots = _map_slots()
        self._free = []
        for slot, digest in enumerate(self._slots.tolist()):
            if digest:
                self.slots_by_digest.setdefault(digest, []).append(slot)
            else:
                self._free.append(slot)
        self._expires_at = time.monotonic() + SUSPECT_SECONDS
        self._changed = threading.Condition()
        self._running = 0
        self._waiting = 0
        """Number of waiting invocations that are not suspects."""
        self._queue: list[int] = []
        """The crash count of each waiting suspect."""
        self._is_isolating = False
        """Whether a suspect is running or is about to run."""

    def crash_count(self, event: Envelope) -> int:
        """Return how many processes crashed while handling the event."""
        return len(self.slots_by_digest.get(_digest(event), ()))

    def begin(self, event: Envelope) -> int:
        """Record that a handler is running. Return its slot, or -1 if none is free."""
        try:
            slot = self._free.pop()
        except IndexError:
            return -1
        self._slots[slot] = _digest(event)
        return slot

    def clear(self, slot: int) -> None:
        """Record that an invocation can no longer cause a crash."""
        if slot >= 0:
            self._slots[slot] = 0

    def end(self, slot: int) -> None:
        """Free the slot of a finished invocation."""
        if slot >= 0:
            self._slots[slot] = 0
            self._free.append(slot)

    @contextlib.contextmanager
    def isolate(self, event: Envelope, seconds: float) -> Iterator[None]:
        """Run a suspect alone, and other events only while no suspect runs. Waits up to `seconds`."""
        if time.monotonic() > self._expires_at:
            for suspect in list(self.slots_by_digest):
                self._clear_suspect(suspect)
        digest, crashes = _digest(event), self.crash_count(event)
        time.sleep(min(crashes * DELAY_PER_CRASH_SECONDS, seconds))
        with self._changed:
            if crashes:
                self._wait_for_isolation(crashes, seconds)
            else:
                self._waiting += 1
                self._changed.wait_for(lambda: not self._is_isolating, seconds)
                self._waiting -= 1
            self._running += 1
        if crashes:
            time.sleep(FLUSH_SECONDS)
        try:
            yield
        finally:
            with self._changed:
                self._running -= 1
                if crashes:
                    self._is_isolating = False
                    self._clear_suspect(digest)
                self._changed.notify_all()

    def _wait_for_isolation(self, crashes: int, seconds: float) -> None:
        self._queue.append(crashes)
        self._changed.wait_for(
            lambda: not self._is_isolating and not self._waiting and crashes == min(self._queue), seconds
        )
        self._queue.remove(crashes)
        self._is_isolating = True
        self._changed.wait_for(lambda: not self._running, DRAIN_SECONDS)

    def _clear_suspect(self, digest: int) -> None:
        for slot in self.slots_by_digest.pop(digest, ()):
            self.end(slot)


def _digest(event: Envelope) -> int:
    try:
        return crc32((event.source + event.id).encode())
    except UnicodeEncodeError:  # A lone surrogate, which JSON allows.
        return 0


def _map_slots() -> memoryview:
    """Memory-map the file's slots. There are none if it is read-only or locked by another process."""
    path = os.path.join(os.environ.get("TMPDIR") or "/tmp", FILE)  # noqa: S108 - where Python has it, too
    try:
        file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            os.lockf(file, os.F_TLOCK, 0)
            if os.fstat(file).st_size != SLOTS * 4:
                # Writing to a mapped page without disk space would kill the process.
                os.pwrite(file, bytes(SLOTS * 4), 0)
            return memoryview(mmap.mmap(file, SLOTS * 4)).cast("I")
        except OSError:
            os.close(file)
            raise
    except OSError:
        return memoryview(b"")
