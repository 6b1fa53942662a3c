"""Lines of functions' pods, and the calls that they belong to."""

import datetime
import json
import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, Protocol

from automation.builds.logs import Lines
from automation.events.model import FunctionId
from automation.functions.pods import KEPT_CALLS
from automation.functions.state import FunctionState
from automation.logs import messages
from components.manifests.function import NUMBER

# Reads the log of a pod, piece by piece and over restarts of its container.

PIECE_BYTES: Final = 256 * 1024
"""Limit for the first reading."""
FAST_BYTES: Final = 2 * 1024 * 1024
"""Highest limit for a log that is read on and on: for each reading nodes begin at its beginning."""
BURST_BYTES: Final = 16 * 1024 * 1024
"""Highest limit, for pods that write much in one second: logs can only be requested from whole seconds."""
SECOND: Final = 10**9
"""Nanoseconds in a second."""

_REVISION: Final = "serving.knative.dev/revision"
_TAILS: Final = 8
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


class PodLine(NamedTuple):
    """One line of a pod's log."""

    at: int
    """Time in nanoseconds since 1970."""
    pod: str
    revision: int | None
    """Number of the deployment; None: not known."""
    text: str


class PodReader:
    """Read position in a pod's log; it begins after the time `last`, in nanoseconds since 1970."""

    def __init__(self, logs: PodLogs, name: str, revision: int | None, last: int) -> None:
        self._logs = logs
        self._name = name
        self.revision = revision
        self.last = last
        self._restarts = 0
        self._limit = PIECE_BYTES
        self._lines = Lines()
        self.kept_calls: list[str] = []
        """What the last reading had of `KEPT_CALLS`, which is not among its lines."""

    def read(self, restarts: int, tail: int = 0) -> tuple[list[PodLine], bool]:
        """Return the next lines, and whether there are more already. Raises DependencyUnavailable.

        `restarts` is the present number of the container's restarts.
        """
        found: list[PodLine] = []
        self.kept_calls = []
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
        for at, text in _stamped(data):
            if at > before:
                self.last = max(self.last, at)
                lines = self._lines.feed(self._without_calls(text) if text.endswith(_CALLS_END) else text)
                found += [PodLine(at, self._name, self.revision, line.text) for line in lines]
        full = len(data) >= limit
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


