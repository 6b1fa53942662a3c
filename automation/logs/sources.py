"""Where the lines of functions' logs are read: in their pods, and in the bucket that keeps them."""

import bisect
import contextlib
import datetime
import gzip
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby, takewhile
from typing import Any, Final, NamedTuple, Protocol, Self

from automation.builds.logs import MAX_LINE_BYTES
from automation.events.model import FunctionId
from automation.functions.pods import KEPT_CALLS
from automation.functions.state import FunctionState
from automation.logs.lines import SECOND, PodLine
from automation.logs.records import LineCleaner, is_record_fragment
from automation.ports import Objects
from components.manifests.function import NUMBER
from state_storage.system import REAL, System

# Reads the log of a pod, piece by piece and over restarts of its container.

PIECE_BYTES: Final = 256 * 1024
"""Limit for the first reading."""
FAST_BYTES: Final = 2 * 1024 * 1024
"""Highest limit for a log that is read on and on: for each reading nodes begin at its beginning."""
BURST_BYTES: Final = 16 * 1024 * 1024
"""Highest limit, for pods that write much in one second: logs can only be requested from whole seconds."""

_REVISION: Final = "serving.knative.dev/revision"
_TAILS: Final = 8
_TIMESTAMP: Final = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) ")
_CLOCK_SKEW: Final = 60 * SECOND
_CALLS_END: Final = f"{KEPT_CALLS}\n".encode()

Json = Mapping[str, Any]


class PodLogs(Protocol):
    """Logs of functions' pods. Every method but `close` raises DependencyUnavailable."""

    def pods(self, function: FunctionId | None, address: str = "") -> Sequence[Json]:
        """Return the pods of a function, or of all, as Kubernetes manifests; the one that has an address."""

    def read(self, pod: str, *, since: int, tail: int, limit: int, previous: bool) -> bytes:
        """Return the first `limit` bytes of the log of a pod's function, each line with its time in front.

        `since` is in seconds since 1970, `tail` the number of last lines; 0 means all. `previous` reads the
        container before the last restart. The result is empty if there is no such container.
        """

    def close(self) -> None:
        """Release connections."""


