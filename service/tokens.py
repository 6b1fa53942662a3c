"""Bearer tokens and their permissions, from a file such as a mounted Secret.

A line is a token, or `TOKEN name=ann rights=read,deploy tenant=acme`. All lines are valid at the same time,
so a new token can be issued before the old one is removed. The file is reloaded after changes.
"""

import hmac
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from automation.events.model import Sender
from components.settings.token_rules import APPROVE, DATA, DEPLOY, OPERATE, READ, RIGHTS, digest_of, token
from service.errors import AccessDenied, Unauthorized
from service.secret_files import SecretLines

__all__ = ["APPROVE", "DEPLOY", "OPERATE", "READ", "RIGHTS", "Holder", "Tokens", "digest_of", "is_bearer"]

_DEFAULT_PERMISSIONS: Final = RIGHTS[OPERATE]
"""Permissions of a token without `rights=`."""

_SCHEME: Final = "bearer "


@dataclass(frozen=True, kw_only=True)
class Holder:
    """The owner of a token."""

    name: str = ""
    """The token's `name=` value, or an empty string if it has none."""
    also: tuple[str, ...] = ()
    """Other names of the same person."""
    rights: frozenset[str] = _DEFAULT_PERMISSIONS
    tenant: str = ""
    """The only tenant that the holder may access. Empty means all tenants."""
    identified: bool = False
    """Whether an identity provider signed the user in. That provider then also handles sign-out."""

    @property
    def sorted_permissions(self) -> list[str]:
        """The permissions in the order of RIGHTS."""
        return [permission for permission in RIGHTS if permission in self.rights]

    @property
    def sees_data(self) -> bool:
        """Whether the holder may see recorded invocation data. A deployer could log it anyway."""
        return not self.rights.isdisjoint((DATA, DEPLOY))

    @property
    def sender(self) -> Sender:
        """The sender of events with this token."""
        return Sender(
            name=self.name,
            also=self.also,
            deploys=DEPLOY in self.rights,
            operates=OPERATE in self.rights,
            approves=APPROVE in self.rights,
        )

    def may_access(self, tenant: str) -> bool:
        """Return whether the holder may access a tenant."""
        return self.tenant in ("", tenant)

    def require(self, permission: str) -> None:
        """Check that the token has a permission. Raises AccessDenied."""
        if permission not in self.rights:
            granted = ", ".join(self.sorted_permissions)
            if self.identified:
                raise AccessDenied(f"{self.name} lacks the {permission} permission (granted: {granted})")
            raise AccessDenied(
                f"this token lacks the {permission} permission (granted: {granted}); request a token with "
                f"rights={permission}"
            )


class Tokens:
    """The tokens of one file. Without a file, every request is rejected."""

    def __init__(self, path: Path | None) -> None:
        self._lines = None if path is None else SecretLines(path, _parse_line)

    @property
    def is_configured(self) -> bool:
        """Whether a token file is configured."""
        return self._lines is not None

    def check(self, authorization: str | None, permission: str = READ) -> Holder:
        """Return the holder of an Authorization header's token. Raises Unauthorized or AccessDenied."""
        if self._lines is not None and not is_bearer(authorization):
            raise Unauthorized("missing token; send the header Authorization: Bearer <token>")
        entries = self.entries()
        digest = digest_of((authorization or "")[len(_SCHEME) :])
        # Compare the digest of every token in constant time, so that timing reveals nothing.
        holders = [holder for candidate, holder in entries if hmac.compare_digest(digest, candidate)]
        if not holders:
            raise Unauthorized("invalid token; request a new one")
        holders[0].require(permission)
        return holders[0]

    def entries(self) -> tuple[tuple[bytes, Holder], ...]:
        """Return the digest of each token with its holder. Raises AccessDenied."""
        if self._lines is None:
            raise AccessDenied("the REST API is disabled; set API_TOKENS_FILE to the path of a token file")
        try:
            return self._lines.current()
        except OSError as error:
            raise AccessDenied(f"cannot read the token file: {error.strerror}") from error


def is_bearer(authorization: str | None) -> bool:
    """Return whether an Authorization header contains a bearer token."""
    return (authorization or "")[: len(_SCHEME)].lower() == _SCHEME


def _parse_line(line: str) -> tuple[bytes, Holder] | None:
    """Return a token's digest and holder, or None for a comment.

    Raises BadLine, whose message does not include the token.
    """
    parsed = token(line)
    if parsed is None:
        return None
    return digest_of(parsed.token), Holder(name=parsed.name, rights=parsed.rights, tenant=parsed.tenant)
