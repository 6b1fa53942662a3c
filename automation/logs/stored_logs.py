"""Stores function log lines in a bucket, where they expire.

    logs/_lines/{tenant}/{function}/{time of the last line}_{of the first}_{revision}_{pod}   compressed lines
    logs/{tenant}/{function}/{time of the last line}/{of the first}/{revision}/{pod}          before 0.4.0

On a file system, each `/` in a key costs an inode. The two formats have separate folders, because a replica
of an earlier release fails on a key that it cannot parse.

Times are in nanoseconds, so a listing from a time on has all lines since then. Each object holds lines of
one pod that are at most SPAN apart, so a reader can merge several pods in order as it goes.
"""

import bisect
import gzip
import heapq
import math
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import groupby, islice, takewhile
from typing import Final, NamedTuple, Protocol, Self

from automation.concurrency.listings import TenantKeys
from automation.events.model import FunctionId
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import now_ns
from automation.ports import ObjectStore
from automation.quotas.storage_budget import StorageBudget, compute_cost, locate_budgets
from kn_common.system import REAL, System

FOLDER: Final = "logs/"
_LINES: Final = f"{FOLDER}_lines/"
TENANT_KEYS: Final = (TenantKeys(FOLDER), TenantKeys(_LINES), locate_budgets(FOLDER))
SPAN: Final = 300 * SECOND
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
STORAGE_LAG_SECONDS: Final = 300
"""Age by which a line has been stored, unless the storage is unavailable."""
NOTE_PREFIX: Final = "[knative-lambda] log lines may be missing: "
NOTE_POD: Final = "-"
"""The pod name of a note that concerns all pods of a function."""
_FIRST_READS: Final = 8
_MAX_READS: Final = 32
"""Number of objects that a reader requests at once, at first and later."""
_UNKNOWN_REVISION: Final = 0


class StoredLogSource(Protocol):
    """Stored log lines of pods that may no longer exist."""

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        """Yield a function's lines after a time in nanoseconds, in order.

        If `tail` is not 0, yield only that many last lines. Raises DependencyUnavailable.
        """

    def search(
        self, function: FunctionId, text: str, since: int, until: int
    ) -> Iterator[tuple[int, Sequence[PodLine]]]:
        """Yield the batches of lines between two times that are near a match for `text`, latest first.

        Each comes with a time that all later batches precede. The lines of a batch are in order. Some
        batches are empty, so that a caller can stop. Raises DependencyUnavailable.
        """


class CollectedLogs(StoredLogSource, Protocol):
    """Lines that another system collects."""

    def close(self) -> None:
        """Release connections."""


class _Chunk(NamedTuple):
    last: int
    first: int
    revision: int | None
    pod: str
    key: str

    @classmethod
    def from_key(cls, folder: str, key: str) -> Self:
        last, first, revision, pod = key.removeprefix(folder).replace("/", "_").split("_", 3)
        return cls(int(last), int(first), int(revision) or None, pod, key)


