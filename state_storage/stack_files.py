"""A stack's files: the checkpoint with its backup, and the other files of Pulumi's layout.

While a stack is held, by a lock or by a claim, its holder looks up the names of its files only once: on S3
each look-up costs as much as a write. A holder that was cut off may have lost its lock without knowing. So
each write of a checkpoint replaces only the one that was read: the storage decides who was first.
"""

import contextlib
import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from state_storage import compression, locks
from state_storage.backend import Backend, RemoteBackend
from state_storage.compression import EXTENSIONS, Compression
from state_storage.errors import CheckpointRefused, StackNotFound
from state_storage.history import History
from state_storage.listing import CHECKPOINT, STACKS, ListedStack, Seen, checkpoint_keys, listed
from state_storage.lock_leases import Lease
from state_storage.pages import oldest_first
from state_storage.parallel_requests import ParallelRequests
from state_storage.stack_names import StackRef, is_name
from state_storage.system import REAL, System

_META_KEY: Final = ".pulumi/meta.yaml"
_META: Final = b"version: 1\n"

ABSENT: Final = ""
"""The version of a stack that does not exist or has nothing deployed."""


def version_of(data: bytes) -> str:
    """Return the version token of a checkpoint's bytes."""
    return hashlib.sha256(data).hexdigest()[:32]


@dataclass(frozen=True, kw_only=True)
class StorageOptions:
    """Options for stored files: Pulumi's PULUMI_DIY_BACKEND_ variables."""

    compression: Compression = "none"
    """Compression of new checkpoints, history entries and backups. Reading supports all."""
    backups: bool = True
    """Whether each operation leaves a copy of the checkpoint (not DISABLE_CHECKPOINT_BACKUPS)."""
    retain_checkpoints: bool = False
    """Whether a copy of every written checkpoint is kept (RETAIN_CHECKPOINTS)."""
    history_limit: int | None = None
    """Maximum number of history entries per stack, with their backups. None keeps all, as Pulumi does."""
    environment: Mapping[str, str] = field(default_factory=dict)
    """Environment of history entries, such as `git.head`."""
    keeps_versions: Callable[[], bool] = lambda: False
    """Whether the storage keeps earlier checkpoints by itself: then there are neither history nor backups."""


PULUMI_DEFAULTS: Final = StorageOptions()
"""The defaults of Pulumi's CLI."""


@dataclass
class _Held:
    """What is known of a stack's files while its lock is held."""

    lease: Lease | None = None
    look: Future[object] | None = None
    """The look for others' locks, which is over before the first write."""
    present: Sequence[str] | None = None
    """Keys of its checkpoints, the valid one last. None if they were not looked up yet."""
    content: bytes | None = None
    """The valid checkpoint file as it was read or written last."""
    unanswered: bytes | None = None
    """What the last write had, if it failed. It may be stored nevertheless."""
    backup: Future[object] | None = None
    """The write of the checkpoint before the operation to `.bak`."""

    def wait_for_backup(self) -> None:
        """Return when the backup has ended, whether or not it has succeeded."""
        if self.backup:
            with contextlib.suppress(Exception):
                self.backup.result()


