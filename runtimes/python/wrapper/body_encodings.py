"""Bodies that are no plain UTF-8: packed by gzip, or texts in another charset. Pure.

Loaded when one comes, as they are rare.
"""

import codecs
import re
import zlib

MOST_BYTES = 10 * 1024 * 1024
"""Length of an unpacked body: a short one may hold gigabytes."""
_GZIP = 31
"""What zlib calls the format."""
_CHARSET = re.compile(r"""charset\s*=\s*["']?([\w.:-]+)""", re.IGNORECASE)
_ON_THE_WEB = {"ascii": "cp1252", "iso8859-1": "cp1252"}
"""What senders mean by some names."""


def unpacked(body: bytes, encoding: str) -> bytes:
    """Return a body without its content encoding. Raises LookupError if that is not known, or ValueError."""
    if encoding.lower() in ("", "identity"):
        return body
    if encoding.lower() not in ("gzip", "x-gzip"):
        raise LookupError(
            f"content-encoding {encoding[:40]!r} is not supported; send the body uncompressed or use gzip"
        )
    unpacker = zlib.decompressobj(_GZIP)
    try:
        data = unpacker.decompress(body, MOST_BYTES + 1)
    except zlib.error as error:
        raise ValueError("content-encoding is gzip, but the body is not valid gzip data") from error
    if len(data) > MOST_BYTES:
        raise ValueError(f"the body exceeds {MOST_BYTES} bytes after decompression")
    if not unpacker.eof:
        raise ValueError("content-encoding is gzip, but the body is truncated")
    return data


def text_of(body: bytes, content_type: str) -> str:
    """Return a text in the charset that its content type names. Raises ValueError."""
    named = _CHARSET.search(content_type)
    if not named:
        raise ValueError("the body is not UTF-8; specify a charset, as in text/csv; charset=windows-1252")
    try:
        found = codecs.lookup(named[1]).name
        return body.decode(_ON_THE_WEB.get(found, found))
    except (LookupError, UnicodeError) as error:
        raise ValueError(f"the body is not UTF-8 and cannot be decoded as {named[1]}") from error
