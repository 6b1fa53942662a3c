"""The state of a running operation, and its writes to the storage.

A checkpoint during a run has the states finished in this run, in order of completion, and then the remaining
states of the old checkpoint in their old order. A resource thus always comes after the ones it needs.

Crash safety needs only one write: the one before a provider call, which records the call as pending. Calls
that begin during a write share the next one (group commit). Changes made while other calls take long are
flushed after a while, because users may already rely on them.

The write before a call syncs the new content but not the file's new name. The next write syncs that, or the
flush a second later. This saves a wait before each call. If the machine loses power in between, a resource
may exist without its pending operation, and the next update reports that it exists already. A killed process
loses nothing.
"""

import contextlib
import dataclasses
import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, Final, Protocol

from engine.deployment.aliases import renamed
from engine.errors import CheckpointRefused, EngineError
from engine.state import integrity
from engine.state.snapshot import PendingOperation, ResourceState, Snapshot, altered
from engine.values.model import same

FLUSH_SECONDS: Final = 1.0
"""Seconds that finished steps may be recorded in memory only while no other call begins."""

_SETTLED: Final = frozenset({"updating", "deleting"})
"""Pending operations whose outcome a provider can find out."""


class Save(Protocol):
    """Stores a snapshot durably. `forced` is that of `backend.Backend.write`."""

    def __call__(self, snapshot: Snapshot, *, forced: bool) -> None:
        """Store the snapshot."""


class Closed(EngineError):
    """The operation was abandoned. Nothing is written any more, and no call may begin."""


class Entry:
    """A resource of the old checkpoint. The run may change its state or mark it as gone.

    `carried` means that the state is written unchanged among the new ones.
    """

    __slots__ = ("carried", "gone", "state")

    def __init__(self, state: ResourceState) -> None:
        self.state = state
        self.gone = False
        self.carried = False


