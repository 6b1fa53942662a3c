"""Reads a pod's log in chunks, across restarts of its container."""

import contextlib
import datetime
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, Protocol

from automation.builds.log_lines import MAX_LINE_BYTES
from automation.events.model import FunctionId
from automation.functions.pod_status import INVOCATION_RECORD_SUFFIX
from automation.functions.state import FunctionState
from automation.logs.lines import SECOND, PodLine
from automation.logs.sanitizer import LineCleaner, is_record_fragment
from components.manifests import invocation_records
from components.manifests.function import NUMBER
from kn_common.system import REAL, System

INITIAL_READ_BYTES: Final = 256 * 1024
"""Limit for the first read."""
MAX_SEQUENTIAL_READ_BYTES: Final = 2 * 1024 * 1024
"""Maximum limit while catching up on a log. For each read, a node scans the log from its beginning."""
MAX_BURST_READ_BYTES: Final = 16 * 1024 * 1024
"""Highest limit, for pods that log a lot in one second.

Logs can only be requested from a whole second.
"""

_REVISION_LABEL: Final = "serving.knative.dev/revision"
_MAX_TAIL_ATTEMPTS: Final = 8
_TIMESTAMP: Final = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) ")
_CLOCK_SKEW: Final = 60 * SECOND
_INVOCATION_RECORD_END: Final = f"{INVOCATION_RECORD_SUFFIX}\n".encode()

Json = Mapping[str, Any]


class PodLogs(Protocol):
    """Logs of functions' pods. Every method except `close` raises DependencyUnavailable."""

    def pods(self, function: FunctionId | None, address: str = "") -> Sequence[Json]:
        """Return the pods of a function, or of all, as manifests. `address` selects a pod by IP.

        The manifests lack fields that the control plane does not read. Callers must not change them.
        """

    def read(self, pod: str, *, since: int, tail: int, limit: int, previous: bool) -> bytes:
        """Return the first `limit` bytes of a function container's log, with timestamped lines.

        `since` is in seconds since 1970, and `tail` is the number of last lines. 0 means all. `previous`
        reads the container before the last restart. The result is empty if there is no such container.
        """

    def close(self) -> None:
        """Release connections."""


