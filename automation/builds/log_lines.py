"""Splits a build's log into numbered lines, and masks secrets.

The number and text of a line are equal in the live log and in the archive, so a client can resume after any
line. There is one exception: the kubelet rotates logs at 10 MiB, and the numbers of a running build then
start again.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from monitor.build_log import MASK, clean

MAX_LINE_BYTES: Final = 16 * 1024
"""Maximum number of bytes in a line. Longer lines are split."""

MAX_KEY_LINES: Final = 256
"""Number of lines to mask after the start of an unterminated private key.

An 8192-bit RSA key has 100 lines.
"""

_LINE_BREAK: Final = re.compile(rb"\r\n|\r|\n")
_KEY_BEGIN: Final = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----")
_KEY_END: Final = re.compile(r"-----END [A-Z ]*PRIVATE KEY-----")
_OMITTED: Final = re.compile(r"\[(\d{1,12}) earlier lines are left out\]")


class Line(NamedTuple):
    """One line of a log."""

    number: int
    """Line number, starting at 1."""
    text: str
    """Text without line break and control characters, with secrets masked."""


@dataclass
class LineSplitter:
    """Splits a stream of bytes into lines."""

    _rest: bytes = b""
    _count: int = 0
    _key_lines_left: int = 0

    @property
    def is_in_key(self) -> bool:
        """Whether the next line continues a private key."""
        return self._key_lines_left > 0

    def feed(self, chunk: bytes) -> Iterator[Line]:
        """Add bytes, and yield the lines that are complete."""
        data = self._rest + chunk
        # The next chunk may begin with the line feed that belongs to this carriage return.
        trailing_cr = data[-1:] if data.endswith(b"\r") else b""
        *complete_lines, rest = _LINE_BREAK.split(data[: len(data) - len(trailing_cr)])
        if len(rest) > MAX_LINE_BYTES:
            cut = (len(rest) - 1) // MAX_LINE_BYTES * MAX_LINE_BYTES
            complete_lines, rest = [*complete_lines, rest[:cut]], rest[cut:]
        self._rest = rest + trailing_cr
        for raw in complete_lines:
            yield from self._lines(raw)

    def end(self) -> Iterator[Line]:
        """Yield the last line if it has no line break."""
        rest, self._rest = self._rest.rstrip(b"\r"), b""
        if rest:
            yield from self._lines(rest)

    def _lines(self, raw: bytes) -> Iterator[Line]:
        for start in range(0, max(1, len(raw)), MAX_LINE_BYTES):
            text = self._mask_secrets(raw[start : start + MAX_LINE_BYTES].decode("utf-8", "replace"))
            omitted = _OMITTED.fullmatch(text) if self._count == 0 else None
            self._count = int(omitted[1]) if omitted else self._count + 1
            yield Line(self._count, text)

    def _mask_secrets(self, text: str) -> str:
        """Mask the secrets in a line, including the lines of a multi-line private key."""
        if self.is_in_key:
            self._key_lines_left = 0 if _KEY_END.search(text) else self._key_lines_left - 1
            return MASK
        if _KEY_BEGIN.search(_KEY_END.split(text)[-1]):
            self._key_lines_left = MAX_KEY_LINES
        return clean(text)
