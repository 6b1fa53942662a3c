"""Browser sessions: a token is exchanged for a cookie, because pages cannot send the token.

Sessions are stateless. A cookie contains its expiry time and is signed with its token's digest. Every replica
accepts it, and revoking the token ends its sessions. Signing out deletes the browser's cookie,
but a copy stays valid until it expires.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from service.auth import sign_in_links
from service.auth.token_proofs import create_proof, find_token_id, format_id_prefix
from service.auth.tokens import READ, Holder, Tokens, digest_of
from service.http.errors import AccessDenied, Unauthorized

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
"""Precedes the tenant to which a forwarded session is restricted."""

_COOKIE_FORMAT: Final = re.compile(r"([0-9]{1,12})\.([0-9a-f]{64})")


class Sessions:
    """Creates and verifies sessions. `clock` returns a Unix timestamp."""

    def __init__(self, tokens: Tokens, clock: Callable[[], float]) -> None:
        self._tokens = tokens
        self._clock = clock
        self._redeemed: dict[str, int] = {}

    async def load(self, credential: str) -> None:
        """Prepare the check of a token, a ticket or a cookie. See `Tokens.load`."""
        await self._tokens.load(credential)

    def create(self, token: str) -> str:
        """Return the cookie for a token with the read permission. Raises Unauthorized or AccessDenied."""
        holder = self._tokens.check(f"Bearer {token}")
        return self._sign_cookie(digest_of(token), holder, SESSION_SECONDS)

    def redeem(self, ticket: str) -> str:
        """Exchange a sign-in link's ticket for a cookie. Raises Unauthorized or AccessDenied.

        Each replica remembers the tickets that it has redeemed until they expire. This state is not shared
        between replicas.
        """
        now, (token_id, match) = self._clock(), _parse_credential(sign_in_links.TICKET, ticket)
        self._redeemed = {redeemed: expiry for redeemed, expiry in self._redeemed.items() if expiry > now}
        if match and int(match[1]) > now and match[0] not in self._redeemed:
            message = sign_in_links.format_message(match[1], match[2])
            if signer := self._tokens.verify_proof(token_id, message, match[3]):
                signer[1].require(READ)
                self._redeemed[match[0]] = int(match[1])
                return self._sign_cookie(*signer, SESSION_SECONDS)
        raise Unauthorized(
            f"this sign-in link is no longer valid: it can be used once, within "
            f"{sign_in_links.VALID_MINUTES} "
            "minutes"
        )

    def _sign_cookie(self, digest: bytes, holder: Holder, seconds: int) -> str:
        expiry = str(int(self._clock()) + seconds)
        token_id = holder.stored.id if holder.stored else ""
        proof = create_proof(digest, _format_message(expiry), is_stored=bool(token_id))
        return f"{format_id_prefix(token_id)}{expiry}.{proof}"

    def for_forwarding(self, permission: str, user: Holder) -> str:
        """Return a session for forwarding the request of a user whose credential is not in the token file.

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
        session = self._sign_cookie(*best, FORWARDED_SECONDS)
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
        token_id, match = _parse_credential(_COOKIE_FORMAT, cookie)
        signer = None
        if match and int(match[1]) > self._clock() and self._tokens.is_configured:
            signer = self._tokens.verify_proof(token_id, _format_message(match[1]), match[2])
        if signer is None:
            raise Unauthorized("the session has expired; sign in again")
        signer[1].require(permission)
        return signer[1]


def require_same_origin(headers: Mapping[str, str]) -> None:
    """Reject cross-site requests, to which browsers also add cookies. Raises AccessDenied.

    Browsers send `Sec-Fetch-Site`, but over plain HTTP only `Origin`.
    """
    site, origin = headers.get("sec-fetch-site"), headers.get("origin", "")
    is_same_host = urlsplit(origin).netloc == headers.get("host")
    if not (is_same_host if site is None else site == "same-origin"):
        raise AccessDenied("cross-site request rejected; open the console and try again there")


def _parse_credential(pattern: re.Pattern[str], text: str) -> tuple[str, re.Match[str] | None]:
    """Return the ID of the stored token that a cookie or ticket names, and the match of the rest."""
    token_id = find_token_id(text)
    return token_id, pattern.fullmatch(text.removeprefix(format_id_prefix(token_id)))


def _format_message(expiry: str) -> str:
    return f"session until {expiry}"
