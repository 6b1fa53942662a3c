"""The console's identity provider, its URLs, and the permissions of its users.

The stack configuration and the control plane use these parsers.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import ClassVar, Final
from urllib.parse import urlsplit

from components.settings import token_rules, values
from components.settings.fields import Group, setting
from components.settings.shared_settings import SharedSettings

RIGHTS: Final = tuple(token_rules.RIGHTS)
"""The permissions that a user can have: those of API tokens."""

EVERYBODY: Final = "*"

ISSUER_ALLOWED: Final = "an https URL without a query that matches `iss` in the provider's ID tokens"
SIGN_OUT_ALLOWED: Final = "a path such as /oauth2/sign_out, or an https URL"
RIGHTS_ALLOWED: Final = (
    'a JSON object such as {"platform-team": "deploy,approve", "ann@example.com": "deploy", "*": "read"}, '
    f"with the permissions {', '.join(RIGHTS)}"
)

_LOOPBACK: Final = ("localhost", "127.0.0.1", "::1")


def is_trusted(url: str) -> bool:
    """Return whether a URL is safe from tampering: signing keys are loaded from it."""
    try:
        parts = urlsplit(url)
        has_host = parts.hostname and parts.port != 0
    except ValueError:
        return False
    is_loopback_http = parts.scheme == "http" and parts.hostname in _LOOPBACK
    return (
        bool(has_host)
        and (parts.scheme == "https" or is_loopback_http)
        and url.isprintable()
        and " " not in url
    )


def is_issuer(url: str) -> bool:
    """Return whether a URL is a valid issuer (OpenID Connect Discovery 1.0, section 3)."""
    return is_trusted(url) and not {"?", "#"} & set(url)


def is_sign_out(address: str) -> bool:
    """Return whether a page may link to the address. A path with `//` would lead to another host."""
    is_local_path = address.startswith("/") and not address.startswith(("//", "/\\"))
    return (is_local_path and address.isprintable() and " " not in address) or is_trusted(address)


def rights_of(text: str) -> Mapping[str, frozenset[str]]:
    """Return the permissions by group, e-mail address or EVERYBODY. Raises ValueError."""
    try:
        entries = json.loads(text)
    except ValueError:
        entries = None
    if not isinstance(entries, dict) or not entries:
        raise ValueError(f"expected {RIGHTS_ALLOWED}")
    permissions = {
        subject: frozenset(map(str.strip, str(value).split(","))) for subject, value in entries.items()
    }
    for subject, granted in permissions.items():
        if not subject or not granted <= set(RIGHTS):
            raise ValueError(f"{subject!r} has {entries[subject]!r}: expected {RIGHTS_ALLOWED}")
    return permissions


def tenant_problem(rights: str, tenant_claim: str, tenant_rights: str) -> str:
    """Return why the settings for users of tenants are incomplete or unsafe, or an empty string."""
    if bool(tenant_claim) != bool(tenant_rights):
        return "identityTenantClaim and identityTenantRights must be set together; set both or neither"
    if tenant_claim and rights and EVERYBODY in rights_of(rights):
        return (
            "identityRights grants permissions to `*`, so a user without the claim in identityTenantClaim "
            "could access all tenants; move `*` to identityTenantRights"
        )
    return ""


def _address(accepts: Callable[[str], bool], allowed: str) -> Callable[[str], str]:
    """Return a parser that leaves the URL unchanged, because an issuer must match exactly."""
    return values.accepted(accepts, f"{allowed}")


@dataclass(frozen=True, kw_only=True)
class IdentitySettings(Group):
    """Without an issuer, users sign in with API tokens only."""

    PREFIX: ClassVar[str] = "identity"

    issuer: str = setting(_address(is_issuer, ISSUER_ALLOWED), "", variable="IDENTITY_ISSUER")
    """Issuer (`iss`) of the ID tokens with which users sign in to the console.

    Its signing keys are found through OpenID Connect discovery.

    Type: HTTPS URL.
    Default: none; users sign in with API tokens only.
    """
    audience: str = setting(values.text, "", variable="IDENTITY_AUDIENCE")
    """Audience (`aud`) of the ID tokens.

    This is the client ID of the authenticating proxy.

    Default: required with `identityIssuer`.
    """
    rights: str = setting(values.checked(rights_of), "", variable="IDENTITY_RIGHTS")
    """Permissions by group, verified email address, or `*` for all users.

    Example: `{"platform-team": "deploy,approve", "*": "read"}`.

    Type: JSON object.
    Default: required with `identityIssuer`.
    """
    tenant_claim: str = setting(values.text, "", variable="IDENTITY_TENANT_CLAIM")
    """Claim of the ID tokens that names a user's tenant.

    A user who has the claim can access only that tenant.

    Default: none; users can access all tenants.
    """
    # A separate key, because an earlier release would apply `rights` to all tenants.
    tenant_rights: str = setting(values.checked(rights_of), "", variable="IDENTITY_TENANT_RIGHTS")
    """Permissions of users within their tenant, in the format of `identityRights`.

    Type: JSON object.
    Default: required with `identityTenantClaim`.
    """
    tokens: bool = setting(values.flag, False, variable="IDENTITY_TOKENS")
    """Whether SSO users can create an API token of at most 12 hours in the console."""
    sign_out: str = setting(_address(is_sign_out, SIGN_OUT_ALLOWED), "", variable="IDENTITY_SIGN_OUT")
    """Sign-out URL of the authenticating proxy, such as `/oauth2/sign_out`.

    Without it, the console shows these users no sign-out link.

    Type: path or HTTPS URL.
    """

    def problems(self, environment: str) -> list[str]:
        """Reject an incomplete identity provider."""
        required = (self.issuer, self.audience, self.rights)
        if all(required) or not any((*required, self.sign_out, self.tenant_claim, self.tokens)):
            return list(filter(None, [tenant_problem(self.rights, self.tenant_claim, self.tenant_rights)]))
        return [
            "identityIssuer, identityAudience and identityRights must be set together; set all of them "
            "or none"
        ]

    def conflicts(self, settings: SharedSettings) -> list[str]:
        """Reject an identity provider if the console is disabled. Only the console accepts its tokens."""
        if settings.service.console or not self.issuer:
            return []
        return [
            "identityIssuer is set, but only the console accepts its tokens; set serviceConsole to true, "
            "or remove identityIssuer"
        ]
