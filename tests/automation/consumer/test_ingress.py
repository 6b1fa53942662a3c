"""Events that come over HTTP on their way into RabbitMQ."""

import pytest

from automation.consumer import Ingress
from automation.dead_letters.letters import receive
from automation.errors import DependencyUnavailable

EVENT = receive({"ce-specversion": "1.0", "ce-id": "1", "ce-source": "s", "ce-type": "t"}.items(), b"{}")


class Link:
    """A connection to RabbitMQ that may fail."""

    def __init__(self, error=None):
        self.error, self.published, self.dropped = error, [], False

    async def publish(self, message, exchange, key, *, mandatory):
        if self.error:
            raise self.error
        self.published.append((message.body, exchange, key))

    async def drop(self):
        self.dropped = True


async def test_an_event_is_published_with_its_type_as_key():
    link = Link()

    await Ingress(link, "events").take(EVENT)

    assert link.published == [(b"{}", "events", "t")]


async def test_an_event_that_rabbitmq_does_not_take_is_to_be_sent_again():
    link = Link(OSError("reset"))

    with pytest.raises(DependencyUnavailable, match="send it again"):
        await Ingress(link, "events").take(EVENT)

    assert link.dropped, "the next event gets a new connection"
