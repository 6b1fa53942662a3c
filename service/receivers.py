"""The doors by which events come: those of senders, the Broker's for functions, and that of functions' calls.

Most of the Broker's events are for nobody here: functions' answers, and the platform's own. They are answered
by their type alone, without a line in the log.
"""

import asyncio
import contextlib
import ipaddress
import json
import logging
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import unquote
from uuid import uuid4

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from automation import long_messages
from automation.app import Automation
from automation.calls.foreign_events import HOLDS_EVENTS, TraceContext, to_invocation
from automation.dead_letters.letters import DeadLetter, parse_dead_letter
from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import header_text, tenant_of
from automation.events.http_binding import media_type
from automation.events.model import EventMeta, FunctionId
from automation.events.parser import ACCEPTED_TYPES
from automation.events.types import NEWER
from components.event_paths import EVENT_PATHS, FOREIGN_EVENTS_PATH, START_EVENTS_PATH
from components.manifests.function import start_source
from service import strict_json
from service.authorization import CALL, Gate
from service.cloudevents import AS_STRUCTURED
from service.doors import Port
from service.errors import AccessDenied, MethodNotAllowed
from service.logs import fields
from service.parts import Service
from service.rejected_events import RejectedEvents
from service.request_body import linger
from service.routing import Endpoint, Ports

_RESPONSE: Final = f"{NEWER}response."
"""Beginning of the types of functions' answers, which are only counted."""
MAX_BYTES: Final = 10 * 2**20
"""Longest event, as of functions: longer ones could start none."""

HOLDS_EVENTS_HEADER: Final = f"ce-{HOLDS_EVENTS}".encode()
_EMPTY: Final = ((b"content-length", b"0"),)
_LOGGED: Final = 1000
logger = logging.getLogger(__name__)


