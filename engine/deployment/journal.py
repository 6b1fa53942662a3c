"""The state of a running operation, and its writes to storage.

A checkpoint written during a run lists the states finished in this run, in order of completion. The remaining
states of the old checkpoint follow in their old order. A resource therefore always comes after its
dependencies.

Crash safety needs only one write: the one before a provider call, which records the call as pending. Calls
that begin during a write share the next one (group commit). Changes made while other calls are slow are
flushed after a delay, because users may already rely on them.

The write before a call syncs the new content but not the file's new name. The next write syncs the name, or
the flush does so one second later. This saves a wait before each call. If the machine loses power in between,
a resource may exist without its pending operation, and the next update reports that it already exists. A
killed process loses nothing.
"""

import contextlib
import dataclasses
import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, Final, Protocol

from engine.deployment.aliases import with_renamed_references
from engine.errors import CheckpointRefused, EngineError
from engine.state import integrity
from engine.state.snapshot import PendingOperation, ResourceState, Snapshot, altered
from engine.values.model import same

FLUSH_SECONDS: Final = 1.0
"""Maximum seconds that finished steps stay only in memory when no other call begins."""

_RESOLVABLE_KINDS: Final = frozenset({"updating", "deleting"})
"""Kinds of pending operations whose outcome a provider can determine."""


class SnapshotWriter(Protocol):
    """Stores a snapshot durably. `forced` is passed to `backend.Backend.write`."""

    def __call__(self, snapshot: Snapshot, *, forced: bool) -> None:
        """Store the snapshot."""


class Closed(EngineError):
    """The operation was abandoned. Nothing more is written, and no call may begin."""


