"""Browser sessions: a cookie in exchange for a token, because pages cannot send the token itself.

Nothing is stored. A cookie holds its expiry time and is signed with the digest of its token: every replica
accepts it, and removing the token from the file ends its sessions. Signing out deletes the browser's cookie;
a copy of it stays valid until it expires.
"""

import hashlib
import hmac
import re
from collections.abc import Callable, Mapping
from typing import Final
from urllib.parse import urlsplit

from service import sign_in_links
from service.errors import AccessDenied, Unauthorized
from service.tokens import READ, Holder, Tokens, digest_of

COOKIE: Final = "__Host-knative-lambda"
"""The prefix `__Host-` has browsers accept the cookie only from its own host, over a trusted connection."""
SECONDS: Final = 12 * 3600
FORWARDED_SECONDS: Final = 60

SCHEME: Final = "Session "
"""Scheme of the Authorization header that forwards a session to another program of the platform.

Browsers add cookies to requests that other sites trigger, but never this header. So a program that accepts
sessions only in this header need not check which page sent a request.
"""

RIGHTS_HEADER: Final = "x-sender-rights"
"""Header of forwarded requests with the rights of their sender, separated by commas; the credentials have no
others than these."""

_VALUE: Final = re.compile(r"([0-9]{1,12})\.([0-9a-f]{64})")


class Sessions:
    """Creates and verifies sessions; `clock` returns seconds since 1970."""

    def __init__(self, tokens: Tokens, clock: Callable[[], float]) -> None:
        self._tokens = tokens
        self._clock = clock
        self._used: dict[str, int] = {}

    def begin(self, token: str) -> str:
        """Return the cookie for a token with the right to read. Raises Unauthorized or AccessDenied."""
        self._tokens.check(f"Bearer {token}")
        return self._session(digest_of(token), SECONDS)

    def redeem(self, ticket: str) -> str:
        """Return the cookie for the ticket of a link. Raises Unauthorized or AccessDenied.

        A replica remembers the tickets that it took until they end; others do not know of that.
        """
        now, parts = self._clock(), sign_in_links.TICKET.fullmatch(ticket)
        self._used = {used: end for used, end in self._used.items() if end > now}
        if parts and int(parts[1]) > now and ticket not in self._used:
            for digest, holder in self._tokens.known():
                if hmac.compare_digest(sign_in_links.signature(digest, parts[1], parts[2]), parts[3]):
                    holder.require(READ)
                    self._used[ticket] = int(parts[1])
                    return self._session(digest, SECONDS)
        raise Unauthorized(
            f"this sign-in link is no longer valid: it can be used once, within {sign_in_links.MINUTES} "
            "minutes"
        )

    def _session(self, digest: bytes, seconds: int) -> str:
        end = str(int(self._clock()) + seconds)
        return f"{end}.{_signature(digest, end)}"

    def for_forwarding(self, right: str, held: frozenset[str]) -> str:
        """Return a session with a right, to forward a request of a user who signed in without a token.

        It belongs to a token with this right, and with as many of those that the user has as there is; empty:
        there is none. RIGHTS_HEADER goes with it. Browsers never get it.
        """
        try:
            known = [one for one in self._tokens.known() if right in one[1].rights]
        except AccessDenied:
            return ""
        best = max(known, key=lambda one: len(one[1].rights & held), default=None)
        return self._session(best[0], FORWARDED_SECONDS) if best else ""

    def check(self, authorization: str | None, right: str) -> Holder:
        """Return the holder of a header's token or forwarded session. Raises Unauthorized or AccessDenied.

        A session is signed with the digest of its token: only someone who knows the token can make one.
        """
        if (authorization or "").startswith(SCHEME):
            return self.holder((authorization or "").removeprefix(SCHEME), right)
        return self._tokens.check(authorization, right)

    def holder(self, cookie: str, right: str) -> Holder:
        """Return the holder of a session cookie. Raises Unauthorized or AccessDenied."""
        value = _VALUE.fullmatch(cookie)
        is_good = value and int(value[1]) > self._clock() and self._tokens.are_set
        known = self._tokens.known() if is_good else ()
        found = [
            holder
            for digest, holder in known
            if value and hmac.compare_digest(_signature(digest, value[1]), value[2])
        ]
        if not found:
            raise Unauthorized("the session has expired; sign in again")
        found[0].require(right)
        return found[0]


def require_own_page(headers: Mapping[str, str]) -> None:
    """Check that a page of the console sent a request: browsers add cookies to those of other sites, too.

    Browsers send `Sec-Fetch-Site`, over plain HTTP only `Origin`. Raises AccessDenied.
    """
    site, origin = headers.get("sec-fetch-site"), headers.get("origin", "")
    own = urlsplit(origin).netloc == headers.get("host")
    if not (own if site is None else site == "same-origin"):
        raise AccessDenied("cross-site request rejected; open the console and try again there")


def _signature(digest: bytes, end: str) -> str:
    return hmac.new(digest, f"session until {end}".encode(), hashlib.sha256).hexdigest()
