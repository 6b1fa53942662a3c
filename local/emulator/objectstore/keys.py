"""Converts between object keys and relative paths. Pure.

A key's `/`-separated segments become folders. Segments that a file system cannot store (empty ones, `.`,
`..`, control characters) are percent-encoded. Other segments are unchanged, so that users can find their
files. The mapping is one-to-one, because a `%` that looks like an escape is escaped too. Manually created
files whose names only look escaped (`a%2E`) are not valid keys and are not listed.
"""

import re
from functools import lru_cache

from local.emulator.objectstore.errors import S3Error

MAX_KEY_BYTES = 1024
"""S3's own limit."""
_MAX_SEGMENT_BYTES = 255
"""The maximum file name length on common file systems."""
_BUCKET = re.compile(r"[a-z0-9](?:[a-z0-9-]|\.(?!\.)){1,61}[a-z0-9]")
_UNSAFE = re.compile(r"[\x00-\x1f\x7f]|%(?=[01][0-9A-F]|7F|25|2E|2F)")
_ESCAPE = re.compile(r"%([01][0-9A-F]|7F|25|2E|2F)")
_EMPTY = "%2F"
"""Represents an empty segment. It is unambiguous, because no segment contains a slash."""
_DOTS = {"": _EMPTY, ".": "%2E", "..": "%2E%2E"}


def check_bucket(name: str) -> str:
    """Validate and return a bucket name.

    Raises InvalidBucketName unless it has 3 to 63 characters from `a-z0-9.-` and no leading dot or dash.
    """
    if not _BUCKET.fullmatch(name):
        raise S3Error(
            "InvalidBucketName",
            f"invalid bucket name {name!r}: use 3 to 63 characters from a-z, 0-9, '.' and '-'",
        )
    return name


def to_path(key: str) -> str:
    """Return the relative path of a key.

    Raises KeyTooLongError, or InvalidObjectName if the key is not valid UTF-8.
    """
    try:
        size = len(key.encode())
    except UnicodeEncodeError:
        raise S3Error("InvalidObjectName", f"the key {key!r} is not valid UTF-8") from None
    if not 0 < size <= MAX_KEY_BYTES:
        raise S3Error(
            "KeyTooLongError", f"the key is {size} bytes long; it must be 1 to {MAX_KEY_BYTES} bytes"
        )
    return "/".join(_encode(segment) for segment in key.split("/"))


def from_name(name: str) -> str | None:
    """Return the key segment of a file or folder name, or None if no key maps to that name."""
    segment = "" if name == _EMPTY else _ESCAPE.sub(lambda match: chr(int(match[1], 16)), name)
    try:
        return segment if _encode(segment) == name else None
    except (S3Error, UnicodeEncodeError):
        return None


@lru_cache(maxsize=1024)
def _encode(segment: str) -> str:
    name = _DOTS.get(segment) or _UNSAFE.sub(lambda match: f"%{ord(match[0]):02X}", segment)
    if len(name.encode()) > _MAX_SEGMENT_BYTES:
        raise S3Error(
            "KeyTooLongError",
            f"the key segment that starts with {segment[:32]!r} is longer than {_MAX_SEGMENT_BYTES} "
            "bytes, the limit of the local file system; shorten it",
        )
    return name