class PassingEvents:
    """Answers events for nobody before anything else looks at them; a middleware.

    There is one for each answer of a function, and another one for each event that starts a function. This
    takes a third of the time of a request that is logged and counted.
    """

    def __init__(self, app: ASGIApp, *, automation: Automation, ports: Ports) -> None:
        self._app = app
        self._automation = automation
        self._ports = ports

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve one request, or pass it on."""
        is_brokers = scope.get("path") == FOREIGN_EVENTS_PATH and Port.BROKER in self._ports.of(scope)
        if not is_brokers or not self._is_for_nobody(scope):
            await self._app(scope, receive, send)
            return
        is_read = await linger(receive)
        headers = _EMPTY if is_read else (*_EMPTY, (b"connection", b"close"))
        await send({"type": "http.response.start", "status": 202, "headers": headers})
        await send({"type": "http.response.body", "body": b""})

    def _is_for_nobody(self, scope: Scope) -> bool:
        """Return whether an event in binary mode, by its headers, is for nobody."""
        headers = dict(scope["headers"])
        event_type = headers.get(b"ce-type", b"").decode("latin-1")
        if scope["method"] != "POST" or not event_type or HOLDS_EVENTS_HEADER in headers:
            return False
        try:
            event_type = unquote(header_text(event_type))
            return not self._automation.foreign_events.may_have_subscribers(event_type, holds_events=False)
        except PlatformError:
            return False


class Receivers:
    """Takes events that a gate admits. An empty answer to the Broker, or to the consumer, is no event."""

    def __init__(self, service: Service, gate: Gate, rejected: RejectedEvents) -> None:
        self._service = service
        self._gate = gate
        self._rejected = rejected
        self._withheld: set[tuple[str, str]] = set()
        """Sources and types of events that would start functions of others, as far as they were logged."""

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints."""
        asked = EVENT_PATHS if self._service.settings.webhook_origins else ()
        return [
            *(Endpoint("POST", path, self._event) for path in EVENT_PATHS),
            *(Endpoint("OPTIONS", path, self._handshake) for path in asked),
            Endpoint("POST", FOREIGN_EVENTS_PATH, self._foreign_event),
            Endpoint("POST", START_EVENTS_PATH, self._start_event),
            Endpoint("POST", "/functions/{third_party_id}/{parser_id}", self._call),
        ]

    async def _event(self, request: Request) -> Response:
        body = await self._service.read(request)
        if len(body) > long_messages.SHORT_BYTES:
            # In a thread, the digest for a signature does not block other requests.
            await asyncio.to_thread(self._gate.admit, request, body)
        else:
            self._gate.admit(request, body)
        async with self._rejected.kept(request, body):
            answer = await self._service.cloud_events.handle(
                request.headers.items(), body, request.state.context
            )
        # While draining, clients have to open new connections, which go to other replicas.
        closing = {"connection": "close"} if self._service.health.draining else {}
        return Response(answer.body, answer.status, headers={**answer.headers, **closing})

    async def _handshake(self, request: Request) -> Response:
        """Accept the webhook handshake of known origins (`cloudevents/http-webhook.md`, 4); others get 405.

        It grants no rights: tokens and signatures are still checked for each event.
        """
        settings, origin = self._service.settings, request.headers.get("webhook-request-origin", "")
        if not origin or {origin.lower(), "*"}.isdisjoint(map(str.lower, settings.webhook_origins)):
            raise MethodNotAllowed("POST")
        rate = settings.source_rate.per_second
        a_minute = str(max(1, int(rate * 60))) if rate else "*"
        return Response(
            headers={"allow": "POST", "webhook-allowed-origin": origin, "webhook-allowed-rate": a_minute}
        )

    async def _foreign_event(self, request: Request) -> Response:
        """Answer 202 once the Broker has what follows from an event, whoever it is for."""
        foreign, context = self._service.automation.foreign_events, request.state.context
        body, letter = await self._letter(request)
        said = letter.attributes
        if not foreign.may_have_subscribers(said["type"], holds_events=HOLDS_EVENTS in said):
            request.scope["minor"] = True
            return Response(status_code=202)
        context.describe_unread(said)
        async with (
            contextlib.nullcontext() if _is_carried_out(said["type"]) else self._rejected.kept(request, body)
        ):
            functions = await foreign.route(letter, TraceContext(**context.ids))
            context.log.update(starts=", ".join(map(str, functions)) or None)
            if not functions and (others := foreign.subscribers_in_other_tenants(said)):
                self._withhold(said, others)
        return Response(status_code=202)

    async def _start_event(self, request: Request) -> Response:
        """Answer 202 once a durable function's run has begun, for an event that names the function."""
        body, letter = await self._letter(request)
        said, context = letter.attributes, request.state.context
        context.describe_unread(said)
        async with self._rejected.kept(request, body):
            meta = EventMeta(id=said["id"], source=said["source"], type=said["type"], **context.ids)
            call = await long_messages.run(len(body), to_invocation, letter, meta)
            context.log.update(starts=str(call.function))
            await self._service.automation.start_durable_run(call)
        return Response(status_code=202)

    async def _letter(self, request: Request) -> tuple[bytes, DeadLetter]:
        body = await self._service.read(request, limit_bytes=MAX_BYTES)
        self._gate.admit(request, body, CALL)
        # In binary mode only headers are read, however long the body is.
        length = len(body) if "ce-type" not in request.headers else 0
        return body, await long_messages.run(length, parse_dead_letter, request.headers.items(), body)

    def _withhold(self, said: Mapping[str, str], others: Sequence[FunctionId]) -> None:
        """Tell the operator of an event whose sender may have forgotten the third party."""
        self._service.metrics.count_withheld(said["type"], has_third_party=bool(tenant_of(said)))
        kind = said["source"], said["type"]
        if kind in self._withheld or len(self._withheld) >= _LOGGED:
            return
        self._withheld.add(kind)
        extra = fields(source=said["source"][:128], event_type=said["type"][:128])
        extra |= fields(third_party=tenant_of(said) or "none", function=str(others[0]))
        logger.warning("event not delivered: its subscribers belong to another tenant", extra=extra)

    async def _call(self, request: Request) -> Response:
        """Call a function for another of the same third party: they cannot reach each other's pods.

        Who calls is known by the address of the pod: the network keeps others from taking it.
        """
        third_party, parser = (request.path_params[name] for name in ("third_party_id", "parser_id"))
        address = _address(request)
        if not await self._service.automation.may_invoke(address, third_party):
            raise AccessDenied(
                f"{address} is not a function of tenant {third_party} with `connections: [functions]`; a "
                "function needs this connection and can invoke only functions of its own tenant"
            )
        # Browsers send other types for any page, and the local platform cannot tell these from functions.
        if media_type(request.headers.get("content-type", "")) != "application/json":
            raise InvalidEvent("the content type is not JSON; send `content-type: application/json`")
        body = await self._service.read(request)
        event = await long_messages.run(len(body), _call_event, third_party, parser, body)
        request.state.context.is_nested = True
        answer = await self._service.cloud_events.handle(AS_STRUCTURED, event, request.state.context)
        return Response(answer.body, answer.status, headers=answer.headers)


def _is_carried_out(event_type: str) -> bool:
    """Return whether the service itself acts on a type. The Broker brings these events to `/`, too.

    A dead letter from here would be a second one, and its replay could deploy what `/` has refused.
    """
    return event_type in ACCEPTED_TYPES and not event_type.startswith(_RESPONSE)


def _address(request: Request) -> str:
    """Return the caller's address as its pod has it, also where the service listens for IPv6."""
    host = request.client.host if request.client else "0.0.0.0"  # noqa: S104 - that of nobody
    found = ipaddress.ip_address(host)
    return str(getattr(found, "ipv4_mapped", None) or found)


def _call_event(third_party: str, parser: str, body: bytes) -> bytes:
    """Return the event of a call. Its data hold the body, which so cannot name another function."""
    try:
        payload = strict_json.loads(body) if body else None
    except strict_json.InvalidJson as error:
        raise InvalidEvent(f"invalid body: {error}; send the function's payload as JSON") from None
    event = {
        "specversion": "1.0",
        "id": str(uuid4()),
        "source": start_source(third_party),
        "type": f"{NEWER}invoke.sync",
        "subject": f"{third_party}/{parser}",
        "data": {"payload": payload},
    }
    return json.dumps(event).encode()
