"""Titles of runs and descriptions of their progress, shared by the CLI and the console."""

import datetime
import re
from collections.abc import Mapping
from typing import Any, Final

from automation.api_types.runs import JobProgressJson, RunDetailsJson, RunJson, StepJson
from automation.events.schedule_events import schedule_of
from automation.functions.texts import describe_blockage, display_term, invocation_kind, is_blocked

RUN_AGAIN: Final = "nothing was repeated (CLI: to run it again anyway, add --again) (API: send again=true)"
ALREADY_RETRIED: Final = f"a retry of this run has started, and has no result yet; {RUN_AGAIN}"

_TITLE_FIELDS: Final = ("order", "order_id", "orderId", "id")
"""Fields of an event's data that identify its subject."""
_DIRECT_SOURCE: Final = "io.knative.lambda/direct"
"""The source that the runtimes report for a request that is not a CloudEvent."""
_REQUEST_LINE: Final = re.compile(r"[A-Z]+ /")
_AWAITED: Final = {
    "callback": "a callback",
    "wait": "a timer",
    "condition": "a condition",
    "step": "a retry",
    "invoke": "a function",
}


def subject_of(run: RunJson) -> str:
    """Return the subject of a run's event, unless it only names the function, or the run's schedule."""
    if schedule := schedule_of(run["event"]["source"]):
        return f"schedule {schedule}"
    subject = str(run["event"]["subject"] or "")
    return "" if subject.removeprefix(f"{run['third_party_id']}/") == run["parser_id"] else subject


def title_of(run: RunJson, data: Any = None) -> str:
    """Return a run's title: its event's subject, or else the event's kind and time.

    Lists have no event data. An ID in the data therefore extends their title, and does not replace it.
    """
    if subject := subject_of(run):
        return subject
    started_at = datetime.datetime.fromisoformat(run["began_at"]).astimezone(datetime.UTC)
    title = f"{event_of(run)} at {started_at:%H:%M:%S} UTC"
    for name in _TITLE_FIELDS if isinstance(data, Mapping) else ():
        if type(value := data.get(name)) in (str, int) and value != "":
            noun = "" if name == "id" or str(value).startswith("order") else "order "
            return f"{title} ({noun}{value})"
    return title


def state_of(run: RunJson) -> str:
    """Return a run's state for display. The retry of a durable run is another run, which may have ended."""
    return "retried" if run["state"] == "sent-again" and run.get("retried_as") else display_term(run["state"])


def time_of(run: RunJson) -> str:
    """Return when a run got its state. During an upgrade, a replica may only tell when it ended."""
    return run.get("updated_at") or run["ended_at"]


def event_of(run: RunJson) -> str:
    """Return the kind of a run's event for display."""
    kind = invocation_kind(run["event"]["type"])
    return {"": "request", "job.start": "Job"}.get(kind, kind)


def trigger_of(run: RunJson) -> str:
    """Return what started a run: the kind of its event, and the event's subject if it has one."""
    kind, subject = event_of(run), subject_of(run)
    # A generic kind adds nothing to a subject such as `POST /orders 200`.
    return subject if subject and kind in ("invocation", "request") else f"{kind} {subject}".rstrip()


def is_http_request(run: RunJson) -> bool:
    """Return whether a run is an HTTP request. Its subject is then the method and the path."""
    return run["event"]["source"] == _DIRECT_SOURCE and _REQUEST_LINE.match(subject_of(run)) is not None


def is_retryable(run: RunJson) -> bool:
    """Return whether a run's event may still exist. A direct request never becomes a dead letter."""
    return run["has_data"] or run["event"]["source"] != _DIRECT_SOURCE


def retry_obstacle(run: RunDetailsJson, *, again: bool = False) -> str:
    """Return why a run cannot be retried, or "". For a run with `retried_as`, its last retry decides."""
    kinds = [entry["what"] for entry in run.get("history", ())]
    if run["state"] in ("waiting", "running"):
        return f"this run is {run['state']}: wait until it finishes, or cancel it first"
    if run["kind"] == "call" and kinds == ["succeeded"]:
        return "cannot retry a successful invocation; to repeat it, send its data as a new invocation"
    if at := run.get("next_try_at"):
        return (
            f"the platform is still retrying this event (next attempt at {at[11:19]} UTC); retry it "
            "manually if that attempt also fails"
        )
    if again or run.get("retried_as"):
        return ""
    if run["state"] == "succeeded" and (
        run["kind"] == "call" or run.get("retry_of") or kinds.count("asked") > 1
    ):
        return f"a retry of this run has succeeded; {RUN_AGAIN}"
    # Only a sample of failures is recorded, so a new dead letter may be the only sign that a retry failed.
    is_pending = run["state"] == "sent-again" and (run["has_data"] or not run.get("dead_letter", True))
    return ALREADY_RETRIED if is_pending else ""


def with_subject(run: RunJson, letter: Mapping[str, Any] | None) -> RunJson:
    """Return a run with the subject of its dead letter, because function logs have none."""
    subject = run["event"]["subject"] or ((letter or {}).get("call") or {}).get("subject")
    return {**run, "event": {**run["event"], "subject": subject}}


def format_progress(report: JobProgressJson) -> str:
    """Format a Job's logged progress, such as `page 3, 30%`. The value is a fraction or a string."""
    value, message = report["value"], report["message"]
    is_fraction = isinstance(value, int | float) and 0 <= value <= 1
    return f"{message}, {f'{value:.0%}' if is_fraction else value}"


def describe_callback_response(by: str | None, result: Any, *, failed: bool = False) -> str:
    """Describe who completed a durable run's callback, and how: `Vera responded no`."""
    if isinstance(result, bool) and not failed:
        return f"{by or 'Someone'} responded {('yes' if result else 'no')}"
    return f"{by or 'Someone'} responded{(' with an error' if failed else '')}"


def describe_wait(step: StepJson) -> str:
    """Describe what a durable run's step waits for, such as `a callback: approval`."""
    if is_blocked(step):
        return describe_blockage(step)
    if step["type"] == "handler":
        times = "once" if step["attempts"] == 1 else f"{step['attempts']} times in a row"
        return f"its handler, which failed {times}"
    label = _AWAITED.get(step["type"], step["type"])
    return f"{label}: {step['name']}" if step["name"] else label