class BucketLogStore:
    """See StoredLogSource."""

    def __init__(
        self, objects: ObjectStore, system: System = REAL, budget: StorageBudget | None = None
    ) -> None:
        self._budget = budget or StorageBudget(objects, FOLDER, system=system)
        self._system = system
        self._objects = objects

    def put(self, function: FunctionId, lines: Sequence[PodLine]) -> None:
        """Store the ordered lines of one pod, or count them if they exceed the tenant's budget.

        Raises DependencyUnavailable.
        """
        for (_, revision), group in groupby(
            lines, lambda line: ((line.at - lines[0].at) // SPAN, line.revision)
        ):
            chunk_lines = list(group)
            first, last = chunk_lines[0], chunk_lines[-1]
            name = f"{last.at:020d}_{first.at:020d}_{revision or _UNKNOWN_REVISION}_{first.pod}"
            text = "".join(f"{line.at} {line.text}\n" for line in chunk_lines)
            body = gzip.compress(text.encode("utf-8", "replace"), 6, mtime=0)
            if self._budget.spend(function, compute_cost(len(body), 1)):
                self._objects.put(_folder(function) + name, body, "application/gzip")
            else:
                self._budget.add_dropped(function, len(chunk_lines), last.at / SECOND)

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        """See StoredLogSource. A note follows the dropped lines of each hour."""
        stored = self._tail(function, since, tail) if tail else self._read_since(function, since)
        lines = heapq.merge(stored, self._read_notes(function, since), key=_sort_key)
        yield from list(lines)[-tail:] if tail else lines

    def _read_notes(self, function: FunctionId, since: int) -> Iterator[PodLine]:
        for drop in self._budget.list_dropped(function.owner) if self._budget.is_limited else ():
            if drop.function == function and (at := int(drop.at * SECOND)) > since:
                reason = "the tenant has reached its storage limit (tenantLogsMib), or the volume is full"
                yield PodLine(
                    at, NOTE_POD, None, f"{NOTE_PREFIX}{reason}; lines dropped in this hour: {drop.items}"
                )

    def _read_since(self, function: FunctionId, since: int) -> Iterator[PodLine]:
        buffered: list[PodLine] = []
        for chunk, body in self._download(self._chunks(function, since)):
            buffered.sort(key=_sort_key)
            complete = bisect.bisect_right(buffered, chunk.last - SPAN, key=lambda line: line.at)
            yield from buffered[:complete]
            buffered = buffered[complete:]
            buffered += _parse_new(chunk, body, since, buffered)
        yield from sorted(buffered, key=_sort_key)

    def search(
        self, function: FunctionId, text: str, since: int, until: int
    ) -> Iterator[tuple[int, Sequence[PodLine]]]:
        """See StoredLogSource. The object before a match has the first lines of its invocations."""
        matched_pods, yielded = set[str](), set[PodLine]()
        chunks = self._chunks(function, since, until + SPAN)
        for chunk, body in self._download(reversed(list(chunks))):
            has_match = text in body
            lines = _parse(chunk, body) if has_match or chunk.pod in matched_pods else ()
            yielded = {line for line in yielded if line.at <= chunk.last}
            unseen = [line for line in lines if since < line.at < until and line not in yielded]
            yielded.update(unseen)
            yield chunk.last + 1, unseen
            (matched_pods.add if has_match else matched_pods.discard)(chunk.pod)

    def last_line_times(self, function: FunctionId, since: int) -> dict[str, int]:
        """Return the time of each pod's last stored line since a time. Raises DependencyUnavailable."""
        return {chunk.pod: chunk.last for chunk in self._chunks(function, since)}

    def _tail(self, function: FunctionId, since: int, count: int) -> list[PodLine]:
        lines = list[PodLine]()
        for chunk, body in self._download(self._list_backwards(function, since)):
            if len(lines) >= count and chunk.last < lines[-count].at:
                break
            last_lines = "\n".join(body.rsplit("\n", count + 1)[-count - 1 :])
            lines = sorted([*_parse_new(chunk, last_lines, since, lines), *lines], key=_sort_key)[-count:]
        return lines[-count:]

    def _list_backwards(self, function: FunctionId, since: int) -> Iterator[_Chunk]:
        """Yield the newest objects first. A listing starts with the oldest, so it looks back in steps."""
        now, end = now_ns(self._system), math.inf
        for start in dict.fromkeys(max(since, now - lookback) for lookback in (HOUR, DAY, now)):
            yield from reversed(list(self._chunks(function, start, end)))
            end = start

    def _chunks(self, function: FunctionId, since: int, until: float = math.inf) -> Iterator[_Chunk]:
        listings = (
            map(partial(_Chunk.from_key, folder), self._objects.keys(folder, f"{folder}{max(0, since):020d}"))
            for folder in (_folder(function), f"{FOLDER}{function}/")
        )
        return takewhile(
            lambda chunk: chunk.last < until, heapq.merge(*listings, key=lambda chunk: chunk.last)
        )

    def _download(self, chunks: Iterable[_Chunk]) -> Iterator[tuple[_Chunk, str]]:
        """Yield objects in order with their text, which is requested in parallel."""
        remaining, count = iter(chunks), _FIRST_READS
        while batch := list(islice(remaining, count)):
            with self._system.executor(len(batch), "stored-log") as threads:
                bodies = list(threads.map(self._objects.get, [chunk.key for chunk in batch]))
            for chunk, body in zip(batch, bodies, strict=True):
                yield chunk, gzip.decompress(body or b"").decode()
            count = _MAX_READS


def _parse_new(chunk: _Chunk, body: str, since: int, known: Sequence[PodLine]) -> list[PodLine]:
    """Return an object's lines, skipping known ones. A slow collector may store lines twice."""
    overlap = {line for line in known if line.pod == chunk.pod and line.at <= chunk.last}
    return [line for line in _parse(chunk, body) if line.at > since and line not in overlap]


def _parse(chunk: _Chunk, body: str) -> Iterator[PodLine]:
    for line in body.split("\n")[:-1]:
        at, _, message = line.partition(" ")
        yield PodLine(int(at), chunk.pod, chunk.revision, message)


def _sort_key(line: PodLine) -> tuple[int, str]:
    return line.at, line.pod


def _folder(function: FunctionId) -> str:
    return f"{_LINES}{function}/"
