"""Conditional requests and byte ranges (RFC 9110). Pure."""

import email.utils
import re
from collections.abc import Mapping

from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.storage import StoredObject

_RANGE = re.compile(r"bytes=(?:([0-9]{1,18})-([0-9]{0,18})|-([0-9]{1,18}))")


def check_read(headers: Mapping[str, str], stored: StoredObject) -> bool:
    """Return whether the caller already has the object (304). Raises PreconditionFailed."""
    match = headers.get("if-match")
    if match is not None and not _matches(match, stored.meta.etag):
        raise S3Error("PreconditionFailed", f"the object's ETag is {stored.meta.etag!r}, not {match!r}")
    none_match = headers.get("if-none-match")
    if none_match is not None:
        return _matches(none_match, stored.meta.etag)
    since = _parse_http_date(headers.get("if-modified-since"))
    return since is not None and int(stored.modified) <= since


def check_write(headers: Mapping[str, str], existing: StoredObject | None) -> None:
    """Raise PreconditionFailed unless If-Match and If-None-Match allow overwriting `existing`."""
    none_match, match = headers.get("if-none-match"), headers.get("if-match")
    if none_match is not None and existing is not None and _matches(none_match, existing.meta.etag):
        raise S3Error("PreconditionFailed", f"the object {existing.key!r} already exists")
    if match is not None and (existing is None or not _matches(match, existing.meta.etag)):
        raise S3Error("PreconditionFailed", f"the object's ETag is not {match!r}: it was changed or deleted")


def byte_range(header: str | None, size: int) -> tuple[int, int] | None:
    """Return the first and last byte of a Range header, or None for the whole object.

    As in S3, multiple ranges or another unit select the whole object. Raises InvalidRange.
    """
    match = _RANGE.fullmatch(header.replace(" ", "")) if header else None
    if match is None:
        return None
    if match[3] is not None:
        first, last = max(size - int(match[3]), 0), size - 1
    else:
        first, last = int(match[1]), min(int(match[2] or size), size - 1)
    if first > last and match[2] and int(match[1]) > int(match[2]):
        return None
    if first > last:
        raise S3Error("InvalidRange", f"the range {header!r} is not within the object's {size} bytes")
    return first, last


def _matches(header: str, etag: str) -> bool:
    tags = {tag.strip().removeprefix("W/").strip('"') for tag in header.split(",")}
    return "*" in tags or etag in tags


def _parse_http_date(header: str | None) -> float | None:
    if header is None:
        return None
    try:
        return email.utils.parsedate_to_datetime(header).timestamp()
    except (ValueError, OverflowError):
        return None
