"""Stores the objects: a table for each kind, one revision counter, recent changes, and watches.

This module enforces no API rules: `store.py` decides which writes are valid. Stored objects are never changed
in place. A write stores a new object, which may share unchanged parts with the old one.

If a path is given, the objects are persisted, as in etcd. The file has one watch event per line.
"""

import asyncio
from collections import defaultdict, deque
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple, Self

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import EVENT, POD, Kind, kind_of
from local.emulator.apiserver.selectors import Match
from local.emulator.json_lines import LineFile
from local.emulator.objects import Json, Key, key, with_metadata

EPHEMERAL_KINDS: Final = (EVENT, POD)
"""Kinds that are not persisted.

A pod's containers exit with this process, and a cluster keeps events for only an hour.
"""

MAX_HISTORY = 512
"""Changes retained per kind, for resumed watches. Older revisions return 410 Gone. Each takes about 15 KB."""


class Event(NamedTuple):
    """A watch event. `type` is ADDED, MODIFIED or DELETED. `object` is read-only."""

    type: str
    object: Json


class _Change(NamedTuple):
    revision: int
    before: Json | None
    after: Json | None


class Watch:
    """An async iterator of queued Events. It stays in `registry` until it is closed."""

    def __init__(self, matches: Match, registry: list["Watch"]) -> None:
        self._matches = matches
        self._registry = registry
        self._pending: asyncio.Queue[Event | None] = asyncio.Queue()
        registry.append(self)

    def notify(self, change: _Change) -> None:
        """Queue a change. An object that the selector no longer matches counts as deleted."""
        matched_before = change.before is not None and self._matches(change.before)
        if change.after is not None and self._matches(change.after):
            self._pending.put_nowait(Event("MODIFIED" if matched_before else "ADDED", change.after))
        elif matched_before and change.before is not None:
            last = with_metadata(change.before, resourceVersion=str(change.revision))
            self._pending.put_nowait(Event("DELETED", last))

    def close(self) -> None:
        """Stop the iteration after the pending events. Idempotent."""
        if self in self._registry:
            self._registry.remove(self)
            self._pending.put_nowait(None)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        if (event := await self._pending.get()) is None:
            raise StopAsyncIteration
        return event


class Storage:
    """All objects. `revision` is the resourceVersion of the newest change.

    `path` is the file in which the objects are persisted. If it is None, they are kept in memory only.
    """

    def __init__(self, path: Path | None = None) -> None:
        self.revision = 0
        self.tables: dict[Kind, dict[Key, Json]] = defaultdict(dict)
        self._watches: dict[Kind, list[Watch]] = defaultdict(list)
        self._history: dict[Kind, deque[_Change]] = defaultdict(deque)
        self._compacted: dict[Kind, int] = {}
        """Revision of the newest change that was removed from a history."""
        self._file = LineFile(path, self._lines) if path else None
        for line in self._file.read() if self._file else ():
            self._replay(line["type"], line["object"])
        self._loaded = self.revision

    def find(self, kind: Kind, namespace: str | None, name: str) -> Json | None:
        """Return one object, or None. The namespace is ignored for cluster-scoped kinds."""
        return self.tables[kind].get(((namespace or "") if kind.namespaced else "", name))

    def select(self, kind: Kind, matches: Match) -> list[Json]:
        """Return objects in the order of namespace and name."""
        return sorted(filter(matches, self.tables[kind].values()), key=key)

    def put(self, kind: Kind, obj: Json) -> Json:
        """Store and publish a new state of an object. Return it with its new resourceVersion."""
        return self._commit("MODIFIED", kind, obj)

    def remove(self, kind: Kind, obj: Json) -> Json:
        """Remove an object and notify watches. Return its last state with the new resourceVersion."""
        return self._commit("DELETED", kind, obj)

    def watch(self, kind: Kind, matches: Match, since: str | None) -> Watch:
        """Start a watch after the revision `since`.

        Without `since`, the watch begins with an ADDED event for each object. Raises ApiError 410 for a
        revision that never existed or has been compacted.
        """
        if not since or since == "0":
            missed = [_Change(0, None, obj) for obj in self.select(kind, matches)]
        elif since.isdecimal() and self._compacted.get(kind, self._loaded) <= int(since) <= self.revision:
            missed = [change for change in self._history[kind] if change.revision > int(since)]
        else:
            raise ApiError(410, "Expired", f"too old resource version: {since} ({self.revision})")
        watch = Watch(matches, self._watches[kind])
        for change in missed:
            watch.notify(change)
        return watch

    def close(self) -> None:
        """Close the file."""
        if self._file:
            self._file.close()

    def _commit(self, type_: str, kind: Kind, obj: Json) -> Json:
        self.revision += 1
        obj = with_metadata(obj, resourceVersion=str(self.revision))
        if self._file and kind not in EPHEMERAL_KINDS:
            self._file.append({"type": type_, "object": obj})
        change = _Change(self.revision, self.tables[kind].get(key(obj)), None if type_ == "DELETED" else obj)
        self._replay(type_, obj)
        history = self._history[kind]
        history.append(change)
        if len(history) > MAX_HISTORY:
            self._compacted[kind] = history.popleft().revision
        for watch in self._watches[kind]:
            watch.notify(change)
        return obj

    def _replay(self, type_: str, obj: Json) -> None:
        self.revision = max(self.revision, int(obj["metadata"]["resourceVersion"]))
        if (kind := kind_of(obj)) is None:
            return  # a bookmark, or a kind that is no longer served
        if type_ == "DELETED":
            self.tables[kind].pop(key(obj), None)
        else:
            self.tables[kind][key(obj)] = obj

    def _lines(self) -> Iterator[Json]:
        """Yield a line for each object.

        A bookmark preserves the current revision, because the last change may have been a deletion.
        """
        yield {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": str(self.revision)}}}
        for kind, table in self.tables.items():
            if kind not in EPHEMERAL_KINDS:
                yield from ({"type": "MODIFIED", "object": obj} for obj in table.values())
