"""The log subresource of pods: the node's log with the requested limits."""

import contextlib
import datetime
import functools
import sys
import time
from array import array
from collections import deque
from collections.abc import AsyncIterator, Callable, Mapping

from aiohttp import web

from emulator.apiserver.errors import bad_request
from emulator.apiserver.requests import is_set
from emulator.log_files import LEFT_OUT
from emulator.objects import Json, at, each, key

LogSource = Callable[[str, str, str, bool, bool], AsyncIterator[bytes]]
"""Yields a container's log: (namespace, pod, container, follow, previous)."""

_DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_MAX_LOGS = 1000


class PodLogs:
    """Sends logs. Their files contain no times, so a line carries the time at which it was first read."""

    def __init__(self) -> None:
        self._times: Callable[[str], array[int]] = functools.lru_cache(_MAX_LOGS)(lambda log: array("q", [0]))
        """The time of each line of a log in nanoseconds, by its number."""

    async def send(self, request: web.BaseRequest, pod: Json, source: LogSource) -> web.StreamResponse:
        """Send a container's log as plain text. With `follow`, `tailLines` says nothing."""
        query, follow, previous = request.query, is_set(request, "follow"), is_set(request, "previous")
        container = _container(pod, query.get("container", ""))
        log = f"{pod['metadata']['uid']} {container} {_restarts(pod, container) - previous}"
        pieces = source(*key(pod), container, follow, previous)
        since, tail, limit = _since(query), query.get("tailLines", ""), query.get("limitBytes", "")
        if since or is_set(request, "timestamps") or (tail.isdecimal() and not follow):
            pieces = _chosen(
                _timed(pieces, self._times(log)),
                since,
                int(tail) if tail.isdecimal() and not follow else None,
                stamped=is_set(request, "timestamps"),
            )
        response = web.StreamResponse(headers={"Content-Type": "text/plain"})
        await response.prepare(request)
        left = int(limit) if limit.isdecimal() else sys.maxsize
        with contextlib.suppress(ConnectionError):
            async for piece in pieces:
                await response.write(piece[:left])
                if (left := left - len(piece)) <= 0:
                    break
        return response


def _container(pod: Json, wanted: str) -> str:
    """Return the container to read. Raises ApiError 400 if it does not exist, or must be named."""
    name, main = key(pod)[1], [one["name"] for one in pod["spec"]["containers"]]
    wanted = wanted or at(pod, "metadata.annotations", {}).get(_DEFAULT_CONTAINER, "")
    if not wanted and len(main) > 1:
        raise bad_request(
            f"a container name must be specified for pod {name}, choose one of: [{' '.join(main)}]"
        )
    if wanted and wanted not in dict(each(pod, "spec.initContainers|containers.*.name")).values():
        raise bad_request(f"container {wanted} is not valid for pod {name}")
    return str(wanted or main[0])


def _restarts(pod: Json, container: str) -> int:
    """Return the restart count, since each start has its own log. Raises ApiError 400 before the first."""
    statuses = (one for _, one in each(pod, "status.initContainerStatuses|containerStatuses.*"))
    unknown: Json = {"state": {"waiting": {}}} if at(pod, "status.phase") == "Pending" else {}
    status = next((one for one in statuses if one.get("name") == container), unknown)
    if (waiting := at(status, "state.waiting")) is not None and not status.get("restartCount"):
        reason = waiting.get("reason", "ContainerCreating")
        raise bad_request(f'container "{container}" in pod "{key(pod)[1]}" is waiting to start: {reason}')
    return int(at(status, "restartCount", 0))


def _since(query: Mapping[str, str]) -> int:
    """Return the earliest requested time in nanoseconds; 0: all lines. Raises ApiError 400."""
    try:
        if seconds := query.get("sinceSeconds"):
            return time.time_ns() - int(seconds) * 10**9
        moment = query.get("sinceTime")
        return int(datetime.datetime.fromisoformat(moment).timestamp()) * 10**9 if moment else 0
    except ValueError as error:
        raise bad_request(f"sinceSeconds or sinceTime: {error}") from None


async def _timed(pieces: AsyncIterator[bytes], times: "array[int]") -> AsyncIterator[list[tuple[int, bytes]]]:
    """Yield the lines of each piece with unique times, which stay the same from reading to reading."""
    number = 0
    async for lines in _lines(pieces):
        left_out = LEFT_OUT.fullmatch(lines[0]) if number == 0 and lines else None
        first = int(left_out[1]) if left_out else number + 1
        number = first + len(lines) - 1
        while number >= len(times):
            times.append(max(time.time_ns(), times[-1] + 1))
        yield list(zip(times[first : number + 1], lines, strict=True))


async def _lines(pieces: AsyncIterator[bytes]) -> AsyncIterator[list[bytes]]:
    rest = b""
    async for piece in pieces:
        *whole, rest = (rest + piece).split(b"\n")
        yield [line + b"\n" for line in whole]
    if rest:
        yield [rest]


async def _chosen(
    pieces: AsyncIterator[list[tuple[int, bytes]]], since: int, tail: int | None, *, stamped: bool
) -> AsyncIterator[bytes]:
    last: deque[bytes] = deque(maxlen=tail)
    async for lines in pieces:
        last += (_stamp(moment) + line if stamped else line for moment, line in lines if moment >= since)
        if tail is None:
            yield b"".join(last)
            last.clear()
    yield b"".join(last)


def _stamp(moment: int) -> bytes:
    return b"%s.%09dZ " % (_second(moment // 10**9), moment % 10**9)


@functools.lru_cache
def _second(moment: int) -> bytes:
    return f"{datetime.datetime.fromtimestamp(moment, datetime.UTC):%Y-%m-%dT%H:%M:%S}".encode()
