"""Decodes bodies that are gzip-compressed or not UTF-8.

This module has no side effects. It is imported lazily, because such bodies are rare.
"""

import codecs
import re
import zlib

from .limits import MAX_DELIVERY_BYTES

_GZIP_WBITS = 31
"""The `wbits` value that selects the gzip format in zlib."""
_CHARSET = re.compile(r"""charset\s*=\s*["']?([\w.:-]+)""", re.IGNORECASE)
_CHARSET_ALIASES = {"ascii": "cp1252", "iso8859-1": "cp1252"}
"""Web clients use these names for windows-1252."""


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


def decode_charset(body: bytes, content_type: str) -> str:
    """Decode a body with the charset in its content type. Raises ValueError."""
    match = _CHARSET.search(content_type)
    if not match:
        raise ValueError("the body is not UTF-8; specify a charset, as in text/csv; charset=windows-1252")
    try:
        charset = codecs.lookup(match[1]).name
        return body.decode(_CHARSET_ALIASES.get(charset, charset))
    except (LookupError, UnicodeError) as error:
        raise ValueError(f"the body is not UTF-8 and cannot be decoded as {match[1]}") from error
