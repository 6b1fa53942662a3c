"""Delivers RabbitMQ's events without Knative Eventing, as a Broker's ingress and its dispatchers do.

An event is acknowledged once each receiver has accepted it and its reply is published, or its dead letter is
stored. After an earlier failure RabbitMQ delivers it again. An event that is refused for good becomes a dead
letter at once; eventing-rabbitmq's dispatcher acknowledges it, and it is lost.

This process waits between retries, with the event unacknowledged, for less than a minute in all. That is far
below RabbitMQ's consumer timeout. Events under way at the same time may be delivered in any order.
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

from automation import long_messages
from automation.dead_letters.letters import (
    REJECTED,
    Letter,
    Letters,
    Message,
    explanations,
    inside,
    is_worth_a_retry,
    keep,
    receive,
    with_failure,
)
from automation.dead_letters.rabbitmq import FAILURES, Link, Server, amqp, connect, message_of, open_channel
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import header_attributes
from automation.events.http_binding import PREFIX, TRACE, UNQUOTED, is_structured
from components.event_paths import FOREIGN_EVENTS_PATH
from components.manifests.function import START_EVENT
from components.naming import function_name
from state_storage.system import REAL, System

PREFIXES: Final = ("cloudEvents:", "cloudEvents_", PREFIX)
"""Of attributes in messages: by the CloudEvents AMQP binding 1.0.2, and by eventing-rabbitmq."""
_DATA_TYPE: Final = "datacontenttype"
_FORWARDED: Final = frozenset((*TRACE, "x-correlation-id"))

SERVICE: Final = "service"
FUNCTION: Final = "function"
NOBODY: Final = "nobody"

_SOURCE: Final = "network.notifi."


def request(message: Message) -> dict[str, str]:
    """Return the HTTP headers that deliver a message; the body stays that of the message."""
    content_type = _content_type(message)
    headers = {"content-type": quote(content_type, safe=UNQUOTED + ' "')} if content_type else {}
    for name, value in message.headers.items():
        attribute = _attribute(name)
        if attribute == _DATA_TYPE:
            continue
        if attribute:
            headers[PREFIX + attribute] = quote(_text(value), safe=UNQUOTED)
        elif name.lower() in _FORWARDED:
            headers[name.lower()] = quote(_text(value), safe=UNQUOTED)
    return headers


def attributes(message: Message) -> dict[str, str]:
    """Return the attributes of the event in a message; empty if it is no event."""
    if is_structured(_content_type(message)):
        return inside(message.body)
    found = {_attribute(name): _text(value) for name, value in message.headers.items()}
    return {name: value for name, value in found.items() if name}


def published(letter: Letter, now: datetime.datetime) -> Message:
    """Return the message to publish for an event that came over HTTP."""
    beside = {} if letter.structured else dict(letter.attributes)
    trace: dict[str, Any] = {name: beside.pop(name) for name in TRACE if name in beside}
    return Message(
        routing_key=letter.attributes["type"],
        message_id=None,
        content_type=letter.content_type or None,
        headers={**{PREFIX + name: value for name, value in beside.items()}, **trace},
        body=letter.body,
        timestamp=now,
    )


def reply(headers: Mapping[str, str], body: bytes, now: datetime.datetime) -> Message | None:
    """Return the message to publish for an HTTP response; None if it is no event.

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
    """Return the content type: the header's, which Knative's source reads, else that of the AMQP property."""
    named = {_attribute(name) or name.lower(): _text(value) for name, value in message.headers.items()}
    said = message.content_type or ""
    if is_structured(said):
        return said
    return named.get("content-type") or named.get(_DATA_TYPE) or said


def _attribute(name: str) -> str:
    return next((name.removeprefix(prefix).lower() for prefix in PREFIXES if name.startswith(prefix)), "")


