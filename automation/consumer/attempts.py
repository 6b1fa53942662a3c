"""Makes one attempt to deliver an event, and publishes the events that result from it."""

import asyncio
import dataclasses
import itertools
import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, TypeVar

from automation import large_payloads
from automation.consumer import messages
from automation.consumer.amqp_connection import QueueFull
from automation.consumer.config import DispatcherConfig
from automation.consumer.http_client import HttpClient, HttpResponse
from automation.consumer.publisher import Publisher
from automation.consumer.routes import CUSTOM_EVENTS, Destination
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
from automation.events.http_binding import EVENT_LINES, HOLDS_EVENTS, NO_SUBSCRIBERS_HEADER
from automation.events.parser import is_custom_type
from kn_common.state_storage.system import System

NO_SUBSCRIBERS_SECONDS: Final = 1.0
"""How long a type of the platform is known to have no subscribers. A new subscription starts this late."""
_MAX_UNSUBSCRIBED_TYPES: Final = 1000
_UNREADABLE_KEY: Final = "dlq.unreadable"
_UNSENDABLE: Final = 400
"""Status recorded in the dead letter of an event that cannot be sent over HTTP."""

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
        self._unsubscribed_until: dict[str, float] = {}

    def has_no_subscribers(self, attributes: Mapping[str, str]) -> bool:
        """Return whether the control plane has just said that nothing subscribes to this event's type.

        Every invocation produces a response event, and few of those have a subscriber.
        """
        until = self._unsubscribed_until.get(attributes.get("type", ""))
        return until is not None and HOLDS_EVENTS not in attributes and self._system.monotonic() < until

    async def post(self, message: Message, event_type: str, destination: Destination) -> HttpResponse:
        """Deliver an event. After a success, return once the events in the response are published."""
        headers, is_custom_route = messages.request_headers(message), destination.route == CUSTOM_EVENTS
        if is_custom_route and self._config.reply_exchange:
            headers["accept"] = EVENT_LINES
        started_at = self._system.monotonic()
        try:
            response = await self._http.request(
                "POST", destination.url, headers, message.body, destination.timeout_seconds
            )
        except ValueError as error:  # AMQP allows attributes that HTTP does not
            return HttpResponse(
                _UNSENDABLE, {}, f"cannot encode the event as an HTTP request: {error}".encode()
            )
        if not response.is_success:
            return response
        if is_custom_route and NO_SUBSCRIBERS_HEADER in response.headers and not is_custom_type(event_type):
            if len(self._unsubscribed_until) >= _MAX_UNSUBSCRIBED_TYPES:
                self._unsubscribed_until.clear()
            self._unsubscribed_until[event_type] = started_at + NO_SUBSCRIBERS_SECONDS
        if is_custom_route and response.headers.get("content-type") == EVENT_LINES:
            replies = messages.start_messages(response.body, self._system.now())
        else:
            reply = messages.reply_message(response.headers, response.body, self._system.now())
            replies = [reply] if reply and self._config.reply_exchange else []
        if len(replies) == 1:
            await self._publish_reply(replies[0])
        elif replies:
            await asyncio.gather(*map(self._publish_reply, replies))
        return response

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
