"""The newest lines of functions' logs, for their pages."""

import datetime
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from automation.app import Automation
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId
from automation.logs.lines import SECOND, PodLine, parse_message
from automation.logs.queries import Query
from automation.runs.record import run_id
from service.console_pages.responses import Shared
from service.data_access import DataAccess

SHOWN: Final = 100
"""Lines on a page; `kn-lambda logs` has all."""
SEARCHED: Final = 1000
"""Lines that are remembered of a function, and searched."""
_FUNCTIONS: Final = 32
"""Functions whose lines are remembered, so that only new ones are read while somebody looks."""
_LATE: Final = 2 * SECOND
"""How much later a line may come than others of its time: pods are on several machines."""
_PATIENCE_SECONDS: Final = 3.0


@dataclass(frozen=True, kw_only=True)
class LogLine:
    """A line as pages show it."""

    at: str
    """Time of day in UTC."""
    revision: int | None = None
    text: str
    failed: bool = False
    run: str = ""
    """Id of the run of the call that failed."""
    routine: bool = False
    function: str = ""


@dataclass(frozen=True, kw_only=True)
class Shown:
    """Lines, newest first, or the text in their place."""

    lines: Sequence[LogLine] = ()
    instead: str = ""
    unread: str = ""
    """Which lines are missing, and why."""


class RecentLines:
    """Reads functions' logs. For one event loop."""

    def __init__(self, automation: Automation) -> None:
        self._automation = automation
        self._known: dict[FunctionId, list[PodLine]] = {}
        self._reading = Shared(self._read)

    async def of(self, function: FunctionId, text: str, access: DataAccess) -> Shown:
        """Return the newest lines that contain a text. Raises nothing, for the page's sake."""
        try:
            every, unread = await self._reading.get(function)
            found = await access.lines(function, every)
        except PlatformError as error:
            return Shown(instead=f"Unavailable: {error.message}")
        lines = [(line_of(function, one), one.text) for one in reversed(found)]
        fitting = [line for line, raw in lines if text.casefold() in f"{line.text}\n{raw}".casefold()]
        if fitting:
            return Shown(lines=fitting[:SHOWN], unread=unread)
        if lines:
            return Shown(instead=f"No matches in the last {len(lines)} log lines.", unread=unread)
        return Shown(instead="" if unread else "The log is empty.", unread=unread)

    async def _read(self, function: FunctionId) -> tuple[list[PodLine], str]:
        """Return the last lines in their order, and which are missing.

        Raises DependencyUnavailable, Saturated.
        """
        known = self._known.pop(function, [])
        query = Query(after=known[-1].at - _LATE) if known else Query(tail=SEARCHED)
        log = self._automation.function_logs.open_runs(function, query)
        new, complete, end = list[PodLine](), False, time.monotonic() + _PATIENCE_SECONDS
        unread = ""
        try:
            while not complete and (left := end - time.monotonic()) > 0 and (part := await log.load(left)):
                new += part.lines
                complete, unread = part.ended, unread or part.unread
        finally:
            log.close()
        if not complete and not (known or new):
            raise DependencyUnavailable("the log is still loading; try again in a few seconds")
        found = sorted({*known, *new}, key=lambda line: (line.at, line.pod))[-SEARCHED:]
        if complete and not unread:
            self._known[function] = found
            while len(self._known) > _FUNCTIONS:
                del self._known[next(iter(self._known))]
        return found, unread


def line_of(function: FunctionId, line: PodLine) -> LogLine:
    """Return a line of a pod's log as pages show it."""
    at = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    said = parse_message(line.text)
    return LogLine(
        at=f"{at:%H:%M:%S}",
        revision=line.revision,
        text=said.text,
        failed=said.is_error,
        run=run_id(function, *said.failed_event) if said.failed_event else "",
        routine=said.is_routine,
        function=str(function),
    )
