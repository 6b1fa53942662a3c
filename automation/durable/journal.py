"""Journals of durable runs, in the bucket of the function stacks.

    durable/journals/{run}/{number}             an entry; the first writer wins
    durable/journals/{run}/snapshot             the state up to some entry, so readers can skip those
    durable/due/{hour}/{time}.{run}.{replica}   empty: when a replica processes the run, see `Timer`
    durable/replicas/{replica}                  the time of a replica's last heartbeat

A writer has always read all earlier entries, because the storage rejects a second entry with the same
number. Any replica may therefore resume any run, and no run depends on a particular replica.

A durable run is a journal: a sequence of numbered objects. Each is created once, because the storage rejects
a second write. `automation/durable/run_state.py` folds them into a state, without I/O. The replica that
appends the entry "called" invokes the function. If its heartbeats stop, another replica appends the next
entry. Any replica can therefore resume any run, and a waiting run is only a key with its due time.

Before its handler starts, the function asks any replica whether the invocation is still current. That is read
from the journal, never from a cache. If the invocation is late, the entry "confirmed" renews its lease.

An invocation that lasts over 5 seconds gets the entry "detached". Its function then sends heartbeats and its
result to any replica (`runtimes/*/wrapper/durable_calls`), so it is never run twice concurrently, whatever
happens to its replica. For functions with an older wrapper, a replica appends that entry when it shuts down.
Their runs resume when the invocation's timeout expires.
"""

import json
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from itertools import islice
from typing import Any, Final, NamedTuple, Protocol

from automation.durable.journal_entries import Entry
from automation.durable.operations import RequestRejected
from automation.durable.run_state import Execution
from automation.errors import DependencyUnavailable
from components.naming import DURABLE_RUNS, HEARTBEATS
from kn_common.system import REAL, System

JOURNALS: Final = DURABLE_RUNS + "journals/"
DUE: Final = DURABLE_RUNS + "due/"
REPLICAS: Final = HEARTBEATS
_SNAPSHOT: Final = "snapshot"
_DIGITS: Final = 8
_THREADS: Final = 16
_LARGE_READ_BYTES: Final = 4 * 2**20
_MAX_WRITE_ATTEMPTS: Final = 5
"""S3 may reject an entry because of a concurrent write that then fails (409)."""
_ENTRIES_BEFORE_SNAPSHOT: Final = 100
"""Number of entries that are read before checking for a newer snapshot."""
_HOUR: Final = 3600
_JSON: Final = "application/json"


class JournalStore(Protocol):
    """The part of `ObjectStore` that journals need. `kn-lambda dev` implements it in memory."""

    def create(self, key: str, body: bytes) -> bool:
        """Store a new object. Return False if an object with this key already exists."""

    def put(self, key: str, body: bytes, content_type: str) -> None:
        """Store an object, replacing any existing one."""

    def get(self, key: str) -> bytes | None:
        """Return an object, or None if it does not exist."""

    def delete(self, key: str) -> None:
        """Delete an object. A missing object is not an error."""

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        """Yield the keys with a prefix that come after the key `after`, in ascending order."""

    def close(self) -> None:
        """Release connections."""


class Timer(NamedTuple):
    """When a replica must process a run. Any replica may do so if the owner is unset or has exited."""

    at_ms: int
    """Milliseconds since 1970."""
    run: str
    by: str = ""

    @property
    def at(self) -> float:
        """Seconds since 1970."""
        return self.at_ms / 1000

    @property
    def key(self) -> str:
        """The storage key."""
        return f"{_hour_folder(self.at)}{self.at_ms:013d}.{self.run}.{self.by}"

    @classmethod
    def from_key(cls, key: str) -> "Timer":
        """Parse a storage key."""
        at, run, by = key.rpartition("/")[2].split(".")
        return cls(int(at), run, by)


