"""Formats invocations, Jobs, durable runs and replay test results."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from shlex import quote
from typing import Any, Final

from automation.api_types.rollouts import ReplayedInvocationJson
from automation.api_types.runs import LogLineJson, RunDetailsJson, RunJson, StepJson, TracedRunJson, TraceJson
from automation.functions import texts, time_texts
from automation.logs.lines import parse_printed
from automation.runs import run_texts, start_texts
from components.naming import stages
from kn_common.terminal_text import to_one_line
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.output import Output, table, truncate_to_seconds

RUN_CHARACTERS: Final = texts.SHORT_RUN_ID_LENGTH
ACTIVE_STATES: Final = ("waiting", "running")
"""States of runs that have not finished."""
UNCERTAIN_NOTE: Final = "lines marked with ? have no invocation ID, and may belong to a concurrent invocation"
_RESOLUTIONS: Final = {
    "succeeded": "a retry succeeded",
    "sent-again": "it was retried, and the result is not known yet",
    "cancelled": "the failure was dismissed",
}
"""What has happened to a failed invocation, by its state."""
_MAX_RESULT_LENGTH: Final = 80
"""Maximum length of a result in the table of steps."""
_MAX_EXAMPLES: Final = 3
"""Maximum number of invocations that `deploy` shows for each kind of difference."""
_MAX_GROUPS: Final = 5
_MAX_EVENT_LENGTH: Final = 40


def error_location(run: RunJson) -> str:
    """Return the source location of a run's error, such as `prices.py:14`, or "" if unknown."""
    frames = run["error"]["frames"]
    return f"{frames[-1]['file']}:{frames[-1]['line']}" if frames else ""


def status_message(run: RunJson) -> str:
    """Return a run's error, or what it waits for, on one line."""
    if waits := run.get("waits_for"):
        more = f", and {len(waits) - 1} more" if len(waits) > 1 else ""
        return f"{run_texts.describe_wait(waits[0])}{more}"
    message = str(run.get("obstacle") or first_line(run["error"]["message"]))
    if message and run["kind"] == "call" and run["state"] in _RESOLUTIONS:
        return f"earlier error: {message}"
    next_attempt = run.get("next_try_at")
    return (
        f"next attempt {time_texts.format_future_time(next_attempt, datetime.now(UTC))}: {message}"
        if next_attempt
        else message
    )


def summarize_invocation(run: RunJson) -> str:
    """Summarize an invocation on one line: its subject, error and the start of its data."""
    data, subject = (run.get("data_preview") or "")[:_MAX_RESULT_LENGTH], run_texts.subject_of(run)
    data = "" if data == '""' else data
    return (
        "  ".join(filter(None, (subject, status_message(run), data)))
        or f"{run_texts.event_of(run)} {run['event']['id']}"
    )


def format_duration(run: RunJson) -> str:
    """Format the duration of a run's last invocation, or return "" if it is unknown."""
    duration_ms = run.get("duration_ms")
    return "" if duration_ms is None else time_texts.format_duration(duration_ms / 1000)


def format_cold_start(run: RunJson) -> str:
    """Format the wait of a cold start for a table, or say that there was none or that it is unknown."""
    startup = run.get("startup")
    return start_texts.format_wait(startup) if startup else start_texts.describe_start(run)


def format_similar_failures(run: RunJson) -> str:
    """Return a note on the other invocations that a run stands for, or "" if there are none."""
    return f" (and {texts.pluralize(run['more'], 'other invocation')} with this error)" if run["more"] else ""


def next_command(run: RunDetailsJson) -> str:
    """Return the suggested next command for a run, or "" if no action is needed."""
    name = run["id"][:RUN_CHARACTERS]
    if any(map(texts.is_blocked, run.get("waits_for") or ())):
        return f"move {run['third_party_id']}/{run['parser_id']}"
    callbacks = [wait for wait in run.get("waits_for") or () if wait["type"] == "callback"]
    if callbacks:
        return (
            f"callback {name} "
            f"{quote(callbacks[0]['name'] or callbacks[0]['id']) + ' ' if len(callbacks) > 1 else ''}DATA"
        )
    if run["state"] in ACTIVE_STATES:
        return f"logs {name} --follow"
    if retry_id := run.get("retried_as"):
        return f"show {retry_id[:RUN_CHARACTERS]}"
    is_pending = run["state"] == "sent-again" and not run.get("dead_letter")
    if run["state"] == "succeeded" or is_pending or run.get("next_try_at"):
        return ""
    if run["kind"] == "call" and not run.get("has_data") and not run.get("dead_letter", True):
        return f"cancel {name}" if run["state"] == "failed" else ""  # A retry needs the event.
    failed = [
        step for step in run.get("steps") or () if step["state"] != "succeeded" and step["parent"] is None
    ]
    return f"retry {name}" + (f" --from {quote(failed[-1]['name'] or failed[-1]['id'])}" if failed else "")


