"""Storage for durable runs: journals, timers, open runs and replica heartbeats.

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
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any, Final, NamedTuple

from automation.durable.journal_entries import Entry
from automation.durable.operations import RequestRejected
from automation.durable.run_state import Execution
from automation.errors import DependencyUnavailable, Saturated
from automation.events.model import FunctionId
from automation.listings import first_keys_per_folder, tenant_prefixes
from automation.ports import ObjectStore
from components.naming import DURABLE_RUNS
from components.settings.approval_rules import MAX_RUNS
from kn_common.state_storage.system import REAL, System, Thread

# Journals of durable runs, in the bucket of the function stacks.
#
#     durable/journals/{run}/{number}             an entry; the first writer wins
#     durable/journals/{run}/snapshot             the state up to some entry, so readers can skip those
#     durable/due/{hour}/{time}.{run}.{replica}   empty: when a replica processes the run, see `Timer`
#     durable/replicas/{replica}                  the time of a replica's last heartbeat
#
# A writer has always read all earlier entries, because the storage rejects a second entry with the same
# number. Any replica may therefore resume any run, and no run depends on a particular replica.

JOURNALS: Final = DURABLE_RUNS + "journals/"
DUE: Final = DURABLE_RUNS + "due/"
REPLICAS: Final = DURABLE_RUNS + "replicas/"
_SNAPSHOT: Final = "snapshot"
_DIGITS: Final = 8
_THREADS: Final = 16
_MAX_WRITE_ATTEMPTS: Final = 5
"""S3 may reject an entry because of a concurrent write that then fails (409)."""
_ENTRIES_BEFORE_SNAPSHOT: Final = 100
"""Number of entries that are read before checking for a newer snapshot."""
_HOUR: Final = 3600
_JSON: Final = "application/json"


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

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self._objects = objects
        self._threads = system.executor(_THREADS, "journals")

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
        _apply_entries(execution, islice(entries, _ENTRIES_BEFORE_SNAPSHOT))
        if execution.entries == entries_before + _ENTRIES_BEFORE_SNAPSHOT:
            from_snapshot = self._load_snapshot(execution.id, execution.begun)
            if from_snapshot and from_snapshot.entries > execution.entries:
                return self.refresh(from_snapshot)
            _apply_entries(execution, entries)
        return execution

    def history(self, run: str) -> list[dict[str, Any]]:
        """Return the events of a run in the format of AWS's GetDurableExecutionHistory."""
        events: list[dict[str, Any]] = []
        if first := self._objects.get(_key(run, 0)):
            _apply_entries(Execution(run, Entry.loads(first), events), self._read_entries(run, 1))
        return events

    def put_snapshot(self, execution: Execution) -> None:
        """Store a snapshot of a run's current state."""
        body = json.dumps({"secret": execution.secret, **execution.snapshot()}).encode()
        self._objects.put(f"{JOURNALS}{execution.id}/{_SNAPSHOT}", body, _JSON)

    def delete(self, run: str) -> None:
        """Delete a run that has a final snapshot. Concurrent readers see it as finished or missing."""
        keys = list(self._objects.keys(f"{JOURNALS}{run}/"))
        list(self._threads.map(self._objects.delete, keys[1:-1]))
        for key in (*keys[:1], *keys[1:][-1:]):
            self._objects.delete(key)

    def delete_remains(self, run: str) -> None:
        """Delete objects left by an interrupted `delete`, unless a new run with this ID has started."""
        keys = list(self._objects.keys(f"{JOURNALS}{run}/"))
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


def _apply_entries(execution: Execution, entries: Iterable[Entry]) -> None:
    """Apply journal entries. An entry that was rejected originally is rejected again."""
    for entry in entries:
        with suppress(RequestRejected):
            execution.apply(entry)


def _key(run: str, number: int) -> str:
    return f"{JOURNALS}{run}/{number:0{_DIGITS}d}"


def _hour_folder(at: float) -> str:
    """Return the folder of the timers in the hour that contains `at`."""
    return f"{DUE}{int(at // _HOUR):07d}/"


# Index of the durable runs that have not ended, for limits, plans and deletions.
#
#     durable/open/{tenant}/{function}/{revision}/{run}   empty
#     durable/asking/{tenant}/{function}/{run}            empty: it is suspended and waits for a callback

OPEN: Final = DURABLE_RUNS + "open/"
ASKING: Final = DURABLE_RUNS + "asking/"
MAX_OPEN_RUNS: Final = MAX_RUNS
"""Maximum number of open runs of one function."""
COUNT_CACHE_SECONDS: Final = 5.0
"""How long a count is cached."""


