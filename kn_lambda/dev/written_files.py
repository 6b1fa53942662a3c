"""Tells the files that a function writes from those that its developer edits.

A file system does not record who changed a file. A file therefore counts as written by the function if it has
the name of a log or a database, or if it changes while the function is starting or handling an invocation.
An edit of source code must never be missed, so source code counts only if a start rewrites it unchanged.
"""

import collections
import contextlib
import datetime
import hashlib
import os
import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from automation.logs.invocation_lines import invocation_end_record
from automation.logs.lines import PodLine, timestamp_of

_OUTPUT_NAME: Final = re.compile(r"\.(?:log(?:\.\d+)?|pid|(?:db|sqlite3?)(?:-(?:journal|wal|shm))?)$")
_MAX_INVOCATIONS: Final = 1000
_LOG_DELAY_SECONDS: Final = 0.3
"""How long after an invocation its last line may be read."""
_CLOCK_TICK_SECONDS: Final = 0.01
"""File times come from a coarse clock, and the times of log lines are truncated."""


class WrittenFiles:
    """The files that one function has written since its last start."""

    def __init__(self, report: Callable[[str], None]) -> None:
        self._report = report
        self._is_invoking: Callable[[], bool] = bool
        self._is_starting = False
        self._invocations = collections.deque[tuple[float, float]](maxlen=_MAX_INVOCATIONS)
        """The start and end times of the latest invocations."""
        self._paths = set[str]()
        self._reported = set[str]()
        self._digests: dict[str, bytes | None] = {}
        """The content of each source file at its last change."""

    @contextlib.contextmanager
    def starting(self, is_invoking: Callable[[], bool]) -> Iterator[None]:
        """Attribute changes to a new process. `is_invoking` tells whether it is handling an invocation."""
        self._paths.clear()  # The developer may have edited one of them by coincidence.
        self._is_invoking, self._is_starting = is_invoking, True
        try:
            yield
        finally:
            self._is_starting = False

    def observe(self, text: str) -> None:
        """Record the time of the invocation that a line of the function's output ends, if any."""
        line = PodLine(time.time_ns(), "", None, text)
        if record := invocation_end_record(line):
            end = timestamp_of(line, record)
            duration = datetime.timedelta(
                milliseconds=(record.get("invocation") or {}).get("duration_ms") or 0
            )
            self._invocations.append(((end - duration).timestamp(), end.timestamp()))

    def select(self, sources: list[str], others: list[str]) -> set[str]:
        """Return those of the changed files that the function has written."""
        return {*filter(self._is_regenerated, sources), *self._select_data(others)}

    def _is_regenerated(self, path: str) -> bool:
        previous, digest = self._digests.get(path), None
        with contextlib.suppress(OSError):
            digest = hashlib.sha256(Path(path).read_bytes()).digest()
        self._digests[path] = digest
        return self._is_starting and digest is not None and digest == previous

    def _select_data(self, paths: list[str]) -> set[str]:
        known = {path for path in paths if path in self._paths or _is_output(path)}
        unknown = [path for path in paths if path not in known]
        if unknown and not (self._is_starting or self._is_invoking()):
            time.sleep(_LOG_DELAY_SECONDS)
            unknown = list(filter(self._was_modified_during_invocation, unknown))
        self._paths.update(unknown)
        if new := sorted(set(unknown) - self._reported):
            self._reported.update(new)
            self._report(f"not restarting for {os.path.relpath(new[0])}, which the function seems to write")
        return {*known, *unknown}

    def _was_modified_during_invocation(self, path: str) -> bool:
        try:
            # A deletion changes the time of the folder.
            modified_at = os.stat(path if os.path.lexists(path) else os.path.dirname(path)).st_mtime
        except OSError:
            return False
        return any(
            start - _CLOCK_TICK_SECONDS <= modified_at <= end + _CLOCK_TICK_SECONDS
            for start, end in tuple(self._invocations)
        )


def _is_output(path: str) -> bool:
    """Return whether a file is a log or a database, or receives the output of `dev` itself."""
    with contextlib.suppress(OSError):
        if any(os.path.samestat(os.stat(path), os.fstat(descriptor)) for descriptor in (1, 2)):
            return True
    return bool(_OUTPUT_NAME.search(path))
