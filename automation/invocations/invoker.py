"""Invokes functions through the Broker, or directly if the sender waits for the response."""

import datetime
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final, Protocol

from automation.concurrency import large_payloads
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor, FairSemaphore
from automation.errors import (
    DependencyUnavailable,
    FunctionBroken,
    FunctionNotReady,
    FunctionUnknown,
    InvalidEvent,
    Saturated,
    Suspended,
)
from automation.events.model import FunctionId, Invocation, Reply, ResponseEvent
from automation.functions.replies import ACCEPTED, nothing_planned
from automation.functions.shortages import Shortage
from automation.functions.state import Deployment, FunctionState
from automation.invocations import messages, responses
from automation.invocations.function_events import check_event, parsing_cost
from automation.invocations.gateway_errors import is_activator_timeout
from automation.invocations.process_exits import RESTART_SECONDS, ProcessExits
from automation.invocations.responses import (
    MAX_RESPONSE_BYTES,
    FunctionResponse,
    InvocationInterrupted,
    ResponseWithheld,
)
from automation.invocations.slots import InvocationSlots
from automation.invocations.web_requests import WebRequest
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import EventRejected, EventSink
from automation.settings import UNORDERED_TRIGGERS
from components.naming.event_paths import ORDERED_HEADER
from kn_common.system import REAL, System

