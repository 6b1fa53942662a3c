"""Chooses the content mode in which an event's data travels.

A small event is structured, which needs no headers. A large one is in binary mode, so that every hop finds
its attributes without reading its data, and the data keeps its size.
"""

import base64
import contextlib
import json
import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from automation.errors import InvalidEvent
from automation.events import event_rules
from automation.events.http_binding import UNQUOTED, is_json, media_type, with_utf8
from automation.events.json_text import NULL, JsonText
from automation.events.size_limits import MAX_DATA_BYTES, MAX_EMBEDDED_DATA_BYTES, MAX_EVENT_BYTES

JSON: Final = "application/json"
DATA: Final = "data"
_DATA_BASE64: Final = "data_base64"
_DATA_TYPE: Final = "datacontenttype"
_SMALL_DATA_BYTES: Final = 8 * 1024
_MAX_HEADER_BYTES: Final = 32 * 1024
_MAX_HEADERS: Final = 64
"""Gateways limit headers. Envoy allows 100, with 60 KiB, and the platform and Knative add some."""
_NAME: Final = re.compile("[a-z0-9]+")
"""Other names are not valid in a header, or could stand for another attribute there."""


class Content(NamedTuple):
    """An event's data, with its content type."""

    content_type: str
    data: bytes
    member: str = ""
    """The member of a structured event whose JSON text `data` is. Empty if it is a body in binary mode."""

    @property
    def is_binary_mode(self) -> bool:
        """Whether the data is a body of its own."""
        return not self.member

    def to_members(self) -> dict[str, Any]:
        """Return the members that hold the data in a structured event."""
        content = embed(self)
        data = {content.member: JsonText(content.data)} if content.data else {}
        return {_DATA_TYPE: content.content_type, **data}


def read_embedded(members: Mapping[str, bytes], content_type: str) -> Content:
    """Return the data among the members of a structured event. Raises ValueError."""
    names = [name for name in (_DATA_BASE64, DATA) if members.get(name, NULL) != NULL]
    if len(names) > 1:
        raise ValueError("data and data_base64 are mutually exclusive")
    if names:
        return Content(content_type, members[names[0]], names[0])
    return Content(content_type, NULL if DATA in members and is_json(content_type) else b"", DATA)


def choose_mode(content: Content, attributes: Mapping[str, Any], *, may_escape: bool = True) -> Content:
    """Return the data in the mode in which it travels with these attributes. Raises InvalidEvent.

    `may_escape` says whether every receiver decodes percent-encoded headers, which Knative's Triggers do not.
    """
    if len(content.data) > MAX_EMBEDDED_DATA_BYTES:
        return _separate(content)
    is_large = len(content.data) > _SMALL_DATA_BYTES
    if is_large and _fit_into_headers(attributes, may_escape) and _keeps_its_type(content):
        with contextlib.suppress(InvalidEvent):
            return _separate(content)
    return embed(content)


def embed(content: Content) -> Content:
    """Return the data for a structured event.

    A body is always base64-encoded, because embedding invalid JSON could inject attributes into the event.
    """
    if not content.is_binary_mode:
        return content
    if not content.data and is_json(content.content_type):
        return content._replace(member=DATA)
    # Base64 needs no escaping, and the JSON encoder would block every thread while it checks that.
    return Content(content.content_type, b'"%b"' % base64.b64encode(content.data), _DATA_BASE64)


def to_header_attributes(attributes: Mapping[str, Any]) -> dict[str, str]:
    """Return the attributes that an event has in binary mode, where all are strings."""
    return {
        name: value if isinstance(value, str) else json.dumps(value)
        for name, value in attributes.items()
        if isinstance(value, str | int) and name != _DATA_TYPE and _NAME.fullmatch(name)
    }


def _fit_into_headers(attributes: Mapping[str, Any], may_escape: bool) -> bool:
    values = "".join(str(value) for name, value in attributes.items() if name != _DATA_TYPE)
    escaped = quote(values, safe=UNQUOTED, errors="replace")
    return (
        len(attributes) <= _MAX_HEADERS
        and sum(map(len, (*attributes, escaped))) <= _MAX_HEADER_BYTES
        and all(map(_NAME.fullmatch, attributes))
        and (may_escape or escaped == values)
    )


def _keeps_its_type(content: Content) -> bool:
    """Return whether a handler gets the same value in both modes. An XML string would become bytes."""
    is_text = media_type(content.content_type).startswith("text/") and content.data.startswith(b'"')
    return content.member != DATA or is_text or is_json(content.content_type)


def _separate(content: Content) -> Content:
    """Return the data for binary mode. Raises InvalidEvent."""
    content_type, data, member = content
    try:
        event_rules.check_content_type(content_type)
        if member == _DATA_BASE64:
            data = base64.b64decode(json.loads(data), validate=True)
        elif member and data.startswith(b'"') and not is_json(content_type):
            content_type, data = with_utf8(content_type), json.loads(data).encode()
    except (ValueError, TypeError, RecursionError) as error:
        raise InvalidEvent(f"cannot deliver the event's data: {error}") from None
    return Content(content_type, data)


def check_size(content: Content) -> None:
    """Raise InvalidEvent if a later hop would reject the data, and could not tell its sender."""
    if len(content.data) > MAX_EVENT_BYTES:
        raise InvalidEvent(
            f"the event's data has {len(content.data)} bytes; allowed: {MAX_DATA_BYTES}; store the data and "
            "publish its location"
        )
