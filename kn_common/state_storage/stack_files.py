"""Reads and writes a stack's checkpoint, its backup, and the other files of Pulumi's layout.

While a stack is locked or claimed, the holder looks up its file names only once, because on S3 a lookup costs
as much as a write. After a network partition, a holder may have lost its lock without noticing. Each write is
therefore conditional on the checkpoint that was read, so the storage decides which writer succeeds.
"""

import contextlib
import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from kn_common.expiring_cache import ExpiringCache
from kn_common.state_storage import compression, locks
from kn_common.state_storage.backend import Backend, RemoteBackend
from kn_common.state_storage.compression import EXTENSIONS, Compression
from kn_common.state_storage.errors import CheckpointRefused, StackNotFound
from kn_common.state_storage.history import History
from kn_common.state_storage.listing import CHECKPOINT, KEY_CACHE_SECONDS, STACKS, ListedStack, list_stacks
from kn_common.state_storage.lock_leases import Lease
from kn_common.state_storage.pages import oldest_first
from kn_common.state_storage.parallel_requests import ParallelRequests
from kn_common.state_storage.stack_names import StackRef, is_name
from kn_common.system import REAL, System

_META_KEY: Final = ".pulumi/meta.yaml"
_META: Final = b"version: 1\n"

ABSENT: Final = ""
"""The version of a stack that does not exist or has nothing deployed."""


def checkpoint_version(data: bytes) -> str:
    """Return the version token of a checkpoint's bytes."""
    return hashlib.sha256(data).hexdigest()[:32]


def is_placeholder(document: Mapping[str, Any]) -> bool:
    """Whether a checkpoint is the first of the two that `pulumi stack init` writes. It has version 0."""
    body = document.get("checkpoint")
    return document.get("version") == 0 and isinstance(body, dict) and "latest" not in body


@dataclass(frozen=True, kw_only=True)
class StorageOptions:
    """Options for stored files: Pulumi's PULUMI_DIY_BACKEND_ variables."""

    compression: Compression = "none"
    """Compression for new checkpoints, history entries and backups. All formats can be read."""
    backups: bool = True
    """Whether each operation leaves a copy of the checkpoint (not DISABLE_CHECKPOINT_BACKUPS)."""
    retain_checkpoints: bool = False
    """Whether a copy of every written checkpoint is kept (RETAIN_CHECKPOINTS)."""
    history_limit: int | None = None
    """Maximum number of history entries per stack, with their backups. None keeps all, as Pulumi does."""
    environment: Mapping[str, str] = field(default_factory=dict)
    """Environment of history entries, such as `git.head`."""
    keeps_versions: Callable[[], bool] = lambda: False
    """Whether the storage is versioned. If so, no history and no backups are written."""
    has_holder_ended: locks.HolderCheck = lambda _: False
    """Recognizes abandoned locks of other hosts before they expire."""


PULUMI_DEFAULTS: Final = StorageOptions()
"""The defaults of Pulumi's CLI."""


