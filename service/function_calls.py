"""Calls of functions by others of the same third party, which cannot reach each other's pods.

Who calls is known by the address of the pod: the network keeps others from taking it.
"""

import ipaddress
import json
from typing import Final
from uuid import uuid4

from starlette.requests import Request
from starlette.responses import Response

from automation import long_messages
from automation.app import Automation
from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED, media_type
from automation.events.types import NEWER
from components.manifests.function import start_source
from service import strict_json
from service.errors import AccessDenied
from service.event_handler import CloudEventHandler
from service.request_body import ReadBody
from service.routing import Endpoint

_HEADERS: Final = (("content-type", STRUCTURED),)


def endpoints(automation: Automation, cloud_events: CloudEventHandler, read: ReadBody) -> list[Endpoint]:
    """Return the endpoint."""

    async def call(request: Request) -> Response:
        third_party, parser = (request.path_params[name] for name in ("third_party_id", "parser_id"))
        address = _address(request)
        if not await automation.may_call(address, third_party):
            raise AccessDenied(
                f"{address} is no function of {third_party} with `connections: [functions]`; functions reach"
                " those of their own third party, if they name this connection"
            )
        # Browsers send other types for any page, and the local platform cannot tell these from functions.
        if media_type(request.headers.get("content-type", "")) != "application/json":
            raise InvalidEvent("the body is not marked as JSON; send `content-type: application/json`")
        body = await read(request)
        event = await long_messages.run(len(body), _event, third_party, parser, body)
        answer = await cloud_events.handle(_HEADERS, event, request.state.context)
        return Response(answer.body, answer.status, headers=answer.headers)

    return [Endpoint("POST", "/functions/{third_party_id}/{parser_id}", call)]


def _address(request: Request) -> str:
    """Return the caller's address as its pod has it, also where the service listens for IPv6."""
    host = request.client.host if request.client else "0.0.0.0"  # noqa: S104 - that of nobody
    found = ipaddress.ip_address(host)
    return str(getattr(found, "ipv4_mapped", None) or found)


def _event(third_party: str, parser: str, body: bytes) -> bytes:
    """Return the event of a call. Its data hold the body, which so cannot name another function."""
    try:
        payload = strict_json.loads(body) if body else None
    except strict_json.InvalidJson as error:
        raise InvalidEvent(f"the body: {error}; send what the function gets as JSON") from None
    event = {
        "specversion": "1.0",
        "id": str(uuid4()),
        "source": start_source(third_party),
        "type": f"{NEWER}invoke.sync",
        "subject": f"{third_party}/{parser}",
        "data": {"payload": payload},
    }
    return json.dumps(event).encode()
