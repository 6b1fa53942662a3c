"""The API for durable runs: starts and stops them, completes callbacks, and lists their steps."""

import asyncio
import contextlib
import datetime
import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple, Protocol, TypeVar

from automation import untrusted_json
from automation.durable.journal import OpenRun, OpenRuns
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
    validate_error,
)
from automation.durable.orchestrator import Orchestrator
from automation.durable.run_state import Execution
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId, Sender
from automation.functions import texts
from automation.requesters import requester
from automation.threads import BoundedExecutor
from kn_common.state_storage.system import REAL, System

# The callbacks that a durable run waits for, and their prompts.

WAIT_FOR_CALLBACK: Final = "WaitForCallback"


def find_open_callback(run: Execution, step: str) -> Operation:
    """Return the open callback of a step, or the only one if `step` is empty. Raises RequestRejected."""
    # Copy the operations first, because handlers add more concurrently.
    open_callbacks = [
        operation
        for operation in list(run.operations.values())
        if operation.type == CALLBACK and operation.is_open
    ]
    waiting = [(operation, enclosing_wait(run, operation)) for operation in open_callbacks if run.is_running]
    matching = [
        callback
        for callback, outer in waiting
        if step in ("", callback.name, callback.id, outer.name, outer.id)
    ]
    if len(matching) == 1:
        return matching[0]
    if not waiting:
        raise RequestRejected(f"the run is not waiting for a callback{_last_completion_note(run)}")
    names = ", ".join(operation.name or operation.id for _, operation in waiting)
    raise RequestRejected(f"the run is waiting for {len(waiting)} callbacks; specify one of {names}")


def _last_completion_note(run: Execution) -> str:
    """Describe who completed the last callback, for the error message of a late response."""
    if not run.answered_by:
        return ""
    operation, by = list(run.answered_by.items())[-1]
    callback = run.operations[operation]
    result = None if callback.error else decode_payload(callback.payload)
    return f": {texts.describe_callback_response(by, result, failed=bool(callback.error))}"


def callback_prompt(submitter: Operation | None) -> str | None:
    """Return the result of the step that submitted a callback's ID, if it is a string."""
    question = decode_payload(submitter.payload) if submitter else None
    return question if isinstance(question, str) else None


def enclosing_wait(run: Execution, operation: Operation) -> Operation:
    """Return the named WaitForCallback that contains an operation, or else the operation itself."""
    outer = run.operations.get(operation.parent_id)
    return outer if outer and outer.sub_type == WAIT_FOR_CALLBACK else operation


# Presents a durable run's progress as steps.
#
# Operations are AWS's concept. A WaitForCallback consists of three operations and is one step here.

MAX_STEPS: Final = 500
"""Maximum number of steps shown for one run."""
MAX_WAITS: Final = 20
MAX_CHARACTERS: Final = 16 * 1024
"""Maximum length of a result that is shown in full."""
RUNNING: Final = "running"
WAITING: Final = "waiting"
CANCELLED: Final = "cancelled"
HANDLER: Final = "handler"
"""Type of the pseudo-step that a run waits for while its failed handler is retried."""
_MAX_PROMPTS: Final = 5
"""Maximum number of prompts shown per function. Each requires reading a journal."""
_MAX_RUNS_READ: Final = 50
"""Maximum number of runs read to find that many open ones."""
_T = TypeVar("_T")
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
    """One step of a run. Its `vars()` can be serialized as JSON."""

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
    error: Json | None = None
    """`code` and `message` of the error. For a step that succeeded on retry, its last failure."""


def describe_steps(run: Execution) -> dict[str, Any]:
    """Return a run's input, steps, timeout, retention and status as JSON."""
    return {
        "data": untrusted_json.loads_or_text(run.operations[run.id].input or "null"),
        "steps": list(map(vars, steps_of(run))),
        "ends_at": _format_time(run.ends_at),
        "retention_days": run.origin["retention_days"],
        **(progress_of(run) or _final_status(run)),
    }


def awaited_callback(run: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the callback step that a run waits for, from the result of `progress_of`."""
    return next((step for step in run.get("waits_for", ()) if step["type"] == "callback"), None)


def progress_of(run: Execution) -> dict[str, Any]:
    """Return a run's state and the steps that it waits for as JSON. Empty if it has finished."""
    if not run.is_running:
        return {}
    waits = list(map(vars, waits_of(run)))
    return {"state": WAITING if waits and run.call is None else RUNNING, "waits_for": waits}


def _final_status(run: Execution) -> dict[str, Any]:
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
    return [step for step in _steps(run) if step.state == WAITING][:MAX_WAITS]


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
        error=_error(error) if error else None,
    )


def _error(error: Json) -> Json:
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


# Asynchronous access to durable runs. It has its own threads, because handlers block on checkpoints.

