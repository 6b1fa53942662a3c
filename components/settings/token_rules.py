"""API tokens with their rights, as lines of a Secret: which are allowed.

An update checks them before its first change, and the service when it reads them. Pure.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components.settings.fields import BadLine

MIN_CHARACTERS: Final = 16
"""Shorter tokens are refused, because they could be guessed."""

READ: Final = "read"
OPERATE: Final = "operate"
"""Cancel and retry builds, check for drift, replay and purge dead letters."""
DEPLOY: Final = "deploy"
APPROVE: Final = "approve"
DATA: Final = "data"
"""See events and answers of kept calls."""

RIGHTS: Final[Mapping[str, frozenset[str]]] = {
    READ: frozenset({READ}),
    OPERATE: frozenset({READ, OPERATE}),
    DEPLOY: frozenset({READ, OPERATE, DEPLOY}),
    APPROVE: frozenset({READ, APPROVE}),
    DATA: frozenset({READ, DATA}),
}
"""Rights that each right includes."""

_FIELDS: Final = re.compile(r"\s+(?=[a-z]+=)")
_NAME: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9._@+-]{0,61}[A-Za-z0-9])?")


@dataclass(frozen=True, kw_only=True)
class TokenLine:
    """A token with its holder's name and rights."""

    token: str
    name: str
    rights: frozenset[str]


def token(line: str) -> TokenLine | None:
    """Return a token: `TOKEN name=ann rights=read,deploy`; None for a comment. Raises BadLine."""
    if not line or line.split(maxsplit=1)[0] == "#":
        return None
    found, *fields = _FIELDS.split(line)
    if len(found) < MIN_CHARACTERS:
        raise BadLine(f"the token has {len(found)} characters; expected at least {MIN_CHARACTERS}")
    given = dict(field.split("=", 1) for field in fields)
    if len(given) != len(fields) or not given.keys() <= {"name", "rights"}:
        raise BadLine("only name= and rights= may follow a token, each at most once")
    name = given.get("name", "")
    rights = [right.strip() for right in given.get("rights", OPERATE).split(",")]
    if "name" in given and not _NAME.fullmatch(name):
        raise BadLine(
            "name: expected up to 63 letters, digits and . _ @ + -, starting and ending with a "
            "letter or digit"
        )
    if not set(rights) <= RIGHTS.keys():
        raise BadLine(f"rights: expected one or more of {', '.join(RIGHTS)}, separated by commas")
    if APPROVE in rights and not name:
        raise BadLine("rights: `approve` requires name=, because users may not approve their own plans")
    return TokenLine(
        token=found, name=name, rights=frozenset(one for right in rights for one in RIGHTS[right])
    )


def digest_of(token: str) -> bytes:
    """Return the digest of a token."""
    return hashlib.sha256(token.strip().encode("utf-8", "replace")).digest()
