"""Decodes text files, and rejects those whose encoding is ambiguous.

Windows editors and shells write byte order marks, UTF-16 and CRLF. These are supported, because the bytes
identify them. A legacy code page cannot be identified, so such a file is rejected instead of guessed.
"""

import json
from pathlib import Path


class UnreadableText(ValueError):
    """The bytes cannot be decoded reliably. The message names the file and how to save it."""


def read(path: Path) -> str:
    """Return a file's text. Raises UnreadableText and OSError."""
    return decode(path.read_bytes(), str(path))


def decode(data: bytes, name: str) -> str:
    """Decode a file, strip its byte order mark, and convert line endings to LF.

    Raises UnreadableText.
    """
    try:
        # `json.detect_encoding` is not specific to JSON. It only inspects the byte order mark and leading
        # zero bytes.
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        raise UnreadableText(f"{name} is not UTF-8 (byte {error.start + 1}); save it as UTF-8") from None
    if "\0" in text:
        raise UnreadableText(f"{name} is binary or uses an unknown encoding; save it as UTF-8")
    return text.replace("\r\n", "\n").replace("\r", "\n")