def _text(value: Any) -> str:
    """Return a value as text in the format of CloudEvents."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, bytes | bytearray):
        return bytes(value).decode("utf-8", "replace")
    if isinstance(value, datetime.datetime):
        return (value if value.tzinfo else value.replace(tzinfo=datetime.UTC)).isoformat()
    return str(value)


class Ingress:
    """Publishes events to a topic exchange, with their type as routing key. For one event loop."""

    def __init__(self, link: Link, exchange: str, system: System = REAL) -> None:
        self._system = system
        self._link = link
        self._exchange = exchange

    async def take(self, event: Letter) -> None:
        """Return once the event is stored, or no queue accepts its type. Raises DependencyUnavailable."""
        message = published(event, self._system.now())
        key = message.routing_key.encode()[:255].decode(errors="ignore")
        try:
            await self._link.publish(amqp(message), self._exchange, key, mandatory=False)
        except FAILURES as error:
            await self._link.drop()
            raise DependencyUnavailable("RabbitMQ did not accept the event; resend it") from error

    async def close(self) -> None:
        """Close the connection."""
        await self._link.drop()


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
    """Routing table, in place of all Triggers of an environment.

    The service gets the types that it accepts, and all events for functions that take them. A function gets
    `parser.start` for its third party (source) and parser (subject).
    """

    service_url: str
    service_types: frozenset[str] = frozenset()
    """Event types for the service; empty: all."""
    foreign_events_url: str = ""
    """URL of the service for events that functions take; empty: a path beside `service_url`."""
    service_timeout_seconds: float = 30.0
    function_url: str = ""
    """URL of functions, with `{name}` and `{namespace}` to be filled in; empty: functions get no events."""
    namespace: str = ""
    function_timeout_seconds: float = 330.0
    """Longer than the longest call (300 s): a delivery that ends before its call is repeated while the call
    still runs."""

    def of(self, attributes: Mapping[str, str]) -> list[Destination]:
        """Return the receivers of an event; one without a type goes to the service, which refuses it."""
        event_type = attributes.get("type", "")
        found = []
        if not event_type or not self.service_types or event_type in self.service_types:
            found.append(self._service(self.service_url))
        if event_type not in ("", START_EVENT) and self.service_types:
            beside = urljoin(self.service_url, FOREIGN_EVENTS_PATH)
            found.append(self._service(self.foreign_events_url or beside))
        function = self._function(attributes) if event_type == START_EVENT else None
        return [*found, function] if function else found

    def _service(self, url: str) -> Destination:
        return Destination(receiver=SERVICE, url=url, timeout_seconds=self.service_timeout_seconds)

    def _function(self, attributes: Mapping[str, str]) -> Destination | None:
        source, parser = attributes.get("source", ""), attributes.get("subject", "")
        third_party = source.removeprefix(_SOURCE)
        if not (self.function_url and parser and third_party) or third_party == source:
            return None
        name = function_name(third_party, parser)
        return Destination(
            receiver=FUNCTION,
            url=self.function_url.format(name=name, namespace=self.namespace),
            timeout_seconds=self.function_timeout_seconds,
        )


LONGEST_WAIT_SECONDS: Final = 30.0
_SPREAD: Final = 1.5
"""Largest factor of a wait before a retry. Events that failed because another one ended their function's
process would otherwise meet that one at every try."""
_UNREADABLE_KEY: Final = "dlq.unreadable"
_UNSENDABLE: Final = 400
"""Status in the dead letter of an event that no receiver can get."""

DELIVERED: Final = "delivered"
DEAD: Final = "dead_lettered"
DROPPED: Final = "dropped"
"""Accepted by its receiver; stored as a dead letter; without a receiver."""

_T = TypeVar("_T")

logger = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class DispatcherConfig:
    """Queue, routes and retries of a dispatcher."""

    queue: str
    routes: Routes
    reply_exchange: str = ""
    """Exchange for replies, with their type as routing key; empty: replies are dropped."""
    prefetch: int = 10
    """Maximum number of events under way, including those that wait for a retry."""
    retries: int = 5
    """Maximum number of retries after the first delivery."""
    first_wait_seconds: float = 1.0
    """Wait before the first retry; doubled before each further one."""
    most_replays: int = 3
    """An event that fails again after this many replays is poison."""


class SubscriberResponse(NamedTuple):
    """Response of a subscriber; status 0 means none, for the reason in `body`."""

    status: int
    headers: Mapping[str, str]
    body: bytes


class Counts(Protocol):
    """Metrics of deliveries."""

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count a finished event: DELIVERED or DEAD; for NOBODY, DROPPED."""

    def count_retry(self, receiver: str) -> None:
        """Count a failed delivery that will be retried."""


