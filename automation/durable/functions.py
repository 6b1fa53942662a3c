"""Connects durable runs to functions: starts runs, invokes handlers and publishes results."""

import datetime
import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import unquote

from automation.durable import origins
from automation.durable.environment import RETURNED_RESPONSE_HEADER, InvocationOutcome
from automation.durable.journal import Journal
from automation.durable.open_runs import OpenRun, OpenRuns
from automation.durable.operations import (
    CALLBACK,
    MAX_RESPONSE_BYTES,
    SUCCEEDED,
    RequestRejected,
)
from automation.durable.orchestrator import Orchestrator
from automation.durable.run_state import FUNCTION_DELETED, Execution
from automation.durable.run_steps import find_failed_step, find_step_id
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.configuration import Durable
from automation.events.event_rules import are_events
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.http_binding import HOLDS_EVENTS, STRUCTURED
from automation.events.json_text import JsonText, encode
from automation.events.model import EventMeta, FunctionId, Invocation, Reply, ResponseEvent, Sender
from automation.events.outbox_events import derive_event_id
from automation.events.outcome_events import add_revision
from automation.events.types import TYPE_PREFIX
from automation.functions import revisions
from automation.functions.replies import ACCEPTED
from automation.functions.shortages import Shortage
from automation.functions.state import Deployment, FunctionState
from automation.invocations import messages, responses
from automation.invocations.invoker import MARGIN_SECONDS, FunctionClient, require_deployment
from automation.invocations.responses import InvocationInterrupted, ResponseWithheld
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import EventRejected, EventSink
from automation.ports import ObjectStore
from automation.quotas.tenant_records import TenantRecords
from automation.runs.record import (
    CANCELLED,
    FAILURE_RESPONSE,
    MOVED,
    RESENT,
    ROOTS,
    STARTED,
    Entry,
    TriggeringEvent,
    entries_prefix,
    rerun_source,
    run_id,
)
from automation.runs.record import SUCCEEDED as ENDED_WELL
from automation.runs.run_texts import RUN_AGAIN
from automation.runs.store import RunStore
from automation.settings import AutomationSettings
from components.manifests.function import revision_tag
from kn_common.system import REAL, System

OUTCOMES: Final = ("begun", "succeeded", "failed", "timed_out", "stopped")
AWS: Final = "aws"
"""Source of the runs that AWS clients start."""
_COPIED_ON_RETRY: Final = ("input", "correlation_id", "traceparent", "metadata")
_INVOKE: Final = f"{TYPE_PREFIX}invoke.async"
_CHILD_RESULT: Final = f"{TYPE_PREFIX}durable.returned"
"""The type of a response that only holds events. No callback reports it."""

_LOG: Final = logging.getLogger(__name__)


