"""The HTTP side of the brokers: events in, dead letters in and out. All paths are below /{key}.

POST /{namespace}/{broker}   an event, or a batch of them, for a broker; 202 when it is accepted
POST /dead-letters           an event for the built-in dead letter store
GET  /dead-letters           all of them, as a JSON array
GET  /healthz                200

The platform's own routes, in place of access to RabbitMQ:

GET    /{namespace}/{broker}/backlogs             the size and age of each Trigger's backlog
DELETE /{namespace}/{broker}/backlogs/{trigger}   purges one
"""

import hmac
import logging
import re
from collections.abc import Mapping

from aiohttp import web

from automation.events.size_limits import MAX_EVENT_BYTES
from local.emulator.eventing.broker import BrokerQueues
from local.emulator.eventing.dead_letters import DeadLetters
from local.emulator.eventing.large_messages import decode_without_blocking
from local.emulator.eventing.messages import InvalidEventError
from local.emulator.http_server import read_at_most, send_continue

_log = logging.getLogger(__name__)
_BACKLOGS = re.compile(r"/([^/]+)/([^/]+)/backlogs(?:/([^/]+))?")


class Ingress:
    """Handles ingress requests. `brokers` is read again for each request."""

    def __init__(
        self,
        brokers: Mapping[tuple[str, str], BrokerQueues],
        dead_letters: DeadLetters,
        max_body_bytes: int,
        key: str,
    ) -> None:
        self._key = key.encode()
        self._brokers = brokers
        self._dead_letters = dead_letters
        self._max_body_bytes = max_body_bytes

    async def handle(self, request: web.BaseRequest) -> web.Response:
        """Handle one request."""
        try:
            return await self._route(request)
        except InvalidEventError as error:
            return _reject(request, 400, str(error))
        except OSError as error:
            _log.exception("event not accepted")
            return web.Response(status=503, text=f"the event could not be stored: {error.strerror}\n")

    async def _route(self, request: web.BaseRequest) -> web.Response:
        key, separator, rest = request.path.strip("/").partition("/")
        if not hmac.compare_digest(key.encode(errors="replace"), self._key):
            return _reject(
                request, 401, "the path lacks the Broker's key; use the URL that `run` has printed"
            )
        path = separator + rest
        is_dead_letter = path == "/dead-letters"
        if is_dead_letter and request.method == "GET":
            return web.json_response(self._dead_letters.documents())
        if path in ("/healthz", "/health"):
            return web.Response(text="ok\n")
        if (match := _BACKLOGS.fullmatch(path)) and (queues := self._brokers.get((match[1], match[2]))):
            if request.method == "GET" and not match[3]:
                return web.json_response(queues.describe_backlogs())
            if request.method == "DELETE" and match[3]:
                return web.json_response({"purged": queues.purge(match[3])})
        if request.method == "OPTIONS":
            # Respond to the handshake of the CloudEvents webhook specification as Knative does.
            webhook = {"WebHook-Allowed-Origin": "*", "WebHook-Allowed-Rate": "*"}
            return web.Response(headers={"Allow": "POST, OPTIONS", **webhook})
        if request.method != "POST":
            return _reject(
                request,
                405,
                f"method {request.method} is not allowed; use POST to send an event",
                Allow="POST, OPTIONS",
            )
        await send_continue(request)
        if (body := await read_at_most(request.content, self._max_body_bytes)) is None:
            return _reject(
                request, 413, f"the body exceeds this broker's limit of {self._max_body_bytes} bytes"
            )
        namespace, _, name = path.removeprefix("/").partition("/")
        broker = self._brokers.get((namespace, name))
        if broker is None and not is_dead_letter:
            text = f"broker {name!r} not found in namespace {namespace!r}; the path must be /namespace/broker"
            return _reject(request, 404, text)
        headers = {name.lower(): value for name, value in request.headers.items()}
        messages = await decode_without_blocking(headers, body)
        if broker and any(len(event.data or b"") > MAX_EVENT_BYTES for event in messages):
            return _reject(request, 413, f"an event's data exceeds the limit of {MAX_EVENT_BYTES} bytes")
        # If one event has no hops left, the whole batch is rejected.
        if broker and (expired := [event.attributes["id"] for event in messages if event.hops <= 0]):
            raise InvalidEventError(
                f"event {expired[0]!r} passed through the broker too many times: its TTL has expired"
            )
        for message in messages:
            (broker.publish if broker else self._dead_letters.add)(message)
        return web.Response(status=202)


def _reject(request: web.BaseRequest, status: int, text: str, **headers: str) -> web.Response:
    _log.info("event rejected: %s", text)
    return web.Response(status=status, text=f"{text}\n", headers=headers)
