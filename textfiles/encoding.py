"""Encodings of texts, and what is refused.

Windows' editors and shells write byte order marks and UTF-16, and end lines by CRLF. All that is understood,
because the bytes say so. A legacy code page says nothing of itself: such a text is refused, not guessed.
"""

import json
from pathlib import Path


class UnreadableText(ValueError):
    """The bytes are no text that can be told for sure; the message names the file, and how to save it."""


def read(path: Path) -> str:
    """Return a file's text. Raises UnreadableText and OSError."""
    return decode(path.read_bytes(), str(path))


def decode(data: bytes, name: str) -> str:
    r"""Return the text without its byte order mark, with `\n` at the end of lines. Raises UnreadableText."""
    try:
        # Looks at the mark, and at where the zeros are in the first characters; knows nothing of JSON.
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        raise UnreadableText(f"{name} is not UTF-8 (byte {error.start + 1}); save it as UTF-8") from None
    if "\0" in text:
        raise UnreadableText(f"{name} is binary or uses an unknown encoding; save it as UTF-8")
    return text.replace("\r\n", "\n").replace("\r", "\n")
