"""Delivers events from RabbitMQ without Knative Eventing, like a Broker's ingress and dispatchers.

An event is acknowledged once each receiver has accepted it and its reply is published, or once its dead
letter is stored. If a failure occurs before that, RabbitMQ redelivers it. A permanently rejected event
becomes a dead letter immediately, whereas eventing-rabbitmq's dispatcher acknowledges and loses it.

The event stays unacknowledged between retries, for less than a minute in total. That is far below RabbitMQ's
consumer timeout. Concurrent events may be delivered in any order.
"""

import asyncio
import contextlib
import dataclasses
import datetime
import itertools
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple, Protocol, TypeVar
from urllib.parse import quote, urljoin

import urllib3
from aio_pika.abc import AbstractIncomingMessage

from automation import large_payloads
from automation.dead_letters.model import (
    REJECTED,
    DeadLetter,
    DeadLetterStore,
    Message,
    failure_attributes,
    is_retryable_status,
    parse_dead_letter,
    structured_attributes,
    to_stored_message,
    with_failure,
)
from automation.dead_letters.rabbitmq import (
    AMQP_ERRORS,
    ReconnectingConnection,
    Server,
    connect,
    message_of,
    open_channel,
    to_pika_message,
)
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import header_attributes
from automation.events.http_binding import PREFIX, TRACE, UNQUOTED, is_structured
from components.event_paths import FOREIGN_EVENTS_PATH
from components.manifests.function import START_EVENT
from components.naming import function_name
from kn_common.state_storage.system import REAL, System

ATTRIBUTE_PREFIXES: Final = ("cloudEvents:", "cloudEvents_", PREFIX)
"""Attribute prefixes of the CloudEvents AMQP binding 1.0.2 and of eventing-rabbitmq."""
_DATA_TYPE: Final = "datacontenttype"
_FORWARDED: Final = frozenset((*TRACE, "x-correlation-id"))

SERVICE: Final = "service"
FUNCTION: Final = "function"
NO_RECEIVER: Final = "nobody"

_TENANT_SOURCE_PREFIX: Final = "network.notifi."


def request_headers(message: Message) -> dict[str, str]:
    """Return the HTTP headers for delivering a message. Its body is sent unchanged."""
    content_type = _content_type(message)
    headers = {"content-type": quote(content_type, safe=UNQUOTED + ' "')} if content_type else {}
    for name, value in message.headers.items():
        attribute = _attribute_name(name)
        if attribute == _DATA_TYPE:
            continue
        if attribute:
            headers[PREFIX + attribute] = quote(_to_string(value), safe=UNQUOTED)
        elif name.lower() in _FORWARDED:
            headers[name.lower()] = quote(_to_string(value), safe=UNQUOTED)
    return headers


def event_attributes(message: Message) -> dict[str, str]:
    """Return the attributes of the event in a message. Empty if it is not an event."""
    if is_structured(_content_type(message)):
        return structured_attributes(message.body)
    by_attribute = {_attribute_name(name): _to_string(value) for name, value in message.headers.items()}
    return {name: value for name, value in by_attribute.items() if name}


def to_amqp_message(letter: DeadLetter, now: datetime.datetime) -> Message:
    """Return the message to publish for an event received over HTTP."""
    binary_attributes = {} if letter.structured else dict(letter.attributes)
    trace: dict[str, Any] = {name: binary_attributes.pop(name) for name in TRACE if name in binary_attributes}
    return Message(
        routing_key=letter.attributes["type"],
        message_id=None,
        content_type=letter.content_type or None,
        headers={**{PREFIX + name: value for name, value in binary_attributes.items()}, **trace},
        body=letter.body,
        timestamp=now,
    )


def reply_message(headers: Mapping[str, str], body: bytes, now: datetime.datetime) -> Message | None:
    """Return the message to publish for an HTTP response, or None if it is not an event.

    Header names are in lower case.
    """
    if "ce-specversion" not in headers or not headers.get("ce-type"):
        return None
    return Message(
        routing_key=headers["ce-type"],
        message_id=None,
        content_type=headers.get("content-type"),
        headers={PREFIX + name: value for name, value in header_attributes(headers).items()},
        body=body,
        timestamp=now,
    )


def _content_type(message: Message) -> str:
    """Return the content type from the header, which Knative reads, or else the AMQP property."""
    header_values = {
        _attribute_name(name) or name.lower(): _to_string(value) for name, value in message.headers.items()
    }
    amqp_type = message.content_type or ""
    if is_structured(amqp_type):
        return amqp_type
    return header_values.get("content-type") or header_values.get(_DATA_TYPE) or amqp_type


def _attribute_name(name: str) -> str:
    return next(
        (name.removeprefix(prefix).lower() for prefix in ATTRIBUTE_PREFIXES if name.startswith(prefix)), ""
    )


