"""The log subresource of pods: the node's log with the requested limits."""

import contextlib
import datetime
import functools
import sys
import time
from array import array
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from aiohttp import web

from local.emulator.apiserver.errors import bad_request
from local.emulator.apiserver.requests import is_set
from local.emulator.log_files import TRUNCATION_MARKER
from local.emulator.objects import Json, at, iter_matches, key

LogSource = Callable[[str, str, str, bool, bool], AsyncIterator[bytes]]
"""Yields a container's log: (namespace, pod, container, follow, previous)."""

_DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_MAX_LOGS = 1000
RECORD_BYTES = 16 * 1024
"""containerd splits a longer line into several records, each with its own timestamp."""


class _Record(NamedTuple):
    """A line, or a part of a long one."""

    time: int
    text: bytes
    starts_line: bool


class _Timestamps:
    """The timestamps of a log's records in nanoseconds. They are unique and stable across reads."""

    def __init__(self) -> None:
        self._lines = array("q", [0])
        self._continuations: dict[tuple[int, int], int] = {}
        self._last = 0

    def split(self, number: int, line: bytes) -> Iterator[_Record]:
        """Yield the records of the line with this number."""
        while number >= len(self._lines):
            self._lines.append(self._next())
        yield _Record(self._lines[number], line[:RECORD_BYTES], starts_line=True)
        for start in range(RECORD_BYTES, len(line), RECORD_BYTES):
            if (number, start) not in self._continuations:
                self._continuations[number, start] = self._next()
            text = line[start : start + RECORD_BYTES]
            yield _Record(self._continuations[number, start], text, starts_line=False)

    def _next(self) -> int:
        self._last = max(time.time_ns(), self._last + 1)
        return self._last


class PodLogs:
    """Serves pod logs.

    Log files contain no timestamps, so each record gets the time at which it was first read. As in the
    kubelet, `sinceTime` and `tailLines` select records, not lines. A response may therefore start in the
    middle of a long line.
    """

    def __init__(self) -> None:
        self._times: Callable[[str], _Timestamps] = functools.lru_cache(_MAX_LOGS)(lambda log: _Timestamps())

    async def send(self, request: web.BaseRequest, pod: Json, source: LogSource) -> web.StreamResponse:
        """Send a container's log as plain text. With `follow`, `tailLines` is ignored."""
        query, follow, previous = request.query, is_set(request, "follow"), is_set(request, "previous")
        container = _select_container(pod, query.get("container", ""))
        log = f"{pod['metadata']['uid']} {container} {_restarts(pod, container) - previous}"
        chunks = source(*key(pod), container, follow, previous)
        since, tail, limit = _parse_since(query), query.get("tailLines", ""), query.get("limitBytes", "")
        if since or is_set(request, "timestamps") or (tail.isdecimal() and not follow):
            chunks = _select_records(
                _timed_records(chunks, self._times(log)),
                since,
                int(tail) if tail.isdecimal() and not follow else None,
                stamped=is_set(request, "timestamps"),
            )
        response = web.StreamResponse(headers={"Content-Type": "text/plain"})
        await response.prepare(request)
        remaining = int(limit) if limit.isdecimal() else sys.maxsize
        with contextlib.suppress(ConnectionError):
            async for chunk in chunks:
                await response.write(chunk[:remaining])
                if (remaining := remaining - len(chunk)) <= 0:
                    break
        return response


def _select_container(pod: Json, requested: str) -> str:
    """Return the container to read. Raises ApiError 400 if it does not exist, or must be named."""
    name, main = key(pod)[1], [container["name"] for container in pod["spec"]["containers"]]
    requested = requested or at(pod, "metadata.annotations", {}).get(_DEFAULT_CONTAINER, "")
    if not requested and len(main) > 1:
        raise bad_request(
            f"a container name must be specified for pod {name}, choose one of: [{' '.join(main)}]"
        )
    if (
        requested
        and requested not in dict(iter_matches(pod, "spec.initContainers|containers.*.name")).values()
    ):
        raise bad_request(f"container {requested} is not valid for pod {name}")
    return str(requested or main[0])


def _restarts(pod: Json, container: str) -> int:
    """Return the restart count, because each start has its own log.

    Raises ApiError 400 if the container has not started yet.
    """
    statuses = (entry for _, entry in iter_matches(pod, "status.initContainerStatuses|containerStatuses.*"))
    unknown: Json = {"state": {"waiting": {}}} if at(pod, "status.phase") == "Pending" else {}
    status = next((entry for entry in statuses if entry.get("name") == container), unknown)
    if (waiting := at(status, "state.waiting")) is not None and not status.get("restartCount"):
        reason = waiting.get("reason", "ContainerCreating")
        raise bad_request(f'container "{container}" in pod "{key(pod)[1]}" is waiting to start: {reason}')
    return int(at(status, "restartCount", 0))


def _parse_since(query: Mapping[str, str]) -> int:
    """Return the earliest requested time in nanoseconds, or 0 for all lines. Raises ApiError 400."""
    try:
        if seconds := query.get("sinceSeconds"):
            return time.time_ns() - int(seconds) * 10**9
        since_time = query.get("sinceTime")
        return int(datetime.datetime.fromisoformat(since_time).timestamp()) * 10**9 if since_time else 0
    except ValueError as error:
        raise bad_request(f"sinceSeconds or sinceTime: {error}") from None


async def _timed_records(chunks: AsyncIterator[bytes], times: _Timestamps) -> AsyncIterator[list[_Record]]:
    """Yield the records of each chunk."""
    number = 0
    async for lines in _lines(chunks):
        truncation = TRUNCATION_MARKER.fullmatch(lines[0]) if number == 0 and lines else None
        first = int(truncation[1]) if truncation else number + 1
        number = first + len(lines) - 1
        yield [
            record
            for line_number, line in enumerate(lines, first)
            for record in times.split(line_number, line)
        ]


async def _lines(chunks: AsyncIterator[bytes]) -> AsyncIterator[list[bytes]]:
    rest = b""
    async for chunk in chunks:
        *complete, rest = (rest + chunk).split(b"\n")
        yield [line + b"\n" for line in complete]
    if rest:
        yield [rest]


async def _select_records(
    batches: AsyncIterator[list[_Record]], since: int, tail: int | None, *, stamped: bool
) -> AsyncIterator[bytes]:
    """Yield the selected records. A record gets a timestamp if it starts a line or the tail."""

    def join(records: Iterable[_Record]) -> bytes:
        return b"".join(
            _format_timestamp(record.time) + record.text if stamped and record.starts_line else record.text
            for record in records
            if record.time >= since
        )

    last: deque[_Record] = deque(maxlen=tail)
    async for records in batches:
        if tail is None:
            yield join(records)
        else:
            last += records
    if last:  # the kubelet seeks to the tail, so it treats the first record as the start of a line
        last[0] = last[0]._replace(starts_line=True)
    yield join(last)


def _format_timestamp(nanoseconds: int) -> bytes:
    return b"%s.%09dZ " % (_format_seconds(nanoseconds // 10**9), nanoseconds % 10**9)


@functools.lru_cache
def _format_seconds(seconds: int) -> bytes:
    return f"{datetime.datetime.fromtimestamp(seconds, datetime.UTC):%Y-%m-%dT%H:%M:%S}".encode()