class Storage:
    """The stacks of one backend. Operations on different stacks never wait for each other. Thread-safe."""

    def __init__(
        self, backend: Backend, options: StorageOptions = PULUMI_DEFAULTS, system: System = REAL
    ) -> None:
        self.backend = backend
        self.system = system
        self._remote = backend if isinstance(backend, RemoteBackend) else None
        self._requests = ParallelRequests(is_parallel=self._remote is not None, system=system)
        self.history = History(
            backend,
            options.compression,
            limit=options.history_limit,
            backups=options.backups,
            environment=options.environment,
            requests=self._requests,
            system=system,
        )
        self._options = options
        self._seen = Seen(system)
        self._first_read = system.lock()
        self._checked = False
        self._held: dict[StackRef, _Held] = {}

    @contextlib.contextmanager
    def locked(
        self, stack: StackRef, timeout: float = 0.0, given_up: Callable[[], bool] = lambda: False
    ) -> Iterator[None]:
        """Hold the stack's lock. Waits at most `timeout` seconds, then raises ConcurrentUpdateError.

        Raises WaitCanceled as soon as `given_up` returns True while waiting.
        """
        self._check_meta(create=True)
        with locks.held(self.backend, stack, timeout, given_up, self.system) as lease:
            held = self._held[stack] = _Held(lease)
            try:
                yield
            finally:
                del self._held[stack]
                held.wait_for_backup()
            if held.backup:
                held.backup.result()  # raises its error

    @contextlib.contextmanager
    def claimed(self, stack: StackRef) -> Iterator[None]:
        """Hold the stack without a lock of its own, for a storage that decides who was first.

        Others' locks are respected. Who takes one reads the state after that, and may write whatever has
        become of it since: Pulumi's CLI does, and so did this platform before 0.2.0. So a lock that is there
        after the last write, and was not before the first one, means that this write may be undone.
        Raises ConcurrentUpdateError for either: then decide again on the state that is there.
        """
        self._check_meta(create=True)
        look = partial(locks.refuse_if_locked, self.backend, stack)
        held = self._held[stack] = _Held(look=self._requests.begin(look))
        if self._remote and (key := self._seen.key(stack)) and (content := self._remote.recent(key)):
            # The state that the caller has decided on. If it has moved, the first write is refused.
            held.present, held.content = [key], content
        try:
            yield
        finally:
            del self._held[stack]
            held.wait_for_backup()
        if held.backup:
            held.backup.result()
            look()

    def check(self) -> None:
        """Check with one cheap request that the backend can be read. Raises BackendError."""
        self.backend.read(_META_KEY)

    def cancel(self, stack: StackRef) -> int:
        """Delete every lock of the stack and return their number."""
        return locks.break_all(self.backend, stack)

    def cancel_abandoned(self, stack: StackRef, older_than_seconds: float) -> int:
        """Delete the locks of operations that no longer run, and return their number."""
        return locks.break_abandoned(self.backend, stack, older_than_seconds)

    def load(self, stack: StackRef, *, fresh: bool = False) -> bytes | None:
        """Return the uncompressed checkpoint, None if the stack does not exist.

        While a thread of this process holds the stack, that is the holder's version. It is outdated if the
        holder has lost its lease, so other threads pass `fresh`.
        """
        self._check_meta(create=False)
        held = None if fresh else self._held.get(stack)
        if held is None and (key := self._seen.key(stack)) and (data := self.backend.read(key)):
            return compression.unpack(data, f"{self.backend.url}/{key}")
        if held:
            self._known(stack)
            found, data = held.present or [], held.content
        else:
            found, data = self._latest(stack)
        if data is None:
            return None
        if len(found) == 1:
            self._note(stack, found[0])
        return compression.unpack(data, f"{self.backend.url}/{found[-1]}")

    def age(self, stack: StackRef) -> float | None:
        """Return the checkpoint's age in seconds, by the storage's clock; None: there is none."""
        found = self._known(stack).present
        return self.backend.age(found[-1]) if found else None

    @contextlib.contextmanager
    def named(self, stack: StackRef) -> Iterator[None]:
        """Add the stack's name and the locations of its backups to a CheckpointRefused error."""
        try:
            yield
        except CheckpointRefused as error:
            raise CheckpointRefused(
                f"stack {stack}: {error} (file {self.backend.url}/{stack.checkpoint_key}; the state "
                "before the last operation is in the .bak file next to it, and earlier states are in "
                f"{stack.backups_folder})"
            ) from error

    def save(self, stack: StackRef, data: bytes, *, forced: bool = True) -> None:
        """Replace the checkpoint durably. `forced` is that of backends.

        After the first write under a lock, the previous checkpoint is written to `.bak`. Later writes keep
        this copy, which is more useful than a state from the middle of an operation. Raises Replaced, and
        writes nothing, if another process has written the checkpoint since it was read here.
        """
        held = self._known(stack)
        if held.lease:
            held.lease.confirm()
        if held.look:
            held.look.result()
        key = stack.checkpoint_key + EXTENSIONS[self._options.compression]
        if held.unanswered is not None and self.backend.read(key) == held.unanswered:
            self._stored(stack, held, key, held.unanswered)
        held.unanswered = packed = compression.pack(data, self._options.compression)
        *older, newest = held.present or [key]
        known = held.content
        if newest != key:
            # The compression was changed. Only the file that was read tells whether the state has changed.
            known = self.backend.read(key) if key in older else None
            self.backend.replace(newest, packed, held.content)
        self.backend.replace(key, packed, known, forced=forced)
        self._stored(stack, held, key, packed)
        if self._options.retain_checkpoints:
            self.backend.write(f"{key}.{int(self.system.time() * 1e9)}", packed)

    def _stored(self, stack: StackRef, held: _Held, key: str, packed: bytes) -> None:
        """Note the checkpoint that was written, and begin to back up the one before the operation."""
        self._note(stack, key)
        earlier = held.present or [key]
        if not held.backup:
            held.backup = self._requests.begin(partial(self._back_up, earlier[-1], held.content))
        for one in earlier:
            if one != key:
                self.backend.delete(one)
        held.present, held.content, held.unanswered = [key], packed, None

    def _back_up(self, key: str, content: bytes | None) -> None:
        if content is not None and not self._options.keeps_versions():  # None: the stack is new
            self.backend.write(f"{key}.bak", content, durable=False)

    def _note(self, stack: StackRef, key: str) -> None:
        """Remember the key of a stack's only checkpoint if looking it up costs as much as reading it."""
        if self._remote:
            self._seen.note(stack, key)

    def record(self, stack: StackRef, entry: Mapping[str, Any], checkpoint: bytes) -> None:
        """Add a history entry with the present checkpoint, and a backup of the checkpoint."""
        if not self._options.keeps_versions():
            self.history.record(stack, entry, checkpoint)

    def stacks(self, project: str) -> list[str]:
        """Return the names of a project's stacks, sorted."""
        matches = map(CHECKPOINT.fullmatch, self.backend.list(f"{STACKS}/{project}"))
        return sorted({match["stack"] for match in matches if match and is_name(match["stack"])})

    def listed(self, project: str, prefix: str = "", after: str = "") -> Iterator[ListedStack]:
        """Yield the project's stacks whose names start with `prefix` and sort after `after`, sorted by name.

        Requests each page of the listing only when it is needed. Remembers the checkpoints' keys for `load`.
        """
        for one in listed(self.backend, project, prefix, after):
            if one.key:
                self._seen.note(StackRef(project, one.name), one.key)
            yield one

    def projects(self) -> list[str]:
        """Return the names of projects that have or had stacks, sorted."""
        self._check_meta(create=False)
        return [name for name in self.backend.list(STACKS) if is_name(name)]

    def locked_stacks(self, project: str) -> set[str]:
        """Return the names of the project's locked stacks."""
        folder = locks.folder_of(project)
        return {name for name in self.backend.list(folder) if self.backend.list(f"{folder}/{name}")}

    def remove(self, stack: StackRef, *, backups: bool = False, last_write: bytes | None = None) -> None:
        """Delete checkpoint, tags and history. Raises StackNotFound.

        `.bak` files and backups are deleted only with `backups`. `last_write` is as in `retire`.
        """
        if not self.retire(stack, last_write):
            raise StackNotFound(f"no stack named {stack.name!r} found in project {stack.project!r}")
        self.backend.delete(stack.tags_key)
        self.history.remove(stack, backups=backups)
        if backups:
            for extension in EXTENSIONS.values():
                self.backend.delete(f"{stack.checkpoint_key}{extension}.bak")

    def retire(self, stack: StackRef, last_write: bytes | None = None) -> bool:
        """Delete the stack's checkpoint, but keep a copy as `.bak`. Return whether there was one.

        A holder without a lock passes `last_write`: a checkpoint that keeps others from writing until it is
        deleted.
        """
        held = self._known(stack)
        if not held.present or held.content is None:
            return False
        if held.look:
            held.look.result()
        # Storage copies and deletes without a condition. These writes fail if the checkpoint has changed.
        self.backend.replace(held.present[-1], held.content, held.content)
        for key in held.present:
            self.backend.copy(key, f"{key}.bak")
        if last_write:
            packed = compression.pack(last_write, self._options.compression)
            self.backend.replace(held.present[-1], packed, held.content)
        for key in held.present:
            self.backend.delete(key)
        held.present, held.content = [], None
        return True

    def _known(self, stack: StackRef) -> _Held:
        """Return what is known of the stack's files, after reading them if nothing is."""
        held = self._held.get(stack) or _Held()
        if held.present is None:
            latest = self._latest(stack)
            # Readers share the holder's knowledge. Only the first result counts: the holder may have decided
            # on it, and a newer one would let its conditional write replace another process's update.
            with self._first_read:
                if held.present is None:
                    held.content, held.present = latest[1], latest[0]
        return held

    def _latest(self, stack: StackRef) -> tuple[Sequence[str], bytes | None]:
        """Return the keys of the stack's checkpoints, and the content of the last one, which is valid."""
        if self._remote:
            return self._remote.latest(*checkpoint_keys(stack))
        found = oldest_first(self.backend.modified(*checkpoint_keys(stack)))
        return found, self.backend.read(found[-1]) if found else None

    def _check_meta(self, *, create: bool) -> None:
        if self._checked:
            return
        meta = self.backend.read(_META_KEY)
        if meta is None:
            self._refuse_legacy_layout()
            if create:
                self.backend.write(_META_KEY, _META)
        elif meta.split() != _META.split():
            raise CheckpointRefused(
                f"{self.backend.url}/{_META_KEY} contains {meta[:40]!r}; this engine supports only layout "
                "'version: 1'"
            )
        self._checked = meta is not None or create

    def _refuse_legacy_layout(self) -> None:
        legacy = [name for name in self.backend.list(STACKS) if CHECKPOINT.fullmatch(name)]
        if legacy:
            raise CheckpointRefused(
                f"{self.backend.url} has stacks in the legacy layout without projects ({legacy[0]}); "
                "upgrade it with `pulumi state upgrade`"
            )