class Dispatcher:
    """Delivers the events of one queue until it is stopped."""

    def __init__(
        self, server: Server, letters: Letters, route: DispatcherConfig, counts: Counts, system: System = REAL
    ) -> None:
        self._system = system
        self._server = server
        self._counts = counts
        self._replies = Link(server)
        self._letters = letters
        self._route = route
        self._http = urllib3.PoolManager(maxsize=route.prefetch, retries=False)
        # The default pool has a thread for each CPU and four more: fewer than events under way.
        self._threads = system.executor(route.prefetch, "delivery")
        self._ending = asyncio.Event()
        self.consuming = False
        """Whether RabbitMQ sends events at the moment."""
        self._under_way: set[asyncio.Task[None]] = set()

    @property
    def under_way(self) -> int:
        """Number of events under way."""
        return len(self._under_way)

    def end(self) -> None:
        """Take no more events; `run` returns once those under way have ended, or its grace period has."""
        self._ending.set()

    async def run(self, *, grace_seconds: float) -> None:
        """Deliver events until `end` is called; connect again, with growing waits, after a disconnect."""
        wait = self._route.first_wait_seconds
        while not self._ending.is_set():
            try:
                await self._serve(grace_seconds)
                wait = self._route.first_wait_seconds
            except FAILURES as error:
                logger.warning("RabbitMQ is unreachable: %s", repr(error))
                await self._pause(wait)
                wait = min(2 * wait, LONGEST_WAIT_SECONDS)
        await self._letters.close()
        await self._replies.drop()
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _serve(self, grace_seconds: float) -> None:
        connection = await connect(self._server)
        async with connection:
            closed = asyncio.Event()
            channel = await open_channel(connection, publisher_confirms=True)
            underlying = await channel.get_underlay_channel()
            # RabbitMQ may close the connection, close the channel (a delivery took too long), or cancel the
            # consumer (the queue was deleted). The later ones leave the earlier ones open.
            for goodbyes in (connection.close_callbacks, channel.close_callbacks):
                goodbyes.add(lambda *_: closed.set())
            underlying.on_consumer_cancel_callbacks.add(lambda _: closed.set())
            await channel.set_qos(prefetch_count=self._route.prefetch)
            queue = await channel.get_queue(self._route.queue, ensure=True)
            tag = await queue.consume(self._take)
            logger.info("consuming events from %s", self._route.queue)
            self.consuming = True
            waits = [asyncio.create_task(event.wait()) for event in (closed, self._ending)]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            self.consuming = False
            for task in waits:
                task.cancel()
            if closed.is_set():
                await self._stop_deliveries(0)
                logger.warning("RabbitMQ stopped delivering events from %s; reconnecting", self._route.queue)
                return
            await queue.cancel(tag)
            await self._stop_deliveries(grace_seconds)

    async def _stop_deliveries(self, grace_seconds: float) -> None:
        """Wait for deliveries to end. RabbitMQ repeats the others once the connection is closed."""
        if self._under_way:
            await asyncio.wait(self._under_way, timeout=grace_seconds)
        for task in self._under_way:
            task.cancel()

    async def _take(self, incoming: AbstractIncomingMessage) -> None:
        task = asyncio.current_task()
        assert task is not None, "the client calls this in a task of its own"
        self._under_way.add(task)
        try:
            await self._deliver(incoming, message_of(incoming))
        except* FAILURES as errors:
            logger.warning("event not acknowledged; it will be redelivered: %s", repr(errors.exceptions[0]))
        finally:
            self._under_way.discard(task)

    async def _deliver(self, incoming: AbstractIncomingMessage, message: Message) -> None:
        destinations = self._route.routes.of(await self._read(message, attributes, message))
        if not destinations:
            self._counts.count_delivery(NOBODY, DROPPED, 0.0)
        async with asyncio.TaskGroup() as group:
            for destination in destinations:
                group.create_task(self._hand_over(message, destination))
        await incoming.ack()

    async def _hand_over(self, message: Message, destination: Destination) -> None:
        began = self._system.monotonic()
        answer = await self._post_with_retries(message, destination)
        if is_taken := 200 <= answer.status < 300:
            await self._publish_reply(answer)
        else:
            # Until the letter is stored the event stays unacknowledged.
            letter = await self._letter(message, destination, answer)
            await self._patiently(
                lambda: self._letters.put(letter),
                lambda why: logger.warning("failed to store a dead letter; will retry: %s", why),
            )
        outcome = DELIVERED if is_taken else DEAD
        self._counts.count_delivery(destination.receiver, outcome, self._system.monotonic() - began)

    async def _post_with_retries(self, message: Message, destination: Destination) -> SubscriberResponse:
        for wait in itertools.islice(self._waits(), self._route.retries):
            answer = await self._attempt(message, destination)
            if 200 <= answer.status < 300 or not is_worth_a_retry(answer.status):
                return answer
            self._counts.count_retry(destination.receiver)
            await asyncio.sleep(wait * self._system.random.uniform(1, _SPREAD))
        return await self._attempt(message, destination)

    async def _attempt(self, message: Message, destination: Destination) -> SubscriberResponse:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._threads, self._post, message, destination)

    def _post(self, message: Message, destination: Destination) -> SubscriberResponse:
        try:
            answered = self._http.request(
                "POST",
                destination.url,
                body=message.body,
                headers=request(message),
                timeout=destination.timeout_seconds,
                redirect=False,
            )
        except urllib3.exceptions.HTTPError as error:
            return SubscriberResponse(0, {}, str(error).encode())
        except ValueError as error:  # AMQP allows attributes that HTTP does not
            return SubscriberResponse(
                _UNSENDABLE, {}, f"cannot encode the event as an HTTP request: {error}".encode()
            )
        headers = {name.lower(): value for name, value in answered.headers.items()}
        return SubscriberResponse(answered.status, headers, answered.data)

    async def _publish_reply(self, answer: SubscriberResponse) -> None:
        replied = (
            reply(answer.headers, answer.body, self._system.now()) if self._route.reply_exchange else None
        )
        if replied is None:
            return
        exchange, key = self._route.reply_exchange, replied.routing_key
        for wait in self._waits():
            try:
                await self._replies.publish(amqp(replied), exchange, key, mandatory=False)
                return
            except FAILURES as error:
                logger.warning("failed to publish a reply; will retry: %s", repr(error))
                await self._replies.drop()
                await asyncio.sleep(wait)

    async def _letter(
        self, message: Message, destination: Destination, answer: SubscriberResponse
    ) -> Message:
        told = explanations(answer.status, destination.url, answer.body)
        try:
            letter = await self._read(message, receive, [*request(message).items()], message.body)
        except InvalidEvent:
            why = {"x-death-reason": REJECTED, "x-original-routing-key": message.routing_key}
            headers = {name: value for name, value in message.headers.items() if not name.startswith("x-")}
            return dataclasses.replace(
                message, routing_key=_UNREADABLE_KEY, headers={**headers, **why}, timestamp=self._system.now()
            )
        letter = with_failure(letter, told)
        route = self._route
        return keep(letter, retries=route.retries, most_replays=route.most_replays, now=self._system.now())

    async def _read(self, message: Message, function: Callable[..., _T], *given: Any) -> _T:
        """Return a function's result for a message, which may be long."""
        read = partial(long_messages.run, len(message.body), function, *given)
        return await self._patiently(
            read, lambda why: logger.warning("failed to read an event; will retry: %s", why)
        )

    async def _patiently(self, do: Callable[[], Awaitable[_T]], tell: Callable[[str], None]) -> _T:
        """Do something, again and again while a dependency is unavailable."""
        for wait in self._waits():
            try:
                return await do()
            except DependencyUnavailable as error:
                tell(error.message)
                await asyncio.sleep(wait)
        raise AssertionError("unreachable: the retry delays are infinite")

    def _waits(self) -> Iterator[float]:
        """Yield the waits before further retries, without an end."""
        wait = self._route.first_wait_seconds
        while True:
            yield wait
            wait = min(2 * wait, LONGEST_WAIT_SECONDS)

    async def _pause(self, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._ending.wait()
