"""What the storage has of durable runs: journals, which are due or open, and who looks after them.

A run of a durable function is a journal: objects with rising numbers, each created once, as the storage
refuses a second one. `automation/durable/run_state.py` adds them up, without I/O. Whoever adds the entry
"called" calls the function; if that replica falls silent, another one adds the next. So any replica goes on
with any run, and a run that waits is only a key that names the moment.

Before its handler starts, the function asks any replica whether the call is still the current one. The answer
comes from the journal, never from a cache. If the call is late, the entry "confirmed" renews its lease.

A call of more than 5 seconds gets the entry "detached", since its function tells any replica that it goes on,
and later how it has ended (`runtimes/*/wrapper/durable_calls`). Nobody makes it again beside itself, whatever
becomes of its replica. A replica that ends adds the entry for functions that were built before; their runs go
on when the call's time limit is over.
"""

import json
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any, Final, NamedTuple

from automation.durable.operations import Refused
from automation.durable.run_state import Entry, Execution
from automation.errors import DependencyUnavailable, Saturated
from automation.events.model import FunctionId
from automation.ports import Objects
from components.naming import DURABLE_RUNS
from components.settings.approval_rules import MAX_RUNS
from state_storage.system import REAL, System, Thread

# Journals of durable runs, in the bucket of functions' stacks.
#
#     durable/journals/{run}/{number}             an entry; who creates it first has it
#     durable/journals/{run}/snapshot             the run up to some entry, which spares readers the others
#     durable/due/{hour}/{time}.{run}.{replica}   empty: when a replica looks after the run, see `Due`
#     durable/replicas/{replica}                  when a replica last said that it lives
#
# Whoever adds an entry knows all earlier ones: the storage refuses a second entry with the same number. So
# any replica may go on with any run, and none has to.

JOURNALS: Final = DURABLE_RUNS + "journals/"
DUE: Final = DURABLE_RUNS + "due/"
REPLICAS: Final = DURABLE_RUNS + "replicas/"
_SNAPSHOT: Final = "snapshot"
_DIGITS: Final = 8
_THREADS: Final = 16
_TRIES: Final = 5
"""S3 may refuse an entry because of another one that does not come to be after all (409)."""
_FEW: Final = 100
"""Entries that are read one by one before it is looked whether a snapshot spares the others."""
_HOUR: Final = 3600
_JSON: Final = "application/json"


class Due(NamedTuple):
    """When a replica looks after a run. Others do if it is gone by then, or if it names none."""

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
        """Its key."""
        return f"{_hour(self.at)}{self.at_ms:013d}.{self.run}.{self.by}"

    @classmethod
    def of(cls, key: str) -> "Due":
        """Read a key."""
        at, run, by = key.rpartition("/")[2].split(".")
        return cls(int(at), run, by)


