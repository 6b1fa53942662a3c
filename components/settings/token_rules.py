"""Parses the lines of the Secret with API tokens and their permissions.

An update validates them before its first change, and the control plane when it reads them.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components import naming
from components.settings.fields import BadLine

MIN_TOKEN_LENGTH: Final = 16
"""Shorter tokens are rejected, because they could be guessed."""

READ: Final = "read"
OPERATE: Final = "operate"
"""Cancel and retry builds, check for drift, replay and purge dead letters."""
DEPLOY: Final = "deploy"
APPROVE: Final = "approve"
DATA: Final = "data"
"""See event data and responses in the invocation history."""
TOKENS: Final = "tokens"
"""Create, list and revoke stored tokens."""

RIGHTS: Final[Mapping[str, frozenset[str]]] = {
    READ: frozenset({READ}),
    OPERATE: frozenset({READ, OPERATE}),
    DEPLOY: frozenset({READ, OPERATE, DEPLOY}),
    APPROVE: frozenset({READ, APPROVE}),
    DATA: frozenset({READ, DATA}),
    TOKENS: frozenset({READ, TOKENS}),
}
"""The permissions that each permission includes."""

NAME_ALLOWED: Final = "up to 63 letters, digits and . _ @ + -, starting and ending with a letter or digit"
TENANT_ALLOWED: Final = (
    "1 to 63 letters, digits, '.', '-' and '_', starting and ending with a letter or digit, without '..'"
)

_FIELDS: Final = re.compile(r"\s+(?=[a-z]+=)")
_NAME: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9._@+-]{0,61}[A-Za-z0-9])?")


@dataclass(frozen=True, kw_only=True)
class TokenLine:
    """A token with its holder's name, permissions and tenant."""

    token: str
    name: str
    rights: frozenset[str]
    tenant: str = ""
    """The only tenant that the token may access. Empty means all tenants."""


def is_name(text: str) -> bool:
    """Return whether a string is a valid token name."""
    return _NAME.fullmatch(text) is not None


def is_tenant(text: str) -> bool:
    """Return whether a string is a valid tenant ID."""
    return naming.is_label_value(text) and ".." not in text


def token(line: str) -> TokenLine | None:
    """Parse a line such as `TOKEN name=ann rights=read,deploy tenant=acme`.

    Return None for a blank line or a comment. Raises BadLine if the line is invalid. An unknown attribute
    must stay an error: a release that ignored `tenant=` would give the token access to all tenants.
    """
    if not line or line.split(maxsplit=1)[0] == "#":
        return None
    secret, *fields = _FIELDS.split(line)
    if len(secret) < MIN_TOKEN_LENGTH:
        raise BadLine(f"the token has {len(secret)} characters; expected at least {MIN_TOKEN_LENGTH}")
    attributes = dict(field.split("=", 1) for field in fields)
    if len(attributes) != len(fields) or not attributes.keys() <= {"name", "rights", "tenant"}:
        raise BadLine("only name=, rights= and tenant= may follow a token, each at most once")
    name = attributes.get("name", "")
    rights = [permission.strip() for permission in attributes.get("rights", OPERATE).split(",")]
    if "name" in attributes and not is_name(name):
        raise BadLine(f"name: expected {NAME_ALLOWED}")
    if not set(rights) <= RIGHTS.keys():
        raise BadLine(f"rights: expected one or more of {', '.join(RIGHTS)}, separated by commas")
    if APPROVE in rights and not name:
        raise BadLine("rights: `approve` requires name=, because users may not approve their own plans")
    if "tenant" in attributes and not is_tenant(attributes["tenant"]):
        raise BadLine(f"tenant: expected {TENANT_ALLOWED}")
    return TokenLine(
        token=secret,
        name=name,
        rights=frozenset(implied for permission in rights for implied in RIGHTS[permission]),
        tenant=attributes.get("tenant", ""),
    )


def digest_of(token: str) -> bytes:
    """Return the digest of a token."""
    return hashlib.sha256(token.strip().encode("utf-8", "replace")).digest()