class OpenRun(NamedTuple):
    """A run that has not ended."""

    revision: int
    run: str


class OpenRuns:
    """The index of open runs. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self._system = system
        self._objects = objects
        self._counts: dict[FunctionId, tuple[float, int]] = {}

    def add(self, function: FunctionId, open_run: OpenRun) -> None:
        """Add a run that has started."""
        self._objects.put(_open_key(function, open_run), b"", "application/json")
        if function in self._counts:
            at, count = self._counts[function]
            self._counts[function] = at, count + 1

    def remove(self, function: FunctionId, open_run: OpenRun) -> None:
        """Remove a run that has ended."""
        self._objects.delete(_open_key(function, open_run))

    def list_for(self, function: FunctionId) -> list[OpenRun]:
        """Return the open runs of a function, at most MAX_OPEN_RUNS."""
        keys = islice(self._objects.keys(_open_folder(function)), MAX_OPEN_RUNS)
        parts = (key.removeprefix(_open_folder(function)).split("/") for key in keys)
        return [OpenRun(int(revision), run) for revision, run in parts]

    def set_awaiting_callback(self, function: FunctionId, run: str, *, asks: bool) -> None:
        """Record whether a run waits for a callback."""
        if asks:
            self._objects.put(f"{ASKING}{function}/{run}", b"", _JSON)
        else:
            self._objects.delete(f"{ASKING}{function}/{run}")

    def awaiting_callback(self, scope: FunctionId | str, limit: int) -> dict[FunctionId, list[str]]:
        """Return up to `limit` runs that wait for a callback, of one function or of each in a scope."""
        runs: dict[FunctionId, list[str]] = {}
        for prefix in tenant_prefixes(ASKING, scope) if isinstance(scope, str) else [f"{ASKING}{scope}/"]:
            for key in first_keys_per_folder(self._objects, prefix, limit):
                tenant, name, run = key.removeprefix(ASKING).split("/")
                runs.setdefault(FunctionId(tenant, name), []).append(run)
        return runs

    def counts(self, function: FunctionId) -> Mapping[int, int]:
        """Return the number of open runs by revision."""
        return Counter(open_run.revision for open_run in self.list_for(function))

    def revisions(self, function: FunctionId) -> frozenset[int]:
        """Return the revisions that have open runs. Costs one request per revision."""
        folder, numbers, after = _open_folder(function), set[int](), ""
        while key := next(self._objects.keys(folder, after), None):
            number = key.removeprefix(folder).partition("/")[0]
            numbers.add(int(number))
            after = f"{folder}{number}/~"  # sorts after all of its run IDs
        return frozenset(numbers)

    def require_capacity(self, function: FunctionId) -> None:
        """Raise Saturated if a function has reached its limit of open runs."""
        at, count = self._counts.get(function, (0.0, 0))
        if self._system.monotonic() - at > COUNT_CACHE_SECONDS:
            count = len(self.list_for(function))
            self._counts[function] = self._system.monotonic(), count
        if count >= MAX_OPEN_RUNS:
            raise Saturated(f"{function} has {MAX_OPEN_RUNS} unfinished runs, which is the limit")


def _open_folder(function: FunctionId) -> str:
    return f"{OPEN}{function.third_party_id}/{function.parser_id}/"


def _open_key(function: FunctionId, open_run: OpenRun) -> str:
    return f"{_open_folder(function)}{open_run.revision}/{open_run.run}"


# Tracks which control plane replicas are alive. Each writes heartbeats while it processes durable runs.
#
# Other replicas may delete a replica's timers once they consider it dead. A replica therefore writes a
# heartbeat before it writes a timer. If its heartbeats lapsed for too long, it continues under a new ID and
# relies on no older timer.

HEARTBEAT_SECONDS: Final = 5.0
HEARTBEAT_TIMEOUT_SECONDS: Final = 15.0
"""A replica without a heartbeat for this long counts as dead."""


class _PeerStatus(NamedTuple):
    """Another replica's last heartbeat. The other times are by this replica's clock."""

    heartbeat: float
    since: float
    read_at: float
    lives: bool


class ReplicaLiveness:
    """Writes and reads replica heartbeats. Thread-safe.

    `is_busy` returns whether this replica needs to write heartbeats. `callers` returns the IDs that have
    invocations in flight. These IDs stay alive as long as their invocations.
    """

    def __init__(
        self,
        journal: Journal,
        is_busy: Callable[[], bool],
        callers: Callable[[], set[str]] = set,
        system: System = REAL,
    ) -> None:
        self._journal = journal
        self._is_busy = is_busy
        self._callers = callers
        self._system = system
        self._id_prefix = system.uuid().hex[:8]
        """The prefix of all IDs of this replica."""
        self._replica_id = ""
        self._count = 0
        self._heartbeat_at = -HEARTBEAT_TIMEOUT_SECONDS
        self._stable_since = 0.0
        """Start of the current period of uninterrupted heartbeats."""
        self._watching_until = 0.0
        """Time until which this replica writes heartbeats only to test the storage."""
        self._heartbeat_lock = system.lock()
        self._peers: dict[str, _PeerStatus] = {}
        self._start_lock = system.lock()
        self._closed = system.event()
        self._thread: Thread | None = None

    def live_id(self) -> str:
        """Return this replica's ID, which has a current heartbeat. Raises DependencyUnavailable."""
        self._start_heartbeats()
        with self._heartbeat_lock:
            if self._has_lapsed():
                self._rotate_id()
            return self._replica_id

    def is_own(self, replica: str) -> bool:
        """Return whether this is a current or former ID of this replica."""
        return replica.startswith(self._id_prefix)

    def is_alive(self, replica: str) -> bool:
        """Return whether a replica is still processing its runs. Raises DependencyUnavailable."""
        if not replica or self.is_own(replica):
            return bool(replica) and replica == self._replica_id
        peer, now = self._peers.get(replica), self._system.monotonic()
        if peer and now - peer.read_at < HEARTBEAT_SECONDS:
            return peer.lives
        is_stable = self.is_storage_stable()
        heartbeat = self._journal.last_heartbeat(replica)
        # Host clocks may differ, so measure how long the heartbeat has been unchanged.
        since = peer.since if peer and peer.heartbeat == heartbeat else self._system.monotonic()
        alive = bool(heartbeat) and (now - since < HEARTBEAT_TIMEOUT_SECONDS or not is_stable)
        self._peers[replica] = _PeerStatus(heartbeat, since, now, alive)
        if heartbeat and not alive:
            self._journal.delete_heartbeat(replica)
        return alive

    def is_storage_stable(self) -> bool:
        """Return whether this replica's own heartbeats were on time for the last timeout period.

        If they were not, missing heartbeats from other replicas are inconclusive, because the storage may
        have delayed them too.
        """
        now = self._system.monotonic()
        self._watching_until = now + 2 * HEARTBEAT_TIMEOUT_SECONDS
        self._start_heartbeats()
        return not self._has_gap() and now - self._stable_since >= HEARTBEAT_TIMEOUT_SECONDS

    def close(self) -> None:
        """Let other replicas take over this replica's runs. Raises DependencyUnavailable."""
        self._closed.set()
        if self._thread:
            self._thread.join(HEARTBEAT_SECONDS)  # otherwise it may write another heartbeat
        if self._replica_id:
            self._journal.delete_heartbeat(self._replica_id)

    def _start_heartbeats(self) -> None:
        with self._start_lock:
            self._thread = self._thread or self._system.spawn(self._heartbeat_loop, "replicas")

    def _heartbeat_loop(self) -> None:
        while not self._closed.wait(HEARTBEAT_SECONDS):
            is_watching = self._system.monotonic() < self._watching_until
            with suppress(DependencyUnavailable), self._heartbeat_lock:
                has_lapsed = self._has_lapsed()
                if has_lapsed and is_watching:
                    self._rotate_id()
                elif not has_lapsed and (is_watching or self._is_busy()):
                    self._write_heartbeat()
                for replica in sorted(self._callers() - (set() if has_lapsed else {self._replica_id})):
                    self._journal.put_heartbeat(replica, self._system.time())

    def _rotate_id(self) -> None:
        old_id, self._count = self._replica_id, self._count + 1
        self._replica_id = f"{self._id_prefix}-{self._count}"
        self._write_heartbeat()
        if old_id and old_id not in self._callers():
            with suppress(DependencyUnavailable):  # a leftover heartbeat only wastes space
                self._journal.delete_heartbeat(old_id)

    def _has_gap(self) -> bool:
        """Return whether a heartbeat of this replica has failed or is late."""
        return self._system.monotonic() - self._heartbeat_at > HEARTBEAT_TIMEOUT_SECONDS / 2

    def _has_lapsed(self) -> bool:
        """Return whether others may consider this replica dead before its next heartbeat arrives."""
        return self._system.monotonic() - self._heartbeat_at > HEARTBEAT_TIMEOUT_SECONDS - HEARTBEAT_SECONDS

    def _write_heartbeat(self) -> None:
        started = self._system.monotonic()
        self._journal.put_heartbeat(self._replica_id, self._system.time())
        if self._has_gap():
            self._stable_since = self._system.monotonic()
        self._heartbeat_at = started