class Journal:
    """Reads and writes journals. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: Objects, system: System = REAL) -> None:
        self._objects = objects
        self._threads = system.executor(_THREADS, "journals")

    def append(self, run: str, number: int, entry: Entry) -> bool:
        """Add an entry; return False if there is another one with its number."""
        key, body = _key(run, number), entry.dumps()
        for _ in range(_TRIES):
            if self._objects.create(key, body):
                return True
            if (there := self._objects.get(key)) is not None:
                return there == body  # then the first answer was lost, and the request was sent again
        raise DependencyUnavailable(f"storage rejected the write of {key}, but the object does not exist")

    def has(self, run: str) -> bool:
        """Return whether there is such a run."""
        return self._objects.get(_key(run, 0)) is not None

    def read(self, run: str) -> Execution | None:
        """Return a run; None if there is none."""
        first = self._objects.get(_key(run, 0))
        if first is None:
            return None
        begun = Entry.loads(first)
        return self.refresh(self._restored(run, begun) or Execution(run, begun))

    def refresh(self, execution: Execution) -> Execution:
        """Add what others have added to a run, and return it.

        It is another object if a snapshot spared reading many entries. If the storage fails meanwhile, the
        run has those that were read by then, and the next call goes on behind them.
        """
        known, entries = execution.entries, self._entries(execution.id, execution.entries)
        _add(execution, islice(entries, _FEW))
        if execution.entries == known + _FEW:
            newer = self._restored(execution.id, execution.begun)
            if newer and newer.entries > execution.entries:
                return self.refresh(newer)
            _add(execution, entries)
        return execution

    def history(self, run: str) -> list[dict[str, Any]]:
        """Return the events of a run, as AWS's GetDurableExecutionHistory has them."""
        events: list[dict[str, Any]] = []
        if first := self._objects.get(_key(run, 0)):
            _add(Execution(run, Entry.loads(first), events), self._entries(run, 1))
        return events

    def keep_snapshot(self, execution: Execution) -> None:
        """Keep a run as it is after the entries that it has."""
        body = json.dumps({"secret": execution.secret, **execution.snapshot()}).encode()
        self._objects.put(f"{JOURNALS}{execution.id}/{_SNAPSHOT}", body, _JSON)

    def delete(self, run: str) -> None:
        """Delete a run that has a snapshot of its end: who reads it now finds it ended, or not at all."""
        keys = list(self._objects.keys(f"{JOURNALS}{run}/"))
        list(self._threads.map(self._objects.delete, keys[1:-1]))
        for key in (*keys[:1], *keys[1:][-1:]):
            self._objects.delete(key)

    def delete_remains(self, run: str) -> None:
        """Delete what an interrupted `delete` has left, unless a run with this id has begun meanwhile."""
        keys = list(self._objects.keys(f"{JOURNALS}{run}/"))
        if _key(run, 0) not in keys:
            list(self._threads.map(self._objects.delete, keys))

    def due(self, before: float, since: float = 0.0) -> Iterator[Due]:
        """Yield what is due before a moment, the oldest first.

        Without `since` deleted keys are passed, too: a versioned bucket keeps them for some time.
        """
        for due in map(Due.of, self._objects.keys(DUE, _hour(since) if since else "")):
            if due.at > before:
                return
            yield due

    def has_due(self, due: Due) -> bool:
        """Return whether nobody has looked after a run since."""
        return self._objects.get(due.key) is not None

    def put_due(self, due: Due) -> None:
        """Have somebody look after a run."""
        self._objects.put(due.key, b"", _JSON)

    def delete_due(self, due: Due) -> None:
        """Note that somebody has looked after a run."""
        self._objects.delete(due.key)

    def put_sign(self, replica: str, at: float) -> None:
        """Note that a replica lives."""
        self._objects.put(REPLICAS + replica, str(at).encode(), _JSON)

    def sign(self, replica: str) -> float:
        """Return when a replica last said that it lives; 0 if it does not."""
        return float(self._objects.get(REPLICAS + replica) or 0.0)

    def delete_sign(self, replica: str) -> None:
        """Note that a replica has ended."""
        self._objects.delete(REPLICAS + replica)

    def close(self) -> None:
        """Release connections and threads."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        self._objects.close()

    def _restored(self, run: str, begun: Entry) -> Execution | None:
        """Return a run from its snapshot; None if there is none, or one of a version with other fields."""
        body = self._objects.get(f"{JOURNALS}{run}/{_SNAPSHOT}")
        data = json.loads(body) if body else {}
        if data.get("secret") != begun.data["secret"]:  # it is of a deleted run with the same name
            return None
        try:
            return Execution.restore(run, begun, data)
        except (KeyError, TypeError):
            return None

    def _entries(self, run: str, number: int) -> Iterator[Entry]:
        """Yield the entries of a run from a number on: the more there are, the more are read at once."""
        count = 1
        while True:
            keys = [_key(run, each) for each in range(number, number + count)]
            for body in (self._threads.map if count > 1 else map)(self._objects.get, keys):
                if body is None:
                    return
                yield Entry.loads(body)
            number, count = number + count, min(2 * count, 2 * _THREADS)


def _add(execution: Execution, entries: Iterable[Entry]) -> None:
    """Add entries that are in the journal; one that was refused is refused again."""
    for entry in entries:
        with suppress(Refused):
            execution.apply(entry)


def _key(run: str, number: int) -> str:
    return f"{JOURNALS}{run}/{number:0{_DIGITS}d}"


def _hour(at: float) -> str:
    """Return the folder of what is due in the hour of a moment."""
    return f"{DUE}{int(at // _HOUR):07d}/"


# Which durable runs have not ended: for limits, plans and deletions.
#
# durable/open/{third party}/{parser}/{revision}/{run}        empty
# durable/asking/{third party}/{parser}/{run}                 empty: it sleeps, and waits for an answer

OPEN: Final = DURABLE_RUNS + "open/"
ASKING: Final = DURABLE_RUNS + "asking/"
MOST: Final = MAX_RUNS
"""Maximum number of open runs of one function."""
FRESH_SECONDS: Final = 5.0
"""How long a count is used again."""
_MOST_ASKING: Final = 5000


class OpenRun(NamedTuple):
    """A run that has not ended."""

    revision: int
    run: str


class OpenRuns:
    """Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: Objects, system: System = REAL) -> None:
        self._system = system
        self._objects = objects
        self._counts: dict[FunctionId, tuple[float, int]] = {}

    def add(self, function: FunctionId, one: OpenRun) -> None:
        """Note a run that begins."""
        self._objects.put(_open_key(function, one), b"", "application/json")
        if function in self._counts:
            at, count = self._counts[function]
            self._counts[function] = at, count + 1

    def remove(self, function: FunctionId, one: OpenRun) -> None:
        """Note a run that has ended."""
        self._objects.delete(_open_key(function, one))

    def of(self, function: FunctionId) -> list[OpenRun]:
        """Return the open runs of a function, at most MOST."""
        keys = islice(self._objects.keys(_open_folder(function)), MOST)
        parts = (key.removeprefix(_open_folder(function)).split("/") for key in keys)
        return [OpenRun(int(revision), run) for revision, run in parts]

    def note_asking(self, function: FunctionId, run: str, *, asks: bool) -> None:
        """Note whether a run waits for somebody's answer."""
        if asks:
            self._objects.put(f"{ASKING}{function}/{run}", b"", _JSON)
        else:
            self._objects.delete(f"{ASKING}{function}/{run}")

    def asking(self, function: FunctionId | None = None) -> dict[FunctionId, list[str]]:
        """Return the runs that wait for an answer, of one function or of all."""
        found: dict[FunctionId, list[str]] = {}
        for key in islice(self._objects.keys(f"{ASKING}{function}/" if function else ASKING), _MOST_ASKING):
            third_party, parser, run = key.removeprefix(ASKING).split("/")
            found.setdefault(FunctionId(third_party, parser), []).append(run)
        return found

    def counts(self, function: FunctionId) -> Mapping[int, int]:
        """Return the number of open runs by revision."""
        return Counter(one.revision for one in self.of(function))

    def revisions(self, function: FunctionId) -> frozenset[int]:
        """Return the revisions on which runs are open: a request for each."""
        folder, found, after = _open_folder(function), set[int](), ""
        while key := next(self._objects.keys(folder, after), None):
            number = key.removeprefix(folder).partition("/")[0]
            found.add(int(number))
            after = f"{folder}{number}/~"  # behind the ids of all its runs
        return frozenset(found)

    def require_room(self, function: FunctionId) -> None:
        """Raise Saturated if a function has as many open runs as it may have."""
        at, count = self._counts.get(function, (0.0, 0))
        if self._system.monotonic() - at > FRESH_SECONDS:
            count = len(self.of(function))
            self._counts[function] = self._system.monotonic(), count
        if count >= MOST:
            raise Saturated(f"{function} has {MOST} unfinished runs, which is the limit")


