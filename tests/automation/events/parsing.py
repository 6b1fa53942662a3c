"""Helpers that parse events and return their validation errors."""

import pytest

from automation.errors import InvalidEvent
from automation.events.parser import parse

IDS = {"third_party_id": "acme", "parser_id": "greeter"}
START = "network.notifi.lambda.build.start"
COMPLETE = "network.notifi.lambda.build.complete"
DIGEST = "sha256:" + "a" * 64
DONE = {**IDS, "status": "success", "image_uri": "registry.example/f:1"}


def read(event_type, data, **attributes):
    envelope = {"id": "1", "source": "somewhere", "type": event_type, **attributes}
    return parse(envelope, data, correlation_id="c-1", traceparent="t")


def problems(event_type, data, **attributes):
    with pytest.raises(InvalidEvent) as caught:
        read(event_type, data, **attributes)
    return caught.value.details


def problem(event_type, data, **attributes):
    """Return the one problem of an event."""
    (message,) = problems(event_type, data, **attributes)
    return message
