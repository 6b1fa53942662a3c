"""The endpoint through which functions publish events. With `tenantIsolation`, it is their BROKER_URL.

The path names the function, so that any HTTP client can use the URL as it would use the Broker's. The request
must come from one of that function's pods.
"""

from collections.abc import Callable

from starlette.requests import Request
from starlette.responses import Response

from automation.concurrency import large_payloads
from automation.concurrency.requesters import act_as
from automation.events.size_limits import MAX_EVENT_BYTES
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.function_events import check_event, parsing_cost
from automation.invocations.function_lookups import FunctionLookups
from automation.runs.pods import Peer
from components.naming.event_paths import PUBLISH_PATH
from service.dependencies import ServiceDependencies
from service.http.client_address import client_address, mesh_service_account
from service.http.errors import AccessDenied
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint


class PublishEndpoint:
    """Identifies the sending function, checks its event, and sends the event to the Broker."""

    def __init__(
        self,
        service: ServiceDependencies,
        lookups: FunctionLookups,
        custom_events: CustomEventRouter,
        require_room: Callable[[str], None],
        namespace: str,
    ) -> None:
        self._service = service
        self._lookups = lookups
        self._custom_events = custom_events
        self._require_room = require_room
        self._namespace = namespace

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints. Code that was written for the Broker's URL may append a slash."""
        return [Endpoint("POST", path, self._publish) for path in (PUBLISH_PATH, f"{PUBLISH_PATH}/")]

    async def _publish(self, request: Request) -> Response:
        """Return 202 once the Broker has accepted the event. Like the Broker, it logs only failures."""
        function = function_from_path(request)
        peer = Peer(client_address(request), mesh_service_account(request, self._namespace), "")
        if not await self._lookups.is_pod_of(peer, function):
            raise AccessDenied(
                f"{peer.address} is not a pod of {function}; only a running function can publish here, under "
                "its own name; other clients send events to the event API"
            )
        act_as(function.owner)
        headers, body = dict(request.headers), await self._service.read(request, limit_bytes=MAX_EVENT_BYTES)
        cost = parsing_cost(headers, body)
        large_payloads.admit(cost)
        event = await large_payloads.run(cost, check_event, function, headers, body, is_response=False)
        self._require_room(function.third_party_id)
        self._service.event_quota.charge(function.third_party_id)
        await self._custom_events.publish_checked(event)
        request.scope["minor"] = True
        return Response(status_code=202, headers=self._service.health.connection_headers)