class DurableFunctions:
    """Implements DurableInvoker, RunStarter and RunEnvironment. Thread-safe.

    Methods raise PlatformError and RequestRejected.
    """

    def __init__(
        self,
        find_state: Callable[[FunctionId], FunctionState],
        find_by_name: Callable[[str], FunctionId | None],
        functions: FunctionClient,
        store: RunStore,
        broker: EventSink,
        settings: AutomationSettings,
        journals: ObjectStore,
        system: System = REAL,
        tenants: TenantRecords | None = None,
        find_shortage: Callable[[FunctionId], Shortage | None] = lambda function: None,
    ) -> None:
        self._find_shortage = find_shortage
        self._tenants = tenants
        self._system = system
        self._find_state = find_state
        self._find_by_name = find_by_name
        self._functions = functions
        self._store = store
        self._broker = broker
        self._settings = settings
        self._objects = journals
        self.open_runs = OpenRuns(journals, system)
        self.outcomes = dict.fromkeys(OUTCOMES, 0)
        """Number of runs that this process handled, by outcome."""
        self.journal = Journal(journals, system)
        self.executions = Orchestrator(self.journal, self, system, self._is_paused)

    def _is_paused(self, execution: Execution) -> bool:
        return bool(self._tenants and self._tenants.is_suspended(FunctionId(*execution.origin["function"])))

    def _find_runnable(self, function: FunctionId) -> FunctionState:
        if self._tenants:
            self._tenants.require_active(function.owner, function)
        require_deployment(state := self._find_state(function))
        return state

    def start_run(self, invocation: Invocation, state: FunctionState) -> Execution:
        """Start the run for an invocation, once per event."""
        if invocation.is_bytes:
            raise InvalidEvent(origins.BINARY_INPUT_ERROR)
        meta, run = invocation.meta, run_id(invocation.function, invocation.meta.source, invocation.meta.id)
        metadata = {
            name: value for name, value in invocation.metadata.items() if name not in ("deadlineAt", "event")
        }
        # The runtime wrappers forward events with their original attributes.
        event = {"type": meta.type, "subject": meta.subject or "", **invocation.metadata.get("event", {})}
        event |= {"id": meta.id, "source": meta.source}
        origin = {
            "name": run,
            "event": event,
            "input": (invocation.payload or b"{}").decode(),
            "correlation_id": invocation.correlation_id,
            "invocation_id": invocation.invocation_id,
            "traceparent": meta.traceparent or "",
            "metadata": metadata,
            "by": meta.sender.name if meta.sender else "",
        }
        if invocation.chain:
            origin["chain"] = dict(invocation.chain)
        self.open_runs.require_capacity(invocation.function)
        execution = self.executions.start(run, {**self._function_origin(state), **origin})
        if execution.error == FUNCTION_DELETED:  # that run belonged to an earlier function with this name
            meta = replace(meta, source=rerun_source(meta.source, run))
            return self.start_run(replace(invocation, meta=meta), state)
        return execution

    def call(self, call: Invocation, state: FunctionState, seconds: float) -> Reply:
        try:
            run, name = self.start_run(call, state), state.function.name
        except RequestRejected as error:  # A retry would fail in the same way.
            raise InvalidEvent(f"{error}; send the same data again, or use another event ID") from error
        if seconds:
            run = self.executions.wait(run.id, seconds)
        if seconds and not run.is_running:
            response = self.result_event(run)
            message = f"{call.function} returned {response.status}"
            return Reply(status="answered", message=message, answer=response)
        return Reply(
            status=ACCEPTED,
            message=f"{call.function} continues as run {run.id}",
            fields={"service_name": name, "invocation_id": call.invocation_id, "run_id": run.id},
        )

    def retry_run(self, run: str, step: str | None, by: str, *, again: bool = False) -> Execution:
        """Start a run with an earlier run's input and the current code. See RunStarter.

        A run has one retry, whose ID follows from its own. A further retry is that of the last one.
        """
        last = previous = self.executions.find(run)
        if previous.is_running:
            raise RequestRejected("the run has not finished: cancel it first", status=409)
        if step is None and "parent" in previous.origin:
            raise RequestRejected("another durable run has invoked it; retry that run", status=409)
        start_at = find_failed_step(previous) if step is None else step and find_step_id(previous, step)
        reused_steps = [] if step == "" else previous.before(start_at)
        function = FunctionId(*previous.origin["function"])
        while True:
            event = {**last.origin["event"], "source": rerun_source(last.origin["event"]["source"], last.id)}
            name = run_id(function, event["source"], event["id"])
            try:
                last = self.executions.find(name)
            except RequestRejected:
                break
        if last.id != run and step is None:  # That retry may have failed already, but after further steps.
            raise RequestRejected(f"this run was retried as {last.id}", status=409)
        if last.id != run and (last.is_running or last.status == SUCCEEDED) and not again:
            state = "is running" if last.is_running else "has succeeded"
            raise RequestRejected(
                f"this run was retried as {last.id}, which {state}; {RUN_AGAIN}", status=409
            )
        copied = {key: previous.origin[key] for key in _COPIED_ON_RETRY}
        origin = {"name": name, "event": event, "invocation_id": name, "by": by, "kept": reused_steps}
        origin |= {"retried_event": last.origin["event"], "claim": self._system.uuid().hex}
        runnable = self._find_runnable(function)
        retry = self.executions.start(name, {**self._function_origin(runnable), **copied, **origin})
        if retry.origin.get("claim") != origin["claim"]:
            raise RequestRejected(f"this run is already being retried as {name}", status=409)
        return retry

    def start(self, name: str, payload: str, run_name: str, sender: Sender, tenant: str = "") -> Execution:
        """Start a run like AWS's Invoke. A named run is started only once."""
        function = self._find_by_name(origins.strip_arn(name))
        if function is None or not function.matches(tenant):
            raise RequestRejected(f"Function not found: {name}", "ResourceNotFoundException", 404)
        state = self._find_runnable(function)
        if _limits(state) is None:
            raise RequestRejected(f"{function} is not durable: add `durable: {{}}` to its spec")
        try:
            text = json.dumps(json.loads(payload))
        except ValueError as error:
            raise RequestRejected(
                f"The payload is not valid JSON: {error}", "InvalidRequestContentException"
            ) from error
        now = self._system.now()
        event_id = run_name or derive_event_id(str(function), AWS, now.isoformat(), payload)
        meta = EventMeta(
            id=event_id, source=AWS, type=_INVOKE, time=now, correlation_id=event_id, sender=sender
        )
        invocation = Invocation(
            meta=meta,
            function=function,
            waits=False,
            payload=JsonText(text.encode()),
            invocation_id=event_id,
            correlation_id=event_id,
        )
        return self.start_run(invocation, state)

    def child_run_origin(self, execution: Execution, name: str, operation: str) -> Mapping[str, Any] | None:
        """See RunEnvironment. A run may invoke its own tenant's functions, by ID or Kubernetes name."""
        tenant, short_name = execution.origin["function"][0], origins.strip_arn(name)
        state = self._find_state(FunctionId(tenant, short_name))
        if (
            state.deployment is None
            and (other := self._find_by_name(short_name))
            and other.third_party_id == tenant
        ):
            state = self._find_state(other)
        if state.deployment is None:
            return None
        inherited_keys = ("correlation_id", "traceparent", "metadata", "by", "chain")
        inherited = {key: execution.origin[key] for key in inherited_keys if key in execution.origin}
        event = {"id": operation, "source": execution.arn, "type": _INVOKE, "subject": ""}
        run = run_id(state.function, event["source"], event["id"])
        return {
            **self._function_origin(state),
            **inherited,
            "event": event,
            "invocation_id": run,
            "name": run,
        }

    def invoke(self, execution: Execution, payload: str, invocation: str) -> InvocationOutcome:
        function = FunctionId(*execution.origin["function"])
        state = self._find_state(function)
        # A run stays on the revision that it started with, as long as that revision is retained.
        deployment = state.find_deployment(execution.revisions[-1]) or state.deployment
        if state.deployment is None or deployment is None:
            return InvocationOutcome.failure("ResourceNotFoundException", f"{function} was deleted")
        if state.shutdown:
            return InvocationOutcome(is_unreached=True, obstacle="the function is being resumed")
        deployment = revisions.follow_restarts(state, deployment)
        if execution.last_obstacle or execution.failures:  # Its image may have been lost and rebuilt.
            deployment = revisions.find_substitute(state, deployment)
        call = self._invocation(execution, JsonText(payload.encode(errors="backslashreplace")), invocation)
        return self.invoke_revision(deployment, call, durable=execution.is_durable)

    def invoke_revision(
        self, deployment: Deployment, call: Invocation, *, durable: bool = True, within: float = float("inf")
    ) -> InvocationOutcome:
        """Invoke a deployment's revision, and wait for the response until its timeout."""
        seconds = min(self._timeout(deployment), within)
        name = call.function.name
        if deployment.is_tagged:
            name = f"{revision_tag(deployment.number)}-{name}"
        message = messages.start_event(call, subject=call.meta.subject)
        try:
            response = self._functions.call(name, message, seconds + MARGIN_SECONDS, MAX_RESPONSE_BYTES)
        except DependencyUnavailable as error:
            obstacle = error.message.removeprefix(f"{name} could not be reached: ")
            return InvocationOutcome(is_unreached=True, obstacle=obstacle)
        except (ResponseWithheld, InvocationInterrupted) as error:
            return InvocationOutcome.failure("Runtime.ExitError", str(error))
        if response is None and (shortage := self._find_shortage(call.function)):
            return InvocationOutcome(is_unreached=True, obstacle=shortage.message)
        if response is None:
            return InvocationOutcome.failure(
                "Sandbox.Timedout", f"the function did not respond within {seconds:.0f} s"
            )
        is_event = "ce-type" in response.headers
        return InvocationOutcome.of_response(
            response.status,
            response.body,
            is_event=is_event,
            durable=durable,
            has_own_status=RETURNED_RESPONSE_HEADER in response.headers,
        )

    def invocation_timeout(self, execution: Execution) -> float:
        state = self._find_state(FunctionId(*execution.origin["function"]))
        deployment = state.find_deployment(execution.revisions[-1]) or state.deployment
        return self._timeout(deployment) if deployment else 0.0

    def _timeout(self, deployment: Deployment) -> float:
        return deployment.configuration.timeout_seconds or self._settings.function_timeout_seconds

    def on_started(self, execution: Execution) -> None:
        open_run = OpenRun(execution.revisions[-1], execution.id)
        self.open_runs.add(FunctionId(*execution.origin["function"]), open_run)
        entries = [started := _entry(execution, STARTED, execution.started_at)]
        if event := execution.origin.get("retried_event"):
            retry = replace(started, kind=RESENT, event=TriggeringEvent(**event), is_durable=False)
            entries = [replace(started, retry_of=retry.run_id), replace(retry, retried_as=execution.id)]
        self._store.add(entries)
        self.outcomes[OUTCOMES[0]] += 1

    def on_suspended(self, execution: Execution) -> None:
        """Record whether a run needs a user. A run without callbacks and obstacles costs no request."""
        callbacks = [operation for operation in execution.operations.values() if operation.type == CALLBACK]
        if callbacks or execution.last_obstacle:
            has_open_callback = any(operation.is_open for operation in callbacks)
            is_awaiting = execution.is_running and (has_open_callback or execution.is_blocked)
            self.open_runs.set_awaiting_callback(
                FunctionId(*execution.origin["function"]), execution.id, asks=is_awaiting
            )

    def on_ended(self, execution: Execution) -> None:
        """See RunEnvironment. The result is recorded and published as for any other invocation."""
        kind = {SUCCEEDED: ENDED_WELL, "STOPPED": CANCELLED}.get(execution.status, FAILURE_RESPONSE)
        error = execution.error or {}
        message = str(error.get("ErrorMessage") or ("the run timed out" if kind == FAILURE_RESPONSE else ""))
        entry = replace(
            _entry(execution, kind, execution.ended_at or execution.now),
            message=message,
            code=str(error.get("ErrorType", "")),
            result=json.dumps(_parse_result(execution.result)) if execution.result else "",
            by="",
        )
        self._store.add([entry])
        self.on_suspended(execution)
        self._publish_result(execution)
        for revision in execution.revisions:
            self.open_runs.remove(FunctionId(*execution.origin["function"]), OpenRun(revision, execution.id))
        self.outcomes[execution.status.lower()] += 1

    def move(self, execution: Execution, revision: int, by: str) -> bool:
        """Move a run to another revision, unless it has gained entries since it was read."""
        if not self.executions.move(execution.id, execution.entries, revision):
            return False
        function, now = FunctionId(*execution.origin["function"]), self._system.now()
        self.open_runs.add(function, OpenRun(revision, execution.id))
        self.open_runs.remove(function, OpenRun(execution.revisions[-1], execution.id))
        self._store.add([replace(_entry(execution, MOVED, now.timestamp()), revision=revision, by=by)])
        return True

    def stop_all(self, function: FunctionId) -> None:
        """Stop the runs of a function that was deleted."""
        self.executions.stop_all(
            (open_run.run for open_run in self.open_runs.list_for(function)), FUNCTION_DELETED
        )

    def on_expired(self, execution: Execution) -> None:
        for key in list(self._objects.keys(f"{ROOTS[1]}{entries_prefix(execution.id)}")):
            if body := self._objects.get(key):
                for index_key in Entry.loads(body).index_keys:
                    self._objects.delete(index_key)
            self._objects.delete(key)

    def result_event(self, execution: Execution) -> ResponseEvent:
        """Return a finished run's result as a function response event."""
        return add_revision(self._build_response(execution), execution.revisions[-1])

    def _build_response(self, execution: Execution) -> ResponseEvent:
        invocation = self._invocation(execution, None, execution.origin["invocation_id"])
        function = invocation.function
        ended_at = datetime.datetime.fromtimestamp(execution.ended_at or execution.now, datetime.UTC)
        context = self._scheduler_context(execution)
        if execution.status == SUCCEEDED:
            result = {"statusCode": 200, "body": _parse_result(execution.result)}
            return responses.response_event(
                invocation, function.name, 200, {**context, "result": result}, ended_at
            )
        error = execution.error or {}
        error_fields = {
            "code": "TIMEOUT_ERROR" if execution.status == "TIMED_OUT" else "RUNTIME_ERROR",
            "message": f"{error.get('ErrorType') or execution.status}: {error.get('ErrorMessage') or ''}",
            "retryable": False,
        }
        return responses.response_event(
            invocation, function.name, 500, {**context, "error": error_fields}, ended_at
        )

    def _scheduler_context(self, execution: Execution) -> dict[str, str]:
        """Return the scheduler's ID for a run that it requested."""
        data = json.loads(execution.operations[execution.id].input or "null")
        is_scheduled = isinstance(data, dict) and self._settings.delivery.scheduler_uri
        context_id = data.get("contextId") if is_scheduled else None
        return {"contextId": context_id} if isinstance(context_id, str) else {}

    def _publish_result(self, execution: Execution) -> None:
        """Publish a run's outcome, and the events that it has returned. A child run has no outcome."""
        has_events = execution.status == SUCCEEDED and are_events(_parse_result(execution.result))
        is_child = "parent" in execution.origin
        if is_child and not has_events:
            return
        response = self.result_event(execution)
        headers = response.headers.items()
        attributes = {
            name.removeprefix("ce-"): unquote(value) for name, value in headers if name.startswith("ce-")
        }
        attributes[TENANT_ATTRIBUTE] = execution.origin["function"][0]
        if is_child:
            attributes["type"] = _CHILD_RESULT
        if has_events:
            attributes[HOLDS_EVENTS] = "true"  # the control plane receives this and publishes the events
        body = encode({**attributes, "datacontenttype": "application/json", "data": JsonText(response.body)})
        try:
            self._broker.send(Message(body=body, content_type=STRUCTURED))
        except EventRejected as error:  # a retry would be rejected too
            extra = {"kl_event": attributes["id"], "kl_error": str(error)}
            _LOG.error("the Broker did not accept the result of a durable run", extra=extra)

    def _function_origin(self, state: FunctionState) -> dict[str, Any]:
        """Return the fields about the function in a run's first entry."""
        deployment = state.serving
        assert deployment is not None
        function, region = state.function, self._settings.storage.region
        return origins.describe_function(function, function.name, deployment.number, _limits(state), region)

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
            function=FunctionId(*origin["function"]).with_name(origins.strip_arn(origin["function_arn"])),
            waits=True,
            payload=payload,
            invocation_id=invocation,
            correlation_id=origin["correlation_id"],
            metadata=origin["metadata"],
            chain=origin.get("chain", {}),
        )


def _parse_result(result: str | None) -> Any:
    """Parse a result as JSON. A result in the handler's own format is returned unchanged."""
    try:
        return json.loads(result or "null")
    except (ValueError, RecursionError):
        return result


def _limits(state: FunctionState) -> Durable | None:
    deployment = state.serving
    return deployment.configuration.durable if deployment else None


def _entry(execution: Execution, kind: str, at: float) -> Entry:
    origin = execution.origin
    return Entry(
        kind=kind,
        function=FunctionId(*origin["function"]),
        event=TriggeringEvent(**origin["event"]),
        at=datetime.datetime.fromtimestamp(at, datetime.UTC),
        revision=execution.revisions[-1],
        correlation_id=origin["correlation_id"],
        trace_id=origin["traceparent"][3:35],
        by=origin["by"],
        is_durable=True,
    )
