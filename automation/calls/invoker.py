"""Invokes functions, and reports why a function did not respond."""

import asyncio
import datetime
import hashlib
import json
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final, Protocol

from automation import large_payloads
from automation.calls import messages
from automation.calls.function_events import check_event, parsing_cost
from automation.calls.messages import (
    MAX_RESPONSE_BYTES,
    FunctionResponse,
    InvocationInterrupted,
    ResponseWithheld,
)
from automation.calls.slots import InvocationSlots
from automation.errors import (
    DependencyUnavailable,
    FunctionBroken,
    FunctionNotReady,
    FunctionUnknown,
    InvalidEvent,
    InvocationInProgress,
    PlatformError,
    Saturated,
)
from automation.events.model import EventMeta, FunctionId, Invocation, Reply, ResponseEvent
from automation.functions.pod_status import ProcessExit, last_container_exit, process_exits
from automation.functions.replies import ACCEPTED, nothing_planned
from automation.functions.state import Deployment, FunctionState
from automation.outbox.cloudevents import Message
from automation.outbox.outbox import EventRejected, EventSink
from automation.periodic_tasks import Isolated
from automation.ports import ObjectStore
from automation.requesters import requester
from automation.threads import BoundedExecutor
from kn_common.state_storage.system import REAL, System

# Runs a signed invocation only once across replicas, because anyone who saw it could replay it.
#
#     runs/signed/{hash of message and event}/{attempt}    the attempt's deadline, or the reply
#
# The replica that creates an attempt's object owns the attempt. If an attempt fails or its replica exits, the
# next one follows. A sender that retries after an error or a timeout therefore gets the stored response or a
# new attempt.

FOLDER: Final = "runs/signed/"
MAX_ATTEMPTS: Final = 100

_LOG: Final = logging.getLogger(__name__)


