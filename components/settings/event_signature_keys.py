"""Parses the lines of the Secret with the keys for event signatures.

An update validates them before its first change, and the control plane when it reads them.
"""

import base64
import binascii
from typing import Final, NamedTuple

from components.settings.fields import BadLine
from components.settings.token_rules import TENANT_ALLOWED, is_tenant

MIN_KEY_BYTES: Final = 24
MAX_KEY_BYTES: Final = 64
"""Limits of Standard Webhooks for keys."""
KEY_PREFIX: Final = "whsec_"


class KeyLine(NamedTuple):
    """A signature key and its tenant."""

    key: bytes
    tenant: str
    """The only tenant whose events the key may sign. Empty means all tenants."""


def parse_key_line(line: str) -> KeyLine | None:
    """Parse a line such as `KEY tenant=acme`.

    Return None for a blank line or a comment. Raises BadLine if the line is invalid.
    """
    text, *attributes = line.split() or [""]
    key = signature_key(text)
    if key is None:
        return None
    if not attributes:
        return KeyLine(key, "")
    name, _, tenant = attributes[0].partition("=")
    if len(attributes) > 1 or name != "tenant":
        raise BadLine("invalid signature key; only tenant= may follow a key, at most once")
    if not is_tenant(tenant):
        raise BadLine(f"tenant: expected {TENANT_ALLOWED}")
    return KeyLine(key, tenant)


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
