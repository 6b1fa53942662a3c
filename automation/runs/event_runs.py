"""Works out what each function did with one event. Pure.

No single store knows: most failures of a burst have no stored run, a busy function's history covers minutes,
and an event that never reached its function has only a dead letter. Each source yields runs, which have the
same `entry.run_id` if they describe the same invocation.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from automation.events.model import FunctionId
from automation.logs.event_logs import CorrelatedLine
from automation.logs.invocation_lines import event_of, invocation_end_record
from automation.logs.lines import PodLine, invocation_of, parse_message, timestamp_of
from automation.runs.record import (
    CALL,
    FAILED,
    HELD,
    SUCCEEDED,
    Entry,
    Run,
    TriggeringEvent,
    run_id,
)

Json = Mapping[str, Any]


@dataclass(frozen=True)
class Delivery:
    """What one function did with an event."""

    run: Run
    has_record: bool
    """Whether the run can be opened by its ID. If not, only the log knows of it."""
    lines: Sequence[PodLine]


def split_log(steps: Sequence[CorrelatedLine], event_id: str) -> dict[str, tuple[list[Entry], list[PodLine]]]:
    """Return the finished attempts and the lines in an event's log, by run ID."""
    logs = defaultdict[str, tuple[list[Entry], list[PodLine]]](lambda: ([], []))
    sources = dict[tuple[str, str], str]()  # By pod and invocation, since two senders may use one ID.
    for function, line in reversed(steps):  # A printed line precedes the one that names its event.
        writer = line.pod, invocation_of(line.text)
        if (event := event_of(line.text)).get("id") == event_id:
            sources[writer] = sources[line.pod, ""] = str(event.get("source", ""))
        attempts, lines = logs[run_id(function, sources.get(writer, ""), event_id)]
        lines.append(line)
        if event.get("id") == event_id and (record := invocation_end_record(line)):
            attempts.append(_read_attempt(function, line, record))
    return {run: (attempts[::-1], lines[::-1]) for run, (attempts, lines) in logs.items()}


def combine(
    records: Iterable[Run], logs: Mapping[str, tuple[list[Entry], list[PodLine]]], held: Iterable[Run]
) -> list[Delivery]:
    """Return one delivery for each function and sender, in order. `records` has the best sources first."""
    by_id = defaultdict[str, list[Run]](list)
    for run in records:
        by_id[run.entry.run_id].append(run)
    held_by_id = {run.id: [run] for run in held}
    by_sender = defaultdict[tuple[FunctionId, str], list[Delivery]](list)
    for key in {*by_id, *logs, *held_by_id}:
        attempts, lines = logs.get(key, ([], []))
        logged = [replace(Run.of_invocation(key, attempts[-1]), attempts=len(attempts))] if attempts else []
        if runs := [*by_id.get(key, ()), *logged, *held_by_id.get(key, ())]:
            delivery = Delivery(run := _merge(runs), key in by_id, lines)
            by_sender[run.function, run.entry.event.sent_source].append(delivery)
    deliveries = map(_join_retries, by_sender.values())
    return sorted(deliveries, key=lambda delivery: (delivery.run.function, delivery.run.began_at))


def _join_retries(deliveries: Sequence[Delivery]) -> Delivery:
    """Return the last retry of a durable run, with the attempts and the lines of the runs before it."""
    ids = {each.run.entry.run_id for each in deliveries}
    last = max(deliveries, key=lambda each: (each.run.rerun_id not in ids, each.run.began_at))
    run = replace(last.run, attempts=sum(each.run.attempts for each in deliveries))
    lines = sorted((line for each in deliveries for line in each.lines), key=lambda line: line.at)
    return replace(last, run=run, lines=lines)


def _merge(runs: Sequence[Run]) -> Run:
    """Complete the first run with what the others know. A held event or the latest record gives its state."""
    run = runs[0]
    if run.kind != CALL:  # Its record is complete, and its handler's return does not end it.
        return run
    for other in runs[1:]:
        run = replace(run.completed_by(other), attempts=max(run.attempts, other.attempts))
        if other.state == HELD or (other.state != run.state and other.ended_at > run.history[-1].at):
            run = replace(other.completed_by(run), id=run.id, began_at=run.began_at, attempts=run.attempts)
        elif other.state == run.state == FAILED and not run.entry.stack:
            entry = replace(run.entry, stack=other.entry.stack, code=run.entry.code or other.entry.code)
            run = replace(run, entry=replace(entry, revision=entry.revision or other.entry.revision))
    return run


def _read_attempt(function: FunctionId, line: PodLine, record: Json) -> Entry:
    return Entry(
        kind=FAILED if parse_message(line.text).failed_event else SUCCEEDED,
        function=function,
        event=TriggeringEvent.of({**record["cloudevent"], "subject": ""}),
        at=timestamp_of(line, record),
        revision=line.revision,
        message=str(record.get("error") or ""),
        stack=str(record.get("stack") or ""),
    )
