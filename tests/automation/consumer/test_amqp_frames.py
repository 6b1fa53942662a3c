"""Compares the frames of the event path with pamqp's."""

import datetime
import random
from dataclasses import replace

import pamqp.frame
import pytest
from pamqp import commands, header

from automation.dead_letters import amqp_frames as frames
from automation.events.amqp_message import AmqpMessage
from tests.automation.factories import NOW

TIME = NOW.replace(microsecond=0)
VALUES = ["", "text", "é" * 300, True, -7, 2**40, TIME, ["a", 1], {"inner": "x"}, None]


def random_message(rng):
    return AmqpMessage(
        routing_key=rng.choice(["", "order.paid", "é" * 127]),
        message_id=rng.choice([None, "id-1"]),
        content_type=rng.choice([None, "text/plain"]),
        headers={f"ce-{rng.choice('aé')}{index}": rng.choice(VALUES) for index in range(rng.randrange(6))},
        body=rng.randbytes(rng.choice([0, 1, frames.MAX_FRAME_BYTES - 8, 300_000])),
        timestamp=rng.choice([None, TIME]),
    )


def payload_of(frame):
    return pamqp.frame.marshal(frame, 1)[frames.FRAME_START.size : -1]


@pytest.mark.parametrize("seed", range(30))
def test_pamqp_reads_published_message(seed):
    message = random_message(random.Random(seed))

    encoded = frames.encode_publish(message, "events", mandatory=True, expiration_ms=1500)

    method, head, *body = (pamqp.frame.unmarshal(frame)[2] for frame in encoded)
    assert (method.exchange, method.routing_key, method.mandatory) == ("events", message.routing_key, True)
    assert (head.properties.delivery_mode, head.properties.expiration) == (2, "1500")
    for name in ("headers", "content_type", "message_id", "timestamp"):
        assert getattr(head.properties, name) == getattr(message, name)
    assert (head.body_size, b"".join(part.value for part in body)) == (len(message.body), message.body)
    assert max(map(len, encoded)) <= frames.MAX_FRAME_BYTES


@pytest.mark.parametrize("seed", range(30))
def test_reads_message_of_pamqp(seed):
    rng = random.Random(seed)
    message = random_message(rng)
    fields = {name: getattr(message, name) for name in ("headers", "content_type", "message_id", "timestamp")}
    properties = commands.Basic.Properties(**fields, delivery_mode=2, priority=rng.choice([None, 3]))
    head = payload_of(header.ContentHeader(body_size=len(message.body), properties=properties))
    deliver = payload_of(commands.Basic.Deliver("12", 2**40, True, "events", message.routing_key))

    assert frames.decode_deliver(deliver) == (b"12", 2**40, message.routing_key)
    assert frames.decode_body_size(head) == len(message.body)
    assert frames.decode_message(message.routing_key, head, message.body) == message


def test_damaged_properties_raise_only_value_errors():
    rng = random.Random(1)
    message = replace(
        random_message(rng), headers=dict(zip("abcdefghij", VALUES, strict=True)), timestamp=TIME
    )
    head, errors = frames.encode_publish(message, "")[1][frames.FRAME_START.size : -1], 0
    for _ in range(2000):
        damaged = bytearray(head)
        damaged[rng.randrange(14, len(head))] = rng.randrange(256)
        try:
            timestamp = frames.decode_message("", bytes(damaged), b"").timestamp
            assert timestamp is None or isinstance(timestamp, datetime.datetime)
        except ValueError:
            errors += 1
    assert errors


@pytest.mark.parametrize("headers", [{"x" * 256: ""}, {"x": "y" * frames.MAX_FRAME_BYTES}])
def test_rejects_what_would_close_the_connection(headers):
    with pytest.raises(ValueError, match="bytes"):
        frames.encode_publish(replace(random_message(random.Random(0)), headers=headers), "")
