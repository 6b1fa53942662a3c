"""An HTTP request that a user sends to a web function through the control plane.

It leaves from the control plane's address. So it must not be able to select another destination, or to pass
for an event or for a request of the platform's own proxies.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

from automation.errors import InvalidEvent
from automation.events.field_readers import format_value
from components.manifests.function import OWN_PATHS

METHODS: Final = ("GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS")

_PATH: Final = re.compile(r"/[\x21-\x7e]{0,4095}")
_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9-]{1,128}")
"""Without underscores, which some servers treat as hyphens."""
_HEADER_VALUE: Final = re.compile(r"[\x20-\x7e]{0,8192}")
_RESERVED_HEADER: Final = re.compile(
    r"host|connection|keep-alive|te|trailer|transfer-encoding|content-length|upgrade|expect|forwarded"
    r"|(?:ce|k|knative|kourier|l5d|proxy|x-envoy|x-forwarded)-.*",
    re.IGNORECASE,
)


@dataclass(frozen=True, kw_only=True)
class WebRequest:
    """A valid request. The constructor raises InvalidEvent, which quotes no header value."""

    method: str
    path: str
    """The path with its query."""
    headers: Sequence[tuple[str, str]]
    """Names and values. A name may be repeated."""
    body: bytes = b""

    def __post_init__(self) -> None:
        if problems := tuple(self._find_problems()):
            raise InvalidEvent(problems[0], details=problems)

    def _find_problems(self) -> Iterator[str]:
        if self.method not in METHODS:
            yield f"method: {format_value(self.method)} is not allowed; allowed: {', '.join(METHODS)}"
        if not _PATH.fullmatch(self.path):
            yield (
                f"path: {format_value(self.path)} is not allowed; start it with /, and percent-encode spaces "
                "and non-ASCII characters"
            )
        # In any position, because clients and proxies remove dot segments.
        elif f"{OWN_PATHS}/" in unquote(self.path.partition("?")[0]):
            yield f"path: {OWN_PATHS}/ is reserved for the platform; use a path of the function"
        for name, value in self.headers:
            if not _HEADER_NAME.fullmatch(name):
                yield f"headers: {format_value(name)} is not a header name; allowed: letters, digits and '-'"
            elif _RESERVED_HEADER.fullmatch(name):
                yield f"headers: {name} is set by the platform; remove it"
            elif not _HEADER_VALUE.fullmatch(value):
                yield f"headers: the value of {name} is not allowed; allowed: up to 8,192 ASCII characters"
            elif name.lower() == "content-type" and "application/cloudevents" in value.lower():
                yield "headers: an HTTP request cannot be a CloudEvent; invoke the function with an event"