class Journal:
    """Old and new states of a run. Thread-safe.

    `save` stores a snapshot durably. None keeps everything in memory, for previews.
    """

    def __init__(self, snapshot: Snapshot, save: Save | None) -> None:
        self._save = save
        self._extra = snapshot.extra
        self._base = [Entry(state) for state in snapshot.resources]
        self._live = {entry.state.urn: entry for entry in self._base if not entry.state.delete}
        self._done: dict[str, ResourceState] = {}
        self._renamed: dict[str, str] = {}
        # Only `creating` is kept, because such a resource may exist although its id is unknown.
        self._carried = tuple(op for op in snapshot.pending if op.kind == "creating")
        self._unsettled = {op.resource.urn: op for op in snapshot.pending if op.kind in _SETTLED}
        self._pending: dict[int, PendingOperation] = {}
        self._tokens = 0
        self._lock = threading.Condition()
        self._written = 0
        self._forced = 0  # the last revision that survives a crash of the machine
        # Other pending operations are dropped.
        self._revision = len(snapshot.pending) - len(self._carried) - len(self._unsettled)
        self._writing = False
        self._closed = False

    def old(self, urn: str) -> Entry | None:
        """Return the live entry of a URN in the old checkpoint, unless this run replaced or removed it."""
        entry = self._live.get(urn)
        return None if entry is None or entry.gone else entry

    def new(self, urn: str) -> ResourceState | None:
        """Return the state that this run recorded for a URN."""
        return self._done.get(urn)

    def awaits_creation(self, urns: Collection[str]) -> bool:
        """Return whether one of the resources, or a descendant of one, has no id yet."""
        if not urns:
            return False
        wanted = set(urns)
        for urn, state in list(self._done.items()):  # parents come before their children
            if urn in wanted or state.parent in wanted:
                if state.custom and not state.id:
                    return True
                if not state.custom:
                    wanted.add(urn)
        return False

    def provider(self, urn: str, id_: str) -> ResourceState | None:
        """Return the state of a provider by URN and id, from this run or from the old checkpoint."""
        states = (*self._done.values(), *(entry.state for entry in self._base))
        return next((state for state in states if state.urn == urn and state.id == id_), None)

    def entries(self) -> list[Entry]:
        """Return the remaining entries of the old checkpoint, in file order."""
        return [entry for entry in self._base if not (entry.gone or entry.carried)]

    def begin(self, kind: str, state: ResourceState) -> int:
        """Record a provider call as pending, durably, and return its token."""
        with self._lock:
            self._tokens += 1
            token = self._tokens
            self._pending[token] = PendingOperation(state, kind)
            self._revision += 1
        try:
            self.commit(forced=False)
        except BaseException:
            self.abandon(token)  # the call will not be made
            raise
        return token

    def abandon(self, token: int) -> None:
        """Remove a pending call that changed nothing."""
        with self._lock:
            del self._pending[token]
            self._revision += 1

    def record(self, state: ResourceState, *, old: Entry | None = None, token: int | None = None) -> None:
        """Add a finished state.

        `old` is the entry that it replaces, `token` the call that has ended.
        """
        with self._lock:
            if old is not None:
                self._rename(old.state.urn, state.urn)
                self._take_position(old, state)
                old.gone = True
            if old is None or old.state is not state:
                self._revision += 1
            self._done[state.urn] = state
            self._end(token)

    def carry(self, urns: Iterable[str]) -> None:
        """Move old entries, and the ones they need, before the states that are recorded next.

        They are kept unchanged, without a step.
        """
        with self._lock:
            for urn in urns:
                self._carry(urn)

    def supersede(self, state: ResourceState, old: Entry, *, token: int | None = None) -> None:
        """Add the new half of a replacement.

        The old half waits for its deletion, unless it was deleted before.
        """
        with self._lock:
            self._take_position(old, state)
            if old.state.pending_replacement:
                old.gone = True
                self._rename(old.state.urn, state.urn)  # later resources still refer to it
            else:
                old.state = altered(old.state, delete=True)
            self._done[state.urn] = state
            self._revision += 1
            self._end(token)

    def mark(self, entry: Entry, *, token: int | None = None, **changes: Any) -> None:
        """Change fields of an old entry."""
        with self._lock:
            self._undo_carry(entry)
            entry.state = altered(entry.state, **changes)
            self._revision += 1
            self._end(token)

    def remove(self, entry: Entry, *, token: int | None = None) -> None:
        """Remove an old entry, because the resource does not exist or is not managed any more."""
        with self._lock:
            self._undo_carry(entry)
            entry.gone = True
            self._revision += 1
            self._end(token)

    def amend(self, urn: str, **changes: Any) -> ResourceState:
        """Change fields of a state that this run recorded, and return it."""
        with self._lock:
            state = self._done[urn]
            if any(not same(getattr(state, name), value) for name, value in changes.items()):
                self._done[urn] = state = altered(state, **changes)
                self._revision += 1
            return state

    def rename(self, old: str, new: str) -> None:
        """Replace one URN by another in all references from now on."""
        with self._lock:
            self._rename(old, new)

    def change_remaining(self, change: Callable[[ResourceState], ResourceState]) -> None:
        """Apply a function to every remaining old entry.

        States that it returns as they are count as unchanged.
        """
        with self._lock:
            for entry in self.entries():
                state = change(entry.state)
                if state is not entry.state:
                    entry.state = state
                    self._revision += 1

    def touch(self) -> None:
        """Mark the state as changed, so that it is written."""
        with self._lock:
            self._revision += 1

    def rebase(self) -> None:
        """Make the states recorded so far the old checkpoint of the following steps."""
        with self._lock:
            snapshot = self.snapshot()
            self._base = [Entry(state) for state in snapshot.resources]
            self._live = {entry.state.urn: entry for entry in self._base if not entry.state.delete}
            self._done.clear()
            self._renamed.clear()

    def forget_pending_creates(self) -> None:
        """Drop the pending creations of earlier runs."""
        with self._lock:
            self._revision += bool(self._carried)
            self._carried = ()

    def settle_create(self, operation: PendingOperation) -> None:
        """Drop a pending creation of an earlier run, whose outcome is now known."""
        with self._lock:
            self._carried = tuple(op for op in self._carried if op is not operation)
            self._revision += 1

    def adopt(self, operation: PendingOperation, state: ResourceState) -> None:
        """Replace a pending creation of an earlier run by the resource that it made, as an old entry.

        A live entry with the same URN becomes the old half of a replacement.
        """
        with self._lock:
            replaced, entry = self.old(state.urn), Entry(state)
            needed = state.needs()
            position = len(self._base)
            if replaced is not None:
                index = self._base.index(replaced)
                if needed.isdisjoint(later.state.urn for later in self._base[index:] if not later.gone):
                    position = index  # before the resources that depend on the URN
                if replaced.state.pending_replacement and position == index:
                    replaced.gone = True
                else:
                    replaced.state = altered(replaced.state, delete=True)
            self._base.insert(position, entry)
            self._live[state.urn] = entry
            self.settle_create(operation)

    def settle(self, urn: str) -> None:
        """Drop the interrupted operation of a resource, whose outcome is now known."""
        with self._lock:
            self._revision += self._unsettled.pop(urn, None) is not None

    @property
    def interrupted(self) -> tuple[str, ...]:
        """URNs of recorded resources whose update or deletion an earlier run did not finish.

        They stay recorded as pending until they are settled.
        """
        return tuple(op.resource.urn for op in self._interrupted())

    @property
    def pending_creates(self) -> tuple[PendingOperation, ...]:
        """Creations that earlier runs did not finish."""
        return self._carried

    @property
    def deployed(self) -> bool:
        """Whether the state has resources or pending operations."""
        return bool(self._done or self._carried or self._pending or self.entries())

    @property
    def calling(self) -> bool:
        """Whether a provider call is in progress."""
        return bool(self._pending)

    @property
    def closed(self) -> bool:
        """Whether the operation was abandoned."""
        return self._closed

    def commit(self, *, forced: bool = True) -> None:
        """Return when everything recorded so far is stored. Raises the errors of `save`, and Closed."""
        with self._lock:
            wanted = self._revision if self._save is not None else 0
            while (self._forced if forced else self._written) < wanted and not self._closed:
                if self._writing:
                    self._lock.wait()
                else:
                    self._write(forced=forced)
            if self._closed:
                raise Closed("the operation was abandoned")

    def flush(self) -> None:
        """Write the changes so far, if there are any. The next `commit` raises errors."""
        with self._lock, contextlib.suppress(EngineError):
            due = self._save is not None and self._forced < self._revision
            if due and not (self._closed or self._writing):
                self._write()

    def close(self) -> None:
        """Write the changes so far, with running calls as pending, and prevent further writes.

        Waits for a running write.
        """
        with self._lock:
            self._closed = True
            self._lock.wait_for(lambda: not self._writing)
            if self._save is not None and self._forced < self._revision:
                self._write()

    def snapshot(self) -> Snapshot:
        """Return the present state."""
        resources: Iterable[ResourceState] = (
            *self._done.values(),
            *(entry.state for entry in self.entries()),
        )
        if self._renamed:
            resources = renamed(tuple(resources), self._renamed)
        return Snapshot(
            resources=tuple(resources),
            pending=(*self._carried, *self._interrupted(), *self._pending.values()),
            extra=self._extra,
        )

    def _interrupted(self) -> Iterator[PendingOperation]:
        return (op for urn, op in self._unsettled.items() if self.old(urn) is not None)

    def _write(self, *, forced: bool = True) -> None:
        """Write once, without holding the lock in between. The caller must hold it."""
        revision, snapshot, save = self._revision, self.snapshot(), self._save
        assert save is not None
        self._writing = True
        self._lock.release()
        try:
            _save_checked(snapshot, save, forced=forced)
        finally:
            self._lock.acquire()
            self._writing = False
            self._lock.notify_all()
        self._written = revision
        if forced:
            self._forced = revision

    def _carry(self, urn: str) -> None:
        entry = self.old(urn)
        if entry is None or entry.carried or urn in self._done:
            return
        entry.carried = True
        for needed in sorted(entry.state.needs()):
            self._carry(needed)
        self._done[urn] = entry.state
        self._revision += 1

    def _undo_carry(self, entry: Entry) -> None:
        """Undo `carry` for an entry."""
        if entry.carried:
            entry.carried = False
            del self._done[entry.state.urn]

    def _take_position(self, entry: Entry, state: ResourceState) -> None:
        """Replace an entry by a new state. If it was carried, the state takes its position."""
        if entry.state.urn == state.urn:
            entry.carried = False
        else:
            self._undo_carry(entry)

    def _end(self, token: int | None) -> None:
        if token is not None:
            del self._pending[token]
            self._revision += 1

    def _rename(self, old: str, new: str) -> None:
        if old != new:
            self._renamed[old] = new
            self._revision += 1


def _save_checked(snapshot: Snapshot, save: Save, *, forced: bool) -> None:
    broken = integrity.problem(snapshot.resources)
    if broken is None:
        save(snapshot, forced=forced)
        return
    # Losing the record of real resources would be worse than a state that needs repair.
    save(dataclasses.replace(snapshot, integrity_error=broken), forced=True)
    raise CheckpointRefused(f"the resulting state failed the integrity check: {broken}; it was saved anyway")
