"""CloudEvents 1.0 in HTTP: the media types, and attributes as headers. Pure.

Who reads an event decides what it may be: the service takes JSON only, a broker any data, and the sink of
dead letters even what is invalid.
"""

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

STRUCTURED: Final = "application/cloudevents+json"
BATCH: Final = "application/cloudevents-batch+json"

UNQUOTED: Final = "".join(chr(code) for code in range(0x21, 0x7F) if chr(code) not in '"%')
"""Characters that attributes have in headers as they are."""
_PLAIN: Final = re.compile(f"[{re.escape(UNQUOTED)}]*")


def as_headers(attributes: Mapping[str, str]) -> dict[str, str]:
    """Return attributes as the headers of binary mode."""
    return {
        f"ce-{name}": value if _PLAIN.fullmatch(value) else quote(value, UNQUOTED)
        for name, value in attributes.items()
    }


def media_type(content_type: str) -> str:
    """Return a content type without its parameters, in lower case."""
    return content_type.partition(";")[0].strip().lower()
