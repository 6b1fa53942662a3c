"""Stores build entries and logs in a bucket. They expire after `storageContextDays`."""

from collections.abc import Iterable
from itertools import islice
from typing import Final

from automation.builds.entries import (
    INDEX,
    Entry,
    IndexedBuild,
    builds_of_correlation,
    dump_entry,
    entries_folder,
    entry_key,
    load_entry,
)
from automation.concurrency.listings import Scan
from automation.ports import ByteStream, ObjectStore
from components import naming
from kn_common.system import REAL, System

_MAX_ENTRIES_PER_ID: Final = 20
"""Number of a tenant's entries after which the search for a build ID stops."""
_THREADS: Final = 8


class Archive:
    """Archive of builds. Every method except `close` raises DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self.objects = objects
        self._threads = system.executor(_THREADS, "entries")

    def put(self, *entries: Entry) -> None:
        """Store entries and their index keys."""
        keys = (key for entry in entries for key in (*entry.index_keys, entry.correlated_key))
        objects = [(key, b"", "application/octet-stream") for key in keys]
        self.put_objects(*objects, *((entry.key, dump_entry(entry), "application/json") for entry in entries))

    def put_objects(self, *objects: tuple[str, bytes, str]) -> None:
        """Store (key, body, content type) objects in parallel, because an event is waiting."""
        for _ in self._threads.map(lambda item: self.objects.put(*item), objects):
            pass  # raises the first error, after all writes were submitted

    def find(self, build_id: str, tenant: str = "") -> Entry | None:
        """Return the latest build with this ID, or None. Senders choose IDs, so tenants may share one."""
        return self._find_in(entries_folder(build_id), tenant)

    def find_retained(self, build_id: str, tenant: str = "") -> Entry | None:
        """Like `find`, for an expired build whose revision is retained."""
        return self._find_in(naming.retained_build_key(entries_folder(build_id)), tenant)

    def _find_in(self, folder: str, tenant: str) -> Entry | None:
        keys, entries = self.objects.keys(folder), list[Entry]()
        while len(entries) < _MAX_ENTRIES_PER_ID and (batch := list(islice(keys, _MAX_ENTRIES_PER_ID))):
            entries += (entry for entry in self._load(batch) if entry.function.matches(tenant))
        return max(entries, key=lambda entry: entry.requested_at, default=None)

    def correlated(self, correlation_id: str) -> list[Entry]:
        """Return the builds with a correlation id, newest first."""
        folder = builds_of_correlation(correlation_id)
        names = (key.split("/")[-2:] for key in islice(self.objects.keys(folder), INDEX.limit))
        entries = self._load(entry_key(*name) for name in names)
        return sorted(entries, key=lambda entry: entry.requested_at, reverse=True)

    def reload(self, entry: Entry) -> Entry | None:
        """Return the current entry of a build, or None if it does not exist."""
        return next(iter(self._load([entry.key])), None)

    def load(self, builds: Iterable[IndexedBuild]) -> list[Entry]:
        """Return the entries of indexed builds, skipping deleted entries."""
        return self._load(entry_key(build.build_id, build.job_name) for build in builds)

    def scan(self, scope: str = "") -> Scan:
        """Return the newest names in the index of all tenants, or of a scope's tenant. See `parse_index`."""
        return Scan(INDEX.read(self.objects, scope), INDEX.limit)

    def put_log(self, entry: Entry, body: bytes) -> None:
        """Store a build's log, replacing any earlier log."""
        self.objects.put(entry.log_key, body, "text/plain; charset=utf-8")

    def open_log(self, entry: Entry) -> ByteStream | None:
        """Return a build's stored log, or None if there is none."""
        return self.objects.stream(entry.log_key)

    def close(self) -> None:
        """Release threads and connections."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        self.objects.close()

    def _load(self, keys: Iterable[str]) -> list[Entry]:
        """Return the entries with these keys, skipping deleted entries."""
        return [load_entry(body) for body in self._threads.map(self.objects.get, keys) if body]
