"""The history of builds: recorded as they begin and end, in the archive and as spans, and queried."""

import contextlib
import datetime
import logging
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final, NamedTuple, Protocol

from automation.builds import archive
from automation.builds.archive import Archive, Entry, Listed
from automation.builds.logs import (
    LOG_SECONDS,
    MAX_FOLLOWERS,
    MAX_LOG_BYTES,
    Log,
    LogFollower,
    OpenLogs,
    Piece,
    read_tail,
)
from automation.errors import PlatformError
from automation.events.model import BuildComplete, BuildFailed, Event, FunctionId
from automation.functions.state import Build, BuildStatus, FunctionState
from automation.ports import LiveLogs, Tracer
from automation.source import image_layers
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

_LOG: Final = logging.getLogger(__name__)


# Archives builds: the log before the Job is deleted, the entry after a change is recorded.
#
# An event does not fail if the archive cannot be written. The error is logged, and queries use the function's
# record instead.
#
# Entries are written before the reply to the event, because no sender repeats an event after its reply. Logs
# are read through the API server: a build's pod runs users' code, so it gets no write access to the archive.


class UpdateObserver(Protocol):
    """Called before and after each update that records a change of a function. Raises nothing."""

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """Save data that the update may delete."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Save data that the update has recorded; `event` caused the change, if any did."""


