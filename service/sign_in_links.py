"""Links that sign a browser in to the console, once and for a short time.

Who has a token makes them without a request. The ticket in a link is signed like a session, and tells nothing
of the token. It is the link's fragment, which browsers do not send: no log and no proxy gets it, and no
program that only fetches the link uses it up. The page's script posts it. Only the standard library is used,
since `kn-lambda` makes links.
"""

import hashlib
import hmac
import re
import secrets
from typing import Final

from components.settings.token_rules import digest_of

MINUTES: Final = 10
TICKET: Final = re.compile(r"([0-9]{1,12})\.([0-9a-f]{16})\.([0-9a-f]{64})")
"""Its end in seconds since 1970, what tells it from others, and the signature of both."""


def link(page: str, token: str, now: float) -> str:
    """Return the URL of a console's page with a ticket of the token."""
    end, nonce = str(int(now) + 60 * MINUTES), secrets.token_hex(8)
    return f"{page}#ticket={end}.{nonce}.{signature(digest_of(token), end, nonce)}"


def signature(digest: bytes, end: str, nonce: str) -> str:
    """Return the signature of a ticket by a token's digest."""
    return hmac.new(digest, f"ticket {nonce} until {end}".encode(), hashlib.sha256).hexdigest()
