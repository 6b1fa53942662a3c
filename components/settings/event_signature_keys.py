"""Parses the lines of the Secret with the keys for event signatures.

An update validates them before its first change, and the control plane when it reads them.
"""

import base64
import binascii
from typing import Final

from components.settings.fields import BadLine

MIN_KEY_BYTES: Final = 24
MAX_KEY_BYTES: Final = 64
"""Limits of Standard Webhooks for keys."""
KEY_PREFIX: Final = "whsec_"


def signature_key(line: str) -> bytes | None:
    """Parse a key, which is `whsec_` followed by base64.

    Return None for a blank line or a comment. Raises BadLine if the key is invalid.
    """
    if not line or line.startswith("#"):
        return None
    try:
        key = base64.b64decode(line.removeprefix(KEY_PREFIX), validate=True)
    except (binascii.Error, ValueError):
        key = b""
    if not line.startswith(KEY_PREFIX) or not MIN_KEY_BYTES <= len(key) <= MAX_KEY_BYTES:
        allowed = f"{KEY_PREFIX} followed by {MIN_KEY_BYTES} to {MAX_KEY_BYTES} bytes in base64"
        raise BadLine(f"invalid signature key; expected {allowed} (Standard Webhooks format)")
    return key
