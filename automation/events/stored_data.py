"""The data of a large shared event is stored once, and its subscribers' events have a reference instead.

Only shared events are stored, so the data has no owner, counts towards no quota, and outlives any tenant.
A key cannot be guessed, and is told only to the functions that receive the event. Knowing it is therefore the
permission to read the data.
"""

import contextlib
import json
import re
from collections.abc import Mapping
from typing import Final, NamedTuple, Self
from urllib.parse import quote

from automation.errors import InvalidEvent
from automation.events import event_rules
from automation.events.field_readers import header_attributes
from automation.events.http_binding import PREFIX, UNQUOTED
from automation.events.size_limits import MAX_EVENT_BYTES
from components import naming

CONTENT_TYPE: Final = "application/cloudevents-stored"
"""That of a reference. No tenant can use it (`event_rules.is_nested`), and every wrapper rejects it."""
MAX_UNSTORED_BYTES: Final = 32 * 1024
"""The invocation history records data up to this size itself."""
FOLDER: Final = naming.EVENT_DATA
"""The prefix in the context bucket. An object has the data exactly as a function receives it."""
KEY: Final = re.compile("[0-9]{10}-[0-9a-f]{32}")
"""The Unix time of the first write, and a random number."""
EXPIRED: Final = "the event's data has expired from the context bucket; its sender must publish it again"

_INVOCATION: Final = "invocation"
_KEY_MEMBER: Final = "data"
"""A delivery names the key in the attribute `invocation`, which no sender can set and no handler sees.

The invocation history records the headers of a request even if it omits the body.
"""


class Reference(NamedTuple):
    """The body of a start event with CONTENT_TYPE. Its members are stored in RabbitMQ."""

    key: str
    size_bytes: int
    content_type: str
    context_id: str | None = None
    """The data's `contextId`, with which a failure is reported to a scheduler."""

    def encode(self) -> bytes:
        """Return the body. A reader of `contextId` finds it where it is in the data."""
        members = {"key": self.key, "size": self.size_bytes, "type": self.content_type}
        return json.dumps({**members, "contextId": self.context_id}).encode()

    @classmethod
    def decode(cls, body: bytes) -> Self:
        """Parse the result of `encode`. Raises InvalidEvent."""
        with contextlib.suppress(KeyError, TypeError, ValueError, RecursionError):
            members = json.loads(body)
            key, size_bytes, content_type = members["key"], members["size"], members["type"]
            event_rules.check_content_type(content_type)
            if KEY.fullmatch(key) and type(size_bytes) is int and 0 < size_bytes <= MAX_EVENT_BYTES:
                return cls(key, size_bytes, content_type, members.get("contextId"))
        raise InvalidEvent(f"the content type {CONTENT_TYPE} is reserved for the platform; use another")

    def restore_headers(self, headers: Mapping[str, str]) -> dict[str, str]:
        """Return the headers of the request that delivers the data, from those of the reference."""
        restored = {**headers, "content-type": self.content_type}
        with contextlib.suppress(KeyError, TypeError, ValueError, RecursionError):
            invocation = json.dumps(_read_invocation(headers) | {_KEY_MEMBER: self.key})
            restored[PREFIX + _INVOCATION] = quote(invocation, safe=UNQUOTED)
        return restored


def find_delivered_key(headers: Mapping[str, str]) -> str | None:
    """Return the key of the data in a request to a function, if it was stored. The headers are untrusted."""
    with contextlib.suppress(KeyError, TypeError, ValueError, RecursionError):
        key = _read_invocation(headers)[_KEY_MEMBER]
        return key if KEY.fullmatch(key) else None
    return None


def _read_invocation(headers: Mapping[str, str]) -> dict[str, str]:
    name = PREFIX + _INVOCATION
    invocation: dict[str, str] = json.loads(header_attributes({name: headers[name]})[_INVOCATION])
    return invocation