def _open_folder(function: FunctionId) -> str:
    return f"{OPEN}{function.third_party_id}/{function.parser_id}/"


def _open_key(function: FunctionId, one: OpenRun) -> str:
    return f"{_open_folder(function)}{one.revision}/{one.run}"


# Which replicas of the service live. Each says so while it looks after durable runs.
#
# What a replica has noted may be deleted by others once they take it for gone. So it says that it lives
# before it notes anything, and goes on under another id if it was silent for too long: it relies on no older
# note.

RENEW_SECONDS: Final = 5.0
SILENT_SECONDS: Final = 15.0
"""After so long without a sign a replica counts as gone."""


class _Known(NamedTuple):
    """What another replica said last; times are those of this replica."""

    told: float
    since: float
    read_at: float
    lives: bool


class Replicas:
    """Thread-safe. `is_busy` says whether others have to know that this replica lives.

    `callers` returns the ids under which calls are under way: they live for as long as the calls.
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
        self._process = system.uuid().hex[:8]
        """How all ids of this replica begin."""
        self._own = ""
        self._count = 0
        self._signed_at = -SILENT_SECONDS
        self._stable_since = 0.0
        """Since when this replica has written its heartbeats without a gap."""
        self._watching_until = 0.0
        """Until when this replica writes heartbeats only to test the storage."""
        self._signing = system.lock()
        self._known: dict[str, _Known] = {}
        self._starting = system.lock()
        self._ended = system.event()
        self._thread: Thread | None = None

    def sign(self) -> str:
        """Return the id of this replica, which others know to live. Raises DependencyUnavailable."""
        self._start_heartbeats()
        with self._signing:
            if self._was_silent():
                self._rotate_id()
            return self._own

    def is_own(self, replica: str) -> bool:
        """Return whether this is the id of this replica, or was it."""
        return replica.startswith(self._process)

    def lives(self, replica: str) -> bool:
        """Return whether a replica looks after its runs. Raises DependencyUnavailable."""
        if not replica or self.is_own(replica):
            return bool(replica) and replica == self._own
        known, now = self._known.get(replica), self._system.monotonic()
        if known and now - known.read_at < RENEW_SECONDS:
            return known.lives
        is_stable = self.is_storage_stable()
        told = self._journal.sign(replica)
        # Clocks of hosts may differ, so what counts is for how long nothing new was said.
        since = known.since if known and known.told == told else self._system.monotonic()
        lives = bool(told) and (now - since < SILENT_SECONDS or not is_stable)
        self._known[replica] = _Known(told, since, now, lives)
        if told and not lives:
            self._journal.delete_sign(replica)
        return lives

    def is_storage_stable(self) -> bool:
        """Return whether this replica's own heartbeats were written promptly for the last SILENT_SECONDS.

        Otherwise the silence of others proves nothing: the storage may have delayed their writes too.
        """
        now = self._system.monotonic()
        self._watching_until = now + 2 * SILENT_SECONDS
        self._start_heartbeats()
        return not self._has_gap() and now - self._stable_since >= SILENT_SECONDS

    def close(self) -> None:
        """Let others look after what this replica did. Raises DependencyUnavailable."""
        self._ended.set()
        if self._thread:
            self._thread.join(RENEW_SECONDS)  # or it may say once more that this replica lives
        if self._own:
            self._journal.delete_sign(self._own)

    def _start_heartbeats(self) -> None:
        with self._starting:
            self._thread = self._thread or self._system.spawn(self._renew, "replicas")

    def _renew(self) -> None:
        while not self._ended.wait(RENEW_SECONDS):
            is_watching = self._system.monotonic() < self._watching_until
            with suppress(DependencyUnavailable), self._signing:
                is_silent = self._was_silent()
                if is_silent and is_watching:
                    self._rotate_id()
                elif not is_silent and (is_watching or self._is_busy()):
                    self._put_sign()
                for replica in sorted(self._callers() - (set() if is_silent else {self._own})):
                    self._journal.put_sign(replica, self._system.time())

    def _rotate_id(self) -> None:
        silent, self._count = self._own, self._count + 1
        self._own = f"{self._process}-{self._count}"
        self._put_sign()
        if silent and silent not in self._callers():
            with suppress(DependencyUnavailable):  # it only takes up room
                self._journal.delete_sign(silent)

    def _has_gap(self) -> bool:
        """Return whether a heartbeat of this replica has failed or is late."""
        return self._system.monotonic() - self._signed_at > SILENT_SECONDS / 2

    def _was_silent(self) -> bool:
        """Return whether others may take this replica for gone before its next sign has arrived."""
        return self._system.monotonic() - self._signed_at > SILENT_SECONDS - RENEW_SECONDS

    def _put_sign(self) -> None:
        began = self._system.monotonic()
        self._journal.put_sign(self._own, self._system.time())
        if self._has_gap():
            self._stable_since = self._system.monotonic()
        self._signed_at = began
