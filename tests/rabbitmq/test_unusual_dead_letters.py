"""Tests with a real RabbitMQ that no single dead letter breaks listing, replaying or purging."""

import base64
import json
import os
import re
import struct
from pathlib import Path

import aiormq
import pytest
from pamqp import commands

from automation.events.size_limits import MAX_DELIVERY_BYTES
from components.manifests.dead_letters import COMPUTE
from tests.rabbitmq.conftest import ARGS, TYPE
from tests.rabbitmq.sinks import LETTER, ids, list_dead_letters, spawn
from tests.support.waiting import eventually

FLAGS = commands.Basic.Properties.flags
MICROSECONDS = struct.pack(">Q", 1_800_000_000_000_000)


def sized(data):
    return struct.pack(">I", len(data)) + data


def field(name, value):
    return bytes([len(name)]) + name + value


def event_headers(*more, event_type=TYPE):
    attributes = {"id": "odd", "source": "shop", "specversion": "1.0", "type": event_type}
    fields = [field(f"ce-{name}".encode(), b"S" + sized(text.encode())) for name, text in attributes.items()]
    return sized(b"".join([*more, *fields]))


class RawProperties(commands.Basic.Properties):
    """Properties as bytes, which pamqp would refuse to encode."""

    def __init__(self, encoded):
        super().__init__()
        names = sorted(encoded, key=FLAGS.get, reverse=True)
        self.encoded = struct.pack(">H", sum(map(FLAGS.get, names))) + b"".join(map(encoded.get, names))

    def marshal(self):
        return self.encoded


async def publish_raw(rabbit, vhost, queue, properties):
    connection = await aiormq.connect(f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}")
    try:
        channel = await connection.channel()
        await channel.basic_publish(b"{}", routing_key=queue, properties=RawProperties(properties))
    finally:
        await connection.close()


UNUSUAL = {
    "timestamp": {"timestamp": MICROSECONDS},
    "timestamp in a header": {"headers": event_headers(field(b"at", b"T" + MICROSECONDS))},
    "header name": {"headers": event_headers(field(b"\xff", b"t\x01"))},
    "nested header": {
        "headers": event_headers(field(b"in", b"F" + sized(field(b"at", b"T" + MICROSECONDS))))
    },
    "message ID": {"message_id": b"\x02\xff\xfe"},
    "long type": {"headers": event_headers(event_type="a" * 300)},
}


@pytest.mark.parametrize("properties", UNUSUAL.values(), ids=UNUSUAL)
async def test_unusual_message_is_listed_and_replayed(start, rabbit, vhost, taker, properties):
    await publish_raw(rabbit, vhost, ARGS.dead_letter_queue, {"headers": event_headers(), **properties})
    sink = start()
    sink.store(id="usual")

    listed = list_dead_letters(sink)
    report = sink.api_request("POST", "/api/dlq/replay").json()

    assert (sorted(ids(listed)), listed["complete"]) == (["odd", "usual"], True)
    assert (report["replayed"], report["failed"]) == (2, 0)
    eventually(lambda: len(taker) == 2)


async def test_message_that_rabbitmq_dead_lettered_is_purged(start, rabbit, vhost):
    await publish_raw(rabbit, vhost, ARGS.events_queue, {"timestamp": MICROSECONDS})
    rabbit.reject_next(vhost, ARGS.events_queue)
    sink = start()

    (letter,) = eventually(lambda: list_dead_letters(sink)["letters"])
    purged = sink.api_request("POST", "/api/dlq/purge", json={"confirm": True}).json()["purged"]

    assert (letter["kept_at"] is not None, purged, list_dead_letters(sink)["total"]) == (True, 1, 0)


async def test_message_that_cannot_be_published_again_fails_alone(start, rabbit, vhost, taker):
    padding = field(b"padding", b"S" + sized(b"x" * (128 * 1024 - 200)))
    await publish_raw(rabbit, vhost, ARGS.dead_letter_queue, {"headers": event_headers(padding)})
    sink = start()
    sink.store(id="usual")

    report = sink.api_request("POST", "/api/dlq/replay").json()

    assert (report["replayed"], "too large" in report["failures"][0]["error"]) == (1, True)


def test_largest_rejected_event_is_stored_listed_and_replayed_within_the_memory_limit(start, taker):
    sink = start(launch=spawn, PATIENCE_SECONDS="20")
    event = {"id": "large", "source": "shop", "specversion": "1.0", "type": TYPE}
    event["data_base64"] = base64.b64encode(os.urandom(MAX_DELIVERY_BYTES)).decode()
    response = {"functionName": "f", "namespace": "n", "deadLetter": {"status": 422, "event": event}}
    headers = {name: value for name, value in LETTER.items() if "knativeerror" not in name}

    statuses = [
        sink.post(headers | {"ce-deadletter": "true"}, json.dumps(response).encode()).status_code
        for _ in range(2)
    ]

    sizes = [letter["size_bytes"] for letter in list_dead_letters(sink)["letters"]]
    assert (statuses, sizes) == ([202] * 2, [MAX_DELIVERY_BYTES] * 2)
    assert sink.api_request("POST", "/api/dlq/replay", json={"force": True}).json()["replayed"]
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{sink.process.pid}/status").read_text())
    assert int(peak[1]) < 0.8 * COMPUTE.memory_limits * 1024
