"""The latest log lines of functions, for their pages."""

import datetime
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Self

from automation.api_types.functions import FunctionJson
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId
from automation.functions.failure_groups import predates_function
from automation.functions.printed_lines import split_invocation
from automation.logs.lines import NON_ERROR_LEVELS, SECOND, PodLine, parse_message
from automation.logs.queries import FunctionLogs, Query
from automation.runs.record import run_id
from service.auth.data_access import DataAccess
from service.console_pages.filters import parse_choice, parse_since
from service.console_pages.responses import SharedQuery

MAX_SHOWN_LINES: Final = 100
"""Maximum number of lines in a function's overview. Its log page shows all cached lines."""
MAX_CACHED_LINES: Final = 1000
"""Maximum number of lines that are cached and searched per function."""
_MAX_CACHED_FUNCTIONS: Final = 32
"""Maximum number of cached functions. With the cache, an open page reads only new lines."""
_MAX_LOG_DELAY: Final = 2 * SECOND
"""How late a line may arrive relative to others, because pods run on several nodes."""
_READ_TIMEOUT_SECONDS: Final = 3.0
_MAX_TEXT_CHARACTERS: Final = 200
_SEVERITIES: Final = {"warning": ("warning", "error"), "error": ("error",)}
"""The severities that each choice of the level filter includes."""


@dataclass(frozen=True, kw_only=True)
class LogLine:
    """A log line, formatted for display."""

    at: str
    """Time of day in UTC."""
    revision: int | None = None
    text: str
    stack: str = ""
    severity: str = ""
    """`error`, `warning`, or empty for all other lines."""
    run: str = ""
    """The run ID of the failed invocation."""
    routine: bool = False
    function: str = ""
    is_uncertain: bool = False
    """Whether only its time links it to the run or the trace that shows it."""


@dataclass(frozen=True, kw_only=True)
class LogPanel:
    """Lines, newest first, or a placeholder text."""

    lines: Sequence[LogLine] = ()
    instead: str = ""
    unread: str = ""
    """A note that says which lines are missing, and why."""


@dataclass(frozen=True, kw_only=True)
class LogFilter:
    """Selects log lines. Empty fields match every line."""

    text: str = ""
    level: str = ""
    since: datetime.datetime | None = None

    @classmethod
    def of(cls, parameters: Mapping[str, str]) -> Self:
        """Read the filter from a query. Raises InvalidEvent."""
        return cls(
            text=parameters.get("log", "").strip()[:_MAX_TEXT_CHARACTERS],
            level=parse_choice(parameters, "level", _SEVERITIES),
            since=parse_since(parameters),
        )

    def matches(self, line: LogLine, raw: PodLine) -> bool:
        """Return whether a line passes the filter."""
        return (
            (not self.level or line.severity in _SEVERITIES[self.level])
            and (self.since is None or raw.at >= self.since.timestamp() * SECOND)
            and self.text.casefold() in f"{line.text}\n{split_invocation(raw.text)[0]}".casefold()
        )


class RecentLines:
    """Reads and caches functions' logs. Not thread-safe."""

    def __init__(self, logs: FunctionLogs) -> None:
        self._logs = logs
        self._cache: dict[FunctionId, list[PodLine]] = {}
        self._reading = SharedQuery(self._read)

    async def search(
        self, description: FunctionJson, wanted: LogFilter, access: DataAccess, limit: int
    ) -> LogPanel:
        """Return the newest lines that pass a filter, except those of a deleted namesake. Never raises."""
        function = FunctionId(description["third_party_id"], description["parser_id"])
        try:
            all_lines, unread = await self._reading.get(function)
            visible = access.lines([line for line in all_lines if not _is_inherited(line, description)])
        except PlatformError as error:
            return LogPanel(instead=f"Unavailable: {error.message}")
        lines = [(to_log_line(function, pod_line), pod_line) for pod_line in reversed(visible)]
        matching = [line for line, raw in lines if wanted.matches(line, raw)]
        if matching:
            return LogPanel(lines=matching[:limit], unread=unread)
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


def severity_of(level: str) -> str:
    """Return how a line with a logger's level is highlighted."""
    level = level.lower()
    if level in ("warn", "warning"):
        return "warning"
    return "" if level in NON_ERROR_LEVELS else "error"


def to_log_line(function: FunctionId, line: PodLine) -> LogLine:
    """Convert a line of a pod's log for display."""
    timestamp = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    message = parse_message(line.text)
    return LogLine(
        at=f"{timestamp:%H:%M:%S}",
        revision=line.revision,
        text=message.text,
        stack=message.stack,
        severity=severity_of(message.level),
        run=run_id(function, *message.failed_event) if message.failed_event else "",
        routine=message.is_routine,
        function=str(function),
    )


def _is_inherited(line: PodLine, description: FunctionJson) -> bool:
    return predates_function(datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC), description)