class SignedInvocations:
    """Deduplicates signed invocations. An attempt takes less than `seconds`."""

    def __init__(
        self,
        objects: ObjectStore,
        now: Callable[[], datetime.datetime],
        *,
        seconds: float,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._objects = objects
        self._now = now
        self._seconds = seconds

    async def run_once(self, meta: EventMeta, invoke: Callable[[], Awaitable[Reply]]) -> Reply:
        """Return the reply of `invoke`, or of an earlier attempt with the same message and event.

        Raises InvocationInProgress, Saturated, DependencyUnavailable and the errors of `invoke`.
        """
        if not meta.message_id or meta.dry_run:
            return await invoke()
        attempt = await asyncio.to_thread(self._start_attempt, meta)
        if isinstance(attempt, Reply):
            return attempt
        try:
            reply = await invoke()
        except PlatformError:
            await asyncio.to_thread(self._finish_attempt, attempt, _deadline_marker(0))
            raise
        await asyncio.to_thread(
            self._finish_attempt, attempt, _encode_reply(reply) if _is_final(reply) else _deadline_marker(0)
        )
        return reply

    def _start_attempt(self, meta: EventMeta) -> str | Reply:
        """Return the key of a new attempt, or the reply of an earlier one."""
        names = json.dumps([meta.message_id, meta.source, meta.id, meta.type])
        folder, now = FOLDER + hashlib.sha256(names.encode()).hexdigest(), self._now().timestamp()
        marker = json.dumps({"until": now + self._seconds, "attempt": self._system.uuid().hex}).encode()
        for number in range(MAX_ATTEMPTS):
            key = f"{folder}/{number}"
            stored = self._claim(key, marker)
            if stored == marker:
                return key
            head, _, body = (stored or _deadline_marker(now + 1)).partition(b"\n")
            record = json.loads(head)
            if "reply" in record:
                return _decode_reply(record, body)
            if record["until"] > now:
                raise InvocationInProgress(
                    "this invocation is still in progress; resend it with the same IDs to get its response"
                )
        raise Saturated(
            f"this invocation has failed {MAX_ATTEMPTS} times; send it as a new message with new IDs"
        )

    def _claim(self, key: str, marker: bytes) -> bytes | None:
        """Create the object unless it exists, and return its content.

        If the response to a PUT is lost, the result is an error, or a conflict when the client retries. The
        marker is unique, so the content shows whether the write succeeded.
        """
        try:
            return marker if self._objects.create(key, marker) else self._objects.get(key)
        except DependencyUnavailable:
            if self._objects.get(key) != marker:
                raise
            return marker

    def _finish_attempt(self, key: str, outcome: bytes) -> None:
        """Record the outcome. If that fails, a retry starts a new attempt after this one expires."""
        try:
            self._objects.put(key, outcome, "application/octet-stream")
        except PlatformError as error:
            _LOG.warning("failed to store the response of a signed invocation", exc_info=error)


def _is_final(reply: Reply) -> bool:
    """Return whether a duplicate gets this reply. A run with an ID deduplicates its own event."""
    return reply.answer.status < messages.MIN_ERROR_STATUS if reply.answer else "run_id" not in reply.fields


def _deadline_marker(time: float) -> bytes:
    return json.dumps({"until": time}).encode()


def _encode_reply(reply: Reply) -> bytes:
    """Encode a reply as a JSON line followed by the response body, which may be megabytes."""
    response = reply.answer
    head = {"reply": [reply.status, reply.message, reply.fields]}
    response_head = {"answer": [response.status, dict(response.headers)]} if response else {}
    return json.dumps({**head, **response_head}).encode() + b"\n" + (response.body if response else b"")


def _decode_reply(record: Mapping[str, Any], body: bytes) -> Reply:
    status, message, fields = record["reply"]
    response = None
    if "answer" in record:
        response = ResponseEvent(status=record["answer"][0], headers=record["answer"][1], body=body)
    return Reply(status=status, message=message, fields=fields, answer=response, repeated=True)


# Records how function processes exited, because Kubernetes loses that when it deletes their pods.

PROCESS_EXIT_POLL_SECONDS: Final = 10.0
"""Interval at which pods are polled for process exits. Idle pods live for 30 seconds."""

Json = Mapping[str, Any]

RESTART_SECONDS: Final = 300.0
"""Maximum backoff before Kubernetes restarts a container."""
STATUS_DELAY_SECONDS: Final = 3.0
"""Time until an exit appears in a pod's status. The kubelet polls every second."""
_PAUSE_SECONDS: Final = 0.2
_RETENTION: Final = datetime.timedelta(days=1)
_MAX_EXITS_PER_FUNCTION: Final = 16
_SERVICE_LABEL: Final = "serving.knative.dev/service"


class ProcessExits:
    """Retains function process exits for a day, because the pods are deleted after a minute.

    `pods` lists the pods of one function or of all, and raises DependencyUnavailable. Thread-safe.
    """

    def __init__(self, pods: Callable[[FunctionId | None], Iterable[Json]], system: System = REAL) -> None:
        self._system = system
        self._pods = pods
        self._exits: dict[str, deque[ProcessExit]] = {}
        self._lock = system.lock()

    def run_once(self, should_stop: Callable[[], bool]) -> int:
        """Read all pods, and return the number of functions with a recorded exit."""
        self._record(self._pods(None))
        oldest = self._system.now() - _RETENTION
        with self._lock:
            self._exits = {name: exits for name, exits in self._exits.items() if exits[-1].at > oldest}
            return len(self._exits)

    def wait(
        self, function: FunctionId, since: datetime.datetime, seconds: float = STATUS_DELAY_SECONDS
    ) -> ProcessExit | None:
        """Wait until Kubernetes reports an exit after `since`, and return the latest one or None."""
        deadline = self._system.monotonic() + seconds
        while True:
            try:
                pods = list(self._pods(function))
            except DependencyUnavailable:
                pods = []
            self._record(pods)
            last_exit = last_container_exit(pods, since)
            if last_exit or self._system.monotonic() + _PAUSE_SECONDS > deadline:
                return last_exit
            self._system.sleep(_PAUSE_SECONDS)

    def last_before(self, name: str, until: datetime.datetime, revision: str = "") -> ProcessExit | None:
        """Return the last known exit up to a time. `name` is the function's Kubernetes name.

        If `revision` is set, exits of other Knative revisions are ignored.
        """
        with self._lock:
            exits = [process_exit for process_exit in self._exits.get(name, ()) if process_exit.at <= until]
        return max(
            (process_exit for process_exit in exits if revision in ("", process_exit.revision)), default=None
        )

    def count(self, name: str, since: datetime.datetime) -> int:
        """Return the number of known exits since a time. `name` is the function's Kubernetes name."""
        with self._lock:
            return sum(process_exit.at >= since for process_exit in self._exits.get(name, ()))

    def _record(self, pods: Iterable[Json]) -> None:
        with self._lock:
            for pod in pods:
                name = pod["metadata"].get("labels", {}).get(_SERVICE_LABEL, "")
                with Isolated("failed to parse a pod status", kl_pod=pod["metadata"].get("name", "")):
                    for process_exit in process_exits(pod):
                        exits = self._exits.setdefault(name, deque(maxlen=_MAX_EXITS_PER_FUNCTION))
                        if process_exit.at not in [recorded.at for recorded in exits]:
                            exits.append(process_exit)


# Invokes functions through the Broker, or directly if the sender waits for the response.

MAX_CONCURRENT_INVOCATIONS: Final = 32
"""Maximum concurrent direct invocations of one function. Each holds an idle thread."""
MAX_CONCURRENT_PUBLISHES: Final = 8
"""Maximum number of invocations that are published to the Broker concurrently."""
MAX_QUEUED_PUBLISHES: Final = 256
"""Maximum number of invocations being published or queued. Further ones are rejected."""

MARGIN_SECONDS: Final = 0.5
"""Extra wait beyond the function's time limit, so that its own timeout error can arrive."""


class FunctionClient(Protocol):
    """HTTP client for running functions."""

    def call(
        self, name: str, message: Message, seconds: float, max_bytes: int = MAX_RESPONSE_BYTES
    ) -> FunctionResponse | None:
        """Post to a function by its Kubernetes name. Return None on timeout.

        Raises ResponseWithheld and InvocationInterrupted. Raises DependencyUnavailable if the function was
        not reached.
        """

    def unreachable_reason(self, name: str, path: str) -> str:
        """Return why the gateway cannot reach a function, or an empty string. Runs no handler."""

    def probe(self, name: str, headers: Mapping[str, str]) -> int:
        """Return the status of a function's response to `GET /`.

        Raises DependencyUnavailable if there is no response, or if the response comes from a gateway.
        """

    def close(self) -> None:
        """Release connections. Later invocations fail."""


class DurableInvoker(Protocol):
    """Starts runs of durable functions."""

    def call(self, call: Invocation, state: FunctionState, seconds: float) -> Reply:
        """Start a run and wait up to `seconds` for it to finish. Raises PlatformError."""


class Invoker:
    """Invokes functions. Use it from one event loop only.

    `find_state` reads a function's state and raises PlatformError. `require_trigger` raises PlatformError
    while the Broker would lose the function's events. `checks_responses` applies `check_event` to responses.
    Those of a stage are always checked.
    """

    def __init__(
        self,
        find_state: Callable[[FunctionId], FunctionState],
        broker: EventSink,
        functions: FunctionClient,
        process_exits: ProcessExits,
        now: Callable[[], datetime.datetime],
        *,
        seconds: float,
        durable: DurableInvoker | None = None,
        require_trigger: Callable[[FunctionId], None] = lambda function: None,
        checks_responses: bool = False,
        system: System = REAL,
    ) -> None:
        self._checks_responses = checks_responses
        self._find_state = find_state
        self._broker = broker
        self._functions = functions
        self._process_exits = process_exits
        self._now = now
        self._durable = durable
        self._require_trigger = require_trigger
        self._seconds = seconds
        """Maximum time that a sender waits for a response."""
        self._slots = InvocationSlots(MAX_CONCURRENT_INVOCATIONS, system)
        self._nested_slots = InvocationSlots(MAX_CONCURRENT_INVOCATIONS, system)
        """Slots for nested invocations, whose callers already hold regular slots."""
        self._publishers = BoundedExecutor(
            MAX_CONCURRENT_PUBLISHES, MAX_QUEUED_PUBLISHES, "invocations are being published", system
        )

    async def invoke(self, invocation: Invocation) -> Reply:
        """Return the function's response, or return once the Broker has accepted the invocation.

        Raises PlatformError.
        """
        if not invocation.waits:
            return await self._publishers.run(
                lambda: self._dispatch(invocation), requester(invocation.function.owner)
            )
        slots = self._nested_slots if invocation.meta.is_nested else self._slots
        return await slots.run(lambda: self._dispatch(invocation), invocation.function)

    async def start_durable_run(self, invocation: Invocation) -> Reply:
        """Start a durable run for an event that names the function. Raises PlatformError."""
        return await self._publishers.run(
            lambda: self._start_durable_run(invocation), requester(invocation.function.owner)
        )

    def close(self) -> None:
        """Stop accepting invocations."""
        self._slots.close()
        self._nested_slots.close()
        self._publishers.close()
        self._functions.close()
        self._broker.close()

    def _start_durable_run(self, invocation: Invocation) -> Reply:
        state = self._find_state(invocation.function)
        require_deployment(state)
        if not (self._durable and state.is_durable):  # if forwarded, the event could loop back here
            raise FunctionNotReady(
                f"{invocation.function} is no longer durable, and its Trigger has not been updated yet"
            )
        return self._durable.call(invocation, state, 0)

    def _dispatch(self, invocation: Invocation) -> Reply:
        state = self._find_state(invocation.function)
        require_deployment(state)
        if state.function.is_renamed:
            invocation = replace(invocation, function=state.function)
        if invocation.waits and state.rollout and state.rollout.has_failed:
            summary = f"{invocation.function} is not healthy"
            raise FunctionBroken(f"{summary}: {state.rollout.failure}", public=summary)
        if invocation.meta.dry_run:
            return nothing_planned(
                f"{invocation.meta.type} would invoke {invocation.function} without changing it"
            )
        if self._durable and state.is_durable:
            return self._durable.call(invocation, state, self._seconds if invocation.waits else 0)
        return (
            self._invoke_directly(invocation, state)
            if invocation.waits
            else self._publish(invocation, state.function.name)
        )

    def _publish(self, invocation: Invocation, name: str) -> Reply:
        self._require_trigger(invocation.function)
        has_sender = not invocation.meta.is_from_broker
        try:
            self._broker.send(replace(messages.start_event(invocation), has_sender=has_sender))
        except EventRejected as error:
            raise InvalidEvent(f"the Broker rejected the invocation: {error}") from error
        return Reply(
            status=ACCEPTED,
            message=f"invocation of {invocation.function} queued",
            fields={"service_name": name, "invocation_id": invocation.invocation_id},
        )

    def _invoke_directly(self, invocation: Invocation, state: FunctionState) -> Reply:
        name, now = state.function.name, self._now()
        latest = now + datetime.timedelta(seconds=self._seconds - MARGIN_SECONDS)
        deadline = min(invocation.deadline or latest, latest)
        seconds = max(0.0, (deadline - now).total_seconds())
        response = None
        try:
            if seconds:
                request = messages.direct_request(invocation, deadline)
                response = self._functions.call(name, request, seconds + MARGIN_SECONDS)
            is_checked = self._checks_responses or invocation.function.stage
            if response and is_checked and "ce-type" in response.headers:
                response = _check_response(invocation.function, response)
        except ResponseWithheld as error:
            return _to_reply(invocation, messages.withheld_error(invocation, name, str(error), self._now()))
        except InvocationInterrupted as error:
            process_exit = self._process_exits.wait(invocation.function, now)
            reason = (
                f"the function exited during this invocation: {process_exit.why}"
                if process_exit
                else str(error)
            )
            return _to_reply(invocation, messages.interrupted_error(invocation, name, reason, self._now()))
        if response and messages.has_no_revision(response, state):
            raise FunctionNotReady(f"{invocation.function} is not ready yet: no revision is serving traffic")
        if response is None:
            since = now - datetime.timedelta(seconds=RESTART_SECONDS)
            process_exit = self._process_exits.wait(invocation.function, since, 0)
            reason = (
                f"; it exited and has not restarted yet: {process_exit.why}"
                if process_exit and not process_exit.has_restarted
                else ""
            )
            return _to_reply(
                invocation, messages.timeout_error(invocation, name, seconds, self._now(), reason)
            )
        response_fields = (response.status, response.headers, response.body)
        # Only a response that is not yet a CloudEvent has to be parsed.
        length = 0 if "ce-type" in response.headers else len(response.body)
        return _to_reply(
            invocation,
            large_payloads.run_blocking(
                length, messages.response_as_event, invocation, name, *response_fields, self._now()
            ),
        )


def _check_response(function: FunctionId, response: FunctionResponse) -> FunctionResponse:
    """Return a response whose event may be routed, or returned to a Trigger. Raises ResponseWithheld."""
    headers, body = response.headers, response.body
    try:
        event = large_payloads.run_blocking(
            parsing_cost(headers, body), check_event, function, headers, body, is_response=True
        )
    except InvalidEvent as error:
        raise ResponseWithheld(f"the function's response was rejected: {error.message}") from error
    retry_after = {"retry-after": headers["retry-after"]} if "retry-after" in headers else {}
    return FunctionResponse(status=response.status, headers=event.headers | retry_after, body=event.body)


def require_known(state: FunctionState) -> None:
    """Raise FunctionUnknown if there is no such function."""
    if state.is_gone:
        raise FunctionUnknown(f"there is no function {state.function}; GET /functions lists all functions")


def require_deployment(state: FunctionState) -> Deployment:
    """Return a function's deployment. Raises FunctionUnknown or FunctionNotReady if it has none."""
    require_known(state)
    if state.deployment is None:
        raise FunctionNotReady(f"{state.function} is {state.phase}: it has no deployed revision yet")
    return state.deployment


def _to_reply(invocation: Invocation, response: ResponseEvent) -> Reply:
    return Reply(
        status="answered", message=f"{invocation.function} returned {response.status}", answer=response
    )