def format_run(run: RunDetailsJson, output: Output, trace: TraceJson | None = None) -> Iterator[str]:
    """Yield the lines that describe a run, most important first."""
    error = run["error"]
    if error["message"]:
        yield output.colorize("red", first_line(error["message"]), output.out)
    for frame in reversed(error["frames"]):
        function_note = f" in {frame['function']}" if frame["function"] else ""
        yield f"  {frame['file']}, line {frame['line']}{function_note}"
    yield _summarize_run(run, output)
    for label, other in (("retry of", run.get("retry_of")), ("retried as", run.get("retried_as"))):
        if other:
            yield f"{label} run {other[:RUN_CHARACTERS]}"
    if run["kind"] == "call":
        yield f"cold start: {start_texts.describe_start(run)}"
    if slow_imports := start_texts.describe_imports(run.get("startup")):
        yield f"  {slow_imports}"
    for wait in run.get("waits_for") or ():
        until = f", ends {_time_phrase(wait['until'], output)}" if wait["until"] else ""
        yield (
            f"waiting for {to_one_line(run_texts.describe_wait(wait))}; started "
            f"{_time_phrase(wait['began_at'], output)}{until}"
        )
        if texts.is_blocked(wait):
            yield f"  {texts.BLOCKED_RUN_ADVICE}"
        if wait["question"]:
            yield f"  question: {to_one_line(wait['question'])}"
    if obstacle := run.get("obstacle"):
        yield obstacle
    if progress := run.get("progress"):
        yield f"progress: {run_texts.format_progress(progress)}"
    event = run["event"]
    yield f"event {event['type']} {event['id']} from {event['source']}"
    if subject := run_texts.subject_of(run):  # A web request's subject is its method and path.
        yield f"subject {subject}"
    for name in ("data", "result"):
        if run.get(name) is not None:
            yield f"{name} {json.dumps(run[name], ensure_ascii=False)}"
    if run.get("data_withheld"):
        yield "viewing the data and the result requires the `data` permission"
    if run.get("steps"):
        yield ""
        yield table(("STEP", "STATE", "STARTED", "ENDED", "ATTEMPTS", "RESULT"), _step_rows(run["steps"]))
    if trace:
        yield from _format_trace(trace)
    if run["lines"]:
        yield ""
        yield from format_lines(run["lines"], output)


def format_lines(lines: Sequence[LogLineJson], output: Output) -> Iterator[str]:
    """Yield the log lines of an invocation."""
    for line in lines:
        level = f"{line['level']}: " if line["level"] else ""
        timestamp = output.colorize("dim", line["time"][11:23], output.out)
        yield f"{timestamp}  {_mark_uncertain(line)}{level}{line['text']}"
        if stack := line.get("stack"):
            yield stack
    if any(line.get("uncertain") for line in lines):
        yield UNCERTAIN_NOTE


def format_log_line(line: Mapping[str, Any], output: Output) -> str:
    """Format the message of a line from one of the log routes."""
    return _mark_uncertain(line) + output.format_log_message(parse_printed(line["text"]))


def _mark_uncertain(line: Mapping[str, object]) -> str:
    return "? " if line.get("uncertain") else ""


def _format_trace(trace: TraceJson) -> Iterator[str]:
    """Yield the tree of a trace, unless the run is its only one."""
    runs = trace["runs"]
    if len(runs) == 1:
        return
    rows = [
        (
            branch
            + stages.format_name(name_of(run))
            + (" (parent uncertain)" if run["parent_is_ambiguous"] else "")
            + (" (this run)" if run["selected"] else ""),
            run["id"][:RUN_CHARACTERS],
            f"+{time_texts.format_duration(run['offset_ms'] / 1000)}",
            format_duration(run),
            run["attempts"],
            run_texts.state_of(run),
            "  ".join(
                filter(
                    None, (run_texts.trigger_of(run), status_message(run) if run["state"] == "failed" else "")
                )
            ),
        )
        for run, branch in zip(runs, _draw_branches(runs), strict=True)
    ]
    yield ""
    yield table(("TRACE", "RUN", "START", "DURATION", "ATTEMPTS", "STATE", "EVENT"), rows)
    if not trace["complete"]:
        yield "the search reached its limit of functions or runs; some runs may be missing"


def _draw_branches(runs: Sequence[TracedRunJson]) -> Iterator[str]:
    """Yield the lines that connect each run to its parent. Parents must precede their children."""
    last_children = {run["parent"]: run["id"] for run in runs}
    indents: dict[str, str] = {}
    for run in runs:
        if run["parent"] is None:
            indents[run["id"]] = ""
            yield ""
        else:
            indent, is_last = indents[run["parent"]], last_children[run["parent"]] == run["id"]
            indents[run["id"]] = indent + ("   " if is_last else "│  ")
            yield indent + ("└─ " if is_last else "├─ ")