def _to_string(value: Any) -> str:
    """Format a value as a CloudEvents string."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, bytes | bytearray):
        return bytes(value).decode("utf-8", "replace")
    if isinstance(value, datetime.datetime):
        return (value if value.tzinfo else value.replace(tzinfo=datetime.UTC)).isoformat()
    return str(value)


class Ingress:
    """Publishes events to a topic exchange, with their type as routing key.

    Use it from one event loop only.
    """

    def __init__(self, connection: ReconnectingConnection, exchange: str, system: System = REAL) -> None:
        self._system = system
        self._connection = connection
        self._exchange = exchange

    async def publish(self, event: DeadLetter) -> None:
        """Return once the event is stored, or no queue accepts its type. Raises DependencyUnavailable."""
        message = to_amqp_message(event, self._system.now())
        key = message.routing_key.encode()[:255].decode(errors="ignore")
        try:
            await self._connection.publish(to_pika_message(message), self._exchange, key, mandatory=False)
        except AMQP_ERRORS as error:
            await self._connection.disconnect()
            raise DependencyUnavailable("RabbitMQ did not accept the event; resend it") from error

    async def close(self) -> None:
        """Close the connection."""
        await self._connection.disconnect()


@dataclass(frozen=True, kw_only=True)
class Destination:
    """Receiver of one event."""

    receiver: str
    """SERVICE or FUNCTION."""
    url: str
    timeout_seconds: float
    """Maximum wait for one response."""


@dataclass(frozen=True, kw_only=True)
class Routes:
    """The routing table that replaces all Triggers of an environment.

    The control plane receives the types that it accepts, and all custom events. A function receives
    `parser.start` events for its tenant (source) and name (subject).
    """

    service_url: str
    service_types: frozenset[str] = frozenset()
    """Event types for the control plane. Empty means all."""
    foreign_events_url: str = ""
    """URL of the control plane for custom events. If empty, it is derived from `service_url`."""
    service_timeout_seconds: float = 30.0
    function_url: str = ""
    """URL template for functions, with `{name}` and `{namespace}`.

    If it is empty, functions receive no events.
    """
    namespace: str = ""
    function_timeout_seconds: float = 330.0
    """Longer than the longest invocation (300 s).

    A delivery that times out first would be retried while the invocation still runs.
    """

    def destinations(self, attributes: Mapping[str, str]) -> list[Destination]:
        """Return an event's receivers. An event without a type goes to the control plane to be rejected."""
        event_type = attributes.get("type", "")
        targets = []
        if not event_type or not self.service_types or event_type in self.service_types:
            targets.append(self._service_destination(self.service_url))
        if event_type not in ("", START_EVENT) and self.service_types:
            default_url = urljoin(self.service_url, FOREIGN_EVENTS_PATH)
            targets.append(self._service_destination(self.foreign_events_url or default_url))
        function = self._function_destination(attributes) if event_type == START_EVENT else None
        return [*targets, function] if function else targets

    def _service_destination(self, url: str) -> Destination:
        return Destination(receiver=SERVICE, url=url, timeout_seconds=self.service_timeout_seconds)

    def _function_destination(self, attributes: Mapping[str, str]) -> Destination | None:
        source, subject = attributes.get("source", ""), attributes.get("subject", "")
        tenant = source.removeprefix(_TENANT_SOURCE_PREFIX)
        if not (self.function_url and subject and tenant) or tenant == source:
            return None
        name = function_name(tenant, subject)
        return Destination(
            receiver=FUNCTION,
            url=self.function_url.format(name=name, namespace=self.namespace),
            timeout_seconds=self.function_timeout_seconds,
        )


MAX_BACKOFF_SECONDS: Final = 30.0
_MAX_JITTER_FACTOR: Final = 1.5
"""Maximum jitter factor of a retry delay.

Without jitter, events that failed because another event crashed their function would meet that event on every
retry.
"""
_UNREADABLE_KEY: Final = "dlq.unreadable"
_UNSENDABLE: Final = 400
"""Status recorded in the dead letter of an event that cannot be sent over HTTP."""

DELIVERED: Final = "delivered"
DEAD_LETTERED: Final = "dead_lettered"
DROPPED: Final = "dropped"
"""Delivery outcomes: accepted by the receiver, stored as a dead letter, or had no receiver."""

_T = TypeVar("_T")

logger = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class DispatcherConfig:
    """Queue, routes and retries of a dispatcher."""

    queue: str
    routes: Routes
    reply_exchange: str = ""
    """Exchange for replies, with their type as routing key. If it is empty, replies are dropped."""
    prefetch: int = 10
    """Maximum number of events in flight, including those that wait for a retry."""
    retries: int = 5
    """Maximum number of retries after the first delivery."""
    first_wait_seconds: float = 1.0
    """Delay before the first retry. It doubles with each further retry."""
    most_replays: int = 3
    """An event that fails again after this many replays is poison."""