MAX_CONCURRENT_INVOCATIONS: Final = 32
"""Maximum concurrent direct invocations of one function. Each holds an idle thread."""
MAX_CONCURRENT_PUBLISHES: Final = 8
"""Maximum number of invocations that are published to the Broker concurrently."""
MAX_QUEUED_PUBLISHES: Final = 256
"""Maximum number of invocations being published or queued. Further ones are rejected."""
MAX_PAYLOAD_BYTES: Final = 64 * 2**20
"""One tenant's share of the payloads in progress. Each is in memory about three times."""
_SMALL_PAYLOAD_BYTES: Final = 64 * 1024
"""The limits on the number of invocations suffice for these."""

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

    def request(self, name: str, request: WebRequest, seconds: float) -> FunctionResponse | None:
        """Like `call`, but send any HTTP request, and return any response. Redirects are not followed."""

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
        find_shortage: Callable[[FunctionId], Shortage | None] = lambda function: None,
        is_ordered: Callable[[FunctionState], bool] = lambda state: False,
        keeps_order: bool = True,
        checks_responses: bool = False,
        system: System = REAL,
    ) -> None:
        self._checks_responses = checks_responses
        self._is_ordered = is_ordered
        self._keeps_order = keeps_order
        self._find_state = find_state
        self._broker = broker
        self._functions = functions
        self._process_exits = process_exits
        self._now = now
        self._durable = durable
        self._find_shortage = find_shortage
        self._require_trigger = require_trigger
        self._seconds = seconds
        """Maximum time that a sender waits for a response."""
        self._slots = InvocationSlots(MAX_CONCURRENT_INVOCATIONS, system)
        self._nested_slots = InvocationSlots(MAX_CONCURRENT_INVOCATIONS, system)
        """Slots for nested invocations, whose callers already hold regular slots."""
        self._payload_bytes = FairSemaphore[None](MAX_PAYLOAD_BYTES, system)
        self._publishers = BoundedExecutor(
            MAX_CONCURRENT_PUBLISHES, MAX_QUEUED_PUBLISHES, "invocations are being published", system
        )

    async def invoke(self, invocation: Invocation) -> Reply:
        """Return the function's response, or return once the Broker has accepted the invocation.

        Raises PlatformError.
        """
        tenant, size_bytes = requester(invocation.function.owner), len(invocation.payload or b"")
        if not self._payload_bytes.acquire(tenant, size_bytes, force=size_bytes <= _SMALL_PAYLOAD_BYTES):
            raise Saturated("too many invocations with large payloads are in progress; retry later")
        try:
            if not invocation.waits:
                return await self._publishers.run(lambda: self._dispatch(invocation), tenant)
            slots = self._nested_slots if invocation.meta.is_nested else self._slots
            return await slots.run(lambda: self._dispatch(invocation), invocation.function)
        finally:
            self._payload_bytes.release(tenant, size_bytes)

    async def send_request(self, function: FunctionId, request: WebRequest) -> FunctionResponse:
        """Send an HTTP request to a function's internal address. Raises PlatformError."""
        return await self._slots.run(lambda: self._send_request(function, request), function)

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

    def _send_request(self, function: FunctionId, request: WebRequest) -> FunctionResponse:
        state = self._find_state(function)
        require_running(state)
        if state.is_durable:
            raise InvalidEvent(f"{function} is durable, and serves no HTTP requests; invoke it with an event")
        try:
            response = self._functions.request(state.function.name, request, self._seconds)
        except (ResponseWithheld, InvocationInterrupted) as error:
            raise FunctionBroken(str(error)) from error
        if response is None:
            self._require_capacity(function)
            raise FunctionBroken(f"{function} did not respond within {self._seconds:g} seconds")
        return response

    def _require_capacity(self, function: FunctionId) -> None:
        if shortage := self._find_shortage(function):
            summary = f"{function} is waiting for capacity"
            raise DependencyUnavailable(f"{summary}: {shortage.cause}", public=summary)

    def _start_durable_run(self, invocation: Invocation) -> Reply:
        state = self._find_state(invocation.function)
        require_deployment(state)
        if state.shutdown:
            raise Suspended(f"{invocation.function} is being resumed", str(invocation.function))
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
            self._invoke_directly(invocation, state) if invocation.waits else self._publish(invocation, state)
        )

    def _publish(self, invocation: Invocation, state: FunctionState) -> Reply:
        self._require_trigger(invocation.function)
        name, message = state.function.name, messages.compact_start_event(invocation)
        if self._is_ordered(state):
            if not self._keeps_order:
                raise InvalidEvent(f"{invocation.function} is ordered, but {UNORDERED_TRIGGERS}")
            message = replace(message, headers={**message.headers, ORDERED_HEADER: name})
        try:
            self._broker.send(replace(message, has_sender=not invocation.meta.is_from_broker))
        except EventRejected as error:
            raise InvalidEvent(f"the Broker rejected the invocation: {error}") from error
        return Reply(
            status=ACCEPTED,
            message=f"invocation of {invocation.function} queued",
            fields={"service_name": name, "invocation_id": invocation.invocation_id},
        )

    def _invoke_directly(self, invocation: Invocation, state: FunctionState) -> Reply:
        require_running(state)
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
            return _to_reply(invocation, responses.withheld_error(invocation, name, str(error), self._now()))
        except InvocationInterrupted as error:
            process_exit = self._process_exits.wait(invocation.function, now)
            reason = process_exit.interruption if process_exit else str(error)
            return _to_reply(invocation, responses.interrupted_error(invocation, name, reason, self._now()))
        if response and responses.has_no_revision(response, state):
            self._require_capacity(invocation.function)
            raise FunctionNotReady(f"{invocation.function} is not ready yet: no revision is serving traffic")
        if seconds and (response is None or is_activator_timeout(response.status, response.body)):
            self._require_capacity(invocation.function)
        if response is None:
            since = now - datetime.timedelta(seconds=RESTART_SECONDS)
            process_exit = self._process_exits.wait(invocation.function, since, 0)
            reason = (
                f"; it exited and has not restarted yet: {process_exit.why}"
                if process_exit and not process_exit.has_restarted
                else ""
            )
            return _to_reply(
                invocation, responses.timeout_error(invocation, name, seconds, self._now(), reason)
            )
        response_fields = (response.status, response.headers, response.body)
        # Only a response that is not yet a CloudEvent has to be parsed.
        length = 0 if "ce-type" in response.headers else len(response.body)
        return _to_reply(
            invocation,
            large_payloads.run_blocking(
                length, responses.response_as_event, invocation, name, *response_fields, self._now()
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
        raise FunctionUnknown.for_unknown_function(state.function)


def require_deployment(state: FunctionState) -> Deployment:
    """Return a function's deployment. Raises FunctionUnknown or FunctionNotReady if it has none."""
    require_known(state)
    if state.deployment is None:
        raise FunctionNotReady(f"{state.function} is {state.phase}: it has no deployed revision yet")
    return state.deployment


def require_running(state: FunctionState) -> Deployment:
    """Like `require_deployment`, but also fail until a function that was stopped serves again."""
    if state.shutdown:
        raise FunctionNotReady(f"{state.function} has not started since its tenant was suspended")
    return require_deployment(state)


def _to_reply(invocation: Invocation, response: ResponseEvent) -> Reply:
    return Reply(
        status="answered", message=f"{invocation.function} returned {response.status}", answer=response
    )
