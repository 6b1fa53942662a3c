"""Records builds in the archive and as trace spans, and queries the build history."""

import contextlib
import datetime
import logging
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final, NamedTuple, Protocol

from automation.builds import archive
from automation.builds.archive import Archive, Entry, IndexedBuild
from automation.builds.logs import (
    LOG_SECONDS,
    MAX_FOLLOWERS,
    MAX_LOG_BYTES,
    Log,
    LogChunk,
    LogFollower,
    OpenLogs,
    read_tail,
)
from automation.errors import PlatformError
from automation.events.model import BuildComplete, BuildFailed, Event, FunctionId
from automation.functions.state import Build, BuildStatus, FunctionState
from automation.listings import Scan
from automation.ports import LiveLogs, Tracer
from automation.requesters import requester
from automation.source import image_layers
from automation.threads import BoundedExecutor
from components import stages
from kn_common.state_storage.system import REAL, System

_LOG: Final = logging.getLogger(__name__)


# Archives builds. The log is stored before the Job is deleted, and the entry after a change is recorded.
#
# An event does not fail if the archive cannot be written. The error is logged, and queries use the function's
# record instead.
#
# Entries are written before the reply to the event, because senders do not resend an event after a reply.
# Logs are read through the API server. A build pod runs user code, so it has no write access to the archive.


class UpdateObserver(Protocol):
    """Called before and after each update that records a function change. Must not raise."""

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """Save data that the update may delete."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Save data that the update has recorded. `event` is the cause of the change, if any."""


