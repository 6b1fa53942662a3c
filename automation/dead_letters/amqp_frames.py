"""Encodes and decodes the AMQP 0-9-1 frames that occur for every event.

pamqp handles all other frames, and header values that are not strings. Its generic code takes several times
as long as the cases here.
"""

import contextlib
import datetime
import functools
import struct
from collections.abc import Mapping
from typing import Any, Final

from pamqp import commands, decode, encode

from automation.events.amqp_message import AmqpMessage
from automation.events.size_limits import MAX_MESSAGE_BYTES

METHOD: Final = 1
HEADER: Final = 2
BODY: Final = 3
"""Frame types."""
CHANNEL: Final = 1
"""The only channel of a connection."""
FRAME_START: Final = struct.Struct(">BHI")
"""Type, channel and payload size."""
FRAME_OVERHEAD: Final = FRAME_START.size + 1
MAX_FRAME_BYTES: Final = 128 * 1024
MAX_SHORT_STRING_BYTES: Final = 255

DELIVER: Final = struct.pack(">I", commands.Basic.Deliver.index)
ACK: Final = struct.pack(">I", commands.Basic.Ack.index)
NACK: Final = struct.pack(">I", commands.Basic.Nack.index)
"""The first bytes of these methods' payloads."""
SETTLEMENT: Final = struct.Struct(">4sQB")
"""The payload of ACK and NACK: method, delivery tag and flags. The lowest flag is `multiple`."""

_END: Final = b"\xce"
_PUBLISH: Final = struct.pack(">IH", commands.Basic.Publish.index, 0)
_HEADER_START: Final = struct.Struct(">HHQH")
"""Class, weight, body size and property flags."""
_STRING: Final = struct.Struct(">cI")
_UINT32: Final = struct.Struct(">I")
_UINT64: Final = struct.Struct(">Q")
_FLAGS: Final = commands.Basic.Properties.flags
_CONTENT_TYPE: Final = _FLAGS["content_type"]
_MESSAGE_ID: Final = _FLAGS["message_id"]
_TIMESTAMP: Final = _FLAGS["timestamp"]
_EXPIRATION: Final = _FLAGS["expiration"]
_HEADERS: Final = _FLAGS["headers"]
_ALWAYS: Final = _HEADERS | _FLAGS["delivery_mode"]
_OCTETS: Final = _FLAGS["delivery_mode"] | _FLAGS["priority"]
_BEFORE_TIMESTAMP: Final = sorted((flag for flag in _FLAGS.values() if flag > _TIMESTAMP), reverse=True)
"""The properties in their order. Apart from the headers and the octets, each is a short string."""
_PERSISTENT: Final = b"\x02"
_LONG_STRING: Final = ord("S")


def _frame(kind: int, payload: bytes) -> bytes:
    return FRAME_START.pack(kind, CHANNEL, len(payload)) + payload + _END


@functools.lru_cache(maxsize=1024)  # Names of headers, exchanges and types repeat in every message.
def _short_string(text: str) -> bytes:
    encoded = text.encode()
    if len(encoded) > MAX_SHORT_STRING_BYTES:
        raise ValueError(f"{text[:40]!a}… is longer than {MAX_SHORT_STRING_BYTES} bytes")
    return bytes((len(encoded),)) + encoded


def encode_ack(delivery_tag: int) -> bytes:
    """Return the frame that acknowledges one delivery."""
    return _frame(METHOD, SETTLEMENT.pack(ACK, delivery_tag, 0))


