"""Queries builds: ended ones from the archive, running ones from their functions' records.

A list reads the index, with one request for a thousand keys. It reads a function's stack only if the index
has no end of the build, which is usually still running. `Builds` asks in threads of its own.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

from automation.builds import archive
from automation.builds.archive import Archive, Entry, Listed
from automation.builds.logs import MAX_FOLLOWERS, Log, LogFollower, Piece, read_tail
from automation.errors import PlatformError, Saturated
from automation.events.model import FunctionId
from automation.functions.state import Build, FunctionState
from automation.ports import LiveLogs
from automation.threads import BoundedExecutor

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
PREVIEW_BYTES: Final = 4096
"""Most bytes from the end of a log that are returned with a build."""
PREVIEW_SECONDS: Final = 5.0

_BATCH: Final = 50


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects builds; an empty text stands for any."""

    third_party_id: str = ""
    parser_id: str = ""
    status: str = ""
    """One of `archive.STATUSES`."""
    correlation_id: str = ""
    limit: int = DEFAULT_LIMIT


class BuildQueries:
    """Queries of builds; `state_of` returns a function's record.

    Every method raises DependencyUnavailable.
    """

    def __init__(
        self, archive: Archive, live: LiveLogs, state_of: Callable[[FunctionId], FunctionState]
    ) -> None:
        self._archive = archive
        self._live = live
        self._state_of = state_of

    def builds(self, query: Query) -> list[Entry]:
        """Return builds, latest request first."""
        return list(islice(self._matching(query), query.limit))

    def build(self, build_id: str) -> Entry | None:
        """Return the latest build with an id, with its present status; None if there is none."""
        found = self._archive.find(build_id)
        return self._present(found) if found else None

    def refreshed(self, entry: Entry) -> Entry | None:
        """Return a build's present entry, found by its Job because ids may repeat; None if deleted."""
        kept = self._archive.reload(entry)
        return self._present(kept) if kept else None

    def with_preview(self, build_id: str) -> Entry | None:
        """Return the latest build with an id, with the end of its log if that is available."""
        found = self.build(build_id)
        if found is None or found.logs_preview:
            return found
        try:
            return replace(found, logs_preview=self._end_of_log(found) or None)
        except PlatformError:
            return found

    def _matching(self, query: Query) -> Iterator[Entry]:
        if query.correlation_id:
            found = map(self._present, self._archive.correlated(query.correlation_id))
            yield from (build for build in found if _may_match(build, query))
            return
        wanted = (build for build in self._archive.index() if _may_match(build, query))
        while batch := list(islice(wanted, min(query.limit, _BATCH))):
            present = map(self._present, self._archive.load(batch))
            yield from (build for build in present if query.status in ("", build.status))

    def _present(self, entry: Entry) -> Entry:
        """Return the entry; if the build has not ended, update it from the function's record."""
        if entry.ended:
            return entry
        latest = archive.latest_entry(self._state_of(entry.function))
        if latest and latest.job_name == entry.job_name:
            return latest
        return replace(
            entry, status=archive.FAILED, reason="superseded", message="another build took its place"
        )

    def _end_of_log(self, entry: Entry) -> str:
        kept = self._archive.open_log(entry)
        live = None if kept else self._live.open(entry.job_name, follow=False)
        stream = kept or (live.stream if live else None)
        if stream is None:
            return ""
        return read_tail(stream, PREVIEW_BYTES, seconds=PREVIEW_SECONDS).text()


def _may_match(build: Listed | Entry, query: Query) -> bool:
    """Return whether the build may match by its index keys; without an end there, any status may."""
    return (
        query.third_party_id in ("", build.third_party_id)
        and query.parser_id in ("", build.parser_id)
        and (not query.status or build.status in (None, query.status))
    )


class Builds:
    """Reads builds and their logs. For one event loop."""

    def __init__(
        self,
        archive: Archive,
        live: LiveLogs,
        state_of: Callable[[FunctionId], FunctionState],
        *,
        max_followers: int = MAX_FOLLOWERS,
    ) -> None:
        self._archive = archive
        self._live = live
        self._state_of = state_of
        self._catalogue = BuildQueries(archive, live, state_of)
        self._readers = BoundedExecutor()
        self._followers = ThreadPoolExecutor(max_followers, thread_name_prefix="follower")
        self._max_followers = max_followers
        self._following: set[LogFollower] = set()

    async def list(self, query: Query) -> list[Entry]:
        """Return builds, latest request first. Raises DependencyUnavailable or Saturated."""
        return await self._readers.run(lambda: self._catalogue.builds(query))

    async def find(self, build_id: str, *, preview: bool = False) -> Entry | None:
        """Return the latest build with an id, with the end of its log if asked; None if there is none.

        Raises DependencyUnavailable or Saturated.
        """
        ask = self._catalogue.with_preview if preview else self._catalogue.build
        return await self._readers.run(lambda: ask(build_id))

    async def latest(self, function: FunctionId) -> Build | None:
        """Return a function's last build. Raises DependencyUnavailable or Saturated."""
        return await self._readers.run(lambda: self._state_of(function).build)

    def log(self, entry: Entry, *, after: int = 0) -> Log[Piece]:
        """Return a build's log, from the line after number `after`. Raises Saturated."""
        if len(self._following) >= self._max_followers:
            raise Saturated(f"{self._max_followers} logs are being read, which is the limit; come back later")
        following = LogFollower(
            entry, self._archive, self._live, lambda: self._catalogue.refreshed(entry), after=after
        )
        self._following.add(following)
        return Log(following, self._followers, lambda: self._following.discard(following))

    def close(self) -> None:
        """Close all open logs; the archive and the clients for live logs stay open."""
        for following in tuple(self._following):
            following.close()
        self._readers.close()
        self._followers.shutdown(wait=False, cancel_futures=True)
