"""The state of one durable run, as a pure fold over its journal.

The handler is invoked repeatedly. Each invocation receives all of the run's operations so far, and continues
after them. An invocation ends when the run ends, or when it can only wait.
"""

import hashlib
import heapq
import hmac
import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any, Final, Self

from automation.durable.capability_keys import callback_id, checkpoint_token, invocation_id, parse_callback_id
from automation.durable.journal_entries import Entry
from automation.durable.operations import (
    CALLBACK,
    CHAINED_INVOKE,
    CONTEXT,
    EXECUTION,
    FAILED,
    MAX_FAILURES,
    MAX_OPERATIONS,
    MAX_RUN_BYTES,
    PENDING,
    READY,
    STARTED,
    STEP,
    STOPPED,
    SUCCEEDED,
    TIMED_OUT,
    TYPE_NAMES,
    WAIT,
    Json,
    Operation,
    RequestRejected,
    Update,
    byte_size,
    select_shown_error,
)
from components.naming import stages

RUNNING: Final = "RUNNING"
_OPERATION_BYTES: Final = 1000
FUNCTION_DELETED: Final = {"ErrorType": "FunctionDeleted", "ErrorMessage": "the function was deleted"}
"""The error of a run whose function was deleted. A new function of that name may reuse the run's name."""
MAX_RETRY_DELAY_SECONDS: Final = 60.0
"""Maximum delay between two attempts to reach an unavailable function."""
_LOST_MESSAGE: Final = "the control plane lost track of the invocation, so its result is unknown"


@dataclass(kw_only=True)
class CurrentInvocation:
    """The invocation in flight. A snapshot with an unknown field is ignored, so add none."""

    id: str
    """A secret, because tokens are derived from it. `invocation_id` gives the public ID."""
    at: float
    by: str = ""
    """The replica that makes the invocation. Empty if it is detached."""
    updated: list[str] = field(default_factory=list)
    """Operations that have changed since the previous invocation."""
    checkpoints: int = 0


