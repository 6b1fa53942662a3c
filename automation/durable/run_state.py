"""One durable run: the sum of its journal's entries. Pure.

The handler is called again and again. Each call gets all operations that the run has so far, and goes on
behind them. A call ends when the run has ended, or when there is nothing to do but wait.
"""

import base64
import hashlib
import heapq
import hmac
import json
import re
import uuid
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any, Final, NamedTuple, Self

from automation.durable.operations import (
    CALLBACK,
    CHAINED_INVOKE,
    CONTEXT,
    EXECUTION,
    FAILED,
    MOST_BYTES,
    MOST_FAILURES,
    MOST_OPERATIONS,
    NAMES,
    PENDING,
    READY,
    STARTED,
    STEP,
    STOPPED,
    SUCCEEDED,
    TIMED_OUT,
    WAIT,
    Json,
    Operation,
    Refused,
    Update,
    size,
)

# Keys of durable runs: whoever names one may use it, without any other right.
#
# The token of a call lets it record what the handler has done, and the id of a callback lets anybody answer
# it. Both are base64 of the run's id and two more parts with dots between them, and nothing else looks so.
# That is how `hidden` finds them in any text, also in what functions say, hand on and log.

_HIDDEN: Final = "hidden-"
_DIGITS: Final = "[MNOYZ][2DGTWjmz][ABEFIJMNQRUVYZcdghkl][0-5h-mw-z]"
"""Three hexadecimal digits in base64. They are found behind other letters, too, as that of `\\n` in JSON."""
_KEY: Final = re.compile(rf"{_DIGITS * 5}[MNOYZ][CSiy][45][0-9A-Za-z]+=*")
"""A run's id of 16 digits, a dot, and more, in base64, which has neither `+` nor `/` for such texts."""
_PARTS: Final = re.compile(rb"([0-9a-f]{16}\.[\w-]{1,64})\.(?:[0-9a-f]{8}|([0-9]+)\0*$)")
"""The parts of a callback's id, which may be cut short, or of a token, which ends with a number."""


def checkpoint_token(run: str, call: str, checkpoints: int) -> str:
    """Return the token that a call has to name with its next checkpoint."""
    return _encoded(run, call, str(checkpoints))


def invocation_id(call: str) -> str:
    """Return the id by which functions, logs and traces know a call: no token can be made of it.

    Calls that an earlier version began have UUIDs, and are known by these.
    """
    return call if "-" in call else str(uuid.UUID(hashlib.sha256(call.encode()).hexdigest()[:32]))


def callback_id(run: str, operation: str, secret: str) -> str:
    """Return the id that whoever answers a callback has to know."""
    return _encoded(run, operation, hashlib.sha256(f"{secret}.{operation}".encode()).hexdigest())


def run_of_callback(text: str) -> tuple[str, str]:
    """Return the run and the operation of a callback's id. Raises Refused."""
    if text.startswith(_HIDDEN):
        raise Refused(
            f"{text} is a placeholder, not a callback ID; reading the ID requires the `operate` permission"
        )
    try:
        run, operation, _ = base64.b64decode(text, validate=True).decode().split(".")
    except ValueError as error:
        raise Refused("Invalid callback id") from error
    return run, operation


def hidden(text: str) -> str:
    """Return a text with placeholders for the keys in it, the same one wherever a key is."""
    return _KEY.sub(_placeholder, text)


def _placeholder(found: re.Match[str]) -> str:
    key = found[0].rstrip("=")
    parts = _PARTS.match(base64.b64decode(key + "A" * (-len(key) % 4)))
    if parts is None:
        return found[0]
    kind = "checkpoint-token" if parts[2] else "callback-id"
    return f"{_HIDDEN}{kind}-{hashlib.sha256(parts[1]).hexdigest()[:8]}"


def _encoded(*parts: str) -> str:
    return base64.b64encode(".".join(parts).encode()).decode()


