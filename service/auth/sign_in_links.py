"""Single-use, short-lived links that sign a browser in to the console.

Any token holder can create one offline. Its ticket is signed like a session, and reveals nothing about the
token. The ticket is in the URL fragment, which browsers do not send. No log or proxy sees it, and a link
preview does not redeem it. The page's script posts it. This module uses only the standard library, because
`kn-lambda` imports it.
"""

import re
import secrets
from typing import Final

from components.settings.token_rules import digest_of
from service.auth.token_proofs import create_proof, find_token_id, format_id_prefix

VALID_MINUTES: Final = 10
TICKET: Final = re.compile(r"([0-9]{1,12})\.([0-9a-f]{16})\.([0-9a-f]{64})")
"""The expiry as a Unix timestamp, a nonce, and the signature of both. A stored token's ID precedes them."""


def create_link(page: str, token: str, now: float) -> str:
    """Return a console page's URL with a sign-in ticket for the token."""
    expiry, nonce = str(int(now) + 60 * VALID_MINUTES), secrets.token_hex(8)
    token_id = find_token_id(token)
    proof = create_proof(digest_of(token), format_message(expiry, nonce), is_stored=bool(token_id))
    return f"{page}#ticket={format_id_prefix(token_id)}{expiry}.{nonce}.{proof}"


def format_message(expiry: str, nonce: str) -> str:
    """Return the text that a ticket signs."""
    return f"ticket {nonce} until {expiry}"