class Execution:
    """A run. `apply` is the only method that changes it."""

    def __init__(self, run_id: str, begun: Entry, history: list[dict[str, Any]] | None = None) -> None:
        data = begun.data
        self.id = run_id
        self.name: str = data["name"]
        self.begun = begun
        self.origin: Json = data
        """The data of its first entry: function, revision, event, parent and limits."""
        self.entries = 1
        """Number of entries applied."""
        self.revisions: list[int] = [data.get("revision", 0)]
        """The revisions that it has run on, oldest first."""
        self.secret: str = data["secret"]
        self.started_at = self.now = begun.at
        self.ends_at: float = begun.at + data["seconds"]
        self.status = RUNNING
        self.result: str | None = None
        self.error: Json | None = None
        self.ended_at: float | None = None
        self.is_reported = False
        self.call: CurrentInvocation | None = None
        self.renewed_at = begun.at
        """When the current invocation started, was confirmed, or recorded its last checkpoint."""
        self.answered_by: dict[str, str] = {}
        """Who completed each callback."""
        self.failures = 0
        """Consecutive invocations without a response."""
        root = Operation(id=run_id, type=EXECUTION, started_at=begun.at, input=data["input"], changed=1)
        self.operations: dict[str, Operation] = {run_id: root}
        self._by_change = dict(self.operations)
        """The operations in the order of their last change."""
        self._due_heap: list[tuple[float, int, str]] = []
        """A heap of the times at which operations are due. It may contain stale items."""
        self._changes = 1
        self._has_external_change = False
        """Whether anything other than the handler has changed the run during the current invocation."""
        for reused in data.get("kept", ()):  # steps reused from the run that this one retries
            self._mark_changed(self.operations.setdefault(reused["id"], Operation(**reused)))
        self._seen = 0
        """Sequence number of the last change that the handler has seen."""
        self._retry_at = begun.at
        """When the handler may be invoked again, or when a detached invocation counts as lost."""
        self._unreached = 0
        """Consecutive invocations that did not reach the function."""
        self.last_obstacle = ""
        """Why an invocation last failed to reach the function, unless that was only busy."""
        self._bytes = byte_size(data["input"])
        self._last_request: Sequence[Any] = _NO_REQUEST
        """The last checkpoint's digest and preceding change number, in case its response was lost."""
        self._history = history
        timeout = int(data["seconds"])
        self._record_event(
            "ExecutionStarted", None, Input={"Payload": data["input"]}, ExecutionTimeout=timeout
        )

    def snapshot(self) -> dict[str, Any]:
        """Return all state except the history as JSON, for `restore`."""
        attributes = {name: getattr(self, name) for name in _SNAPSHOT_ATTRIBUTES}
        return {
            **attributes,
            "is_told": self.is_reported,
            "has_news": self._has_external_change,
            "renewed_at": self.renewed_at,
            "answered_by": self.answered_by,
            "last_obstacle": self.last_obstacle,
            "call": vars(self.call) if self.call else None,
            "operations": [operation.as_json() for operation in self.operations.values()],
        }

    @classmethod
    def restore(cls, run_id: str, begun: Entry, data: Json) -> Self:
        """Restore a run from a snapshot."""
        execution = cls(run_id, begun)
        for name in _SNAPSHOT_ATTRIBUTES:
            setattr(execution, name, data[name])
        execution.is_reported = data["is_told"]
        execution._has_external_change = data.get("has_news", False)
        execution.answered_by = dict(data.get("answered_by", {}))
        execution.last_obstacle = data.get("last_obstacle", "")
        execution.call = CurrentInvocation(**data["call"]) if data["call"] else None
        execution.renewed_at = data.get("renewed_at", execution.now)
        execution.operations = {stored["id"]: Operation(**stored) for stored in data["operations"]}
        by_change = sorted(execution.operations.values(), key=lambda operation: operation.changed)
        execution._by_change = {operation.id: operation for operation in by_change}
        for operation in by_change:
            execution._schedule(operation)
        return execution

    @property
    def arn(self) -> str:
        """The run's ARN, as used by the AWS SDK."""
        return f"{self.origin['function_arn']}/durable-execution/{self.name}/{self.id}"

    @property
    def tenant(self) -> str:
        """The tenant of its function, without the stage."""
        return stages.owner_of(self.origin["function"][0])

    @property
    def function(self) -> str:
        """Its function, as tenant/name."""
        return "/".join(self.origin["function"])

    @property
    def is_throttled(self) -> bool:
        """Whether its last invocation did not reach the function and will be retried."""
        return self.call is None and self._unreached > 0 and self.failures == 0

    @property
    def is_blocked(self) -> bool:
        """Whether its revision has repeatedly been unreachable, and has not sent a checkpoint since."""
        return bool(self.last_obstacle) and self._unreached > 1 and not self._last_request[0]

    @property
    def is_durable(self) -> bool:
        """Whether its function is durable. The target of a chained invocation need not be."""
        return bool(self.origin.get("durable", True))

    @property
    def is_running(self) -> bool:
        """Whether the run has not finished."""
        return self.status == RUNNING

    @property
    def token(self) -> str:
        """The token that the next checkpoint must present."""
        call = self.call or CurrentInvocation(id="", at=0.0)
        return checkpoint_token(self.id, call.id, call.checkpoints)

    @property
    def lost_at(self) -> float:
        """When a detached invocation counts as lost."""
        return self._retry_at

    @property
    def replay_token(self) -> str:
        """The token that authenticates a replay request to the handler. It cannot record anything."""
        return hmac.new(self.secret.encode(), b"replay", "sha256").hexdigest()

    @property
    def next_at(self) -> float:
        """When the handler is next due or the run times out. Valid only between invocations."""
        if self._changes > self._seen:
            return min(self._retry_at, self.ends_at)
        while self._due_heap and self.operations[self._due_heap[0][2]].next_at != self._due_heap[0][0]:
            heapq.heappop(self._due_heap)
        return min(self._due_heap[0][0], self.ends_at) if self._due_heap else self.ends_at

    @property
    def size(self) -> int:
        """Its approximate size in memory, in bytes."""
        return self._bytes + _OPERATION_BYTES * len(self.operations)

    @property
    def open_calls(self) -> list[Operation]:
        """Chained invocations that have not ended."""
        return [
            operation
            for operation in self.operations.values()
            if operation.type == CHAINED_INVOKE and operation.is_open
        ]

    def is_due(self, now: float) -> bool:
        """Whether the handler must be invoked now."""
        return self.is_running and self.call is None and self.next_at <= now

    def replayed(self) -> list[Operation]:
        """Return the operations for a new invocation, except those inside a finished context."""
        needed, finished_contexts = list[Operation](), set[str]()
        for operation in self.operations.values():
            if operation.parent_id in finished_contexts:
                finished_contexts.add(operation.id)
                continue
            needed.append(operation)
            if operation.type == CONTEXT and not operation.is_open and not operation.replays_children:
                finished_contexts.add(operation.id)
        return needed

    def _changed_since(self, change: int) -> list[Operation]:
        """Return the operations that changed after the given change number."""
        latest = takewhile(lambda operation: operation.changed > change, reversed(self._by_change.values()))
        return list(latest)[::-1]

    def before(self, operation: str) -> list[dict[str, Any]]:
        """Return the completed operations before another one, or all for "", for a run that restarts."""
        ancestors, parent = {self.id}, operation and self.operations[operation].parent_id
        while parent:  # a context that contains the operation is not complete
            ancestors.add(parent)
            parent = self.operations[parent].parent_id
        earlier = takewhile(lambda candidate: candidate.id != operation, self.operations.values())
        return [
            candidate.as_json()
            for candidate in earlier
            if not candidate.is_open and candidate.id not in ancestors
        ]

    def check_token(self, token: str) -> None:
        """Raise RequestRejected unless a checkpoint with this token is valid."""
        if self.call is None or token != self.token or not self.is_running:
            raise RequestRejected("Invalid checkpoint token")

    def invocation_for_token(self, token: str) -> CurrentInvocation:
        """Return the current invocation if it started with this token, or raise RequestRejected."""
        if self.call is None or token != checkpoint_token(self.id, self.call.id, 0) or not self.is_running:
            raise RequestRejected("Invalid checkpoint token")
        return self.call

    def check_reader(self, arn: str, token: str) -> None:
        """Raise RequestRejected unless the platform is invoking this run's handler with this token.

        Functions use this check to distinguish a real invocation from an event with data of the same form.
        The run must therefore be their own, which its ARN shows.
        """
        if arn != self.arn:
            raise RequestRejected("Durable Execution does not exist", "ResourceNotFoundException", 404)
        if not hmac.compare_digest(token.encode(errors="replace"), self.replay_token.encode()):
            self.check_token(token)

    def check_callback(self, callback: str) -> None:
        """Raise RequestRejected unless the callback with this ID can be completed."""
        operation = self.operations.get(parse_callback_id(callback)[1])
        if operation is None or not hmac.compare_digest(operation.callback_id.encode(), callback.encode()):
            raise RequestRejected("Invalid callback id")
        if not self.is_running or operation.status != STARTED:
            raise RequestRejected(
                "The callback is either timed out or already completed", "CallbackTimeoutException"
            )

    def duplicate_checkpoint_result(self, token: str, updates: Iterable[Any]) -> list[Operation] | None:
        """Return the last checkpoint's result if this request repeats it, or else None."""
        digest, previous_change = self._last_request
        if self.call is None or digest != request_digest(token, updates):
            return None
        return self._changed_since(previous_change)

    def apply(self, entry: Entry) -> list[Operation]:
        """Apply an entry. For a checkpoint, return the changed operations. Raises RequestRejected.

        Every reader of the journal rejects the same entries, and keeps the same partial changes.
        """
        self.entries += 1
        self.now = max(self.now, entry.at)
        self._advance_time()
        data = entry.data
        match entry.kind:
            case "called":
                if self.is_running:
                    self._start_invocation(data["call"], data["by"])
            case "confirmed":
                if self.call and not self.call.by:  # detached before it started, so its timeout starts now
                    self._retry_at += self.now - self.renewed_at
                self.renewed_at = self.now
            case "checkpoint":
                return self._checkpoint(data["token"], data["updates"], data.get("targets", {}))
            case "answered":
                if self.call and self.call.id == data["call"]:
                    self._end_invocation(data.get("output"), data.get("error"))
            case "unreached":
                if self.call and self.call.id == data["call"]:
                    self.last_obstacle = data.get("obstacle", self.last_obstacle)
                    self._retry_later()
            case "detached":
                if self.call and self.call.id == data["call"]:
                    self.call.by, self._retry_at = "", data["until"]
            case "callback":
                self._apply_callback(data)
            case "invoked":
                if self.is_running and (operation := self.operations[data["operation"]]).is_open:
                    self._complete_externally(operation, data["status"], data)
            case "moved":
                self.revisions.append(data["revision"])
            case "stopped":
                self._close(STOPPED, error=data.get("error"))
            case "told":
                self.is_reported = True
        return []

    def _start_invocation(self, call: str, by: str) -> None:
        if self.call:
            self._fail_invocation({"ErrorType": "Runtime.ExitError", "ErrorMessage": _LOST_MESSAGE})
            if not self.is_running:
                return
        updated = [operation.id for operation in self._changed_since(self._seen)]
        self.call = CurrentInvocation(id=call, at=self.now, by=by, updated=updated)
        self.renewed_at = self.now
        self._seen, self._last_request, self._has_external_change = self._changes, _NO_REQUEST, False

    def _checkpoint(self, token: str, updates: Iterable[Any], targets: Json) -> list[Operation]:
        self.check_token(token)
        assert self.call is not None
        previous_change = self._seen
        for update in [Update.parse(raw) for raw in updates]:
            self._bytes += byte_size(update.payload)
            if self._bytes > MAX_RUN_BYTES:
                raise RequestRejected(f"A run can record at most {MAX_RUN_BYTES} bytes.")
            self._update(update, targets.get(update.id))
        self._advance_time()
        self._last_request = request_digest(token, updates), previous_change
        self.call.checkpoints += 1
        self.renewed_at = self.now
        if updates:  # progress resets the failure count, however often invocations fail
            self.failures = 0
        self._seen = self._changes
        return self._changed_since(previous_change)

    def _end_invocation(self, output: Any, error: Json | None) -> None:
        assert self.call is not None
        if not _is_outcome(output):
            self._fail_invocation(error or _NO_OUTPUT)
            return
        status = output["Status"]
        if status == PENDING and not self._has_external_change and not self._has_pending_operations():
            self._fail_invocation(_NOTHING_PENDING)
            return
        self._record_invocation(output.get("Error") if status == FAILED else None)
        self.call, self.failures, self._unreached, self._retry_at = None, 0, 0, self.now
        if status != PENDING:
            self._close(status, output.get("Result"), output.get("Error"))
        elif self._has_external_change:
            # The handler may have seen the change after the branch that waits for it had stopped.
            self._seen = min(self._seen, self._changes - 1)

    def _has_pending_operations(self) -> bool:
        """Return whether anything other than the handler can change the run."""
        return any(
            operation.status == PENDING
            if operation.type == STEP
            else operation.status == STARTED and operation.type in _WAITING_TYPES
            for operation in self.operations.values()
        )

    def _fail_invocation(self, error: Json) -> None:
        """End an invocation that gave no response. It is retried with backoff."""
        self._record_invocation(error)
        self.call, self.failures = None, self.failures + 1
        if self.failures >= MAX_FAILURES:
            self._close(FAILED, error=error)
            return
        self._retry_at = self.now + 2 ** (self.failures - 1)
        self._seen = min(self._seen, self._changes - 1)

    def _retry_later(self) -> None:
        """End an invocation that did not reach the function.

        It does not count as a failure, because the function may be unavailable for any length of time.
        """
        self._retry_at = self.now + min(MAX_RETRY_DELAY_SECONDS, 2.0 ** min(self._unreached, 10))
        self.call, self._unreached = None, self._unreached + 1
        self._seen = min(self._seen, self._changes - 1)

    def _close(self, status: str, result: str | None = None, error: Json | None = None) -> None:
        if not self.is_running:
            return
        self.result, self.error, self.ended_at = result, error, self.now
        self.status = status  # set last, because waiters read the other attributes without a lock
        outcome = {SUCCEEDED: {"Result": {"Payload": result}}, TIMED_OUT: {}}
        self._record_event(
            f"Execution{_EVENT_SUFFIXES[status]}",
            None,
            **outcome.get(status, {"Error": {"Payload": error or {}}}),
        )

    def _advance_time(self) -> None:
        """Apply the changes that are due, in time order."""
        if not self.is_running:
            return
        while self._due_heap and self._due_heap[0][0] <= self.now:
            at, _, name = heapq.heappop(self._due_heap)
            operation = self.operations[name]
            if operation.next_at != at:
                continue
            if operation.type == WAIT:
                operation.end(SUCCEEDED, self.now)
                self._record_event("WaitSucceeded", operation, Duration=operation.seconds)
            elif operation.type == STEP:
                operation.status, operation.due_at = READY, None
            else:
                is_late = operation.due_at is not None and operation.due_at <= self.now
                error = {"ErrorType": "Callback.Timeout" if is_late else "Callback.Heartbeat"}
                operation.end(TIMED_OUT, self.now, error=error | {"ErrorMessage": "Callback timed out"})
                self._record_event("CallbackTimedOut", operation, Error={"Payload": error})
            self._mark_changed(operation, is_news=True)
        if self.now >= self.ends_at:
            self._close(TIMED_OUT)

    def _mark_changed(self, operation: Operation, *, is_news: bool = False) -> None:
        """Assign a sequence number to a change, so that the handler receives it."""
        self._changes += 1
        self._has_external_change = self._has_external_change or is_news
        operation.changed = self._changes
        self._by_change.pop(operation.id, None)
        self._by_change[operation.id] = operation
        self._schedule(operation)

    def _schedule(self, operation: Operation) -> None:
        if (at := operation.next_at) is not None:
            heapq.heappush(self._due_heap, (at, operation.changed, operation.id))

    def _update(self, update: Update, target: Json | None) -> None:
        if update.type == EXECUTION:
            status = SUCCEEDED if update.action == "SUCCEED" else FAILED
            self._close(status, update.payload, update.error and select_shown_error(update.error))
            return
        operation = self.operations.get(update.id)
        if update.parent_id:
            parent = self.operations.get(update.parent_id)
            if parent is None or parent.type != CONTEXT:
                raise RequestRejected("Invalid parent operation id.")
        if update.action == "START" and operation and operation.status != READY:
            raise RequestRejected(f"Cannot start a {update.type} that already exist.")
        if operation is None:
            operation = self._add_operation(update)
        elif operation.type != update.type:
            raise RequestRejected(f"Inconsistent operation type: it is a {operation.type}.")
        if update.action == "START":
            operation.status = STARTED
            if update.type == CHAINED_INVOKE:
                self._start_chained_invoke(operation, update, target)
            else:
                self._start(operation, update)
        elif operation.status not in (STARTED, READY):
            raise RequestRejected(f"Invalid current {update.type} state to close.")
        elif update.type == STEP:
            self._end_attempt(operation, update)
        else:
            operation.replays_children = bool(update.options.get("ReplayChildren"))
            status = SUCCEEDED if update.action == "SUCCEED" else FAILED
            operation.end(status, self.now, update.payload, update.error)
            self._record_event(f"Context{_EVENT_SUFFIXES[status]}", operation, **_result_details(update))
        self._mark_changed(operation)

    def _add_operation(self, update: Update) -> Operation:
        if len(self.operations) > MAX_OPERATIONS:
            raise RequestRejected(f"A run can have at most {MAX_OPERATIONS} operations.")
        self.operations[update.id] = operation = Operation(
            id=update.id,
            type=update.type,
            started_at=self.now,
            name=update.name,
            sub_type=update.sub_type,
            parent_id=update.parent_id,
        )
        return operation

    def _start(self, operation: Operation, update: Update) -> None:
        details: dict[str, Any] = {}
        if update.type == WAIT:
            operation.seconds = update.seconds("WaitSeconds", 1)
            operation.due_at = self.now + operation.seconds
            details = {"Duration": operation.seconds, "ScheduledEndTimestamp": operation.due_at}
        elif update.type == CALLBACK:
            timeout = update.seconds("TimeoutSeconds")
            operation.seconds = update.seconds("HeartbeatTimeoutSeconds")
            operation.due_at = self.now + timeout if timeout else None
            operation.silent_at = self.now + operation.seconds if operation.seconds else None
            operation.callback_id = callback_id(self.id, operation.id, self.secret)
            details = {"CallbackId": operation.callback_id}
            details |= {"Timeout": timeout} if timeout else {}
            details |= {"HeartbeatTimeout": operation.seconds} if operation.seconds else {}
        self._record_event(f"{TYPE_NAMES[update.type]}Started", operation, **details)

    def _start_chained_invoke(self, operation: Operation, update: Update, target: Json | None) -> None:
        name, tenant = update.options["FunctionName"], update.options.get("TenantId")
        details = {"FunctionName": name, **({"TenantId": tenant} if tenant else {})}
        if target is None:
            self._record_event("ChainedInvokeStarted", operation, **details)
            error = {"ErrorType": "ResourceNotFoundException", "ErrorMessage": f"Function not found: {name}"}
            operation.end(FAILED, self.now, error=error)
            self._record_event("ChainedInvokeFailed", operation, Error={"Payload": error})
            return
        operation.target, operation.input = target, update.payload
        arn, child = target["function_arn"], target["name"]
        details |= {"Input": {"Payload": update.payload}, "ExecutedVersion": arn.rpartition(":")[2]}
        if target["durable"]:
            details["DurableExecutionArn"] = f"{arn}/durable-execution/{child}/{child}"
        self._record_event("ChainedInvokeStarted", operation, **details)

    def _end_attempt(self, operation: Operation, update: Update) -> None:
        operation.attempt += 1
        retry = {"CurrentAttempt": operation.attempt}
        kind = "StepFailed" if update.error else "StepSucceeded"
        if update.action == "RETRY":
            delay = update.seconds("NextAttemptDelaySeconds", 1)
            operation.status, operation.due_at = PENDING, self.now + delay
            operation.payload, operation.error = update.payload, update.error
            retry["NextAttemptDelaySeconds"] = delay
        else:
            status = SUCCEEDED if update.action == "SUCCEED" else FAILED
            kind = f"Step{_EVENT_SUFFIXES[status]}"
            operation.end(status, self.now, update.payload, update.error)
        self._record_event(kind, operation, **_result_details(update), RetryDetails=retry)

    def _apply_callback(self, data: Json) -> None:
        operation = self.operations[data["operation"]]
        self.check_callback(operation.callback_id)
        if data["outcome"] == "heartbeat":
            if operation.seconds:
                operation.silent_at = self.now + operation.seconds
                self._schedule(operation)
            return
        if by := data.get("by"):
            self.answered_by[operation.id] = by
        self._complete_externally(operation, SUCCEEDED if data["outcome"] == "succeed" else FAILED, data)

    def _complete_externally(self, operation: Operation, status: str, data: Json) -> None:
        """End a callback or a chained invocation with an entry's `payload` or `error`."""
        payload, error = data.get("payload"), data.get("error")
        operation.end(status, self.now, payload, error)
        self._mark_changed(operation, is_news=True)
        details = (
            {"Result": {"Payload": payload}} if status == SUCCEEDED else {"Error": {"Payload": error or {}}}
        )
        self._record_event(f"{TYPE_NAMES[operation.type]}{_EVENT_SUFFIXES[status]}", operation, **details)

    def _record_invocation(self, error: Json | None) -> None:
        assert self.call is not None
        details = {"Error": {"Payload": error}} if error else {}
        self._record_event(
            "InvocationCompleted",
            None,
            StartTimestamp=self.call.at,
            EndTimestamp=self.now,
            RequestId=invocation_id(self.call.id),
            **details,
        )

    def _record_event(self, kind: str, operation: Operation | None, **details: Any) -> None:
        """Add an event to the history in the format of AWS's GetDurableExecutionHistory."""
        if self._history is None:
            return
        event = {
            "EventType": kind,
            "EventId": len(self._history) + 1,
            "EventTimestamp": self.now,
            f"{kind}Details": details,
        }
        if operation:
            wire_fields = operation.to_wire()
            event |= {
                key: wire_fields[key] for key in ("Id", "Name", "SubType", "ParentId") if key in wire_fields
            }
        self._history.append(event)