CHECKPOINT_THREADS: Final = 16
MAX_CHECKPOINTS: Final = 512
"""Concurrent and queued checkpoints. Further ones are rejected, and the SDK retries them."""
STORAGE_RETRY_SECONDS: Final = 40.0
"""How long a checkpoint waits for unavailable storage. AWS's SDK resends it after 50 seconds."""
STORAGE_PAUSE_SECONDS: Final = 1.0
READ_TIMEOUT_SECONDS: Final = 2.0
"""How long a list of runs waits for each run's progress."""
READERS: Final = 8
MAX_READ: Final = 512
MAX_WAITERS: Final = 32
"""Maximum number of callers per tenant that wait for a run to end."""


class RunStarter(Protocol):
    """Starts runs of functions."""

    def start(self, name: str, payload: str, run_name: str, sender: Sender, tenant: str = "") -> Execution:
        """Start a run of a function by its AWS name. With a tenant, only its functions are found.

        Raises PlatformError and RequestRejected.
        """

    def retry_run(self, run: str, step: str, by: str) -> Execution:
        """Start a run with an earlier run's input. With `step`, reuse all results before that step."""

    def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function."""

    @property
    def open_runs(self) -> OpenRuns:
        """Runs that have not ended."""

    @property
    def outcomes(self) -> Mapping[str, int]:
        """Number of runs that this process handled, by outcome."""


class DurableMetrics(NamedTuple):
    """Metrics of durable runs."""

    outcomes: Mapping[str, int]
    """Number of runs that this process handled, by outcome."""
    overdue: int
    """Number of runs that are more than a minute overdue."""
    is_storage_unsafe: bool = False
    """Whether runs may lose steps, because the storage ignores conditional writes."""


class DurableRuns:
    """Serves requests about durable runs. Use it from one event loop only.

    Methods raise PlatformError and RequestRejected.
    """

    def __init__(
        self,
        orchestrator: Orchestrator,
        starter: RunStarter,
        seconds: float,
        unsupported_reason: Callable[[], str] = lambda: "",
        system: System = REAL,
    ) -> None:
        """`unsupported_reason` returns why the storage cannot hold journals, or an empty string."""
        self._system = system
        self._orchestrator = orchestrator
        self._starter = starter
        self._seconds = seconds
        """How long a caller may wait for the end of a run."""
        self._unsupported_reason = unsupported_reason
        self._is_storage_unsafe = False
        self._is_closed = False
        self._handlers = BoundedExecutor(
            CHECKPOINT_THREADS, MAX_CHECKPOINTS, "checkpoints are being recorded", system
        )
        self._readers = BoundedExecutor(READERS, MAX_READ, "durable runs are being read", system)
        self._waiters = BoundedExecutor(
            MAX_WAITERS, MAX_WAITERS, "requests are waiting for a run to finish", system
        )

    async def checkpoint(self, run: str, token: str, updates: Sequence[Any]) -> Mapping[str, Any]:
        """Record a handler's progress. Waits for unavailable storage, so that no step runs twice."""
        deadline = self._system.monotonic() + STORAGE_RETRY_SECONDS
        while True:
            try:
                return await self._handlers.run(
                    lambda: self._orchestrator.checkpoint(run, token, updates), self._requester(run)
                )
            except DependencyUnavailable:
                if self._is_closed or self._system.monotonic() > deadline:
                    raise
            await asyncio.sleep(STORAGE_PAUSE_SECONDS)

    async def report(self, run: str, token: str, output: Any) -> None:
        """Accept an invocation's result from a function. None is a heartbeat."""
        await self._handlers.run(lambda: self._orchestrator.report(run, token, output), self._requester(run))

    async def state(self, arn: str, token: str, marker: int, max_items: int) -> Mapping[str, Any]:
        """Return further operations for a handler."""
        tenant = self._requester(arn.rpartition("/")[2])
        return await self._handlers.run(
            lambda: self._orchestrator.state(arn, token, marker, max_items), tenant
        )

    async def complete_callback(self, callback: str, outcome: str, body: bytes) -> None:
        """Apply `succeed` with a result, `fail` with an error, or `heartbeat` to a callback."""
        payload = error = None
        if outcome == "succeed":
            payload = body.decode("utf-8", "replace")
        elif outcome == "fail":
            try:
                error = validate_error(json.loads(body or b"{}"))
            except (ValueError, RecursionError) as problem:
                raise RequestRejected(f"The error is not valid JSON: {problem}") from problem
        await self._handlers.run(
            lambda: self._orchestrator.complete_callback(callback, outcome, payload, error), requester()
        )

    def _requester(self, run: str) -> str:
        """Return whom a handler's request counts for. Its token does not name the tenant."""
        return requester(self._orchestrator.find_tenant(run))

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Schedule the timers that are due soon, and return their number."""
        self._is_storage_unsafe = bool(self._unsupported_reason())
        return self._orchestrator.run_once(should_stop)

    def metrics(self) -> DurableMetrics:
        """Return the current metrics."""
        return DurableMetrics(self._starter.outcomes, self._orchestrator.overdue, self._is_storage_unsafe)

    async def describe_steps(self, run: str) -> dict[str, Any]:
        """Return a run's input, steps, progress and timeout for display."""
        return await self._readers.run(lambda: self._orchestrator.read(run, describe_steps), requester())

    async def progress_by_run(self, runs: Sequence[str]) -> Mapping[str, Mapping[str, Any]]:
        """Return the progress of runs by ID. It is empty for runs that cannot be read in time."""
        results = await asyncio.gather(
            *(self._read_with_timeout(partial(self._orchestrator.read, run, progress_of)) for run in runs)
        )
        return {run: progress or {} for run, progress in zip(runs, results, strict=True)}

    async def _read_with_timeout(self, read: Callable[[], _T]) -> _T | None:
        with contextlib.suppress(PlatformError, RequestRejected, TimeoutError):
            async with asyncio.timeout(READ_TIMEOUT_SECONDS):
                return await self._readers.run(read, requester())
        return None

    async def retry_run(self, run: str, step: str, by: str) -> str:
        """Retry a finished run from a step or from the start, and return the new run's ID."""
        return (await self._handlers.run(lambda: self._starter.retry_run(run, step, by), requester())).id

    async def complete_step(
        self, run: str, step: str, payload: str | None, error: Mapping[str, Any] | None, by: str = ""
    ) -> None:
        """Complete a run's open callback. `step` may be empty if there is only one."""

        def complete() -> None:
            callback = self._orchestrator.read(run, lambda execution: find_open_callback(execution, step))
            self._orchestrator.complete_callback(
                callback.callback_id, "fail" if error else "succeed", payload, error, by
            )

        await self._handlers.run(complete, requester())

    async def open(self, function: FunctionId) -> list[OpenRun]:
        """Return the runs of a function that have not ended."""
        return await self._handlers.run(lambda: self._starter.open_runs.list_for(function), requester())

    async def awaiting_callback(self, scope: FunctionId | str) -> Mapping[FunctionId, Sequence[str]]:
        """Return the first runs that wait for a callback, of one function or of each in a scope."""
        return await self._readers.run(
            lambda: self._starter.open_runs.awaiting_callback(scope, _MAX_RUNS_READ), requester()
        )

    async def pending_callbacks(
        self, function: FunctionId, runs: Sequence[str]
    ) -> list[tuple[str, Mapping[str, Any]]]:
        """Return some of these runs with the callback step that each waits for, oldest first."""
        unread, results = iter(runs), []

        def read_next_open_run() -> None:
            for run in unread:
                with contextlib.suppress(RequestRejected):  # its journal has expired
                    if progress := self._orchestrator.read(run, progress_of):
                        results.append((run, awaited_callback(progress)))
                        return
                # A 0.1.0 replica ends runs without removing these markers.
                self._starter.open_runs.set_awaiting_callback(function, run, asks=False)

        await asyncio.gather(*(self._read_with_timeout(read_next_open_run) for _ in runs[:_MAX_PROMPTS]))
        return sorted(
            ((run, step) for run, step in results if step), key=lambda item: str(item[1]["began_at"])
        )

    async def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function that was deleted."""
        await self._handlers.run(lambda: self._starter.stop_all(function), requester())

    async def describe(self, run: str) -> dict[str, Any]:
        """Return a run in the format of AWS's GetDurableExecution."""
        return await self._handlers.run(lambda: self._orchestrator.read(run, _to_aws_execution), requester())

    async def function_of(self, run: str) -> FunctionId:
        """Return the function of a run."""
        origin = await self._readers.run(
            lambda: self._orchestrator.read(run, lambda execution: execution.origin), requester()
        )
        return FunctionId(*origin["function"])

    async def history(self, run: str) -> list[dict[str, Any]]:
        """Return the events of a run in the format of AWS's GetDurableExecutionHistory."""
        return await self._handlers.run(lambda: self._orchestrator.history(run), requester())

    async def stop(self, run: str, error: Mapping[str, Any] | None) -> float:
        """Stop a run and return its end time."""
        execution = await self._handlers.run(lambda: self._orchestrator.stop(run, error), requester())
        return execution.ended_at or execution.now

    async def invoke(
        self, function: str, payload: str, name: str, *, sender: Sender, waits: bool, tenant: str = ""
    ) -> Execution:
        """Start a run. With `waits`, return it when it ends or when the maximum wait has passed."""
        run = await self._handlers.run(
            lambda: self._starter.start(function, payload, name, sender, tenant), requester()
        )
        if waits:
            wait = partial(self._orchestrator.wait, run.id, self._seconds)
            return await self._waiters.run(wait, requester(run.tenant))
        return run

    def close(self, grace_seconds: float) -> None:
        """Stop accepting requests, and give invocations in flight a grace period to finish."""
        self._is_closed = True
        self._handlers.close()
        self._readers.close()
        self._waiters.close()
        self._orchestrator.close(grace_seconds)


def _to_aws_execution(run: Execution) -> dict[str, Any]:
    document = {
        "DurableExecutionArn": run.arn,
        "DurableExecutionName": run.name,
        "FunctionArn": run.origin["function_arn"],
        "InputPayload": run.operations[run.id].input,
        "StartTimestamp": run.started_at,
        "EndTimestamp": run.ended_at,
        "Status": run.status,
        "Result": run.result,
        "Error": run.error,
    }
    return {name: value for name, value in document.items() if value is not None}
