"""Bearer tokens and their rights, from a file such as a mounted Secret.

A line is a token, or `TOKEN name=ann rights=read,deploy`. All lines are valid at the same time, so that a new
token can be handed out before the old one is removed. The file is reloaded after changes.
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

_USUAL: Final = RIGHTS[OPERATE]
"""Rights of a token without `rights=`."""

_SCHEME: Final = "bearer "


@dataclass(frozen=True, kw_only=True)
class Holder:
    """The owner of a token."""

    name: str = ""
    """Empty: the token has no `name=`."""
    also: tuple[str, ...] = ()
    """Other names of the same person."""
    rights: frozenset[str] = _USUAL
    identified: bool = False
    """Whether an identity provider signed the user in; then it also ends the session."""

    @property
    def sorted_rights(self) -> list[str]:
        """The rights in the order of RIGHTS."""
        return [right for right in RIGHTS if right in self.rights]

    @property
    def sees_data(self) -> bool:
        """Whether events and answers of kept calls are shown. Who deploys could log them anyway."""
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

    def require(self, right: str) -> None:
        """Check that the token has a right. Raises AccessDenied."""
        if right not in self.rights:
            has = ", ".join(self.sorted_rights)
            if self.identified:
                raise AccessDenied(f"{self.name} lacks the {right} permission (granted: {has})")
            raise AccessDenied(
                f"this token lacks the {right} permission (granted: {has}); request a token with "
                f"rights={right}"
            )


class Tokens:
    """The tokens of one file; without a file every request is refused."""

    def __init__(self, path: Path | None) -> None:
        self._lines = None if path is None else SecretLines(path, _read)

    @property
    def are_set(self) -> bool:
        """Whether there is a file."""
        return self._lines is not None

    def check(self, authorization: str | None, right: str = READ) -> Holder:
        """Return the holder of an Authorization header's token. Raises Unauthorized or AccessDenied."""
        if self._lines is not None and not is_bearer(authorization):
            raise Unauthorized("missing token; send the header Authorization: Bearer <token>")
        known = self.known()
        digest = digest_of((authorization or "")[len(_SCHEME) :])
        # Every token is compared, by digests of equal length, so that the time taken reveals nothing.
        found = [holder for each, holder in known if hmac.compare_digest(digest, each)]
        if not found:
            raise Unauthorized("invalid token; request a new one")
        found[0].require(right)
        return found[0]

    def known(self) -> tuple[tuple[bytes, Holder], ...]:
        """Return the digest of each token with its holder. Raises AccessDenied."""
        if self._lines is None:
            raise AccessDenied("the REST API is disabled; set API_TOKENS_FILE to the path of a token file")
        try:
            return self._lines.known()
        except OSError as error:
            raise AccessDenied(f"cannot read the token file: {error.strerror}") from error


def is_bearer(authorization: str | None) -> bool:
    """Return whether an Authorization header holds a bearer token."""
    return (authorization or "")[: len(_SCHEME)].lower() == _SCHEME


def _read(line: str) -> tuple[bytes, Holder] | None:
    """Return a token's digest and its holder; None for a comment. Raises BadLine, without the token."""
    found = token(line)
    return (digest_of(found.token), Holder(name=found.name, rights=found.rights)) if found else None