class BuildRecorder:
    """Archives builds and their logs; `clock` returns the time with a time zone."""

    def __init__(
        self, archive: Archive, live: LiveLogs, clock: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._system = system
        self._archive = archive
        self._live = live
        self._clock = clock

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""
        build = _ending(old, new)
        if build:
            with _tried("log", build):
                self._keep_log(archive.entry_of(old.function, build), old)

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        build = new.build or old.build
        if build:
            with _tried("entry", build):
                self._archive.put(*self._entries(old, new, event))
        if new.build and new.reuse and new.reuse.by_service and new.build != old.build:
            with _tried("log", new.build):  # there is no pod whose log could be read
                self._archive.put_log(archive.entry_of(new.function, new.build), _told(new))

    def _entries(self, old: FunctionState, new: FunctionState, event: Event | None) -> Iterator[Entry]:
        """Yield the entries of a build that the change has ended early, and of the current build."""
        ending = _ending(old, new)
        if ending and not _same(ending, new.build):
            ended = replace(ending, completed_at=self._clock())
            yield _given_up(old.function, ended, deleted=new.build is None)
        entry = archive.latest_entry(new)
        if entry and (old.build != new.build or not self._has(entry)):
            yield _measured(entry, event)

    def _has(self, entry: Entry) -> bool:
        """Return whether the archive has the entry already, from an event handled before."""
        kept = self._archive.find(entry.build_id)
        return bool(kept and kept.job_name == entry.job_name and kept.status == entry.status)

    def _keep_log(self, entry: Entry, state: FunctionState) -> None:
        found = self._live.open(entry.job_name, follow=False)
        # A Job that only replaces code may end before its node has told of its begin, and has no log yet.
        log = (
            read_tail(found.stream, MAX_LOG_BYTES, seconds=LOG_SECONDS, system=self._system).body()
            if found
            else b""
        )
        if found or state.reuse:
            self._archive.put_log(entry, log or _told(state))


@contextlib.contextmanager
def _tried(what: str, build: Build) -> Iterator[None]:
    try:
        yield
    except (PlatformError, ValueError) as error:
        extra = {"kl_what": what, "kl_job": build.job_name, "kl_error": str(error)}
        _LOG.warning("failed to store build history", extra=extra)


def _told(state: FunctionState) -> bytes:
    """Return what the log of a build says that reuses an image; nothing for others."""
    if state.reuse is None:
        return b""
    compiled = state.built is not None and state.built.below_code.startswith(image_layers.COMPILED)
    return f"{image_layers.told(state.reuse.image, compiled=compiled)}\n".encode()


def _ending(old: FunctionState, new: FunctionState) -> Build | None:
    """Return the build that the change has ended, if any."""
    build = old.build
    if build is None or archive.status_of(build.status) in archive.ENDED:
        return None
    over = not _same(build, new.build) or (new.build and archive.status_of(new.build.status) in archive.ENDED)
    return build if over else None


def _measured(entry: Entry, event: Event | None) -> Entry:
    """Return the entry with the duration and the number of cached commands from the monitor's event."""
    if not entry.ended or not isinstance(event, BuildComplete | BuildFailed):
        return entry
    if event.duration_seconds is not None:
        entry = replace(entry, duration=round(event.duration_seconds, 3))
    return replace(entry, cache_hits=event.cache_hits) if isinstance(event, BuildComplete) else entry


def _same(build: Build, other: Build | None) -> bool:
    return other is not None and other.job_name == build.job_name


def _given_up(function: FunctionId, build: Build, *, deleted: bool) -> Entry:
    """Return the entry of a build that is no longer in its function's record."""
    reason, message = (
        ("deleted", "the function was deleted") if deleted else ("superseded", "superseded by another build")
    )
    return replace(archive.entry_of(function, build), status=archive.FAILED, reason=reason, message=message)


# Records the spans of a build when the build has ended.
#
# The build's pod does not send spans itself: it runs users' code, which must not reach the trace collector.
# The times come from the function's record and the monitor's event. The event has the container's times from
# Kubernetes, in whole seconds by the node's clock, so they are adjusted to keep the steps from overlapping. A
# step is recorded if its start and end are known.

_MESSAGE_CHARACTERS: Final = 256


class Step(NamedTuple):
    """A step of a build."""

    name: str
    began: datetime.datetime
    ended: datetime.datetime


def record_spans(
    tracer: Tracer, before: FunctionState, after: FunctionState, event: Event | None, now: datetime.datetime
) -> None:
    """Record the spans of the build that this change has ended, if any."""
    begun = before.build
    if begun is None or not begun.is_live or not begun.traceparent:
        return
    build = after.build if after.build and after.build.job_name == begun.job_name else None
    if build and build.is_live:
        return
    status = build.status if build else BuildStatus.SUPERSEDED if after.build else "deleted"
    place = tracer.past(
        "build",
        parent=begun.traceparent,
        began=_since(begun),
        ended=now,
        attributes={
            "lambda.function": str(before.function),
            "build.job_name": begun.job_name,
            "build.status": status,
            **({"error.type": build.reason} if build and build.reason else {}),
        },
        failure=build.message[:_MESSAGE_CHARACTERS] if build and status is BuildStatus.FAILED else "",
    )
    for step in build_steps(begun, event, now) if place else ():
        tracer.past(step.name, parent=place, began=step.began, ended=step.ended)


def build_steps(build: Build, event: Event | None, now: datetime.datetime) -> Iterator[Step]:
    """Yield the steps whose start and end are known; `event` is the one that ended the build."""
    at = _since(build)
    if build.queued_at:
        begun = build.started_at or now
        yield Step("wait for build slot", at, begun)
        at = begun
    if ran := _ran(event):
        ended = min(max(at, ran[1]), now)
        began = min(max(at, ran[0]), ended)
        yield Step("wait for pod", at, began)
        yield Step("run kaniko", began, ended)
        yield Step("report", ended, now)


def _ran(event: Event | None) -> tuple[datetime.datetime, datetime.datetime] | None:
    """Return the start and end of the executor's container from the monitor's event; None if not given."""
    if not isinstance(event, BuildComplete | BuildFailed) or event.duration_seconds is None:
        return None
    never_ended = isinstance(event, BuildFailed) and event.exit_code is None
    if never_ended or event.meta.time is None:
        return None
    return event.meta.time - datetime.timedelta(seconds=event.duration_seconds), event.meta.time


def _since(build: Build) -> datetime.datetime:
    """Return the time when the build was recorded; `queued_at` may be from the build that it replaced."""
    if build.queued_at:
        return max(build.queued_at, build.requested_at)
    return build.started_at or build.requested_at


# Queries builds: ended ones from the archive, running ones from their functions' records.
#
# A list reads the index, with one request for a thousand keys. It reads a function's stack only if the index
# has no end of the build, which is usually still running.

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


class Builds:
    """Reads builds and their logs; `state_of` returns a function's record.

    Coroutines are for one event loop, and raise Saturated if too many wait. All raise DependencyUnavailable.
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

    async def list(self, query: Query) -> list[Entry]:
        """Return builds, latest request first."""
        return await self._readers.run(lambda: [*islice(self._matching(query), query.limit)])

    async def find(self, build_id: str, *, preview: bool = False) -> Entry | None:
        """Return the latest build with an id, with the end of its log if asked; None if there is none."""
        return await self._readers.run(lambda: self._find(build_id, preview=preview))

    async def latest(self, function: FunctionId) -> Build | None:
        """Return a function's last build."""
        return await self._readers.run(lambda: self._state_of(function).build)

    def log(self, entry: Entry, *, after: int = 0) -> Log[Piece]:
        """Return a build's log, from the line after number `after`. Raises Saturated."""

        def look() -> Entry | None:
            kept = self._archive.reload(entry)  # by its Job, because ids may repeat
            return self._present(kept) if kept else None

        return self._logs.open(
            LogFollower(entry, self._archive, self._live, look, after=after, system=self._system)
        )

    def close(self) -> None:
        """Close all open logs; the archive and the clients for live logs stay open."""
        self._logs.close()
        self._readers.close()

    def _find(self, build_id: str, *, preview: bool) -> Entry | None:
        kept = self._archive.find(build_id)
        found = self._present(kept) if kept else None
        if found and preview and not found.logs_preview:
            with contextlib.suppress(PlatformError):
                return replace(found, logs_preview=self._end_of_log(found) or None)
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
            entry, status=archive.FAILED, reason="superseded", message="superseded by another build"
        )

    def _end_of_log(self, entry: Entry) -> str:
        kept = self._archive.open_log(entry)
        live = None if kept else self._live.open(entry.job_name, follow=False)
        stream = kept or (live.stream if live else None)
        if stream is None:
            return ""
        return read_tail(stream, PREVIEW_BYTES, seconds=PREVIEW_SECONDS, system=self._system).text()


def _may_match(build: Listed | Entry, query: Query) -> bool:
    """Return whether the build may match by its index keys; without an end there, any status may."""
    return (
        query.third_party_id in ("", build.third_party_id)
        and query.parser_id in ("", build.parser_id)
        and (not query.status or build.status in (None, query.status))
    )