@dataclass
class _LockedStack:
    """Cached state of a stack's files while its lock is held."""

    lease: Lease | None = None
    look: Future[object] | None = None
    """The check for other locks, which completes before the first write."""
    present: Sequence[str] | None = None
    """Keys of the stack's checkpoints, with the current one last. None until they are looked up."""
    content: bytes | None = None
    """The content of the current checkpoint, as last read or written."""
    unanswered: bytes | None = None
    """The content of the last write, if it failed. It may have been stored anyway."""
    backup: Future[object] | None = None
    """The pending write of the previous checkpoint to `.bak`."""

    def wait_for_backup(self) -> None:
        """Wait for the backup to finish, ignoring errors."""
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
        self._key_cache = ExpiringCache[StackRef, str](KEY_CACHE_SECONDS, system)
        self._first_read = system.lock()
        self._is_meta_checked = False
        self._locked_stacks: dict[StackRef, _LockedStack] = {}

    @contextlib.contextmanager
    def locked(
        self, stack: StackRef, timeout: float = 0.0, is_canceled: Callable[[], bool] = lambda: False
    ) -> Iterator[None]:
        """Hold the stack's lock. Waits at most `timeout` seconds, then raises ConcurrentUpdateError.

        Raises WaitCanceled as soon as `is_canceled` returns True while waiting.
        """
        self._check_meta(create=True)
        with locks.acquire_lock(self.backend, stack, timeout, is_canceled, self.system) as lease:
            state = self._locked_stacks[stack] = _LockedStack(lease)
            try:
                yield
            finally:
                del self._locked_stacks[stack]
                state.wait_for_backup()
            if state.backup:
                state.backup.result()  # Raises if the backup failed.

    @contextlib.contextmanager
    def claimed(self, stack: StackRef) -> Iterator[None]:
        """Hold the stack without a lock, on storage that supports conditional writes.

        Other locks are respected. A lock holder reads the state after locking, and may then overwrite it
        unconditionally, as Pulumi's CLI does. A lock that appears between the first and the last
        write therefore means that the write may be undone.

        Raises ConcurrentUpdateError in both cases. The caller must then decide again on the current state.
        """
        self._check_meta(create=True)
        check_locks = partial(locks.raise_if_locked, self.backend, stack)
        state = self._locked_stacks[stack] = _LockedStack(look=self._requests.submit(check_locks))
        if self._remote and (key := self._key_cache.get(stack)) and (content := self._remote.recent(key)):
            # This is the state that the caller based its decision on. If it has changed, the first write is
            # rejected.
            state.present, state.content = [key], content
        try:
            yield
        finally:
            del self._locked_stacks[stack]
            state.wait_for_backup()
        if state.backup:
            state.backup.result()
            check_locks()

    def check(self) -> None:
        """Check with one cheap request that the backend can be read. Raises BackendError."""
        self.backend.read(_META_KEY)

    def cancel(self, stack: StackRef) -> int:
        """Delete all locks of the stack, and return how many were deleted."""
        return locks.break_all(self.backend, stack)

    def cancel_abandoned(self, stack: StackRef, older_than_seconds: float) -> int:
        """Delete the locks of operations that are no longer running, and return the count."""
        return locks.break_abandoned(self.backend, stack, older_than_seconds, self._options.has_holder_ended)

    def load(self, stack: StackRef, *, fresh: bool = False) -> bytes | None:
        """Return the uncompressed checkpoint, or None if the stack does not exist.

        While a thread of this process holds the stack, this returns the holder's cached version. That version
        is stale if the holder has lost its lease, so other threads must pass `fresh`.
        """
        self._check_meta(create=False)
        state = None if fresh else self._locked_stacks.get(stack)
        if state is None and (key := self._key_cache.get(stack)) and (data := self.backend.read(key)):
            return compression.decompress(data, f"{self.backend.url}/{key}")
        if state:
            self._locked_state(stack)
            keys, data = state.present or [], state.content
        else:
            keys, data = self._read_latest(stack)
        if data is None:
            return None
        if len(keys) == 1:
            self._remember_key(stack, keys[0])
        return compression.decompress(data, f"{self.backend.url}/{keys[-1]}")

    def age(self, stack: StackRef) -> float | None:
        """Return the checkpoint's age in seconds by the storage's clock, or None if there is none."""
        keys = self._locked_state(stack).present
        return self.backend.age(keys[-1]) if keys else None

    @contextlib.contextmanager
    def annotate_errors(self, stack: StackRef) -> Iterator[None]:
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
        """Replace the checkpoint durably. `forced` is passed to the backend.

        After the first write under a lock, the previous checkpoint is written to `.bak`. Later writes keep
        this copy, which is more useful than a state from the middle of an operation. Raises Replaced, and
        writes nothing, if another process has written the checkpoint since it was read here.
        """
        state = self._locked_state(stack)
        if state.lease:
            state.lease.confirm()
        if state.look:
            state.look.result()
        key = stack.checkpoint_key + EXTENSIONS[self._options.compression]
        if state.unanswered is not None and self.backend.read(key) == state.unanswered:
            self._after_write(stack, state, key, state.unanswered)
        state.unanswered = compressed = compression.compress(data, self._options.compression)
        *older, newest = state.present or [key]
        expected = state.content
        if newest != key:
            # The compression has changed. Only the file that was read shows whether the state has changed.
            expected = self.backend.read(key) if key in older else None
            self.backend.replace(newest, compressed, state.content)
        self.backend.replace(key, compressed, expected, forced=forced)
        self._after_write(stack, state, key, compressed)
        if self._options.retain_checkpoints:
            self.backend.write(f"{key}.{int(self.system.time() * 1e9)}", compressed)

    def _after_write(self, stack: StackRef, state: _LockedStack, key: str, compressed: bytes) -> None:
        """Record the written checkpoint, and start backing up the previous one."""
        self._remember_key(stack, key)
        earlier = state.present or [key]
        if not state.backup:
            state.backup = self._requests.submit(partial(self._back_up, earlier[-1], state.content))
        for old_key in earlier:
            if old_key != key:
                self.backend.delete(old_key)
        state.present, state.content, state.unanswered = [key], compressed, None

    def _back_up(self, key: str, content: bytes | None) -> None:
        # A new stack has no content to back up.
        if content is not None and not self._options.keeps_versions():
            self.backend.write(f"{key}.bak", content, durable=False)

    def _remember_key(self, stack: StackRef, key: str) -> None:
        """Cache the key of a stack's only checkpoint, if a lookup costs as much as a read."""
        if self._remote:
            self._key_cache.put(stack, key)

    def record(self, stack: StackRef, entry: Mapping[str, Any], checkpoint: bytes) -> None:
        """Add a history entry with the current checkpoint, and a backup of the checkpoint."""
        if not self._options.keeps_versions():
            self.history.record(stack, entry, checkpoint)

    def stacks(self, project: str) -> list[str]:
        """Return the names of a project's stacks, sorted."""
        matches = map(CHECKPOINT.fullmatch, self.backend.list(f"{STACKS}/{project}"))
        return sorted({match["stack"] for match in matches if match and is_name(match["stack"])})

    def iter_stacks(
        self, project: str, prefix: str = "", after: str = "", *, eager: bool = False
    ) -> Iterator[ListedStack]:
        """Yield the project's stacks whose names start with `prefix` and sort after `after`, sorted by name.

        Unless `eager`, requests each page only when it is needed. Remembers the checkpoints' keys for `load`.
        """
        for entry in list_stacks(self.backend, project, prefix, after, eager=eager):
            if entry.key:
                self._key_cache.put(StackRef(project, entry.name), entry.key)
            yield entry

    def projects(self) -> list[str]:
        """Return the names of projects that have or had stacks, sorted."""
        self._check_meta(create=False)
        return [name for name in self.backend.list(STACKS) if is_name(name)]

    def locked_stacks(self, project: str) -> set[str]:
        """Return the names of the project's locked stacks."""
        folder = locks.folder_of(project)
        return {name for name in self.backend.list(folder) if self.backend.list(f"{folder}/{name}")}

    def remove(self, stack: StackRef, *, backups: bool = False, last_write: bytes | None = None) -> None:
        """Delete the checkpoint, tags and history. Raises StackNotFound.

        `.bak` files and backups are deleted only if `backups` is true. `last_write` is passed to `retire`.
        """
        if not self.retire(stack, last_write):
            raise StackNotFound(f"no stack named {stack.name!r} found in project {stack.project!r}")
        self.remove_leftovers(stack, backups=backups)

    def remove_leftovers(self, stack: StackRef, *, backups: bool = True) -> None:
        """Delete the other files of a retired stack. `.bak` goes last, so that `retired` finds the rest."""
        self.backend.delete(stack.tags_key)
        self.history.remove(stack, backups=backups)
        if backups:
            for extension in EXTENSIONS.values():
                self.backend.delete(f"{stack.checkpoint_key}{extension}.bak")

    def retired(self, project: str) -> Iterator[tuple[StackRef, bytes]]:
        """Yield each stack that has a `.bak` file but no checkpoint, with the content of that file."""
        files = set(self.backend.list(f"{STACKS}/{project}"))
        for file in sorted({file.removesuffix(".bak") for file in files} - files):
            if (match := CHECKPOINT.fullmatch(file)) and is_name(match["stack"]):
                stack, key = StackRef(project, match["stack"]), f"{STACKS}/{project}/{file}.bak"
                if (data := self.backend.read(key)) and not self._read_latest(stack)[0]:
                    yield stack, compression.decompress(data, key)

    def retire(self, stack: StackRef, last_write: bytes | None = None) -> bool:
        """Delete the stack's checkpoint, but keep a copy as `.bak`. Return whether there was one.

        A holder without a lock passes `last_write`, a checkpoint that blocks other writers until it is
        deleted.
        """
        state = self._locked_state(stack)
        if not state.present or state.content is None:
            return False
        if state.look:
            state.look.result()
        # Copies and deletes are unconditional. These conditional writes fail if the checkpoint has changed.
        self.backend.replace(state.present[-1], state.content, state.content)
        for key in state.present:
            self.backend.copy(key, f"{key}.bak")
        if last_write:
            compressed = compression.compress(last_write, self._options.compression)
            self.backend.replace(state.present[-1], compressed, state.content)
        for key in state.present:
            self.backend.delete(key)
        state.present, state.content = [], None
        return True

    def _locked_state(self, stack: StackRef) -> _LockedStack:
        """Return the cached state of a stack's files, reading them first if needed."""
        state = self._locked_stacks.get(stack) or _LockedStack()
        if state.present is None:
            latest = self._read_latest(stack)
            # Readers share the holder's cache. Keep only the first result, because the holder may already
            # have used it. A newer result would let the holder's conditional write overwrite another
            # process's update.
            with self._first_read:
                if state.present is None:
                    state.content, state.present = latest[1], latest[0]
        return state

    def _read_latest(self, stack: StackRef) -> tuple[Sequence[str], bytes | None]:
        """Return the keys of the stack's checkpoints, oldest first, and the content of the newest."""
        if self._remote:
            return self._remote.latest(*compression.checkpoint_keys(stack))
        keys = oldest_first(self.backend.modified(*compression.checkpoint_keys(stack)))
        return keys, self.backend.read(keys[-1]) if keys else None

    def _check_meta(self, *, create: bool) -> None:
        if self._is_meta_checked:
            return
        meta = self.backend.read(_META_KEY)
        if meta is None:
            self._reject_legacy_layout()
            if create:
                self.backend.write(_META_KEY, _META)
        elif meta.split() != _META.split():
            raise CheckpointRefused(
                f"{self.backend.url}/{_META_KEY} contains {meta[:40]!r}; this engine supports only layout "
                "'version: 1'"
            )
        self._is_meta_checked = meta is not None or create

    def _reject_legacy_layout(self) -> None:
        legacy = [name for name in self.backend.list(STACKS) if CHECKPOINT.fullmatch(name)]
        if legacy:
            raise CheckpointRefused(
                f"{self.backend.url} has stacks in the legacy layout without projects ({legacy[0]}); "
                "upgrade it with `pulumi state upgrade`"
            )