class SubscriberResponse(NamedTuple):
    """A subscriber's response. Status 0 means no response, and `body` then has the reason."""

    status: int
    headers: Mapping[str, str]
    body: bytes


class DeliveryMetrics(Protocol):
    """Metrics of deliveries."""

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count a finished event as DELIVERED, DEAD_LETTERED or, for NO_RECEIVER, DROPPED."""

    def count_retry(self, receiver: str) -> None:
        """Count a failed delivery that will be retried."""


class Dispatcher:
    """Delivers the events of one queue until it is stopped."""

    def __init__(
        self,
        server: Server,
        letters: DeadLetterStore,
        config: DispatcherConfig,
        metrics: DeliveryMetrics,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._server = server
        self._metrics = metrics
        self._replies = ReconnectingConnection(server)
        self._dead_letters = letters
        self._config = config
        self._http = urllib3.PoolManager(maxsize=config.prefetch, retries=False)
        # The default pool has one thread per CPU plus four, which is fewer than the events in flight.
        self._threads = system.executor(config.prefetch, "delivery")
        self._stopping = asyncio.Event()
        self.consuming = False
        """Whether the dispatcher is currently consuming from RabbitMQ."""
        self._in_flight: set[asyncio.Task[None]] = set()

    @property
    def in_flight(self) -> int:
        """Number of events in flight."""
        return len(self._in_flight)

    def stop(self) -> None:
        """Stop consuming. `run` returns when the events in flight finish or the grace period ends."""
        self._stopping.set()

    async def run(self, *, grace_seconds: float) -> None:
        """Deliver events until `stop` is called. Reconnect with backoff after a disconnect."""
        backoff = self._config.first_wait_seconds
        while not self._stopping.is_set():
            try:
                await self._serve(grace_seconds)
                backoff = self._config.first_wait_seconds
            except AMQP_ERRORS as error:
                logger.warning("RabbitMQ is unreachable: %s", repr(error))
                await self._pause(backoff)
                backoff = min(2 * backoff, MAX_BACKOFF_SECONDS)
        await self._dead_letters.close()
        await self._replies.disconnect()
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _serve(self, grace_seconds: float) -> None:
        connection = await connect(self._server)
        async with connection:
            closed = asyncio.Event()
            channel = await open_channel(connection, publisher_confirms=True)
            underlying = await channel.get_underlay_channel()
            # RabbitMQ may close the connection, close the channel (a delivery took too long), or cancel the
            # consumer (the queue was deleted). Each case needs its own callback, because closing a channel
            # leaves the connection open, and cancelling a consumer leaves the channel open.
            for callbacks in (connection.close_callbacks, channel.close_callbacks):
                callbacks.add(lambda *_: closed.set())
            underlying.on_consumer_cancel_callbacks.add(lambda _: closed.set())
            await channel.set_qos(prefetch_count=self._config.prefetch)
            queue = await channel.get_queue(self._config.queue, ensure=True)
            tag = await queue.consume(self._on_message)
            logger.info("consuming events from %s", self._config.queue)
            self.consuming = True
            waiters = [asyncio.create_task(event.wait()) for event in (closed, self._stopping)]
            await asyncio.wait(waiters, return_when=asyncio.FIRST_COMPLETED)
            self.consuming = False
            for task in waiters:
                task.cancel()
            if closed.is_set():
                await self._stop_deliveries(0)
                logger.warning("RabbitMQ stopped delivering events from %s; reconnecting", self._config.queue)
                return
            await queue.cancel(tag)
            await self._stop_deliveries(grace_seconds)

    async def _stop_deliveries(self, grace_seconds: float) -> None:
        """Wait for deliveries to finish. RabbitMQ redelivers the rest once the connection is closed."""
        if self._in_flight:
            await asyncio.wait(self._in_flight, timeout=grace_seconds)
        for task in self._in_flight:
            task.cancel()

    async def _on_message(self, incoming: AbstractIncomingMessage) -> None:
        task = asyncio.current_task()
        assert task is not None, "the client calls this in a task of its own"
        self._in_flight.add(task)
        try:
            await self._deliver(incoming, message_of(incoming))
        except* AMQP_ERRORS as errors:
            logger.warning("event not acknowledged; it will be redelivered: %s", repr(errors.exceptions[0]))
        finally:
            self._in_flight.discard(task)

    async def _deliver(self, incoming: AbstractIncomingMessage, message: Message) -> None:
        destinations = self._config.routes.destinations(await self._parse(message, event_attributes, message))
        if not destinations:
            self._metrics.count_delivery(NO_RECEIVER, DROPPED, 0.0)
        async with asyncio.TaskGroup() as group:
            for destination in destinations:
                group.create_task(self._deliver_to(message, destination))
        await incoming.ack()

    async def _deliver_to(self, message: Message, destination: Destination) -> None:
        started = self._system.monotonic()
        response = await self._post_with_retries(message, destination)
        if is_accepted := 200 <= response.status < 300:
            await self._publish_reply(response)
        else:
            # The event stays unacknowledged until the dead letter is stored.
            dead_letter = await self._to_dead_letter(message, destination, response)
            await self._retry_while_unavailable(
                lambda: self._dead_letters.put(dead_letter),
                lambda reason: logger.warning("failed to store a dead letter; will retry: %s", reason),
            )
        outcome = DELIVERED if is_accepted else DEAD_LETTERED
        self._metrics.count_delivery(destination.receiver, outcome, self._system.monotonic() - started)

    async def _post_with_retries(self, message: Message, destination: Destination) -> SubscriberResponse:
        for delay in itertools.islice(self._backoff_delays(), self._config.retries):
            response = await self._attempt(message, destination)
            if 200 <= response.status < 300 or not is_retryable_status(response.status):
                return response
            self._metrics.count_retry(destination.receiver)
            await asyncio.sleep(delay * self._system.random.uniform(1, _MAX_JITTER_FACTOR))
        return await self._attempt(message, destination)

    async def _attempt(self, message: Message, destination: Destination) -> SubscriberResponse:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._threads, self._post, message, destination)

    def _post(self, message: Message, destination: Destination) -> SubscriberResponse:
        try:
            response = self._http.request(
                "POST",
                destination.url,
                body=message.body,
                headers=request_headers(message),
                timeout=destination.timeout_seconds,
                redirect=False,
            )
        except urllib3.exceptions.HTTPError as error:
            return SubscriberResponse(0, {}, str(error).encode())
        except ValueError as error:  # AMQP allows attributes that HTTP does not
            return SubscriberResponse(
                _UNSENDABLE, {}, f"cannot encode the event as an HTTP request: {error}".encode()
            )
        headers = {name.lower(): value for name, value in response.headers.items()}
        return SubscriberResponse(response.status, headers, response.data)

    async def _publish_reply(self, response: SubscriberResponse) -> None:
        message = (
            reply_message(response.headers, response.body, self._system.now())
            if self._config.reply_exchange
            else None
        )
        if message is None:
            return
        exchange, key = self._config.reply_exchange, message.routing_key
        for delay in self._backoff_delays():
            try:
                await self._replies.publish(to_pika_message(message), exchange, key, mandatory=False)
                return
            except AMQP_ERRORS as error:
                logger.warning("failed to publish a reply; will retry: %s", repr(error))
                await self._replies.disconnect()
                await asyncio.sleep(delay)

    async def _to_dead_letter(
        self, message: Message, destination: Destination, response: SubscriberResponse
    ) -> Message:
        error_attributes = failure_attributes(response.status, destination.url, response.body)
        try:
            dead_letter = await self._parse(
                message, parse_dead_letter, [*request_headers(message).items()], message.body
            )
        except InvalidEvent:
            death_headers = {"x-death-reason": REJECTED, "x-original-routing-key": message.routing_key}
            headers = {name: value for name, value in message.headers.items() if not name.startswith("x-")}
            return dataclasses.replace(
                message,
                routing_key=_UNREADABLE_KEY,
                headers={**headers, **death_headers},
                timestamp=self._system.now(),
            )
        dead_letter = with_failure(dead_letter, error_attributes)
        config = self._config
        return to_stored_message(
            dead_letter, retries=config.retries, most_replays=config.most_replays, now=self._system.now()
        )

    async def _parse(self, message: Message, function: Callable[..., _T], *args: Any) -> _T:
        """Run a function on a message, which may be large."""
        read = partial(large_payloads.run, len(message.body), function, *args)
        return await self._retry_while_unavailable(
            read, lambda reason: logger.warning("failed to read an event; will retry: %s", reason)
        )

    async def _retry_while_unavailable(
        self, operation: Callable[[], Awaitable[_T]], on_error: Callable[[str], None]
    ) -> _T:
        """Run an operation, and retry it while a dependency is unavailable."""
        for delay in self._backoff_delays():
            try:
                return await operation()
            except DependencyUnavailable as error:
                on_error(error.message)
                await asyncio.sleep(delay)
        raise AssertionError("unreachable: the retry delays are infinite")

    def _backoff_delays(self) -> Iterator[float]:
        """Yield retry delays indefinitely."""
        delay = self._config.first_wait_seconds
        while True:
            yield delay
            delay = min(2 * delay, MAX_BACKOFF_SECONDS)

    async def _pause(self, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._stopping.wait()