_SNAPSHOT_ATTRIBUTES: Final = (
    "entries",
    "revisions",
    "now",
    "status",
    "result",
    "error",
    "ended_at",
    "failures",
    "_changes",
    "_seen",
    "_retry_at",
    "_unreached",
    "_bytes",
    "_last_request",
)
"""Attributes that a snapshot stores unchanged, under these names. Do not rename them."""
_EVENT_SUFFIXES: Final = {SUCCEEDED: "Succeeded", FAILED: "Failed", TIMED_OUT: "TimedOut", STOPPED: "Stopped"}
_WAITING_TYPES: Final = (WAIT, CALLBACK, CHAINED_INVOKE)
_NO_REQUEST: Final = ("", 0)
_NO_OUTPUT: Final = {
    "ErrorType": "Runtime.InvalidOutput",
    "ErrorMessage": "the handler's return value has no Status; wrap it with the SDK's durable_execution",
}
_NOTHING_PENDING: Final = {
    "ErrorType": "Runtime.InvalidOutput",
    "ErrorMessage": "Cannot return PENDING status with no pending operations.",
}


def _is_outcome(output: Any) -> bool:
    """Whether a handler's output has the form that AWS's SDK returns."""
    return (
        isinstance(output, dict)
        and output.get("Status") in (SUCCEEDED, FAILED, PENDING)
        and isinstance(output.get("Result"), str | None)
        and isinstance(output.get("Error"), dict | None)
    )


def _result_details(update: Update) -> dict[str, Any]:
    if update.error:
        return {"Error": {"Payload": select_shown_error(update.error)}}
    return {"Result": {"Payload": update.payload, "Truncated": False}} if update.payload is not None else {}


def request_digest(token: str, updates: Iterable[Any]) -> str:
    """Return the digest that identifies a retried checkpoint."""
    return hashlib.sha256(json.dumps([token, list(updates)]).encode()).hexdigest()
