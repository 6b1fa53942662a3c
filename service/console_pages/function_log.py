"""The latest log lines of functions, for their pages."""

import datetime
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId
from automation.logs.lines import SECOND, PodLine, parse_message
from automation.logs.queries import FunctionLogs, Query
from automation.runs.record import run_id
from service.auth.data_access import DataAccess
from service.console_pages.responses import SharedQuery

MAX_SHOWN_LINES: Final = 100
"""Maximum number of lines on a page. `kn-lambda logs` shows all lines."""
MAX_CACHED_LINES: Final = 1000
"""Maximum number of lines that are cached and searched per function."""
_MAX_CACHED_FUNCTIONS: Final = 32
"""Maximum number of cached functions. With the cache, an open page reads only new lines."""
_MAX_LOG_DELAY: Final = 2 * SECOND
"""How late a line may arrive relative to others, because pods run on several nodes."""
_READ_TIMEOUT_SECONDS: Final = 3.0


@dataclass(frozen=True, kw_only=True)
class LogLine:
    """A log line, formatted for display."""

    at: str
    """Time of day in UTC."""
    revision: int | None = None
    text: str
    failed: bool = False
    run: str = ""
    """The run ID of the failed invocation."""
    routine: bool = False
    function: str = ""


@dataclass(frozen=True, kw_only=True)
class LogPanel:
    """Lines, newest first, or a placeholder text."""

    lines: Sequence[LogLine] = ()
    instead: str = ""
    unread: str = ""
    """A note that says which lines are missing, and why."""


class RecentLines:
    """Reads and caches functions' logs. Not thread-safe."""

    def __init__(self, logs: FunctionLogs) -> None:
        self._logs = logs
        self._cache: dict[FunctionId, list[PodLine]] = {}
        self._reading = SharedQuery(self._read)

    async def search(self, function: FunctionId, text: str, access: DataAccess) -> LogPanel:
        """Return the newest lines that contain a string. Never raises."""
        try:
            all_lines, unread = await self._reading.get(function)
            visible = await access.lines(function, all_lines)
        except PlatformError as error:
            return LogPanel(instead=f"Unavailable: {error.message}")
        lines = [(to_log_line(function, pod_line), pod_line.text) for pod_line in reversed(visible)]
        matching = [line for line, raw in lines if text.casefold() in f"{line.text}\n{raw}".casefold()]
        if matching:
            return LogPanel(lines=matching[:MAX_SHOWN_LINES], unread=unread)
        if lines:
            return LogPanel(instead=f"No matches in the last {len(lines)} log lines.", unread=unread)
        return LogPanel(instead="" if unread else "The log is empty.", unread=unread)

    async def _read(self, function: FunctionId) -> tuple[list[PodLine], str]:
        """Return the last lines in order, and a note about missing ones.

        Raises DependencyUnavailable or Saturated.
        """
        cached = self._cache.pop(function, [])
        query = Query(after=cached[-1].at - _MAX_LOG_DELAY) if cached else Query(tail=MAX_CACHED_LINES)
        log = self._logs.open(function, query)
        new_lines, complete, deadline = list[PodLine](), False, time.monotonic() + _READ_TIMEOUT_SECONDS
        unread = ""
        try:
            while (
                not complete
                and (remaining := deadline - time.monotonic()) > 0
                and (batch := await log.read(remaining))
            ):
                new_lines += batch.lines
                complete, unread = batch.ended, unread or batch.unread
        finally:
            log.close()
        if not complete and not (cached or new_lines):
            raise DependencyUnavailable("the log is still loading; try again in a few seconds")
        merged = sorted({*cached, *new_lines}, key=lambda line: (line.at, line.pod))[-MAX_CACHED_LINES:]
        if complete and not unread:
            self._cache[function] = merged
            while len(self._cache) > _MAX_CACHED_FUNCTIONS:
                del self._cache[next(iter(self._cache))]
        return merged, unread


def to_log_line(function: FunctionId, line: PodLine) -> LogLine:
    """Convert a line of a pod's log for display."""
    timestamp = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    message = parse_message(line.text)
    return LogLine(
        at=f"{timestamp:%H:%M:%S}",
        revision=line.revision,
        text=message.text,
        failed=message.is_error,
        run=run_id(function, *message.failed_event) if message.failed_event else "",
        routine=message.is_routine,
        function=str(function),
    )