def _stamped(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield complete lines with their times; an incomplete last line is left for the next read."""
    for line in data.split(b"\n")[:-1]:
        stamp, _, text = line.partition(b" ")
        yield _nanoseconds(stamp.decode()), text + b"\n"


def _nanoseconds(stamp: str) -> int:
    """Return an RFC 3339 time, with any number of decimals, in nanoseconds since 1970."""
    moment = datetime.datetime.fromisoformat(stamp)
    fraction = stamp.partition(".")[2].rstrip("Z").partition("+")[0].partition("-")[0]
    return int(moment.replace(microsecond=0).timestamp()) * SECOND + int(fraction.ljust(9, "0") or 0)


# Finds the lines of single calls in the log of a pod.
#
# The runtimes write lines with the ids of their call, and end each call with one. What a handler prints has
# no ids: it belongs to a call if it was written meanwhile.

MAX_LINES: Final = 100
"""Lines of one call: its last ones."""

HANDLED: Final = '"the event was handled"'
NOT_HANDLED: Final = '"the event was not handled"'
"""What the lines have by which the runtimes end calls."""

_LONGEST: Final = 10**9
"""Milliseconds that no call takes."""
_RECENT: Final = 1000
"""Lines of a pod that are looked through for those of a call."""
_LATE: Final = datetime.timedelta(milliseconds=50)
"""How much later than its time a runtime may write the line of a call that went well."""


class RecentLines:
    """The latest lines of one pod, to which each further one is added."""

    def __init__(self) -> None:
        self._lines: deque[PodLine] = deque(maxlen=_RECENT)

    def append(self, line: PodLine) -> None:
        """Add a line."""
        self._lines.append(line)

    def of_call(self, call: str, began: datetime.datetime, most: int = MAX_LINES) -> list[PodLine]:
        """Return the last lines of a call that ends now, in their order."""
        found = list[PodLine]()
        for line in reversed(self._lines):
            told = told_in(line.text) or {}
            moment = moment_of(line, told)
            if moment + _LATE < began or len(found) == most:
                break
            if _call_in(told).get("id", call) == call and moment >= began - _LATE:
                found.append(line)
        return found[::-1]


class EventLines:
    """The lines of one pod that belong to calls for one event, each call's once it has ended."""

    def __init__(self, source: str, id: str) -> None:
        self._event = source, id
        self._recent = RecentLines()

    def feed(self, line: PodLine) -> list[PodLine]:
        """Add the next line; return those of the call that ends with it, if it is one for the event."""
        told, found = last_of_call(line), list[PodLine]()
        if told and (told["cloudevent"].get("source"), told["cloudevent"].get("id")) == self._event:
            call = _call_in(told)
            began = moment_of(line, told) - datetime.timedelta(milliseconds=call.get("duration_ms") or 0)
            found = [*self._recent.of_call(str(call.get("id", "")), began, _RECENT), line]
        self._recent.append(line)
        return found


def correlated(lines: Iterable[PodLine], correlation_id: str) -> Sequence[PodLine]:
    """Return the lines that name a correlation id, and those of calls that have it.

    Lines of each pod are given in their order, and all are returned in theirs.
    """
    named = re.compile(rf"(?<![\w-]){re.escape(correlation_id)}(?![\w-])")
    pods = defaultdict[str, RecentLines](RecentLines)
    found = dict[PodLine, None]()
    for line in lines:
        recent = pods[line.pod]
        if named.search(line.text):
            told = told_in(line.text) or {}
            call = _call_in(told)
            if isinstance(lasted := call.get("duration_ms"), int | float):
                began = moment_of(line, told) - datetime.timedelta(milliseconds=lasted)
                found |= dict.fromkeys(recent.of_call(str(call.get("id", "")), began))
            found[line] = None
        recent.append(line)
    return sorted(found, key=lambda line: (line.at, line.pod))


def told_in(text: str) -> Mapping[str, Any] | None:
    """Return a line's JSON object; None for other lines."""
    return messages.parts_of(text)[1]


def last_of_call(line: PodLine) -> Mapping[str, Any] | None:
    """Return what a line says if a runtime ends a call with it; functions may write lines that look so."""
    if NOT_HANDLED not in line.text and HANDLED not in line.text:
        return None
    told = told_in(line.text) or {}
    took = _call_in(told).get("duration_ms") or 0
    parts = (told.get("cloudevent"), told.get("invocation") or {})
    is_runtimes = told.get("logger") == "wrapper" and all(isinstance(part, dict) for part in parts)
    return told if is_runtimes and isinstance(took, int | float) and 0 <= took < _LONGEST else None


def _call_in(told: Mapping[str, Any]) -> Mapping[str, Any]:
    call = told.get("invocation")
    return call if isinstance(call, dict) else {}


def moment_of(line: PodLine, told: Mapping[str, Any]) -> datetime.datetime:
    """Return the time in a line's JSON, else that of the line."""
    try:
        found = datetime.datetime.fromisoformat(told["timestamp"])
    except (KeyError, ValueError, TypeError):
        found = None
    return (
        found if found and found.tzinfo else datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    )


# Finds in a function's log how far it is: the latest structured line with a field `progress`.


def progress(lines: Iterable[PodLine]) -> dict[str, Any] | None:
    """Return value, text and time of the latest progress; None if the function reports none."""
    for line in sorted(lines, key=lambda line: line.at, reverse=True):
        if '"progress"' not in line.text:
            continue
        try:
            told = json.loads(line.text)
            value, text = told["progress"], str(told["message"])
        except (ValueError, KeyError, TypeError):
            continue
        if isinstance(value, int | float | str):
            at = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
            return {"value": value, "message": text, "at": at.isoformat()}
    return None
