"""Durable runs and their functions: who begins them, how handlers are called, who hears of the end."""

import datetime
import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import unquote

from automation.calls import messages
from automation.calls.calls import MARGIN_SECONDS, FunctionClient, require_deployment
from automation.calls.foreign_events import HOLDS_EVENTS, are_events
from automation.calls.messages import CallBrokenOff, FunctionResponse, ResponseWithheld
from automation.durable.journal import Journal, OpenRun, OpenRuns
from automation.durable.operations import CALLBACK, FAILED, MAX_ANSWER_BYTES, SUCCEEDED, Json, Refused
from automation.durable.orchestrator import Executions, Outcome
from automation.durable.run_state import FUNCTION_DELETED, Execution
from automation.durable.runs import operation_of
from automation.errors import DependencyUnavailable
from automation.events.configuration import Durable
from automation.events.field_readers import OWNER
from automation.events.http_binding import STRUCTURED
from automation.events.model import (
    EventMeta,
    FunctionAnswer,
    FunctionId,
    Invocation,
    JsonText,
    Reply,
    Sender,
    encode,
    identity,
)
from automation.events.types import NEWER
from automation.functions.replies import ACCEPTED
from automation.functions.state import Deployment, FunctionState
from automation.outbox.cloudevents import Message
from automation.outbox.outbox import EventRefused, EventSink
from automation.ports import Objects
from automation.runs.list import RunStore
from automation.runs.record import ANSWERED, BEGUN, CANCELLED, MOVED, ROOTS, Cause, Entry, folder, run_id
from automation.runs.record import SUCCEEDED as ENDED_WELL
from automation.settings import AutomationSettings
from components.manifests.function import revision_tag
from state_storage.system import REAL, System

OUTCOMES: Final = ("begun", "succeeded", "failed", "timed_out", "stopped")
AWS: Final = "aws"
"""Source of runs that AWS's clients begin."""
_LATER: Final = frozenset({404, 429, 503})
"""Statuses of functions that have not run: no revision is ready, or all instances are busy."""
_REPEATED: Final = ("input", "correlation_id", "traceparent", "metadata")
_ACCOUNT: Final = "000000000000"
_INVOKE: Final = f"{NEWER}invoke.async"

_LOG: Final = logging.getLogger(__name__)