BEGUN: Final = "begun"
CALLED: Final = "called"
"""A call of the handler begins; an earlier one that has not ended counts no more."""
CONFIRMED: Final = "confirmed"
"""The function is about to start a call that reached it late. This renews the call's lease."""
CHECKPOINT: Final = "checkpoint"
ANSWERED: Final = "answered"
"""A call has ended: with `output`, or with `error`."""
UNREACHED: Final = "unreached"
"""A call did not reach the function."""
DETACHED: Final = "detached"
"""A call no longer needs the replica that made it: its function tells how it ends, or its time is over."""
CALLBACK_ANSWERED: Final = "callback"
INVOKED: Final = "invoked"
"""A function that this one has called has ended."""
MOVED: Final = "moved"
"""The run goes on with another revision from now on."""
STOPPED_BY: Final = "stopped"
FENCED: Final = "fenced"
"""Changes nothing. It takes the next number, so that a write that is still in flight is rejected."""
TOLD: Final = "told"
"""Those who wait for the result have it."""

RUNNING: Final = "RUNNING"
_OPERATION_BYTES: Final = 1000
FUNCTION_DELETED: Final = {"ErrorType": "FunctionDeleted", "ErrorMessage": "the function was deleted"}
"""Why a run was stopped whose name another one may have: a function of the same name begins anew."""
LONGEST_PAUSE: Final = 60.0
"""Maximum number of seconds between two tries to reach a function that is away."""
_LOST: Final = "the control plane lost track of the invocation, so its result is unknown"


class Entry(NamedTuple):
    """One entry of a journal."""

    kind: str
    at: float
    """Time in seconds since 1970."""
    data: Json

    def dumps(self) -> bytes:
        """Return it as JSON."""
        return json.dumps({"kind": self.kind, "at": self.at, **self.data}, ensure_ascii=False).encode(
            "utf-8", "surrogatepass"
        )

    @classmethod
    def loads(cls, text: bytes) -> "Entry":
        """Read an entry."""
        data: dict[str, Any] = json.loads(text.decode("utf-8", "surrogatepass"))
        return cls(data.pop("kind"), data.pop("at"), data)


@dataclass(kw_only=True)
class Call:
    """The call of the handler that is under way. Earlier versions read no snapshot with further fields."""

    id: str
    """A secret, as its tokens are made of it; others know the call by `invocation_id`."""
    at: float
    by: str = ""
    """The replica of the service that makes it; empty: it is detached."""
    updated: list[str] = field(default_factory=list)
    """Operations that have changed since the call before."""
    checkpoints: int = 0


