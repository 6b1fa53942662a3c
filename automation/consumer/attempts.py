"""Makes one attempt to deliver an event, and publishes the events that result from it."""

import asyncio
import dataclasses
import itertools
import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, TypeVar

from automation import large_payloads
from automation.calls import routing_decisions
from automation.consumer import messages
from automation.consumer.amqp_connection import QueueFull
from automation.consumer.config import DispatcherConfig
from automation.consumer.function_responses import check_response
from automation.consumer.http_client import HttpClient, HttpResponse
from automation.consumer.publisher import Publisher
from automation.consumer.routes import CUSTOM_EVENTS, Destination
from automation.consumer.subscriptions import RoutableEvent, Subscriptions, parse_routable, read_decision
from automation.dead_letters.model import (
    REJECTED,
    DeadLetterStore,
    Message,
    failure_attributes,
    parse_dead_letter,
    to_stored_message,
    with_failure,
)
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.model import FunctionId
from kn_common.state_storage.system import System

_UNREADABLE_KEY: Final = "dlq.unreadable"
_UNSENDABLE: Final = 400
"""Status recorded in the dead letter of an event that cannot be sent over HTTP."""
_ROUTED: Final = HttpResponse(202, {}, b"")

_T = TypeVar("_T")

logger = logging.getLogger(__name__)


class Attempts:
    """Posts events, publishes replies, and stores dead letters. Use it from one event loop only."""

    def __init__(
        self,
        http: HttpClient,
        publisher: Publisher,
        dead_letters: DeadLetterStore,
        config: DispatcherConfig,
        system: System,
    ) -> None:
        self._system = system
        self._http = http
        self._publisher = publisher
        self._dead_letters = dead_letters
        self._config = config
        self.subscriptions = Subscriptions(system)

    async def post(self, message: Message, destination: Destination) -> HttpResponse:
        """Deliver an event. After a success, return once the events that result from it are published."""
        headers, can_publish = messages.request_headers(message), bool(self._config.reply_exchange)
        is_routed = destination.route == CUSTOM_EVENTS and can_publish
        if is_routed and (routable := parse_routable(headers, message.body)):
            return await self._route(routable, destination)
        response = await self._request(destination, headers, message.body)
        function = destination.function
        if function and (self._config.checks_responses or function.stage) and response.is_success:
            response = await self._check(function, response)
        may_reply = response.is_success and can_publish
        if may_reply and (
            reply := messages.reply_message(response.headers, response.body, self._system.now())
        ):
            await self._publish_reply(reply)
        return response

    async def _check(self, function: FunctionId, response: HttpResponse) -> HttpResponse:
        return await self._retry_while_unavailable(
            lambda: check_response(function, response),
            lambda reason: logger.warning("failed to check a response; will retry: %s", reason),
        )

    async def _route(self, routable: RoutableEvent, destination: Destination) -> HttpResponse:
        """Publish the start events of an event's subscribers."""
        # A slow response is added to decisions that have already expired, and so is never reused.
        event, decisions, response = routable.event, self.subscriptions.decisions, _ROUTED
        functions = decisions.get(routing_decisions.origin_of(event.attributes))
        if functions is None:
            headers = {**routable.headers, "accept": routing_decisions.MEDIA_TYPE}
            response = await self._request(destination, headers, event.body)
            functions = read_decision(response, event, decisions) if response.is_success else ()
        starts = self.subscriptions.start_messages(routable, functions) if functions else []
        if len(starts) == 1:  # `gather` would create a task.
            await self._publish_reply(starts[0])
        else:
            await asyncio.gather(*map(self._publish_reply, starts))
        return response

    async def _request(
        self, destination: Destination, headers: Mapping[str, str], body: bytes
    ) -> HttpResponse:
        tenant = destination.function.owner if destination.function else ""
        try:
            return await self._http.request(
                "POST", destination.url, headers, body, destination.timeout_seconds, tenant
            )
        except ValueError as error:  # AMQP allows attributes that HTTP does not
            return HttpResponse(
                _UNSENDABLE, {}, f"cannot encode the event as an HTTP request: {error}".encode()
            )

    async def _publish_reply(self, reply: Message) -> None:
        for failures in itertools.count(1):
            try:
                await self._publisher.publish(reply, self._config.reply_exchange)
            except ValueError as error:
                logger.warning("discarded a reply that RabbitMQ cannot store: %s", error)
            except (QueueFull, OSError) as error:
                logger.warning("failed to publish a reply; will retry: %r", error)
                await asyncio.sleep(self._config.backoff_seconds(failures))
                continue
            return

    async def store_dead_letter(
        self, message: Message, destination: Destination, response: HttpResponse, *, retries: int
    ) -> None:
        """Return once the dead letter of a failed delivery is stored."""
        headers, now = [*messages.request_headers(message).items()], self._system.now()
        try:
            event = await self.parse(message, parse_dead_letter, headers, message.body)
        except InvalidEvent:
            death_headers = {"x-death-reason": REJECTED, "x-original-routing-key": message.routing_key}
            kept = {name: value for name, value in message.headers.items() if not name.startswith("x-")}
            stored = dataclasses.replace(
                message, routing_key=_UNREADABLE_KEY, headers={**kept, **death_headers}, timestamp=now
            )
        else:
            failed = with_failure(
                event, failure_attributes(response.status, destination.public_url, response.body)
            )
            stored = to_stored_message(
                failed, retries=retries, most_replays=self._config.most_replays, now=now
            )
        await self._retry_while_unavailable(
            lambda: self._dead_letters.put(stored),
            lambda reason: logger.warning("failed to store a dead letter; will retry: %s", reason),
        )

    async def parse(self, message: Message, function: Callable[..., _T], *args: object) -> _T:
        """Run a function on a message, which may be large."""
        return await self._retry_while_unavailable(
            lambda: large_payloads.run(len(message.body), function, *args),
            lambda reason: logger.warning("failed to read an event; will retry: %s", reason),
        )

    async def _retry_while_unavailable(
        self, operation: Callable[[], Awaitable[_T]], on_error: Callable[[str], None]
    ) -> _T:
        failures = 0
        while True:
            try:
                return await operation()
            except DependencyUnavailable as error:
                failures += 1
                on_error(error.message)
                await asyncio.sleep(self._config.backoff_seconds(failures))