class DurableFunctions:
    """See DurableCalls, Starter and Surroundings. Thread-safe. Methods raise PlatformError and Refused."""

    def __init__(
        self,
        find: Callable[[FunctionId], FunctionState],
        named: Callable[[str], FunctionId | None],
        functions: FunctionClient,
        store: RunStore,
        broker: EventSink,
        settings: AutomationSettings,
        journals: Objects,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._find = find
        self._named = named
        self._functions = functions
        self._store = store
        self._broker = broker
        self._settings = settings
        self._objects = journals
        self.open_runs = OpenRuns(journals, system)
        self.outcomes = dict.fromkeys(OUTCOMES, 0)
        """Runs of this process by what became of them."""
        self.journal = Journal(journals, system)
        self.executions = Executions(self.journal, self, system)

    def begin(self, call: Invocation, state: FunctionState) -> Execution:
        """Begin the run of a call, once for each event."""
        meta, run = call.meta, run_id(call.function, call.meta.source, call.meta.id)
        metadata = {
            name: value for name, value in call.metadata.items() if name not in ("deadlineAt", "event")
        }
        # Functions' wrappers hand events on with what they were.
        event = {"type": meta.type, "subject": meta.subject or "", **call.metadata.get("event", {})}
        event |= {"id": meta.id, "source": meta.source}
        about = {
            "name": run,
            "event": event,
            "input": (call.payload or JsonText(b"null")).decode(),
            "correlation_id": call.correlation_id,
            "invocation_id": call.invocation_id,
            "traceparent": meta.traceparent or "",
            "metadata": metadata,
            "by": meta.sender.name if meta.sender else "",
        }
        self.open_runs.require_room(call.function)
        begun = self.executions.begin(run, {**self._beginning(state), **about})
        if begun.error == FUNCTION_DELETED:  # that run was of an earlier function with this name
            other = identity(run, meta.source, meta.id, meta.type)
            return self.begin(replace(call, meta=replace(meta, id=other)), state)
        return begun

    def call(self, call: Invocation, state: FunctionState, seconds: float) -> Reply:
        run, name = self.begin(call, state), call.function.name
        if seconds:
            run = self.executions.wait(run.id, seconds)
        if seconds and not run.is_running:
            answer = self.answer(run)
            message = f"{call.function} returned {answer.status}"
            return Reply(status="answered", message=message, answer=answer)
        return Reply(
            status=ACCEPTED,
            message=f"{call.function} continues as run {run.id}",
            fields={"service_name": name, "invocation_id": call.invocation_id, "run_id": run.id},
        )

    def repeat(self, run: str, step: str, by: str) -> Execution:
        """Begin a run with the data of an earlier one, and the function as it is now; see DurableRuns."""
        former = self.executions.find(run)
        if former.is_running:
            raise Refused("the run has not finished: cancel it first", status=409)
        kept = former.before(operation_of(former, step)) if step else []
        event = {
            **former.origin["event"],
            "id": identity(run, AWS, former.origin["event"]["id"], str(self._system.uuid())),
        }
        function = FunctionId(*former.origin["function"])
        name = run_id(function, event["source"], event["id"])
        said = {key: former.origin[key] for key in _REPEATED}
        about = {"name": name, "event": event, "invocation_id": event["id"], "by": by, "kept": kept}
        state = self._find(function)
        require_deployment(state)
        return self.executions.begin(name, {**self._beginning(state), **said, **about})

    def start(self, name: str, payload: str, run_name: str, sender: Sender) -> Execution:
        """Begin a run as AWS's Invoke does; one with a name of its own is begun once."""
        function = self._named(_short(name))
        if function is None:
            raise Refused(f"Function not found: {name}", "ResourceNotFoundException", 404)
        state = self._find(function)
        require_deployment(state)
        if _limits(state) is None:
            raise Refused(f"{function} is not durable: add `durable: {{}}` to its spec")
        try:
            text = json.dumps(json.loads(payload))
        except ValueError as error:
            raise Refused(
                f"The payload is not valid JSON: {error}", "InvalidRequestContentException"
            ) from error
        now = self._system.now()
        event_id = run_name or identity(str(function), AWS, now.isoformat(), payload)
        meta = EventMeta(
            id=event_id, source=AWS, type=_INVOKE, time=now, correlation_id=event_id, sender=sender
        )
        call = Invocation(
            meta=meta,
            function=function,
            waits=False,
            payload=JsonText(text.encode()),
            invocation_id=event_id,
            correlation_id=event_id,
        )
        return self.begin(call, state)

    def target(self, execution: Execution, name: str, operation: str) -> Mapping[str, Any] | None:
        """See Surroundings. A run calls functions of its own third party, by their parser's id or name."""
        third_party, short = execution.origin["function"][0], _short(name)
        state = self._find(FunctionId(third_party, short))
        if state.deployment is None and (other := self._named(short)) and other.third_party_id == third_party:
            state = self._find(other)
        if state.deployment is None:
            return None
        kept = ("correlation_id", "traceparent", "metadata", "by")
        said = {key: execution.origin[key] for key in kept}
        event = {"id": operation, "source": execution.arn, "type": _INVOKE, "subject": ""}
        run = run_id(state.function, event["source"], event["id"])
        return {**self._beginning(state), **said, "event": event, "invocation_id": run, "name": run}

    def invoke(self, execution: Execution, payload: str, invocation: str) -> Outcome:
        function = FunctionId(*execution.origin["function"])
        state = self._find(function)
        # A run goes on with the code that it began with, as long as that is known.
        deployment = state.numbered(execution.revisions[-1]) or state.deployment
        if state.deployment is None or deployment is None:
            return _failure("ResourceNotFoundException", f"{function} was deleted")
        call = self._invocation(execution, JsonText(payload.encode(errors="backslashreplace")), invocation)
        return self.call_revision(deployment, call, durable=execution.is_durable)

    def call_revision(
        self, deployment: Deployment, call: Invocation, *, durable: bool = True, within: float = float("inf")
    ) -> Outcome:
        """Call the revision of a deployment, and wait for its answer as long as that may take."""
        seconds = min(self._timeout(deployment), within)
        name = call.function.name
        if deployment.is_tagged:
            name = f"{revision_tag(deployment.number)}-{name}"
        message = messages.start(call, subject=call.meta.subject)
        try:
            answered = self._functions.call(name, message, seconds + MARGIN_SECONDS, MAX_ANSWER_BYTES)
        except DependencyUnavailable:
            return Outcome(is_unreached=True)
        except (ResponseWithheld, CallBrokenOff) as error:
            return _failure("Runtime.ExitError", str(error))
        if answered is None:
            return _failure("Sandbox.Timedout", f"the function did not respond within {seconds:.0f} s")
        return _outcome(answered, durable=durable)

    def longest_call(self, execution: Execution) -> float:
        state = self._find(FunctionId(*execution.origin["function"]))
        deployment = state.numbered(execution.revisions[-1]) or state.deployment
        return self._timeout(deployment) if deployment else 0.0

    def _timeout(self, deployment: Deployment) -> float:
        return deployment.configuration.timeout_seconds or self._settings.function_timeout_seconds

    def begun(self, execution: Execution) -> None:
        one = OpenRun(execution.revisions[-1], execution.id)
        self.open_runs.add(FunctionId(*execution.origin["function"]), one)
        self._store.add([_entry(execution, BEGUN, execution.started_at)])
        self.outcomes[OUTCOMES[0]] += 1

    def rests(self, execution: Execution) -> None:
        """Note whether a run asks somebody; one that never did costs no request."""
        if callbacks := [each for each in execution.operations.values() if each.type == CALLBACK]:
            asks = execution.is_running and any(each.is_open for each in callbacks)
            self.open_runs.note_asking(FunctionId(*execution.origin["function"]), execution.id, asks=asks)

    def ended(self, execution: Execution) -> None:
        """See Surroundings: the result goes where those of other calls go."""
        kind = {SUCCEEDED: ENDED_WELL, "STOPPED": CANCELLED}.get(execution.status, ANSWERED)
        error = execution.error or {}
        message = str(error.get("ErrorMessage") or ("the run timed out" if kind == ANSWERED else ""))
        entry = replace(
            _entry(execution, kind, execution.ended_at or execution.now),
            message=message,
            code=str(error.get("ErrorType", "")),
            result=json.dumps(_value(execution.result)) if execution.result else "",
            by="",
        )
        self._store.add([entry])
        self.rests(execution)
        if "parent" not in execution.origin:
            self._tell(execution, self.answer(execution))
        for revision in execution.revisions:
            self.open_runs.remove(FunctionId(*execution.origin["function"]), OpenRun(revision, execution.id))
        self.outcomes[execution.status.lower()] += 1

    def move(self, execution: Execution, revision: int, by: str) -> bool:
        """Have a run go on with another revision, unless it has more entries by now."""
        if not self.executions.move(execution.id, execution.entries, revision):
            return False
        function, now = FunctionId(*execution.origin["function"]), self._system.now()
        self.open_runs.add(function, OpenRun(revision, execution.id))
        self.open_runs.remove(function, OpenRun(execution.revisions[-1], execution.id))
        self._store.add([replace(_entry(execution, MOVED, now.timestamp()), revision=revision, by=by)])
        return True

    def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function that was deleted."""
        self.executions.stop_all((one.run for one in self.open_runs.of(function)), FUNCTION_DELETED)

    def forgotten(self, execution: Execution) -> None:
        for key in list(self._objects.keys(f"{ROOTS[1]}{folder(execution.id)}")):
            if body := self._objects.get(key):
                for listed in Entry.loads(body).index_keys:
                    self._objects.delete(listed)
            self._objects.delete(key)

    def answer(self, execution: Execution) -> FunctionAnswer:
        """Return the result of an ended run as the event that functions answer with."""
        function = FunctionId(*execution.origin["function"])
        call = self._invocation(execution, None, execution.origin["invocation_id"])
        ended_at = datetime.datetime.fromtimestamp(execution.ended_at or execution.now, datetime.UTC)
        context = self._context(execution)
        if execution.status == SUCCEEDED:
            result = {"statusCode": 200, "body": _value(execution.result)}
            return messages.event(call, function.name, 200, {**context, "result": result}, ended_at)
        error = execution.error or {}
        told = {
            "code": "RUNTIME_ERROR",
            "message": f"{error.get('ErrorType') or execution.status}: {error.get('ErrorMessage') or ''}",
            "retryable": False,
        }
        return messages.event(call, function.name, 500, {**context, "error": told}, ended_at)

    def _context(self, execution: Execution) -> dict[str, str]:
        """Return the scheduler's id of a run that it asked for."""
        data = json.loads(execution.operations[execution.id].input or "null")
        asked = isinstance(data, dict) and self._settings.delivery.scheduler_uri
        found = data.get("contextId") if asked else None
        return {"contextId": found} if isinstance(found, str) else {}

    def _tell(self, execution: Execution, answer: FunctionAnswer) -> None:
        headers = answer.headers.items()
        said = {name.removeprefix("ce-"): unquote(value) for name, value in headers if name.startswith("ce-")}
        said[OWNER] = execution.origin["function"][0]
        if execution.status == SUCCEEDED and are_events(_value(execution.result)):
            said[HOLDS_EVENTS] = "true"  # the service hears it, and hands them on
        body = encode({**said, "datacontenttype": "application/json", "data": JsonText(answer.body)})
        try:
            self._broker.send(Message(body=body, content_type=STRUCTURED))
        except EventRefused as error:  # it would be refused each time
            extra = {"kl_event": said["id"], "kl_error": str(error)}
            _LOG.error("the Broker did not accept the result of a durable run", extra=extra)

    def _beginning(self, state: FunctionState) -> dict[str, Any]:
        """Return what a run's first entry says of its function."""
        deployment = state.serving
        assert deployment is not None
        limits, name = _limits(state), state.function.name
        place = f"arn:aws:lambda:{self._settings.storage.region}:{_ACCOUNT}"
        return {
            "function": [state.function.third_party_id, state.function.parser_id],
            "function_arn": f"{place}:function:{name}:{deployment.number}",
            "revision": deployment.number,
            "durable": limits is not None,
            "seconds": (limits or Durable()).timeout_seconds,
            "retention_days": (limits or Durable()).retention_days,
        }

    def _invocation(self, execution: Execution, payload: JsonText | None, invocation: str) -> Invocation:
        origin = execution.origin
        event = origin["event"]
        meta = EventMeta(
            id=event["id"],
            source=event["source"],
            type=event["type"],
            subject=event["subject"] or None,
            correlation_id=origin["correlation_id"],
            traceparent=origin["traceparent"] or None,
        )
        return Invocation(
            meta=meta,
            function=FunctionId(*origin["function"]),
            waits=True,
            payload=payload,
            invocation_id=invocation,
            correlation_id=origin["correlation_id"],
            metadata=origin["metadata"],
        )


def _value(result: str | None) -> Any:
    """Return a result, which is JSON unless the handler serializes it in its own way."""
    try:
        return json.loads(result or "null")
    except (ValueError, RecursionError):
        return result


def _short(name: str) -> str:
    """Return the name in a function's ARN, or without its version."""
    return name.rpartition(":function:")[2].partition(":")[0]


def _limits(state: FunctionState) -> Durable | None:
    deployment = state.serving
    return deployment.configuration.durable if deployment else None


def _outcome(answered: FunctionResponse, *, durable: bool) -> Outcome:
    """Return what a function's answer means for its run."""
    if (answered.status in _LATER and "ce-type" not in answered.headers) or answered.status in (429, 503):
        return Outcome(is_unreached=True)
    try:
        response = json.loads(answered.body)
    except (ValueError, RecursionError):
        response = {}
    if not isinstance(response, dict):
        response = {"result": response}
    error = response.get("error")
    if answered.status >= 300 or error:
        error = error if isinstance(error, dict) else {"message": error}
        problem = {
            "ErrorType": str(error.get("code", "RUNTIME_ERROR")),
            "ErrorMessage": str(error.get("message") or f"the function returned {answered.status}"),
        }
        return Outcome(error=problem) if durable else Outcome({"Status": FAILED, "Error": problem})
    result = response.get("result", response)
    output = result["body"] if isinstance(result, dict) and "body" in result else result
    return Outcome(output if durable else {"Status": SUCCEEDED, "Result": json.dumps(output)})


def _failure(kind: str, message: str) -> Outcome:
    error: Json = {"ErrorType": kind, "ErrorMessage": message}
    return Outcome(error=error)


def _entry(execution: Execution, kind: str, at: float) -> Entry:
    origin = execution.origin
    return Entry(
        kind=kind,
        function=FunctionId(*origin["function"]),
        event=Cause(**origin["event"]),
        at=datetime.datetime.fromtimestamp(at, datetime.UTC),
        revision=execution.revisions[-1],
        correlation_id=origin["correlation_id"],
        by=origin["by"],
        is_durable=True,
    )
