"""Merges the logs of all functions of a stage into one stream, in time order.

A line is returned once every function's log has been read up to its time, so a client can resume from the
time of its last line. A log is not read further while it has lines waiting, which bounds the memory.
"""

import bisect
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from automation.builds.logs import Log
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.logs.event_logs import CorrelatedLine
from automation.logs.lines import PodLine
from automation.logs.queries import PAUSE_SECONDS, UNREADABLE_RETRY_SECONDS, FunctionLog, FunctionLogs, Query
from kn_common.system import REAL, System

LISTING_SECONDS: Final = 5.0
"""How often a followed log looks for new and deleted functions."""
POLLS_PER_SECOND: Final = 20
"""Limits how often one followed log reads idle functions, so that its cost does not grow with the stage."""
_READERS: Final = 8


@dataclass(frozen=True, kw_only=True)
class StageBatch:
    """The next batch of a stage's log."""

    lines: tuple[CorrelatedLine, ...] = ()
    ended: bool = False
    unread: str = ""
    """Which lines are currently unreadable, and why. Set only in the first batch that lacks them."""


@dataclass
class _Source:
    """The read position in one function's log."""

    function: FunctionId
    log: FunctionLog
    waiting: list[PodLine] = field(default_factory=list)
    next_poll_at: float = 0.0
    has_ended: bool = False
    is_unreadable: bool = False

    @property
    def complete_until(self) -> float:
        """An unreadable log must not hold back the lines of all others."""
        return math.inf if self.has_ended or self.is_unreadable else self.log.complete_until


class StageLog:
    """Reads the log for one client. `read` and `close` may be called from different threads."""

    def __init__(
        self,
        list_functions: Callable[[], Iterable[FunctionId]],
        create_log: Callable[[FunctionId], FunctionLog],
        *,
        follow: bool,
        system: System = REAL,
    ) -> None:
        self._list_functions = list_functions
        self._create_log = create_log
        self._follow = follow
        self._system = system
        self._sources: dict[FunctionId, _Source] = {}
        self._listed_at: float | None = None
        self._closed = system.event()

    def read(self) -> StageBatch:
        """Wait for the next batch and return it. Raises DependencyUnavailable."""
        self._update_sources()
        drained = [source for source in self._sources.values() if not (source.waiting or source.has_ended)]
        now = self._system.monotonic()
        idle_until = now + PAUSE_SECONDS if self._follow else now
        poll_at = max(now, min((source.next_poll_at for source in drained), default=idle_until))
        if self._closed.wait(min(poll_at - now, PAUSE_SECONDS)):
            return StageBatch(ended=True)
        due = [source for source in drained if source.next_poll_at <= min(poll_at, now + PAUSE_SECONDS)]
        with self._system.executor(_READERS, "stage-log") as pool:
            unread = "; ".join(filter(None, pool.map(self._poll, due)))
        lines = self._take_complete_lines()
        ended = not self._follow and all(source.has_ended for source in self._sources.values())
        return StageBatch(lines=lines, ended=ended, unread=unread)

    def close(self) -> None:
        """Interrupt a blocked `read`."""
        self._closed.set()

    def _update_sources(self) -> None:
        now, is_first = self._system.monotonic(), self._listed_at is None
        if self._listed_at is not None and not (self._follow and now >= self._listed_at + LISTING_SECONDS):
            return
        self._listed_at = now
        try:
            functions = list(self._list_functions())
        except PlatformError:
            if is_first:
                raise
            return
        self._sources = {
            function: self._sources.get(function) or _Source(function, self._create_log(function))
            for function in functions
        }

    def _poll(self, source: _Source) -> str:
        """Read a function's next lines. Return a note if some have become unreadable."""
        was_unreadable = source.is_unreadable
        try:
            batch = source.log.poll()
        except PlatformError as error:
            source.is_unreadable, source.has_ended = True, not self._follow
            source.next_poll_at = self._system.monotonic() + UNREADABLE_RETRY_SECONDS
            return "" if was_unreadable else f"{source.function.parser_id}: {error.message}"
        source.waiting, source.has_ended, source.is_unreadable = list(batch.lines), batch.ended, False
        pause = source.log.pause and max(source.log.pause, len(self._sources) / POLLS_PER_SECOND)
        source.next_poll_at = self._system.monotonic() + (pause if self._follow else source.log.pause)
        return batch.unread

    def _take_complete_lines(self) -> tuple[CorrelatedLine, ...]:
        until = min((source.complete_until for source in self._sources.values()), default=math.inf)
        lines = list[CorrelatedLine]()
        for source in self._sources.values():
            count = bisect.bisect_right(source.waiting, until, key=lambda line: line.at)
            lines += (CorrelatedLine(source.function, line) for line in source.waiting[:count])
            del source.waiting[:count]
        return tuple(sorted(lines, key=lambda item: item.line.at))


class StageLogs:
    """Opens the logs of stages. Each counts as one of its tenant's open logs."""

    def __init__(self, logs: FunctionLogs, function_list: FunctionList, system: System = REAL) -> None:
        self._logs = logs
        self._function_list = function_list
        self._system = system

    def open(self, tenant_id: str, query: Query) -> Log[StageBatch]:
        """Return a stage's log, which the caller closes. Raises Saturated."""

        def list_functions() -> list[FunctionId]:
            # The list of a tenant includes its stages.
            functions = self._function_list.ids(tenant_id, skip_unreadable=True)
            return [function for function in functions if function.third_party_id == tenant_id]

        log = StageLog(
            list_functions,
            lambda function: self._logs.create_reader(function, query),
            follow=query.follow,
            system=self._system,
        )
        return self._logs.open_reader(log, follow=query.follow)