def encode_publish(
    message: AmqpMessage, exchange: str, *, mandatory: bool = False, expiration_ms: int | None = None
) -> list[bytes]:
    """Return the frames that publish a persistent message. Raises ValueError if AMQP cannot carry it."""
    flags, properties = _ALWAYS, b""
    if message.content_type:
        flags |= _CONTENT_TYPE
        properties += _short_string(message.content_type)
    properties += _encode_table(message.headers) + _PERSISTENT
    if expiration_ms is not None:
        flags |= _EXPIRATION
        properties += _short_string(str(expiration_ms))
    if message.message_id:
        flags |= _MESSAGE_ID
        properties += _short_string(message.message_id)
    if message.timestamp:
        flags |= _TIMESTAMP
        properties += _UINT64.pack(int(message.timestamp.timestamp()))
    body, step = message.body, MAX_FRAME_BYTES - FRAME_OVERHEAD
    if _HEADER_START.size + len(properties) > step:
        raise ValueError(f"the attributes take {len(properties)} bytes; at most {step} are allowed")
    if len(body) > MAX_MESSAGE_BYTES:
        raise ValueError(f"the body has {len(body)} bytes; at most {MAX_MESSAGE_BYTES} are allowed")
    route = _short_string(exchange) + _short_string(message.routing_key)
    return [
        _frame(METHOD, _PUBLISH + route + (b"\x01" if mandatory else b"\x00")),
        _frame(HEADER, _HEADER_START.pack(commands.Basic.frame_id, 0, len(body), flags) + properties),
        *(_frame(BODY, body[start : start + step]) for start in range(0, len(body), step)),
    ]


def _encode_table(table: Mapping[str, Any]) -> bytes:
    parts: list[bytes] = []
    for name, value in table.items():
        if type(value) is str:
            encoded = value.encode()
            parts += (_short_string(name), _STRING.pack(b"S", len(encoded)), encoded)
        else:
            parts += (_short_string(name), encode.encode_table_value(value))
    fields = b"".join(parts)
    return _UINT32.pack(len(fields)) + fields


def decode_deliver(payload: bytes) -> tuple[bytes, int, str]:
    """Return the consumer tag, the delivery tag and the routing key of a DELIVER method."""
    tag_end = 5 + payload[4]
    exchange_start = tag_end + _UINT64.size + 1  # The `redelivered` flag follows the delivery tag.
    key_start = exchange_start + 1 + payload[exchange_start]
    routing_key = payload[key_start + 1 :].decode("utf-8", "replace")
    return payload[5:tag_end], _UINT64.unpack_from(payload, tag_end)[0], routing_key


def decode_body_size(payload: bytes) -> int:
    """Return the body size in a HEADER frame."""
    return int(_HEADER_START.unpack_from(payload)[2])


def decode_message(routing_key: str, payload: bytes, body: bytes) -> AmqpMessage:
    """Return the message with this HEADER frame. Raises ValueError if its properties are unreadable."""
    flags, position = _HEADER_START.unpack_from(payload)[3], _HEADER_START.size
    strings, headers = dict[int, str](), dict[str, Any]()
    try:
        for flag in _BEFORE_TIMESTAMP:
            if not flags & flag:
                continue
            if flag == _HEADERS:
                headers = _decode_table(payload, position)
                position += _UINT32.size + _UINT32.unpack_from(payload, position)[0]
            elif flag & _OCTETS:
                position += 1
            else:
                start, position = position + 1, position + 1 + payload[position]
                strings[flag] = payload[start:position].decode("utf-8", "replace")
    except (struct.error, LookupError, ArithmeticError, RecursionError, OSError) as error:
        raise ValueError(f"cannot read the message's properties: {error!r}") from error
    return AmqpMessage(
        routing_key=routing_key,
        message_id=strings.get(_MESSAGE_ID),
        content_type=strings.get(_CONTENT_TYPE),
        headers=headers,
        body=body,
        timestamp=_decode_timestamp(payload[position:]) if flags & _TIMESTAMP else None,
    )


def _decode_timestamp(data: bytes) -> datetime.datetime | None:
    """Delivery does not need the timestamp, so an invalid one, such as microseconds, is ignored."""
    with contextlib.suppress(ValueError, ArithmeticError, OSError):
        return decode.timestamp(data)[1]
    return None


def _decode_table(payload: bytes, start: int) -> dict[str, Any]:
    position = start + _UINT32.size
    end, table = position + _UINT32.unpack_from(payload, start)[0], {}
    while position < end:
        name_end = position + 1 + payload[position]
        name = payload[position + 1 : name_end].decode()
        if payload[name_end] == _LONG_STRING:
            value_start = name_end + _STRING.size
            position = value_start + _UINT32.unpack_from(payload, name_end + 1)[0]
            value: Any = payload[value_start:position].decode("utf-8", "replace")
        else:
            size, value = decode.embedded_value(payload[name_end:end])
            position = name_end + size
        table[name] = value
    return table
