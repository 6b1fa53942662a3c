"""HTTP server settings that all servers share.

This module must not import Pulumi, the engine or cryptography. Only `service.auth.identity` needs the
latter.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation.events.size_limits import MAX_API_BYTES
from components.manifests.server_variables import (
    HttpVariables,
    ProgramVariables,
    RateVariables,
    SignatureSettings,
    TlsSettings,
)
from components.naming.event_paths import EVENT_PATHS
from components.settings.fields import arguments
from components.settings.identity import IdentitySettings as IdentityOptions
from components.settings.identity import rights_of, tenant_problem
from components.settings.service import ServiceSettings
from service.config.variables import Variables
from service.http.rate_limits import UNLIMITED, Rate

UNSIGNED: Final = SignatureSettings()
"""No signatures are required."""


@dataclass(frozen=True, kw_only=True)
class IdentitySettings:
    """An identity provider, and the permissions of its users."""

    issuer: str
    """IDENTITY_ISSUER: the `iss` claim of ID tokens. The provider's keys are discovered at this URL."""
    audience: str
    """IDENTITY_AUDIENCE: the `aud` claim of ID tokens, which is the proxy's client ID."""
    rights: Mapping[str, frozenset[str]]
    """IDENTITY_RIGHTS: permissions by group, verified email address or `*`."""
    tenant_claim: str = ""
    """IDENTITY_TENANT_CLAIM: the claim that restricts a user to a tenant. Empty if there is none."""
    tenant_rights: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """IDENTITY_TENANT_RIGHTS: the permissions of users who have that claim, in place of `rights`."""
    tokens: bool = False
    """IDENTITY_TOKENS: whether users can create a short-lived API token."""
    sign_out: str = ""
    """IDENTITY_SIGN_OUT: the proxy's sign-out URL. Empty if there is none."""


@dataclass(frozen=True, kw_only=True)
class HttpSettings(HttpVariables):
    """An HTTP server's settings, including those that come from stack keys or from several variables."""

    environment: str = "dev"
    tls: TlsSettings | None = None
    """The HTTPS port and certificate. If None, only HTTP is served."""
    console: bool = ServiceSettings.console
    """CONSOLE: whether the console is served."""
    identity: IdentitySettings | None = None
    """IDENTITY_*: the identity provider for console sign-in. If None, users sign in with a token."""
    signatures: SignatureSettings = UNSIGNED
    """SIGNATURE_KEYS_FILE and SIGNED_PATHS: keys of signed events, and the paths that require signatures."""
    webhook_origins: tuple[str, ...] = ()
    """WEBHOOK_ORIGINS: senders whose CloudEvents webhook handshake is accepted, or `*` for all."""
    build_rate: Rate
    """BUILD_RATE and BUILD_BURST: rate limit of build requests that tenants share, per process."""
    third_party_build_rate: Rate
    """THIRD_PARTY_BUILD_RATE and _BURST: rate limit of each tenant's build requests, per process."""
    source_rate: Rate = UNLIMITED
    """SOURCE_RATE and SOURCE_BURST: rate limit of each `source`'s events, per process."""
    read_rate: Rate
    """READ_RATE and READ_BURST: rate limit of one tenant's REST requests. All together get twice that."""


@dataclass(frozen=True, kw_only=True)
class ProgramSettings(ProgramVariables):
    """The settings of every server process."""

    http: HttpSettings


def read_http(variables: Variables, environment: str, max_body_bytes: int = MAX_API_BYTES) -> HttpSettings:
    """Read the settings of an HTTP server. Errors are collected in `variables`."""
    local_defaults = {"host": "127.0.0.1", "drain_delay_seconds": 0.0} if environment == "local" else {}
    defaults: dict[str, Any] = {"max_body_bytes": max_body_bytes, **local_defaults}
    options, rates = variables.values(ServiceSettings), variables.group(RateVariables)
    # Triggers deliver to "/", and a Broker does not sign events.
    signed_paths = options.pop("signed_paths", None) or EVENT_PATHS[1:]
    return HttpSettings(
        **defaults | variables.values(HttpVariables, required=()),
        **options,
        environment=environment,
        identity=read_identity(variables),
        signatures=SignatureSettings(**variables.values(SignatureSettings), paths=signed_paths),
        build_rate=Rate(rates.build_rate, rates.build_burst),
        third_party_build_rate=Rate(rates.tenant_build_rate, rates.tenant_build_burst),
        source_rate=Rate(rates.source_rate, rates.source_burst),
        read_rate=Rate(rates.read_rate, rates.read_burst),
        tls=_read_tls(variables),
    )


def read_identity(variables: Variables) -> IdentitySettings | None:
    """Read the identity provider's settings, if any. Errors are collected in `variables`."""
    problem_count = len(variables.problems)
    options = variables.group(IdentityOptions)
    if options.issuer and options.audience and options.rights:
        if problem := tenant_problem(options.rights, options.tenant_claim, options.tenant_rights):
            variables.problems.append(f"IDENTITY_TENANT_CLAIM: {problem}")
        tenant_rights = rights_of(options.tenant_rights) if options.tenant_rights else {}
        return arguments(
            IdentitySettings, options, rights=rights_of(options.rights), tenant_rights=tenant_rights
        )
    if options != IdentityOptions() and len(variables.problems) == problem_count:
        variables.problems.append(
            "IDENTITY_ISSUER, IDENTITY_AUDIENCE and IDENTITY_RIGHTS: set all of them or none"
        )
    return None


def _read_tls(variables: Variables) -> TlsSettings | None:
    found = variables.values(TlsSettings, required=())
    variables.check_pair(TlsSettings, found, "certificate", "key")
    return TlsSettings(**found) if {"certificate", "key"} <= found.keys() else None