class Execution:
    """A run. `apply` is the only method that changes it."""

    def __init__(self, run_id: str, begun: Entry, history: list[dict[str, Any]] | None = None) -> None:
        data = begun.data
        self.id = run_id
        self.name: str = data["name"]
        self.begun = begun
        self.origin: Json = data
        """What its first entry says: function, revision, event, parent, limits."""
        self.entries = 1
        """Number of the entries that it is the sum of."""
        self.revisions: list[int] = [data.get("revision", 0)]
        """Those that it has run on, the latest last."""
        self.secret: str = data["secret"]
        self.started_at = self.now = begun.at
        self.ends_at: float = begun.at + data["seconds"]
        self.status = RUNNING
        self.result: str | None = None
        self.error: Json | None = None
        self.ended_at: float | None = None
        self.is_told = False
        self.call: Call | None = None
        self.renewed_at = begun.at
        """When the current call began, was confirmed, or recorded its last checkpoint."""
        self.answered_by: dict[str, str] = {}
        """Who has answered callbacks, by operation: earlier versions read no further field of these."""
        self.failures = 0
        """Calls in a row without an answer."""
        itself = Operation(id=run_id, type=EXECUTION, started_at=begun.at, input=data["input"], changed=1)
        self.operations: dict[str, Operation] = {run_id: itself}
        self._by_change = dict(self.operations)
        """The same, those that changed last at the end."""
        self._moments: list[tuple[float, int, str]] = []
        """A heap of when operations change by themselves; some have moved, or changed before."""
        self._changes = 1
        self._has_news = False
        """Whether anything but the handler has changed the run since its call began."""
        for each in data.get("kept", ()):  # what the run that this one repeats had done already
            self._change(self.operations.setdefault(each["id"], Operation(**each)))
        self._seen = 0
        """Number of the last change that the handler knows."""
        self._retry_at = begun.at
        """When the handler may be called again; during a detached call: when that counts as lost."""
        self._unreached = 0
        """Calls in a row that did not reach the function."""
        self._bytes = size(data["input"])
        self._last_request: Sequence[Any] = _NO_REQUEST
        """Digest of the last checkpoint, and the change before it: its answer may have been lost."""
        self._history = history
        timeout = int(data["seconds"])
        self._note("ExecutionStarted", None, Input={"Payload": data["input"]}, ExecutionTimeout=timeout)

    def snapshot(self) -> dict[str, Any]:
        """Return all but the history as JSON, for `restore`."""
        kept = {name: getattr(self, name) for name in _KEPT}
        return {
            **kept,
            "has_news": self._has_news,
            "renewed_at": self.renewed_at,
            "answered_by": self.answered_by,
            "call": vars(self.call) if self.call else None,
            "operations": [each.as_json() for each in self.operations.values()],
        }

    @classmethod
    def restore(cls, run_id: str, begun: Entry, data: Json) -> Self:
        """Return the run that a snapshot was made of."""
        found = cls(run_id, begun)
        for name in _KEPT:
            setattr(found, name, data[name])
        found._has_news = data.get("has_news", False)
        found.answered_by = dict(data.get("answered_by", {}))
        found.call = Call(**data["call"]) if data["call"] else None
        found.renewed_at = data.get("renewed_at", found.now)
        found.operations = {each["id"]: Operation(**each) for each in data["operations"]}
        latest = sorted(found.operations.values(), key=lambda each: each.changed)
        found._by_change = {each.id: each for each in latest}
        for each in latest:
            found._keep_time(each)
        return found

    @property
    def arn(self) -> str:
        """Its name for AWS's SDK."""
        return f"{self.origin['function_arn']}/durable-execution/{self.name}/{self.id}"

    @property
    def third_party(self) -> str:
        """Whose function it is."""
        return str(self.origin["function"][0])

    @property
    def function(self) -> str:
        """Its function, with the third party."""
        return "/".join(self.origin["function"])

    @property
    def is_refused(self) -> bool:
        """Whether its last call did not reach the function, which is called again after a pause."""
        return self.call is None and self._unreached > 0 and self.failures == 0

    @property
    def is_durable(self) -> bool:
        """Whether its function is durable; one that another function calls need not be."""
        return bool(self.origin.get("durable", True))

    @property
    def is_running(self) -> bool:
        """Whether it has not ended."""
        return self.status == RUNNING

    @property
    def token(self) -> str:
        """The token that the next checkpoint has to name."""
        call = self.call or Call(id="", at=0.0)
        return checkpoint_token(self.id, call.id, call.checkpoints)

    @property
    def lost_at(self) -> float:
        """When a detached call counts as lost."""
        return self._retry_at

    @property
    def replay_token(self) -> str:
        """The token by which the handler knows that the platform asks for replays. It records nothing."""
        return hmac.new(self.secret.encode(), b"replay", "sha256").hexdigest()

    @property
    def next_at(self) -> float:
        """When the handler has to be called again, or the run ends by itself. For runs without a call."""
        if self._changes > self._seen:
            return min(self._retry_at, self.ends_at)
        while self._moments and self.operations[self._moments[0][2]].next_at != self._moments[0][0]:
            heapq.heappop(self._moments)
        return min(self._moments[0][0], self.ends_at) if self._moments else self.ends_at

    @property
    def size(self) -> int:
        """About how many bytes of memory it takes."""
        return self._bytes + _OPERATION_BYTES * len(self.operations)

    @property
    def open_calls(self) -> list[Operation]:
        """Calls of other functions that have not ended."""
        return [each for each in self.operations.values() if each.type == CHAINED_INVOKE and each.is_open]

    def is_due(self, now: float) -> bool:
        """Whether the handler has to be called now."""
        return self.is_running and self.call is None and self.next_at <= now

    def replayed(self) -> list[Operation]:
        """Return the operations that a new call needs: not those in a context whose result is known."""
        found, ended = list[Operation](), set[str]()
        for operation in self.operations.values():
            if operation.parent_id in ended:
                ended.add(operation.id)
                continue
            found.append(operation)
            if operation.type == CONTEXT and not operation.is_open and not operation.replays_children:
                ended.add(operation.id)
        return found

    def _since(self, change: int) -> list[Operation]:
        """Return the operations that changed after a change."""
        latest = takewhile(lambda each: each.changed > change, reversed(self._by_change.values()))
        return list(latest)[::-1]

    def before(self, operation: str) -> list[dict[str, Any]]:
        """Return the ended operations before another one, for a run that begins there."""
        around, parent = {self.id}, self.operations[operation].parent_id
        while parent:  # a context with the operation in it is not over
            around.add(parent)
            parent = self.operations[parent].parent_id
        earlier = takewhile(lambda each: each.id != operation, self.operations.values())
        return [each.as_json() for each in earlier if not each.is_open and each.id not in around]

    def check(self, token: str) -> None:
        """Raise Refused unless a checkpoint with this token may be taken."""
        if self.call is None or token != self.token or not self.is_running:
            raise Refused("Invalid checkpoint token")

    def begun_with(self, token: str) -> Call:
        """Return the call under way, which began with this token. Raises Refused for any other."""
        if self.call is None or token != checkpoint_token(self.id, self.call.id, 0) or not self.is_running:
            raise Refused("Invalid checkpoint token")
        return self.call

    def check_reader(self, arn: str, token: str) -> None:
        """Raise Refused unless the platform calls a handler for this run with this token.

        Functions ask for it, to know such a call from an event with data of the same form. So the run has to
        be their own, which its ARN says.
        """
        if arn != self.arn:
            raise Refused("Durable Execution does not exist", "ResourceNotFoundException", 404)
        if not hmac.compare_digest(token.encode(errors="replace"), self.replay_token.encode()):
            self.check(token)

    def check_callback(self, callback: str) -> None:
        """Raise Refused unless a callback with this id may be answered."""
        operation = self.operations.get(run_of_callback(callback)[1])
        if operation is None or not hmac.compare_digest(operation.callback_id.encode(), callback.encode()):
            raise Refused("Invalid callback id")
        if not self.is_running or operation.status != STARTED:
            raise Refused("The callback is either timed out or already completed", "CallbackTimeoutException")

    def repeated(self, token: str, updates: Iterable[Any]) -> list[Operation] | None:
        """Return the answer to the call's last checkpoint if this is the same again; None: it is another."""
        digest, before = self._last_request
        if self.call is None or digest != request_digest(token, updates):
            return None
        return self._since(before)

    def apply(self, entry: Entry) -> list[Operation]:
        """Add an entry; for a checkpoint return what the handler has to learn. Raises Refused.

        An entry that is refused is so by everybody who reads the journal: what it has changed before that is
        changed for all.
        """
        self.entries += 1
        self.now = max(self.now, entry.at)
        self._pass_time()
        data = entry.data
        match entry.kind:
            case "called":
                if self.is_running:
                    self._begin_call(data["call"], data["by"])
            case "confirmed":
                if self.call and not self.call.by:  # detached before it started: its time limit begins now
                    self._retry_at += self.now - self.renewed_at
                self.renewed_at = self.now
            case "checkpoint":
                return self._checkpoint(data["token"], data["updates"], data.get("targets", {}))
            case "answered":
                if self.call and self.call.id == data["call"]:
                    self._end_call(data.get("output"), data.get("error"))
            case "unreached":
                if self.call and self.call.id == data["call"]:
                    self._call_later()
            case "detached":
                if self.call and self.call.id == data["call"]:
                    self.call.by, self._retry_at = "", data["until"]
            case "callback":
                self._answer_callback(data)
            case "invoked":
                if self.is_running and (operation := self.operations[data["operation"]]).is_open:
                    self._end_by_others(operation, data["status"], data)
            case "moved":
                self.revisions.append(data["revision"])
            case "stopped":
                self._close(STOPPED, error=data.get("error"))
            case "told":
                self.is_told = True
        return []

    def _begin_call(self, call: str, by: str) -> None:
        if self.call:
            self._fail_call({"ErrorType": "Runtime.ExitError", "ErrorMessage": _LOST})
            if not self.is_running:
                return
        updated = [each.id for each in self._since(self._seen)]
        self.call = Call(id=call, at=self.now, by=by, updated=updated)
        self.renewed_at = self.now
        self._seen, self._last_request, self._has_news = self._changes, _NO_REQUEST, False

    def _checkpoint(self, token: str, updates: Iterable[Any], targets: Json) -> list[Operation]:
        self.check(token)
        assert self.call is not None
        before = self._seen
        for update in [Update.parse(each) for each in updates]:
            self._bytes += size(update.payload)
            if self._bytes > MOST_BYTES:
                raise Refused(f"A run can record at most {MOST_BYTES} bytes.")
            self._update(update, targets.get(update.id))
        self._pass_time()
        self._last_request = request_digest(token, updates), before
        self.call.checkpoints += 1
        self.renewed_at = self.now
        if updates:  # a run that gets on is not ended by those who call it, however often they fail
            self.failures = 0
        self._seen = self._changes
        return self._since(before)

    def _end_call(self, output: Any, error: Json | None) -> None:
        assert self.call is not None
        if not _is_outcome(output):
            self._fail_call(error or _NO_OUTPUT)
            return
        status = output["Status"]
        if status == PENDING and not self._has_news and not self._waits():
            self._fail_call(_NOTHING_PENDING)
            return
        self._note_call(output.get("Error") if status == FAILED else None)
        self.call, self.failures, self._unreached, self._retry_at = None, 0, 0, self.now
        if status != PENDING:
            self._close(status, output.get("Result"), output.get("Error"))
        elif self._has_news:
            # The handler may have been told of it when the branch that waits for it had stopped.
            self._seen = min(self._seen, self._changes - 1)

    def _waits(self) -> bool:
        """Return whether anything but the handler can change the run."""
        return any(
            each.status == PENDING if each.type == STEP else each.status == STARTED and each.type in _AWAITED
            for each in self.operations.values()
        )

    def _fail_call(self, error: Json) -> None:
        """End a call that gave no answer: it is made again, after a pause that grows."""
        self._note_call(error)
        self.call, self.failures = None, self.failures + 1
        if self.failures >= MOST_FAILURES:
            self._close(FAILED, error=error)
            return
        self._retry_at = self.now + 2 ** (self.failures - 1)
        self._seen = min(self._seen, self._changes - 1)

    def _call_later(self) -> None:
        """End a call that did not reach the function. It counts not: nobody knows how long that is away."""
        self._retry_at = self.now + min(LONGEST_PAUSE, 2.0 ** min(self._unreached, 10))
        self.call, self._unreached = None, self._unreached + 1
        self._seen = min(self._seen, self._changes - 1)

    def _close(self, status: str, result: str | None = None, error: Json | None = None) -> None:
        if not self.is_running:
            return
        self.result, self.error, self.ended_at = result, error, self.now
        self.status = status  # the last: who waits for it reads the others without a lock
        outcome = {SUCCEEDED: {"Result": {"Payload": result}}, TIMED_OUT: {}}
        self._note(
            f"Execution{_EVENTS[status]}", None, **outcome.get(status, {"Error": {"Payload": error or {}}})
        )

    def _pass_time(self) -> None:
        """Change what changes by itself, in the order of its moments."""
        if not self.is_running:
            return
        while self._moments and self._moments[0][0] <= self.now:
            at, _, name = heapq.heappop(self._moments)
            operation = self.operations[name]
            if operation.next_at != at:
                continue
            if operation.type == WAIT:
                operation.end(SUCCEEDED, self.now)
                self._note("WaitSucceeded", operation, Duration=operation.seconds)
            elif operation.type == STEP:
                operation.status, operation.due_at = READY, None
            else:
                is_late = operation.due_at is not None and operation.due_at <= self.now
                error = {"ErrorType": "Callback.Timeout" if is_late else "Callback.Heartbeat"}
                operation.end(TIMED_OUT, self.now, error=error | {"ErrorMessage": "Callback timed out"})
                self._note("CallbackTimedOut", operation, Error={"Payload": error})
            self._change(operation, is_news=True)
        if self.now >= self.ends_at:
            self._close(TIMED_OUT)

    def _change(self, operation: Operation, *, is_news: bool = False) -> None:
        """Number a change that was made, for the handler has to learn of it; news are not its own doing."""
        self._changes += 1
        self._has_news = self._has_news or is_news
        operation.changed = self._changes
        self._by_change.pop(operation.id, None)
        self._by_change[operation.id] = operation
        self._keep_time(operation)

    def _keep_time(self, operation: Operation) -> None:
        if (at := operation.next_at) is not None:
            heapq.heappush(self._moments, (at, operation.changed, operation.id))

    def _update(self, update: Update, target: Json | None) -> None:
        if update.type == EXECUTION:
            status = SUCCEEDED if update.action == "SUCCEED" else FAILED
            self._close(status, update.payload, update.error)
            return
        operation = self.operations.get(update.id)
        if update.parent_id:
            parent = self.operations.get(update.parent_id)
            if parent is None or parent.type != CONTEXT:
                raise Refused("Invalid parent operation id.")
        if update.action == "START" and operation and operation.status != READY:
            raise Refused(f"Cannot start a {update.type} that already exist.")
        if operation is None:
            operation = self._add(update)
        elif operation.type != update.type:
            raise Refused(f"Inconsistent operation type: it is a {operation.type}.")
        if update.action == "START":
            operation.status = STARTED
            if update.type == CHAINED_INVOKE:
                self._begin_invocation(operation, update, target)
            else:
                self._start(operation, update)
        elif operation.status not in (STARTED, READY):
            raise Refused(f"Invalid current {update.type} state to close.")
        elif update.type == STEP:
            self._end_attempt(operation, update)
        else:
            operation.replays_children = bool(update.options.get("ReplayChildren"))
            status = SUCCEEDED if update.action == "SUCCEED" else FAILED
            operation.end(status, self.now, update.payload, update.error)
            self._note(f"Context{_EVENTS[status]}", operation, **_outcome(update))
        self._change(operation)

    def _add(self, update: Update) -> Operation:
        if len(self.operations) > MOST_OPERATIONS:
            raise Refused(f"A run can have at most {MOST_OPERATIONS} operations.")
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
        self._note(f"{NAMES[update.type]}Started", operation, **details)

    def _begin_invocation(self, operation: Operation, update: Update, target: Json | None) -> None:
        name, tenant = update.options["FunctionName"], update.options.get("TenantId")
        details = {"FunctionName": name, **({"TenantId": tenant} if tenant else {})}
        if target is None:
            self._note("ChainedInvokeStarted", operation, **details)
            error = {"ErrorType": "ResourceNotFoundException", "ErrorMessage": f"Function not found: {name}"}
            operation.end(FAILED, self.now, error=error)
            self._note("ChainedInvokeFailed", operation, Error={"Payload": error})
            return
        operation.target, operation.input = target, update.payload
        arn, child = target["function_arn"], target["name"]
        details |= {"Input": {"Payload": update.payload}, "ExecutedVersion": arn.rpartition(":")[2]}
        if target["durable"]:
            details["DurableExecutionArn"] = f"{arn}/durable-execution/{child}/{child}"
        self._note("ChainedInvokeStarted", operation, **details)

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
            kind = f"Step{_EVENTS[status]}"
            operation.end(status, self.now, update.payload, update.error)
        self._note(kind, operation, **_outcome(update), RetryDetails=retry)

    def _answer_callback(self, data: Json) -> None:
        operation = self.operations[data["operation"]]
        self.check_callback(operation.callback_id)
        if data["outcome"] == "heartbeat":
            if operation.seconds:
                operation.silent_at = self.now + operation.seconds
                self._keep_time(operation)
            return
        if by := data.get("by"):
            self.answered_by[operation.id] = by
        self._end_by_others(operation, SUCCEEDED if data["outcome"] == "succeed" else FAILED, data)

    def _end_by_others(self, operation: Operation, status: str, data: Json) -> None:
        """End a callback or the call of a function, with the `payload` or `error` of an entry."""
        payload, error = data.get("payload"), data.get("error")
        operation.end(status, self.now, payload, error)
        self._change(operation, is_news=True)
        told = (
            {"Result": {"Payload": payload}} if status == SUCCEEDED else {"Error": {"Payload": error or {}}}
        )
        self._note(f"{NAMES[operation.type]}{_EVENTS[status]}", operation, **told)

    def _note_call(self, error: Json | None) -> None:
        assert self.call is not None
        told = {"Error": {"Payload": error}} if error else {}
        self._note(
            "InvocationCompleted",
            None,
            StartTimestamp=self.call.at,
            EndTimestamp=self.now,
            RequestId=invocation_id(self.call.id),
            **told,
        )

    def _note(self, kind: str, operation: Operation | None, **details: Any) -> None:
        """Add an event to the history, as AWS's GetDurableExecutionHistory has it."""
        if self._history is None:
            return
        event = {
            "EventType": kind,
            "EventId": len(self._history) + 1,
            "EventTimestamp": self.now,
            f"{kind}Details": details,
        }
        if operation:
            named = operation.wire()
            event |= {key: named[key] for key in ("Id", "Name", "SubType", "ParentId") if key in named}
        self._history.append(event)


