"""Encodes the CloudEvents that the control plane sends, using the CloudEvents SDK."""

from collections.abc import Mapping
from typing import Any, Final

from cloudevents.core.bindings import http
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.spec import SPECVERSION_V1_0
from cloudevents.core.v1.event import CloudEvent

from automation.events.json_text import encode

_FORMAT: Final = JSONFormat()
_DATA_MEMBERS: Final = ("data", "data_base64")


class _Attributes(CloudEvent):
    """An event without data whose attributes are sent exactly as given.

    The SDK's constructor would add the current time, so that a retry would differ from the first attempt. It
    would also parse a forwarded `time`, and lose its nanoseconds.
    """

    def __init__(self, attributes: Mapping[str, Any]) -> None:
        present = {name: value for name, value in attributes.items() if value is not None}
        self._event_attributes = {"specversion": SPECVERSION_V1_0, **present}

    def get_attributes(self) -> dict[str, Any]:
        return self._event_attributes

    def get_data(self) -> None:
        return None


def to_binary_headers(attributes: Mapping[str, str | None]) -> dict[str, str]:
    """Return the HTTP headers of an event in binary mode. Attributes that are None are omitted."""
    return http.to_binary(_Attributes(attributes), _FORMAT).headers


def to_structured_body(event: Mapping[str, Any]) -> bytes:
    """Return the body of an event in structured mode. Attributes and data that are None are omitted.

    Data that is JsonText is inserted unchanged. A payload can have 10 MiB, and parsing it again would be slow
    and could change its numbers.
    """
    attributes = {name: value for name, value in event.items() if name not in _DATA_MEMBERS}
    data = {name: event[name] for name in _DATA_MEMBERS if event.get(name) is not None}
    body = http.to_structured(_Attributes(attributes), _FORMAT).body
    return body.removesuffix(b"}") + b"," + encode(data).removeprefix(b"{") if data else body