class Journal:
    """Reads and writes journals. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: JournalStore, system: System = REAL) -> None:
        self._objects = objects
        self._threads = system.executor(_THREADS, "journals")
        self._large_read = system.lock()

    def append(self, run: str, number: int, entry: Entry) -> bool:
        """Append an entry. Return False if another entry already has this number."""
        key, body = _key(run, number), entry.dumps()
        for _ in range(_MAX_WRITE_ATTEMPTS):
            if self._objects.create(key, body):
                return True
            if (existing := self._objects.get(key)) is not None:
                return existing == body  # equal if the first response was lost and the request was retried
        raise DependencyUnavailable(f"storage rejected the write of {key}, but the object does not exist")

    def has(self, run: str) -> bool:
        """Return whether the run exists."""
        return self._objects.get(_key(run, 0)) is not None

    def read(self, run: str) -> Execution | None:
        """Return a run, or None if it does not exist."""
        first = self._objects.get(_key(run, 0))
        if first is None:
            return None
        first_entry = Entry.loads(first)
        return self.refresh(self._load_snapshot(run, first_entry) or Execution(run, first_entry))

    def refresh(self, execution: Execution) -> Execution:
        """Apply the entries that other replicas have appended, and return the run.

        The result is a new object if it was restored from a snapshot. If the storage fails midway, the run
        has the entries read so far, and the next call continues after them.
        """
        entries_before, entries = execution.entries, self._read_entries(execution.id, execution.entries)
        self._apply(execution, islice(entries, _ENTRIES_BEFORE_SNAPSHOT))
        if execution.entries == entries_before + _ENTRIES_BEFORE_SNAPSHOT:
            from_snapshot = self._load_snapshot(execution.id, execution.begun)
            if from_snapshot and from_snapshot.entries > execution.entries:
                return self.refresh(from_snapshot)
            self._apply(execution, entries)
        return execution

    def history(self, run: str) -> list[dict[str, Any]]:
        """Return the events of a run in the format of AWS's GetDurableExecutionHistory."""
        events: list[dict[str, Any]] = []
        if first := self._objects.get(_key(run, 0)):
            self._apply(Execution(run, Entry.loads(first), events), self._read_entries(run, 1))
        return events

    def put_snapshot(self, execution: Execution) -> None:
        """Store a snapshot of a run's current state."""
        body = json.dumps({"secret": execution.secret, **execution.snapshot()}).encode()
        self._objects.put(f"{JOURNALS}{execution.id}/{_SNAPSHOT}", body, _JSON)

    def delete(self, run: str) -> None:
        """Delete a run that has a final snapshot. Concurrent readers see it as finished or missing."""
        keys = list(self._objects.keys(locate_journal(run)))
        list(self._threads.map(self._objects.delete, keys[1:-1]))
        for key in (*keys[:1], *keys[1:][-1:]):
            self._objects.delete(key)

    def delete_remains(self, run: str) -> None:
        """Delete objects left by an interrupted `delete`, unless a new run with this ID has started."""
        keys = list(self._objects.keys(locate_journal(run)))
        if _key(run, 0) not in keys:
            list(self._threads.map(self._objects.delete, keys))

    def due_timers(self, before: float, since: float = 0.0) -> Iterator[Timer]:
        """Yield the timers that are due before a time, oldest first.

        Without `since`, the listing also scans deleted keys, which a versioned bucket retains for some time.
        """
        for timer in map(Timer.from_key, self._objects.keys(DUE, _hour_folder(since) if since else "")):
            if timer.at > before:
                return
            yield timer

    def has_timer(self, timer: Timer) -> bool:
        """Return whether a timer is still pending."""
        return self._objects.get(timer.key) is not None

    def put_timer(self, timer: Timer) -> None:
        """Schedule a run for processing."""
        self._objects.put(timer.key, b"", _JSON)

    def delete_timer(self, timer: Timer) -> None:
        """Delete a timer that was processed."""
        self._objects.delete(timer.key)

    def put_heartbeat(self, replica: str, at: float) -> None:
        """Write a replica's heartbeat."""
        self._objects.put(REPLICAS + replica, str(at).encode(), _JSON)

    def last_heartbeat(self, replica: str) -> float:
        """Return the time of a replica's last heartbeat, or 0 if it has none."""
        return float(self._objects.get(REPLICAS + replica) or 0.0)

    def delete_heartbeat(self, replica: str) -> None:
        """Delete the heartbeat of a replica that has exited."""
        self._objects.delete(REPLICAS + replica)

    def close(self) -> None:
        """Release connections and threads."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        self._objects.close()

    def _load_snapshot(self, run: str, first_entry: Entry) -> Execution | None:
        """Restore a run from its snapshot. Return None if the snapshot is missing or incompatible."""
        body = self._objects.get(f"{JOURNALS}{run}/{_SNAPSHOT}")
        data = json.loads(body) if body else {}
        if data.get("secret") != first_entry.data["secret"]:  # it belongs to a deleted run with the same name
            return None
        try:
            return Execution.restore(run, first_entry, data)
        except (KeyError, TypeError):
            return None

    def _read_entries(self, run: str, number: int) -> Iterator[Entry]:
        """Yield a run's entries starting at `number`, reading in exponentially growing batches."""
        count = 1
        while True:
            keys = [_key(run, index) for index in range(number, number + count)]
            for body in (self._threads.map if count > 1 else map)(self._objects.get, keys):
                if body is None:
                    return
                yield Entry.loads(body)
            number, count = number + count, min(2 * count, 2 * _THREADS)

    def _apply(self, execution: Execution, entries: Iterable[Entry]) -> None:
        """Apply journal entries. An entry that was rejected originally is rejected again.

        Large runs are read in turn, because many can be due at once, and most of them will then wait.
        """
        large_size = execution.size + _LARGE_READ_BYTES
        with ExitStack() as turn:
            for entry in entries:
                was_small = execution.size <= large_size
                with suppress(RequestRejected):
                    execution.apply(entry)
                if was_small and execution.size > large_size:
                    turn.enter_context(self._large_read)
                    large_size = -1


def locate_journal(run: str) -> str:
    """Return the folder of a run's journal."""
    return f"{JOURNALS}{run}/"


def _key(run: str, number: int) -> str:
    return f"{JOURNALS}{run}/{number:0{_DIGITS}d}"


def _hour_folder(at: float) -> str:
    """Return the folder of the timers in the hour that contains `at`."""
    return f"{DUE}{int(at // _HOUR):07d}/"