class Entry:
    """A resource of the old checkpoint. The run may change its state or mark it as removed.

    `carried` means that the state is carried forward: it is written unchanged among the new states.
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

    def __init__(self, snapshot: Snapshot, save: SnapshotWriter | None) -> None:
        self._save = save
        self._extra = snapshot.extra
        self._base = [Entry(state) for state in snapshot.resources]
        self._live = {entry.state.urn: entry for entry in self._base if not entry.state.delete}
        self._finished: dict[str, ResourceState] = {}
        self._renamed: dict[str, str] = {}
        # Only `creating` is kept, because such a resource may exist although its id is unknown.
        self._pending_creates = tuple(op for op in snapshot.pending if op.kind == "creating")
        self._unresolved = {op.resource.urn: op for op in snapshot.pending if op.kind in _RESOLVABLE_KINDS}
        self._pending: dict[int, PendingOperation] = {}
        self._last_token = 0
        self._lock = threading.Condition()
        self._written_revision = 0
        self._synced_revision = 0  # the last revision that survives a crash of the machine
        # Other pending operations are dropped.
        self._revision = len(snapshot.pending) - len(self._pending_creates) - len(self._unresolved)
        self._writing = False
        self._closed = False

    def old(self, urn: str) -> Entry | None:
        """Return the live entry of a URN in the old checkpoint, unless this run replaced or removed it."""
        entry = self._live.get(urn)
        return None if entry is None or entry.gone else entry

    def new(self, urn: str) -> ResourceState | None:
        """Return the state that this run recorded for a URN."""
        return self._finished.get(urn)

    def awaits_creation(self, urns: Collection[str]) -> bool:
        """Return whether one of the resources, or a descendant of one, has no id yet."""
        if not urns:
            return False
        watched_urns = set(urns)
        for urn, state in list(self._finished.items()):  # parents come before their children
            if urn in watched_urns or state.parent in watched_urns:
                if state.custom and not state.id:
                    return True
                if not state.custom:
                    watched_urns.add(urn)
        return False

    def provider(self, urn: str, id_: str) -> ResourceState | None:
        """Return the state of a provider by URN and id, from this run or from the old checkpoint."""
        states = (*self._finished.values(), *(entry.state for entry in self._base))
        return next((state for state in states if state.urn == urn and state.id == id_), None)

    def entries(self) -> list[Entry]:
        """Return the remaining entries of the old checkpoint, in file order."""
        return [entry for entry in self._base if not (entry.gone or entry.carried)]

    def begin(self, kind: str, state: ResourceState) -> int:
        """Record a provider call as pending, durably, and return its token."""
        with self._lock:
            self._last_token += 1
            token = self._last_token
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

        `old` is the entry that it replaces, and `token` identifies the completed call.
        """
        with self._lock:
            if old is not None:
                self._rename(old.state.urn, state.urn)
                self._take_position(old, state)
                old.gone = True
            if old is None or old.state is not state:
                self._revision += 1
            self._finished[state.urn] = state
            self._end_call(token)

    def carry_forward(self, urns: Iterable[str]) -> None:
        """Move old entries and their dependencies before the states that are recorded next.

        They are kept unchanged, without a step.
        """
        with self._lock:
            for urn in urns:
                self._carry(urn)

    def supersede(self, state: ResourceState, old: Entry, *, token: int | None = None) -> None:
        """Record the replacement of an old entry.

        The old resource is marked for deletion, unless it was already deleted.
        """
        with self._lock:
            self._take_position(old, state)
            if old.state.pending_replacement:
                old.gone = True
                self._rename(old.state.urn, state.urn)  # later resources still refer to it
            else:
                old.state = altered(old.state, delete=True)
            self._finished[state.urn] = state
            self._revision += 1
            self._end_call(token)

    def mark(self, entry: Entry, *, token: int | None = None, **changes: Any) -> None:
        """Change fields of an old entry."""
        with self._lock:
            self._undo_carry(entry)
            entry.state = altered(entry.state, **changes)
            self._revision += 1
            self._end_call(token)

    def remove(self, entry: Entry, *, token: int | None = None) -> None:
        """Remove an old entry, because the resource no longer exists or is no longer managed."""
        with self._lock:
            self._undo_carry(entry)
            entry.gone = True
            self._revision += 1
            self._end_call(token)

    def amend(self, urn: str, **changes: Any) -> ResourceState:
        """Change fields of a state that this run recorded, and return it."""
        with self._lock:
            state = self._finished[urn]
            if any(not same(getattr(state, name), value) for name, value in changes.items()):
                self._finished[urn] = state = altered(state, **changes)
                self._revision += 1
            return state

    def rename(self, old: str, new: str) -> None:
        """Replace one URN with another in all references from now on."""
        with self._lock:
            self._rename(old, new)

    def change_remaining(self, change: Callable[[ResourceState], ResourceState]) -> None:
        """Apply a function to every remaining old entry.

        An entry counts as unchanged if the function returns the same object.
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
        """Use the recorded states as the base checkpoint for later steps."""
        with self._lock:
            snapshot = self.snapshot()
            self._base = [Entry(state) for state in snapshot.resources]
            self._live = {entry.state.urn: entry for entry in self._base if not entry.state.delete}
            self._finished.clear()
            self._renamed.clear()

    def clear_pending_creates(self) -> None:
        """Drop the pending creations of earlier runs."""
        with self._lock:
            self._revision += bool(self._pending_creates)
            self._pending_creates = ()

    def resolve_create(self, operation: PendingOperation) -> None:
        """Drop a pending creation of an earlier run, whose outcome is now known."""
        with self._lock:
            self._pending_creates = tuple(op for op in self._pending_creates if op is not operation)
            self._revision += 1

    def adopt(self, operation: PendingOperation, state: ResourceState) -> None:
        """Replace a pending creation of an earlier run with the resource that it created.

        The resource is added as an old entry. A live entry with the same URN is marked as replaced.
        """
        with self._lock:
            replaced, entry = self.old(state.urn), Entry(state)
            dependencies = state.needs()
            position = len(self._base)
            if replaced is not None:
                index = self._base.index(replaced)
                if dependencies.isdisjoint(later.state.urn for later in self._base[index:] if not later.gone):
                    position = index  # before the resources that depend on the URN
                if replaced.state.pending_replacement and position == index:
                    replaced.gone = True
                else:
                    replaced.state = altered(replaced.state, delete=True)
            self._base.insert(position, entry)
            self._live[state.urn] = entry
            self.resolve_create(operation)

    def resolve_interrupted(self, urn: str) -> None:
        """Drop the interrupted operation of a resource, whose outcome is now known."""
        with self._lock:
            self._revision += self._unresolved.pop(urn, None) is not None

    @property
    def interrupted(self) -> tuple[str, ...]:
        """URNs of recorded resources whose update or deletion an earlier run did not finish.

        They stay recorded as pending until their outcome is known.
        """
        return tuple(op.resource.urn for op in self._interrupted())

    @property
    def pending_creates(self) -> tuple[PendingOperation, ...]:
        """Creations that earlier runs did not finish."""
        return self._pending_creates

    @property
    def deployed(self) -> bool:
        """Whether the state has resources or pending operations."""
        return bool(self._finished or self._pending_creates or self._pending or self.entries())

    @property
    def has_pending_calls(self) -> bool:
        """Whether a provider call is in progress."""
        return bool(self._pending)

    @property
    def closed(self) -> bool:
        """Whether the operation was abandoned."""
        return self._closed

    def commit(self, *, forced: bool = True) -> None:
        """Block until all recorded changes are stored.

        Raises the errors of `save`, or JournalClosed if the operation was abandoned.
        """
        with self._lock:
            target_revision = self._revision if self._save is not None else 0
            while (
                self._synced_revision if forced else self._written_revision
            ) < target_revision and not self._closed:
                if self._writing:
                    self._lock.wait()
                else:
                    self._write(forced=forced)
            if self._closed:
                raise Closed("the operation was abandoned")

    def flush(self) -> None:
        """Write the changes so far, if there are any. Errors are left for the next `commit` to raise."""
        with self._lock, contextlib.suppress(EngineError):
            due = self._save is not None and self._synced_revision < self._revision
            if due and not (self._closed or self._writing):
                self._write()

    def close(self) -> None:
        """Write the changes so far, with running calls as pending, and prevent further writes.

        Waits for a running write.
        """
        with self._lock:
            self._closed = True
            self._lock.wait_for(lambda: not self._writing)
            if self._save is not None and self._synced_revision < self._revision:
                self._write()

    def snapshot(self) -> Snapshot:
        """Return the current state."""
        resources: Iterable[ResourceState] = (
            *self._finished.values(),
            *(entry.state for entry in self.entries()),
        )
        if self._renamed:
            resources = with_renamed_references(tuple(resources), self._renamed)
        return Snapshot(
            resources=tuple(resources),
            pending=(*self._pending_creates, *self._interrupted(), *self._pending.values()),
            extra=self._extra,
        )

    def _interrupted(self) -> Iterator[PendingOperation]:
        return (op for urn, op in self._unresolved.items() if self.old(urn) is not None)

    def _write(self, *, forced: bool = True) -> None:
        """Write once. The caller must hold the lock, which is released during the write."""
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
        self._written_revision = revision
        if forced:
            self._synced_revision = revision

    def _carry(self, urn: str) -> None:
        entry = self.old(urn)
        if entry is None or entry.carried or urn in self._finished:
            return
        entry.carried = True
        for dependency in sorted(entry.state.needs()):
            self._carry(dependency)
        self._finished[urn] = entry.state
        self._revision += 1

    def _undo_carry(self, entry: Entry) -> None:
        """Undo `carry_forward` for an entry."""
        if entry.carried:
            entry.carried = False
            del self._finished[entry.state.urn]

    def _take_position(self, entry: Entry, state: ResourceState) -> None:
        """Replace an entry with a new state. If it was carried forward, the state takes its position."""
        if entry.state.urn == state.urn:
            entry.carried = False
        else:
            self._undo_carry(entry)

    def _end_call(self, token: int | None) -> None:
        if token is not None:
            del self._pending[token]
            self._revision += 1

    def _rename(self, old: str, new: str) -> None:
        if old != new:
            self._renamed[old] = new
            self._revision += 1


def _save_checked(snapshot: Snapshot, save: SnapshotWriter, *, forced: bool) -> None:
    problem = integrity.problem(snapshot.resources)
    if problem is None:
        save(snapshot, forced=forced)
        return
    # Losing the record of real resources would be worse than a state that needs repair.
    save(dataclasses.replace(snapshot, integrity_error=problem), forced=True)
    raise CheckpointRefused(f"the resulting state failed the integrity check: {problem}; it was saved anyway")
