"""The data of a large shared event is stored once, and its subscribers' events have a reference instead.

Only shared events are stored, so the data has no owner, counts towards no quota, and outlives any tenant.
A key cannot be guessed, and is told only to the functions that receive the event. Knowing it is therefore the
permission to read the data.
"""

import contextlib
import json
import re
from collections.abc import Mapping
from typing import Final

from automation.events.field_readers import header_attributes
from automation.events.http_binding import PREFIX

FOLDER: Final = "event-data/"
"""The prefix in the context bucket. An object has the data exactly as a function receives it."""
KEY: Final = re.compile("[0-9]{10}-[0-9a-f]{32}")
"""The Unix time of the first write, and a random number."""

_INVOCATION: Final = "invocation"
_KEY_MEMBER: Final = "data"
"""A delivery names the key in the attribute `invocation`, which no sender can set and no handler sees.

The invocation history records the headers of a request even if it omits the body.
"""


def find_delivered_key(headers: Mapping[str, str]) -> str | None:
    """Return the key of the data in a request to a function, if it was stored. The headers are untrusted."""
    with contextlib.suppress(KeyError, TypeError, ValueError, RecursionError):
        name = PREFIX + _INVOCATION
        key = json.loads(header_attributes({name: headers[name]})[_INVOCATION])[_KEY_MEMBER]
        return key if KEY.fullmatch(key) else None
    return None
