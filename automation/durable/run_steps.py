"""Presents a durable run's progress as steps.

Operations are AWS's concept. A WaitForCallback consists of three operations and is one step here.
"""

import datetime
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from automation.api_types.runs import ErrorJson, JournalJson, RunWaitsJson, StepJson
from automation.durable.operations import (
    CALLBACK,
    CHAINED_INVOKE,
    FAILED,
    PENDING,
    READY,
    STEP,
    STOPPED,
    SUCCEEDED,
    TIMED_OUT,
    WAIT,
    Json,
    Operation,
    RequestRejected,
    decode_payload,
    select_shown_error,
)
from automation.durable.pending_callbacks import WAIT_FOR_CALLBACK, callback_prompt, enclosing_wait
from automation.durable.run_state import Execution
from automation.events import untrusted_json

MAX_STEPS: Final = 500
"""Maximum number of steps shown for one run."""
MAX_WAITS: Final = 20
MAX_CHARACTERS: Final = 16 * 1024
"""Maximum length of a result that is shown in full."""
RUNNING: Final = "running"
WAITING: Final = "waiting"
CANCELLED: Final = "cancelled"
HANDLER: Final = "handler"
"""Type of the pseudo-step that a run waits for while its handler fails or cannot be reached."""
_STEP_TYPES: Final = {
    WAIT_FOR_CALLBACK: "callback",
    "WaitForCondition": "condition",
    "Map": "map",
    "Parallel": "parallel",
    "ChainedInvoke": "invoke",
}
"""Step types by AWS subtype. Other steps use the AWS type."""
_FINAL_STATES: Final = {SUCCEEDED: "succeeded", FAILED: "failed", TIMED_OUT: "failed", STOPPED: CANCELLED}


@dataclass(frozen=True, kw_only=True)
class Step:
    """One step of a run."""

    type: str
    state: str
    """running, waiting, succeeded, failed or cancelled."""
    began_at: str
    id: str = ""
    """Empty for a pseudo-step that is not in the user's code."""
    parent: str | None = None
    """The ID of the parent step."""
    name: str | None = None
    ended_at: str | None = None
    until: str | None = None
    """When it resumes or times out."""
    attempts: int = 0
    """Number of completed attempts."""
    question: str | None = None
    """The result of the step that submitted the callback's ID, if it is a string."""
    by: str | None = None
    """The name of the user who completed the callback, if known."""
    input: Any = None
    """The input of a chained invocation."""
    result: Any = None
    is_cut: bool = False
    """Whether `result` is truncated."""
    error: ErrorJson | None = None
    """The error. For a step that succeeded on retry, its last failure."""

    def as_json(self) -> StepJson:
        """Return the step as JSON for the REST API."""
        return {
            "type": self.type,
            "state": self.state,
            "began_at": self.began_at,
            "id": self.id,
            "parent": self.parent,
            "name": self.name,
            "ended_at": self.ended_at,
            "until": self.until,
            "attempts": self.attempts,
            "question": self.question,
            "by": self.by,
            "input": self.input,
            "result": self.result,
            "is_cut": self.is_cut,
            "error": self.error,
        }


def describe_steps(run: Execution) -> JournalJson:
    """Return a run's input, steps, timeout, retention and status as JSON."""
    journal: JournalJson = {
        "data": untrusted_json.loads_for_display(run.operations[run.id].input or "null"),
        "steps": [step.as_json() for step in steps_of(run)],
        "ends_at": _format_time(run.ends_at),
        "retention_days": run.origin["retention_days"],
    }
    return {**journal, **(progress_of(run) or _final_status(run))}


def awaited_callback(waits: Iterable[StepJson]) -> StepJson | None:
    """Return the callback step among those that a run waits for."""
    return next((step for step in waits if step["type"] == "callback"), None)


def progress_of(run: Execution) -> RunWaitsJson:
    """Return a run's state and the steps that it waits for as JSON. Empty if it has finished."""
    if not run.is_running:
        return {}
    waits = [step.as_json() for step in waits_of(run)]
    return {"state": WAITING if waits and run.call is None else RUNNING, "waits_for": waits}


def _final_status(run: Execution) -> JournalJson:
    ended_at = run.ended_at or run.now
    return {
        "state": _FINAL_STATES[run.status],
        "ended_at": _format_time(ended_at),
        "duration_ms": (ended_at - run.started_at) * 1000,
        "result": decode_payload(run.result),
        "error": {**_error(run.error or {}), "frames": [], "stack": ""},
    }


