"""Reads the dead letters of Knative's Broker from a queue that is bound to the Broker's exchange for them.

The Broker's own dispatcher drops a dead letter that its sink does not accept within a minute, and the spec of
a Broker cannot be changed. In this queue, dead letters wait for as long as the service is down.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

import aiormq.abc

from automation.dead_letters.amqp_decoding import to_message
from automation.dead_letters.rabbitmq_connections import AMQP_ERRORS, connect, open_query_channel
from automation.errors import DependencyUnavailable
from automation.events.amqp_message import AmqpMessage
from automation.events.http_binding import PREFIX, TRACE
from components.manifests.amqp_variables import Server

_RETRY_SECONDS: Final = 2.0
_NO_TIME: Final = ("time", "0001-01-01T00:00:00Z")
"""What eventing-rabbitmq writes for an event without a time."""

logger = logging.getLogger(__name__)

_Receiver = Callable[[dict[str, str], bytes], Awaitable[None]]


async def forward_dead_letters(server: Server, queue: str, receive: _Receiver) -> None:
    """Pass each dead letter's HTTP headers and body to `receive`, one at a time, until cancelled."""
    while True:
        try:
            async with await connect(server) as connection:
                await _consume(await open_query_channel(connection), queue, receive)
        except (DependencyUnavailable, *AMQP_ERRORS) as error:
            logger.warning("the Broker's dead letters have to wait: %r", error)
        await asyncio.sleep(_RETRY_SECONDS)


async def _consume(channel: aiormq.abc.AbstractChannel, queue: str, receive: _Receiver) -> None:
    """Return when the channel closes or the queue is deleted. A dead letter in progress is requeued."""
    deliveries = asyncio.Queue[aiormq.abc.DeliveredMessage | None]()
    channel.closing.add_done_callback(lambda _: deliveries.put_nowait(None))
    channel.on_consumer_cancel_callbacks.add(lambda _: deliveries.put_nowait(None))
    await channel.basic_qos(prefetch_count=1)
    await channel.basic_consume(queue, deliveries.put)
    while delivery := await deliveries.get():
        message = to_message(delivery.routing_key or "", delivery.header.properties, delivery.body)
        tag = delivery.delivery_tag or 0
        try:
            await receive(_to_http_headers(message), message.body)
        except DependencyUnavailable:
            raise
        except Exception:
            logger.exception("cannot read a dead letter; RabbitMQ stores it as it is")
            await channel.basic_reject(tag, requeue=False)
        else:
            await channel.basic_ack(tag)


def _to_http_headers(message: AmqpMessage) -> dict[str, str]:
    """Return the headers that the Broker's dispatcher would send (eventing-rabbitmq, pkg/rabbit)."""
    headers = {}
    for name, value in message.headers.items():
        if not name.startswith("x-") and value != "" and (name, value) != _NO_TIME:
            header = name if name in ("content-type", *TRACE) else PREFIX + name
            headers[header] = str(value).encode().decode("latin-1")
    return headers
