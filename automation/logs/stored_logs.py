"""Stores function log lines in a bucket, whose lifecycle rules delete them.

    logs/{tenant}/{function}/{time of the last line}/{of the first}/{revision}/{pod}     compressed lines

Times are in nanoseconds, so a listing from a time on has all lines since then. Each object holds lines of
one pod that are at most SPAN apart, so a reader can merge several pods in order as it goes.
"""

import bisect
import gzip
from collections.abc import Iterator, Sequence
from itertools import groupby, takewhile
from typing import Final, NamedTuple, Protocol, Self

from automation.events.model import FunctionId
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import now_ns
from automation.ports import ObjectStore
from kn_common.system import REAL, System

FOLDER: Final = "logs/"
SPAN: Final = 300 * SECOND
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
STORAGE_LAG_SECONDS: Final = 120
"""Age by which a line has been stored, unless the storage is unavailable."""
_ENOUGH_CHUNKS: Final = 50
"""Number of objects after which a tail query does not look further back."""
_UNKNOWN_REVISION: Final = 0


class StoredLogSource(Protocol):
    """Stored log lines of pods that may no longer exist."""

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        """Yield a function's lines after a time in nanoseconds, in order.

        If `tail` is not 0, yield only that many last lines. Raises DependencyUnavailable.
        """

    def search(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """Yield the batches of lines between two times that are near a match for `text`, latest first.

        The lines of a batch are in order. Some batches are empty, so that a caller can stop. Raises
        DependencyUnavailable.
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
    def from_key(cls, key: str) -> Self:
        last, first, revision, pod = key.split("/")[-4:]
        return cls(int(last), int(first), int(revision) or None, pod, key)


class BucketLogStore:
    """See StoredLogSource."""

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self._system = system
        self._objects = objects

    def put(self, function: FunctionId, lines: Sequence[PodLine]) -> None:
        """Store the ordered lines of one pod. Raises DependencyUnavailable."""
        for (_, revision), group in groupby(lines, lambda line: (line.at // SPAN, line.revision)):
            chunk_lines = list(group)
            name = (
                f"{chunk_lines[-1].at:020d}/{chunk_lines[0].at:020d}/{revision or _UNKNOWN_REVISION}/"
                f"{chunk_lines[0].pod}"
            )
            text = "".join(f"{line.at} {line.text}\n" for line in chunk_lines)
            body = gzip.compress(text.encode("utf-8", "replace"), 6, mtime=0)
            self._objects.put(_folder(function) + name, body, "application/gzip")

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        """See StoredLogSource."""
        if tail:
            yield from self._tail(function, since, tail)
            return
        buffered: list[PodLine] = []
        for chunk in self._chunks(function, since):
            buffered.sort(key=_sort_key)
            complete = bisect.bisect_right(buffered, chunk.last - SPAN, key=lambda line: line.at)
            yield from buffered[:complete]
            buffered = buffered[complete:]
            buffered += self._read_new(chunk, since, buffered)
        yield from sorted(buffered, key=_sort_key)

    def search(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """See StoredLogSource. The object before a match has the first lines of its invocations."""
        matched_pods, yielded = set[str](), set[PodLine]()
        chunks = takewhile(lambda chunk: chunk.last < until + SPAN, self._chunks(function, since))
        for chunk in reversed(list(chunks)):
            lines = [line for line in self._read(chunk) if since < line.at < until]
            has_match = any(text in line.text for line in lines)
            yielded = {line for line in yielded if line.at <= chunk.last}
            unseen = (
                [line for line in lines if line not in yielded]
                if has_match or chunk.pod in matched_pods
                else []
            )
            yielded.update(unseen)
            yield unseen
            (matched_pods.add if has_match else matched_pods.discard)(chunk.pod)

    def last_line_times(self, function: FunctionId, since: int) -> dict[str, int]:
        """Return the time of each pod's last stored line since a time. Raises DependencyUnavailable."""
        return {chunk.pod: chunk.last for chunk in self._chunks(function, since)}

    def _tail(self, function: FunctionId, since: int, count: int) -> list[PodLine]:
        now, lines = now_ns(self._system), list[PodLine]()
        for lookback in (
            HOUR,
            DAY,
            now,
        ):  # a listing starts with the oldest lines, and most readers want the newest
            chunks = list(self._chunks(function, max(since, now - lookback)))
            if len(chunks) >= _ENOUGH_CHUNKS or now - lookback <= since:
                break
        for chunk in reversed(chunks):
            if len(lines) >= count and chunk.last < lines[-count].at:
                break
            lines = sorted([*self._read_new(chunk, since, lines), *lines], key=_sort_key)
        return lines[-count:]

    def _chunks(self, function: FunctionId, since: int) -> Iterator[_Chunk]:
        folder = _folder(function)
        return map(_Chunk.from_key, self._objects.keys(folder, after=f"{folder}{max(0, since):020d}"))

    def _read_new(self, chunk: _Chunk, since: int, known: Sequence[PodLine]) -> list[PodLine]:
        """Return an object's lines, skipping known ones. A slow collector may store lines twice."""
        overlap = {line for line in known if line.pod == chunk.pod and line.at <= chunk.last}
        return [line for line in self._read(chunk) if line.at > since and line not in overlap]

    def _read(self, chunk: _Chunk) -> Iterator[PodLine]:
        text = gzip.decompress(self._objects.get(chunk.key) or gzip.compress(b"")).decode()
        for line in text.split("\n")[:-1]:
            at, _, message = line.partition(" ")
            yield PodLine(int(at), chunk.pod, chunk.revision, message)


def _sort_key(line: PodLine) -> tuple[int, str]:
    return line.at, line.pod


def _folder(function: FunctionId) -> str:
    return f"{FOLDER}{function.third_party_id}/{function.parser_id}/"