class PodReader:
    """A read position in a pod's log. It starts after `last`, in nanoseconds since 1970.

    Images from before 0.3.0 log invocation records with event data, which not every reader of logs may see,
    so they are removed. With `is_plain_text`, the log has none, and a line that looks like one is kept. With
    `resumes`, `last` is the time of a line, so the reader notices if that line has been discarded.
    """

    def __init__(
        self,
        logs: PodLogs,
        name: str,
        revision: int | None,
        last: int,
        system: System = REAL,
        *,
        is_plain_text: bool = False,
        resumes: bool = False,
    ) -> None:
        self._system = system
        self._is_plain_text = is_plain_text
        self._expects_last_line = resumes
        """Whether the next read must return the last line again, unless the log was rotated."""
        self.gaps: list[int] = []
        """For the last read, the time of each first line after a possible gap."""
        self._logs = logs
        self._name = name
        self.revision = revision
        self.last = last
        self._restarts = 0
        self._limit = INITIAL_READ_BYTES
        self._cleaner = LineCleaner()
        self.new_bytes = 0
        """Size of the new lines in the last read, before they were cleaned and truncated."""

    def read(self, restarts: int, tail: int = 0) -> tuple[list[PodLine], bool]:
        """Return the next lines, and whether more are available. Raises DependencyUnavailable.

        `restarts` is the container's current restart count.
        """
        lines: list[PodLine] = []
        self.gaps, self.new_bytes = [], 0
        if restarts > self._restarts and self._read(lines, tail, previous=True):
            return lines, True
        self._restarts = restarts
        return lines, self._read(lines, tail)

    def _read(self, output: list[PodLine], tail: int, *, previous: bool = False) -> bool:
        limit, previous_last = self._limit, self.last
        requested_tail = tail
        for _ in range(_MAX_TAIL_ATTEMPTS):  # invocation records do not count towards the tail
            data = self._logs.read(
                self._name, since=previous_last // SECOND, tail=requested_tail, limit=limit, previous=previous
            )
            needed = tail if self._is_plain_text else tail + data.count(_INVOCATION_RECORD_END)
            if not 0 < data.count(b"\n") == requested_tail < needed:
                break
            requested_tail = needed
        is_full, stamped = len(data) >= limit, list(_timestamped_lines(data, now_ns(self._system)))
        # A tail counts records, so it may start inside a long error report, where no mask would be applied.
        records = sum(1 + len(text) // MAX_LINE_BYTES for _, text in stamped)
        is_truncated = tail and (is_full or records >= requested_tail)
        if is_truncated and stamped and is_record_fragment(stamped[0][1][:-1]):
            del stamped[0]
        if stamped and stamped[-1][0] >= previous_last:
            if self._expects_last_line and stamped[0][0] > previous_last:
                self.gaps.append(stamped[0][0])
            # The log of the next container does not repeat the last line of the previous one.
            self._expects_last_line = is_full or not previous
        for logged_at, text in stamped:
            if logged_at > previous_last:
                self.new_bytes += len(text)
                self.last = max(self.last, logged_at)
                has_record = not self._is_plain_text and text.endswith(_INVOCATION_RECORD_END)
                lines = self._cleaner.feed(_remove_invocation_record(text) if has_record else text)
                output += [PodLine(logged_at, self._name, self.revision, line) for line in lines]
        if not is_full:
            self._limit = INITIAL_READ_BYTES
        elif self.last > previous_last:
            self._limit = max(limit, min(2 * limit, MAX_SEQUENTIAL_READ_BYTES))
        elif limit < MAX_BURST_READ_BYTES:
            self._limit = 2 * limit
        else:
            self._limit, self.last = INITIAL_READ_BYTES, (previous_last // SECOND + 1) * SECOND
        return is_full


def _remove_invocation_record(line: bytes) -> bytes:
    """Return what the function printed before the invocation record in a line."""
    printed = line.rpartition(b'{"calls":"')[0]
    return printed and printed + b"\n"


def now_ns(system: System) -> int:
    """Return the current time in nanoseconds since 1970, the unit of log timestamps."""
    return int(system.time() * SECOND)


def restarts_of(pod: Json) -> int:
    """Return the number of restarts of a pod's container."""
    status = pod.get("status", {})
    statuses = [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]
    return max((container["restartCount"] for container in statuses), default=0)


def sends_records(pod: Json) -> bool:
    """Whether a pod is known to send its invocation records. If so, its log is only text."""
    return invocation_records.ANNOTATION in (pod["metadata"].get("annotations") or {})


def revision_of(state: FunctionState, pod: Json) -> int | None:
    """Return the deployment number of a pod."""
    number = pod["metadata"].get("annotations", {}).get(NUMBER)  # set on the pods of Job runs
    return int(number) if number else revision_named(state, pod["metadata"]["labels"].get(_REVISION_LABEL))


def revision_named(state: FunctionState, name: str | None) -> int | None:
    """Return the deployment number of a Knative revision.

    A revision that was never ready is assumed to belong to the newest deployment.
    """
    newest = state.deployment
    if newest is None:
        return None
    matches = (
        deployment.number
        for deployment in (newest, *state.previous)
        if deployment.revision and deployment.revision == name
    )
    return next(matches, None if newest.revision else newest.number)


def _timestamped_lines(data: bytes, now: int) -> Iterator[tuple[int, bytes]]:
    """Yield complete lines with their times. An incomplete last line is left for the next read.

    The container runtime stores a long line as several records. The kubelet selects records, not lines, and
    adds a timestamp only to the first record of a line. A response may therefore start with the remainder of
    a line that began before the requested time. That remainder is dropped, even if it starts with something
    that looks like a later timestamp.
    """
    lines = [_split_timestamp(line) for line in data.split(b"\n")[:-1]]
    if lines and lines[0]:
        following = lines[1] if len(lines) > 1 else None
        if lines[0][0] > (following[0] + SECOND if following else now + _CLOCK_SKEW):
            del lines[0]
    return filter(None, lines)


def _split_timestamp(line: bytes) -> tuple[int, bytes] | None:
    """Split a line into its time in nanoseconds and its text. Return None if it has no timestamp."""
    if match := _TIMESTAMP.match(line):
        with contextlib.suppress(ValueError):
            seconds = int(datetime.datetime.fromisoformat((match[1] + match[3]).decode()).timestamp())
            return seconds * SECOND + int((match[2] or b"").ljust(9, b"0")), line[match.end() :] + b"\n"
    return None
