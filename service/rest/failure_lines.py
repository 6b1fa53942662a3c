"""Finds a failed invocation's lines in its function's log, because a record does not contain them."""

import asyncio
import contextlib
import datetime
from dataclasses import replace
from typing import Final

from automation.errors import PlatformError
from automation.logs.invocation_lines import MAX_LINES, invocation_end_record
from automation.logs.lines import SECOND, PodLine, timestamp_of
from automation.logs.queries import FunctionLogs, Query
from automation.runs.failure_samples import MAX_CHARACTERS
from automation.runs.record import FAILED, Entry, Run
from automation.runs.redaction import redact_lines

LOG_TIMEOUT_SECONDS: Final = 3.0
MAX_LOG_DELAY: Final = datetime.timedelta(minutes=1)
"""How long after a run finishes its last log lines may still arrive."""
_TOLERANCE: Final = datetime.timedelta(milliseconds=250)
"""How far the times of an invocation's record and of its last line may differ."""


async def with_failure_lines(function_logs: FunctionLogs, run: Run) -> Run:
    """Return a run with the log lines of its last failure. It has none if the log cannot be read in time."""
    failures = [entry for entry in run.history if entry.kind == FAILED] or [run.entry]
    if run.entry.kind != FAILED or run.entry.lines or not run.entry.pod:
        return run
    lines = list[PodLine]()
    with contextlib.suppress(PlatformError, TimeoutError):
        async with asyncio.timeout(LOG_TIMEOUT_SECONDS):
            lines = (await _read_lines(function_logs, failures[-1]))[-MAX_LINES:]
    visible = redact_lines(lines) if run.is_redacted else lines
    entry = replace(run.entry, lines=tuple((line.at, line.text[:MAX_CHARACTERS]) for line in visible))
    return replace(run, entry=entry)


async def _read_lines(function_logs: FunctionLogs, failure: Entry) -> list[PodLine]:
    began_at = failure.at - datetime.timedelta(milliseconds=failure.duration_ms or 0) - _TOLERANCE
    query = Query(
        event=(failure.event.source, failure.event.id),
        pods=failure.pod,
        after=int(began_at.timestamp() * SECOND),
        until=int((failure.at + MAX_LOG_DELAY).timestamp() * SECOND),
    )
    lines = list[PodLine]()
    with contextlib.closing(function_logs.open(failure.function, query)) as log:
        while batch := await log.read(LOG_TIMEOUT_SECONDS):
            for line in batch.lines:
                end = invocation_end_record(line)
                if (
                    end is None
                    or (end["cloudevent"].get("source"), end["cloudevent"].get("id")) != query.event
                ):
                    lines.append(line)
                elif timestamp_of(line, end) >= failure.at - _TOLERANCE:
                    return lines
                else:  # an earlier attempt
                    lines = []
            if batch.ended:
                break
    return []
