"""Finds failed invocations in the log of a pod that sends no records. Each ends with a line with all IDs."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from automation.events.model import FunctionId
from automation.logs.invocation_lines import NOT_HANDLED, RecentLines, invocation_end_record
from automation.logs.lines import PodLine, json_record, request_of, timestamp_of
from automation.logs.sanitizer import MAX_STACK_CHARACTERS, truncate
from automation.periodic.periodic_tasks import Isolated
from automation.runs.failure_samples import MAX_CHARACTERS, sample_failures
from automation.runs.record import FAILED, SUCCEEDED, Entry, TriggeringEvent

_MAX_OPEN_EVENTS: Final = 1000
"""Number of failed events tracked per function, because the Broker may redeliver them."""


class OpenEvents:
    """The failed events of one function, across its pods. Any pod may handle the retry."""

    def __init__(self) -> None:
        self._open: dict[tuple[str, str], None] = {}

    def __bool__(self) -> bool:
        return bool(self._open)

    def add(self, event: TriggeringEvent) -> bool:
        """Record a failure, and return whether the event had failed before."""
        is_known = (event.source, event.id) in self._open
        self._open[event.source, event.id] = None
        if len(self._open) > _MAX_OPEN_EVENTS:
            del self._open[next(iter(self._open))]
        return is_known

    def close(self, event: TriggeringEvent) -> bool:
        """Record that an event was handled, and return whether it had failed before."""
        return self._open.pop((event.source, event.id), self) is None


class FailedInvocationParser:
    """Parses the log lines of one pod, in order."""

    def __init__(self, function: FunctionId, events: OpenEvents) -> None:
        self._function = function
        self._events = events
        self._recent = RecentLines()

    def feed(self, lines: Iterable[PodLine]) -> Iterator[Entry]:
        """Yield the failed invocations and the successful retries in the lines.

        Only the invocations that `sample_failures` selects get their log lines, because finding them is
        expensive.
        """
        parsed = [(line, self._parse(line)) for line in lines]
        selected = {id(entry.event) for entry in sample_failures(entry for _, entry in parsed if entry)}
        for line, entry in parsed:
            if entry and entry.kind == FAILED and id(entry.event) in selected:
                invocation_lines = self._recent.of_invocation(line, json_record(line.text))
                yield replace(
                    entry,
                    lines=tuple(
                        (log_line.at, log_line.text[:MAX_CHARACTERS]) for log_line in invocation_lines
                    ),
                )
            elif entry:
                yield entry
            self._recent.append(line)

    def _parse(self, line: PodLine) -> Entry | None:
        """Return the entry for a line that ends a failed invocation or a successful retry."""
        failed = NOT_HANDLED in line.text
        if not (failed or self._events):
            return None
        with Isolated("failed to parse a log line", kl_function=str(self._function)):
            if record := invocation_end_record(line):
                event = TriggeringEvent.of({"subject": request_of(record), **record["cloudevent"]})
                if failed:
                    return replace(
                        self._failure_entry(line, record, event), is_repetition=self._events.add(event)
                    )
                if self._events.close(event):
                    return self._entry(line, record, event, SUCCEEDED)
        return None

    def _entry(
        self, line: PodLine, log_record: Mapping[str, Any], event: TriggeringEvent, kind: str
    ) -> Entry:
        invocation = log_record.get("invocation") or {}
        return Entry(
            kind=kind,
            function=self._function,
            event=event,
            at=timestamp_of(line, log_record),
            pod=line.pod,
            revision=line.revision,
            duration_ms=float(invocation.get("duration_ms") or 0),
            correlation_id=str(log_record.get("correlation_id", "")),
            trace_id=str(log_record.get("trace_id", "")),
        )

    def _failure_entry(self, line: PodLine, record: Mapping[str, Any], event: TriggeringEvent) -> Entry:
        return replace(
            self._entry(line, record, event, FAILED),
            code=str(record.get("error_code", "")),
            message=str(record.get("error", "")),
            stack=truncate(str(record.get("stack", "")), MAX_STACK_CHARACTERS),
        )
