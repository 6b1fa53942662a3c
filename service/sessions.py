"""Browser sessions: a token is exchanged for a cookie, because pages cannot send the token.

Sessions are stateless. A cookie contains its expiry time and is signed with its token's digest. Every replica
accepts it, and removing the token from the file ends its sessions. Signing out deletes the browser's cookie,
but a copy stays valid until it expires.
"""

import hashlib
import hmac
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from service import sign_in_links
from service.errors import AccessDenied, Unauthorized
from service.tokens import READ, Holder, Tokens, digest_of

COOKIE: Final = "__Host-knative-lambda"
"""The `__Host-` prefix restricts the cookie to its own host and to secure connections."""
SESSION_SECONDS: Final = 12 * 3600
FORWARDED_SECONDS: Final = 60

SCHEME: Final = "Session "
"""The Authorization scheme that forwards a session to another server of the platform.

Browsers add cookies to cross-site requests, but never this header. A server that accepts sessions only in
this header therefore needs no CSRF check.
"""

PERMISSIONS_HEADER: Final = "x-sender-rights"
"""The header of a forwarded request that lists its sender's permissions, separated by commas.

It restricts the permissions of the forwarded credentials.
"""

_TENANT_SEPARATOR: Final = "@"
"""Precedes the tenant to which a forwarded session is restricted.

The tenant is part of the session and not a separate header, because an earlier release would ignore a header.
It rejects such a session instead.
"""

_COOKIE_FORMAT: Final = re.compile(r"([0-9]{1,12})\.([0-9a-f]{64})")


class Sessions:
    """Creates and verifies sessions. `clock` returns a Unix timestamp."""

    def __init__(self, tokens: Tokens, clock: Callable[[], float]) -> None:
        self._tokens = tokens
        self._clock = clock
        self._redeemed: dict[str, int] = {}

    def create(self, token: str) -> str:
        """Return the cookie for a token with the read permission. Raises Unauthorized or AccessDenied."""
        self._tokens.check(f"Bearer {token}")
        return self._sign_cookie(digest_of(token), SESSION_SECONDS)

    def redeem(self, ticket: str) -> str:
        """Exchange a sign-in link's ticket for a cookie. Raises Unauthorized or AccessDenied.

        Each replica remembers the tickets that it has redeemed until they expire. This state is not shared
        between replicas.
        """
        now, match = self._clock(), sign_in_links.TICKET.fullmatch(ticket)
        self._redeemed = {redeemed: expiry for redeemed, expiry in self._redeemed.items() if expiry > now}
        if match and int(match[1]) > now and ticket not in self._redeemed:
            for digest, holder in self._tokens.entries():
                if hmac.compare_digest(sign_in_links.signature(digest, match[1], match[2]), match[3]):
                    holder.require(READ)
                    self._redeemed[ticket] = int(match[1])
                    return self._sign_cookie(digest, SESSION_SECONDS)
        raise Unauthorized(
            f"this sign-in link is no longer valid: it can be used once, within "
            f"{sign_in_links.VALID_MINUTES} "
            "minutes"
        )

    def _sign_cookie(self, digest: bytes, seconds: int) -> str:
        expiry = str(int(self._clock()) + seconds)
        return f"{expiry}.{_signature(digest, expiry)}"

    def for_forwarding(self, permission: str, user: Holder) -> str:
        """Return a session for forwarding the request of a user who signed in without a token.

        The session belongs to the token that has this permission and shares the most permissions with the
        user. The result is empty if there is no such token. The session is restricted to the user's tenant,
        and is sent together with PERMISSIONS_HEADER. Browsers never receive it.
        """
        try:
            candidates = [
                (digest, holder)
                for digest, holder in self._tokens.entries()
                if permission in holder.rights and holder.may_access(user.tenant)
            ]
        except AccessDenied:
            return ""
        best = max(candidates, key=lambda entry: len(entry[1].rights & user.rights), default=None)
        if best is None:
            return ""
        session = self._sign_cookie(best[0], FORWARDED_SECONDS)
        return f"{session}{_TENANT_SEPARATOR}{user.tenant}" if user.tenant else session

    def check(self, authorization: str | None, permission: str) -> Holder:
        """Return the holder of a header's token or forwarded session.

        A session is signed with its token's digest, so creating one requires the token. Raises Unauthorized
        or AccessDenied.
        """
        if not (authorization and authorization.startswith(SCHEME)):
            return self._tokens.check(authorization, permission)
        session, _, tenant = authorization.removeprefix(SCHEME).partition(_TENANT_SEPARATOR)
        holder = self.holder(session, permission)
        if tenant and not holder.may_access(tenant):
            raise AccessDenied("the session's token belongs to another tenant")
        return replace(holder, tenant=tenant or holder.tenant)

    def holder(self, cookie: str, permission: str) -> Holder:
        """Return the holder of a session cookie. Raises Unauthorized or AccessDenied."""
        match = _COOKIE_FORMAT.fullmatch(cookie)
        is_valid = match and int(match[1]) > self._clock() and self._tokens.is_configured
        tokens = self._tokens.entries() if is_valid else ()
        holders = [
            holder
            for digest, holder in tokens
            if match and hmac.compare_digest(_signature(digest, match[1]), match[2])
        ]
        if not holders:
            raise Unauthorized("the session has expired; sign in again")
        holders[0].require(permission)
        return holders[0]


def require_same_origin(headers: Mapping[str, str]) -> None:
    """Reject cross-site requests, to which browsers also add cookies. Raises AccessDenied.

    Browsers send `Sec-Fetch-Site`, but over plain HTTP only `Origin`.
    """
    site, origin = headers.get("sec-fetch-site"), headers.get("origin", "")
    is_same_host = urlsplit(origin).netloc == headers.get("host")
    if not (is_same_host if site is None else site == "same-origin"):
        raise AccessDenied("cross-site request rejected; open the console and try again there")


def _signature(digest: bytes, expiry: str) -> str:
    return hmac.new(digest, f"session until {expiry}".encode(), hashlib.sha256).hexdigest()