class BuildRecorder:
    """Archives builds and their logs. `clock` returns a timezone-aware time."""

    def __init__(
        self, archive: Archive, live: LiveLogs, clock: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._system = system
        self._archive = archive
        self._live = live
        self._clock = clock

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""
        build = _ended_build(old, new)
        if build:
            with _log_storage_errors("log", build):
                self._archive_log(archive.entry_of(old.function, build), old)

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        build = new.build or old.build
        if build:
            with _log_storage_errors("entry", build):
                self._archive.put(*self._entries(old, new, event))
        if new.build and new.reuse and new.reuse.by_service and new.build != old.build:
            with _log_storage_errors("log", new.build):  # there is no pod log to read
                self._archive.put_log(archive.entry_of(new.function, new.build), _reuse_log(new))

    def _entries(self, old: FunctionState, new: FunctionState, event: Event | None) -> Iterator[Entry]:
        """Yield the entries of the build that this change aborted, if any, and of the current build."""
        ended_build = _ended_build(old, new)
        if ended_build and not _is_same_build(ended_build, new.build):
            completed = replace(ended_build, completed_at=self._clock())
            yield _aborted_entry(old.function, completed, deleted=new.build is None)
        entry = archive.latest_entry(new)
        if entry and (old.build != new.build or not self._is_archived(entry)):
            yield _with_measurements(entry, event)

    def _is_archived(self, entry: Entry) -> bool:
        """Return whether an earlier event already archived this entry."""
        stored = self._archive.find(entry.build_id)
        return bool(stored and stored.job_name == entry.job_name and stored.status == entry.status)

    def _archive_log(self, entry: Entry, state: FunctionState) -> None:
        live_log = self._live.open(entry.job_name, follow=False)
        # A Job that only replaces code may finish before its node reports that it started, so it may have no
        # log yet.
        log = (
            read_tail(live_log.stream, MAX_LOG_BYTES, seconds=LOG_SECONDS, system=self._system).body()
            if live_log
            else b""
        )
        if live_log or state.reuse:
            self._archive.put_log(entry, log or _reuse_log(state))


@contextlib.contextmanager
def _log_storage_errors(kind: str, build: Build) -> Iterator[None]:
    try:
        yield
    except (PlatformError, ValueError) as error:
        extra = {"kl_what": kind, "kl_job": build.job_name, "kl_error": str(error)}
        _LOG.warning("failed to store build history", extra=extra)


def _reuse_log(state: FunctionState) -> bytes:
    """Return the log of a build that reuses an image. It is empty for other builds."""
    if state.reuse is None:
        return b""
    compiled = state.built is not None and state.built.base_layers_hash.startswith(
        image_layers.COMPILED_HASH_PREFIX
    )
    return f"{image_layers.reuse_message(state.reuse.image, compiled=compiled)}\n".encode()


def _ended_build(old: FunctionState, new: FunctionState) -> Build | None:
    """Return the build that this change finished or aborted, if any."""
    build = old.build
    if build is None or archive.status_of(build.status) in archive.ENDED:
        return None
    has_ended = not _is_same_build(build, new.build) or (
        new.build and archive.status_of(new.build.status) in archive.ENDED
    )
    return build if has_ended else None


def _with_measurements(entry: Entry, event: Event | None) -> Entry:
    """Return the entry with the duration and the number of cached commands from the monitor's event."""
    if not entry.ended or not isinstance(event, BuildComplete | BuildFailed):
        return entry
    if event.duration_seconds is not None:
        entry = replace(entry, duration=round(event.duration_seconds, 3))
    return replace(entry, cache_hits=event.cache_hits) if isinstance(event, BuildComplete) else entry


def _is_same_build(build: Build, other: Build | None) -> bool:
    return other is not None and other.job_name == build.job_name


def _aborted_entry(function: FunctionId, build: Build, *, deleted: bool) -> Entry:
    """Return the entry of a build that is no longer in its function's record."""
    reason, message = (
        ("deleted", "the function was deleted") if deleted else ("superseded", "superseded by another build")
    )
    return replace(archive.entry_of(function, build), status=archive.FAILED, reason=reason, message=message)


# Records the spans of a build after the build has finished.
#
# The build pod does not send spans itself, because it runs user code, which must not reach the trace
# collector. The times come from the function's record and the monitor's event. The event has the container's
# times from Kubernetes, in whole seconds by the node's clock, so they are adjusted to keep the steps from
# overlapping. A step is recorded if its start and end are known.

_MAX_MESSAGE_CHARACTERS: Final = 256


class Step(NamedTuple):
    """A step of a build."""

    name: str
    began: datetime.datetime
    ended: datetime.datetime


def record_spans(
    tracer: Tracer, before: FunctionState, after: FunctionState, event: Event | None, now: datetime.datetime
) -> None:
    """Record the spans of the build that this change finished or aborted, if any."""
    previous = before.build
    if previous is None or not previous.is_live or not previous.traceparent:
        return
    build = after.build if after.build and after.build.job_name == previous.job_name else None
    if build and build.is_live:
        return
    status = build.status if build else BuildStatus.SUPERSEDED if after.build else "deleted"
    traceparent = tracer.record_span(
        "build",
        parent=previous.traceparent,
        began=_recorded_at(previous),
        ended=now,
        attributes={
            "lambda.function": str(before.function),
            "build.job_name": previous.job_name,
            "build.status": status,
            **({"error.type": build.reason} if build and build.reason else {}),
        },
        failure=build.message[:_MAX_MESSAGE_CHARACTERS] if build and status is BuildStatus.FAILED else "",
    )
    for step in build_steps(previous, event, now) if traceparent else ():
        tracer.record_span(step.name, parent=traceparent, began=step.began, ended=step.ended)


def build_steps(build: Build, event: Event | None, now: datetime.datetime) -> Iterator[Step]:
    """Yield the steps whose start and end are known. `event` is the event that finished the build."""
    step_start = _recorded_at(build)
    if build.queued_at:
        admitted_at = build.started_at or now
        yield Step("wait for build slot", step_start, admitted_at)
        step_start = admitted_at
    if interval := _executor_interval(event):
        end_time = min(max(step_start, interval[1]), now)
        start_time = min(max(step_start, interval[0]), end_time)
        yield Step("wait for pod", step_start, start_time)
        yield Step("run kaniko", start_time, end_time)
        yield Step("report", end_time, now)


def _executor_interval(event: Event | None) -> tuple[datetime.datetime, datetime.datetime] | None:
    """Return the executor container's start and end times from the monitor's event, or None."""
    if not isinstance(event, BuildComplete | BuildFailed) or event.duration_seconds is None:
        return None
    never_ended = isinstance(event, BuildFailed) and event.exit_code is None
    if never_ended or event.meta.time is None:
        return None
    return event.meta.time - datetime.timedelta(seconds=event.duration_seconds), event.meta.time


def _recorded_at(build: Build) -> datetime.datetime:
    """Return when the build was recorded. `queued_at` may be inherited from a superseded build."""
    if build.queued_at:
        return max(build.queued_at, build.requested_at)
    return build.started_at or build.requested_at


# Queries builds. Finished builds come from the archive, and running builds from their functions' records.
#
# Listing reads the index, with one request per 1,000 keys. A function's stack is read only if the index has
# no final status for the build, which usually means that it is still running.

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
    """One of `archive.STATUSES`."""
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
        stored = self._archive.find(build_id, tenant)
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
        candidates = (build for build in archive.parse_index(scan) if _may_match(build, query))
        while batch := list(islice(candidates, min(query.limit, _BATCH_SIZE))):
            refreshed = map(self._refresh, self._archive.load(batch))
            yield from (build for build in refreshed if query.status in ("", build.status))

    def _refresh(self, entry: Entry) -> Entry:
        """Return the entry, updated from the function's record if the build has not finished."""
        if entry.ended:
            return entry
        latest = archive.latest_entry(self._state_of(entry.function))
        if latest and latest.job_name == entry.job_name:
            return latest
        return replace(
            entry, status=archive.FAILED, reason="superseded", message="superseded by another build"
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
