"""Single-use, short-lived links that sign a browser in to the console.

Any token holder can create one offline. Its ticket is signed like a session, and reveals nothing about the
token. The ticket is in the URL fragment, which browsers do not send. No log or proxy sees it, and a link
preview does not redeem it. The page's script posts it. This module uses only the standard library, because
`kn-lambda` imports it.
"""

import hashlib
import hmac
import re
import secrets
from typing import Final

from components.settings.token_rules import digest_of

VALID_MINUTES: Final = 10
TICKET: Final = re.compile(r"([0-9]{1,12})\.([0-9a-f]{16})\.([0-9a-f]{64})")
"""The expiry as a Unix timestamp, a nonce, and the signature of both."""


def create_link(page: str, token: str, now: float) -> str:
    """Return a console page's URL with a sign-in ticket for the token."""
    expiry, nonce = str(int(now) + 60 * VALID_MINUTES), secrets.token_hex(8)
    return f"{page}#ticket={expiry}.{nonce}.{signature(digest_of(token), expiry, nonce)}"


def signature(digest: bytes, expiry: str, nonce: str) -> str:
    """Sign a ticket, using a token's digest as the key."""
    return hmac.new(digest, f"ticket {nonce} until {expiry}".encode(), hashlib.sha256).hexdigest()