def _step_rows(steps: Sequence[StepJson]) -> Iterator[Sequence[object]]:
    """Yield the table rows of steps, each indented below its parent."""
    depths: dict[str | None, int] = {}
    for step in steps:
        depths[step["id"]] = depth = depths.get(step["parent"], -1) + 1
        error = step["error"]
        error_parts = [error.get("code"), first_line(error.get("message") or "")] if error else []
        error_text = ": ".join(filter(None, error_parts))
        value = "" if step["result"] is None else json.dumps(step["result"], ensure_ascii=False)
        result = value if step["state"] == "succeeded" else error_text
        result += f" (by {step['by']})" if step.get("by") else ""
        yield (
            "  " * depth + (step["name"] or step["type"]),
            step["state"],
            truncate_to_seconds(step["began_at"]),
            f"until {truncate_to_seconds(step['until'])}"
            if step["until"]
            else truncate_to_seconds(step["ended_at"]),
            step["attempts"] or "",
            result if len(result) <= _MAX_RESULT_LENGTH else f"{result[:_MAX_RESULT_LENGTH]}…",
        )


def _summarize_run(run: RunDetailsJson, output: Output) -> str:
    """Describe a run's outcome in one sentence."""
    revision = f", revision {run['revision']}" if run["revision"] else ""
    attempts = "once" if run["attempts"] == 1 else f"{run['attempts']} times"
    subject = f"{stages.format_name(name_of(run))}{revision}"
    if run["kind"] == "job":
        cost = f", cost ${run['cost_usd']:.4f}" if run.get("cost_usd") else ""
        started = f"started {attempts}" if run["attempts"] else "not started yet"
        return (
            f"{subject}: {run['state']}, {started}{cost}, last updated "
            f"{_time_phrase(run['ended_at'], output)}"
        )
    if run["kind"] == "durable":
        ended = "" if run["state"] in ACTIVE_STATES else f", ended {_time_phrase(run['ended_at'], output)}"
        return f"{subject}: {run['state']}, started {_time_phrase(run['began_at'], output)}{ended}"
    if run["state"] == "waiting":
        return f"{subject}: waiting in the dead-letter queue, because its backlog is full"
    if [entry["what"] for entry in run["history"]] == ["succeeded"]:
        return f"{subject} succeeded {_time_phrase(run['ended_at'], output)} and took {format_duration(run)}"
    failures = [entry for entry in run["history"] if entry["what"] in ("failed", "answered")]
    logged_failures = [entry for entry in failures if entry["what"] == "failed"]
    count = run["attempts"]
    if run["state"] == "succeeded" and failures:  # The run's own fields describe the retry.
        count, number = len(logged_failures or failures), (logged_failures or failures)[-1].get("revision")
        subject = stages.format_name(name_of(run)) + (f", revision {number}" if number else "")
    failed = "failed" if count == 1 else f"failed in {count} attempts, most recently"
    next_try_at = run.get("next_try_at")
    next_attempt = f"; the next attempt is {_time_phrase(next_try_at, output)}" if next_try_at else ""
    failed_at = _time_phrase(failures[-1]["at"] if failures else run["ended_at"], output)
    resolution = f"; {_RESOLUTIONS[run['state']]}" if run["state"] in _RESOLUTIONS else ""
    if run["state"] == "succeeded" and (number := run["history"][-1].get("revision")):
        resolution += f" on revision {number}"
    return f"{subject} {failed} {failed_at}{format_similar_failures(run)}{next_attempt}{resolution}"


def _time_phrase(timestamp: str, output: Output) -> str:
    """Format a timestamp for the end of a sentence."""
    return output.format_time(timestamp) if output.out.isatty() else f"at {truncate_to_seconds(timestamp)}"


def first_line(text: str) -> str:
    """Return the first line of a string."""
    return text.partition("\n")[0]


def format_examples(invocations: Sequence[ReplayedInvocationJson]) -> Iterator[str]:
    """Yield example invocations from a replay test for each kind of difference or failure."""
    groups = defaultdict[str, list[ReplayedInvocationJson]](list)
    for invocation in (
        invocation for invocation in invocations if invocation["kind"] in ("fails", "differs")
    ):
        groups[invocation["what"]].append(invocation)
    for group in sorted(groups.values(), key=lambda group: (group[0]["kind"] != "fails", -len(group)))[
        :_MAX_GROUPS
    ]:
        for invocation in group[:_MAX_EXAMPLES]:
            yield (
                f"  {invocation['id'][:RUN_CHARACTERS]}  {invocation_label(invocation)}: "
                f"{describe_difference(invocation)}"
            )
        if more := group[_MAX_EXAMPLES:]:
            yield f"  and {len(more)} more like these"


def describe_difference(invocation: ReplayedInvocationJson) -> str:
    """Describe how a replayed invocation differs or fails."""
    return ": ".join(filter(None, (invocation["what"], invocation["example"])))


def invocation_label(invocation: ReplayedInvocationJson) -> str:
    """Return a short label that identifies a replayed invocation."""
    text = invocation["subject"] or invocation["data"] or "invocation"
    return text if len(text) <= _MAX_EVENT_LENGTH else f"{text[:_MAX_EVENT_LENGTH]}…"
