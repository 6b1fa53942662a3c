"""Archives builds. The log is stored before the Job is deleted, and the entry after a change is recorded.

An event does not fail if the archive cannot be written. The error is logged, and queries use the function's
record instead.

Entries are written before the reply to the event, because senders do not resend an event after a reply.
Logs are read through the API server. A build pod runs user code, so it has no write access to the archive.
"""

import contextlib
import datetime
import logging
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final, Protocol

from automation.builds import entries
from automation.builds.archive import Archive
from automation.builds.entries import Entry
from automation.builds.logs import (
    LOG_SECONDS,
    MAX_LOG_BYTES,
    read_tail,
)
from automation.errors import PlatformError
from automation.events.model import BuildComplete, BuildFailed, Event, FunctionId
from automation.functions.state import Build, BuildStatus, FunctionState
from automation.ports import LiveLogs
from automation.source import image_layers
from kn_common.system import REAL, System

_LOG: Final = logging.getLogger(__name__)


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
                self._archive_log(entries.entry_of(old.function, build), old)

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        build = new.build or old.build
        if build:
            with _log_storage_errors("entry", build):
                self._archive.put(*self._entries(old, new, event))
        if new.build and new.reuse and new.reuse.by_service and new.build != old.build:
            with _log_storage_errors("log", new.build):  # there is no pod log to read
                self._archive.put_log(entries.entry_of(new.function, new.build), _reuse_log(new))

    def _entries(self, old: FunctionState, new: FunctionState, event: Event | None) -> Iterator[Entry]:
        """Yield the entries of the build that this change aborted, if any, and of the current build."""
        ended_build = _ended_build(old, new)
        if ended_build and not _is_same_build(ended_build, new.build):
            completed = replace(ended_build, completed_at=self._clock())
            yield _aborted_entry(old.function, completed, deleted=new.build is None)
        if new.build and new.build.status is BuildStatus.SUPERSEDED and not ended_build:
            return  # It had failed before, and only its entry still has the reason.
        entry = entries.latest_entry(new)
        if entry and (old.build != new.build or not self._is_archived(entry)):
            yield _with_measurements(entry, event)

    def _is_archived(self, entry: Entry) -> bool:
        """Return whether an earlier event already archived this entry."""
        stored = self._archive.reload(entry)
        return bool(stored and stored.status == entry.status)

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
    if build is None or entries.status_of(build.status) in entries.ENDED:
        return None
    has_ended = not _is_same_build(build, new.build) or (
        new.build and entries.status_of(new.build.status) in entries.ENDED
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
    return replace(entries.entry_of(function, build), status=entries.FAILED, reason=reason, message=message)
