"""Messages are published over a new connection after RabbitMQ closed an idle one."""

import contextlib
from unittest.mock import AsyncMock, Mock

import pytest
from aio_pika.exceptions import ConnectionClosed, DeliveryError

from automation.dead_letters import rabbitmq
from tests.automation.tables import cases

CLOSED = ConnectionClosed(320, "closed")


def connection(outcomes):
    """Return a connection whose publishing ends with the next of these; None is a confirmation."""
    made = AsyncMock(is_closed=False, connected=Mock())
    made.channel.return_value = made.get_exchange.return_value = made
    made.publish.side_effect = outcomes
    return made


@cases(
    closed_meanwhile=([[None, CLOSED], [None]], None),
    a_new_one_fails=([[CLOSED]], ConnectionClosed),
    the_broker_refuses=([[None, DeliveryError(None, None)]], DeliveryError),
    the_broker_is_silent=([[None, TimeoutError()]], TimeoutError),
)
async def test_only_a_connection_closed_since_its_last_use_is_made_again(outcomes, error, monkeypatch):
    granted, link = [*map(connection, outcomes)], rabbitmq.Link(None)
    monkeypatch.setattr(rabbitmq, "connect", AsyncMock(side_effect=granted))
    with pytest.raises(error) if error else contextlib.nullcontext():
        for message in ("first", "second"):
            await link.publish(message, "exchange", "key", mandatory=True)
        assert (granted[0].close.called, granted[1].publish.call_args.args[0]) == (True, "second")
    assert [one.publish.call_count for one in granted] == [*map(len, outcomes)]
