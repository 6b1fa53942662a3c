"""Receives what the Broker has for functions: all events, and those that name a durable one.

Most events are for nobody here: functions' answers, and the platform's own. They are answered by their type
alone, without a line in the log.
"""

import logging
from collections.abc import Sequence
from typing import Final
from urllib.parse import unquote

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from automation import long_messages
from automation.app import Automation
from automation.calls.foreign_events import HOLDS_EVENTS, Trace, call_of
from automation.dead_letters.letters import Letter, receive
from automation.errors import PlatformError
from automation.events.field_readers import header_text, third_party_of
from automation.events.model import EventMeta, FunctionId
from automation.events.parser import SERVED
from automation.events.types import NEWER
from components.event_paths import FOREIGN_EVENTS_PATH
from service import event_authorization
from service.doors import Port
from service.event_authorization import Gate
from service.metrics import Metrics
from service.rejected_events import RejectedEvents
from service.request_body import ReadBody, linger
from service.routing import Ports

_RESPONSE: Final = f"{NEWER}response."
"""Beginning of the types of functions' answers, which are only counted."""
MAX_BYTES: Final = 10 * 2**20
"""Longest event, as of functions: longer ones could start none."""

HOLDS_EVENTS_HEADER: Final = f"ce-{HOLDS_EVENTS}".encode()
_EMPTY: Final = ((b"content-length", b"0"),)
_LOGGED: Final = 1000
_LOG: Final = logging.getLogger(__name__)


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
            return not self._automation.foreign_events.is_wanted(event_type, holds_events=False)
        except PlatformError:
            return False


class BrokerReceiver:
    """Answers the Broker's dispatchers, or the platform's consumer. An empty answer is no event."""

    def __init__(
        self,
        automation: Automation,
        gate: Gate,
        read: ReadBody,
        refused: RejectedEvents | None,
        metrics: Metrics,
    ) -> None:
        self._metrics = metrics
        self._withheld: set[tuple[str, str]] = set()
        """Sources and types of events that would start functions of others, as far as they were logged."""
        self._automation = automation
        self._gate = gate
        self._read = read
        self._refused = refused

    async def receive(self, request: Request) -> Response:
        """Answer 202 once the Broker has what follows from an event, whoever it is for."""
        foreign = self._automation.foreign_events
        body, letter = await self._letter(request)
        attributes = letter.attributes
        if not foreign.is_wanted(attributes["type"], holds_events=HOLDS_EVENTS in attributes):
            request.scope["minor"] = True
            return Response(status_code=202)
        try:
            await self._take(request, letter)
        except PlatformError as error:
            if self._refused and not _is_carried_out(attributes["type"]):
                await self._refused.keep(request, body, error)
            raise
        return Response(status_code=202)

    async def start(self, request: Request) -> Response:
        """Answer 202 once a durable function's run has begun, for an event that names the function."""
        body, letter = await self._letter(request)
        try:
            trace, said = _traced(request, letter), letter.attributes
            meta = EventMeta(id=said["id"], source=said["source"], type=said["type"], **vars(trace))
            call = await long_messages.run(len(body), call_of, letter, meta)
            request.state.context.log.update(starts=str(call.function))
            await self._automation.begin_run(call)
        except PlatformError as error:
            if self._refused:
                await self._refused.keep(request, body, error)
            raise
        return Response(status_code=202)

    async def _letter(self, request: Request) -> tuple[bytes, Letter]:
        body = await self._read(request)
        self._gate.admit(request, body, event_authorization.CALL)
        # In binary mode only headers are read, however long the body is.
        length = len(body) if "ce-type" not in request.headers else 0
        return body, await long_messages.run(length, receive, request.headers.items(), body)

    async def _take(self, request: Request, letter: Letter) -> None:
        foreign = self._automation.foreign_events
        functions = await foreign.take(letter, _traced(request, letter))
        request.state.context.log.update(starts=", ".join(map(str, functions)) or None)
        if not functions and (others := foreign.of_others(letter.attributes)):
            self._withhold(letter, others)

    def _withhold(self, letter: Letter, others: Sequence[FunctionId]) -> None:
        """Tell the operator of an event whose sender may have forgotten the third party."""
        said = letter.attributes
        self._metrics.count_withheld(said["type"], has_third_party=bool(third_party_of(said)))
        kind = said["source"], said["type"]
        if kind in self._withheld or len(self._withheld) >= _LOGGED:
            return
        self._withheld.add(kind)
        extra = {"kl_source": said["source"][:128], "kl_event_type": said["type"][:128]}
        extra |= {"kl_third_party": third_party_of(said) or "none", "kl_function": str(others[0])}
        _LOG.warning("an event starts nothing, as it is not of its takers' third party", extra=extra)


def _traced(request: Request, letter: Letter) -> Trace:
    """Return an event's ids, and have the request's log line name them."""
    context = request.state.context
    context.describe_unread(letter.attributes)
    return Trace(
        correlation_id=context.correlation_id,
        traceparent=context.traceparent,
        tracestate=context.tracestate,
    )


def _is_carried_out(event_type: str) -> bool:
    """Return whether the service itself acts on a type. The Broker brings these events to `/`, too.

    A dead letter from here would be a second one, and its replay could deploy what `/` has refused.
    """
    return event_type in SERVED and not event_type.startswith(_RESPONSE)
