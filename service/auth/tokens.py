"""Bearer tokens and their permissions, from a file such as a mounted Secret, and from the token storage.

A line is a token, or `TOKEN name=ann rights=read,deploy tenant=acme`. All lines are valid at the same time,
so a new token can be issued before the old one is removed. The file is reloaded after changes.
"""

import hmac
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from automation.secrets.stored_tokens import StoredToken, StoredTokens
from components.settings.token_rules import APPROVE, DEPLOY, OPERATE, READ, RIGHTS, digest_of, token
from service.auth.holders import Holder
from service.auth.secret_files import SecretLines
from service.auth.token_creators import Creators, holder_of_line
from service.auth.token_proofs import create_proof, find_token_id, recover_digest, stored_hash
from service.http.errors import AccessDenied, Unauthorized

__all__ = ["APPROVE", "DEPLOY", "OPERATE", "READ", "RIGHTS", "Holder", "Tokens", "digest_of", "is_bearer"]

_SCHEME: Final = "bearer "


class Tokens:
    """The tokens of one file, and the stored ones. Without a file, every request is rejected."""

    def __init__(
        self,
        path: Path | None,
        stored: StoredTokens | None = None,
        *,
        allows_user_tokens: bool = False,
    ) -> None:
        self._allows_user_tokens = allows_user_tokens
        self._stored = stored
        self._lines = None if path is None else SecretLines(path, self._parse_line)

    @property
    def is_configured(self) -> bool:
        """Whether a token file is configured."""
        return self._lines is not None

    async def load(self, credential: str | None) -> None:
        """Prepare the check of an Authorization header, token, session or ticket. Raises PlatformError."""
        text = credential or ""
        token_id = find_token_id(text[len(_SCHEME) :] if is_bearer(text) else text)
        if token_id and self._stored and self.is_configured:
            await self._stored.load(token_id)

    def check(self, authorization: str | None, permission: str = READ) -> Holder:
        """Return the holder of an Authorization header's token. Raises Unauthorized or AccessDenied."""
        if self._lines is not None and not is_bearer(authorization):
            raise Unauthorized("missing token; send the header Authorization: Bearer <token>")
        entries = self.entries()
        secret = (authorization or "")[len(_SCHEME) :]
        digest = digest_of(secret)
        # Compare the digest of every token in constant time, so that timing reveals nothing.
        holders = [holder for candidate, holder in entries if hmac.compare_digest(digest, candidate)]
        stored = self._find_stored(find_token_id(secret))
        if stored and hmac.compare_digest(stored_hash(digest).hex(), stored.hash):
            holders.append(self._holder_of(stored))
        if not holders:
            reason = ", which may have expired or been revoked" if find_token_id(secret) else ""
            raise Unauthorized(f"invalid token{reason}; request a new one")
        holders[0].require(permission)
        return holders[0]

    def verify_proof(self, token_id: str, message: str, proof: str) -> tuple[bytes, Holder] | None:
        """Return the digest and holder of the token that signed a message, or None.

        Raises Unauthorized or AccessDenied.
        """
        if stored := self._find_stored(token_id):
            recovered = recover_digest(proof, message, bytes.fromhex(stored.hash))
            return (recovered, self._holder_of(stored)) if recovered else None
        matches = [
            (digest, holder)
            for digest, holder in self.entries()
            if hmac.compare_digest(create_proof(digest, message, is_stored=bool(token_id)), proof)
        ]
        return matches[0] if matches else None

    def find_creators(self, stored: Mapping[str, StoredToken]) -> Creators:
        """Return the creators of stored tokens, as the file has them now. Raises AccessDenied."""
        in_file = [holder for _, holder in self.entries()]
        return Creators(in_file, stored, self._allows_user_tokens)

    def entries(self) -> tuple[tuple[bytes, Holder], ...]:
        """Return the digest of each token in the file with its holder. Raises AccessDenied."""
        if self._lines is None:
            raise AccessDenied("the REST API is disabled; set API_TOKENS_FILE to the path of a token file")
        try:
            return self._lines.current()
        except OSError as error:
            raise AccessDenied(f"cannot read the token file: {error.strerror}") from error

    def _find_stored(self, token_id: str) -> StoredToken | None:
        if not (self._stored and (stored := self._stored.cached.get(token_id))):
            return None
        return None if stored.has_expired(self._stored.now()) else stored

    def _holder_of(self, stored: StoredToken) -> Holder:
        assert self._stored is not None
        creators = self.find_creators(self._stored.cached)
        if holder := creators.resolve(stored):
            return holder
        raise Unauthorized(f"invalid token: {creators.find_problem(stored)}; request a new one")

    def _parse_line(self, line: str) -> tuple[bytes, Holder] | None:
        """Return a token's digest and holder, or None for a comment.

        Raises BadLine, whose message does not include the token.
        """
        parsed = token(line)
        if parsed is None:
            return None
        return digest_of(parsed.token), holder_of_line(parsed)


def is_bearer(authorization: str | None) -> bool:
    """Return whether an Authorization header contains a bearer token."""
    return (authorization or "")[: len(_SCHEME)].lower() == _SCHEME