_KEPT: Final = (
    "entries",
    "revisions",
    "now",
    "status",
    "result",
    "error",
    "ended_at",
    "is_told",
    "failures",
    "_changes",
    "_seen",
    "_retry_at",
    "_unreached",
    "_bytes",
    "_last_request",
)
"""Attributes of a snapshot that are JSON as they are."""
_EVENTS: Final = {SUCCEEDED: "Succeeded", FAILED: "Failed", TIMED_OUT: "TimedOut", STOPPED: "Stopped"}
_AWAITED: Final = (WAIT, CALLBACK, CHAINED_INVOKE)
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
    """Whether a handler has returned what AWS's SDK makes of its result."""
    return (
        isinstance(output, dict)
        and output.get("Status") in (SUCCEEDED, FAILED, PENDING)
        and isinstance(output.get("Result"), str | None)
        and isinstance(output.get("Error"), dict | None)
    )


def _outcome(update: Update) -> dict[str, Any]:
    if update.error:
        return {"Error": {"Payload": update.error}}
    return {"Result": {"Payload": update.payload, "Truncated": False}} if update.payload is not None else {}


def request_digest(token: str, updates: Iterable[Any]) -> str:
    """Return what a checkpoint is recognised by if it comes again."""
    return hashlib.sha256(json.dumps([token, list(updates)]).encode()).hexdigest()