class PodReader:
    """Read position in a pod's log; it begins after the time `last`, in nanoseconds since 1970."""

    def __init__(
        self, logs: PodLogs, name: str, revision: int | None, last: int, system: System = REAL
    ) -> None:
        self._system = system
        self._logs = logs
        self._name = name
        self.revision = revision
        self.last = last
        self._restarts = 0
        self._limit = PIECE_BYTES
        self._cleaner = LineCleaner()
        self.kept_calls: list[str] = []
        """What the last reading had of `KEPT_CALLS`, which is not among its lines."""
        self.new_bytes = 0
        """Size of the new lines in the last reading, before they were cleaned and truncated."""

    def read(self, restarts: int, tail: int = 0) -> tuple[list[PodLine], bool]:
        """Return the next lines, and whether there are more already. Raises DependencyUnavailable.

        `restarts` is the present number of the container's restarts.
        """
        found: list[PodLine] = []
        self.kept_calls, self.new_bytes = [], 0
        if restarts > self._restarts and self._read(found, tail, previous=True):
            return found, True
        self._restarts = restarts
        return found, self._read(found, tail)

    def _read(self, found: list[PodLine], tail: int, *, previous: bool = False) -> bool:
        limit, before = self._limit, self.last
        asked = tail
        for _ in range(_TAILS):  # lines with calls do not count among the last ones
            data = self._logs.read(
                self._name, since=before // SECOND, tail=asked, limit=limit, previous=previous
            )
            needed = tail + data.count(_CALLS_END)
            if not 0 < data.count(b"\n") == asked < needed:
                break
            asked = needed
        full, stamped = len(data) >= limit, list(_stamped(data, now_ns(self._system)))
        # A tail counts records, so it may start inside a long error report, where no mask would be applied.
        records = sum(1 + len(text) // MAX_LINE_BYTES for _, text in stamped)
        is_cut = tail and (full or records >= asked)
        if is_cut and stamped and is_record_fragment(stamped[0][1][:-1]):
            del stamped[0]
        for at, text in stamped:
            if at > before:
                self.new_bytes += len(text)
                self.last = max(self.last, at)
                lines = self._cleaner.feed(self._without_calls(text) if text.endswith(_CALLS_END) else text)
                found += [PodLine(at, self._name, self.revision, line) for line in lines]
        if not full:
            self._limit = PIECE_BYTES
        elif self.last > before:
            self._limit = max(limit, min(2 * limit, FAST_BYTES))
        elif limit < BURST_BYTES:
            self._limit = 2 * limit
        else:
            self._limit, self.last = PIECE_BYTES, (before // SECOND + 1) * SECOND
        return full

    def _without_calls(self, line: bytes) -> bytes:
        """Take the calls out of a line, and return what the function has printed before them."""
        printed, _, calls = line.removesuffix(_CALLS_END).rpartition(b'{"calls":"')
        self.kept_calls.append(calls.decode("utf-8", "replace"))
        return printed and printed + b"\n"


def now_ns(system: System) -> int:
    """Return the current time in nanoseconds since 1970, as log lines have it."""
    return int(system.time() * SECOND)


def restarts_of(pod: Json) -> int:
    """Return the number of restarts of a pod's container."""
    status = pod.get("status", {})
    statuses = [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]
    return max((one["restartCount"] for one in statuses), default=0)


def revision_of(state: FunctionState, pod: Json) -> int | None:
    """Return the deployment number of a pod."""
    number = pod["metadata"].get("annotations", {}).get(NUMBER)  # of a run's pod
    return int(number) if number else revision_named(state, pod["metadata"]["labels"].get(_REVISION))


def revision_named(state: FunctionState, name: str | None) -> int | None:
    """Return the deployment number of a Knative revision; one that was never ready is the newest."""
    newest = state.deployment
    if newest is None:
        return None
    known = (one.number for one in (newest, *state.previous) if one.revision and one.revision == name)
    return next(known, None if newest.revision else newest.number)


def _stamped(data: bytes, now: int) -> Iterator[tuple[int, bytes]]:
    """Yield complete lines with their times; an incomplete last line is left for the next read.

    The container runtime stores a long line as several records. The kubelet selects records, not lines, and
    adds a timestamp only to the first record of a line. So a response may start with the rest of a line that
    began before the requested time. That rest is dropped, also if its text starts like a later timestamp.
    """
    lines = [_split_timestamp(line) for line in data.split(b"\n")[:-1]]
    if lines and lines[0]:
        following = lines[1] if len(lines) > 1 else None
        if lines[0][0] > (following[0] + SECOND if following else now + _CLOCK_SKEW):
            del lines[0]
    return filter(None, lines)


def _split_timestamp(line: bytes) -> tuple[int, bytes] | None:
    """Return a line's time in nanoseconds since 1970, and its text; None if it has no timestamp."""
    if found := _TIMESTAMP.match(line):
        with contextlib.suppress(ValueError):
            seconds = int(datetime.datetime.fromisoformat((found[1] + found[3]).decode()).timestamp())
            return seconds * SECOND + int((found[2] or b"").ljust(9, b"0")), line[found.end() :] + b"\n"
    return None


# Keeps the lines of functions' logs in a bucket, whose lifecycle deletes them.
#
#     logs/{third party}/{parser}/{time of the last line}/{of the first}/{revision}/{pod}     compressed lines
#
# Times are in nanoseconds, so that a listing from a time on has all lines since then. Each object holds lines
# of one pod that are at most SPAN apart: a reader can put those of several pods in order as it goes.

FOLDER: Final = "logs/"
SPAN: Final = 300 * SECOND
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
UNKEPT_SECONDS: Final = 120
"""Age of a line from which on it is kept, unless its storage is away."""
_ENOUGH: Final = 50
"""Objects after which an earlier time is not tried for the last lines: each has up to minutes of a pod."""
_UNKNOWN: Final = 0


class KeptLines(Protocol):
    """Lines of pods that may be gone."""

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        """Yield a function's lines after a time in nanoseconds, in their order; the last `tail`, 0: all.

        Raises DependencyUnavailable.
        """

    def holding(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """Yield lines between two times that were kept with others that hold a text, the latest ones first.

        Lines of a piece are in their order. Some pieces are empty, so that a caller may stop.

        Raises DependencyUnavailable.
        """


class CollectedLogs(KeptLines, Protocol):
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
    def of(cls, key: str) -> Self:
        last, first, revision, pod = key.split("/")[-4:]
        return cls(int(last), int(first), int(revision) or None, pod, key)


class KeptLogs:
    """See KeptLines."""

    def __init__(self, objects: Objects, system: System = REAL) -> None:
        self._system = system
        self._objects = objects

    def put(self, function: FunctionId, lines: Sequence[PodLine]) -> None:
        """Store lines of one pod, in their order. Raises DependencyUnavailable."""
        for (_, revision), group in groupby(lines, lambda line: (line.at // SPAN, line.revision)):
            part = list(group)
            place = f"{part[-1].at:020d}/{part[0].at:020d}/{revision or _UNKNOWN}/{part[0].pod}"
            text = "".join(f"{line.at} {line.text}\n" for line in part)
            body = gzip.compress(text.encode("utf-8", "replace"), 6, mtime=0)
            self._objects.put(_folder(function) + place, body, "application/gzip")

    def lines(self, function: FunctionId, since: int, tail: int) -> Iterator[PodLine]:
        """See KeptLines."""
        if tail:
            yield from self._last(function, since, tail)
            return
        held: list[PodLine] = []
        for chunk in self._chunks(function, since):
            held.sort(key=_place)
            complete = bisect.bisect_right(held, chunk.last - SPAN, key=lambda line: line.at)
            yield from held[:complete]
            held = held[complete:]
            held += self._read_new(chunk, since, held)
        yield from sorted(held, key=_place)

    def holding(self, function: FunctionId, text: str, since: int, until: int) -> Iterator[Sequence[PodLine]]:
        """See KeptLines. The object before one with the text has the beginnings of its calls."""
        begun, yielded = set[str](), set[PodLine]()
        chunks = takewhile(lambda chunk: chunk.last < until + SPAN, self._chunks(function, since))
        for chunk in reversed(list(chunks)):
            lines = [line for line in self._read(chunk) if since < line.at < until]
            holds = any(text in line.text for line in lines)
            yielded = {line for line in yielded if line.at <= chunk.last}
            new = [line for line in lines if line not in yielded] if holds or chunk.pod in begun else []
            yielded.update(new)
            yield new
            (begun.add if holds else begun.discard)(chunk.pod)

    def ends(self, function: FunctionId, since: int) -> dict[str, int]:
        """Return the time of the last kept line by pod, of those with any since a time.

        Raises DependencyUnavailable.
        """
        return {chunk.pod: chunk.last for chunk in self._chunks(function, since)}

    def _last(self, function: FunctionId, since: int, count: int) -> list[PodLine]:
        now, found = now_ns(self._system), list[PodLine]()
        for back in (HOUR, DAY, now):  # a listing begins with the oldest, and most readers want the newest
            chunks = list(self._chunks(function, max(since, now - back)))
            if len(chunks) >= _ENOUGH or now - back <= since:
                break
        for chunk in reversed(chunks):
            if len(found) >= count and chunk.last < found[-count].at:
                break
            found = sorted([*self._read_new(chunk, since, found), *found], key=_place)
        return found[-count:]

    def _chunks(self, function: FunctionId, since: int) -> Iterator[_Chunk]:
        folder = _folder(function)
        return map(_Chunk.of, self._objects.keys(folder, after=f"{folder}{max(0, since):020d}"))

    def _read_new(self, chunk: _Chunk, since: int, known: Sequence[PodLine]) -> list[PodLine]:
        """Return an object's lines that are not known. A slow collector may store lines twice."""
        overlap = {line for line in known if line.pod == chunk.pod and line.at <= chunk.last}
        return [line for line in self._read(chunk) if line.at > since and line not in overlap]

    def _read(self, chunk: _Chunk) -> Iterator[PodLine]:
        text = gzip.decompress(self._objects.get(chunk.key) or gzip.compress(b"")).decode()
        for line in text.split("\n")[:-1]:
            at, _, said = line.partition(" ")
            yield PodLine(int(at), chunk.pod, chunk.revision, said)


def _place(line: PodLine) -> tuple[int, str]:
    return line.at, line.pod


def _folder(function: FunctionId) -> str:
    return f"{FOLDER}{function.third_party_id}/{function.parser_id}/"
