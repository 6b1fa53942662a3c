"""History of a stack: one entry per finished operation, with the checkpoint after it."""

import contextlib
import json
import re
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from kn_common.state_storage import compression as packing
from kn_common.state_storage.backend import Backend
from kn_common.state_storage.compression import EXTENSIONS, Compression
from kn_common.state_storage.errors import CheckpointRefused
from kn_common.state_storage.listing import CHECKPOINT
from kn_common.state_storage.parallel_requests import ParallelRequests
from kn_common.state_storage.stack_names import StackRef
from kn_common.system import REAL, System

_ENTRY: Final = re.compile(r"(?P<base>.+)\.history\.json(\.gz|\.zst)?")


class History:
    """History and backups of the stacks of one backend. Thread-safe."""

    def __init__(
        self,
        backend: Backend,
        compression: Compression,
        *,
        limit: int | None,
        backups: bool,
        environment: Mapping[str, str],
        requests: ParallelRequests,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._last_stamp = 0
        self._backend = backend
        self._requests = requests
        self._compression = compression
        self._limit = limit
        self._backups = backups
        self._environment = dict(environment)

    def record(self, stack: StackRef, entry: Mapping[str, Any], checkpoint: bytes) -> None:
        """Add an entry, a copy of the checkpoint and a backup of it.

        The files are written without fsync, because only the checkpoint itself must survive a crash.
        """
        # Entries are named and ordered by their time, and the clock may return the same time twice.
        stamp = self._last_stamp = max(int(self._system.time() * 1e9), self._last_stamp + 1)
        base = f"{stack.history_folder}/{stack.name}-{stamp}"
        entry = {**entry, "environment": {**entry.get("environment", {}), **self._environment}}
        text = json.dumps(entry, separators=(",", ":"), ensure_ascii=False)
        extension = f"json{EXTENSIONS[self._compression]}"
        checkpoint_key, backup = (
            f"{base}.checkpoint.{extension}",
            f"{stack.backups_folder}/{stack.name}.{stamp}.{extension}",
        )
        requests = [
            lambda: self._prune(stack, newest=f"{stack.name}-{stamp}.history.{extension}"),
            lambda: self._write(f"{base}.history.{extension}", text.encode()),
            lambda: self._write(checkpoint_key, checkpoint),
        ]
        if self._backups and self._requests.is_parallel:
            requests.append(lambda: self._write(backup, checkpoint))
        elif self._backups:
            requests.append(lambda: self._backend.copy(checkpoint_key, backup))
        self._requests(*requests)

    def entries(self, stack: StackRef, *, page_size: int = 0, page: int = 1) -> list[dict[str, Any]]:
        """Return the entries, newest first.

        `page_size` limits their number, and 0 returns all. `page` counts from 1. Pages past the end are
        empty. Entries that a power failure corrupted are skipped.
        """
        names = self._list_entry_names(stack)[::-1]
        if page_size > 0:
            start = (max(page, 1) - 1) * page_size
            names = names[start : start + page_size]
        keys = [f"{stack.history_folder}/{name}" for name in names]
        entries = []
        for key in keys:
            with contextlib.suppress(ValueError, CheckpointRefused):
                entries.append(json.loads(packing.decompress(self._backend.read(key) or b"", key)))
        return entries

    def remove(self, stack: StackRef, *, backups: bool) -> None:
        """Delete the stack's entries, and with `backups` its backups."""
        for folder in (stack.history_folder, stack.backups_folder) if backups else (stack.history_folder,):
            for name in self._backend.list(folder):
                self._backend.delete(f"{folder}/{name}")

    def prune(self, stack: StackRef) -> None:
        """Apply the limit to what Pulumi's CLI has written. Its backups have times of their own."""
        if self._limit is not None and (names := self._list_entry_names(stack)):
            self._prune(stack, newest=names[-1])
            backups = (
                name for name in self._backend.list(stack.backups_folder) if CHECKPOINT.fullmatch(name)
            )
            for name in sorted(backups, reverse=True)[self._limit :]:
                self._backend.delete(f"{stack.backups_folder}/{name}")

    def _list_entry_names(self, stack: StackRef) -> list[str]:
        return [name for name in self._backend.list(stack.history_folder) if _ENTRY.fullmatch(name)]

    def _prune(self, stack: StackRef, *, newest: str) -> None:
        """Delete all entries over the limit, each after its checkpoint and backup.

        `newest` is the latest entry, which may be written concurrently.
        """
        if self._limit is None:
            return
        names = [name for name in self._list_entry_names(stack) if name != newest]
        for name in names[: max(len(names) + 1 - self._limit, 0)]:
            base, _, extension = name.rpartition(".history.")
            stamp = base.removeprefix(f"{stack.name}-")
            self._requests(
                partial(self._backend.delete, f"{stack.history_folder}/{base}.checkpoint.{extension}"),
                partial(self._backend.delete, f"{stack.backups_folder}/{stack.name}.{stamp}.{extension}"),
            )
            self._backend.delete(f"{stack.history_folder}/{name}")

    def _write(self, key: str, data: bytes) -> None:
        self._backend.write(key, packing.compress(data, self._compression), durable=False)
