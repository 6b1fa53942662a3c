"""Parses the header Retry-After. The Python client imports it."""

import email.utils
import re


def parse_retry_after(header: str | None, now: float) -> float | None:
    """Return the seconds to wait, which the header may give as a date. None if it is absent or invalid."""
    text = (header or "").strip()
    if re.fullmatch("[0-9]{1,9}", text):
        return float(text)
    try:
        retry_at = email.utils.parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    return max(0.0, retry_at.timestamp() - now) if retry_at.tzinfo else None
