"""Decodes text, and bodies that are gzip-compressed.

This module has no side effects. It is imported lazily, because such bodies are rare.
"""

import codecs
import re
import zlib

from .limits import MAX_DELIVERY_BYTES

_GZIP_WBITS = 31
"""The `wbits` value that selects the gzip format in zlib."""
_CHARSET = re.compile(r"""charset\s*=\s*["']?([\w.:-]+)""", re.IGNORECASE)
_SUPERSETS = {"ascii": "utf-8", "iso8859-1": "cp1252"}
"""Clients use these names for the larger charsets."""
_NO_CHARSETS = ("idna", "punycode")
"""Python's codecs for host names, which take quadratic time."""


def decompress(body: bytes, encoding: str) -> bytes:
    """Undo a body's content encoding. Raises LookupError if it is unknown, or ValueError."""
    if encoding.lower() in ("", "identity"):
        return body
    if encoding.lower() not in ("gzip", "x-gzip"):
        raise LookupError(
            f"content-encoding {encoding[:40]!r} is not supported; send the body uncompressed or use gzip"
        )
    decompressor = zlib.decompressobj(_GZIP_WBITS)
    try:
        data = decompressor.decompress(body, MAX_DELIVERY_BYTES + 1)
    except zlib.error as error:
        raise ValueError("content-encoding is gzip, but the body is not valid gzip data") from error
    if len(data) > MAX_DELIVERY_BYTES:
        raise ValueError(f"the body exceeds {MAX_DELIVERY_BYTES} bytes after decompression")
    if not decompressor.eof:
        raise ValueError("content-encoding is gzip, but the body is truncated")
    return data


def decode_text(body: bytes, content_type: str) -> str | bytes:
    """Decode a body with the charset in its content type, by default UTF-8. Otherwise return its bytes."""
    match = _CHARSET.search(content_type)
    try:
        charset = codecs.lookup(match[1]).name if match else "utf-8"
        return body if charset in _NO_CHARSETS else body.decode(_SUPERSETS.get(charset, charset))
    except (LookupError, UnicodeError):
        return body
