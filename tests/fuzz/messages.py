"""Fuzz targets for raw messages: header lines, an empty line and a body."""

import contextlib
from pathlib import Path

from automation.errors import InvalidEvent
from automation.events.parser import parse
from components.manifests.server_variables import SignatureSettings
from service.auth.event_signatures import Signatures
from service.http.cloudevents import decode, decode_batch, is_batch
from service.http.errors import InvalidSignature

CORPUS = Path(__file__).parent / "corpus"


def split(message):
    """Return the headers, names in lower case as a server hands them over, and the body of a message."""
    head, _, body = message.partition(b"\n\n")
    lines = (line.partition(b": ") for line in head.split(b"\n") if line)
    return [(name.decode("latin-1").lower(), value.decode("latin-1")) for name, _, value in lines], body


def read(message):
    """Parse a message as the control plane does. Any error but InvalidEvent is a defect."""
    headers, body = split(message)
    received = decode_batch(headers, body) if is_batch(dict(headers)) else [decode(headers, body)]
    return [
        parse(event.attributes, event.data, correlation_id="c", traceparent=None)
        for event in received
        if not isinstance(event, InvalidEvent)
    ]


def parse_and_verify(message, keys):
    """Parse a message and verify its signature. Only the documented rejections may occur."""
    headers, body = split(message)
    with contextlib.suppress(InvalidEvent):
        read(message)
    with contextlib.suppress(InvalidSignature):
        Signatures(SignatureSettings(keys_file=keys, paths=("/",)), lambda: 0.0).check("/", headers, body)
