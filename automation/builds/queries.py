"""Queries builds. Finished builds come from the archive, and running builds from their functions' records.

Listing reads the index, with one request per 1,000 keys. A function's stack is read only if the index has
no final status for the build, which usually means that it is still running.
"""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

from automation.builds import entries as build_entries
from automation.builds.archive import Archive
from automation.builds.entries import Entry, IndexedBuild
from automation.builds.logs import MAX_FOLLOWERS, Log, LogChunk, LogFollower, OpenLogs, read_tail
from automation.concurrency.listings import Scan
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.state import Build, FunctionState
from automation.ports import LiveLogs
from components.naming import stages
from kn_common.system import REAL, System

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
PREVIEW_BYTES: Final = 4096
"""Maximum number of bytes from the end of a log that are returned with a build."""
PREVIEW_SECONDS: Final = 5.0

_BATCH_SIZE: Final = 50


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects builds. An empty string matches any value."""

    third_party_id: str = ""
    parser_id: str = ""
    status: str = ""
    """One of `build_entries.STATUSES`."""
    correlation_id: str = ""
    limit: int = DEFAULT_LIMIT
    stage: str = ""
    """The name of a stage, or `production`."""


@dataclass(frozen=True, kw_only=True)
class Page:
    """The builds of a query, most recently requested first."""

    builds: Sequence[Entry]
    is_complete: bool
    """False if the search stopped before it had enough builds. Older builds may match."""


class BuildQueries:
    """Reads builds and their logs. `state_of` returns a function's record.

    Use the coroutines from one event loop only. They raise Saturated if too many are waiting. All methods
    raise DependencyUnavailable.
    """

    def __init__(
        self,
        archive: Archive,
        live: LiveLogs,
        state_of: Callable[[FunctionId], FunctionState],
        *,
        max_followers: int = MAX_FOLLOWERS,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._archive = archive
        self._live = live
        self._state_of = state_of
        self._readers = BoundedExecutor(system=system)
        self._logs = OpenLogs(max_followers, system)

    async def list(self, query: Query) -> Page:
        """Return the builds of a query."""

        def read() -> Page:
            scan = self._archive.scan(query.third_party_id)
            builds = [*islice(self._matching(query, scan), query.limit)]
            return Page(builds=builds, is_complete=len(builds) == query.limit or not scan.cut_after)

        return await self._readers.run(read, requester())

    async def find(self, build_id: str, *, preview: bool = False, tenant: str = "") -> Entry | None:
        """Return the latest build with this ID, or None. See `Archive.find`.

        `preview` includes the end of its log.
        """
        return await self._readers.run(lambda: self._find(build_id, tenant, preview=preview), requester())

    async def latest(self, function: FunctionId) -> Build | None:
        """Return a function's last build."""
        return await self._readers.run(lambda: self._state_of(function).build, requester())

    def log(self, entry: Entry, *, after: int = 0) -> Log[LogChunk]:
        """Return a build's log, starting after line number `after`. Raises Saturated."""

        def reload_entry() -> Entry | None:
            stored = self._archive.reload(entry)  # look up by Job name, because build IDs may repeat
            return self._refresh(stored) if stored else None

        follower = LogFollower(
            entry, self._archive, self._live, reload_entry, after=after, system=self._system
        )
        return self._logs.open(follower, requester())

    def close(self) -> None:
        """Close all open logs. The archive and the live log clients stay open."""
        self._logs.close()
        self._readers.close()

    def _find(self, build_id: str, tenant: str, *, preview: bool) -> Entry | None:
        stored = self._archive.find(build_id, tenant) or self._archive.find_retained(build_id, tenant)
        entry = self._refresh(stored) if stored else None
        if entry and preview and not entry.logs_preview:
            with contextlib.suppress(PlatformError):
                return replace(entry, logs_preview=self._read_log_tail(entry) or None)
        return entry

    def _matching(self, query: Query, scan: Scan) -> Iterator[Entry]:
        if query.correlation_id:
            entries = map(self._refresh, self._archive.correlated(query.correlation_id))
            yield from (build for build in entries if _may_match(build, query))
            return
        candidates = (build for build in build_entries.parse_index(scan) if _may_match(build, query))
        while batch := list(islice(candidates, min(query.limit, _BATCH_SIZE))):
            refreshed = map(self._refresh, self._archive.load(batch))
            yield from (build for build in refreshed if query.status in ("", build.status))

    def _refresh(self, entry: Entry) -> Entry:
        """Return the entry, updated from the function's record if the build has not finished."""
        if entry.ended:
            return entry
        latest = build_entries.latest_entry(self._state_of(entry.function))
        if latest and latest.job_name == entry.job_name:
            return latest
        return replace(
            entry, status=build_entries.FAILED, reason="superseded", message="superseded by another build"
        )

    def _read_log_tail(self, entry: Entry) -> str:
        archived = self._archive.open_log(entry)
        live = None if archived else self._live.open(entry.job_name, follow=False)
        stream = archived or (live.stream if live else None)
        if stream is None:
            return ""
        return read_tail(stream, PREVIEW_BYTES, seconds=PREVIEW_SECONDS, system=self._system).text()


def _may_match(build: IndexedBuild | Entry, query: Query) -> bool:
    """Return whether a build may match. A build without a final status matches any status."""
    has_status = not query.status or build.status in (None, query.status)
    function = FunctionId(build.third_party_id, build.parser_id)
    has_stage = query.stage in ("", function.stage or stages.PRODUCTION)
    return has_status and has_stage and function.matches(query.third_party_id, query.parser_id)
