"""The endpoint through which a function's Trigger delivers events if the platform must see the responses.

A Trigger's dispatcher publishes any event that its subscriber returns. The subscriber is therefore the
control plane, which forwards the event to the function and checks the response. It relays the function's
status, so that the dispatcher retries and dead-letters events as if it had called the function itself.

That is needed for isolated tenants and stages, for a function with a single attempt, and for the outcome
callbacks of an image without the runtime wrapper.
"""

import datetime
from functools import partial
from typing import Final
from weakref import WeakValueDictionary

from starlette.requests import Request
from starlette.responses import Response

from automation.concurrency.requesters import act_as, requester
from automation.consumer.function_responses import (
    add_outcome,
    await_restart,
    check_response,
    forbid_retries,
    reject_oversized,
)
from automation.consumer.http_client import HttpClient, HttpResponse
from automation.consumer.stored_deliveries import EXPIRED
from automation.dead_letters.causes import status_with_cause
from automation.errors import InvalidEvent
from automation.events import stored_data
from automation.events.http_binding import PREFIX, TRACE
from automation.events.model import FunctionId
from automation.events.outcome_events import mark_discarded
from automation.events.size_limits import MAX_MESSAGE_BYTES
from automation.events.trace_context import CORRELATION_HEADER
from automation.functions.waiting_outcomes import NO_ROOM
from automation.invocations.function_events import is_event
from automation.invocations.function_lookups import FunctionLookups
from automation.invocations.gateway_errors import is_activator_timeout
from automation.invocations.routing_decisions import describe_missed
from automation.invocations.stored_events import StoredEvents
from automation.settings import AutomationSettings
from components.manifests.function import TIMEOUT_MARGIN
from components.manifests.function_defaults import MAX_TIMEOUT_SECONDS
from components.naming.event_paths import FUNCTION_DELIVERY_PATH, SINGLE_ATTEMPT_QUERY, WAITING_HEADER
from service.dependencies import ServiceDependencies
from service.events.rejected_events import RejectedEvents
from service.events.suspended_events import SuspendedEvents
from service.http.request_body import SMALL_BODY_BYTES, ByteBudget
from service.rest.parameters import function_from_path
from service.routes.authorization import INVOKE_PERMISSION, EventAuthenticator
from service.routes.routing import Endpoint

TENANT_BYTES: Final = 32 * 2**20
"""Memory for the events that one tenant's functions are processing. Further deliveries wait."""

_FORWARDED_HEADERS: Final = frozenset({"content-type", "prefer", CORRELATION_HEADER, *TRACE})
_NO_RESPONSE_STATUS: Final = 502
_NO_CAPACITY: Final = HttpResponse(503, {}, b"the function is waiting for capacity")
"""The dispatcher stores only the status, and a 504 would count as the handler's timeout."""


class DeliveryEndpoint:
    """Forwards events to functions. Use it from one event loop only."""

    def __init__(
        self,
        service: ServiceDependencies,
        authenticator: EventAuthenticator,
        rejected: RejectedEvents,
        suspended: SuspendedEvents,
        lookups: FunctionLookups,
        stored_events: StoredEvents,
        settings: AutomationSettings,
    ) -> None:
        self._service = service
        self._authenticator = authenticator
        self._rejected = rejected
        self._suspended = suspended
        self._lookups = lookups
        self._stored_events = stored_events
        self._settings = settings
        self._http = HttpClient()
        self._budgets = WeakValueDictionary[str, ByteBudget]()

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints."""
        return [Endpoint("POST", FUNCTION_DELIVERY_PATH, self._deliver)]

    def close(self) -> None:
        """Release connections."""
        self._http.close()

    async def _deliver(self, request: Request) -> Response:
        function = function_from_path(request)
        act_as(requester(function.owner))
        function = await self._lookups.resolve(function)
        url = self._settings.url_of(function.name)
        headers = {
            name: value
            for name, value in request.headers.items()
            if name.startswith(PREFIX) or name in _FORWARDED_HEADERS
        }
        budget = self._budgets.setdefault(function.owner, ByteBudget(TENANT_BYTES))
        length = request.headers.get("content-length", "")
        async with budget.reserve(int(length[:12]) if length.isdecimal() else SMALL_BODY_BYTES):
            body = await self._service.read(request, limit_bytes=MAX_MESSAGE_BYTES)
            self._authenticator.admit(request, body, INVOKE_PERMISSION)
            if self._suspended.outcomes.may_run(function.owner):
                response = reject_oversized(await self._send(url, headers, body, function.owner))
            elif await self._is_retried_in_order(function):
                request.scope["relayed"] = True  # It is no error of the control plane.
                return Response(status_code=503, headers={WAITING_HEADER: "true"})
            elif await self._suspended.hold(request, body, str(function)):
                return Response(status_code=202)
            else:
                status, error = describe_missed(NO_ROOM)
                response = HttpResponse(status, {}, error)
            if is_activator_timeout(response.status, response.body) and self._lookups.find_shortage(function):
                response = _NO_CAPACITY
            if request.url.query == SINGLE_ATTEMPT_QUERY:
                response = forbid_retries(response)
            response = await check_response(function, response)
            if self._settings.delivery.outcome_callback_uri:
                response = add_outcome(function, headers, body, response, datetime.datetime.now(datetime.UTC))
            if not (response.is_success or await self._is_retried_in_order(function)):
                is_discarded = await self._rejected.store(request, body, response.status, url, response.body)
                if is_discarded and is_event(response.headers):
                    response = HttpResponse(response.status, *mark_discarded(response.headers, response.body))
        request.scope["relayed"] = True
        relayed_headers = {**response.headers, **self._service.health.connection_headers}
        status = status_with_cause(response.status or _NO_RESPONSE_STATUS, response.body)
        return Response(response.body, status, relayed_headers)

    async def _is_retried_in_order(self, function: FunctionId) -> bool:
        """Only the local Broker does that. It then keeps the event, which needs no dead letter."""
        return self._settings.environment == "local" and await self._lookups.delivers_in_order(function)

    async def _send(self, url: str, headers: dict[str, str], body: bytes, tenant: str) -> HttpResponse:
        if headers.get("content-type") == stored_data.CONTENT_TYPE:  # a dead letter from before a switch
            try:
                content = await self._stored_events.restore(body)
            except InvalidEvent:
                return EXPIRED
            headers, body = {**headers, "content-type": content.content_type}, content.data
        seconds = MAX_TIMEOUT_SECONDS + TIMEOUT_MARGIN
        return await await_restart(partial(self._http.request, "POST", url, headers, body, seconds, tenant))
