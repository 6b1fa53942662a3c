"""Receives messages whose properties pamqp cannot decode.

RabbitMQ stores any bytes in a property, such as a timestamp in microseconds or a name that is not UTF-8, and
keeps them when it dead-letters the message. pamqp then raises an error that closes the connection, before the
message can be acknowledged. aio-pika has no hook for this, so `install` wraps pamqp's entry point.
"""

import contextlib
import datetime
import struct
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

import pamqp.frame
from pamqp import commands, decode, header
from pamqp.exceptions import UnmarshalingException

from automation.dead_letters import amqp_frames
from automation.dead_letters.causes import last_death
from automation.events.amqp_message import AmqpMessage

_ERRORS: Final = (UnmarshalingException, ValueError, ArithmeticError, OSError, RecursionError)
_FRAME_START: Final = struct.Struct(">BHI")
"""Type, channel and payload size."""
_HEADER_FRAME: Final = 2
_HEADER_START: Final = struct.Struct(">4xQH")
"""Body size and property flags."""
_DELIVER: Final = struct.pack(">I", commands.Basic.Deliver.index)
_GET_OK: Final = struct.pack(">I", commands.Basic.GetOk.index)
_FIXED_SIZES: Final = {"octet": 1, "timestamp": 8}
_VALUE_SIZES: Final = {
    code: size
    for size, codes in {0: b"V", 1: b"tbB", 2: b"su", 4: b"Iif", 5: b"D", 8: b"lLdT"}.items()
    for code in codes
}
"""The size of a header's value, by its type code. The other types start with their size."""

_unmarshal_strictly: Final = pamqp.frame.unmarshal


def install() -> None:
    """Make every AMQP connection of this process skip the parts of a message that it cannot decode."""
    pamqp.frame.unmarshal = _unmarshal


def decode_dead_letter(routing_key: str, payload: bytes, body: bytes) -> AmqpMessage:
    """Like `decode_message`, but keep every readable header, and the bytes of those that are not text."""
    with contextlib.suppress(ValueError):
        message = amqp_frames.decode_message(routing_key, payload, body)
        if not any(isinstance(value, str) and "\ufffd" in value for value in message.headers.values()):
            return message if message.timestamp else replace(message, timestamp=_died_at(message.headers))
    return to_message(routing_key, _read_content_header(payload).properties, body)


def to_message(routing_key: str, properties: commands.Basic.Properties, body: bytes) -> AmqpMessage:
    """Return a dead letter. Its time is that of the sink, or else that of RabbitMQ's `x-death`."""
    headers: dict[str, Any] = dict(properties.headers or {})
    return AmqpMessage(
        routing_key=routing_key,
        message_id=properties.message_id,
        content_type=properties.content_type,
        headers=headers,
        body=body,
        timestamp=properties.timestamp or _died_at(headers),
    )


def _died_at(headers: Mapping[str, Any]) -> datetime.datetime | None:
    time = last_death(headers).get("time")
    return time if isinstance(time, datetime.datetime) else None


def _unmarshal(data_in: bytes) -> tuple[int, int, pamqp.frame.FrameTypes]:
    try:
        return _unmarshal_strictly(data_in)
    except _ERRORS:
        kind, channel, size = _FRAME_START.unpack_from(data_in)
        payload, length = data_in[_FRAME_START.size :][:size], _FRAME_START.size + size + 1
        if kind == _HEADER_FRAME:
            return length, channel, _read_content_header(payload)
        if payload.startswith(_DELIVER):
            return length, channel, _read_delivery(payload)
        if payload.startswith(_GET_OK):
            tag, count = decode.long_long_int(payload[len(_GET_OK) :])[1], int.from_bytes(payload[-4:])
            return length, channel, commands.Basic.GetOk(tag, routing_key="", message_count=count)
        raise


def _read_delivery(payload: bytes) -> commands.Basic.Deliver:
    """Return a delivery without its routing key, which is the only part that its sender chose."""
    size, consumer_tag = decode.short_str(payload[len(_DELIVER) :])
    delivery_tag = decode.long_long_int(payload[len(_DELIVER) + size :])[1]
    return commands.Basic.Deliver(consumer_tag, delivery_tag, routing_key="")


def _read_content_header(payload: bytes) -> header.ContentHeader:
    body_size, flags = _HEADER_START.unpack_from(payload)
    properties, rest = commands.Basic.Properties(), payload[_HEADER_START.size :]
    for name in (name for name in properties.attributes() if flags & properties.flags[name]):
        kind = properties.amqp_type(name)
        size = _FIXED_SIZES.get(kind) or _prefixed_size(rest, 4 if kind == "table" else 1)
        data, rest = rest[:size], rest[size:]
        with contextlib.suppress(*_ERRORS):
            value = dict(_read_table(data[4:])) if kind == "table" else decode.by_type(data, kind)[1]
            setattr(properties, name, value)
    return header.ContentHeader(0, body_size, properties)


def _read_table(fields: bytes) -> Iterator[tuple[str, Any]]:
    """Yield the readable fields of a table."""
    position = 0
    while (start := position) < len(fields):
        name_end = start + 1 + fields[start]
        size = _VALUE_SIZES.get(fields[name_end])
        position = name_end + 1 + (_prefixed_size(fields[name_end + 1 :], 4) if size is None else size)
        with contextlib.suppress(*_ERRORS):
            yield fields[start + 1 : name_end].decode(), decode.embedded_value(fields[name_end:position])[1]


def _prefixed_size(data: bytes, prefix_bytes: int) -> int:
    """Return the size of a value that starts with its length, including that prefix."""
    return prefix_bytes + int.from_bytes(data[:prefix_bytes])
