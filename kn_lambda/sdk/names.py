"""Checks the names that a backend passes on, and qualifies them with a stage."""

import re
from typing import Final

from kn_lambda.sdk.errors import InvalidRequest

PRODUCTION: Final = "production"
_ID: Final = re.compile(r"(?!.*\.\.)[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")


def check_id(text: str) -> str:
    """Reject an ID that could select another tenant, stage or route, because it may come from a customer."""
    if not _ID.fullmatch(require_string(text)):
        raise InvalidRequest(
            f"invalid name {text[:100]!r}; allowed: 1 to 63 letters, digits, '.', '-' and '_', starting and "
            "ending with a letter or digit, without '..'"
        )
    return text


def require_string(name: object) -> str:
    """Return a name. Raises InvalidRequest for another type."""
    if not isinstance(name, str):
        raise InvalidRequest(f"invalid name {name!r:.100} of type {type(name).__name__}; pass a string")
    return name


def qualify_tenant(tenant: str, stage: str) -> str:
    """Return the tenant ID of a stage. Raises InvalidRequest."""
    return check_id(tenant) + ("" if stage == PRODUCTION else f"..{check_id(stage)}")


def qualify_name(name: str, stage: str) -> str:
    """Return `TENANT/NAME` with the tenant ID of a stage. Raises InvalidRequest."""
    tenant, slash, function = require_string(name).partition("/")
    if not slash:
        raise InvalidRequest(f"invalid function {name[:100]!r}; use TENANT/NAME, such as acme/parser")
    return f"{qualify_tenant(tenant, stage)}/{check_id(function)}"