def steps_of(run: Execution) -> list[Step]:
    """Return the steps in start order, each followed by its children.

    Above MAX_STEPS, successful nested steps such as map items are omitted first, then the oldest steps.
    """
    steps = list(_steps(run))
    if len(steps) > MAX_STEPS:
        steps = [step for step in steps if step.parent is None or step.state != "succeeded"][-MAX_STEPS:]
    shown_ids, children = {step.id for step in steps}, defaultdict[str | None, list[Step]](list)
    for step in steps:
        children[step.parent if step.parent in shown_ids else None].append(step)
    ordered, stack = list[Step](), children[None][::-1]
    while stack:
        ordered.append(stack.pop())
        stack += children[ordered[-1].id][::-1]
    return ordered


def waits_of(run: Execution) -> list[Step]:
    """Return the steps that a run waits for, at most MAX_WAITS."""
    if run.is_running and run.call is None and run.failures:
        started_at, until = _format_time(run.now), _format_time(run.next_at)
        return [Step(type=HANDLER, state=WAITING, began_at=started_at, until=until, attempts=run.failures)]
    waits = [step for step in _steps(run) if step.state == WAITING]
    if run.is_running and run.is_blocked:
        error: ErrorJson = {"code": "RevisionUnreachable", "message": run.last_obstacle}
        name = f"revision {run.revisions[-1]}"
        waits.insert(
            0, Step(type=HANDLER, state=WAITING, began_at=_format_time(run.now), name=name, error=error)
        )
    return waits[:MAX_WAITS]


def find_step_id(run: Execution, step: str) -> str:
    """Return the ID of the step with this name or ID prefix. Raises RequestRejected if there is none."""
    steps = list(_steps(run))
    matches = [candidate.id for candidate in steps if candidate.name == step] or [
        candidate.id for candidate in steps if candidate.id.startswith(step)
    ]
    if matches:
        return matches[0]
    names = ", ".join(dict.fromkeys(candidate.name for candidate in steps if candidate.name))
    raise RequestRejected(f"the run has no step {step!r}; named steps: {names or 'none'}")


def find_failed_step(run: Execution) -> str:
    """Return the ID of the last outermost step that has not succeeded, or an empty string."""
    failed = [step.id for step in _steps(run) if not step.parent and step.state != "succeeded"]
    return failed[-1] if failed else ""


def _operations(run: Execution) -> list[Operation]:
    """Return a copy of a run's operations, because handlers add more concurrently."""
    return list(run.operations.values())[1:]


def _steps(run: Execution) -> Iterator[Step]:
    operations, children = _operations(run), defaultdict[str, list[Operation]](list)
    for operation in operations:
        if (outer := enclosing_wait(run, operation)) is not operation:
            children[outer.id].append(operation)
    for operation in operations:
        if operation.parent_id not in children:
            yield _step(run, operation, children.get(operation.id, ()))


def _step(run: Execution, operation: Operation, children: Sequence[Operation]) -> Step:
    """Return an operation as a step. `children` are the operations of a WaitForCallback."""
    submitter = next((child for child in children if child.type == STEP), None)
    # The state of a WaitForCallback is that of its first open operation.
    current = (
        next((child for child in (submitter, *children) if child and child.is_open), operation)
        if operation.is_open
        else operation
    )
    callback = next((child for child in children if child.type == CALLBACK), operation)
    result, is_truncated = _truncated_result(callback.payload)
    error = current.error or operation.failure
    return Step(
        type=_STEP_TYPES.get(operation.sub_type, operation.type.lower()),
        state=_FINAL_STATES.get(operation.status) or (_open_state(current) if run.is_running else CANCELLED),
        began_at=_format_time(operation.started_at),
        id=operation.id,
        parent=operation.parent_id or None,
        name=operation.name or ("/".join(operation.target["function"]) if operation.target else None),
        ended_at=_format_time(operation.ended_at) if operation.ended_at else None,
        until=_format_time(due_at) if run.is_running and (due_at := current.next_at) else None,
        attempts=(submitter or operation).attempt,
        question=callback_prompt(submitter),
        by=run.answered_by.get(callback.id),
        input=_truncated_result(operation.input)[0],
        result=result,
        is_cut=is_truncated,
        error=_error(select_shown_error(error)) if error else None,
    )


def _error(error: Json) -> ErrorJson:
    """Return an error with its unqualified class name. The Python SDK includes the module."""
    code, message = (str(error.get(name) or "") for name in ("ErrorType", "ErrorMessage"))
    return {"code": code.rpartition(".")[2] if " " not in code else code, "message": message}


def _open_state(operation: Operation) -> str:
    is_waiting = operation.type in (WAIT, CALLBACK, CHAINED_INVOKE) or operation.status in (PENDING, READY)
    return WAITING if is_waiting else RUNNING


def _truncated_result(text: str | None) -> tuple[Any, bool]:
    """Return a result as JSON or as a truncated string, and whether it is truncated."""
    if text and len(text) > MAX_CHARACTERS:
        return text[:MAX_CHARACTERS], True
    return decode_payload(text), False


def _format_time(at: float) -> str:
    return datetime.datetime.fromtimestamp(at, datetime.UTC).isoformat()
