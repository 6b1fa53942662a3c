"""HTTP server settings that all servers share.

This module must not import Pulumi, the engine or cryptography. Only `service.auth.identity` needs the
latter.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from automation.events.size_limits import MAX_API_BYTES
from components.event_paths import EVENT_PATHS
from components.settings.identity import IdentitySettings as IdentityOptions
from components.settings.identity import rights_of, tenant_problem
from components.settings.service import ServiceSettings
from service.config.variables import HOST, PATH, Variables
from service.http.rate_limits import DEFAULT_RATES, UNLIMITED, Rate


@dataclass(frozen=True, kw_only=True)
class SignatureSettings:
    """The signing keys, and the paths that require signatures."""

    keys_file: Path | None = None
    """File with the accepted keys, one per line. If None, no signatures are required."""
    paths: tuple[str, ...] = ()
    """Paths that accept only signed messages."""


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
    sign_out: str = ""
    """IDENTITY_SIGN_OUT: the proxy's sign-out URL. Empty if there is none."""


@dataclass(frozen=True, kw_only=True)
class TlsSettings:
    """The HTTPS port and certificate."""

    port: int
    """TLS_PORT; 0 selects a free port."""
    certificate: Path
    """TLS_CERT_FILE: the certificate and its intermediate certificates, in PEM format."""
    key: Path
    """TLS_KEY_FILE: the private key, in PEM format without a passphrase."""


@dataclass(frozen=True, kw_only=True)
class HttpSettings:
    """An HTTP server's ports, request timeouts, limits and credentials."""

    environment: str = "dev"
    host: str = "127.0.0.1"
    """HOST: the address to listen on.

    The default is loopback on the local platform, and all addresses elsewhere.
    """
    port: int = 0
    """PORT; 0 selects a free port."""
    tls: TlsSettings | None = None
    """TLS_*: the HTTPS port and certificate. If None, only HTTP is served."""
    drain_delay_seconds: float = 0
    """DRAIN_DELAY_SECONDS: how long the unready server still accepts connections after SIGTERM."""
    max_body_bytes: int
    """MAX_BODY_BYTES: maximum size of a request body."""
    body_timeout_seconds: float
    """BODY_TIMEOUT_SECONDS: how long a request's body may take to arrive."""
    request_timeout_seconds: float
    """REQUEST_TIMEOUT_SECONDS: how long a request waits for its event.

    Processing continues after the timeout.
    """
    api_tokens_file: Path | None
    """API_TOKENS_FILE: bearer tokens for the REST API, one per line.

    If None, the API rejects every request.
    """
    deploy_manages_tokens: bool = True
    """DEPLOY_MANAGES_TOKENS: whether the deploy permission includes the tokens permission."""
    console: bool = False
    """CONSOLE: whether the console is served."""
    console_program: str | None = None
    """CONSOLE_PROGRAM: how users invoke `kn-lambda`, for the commands on the console's pages."""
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
    shutdown_grace_seconds: float
    """SHUTDOWN_GRACE_SECONDS: the time from SIGTERM to exit.

    It must be less than the pod's termination grace period.
    """
    durable_port: int = 0
    """DURABLE_PORT: the port for checkpoints of durable functions. If 0, PORT is used."""
    broker_port: int = 0
    """BROKER_PORT: the port on which only the Broker delivers custom events. If 0, PORT is used."""
    api_port: int = 0
    """API_PORT: the port on which every request needs a credential. If 0, there is no such port."""


@dataclass(frozen=True, kw_only=True)
class ProgramSettings:
    """The settings of every server process."""

    log_level: str
    """LOG_LEVEL: debug, info, warn or error."""
    http: HttpSettings


def read_http(variables: Variables, environment: str, max_body_bytes: int = MAX_API_BYTES) -> HttpSettings:
    """Read the settings of an HTTP server. Errors are collected in `variables`."""
    tokens, local = variables.path("API_TOKENS_FILE"), environment == "local"
    return HttpSettings(
        environment=environment,
        # An empty host means all IPv4 and IPv6 addresses. In a pod, the network policy restricts access.
        host=variables.text("HOST", HOST) or ("127.0.0.1" if local else ""),
        port=variables.integer("PORT", 8080, minimum=0, maximum=65535),
        max_body_bytes=variables.integer(
            "MAX_BODY_BYTES", max_body_bytes, minimum=1024, maximum=64 * 1024 * 1024
        ),
        body_timeout_seconds=variables.seconds("BODY_TIMEOUT_SECONDS", 30),
        request_timeout_seconds=variables.seconds("REQUEST_TIMEOUT_SECONDS", 30),
        api_tokens_file=tokens,
        deploy_manages_tokens=bool(variables.option(ServiceSettings, "deploy_manages_tokens")),
        console=bool(variables.option(ServiceSettings, "console")),
        console_program=variables.text("CONSOLE_PROGRAM", PATH) or None,
        identity=read_identity(variables),
        signatures=_read_signature_settings(variables),
        webhook_origins=variables.option(ServiceSettings, "webhook_origins") or (),
        build_rate=_read_rate(variables, "BUILD"),
        third_party_build_rate=_read_rate(variables, "THIRD_PARTY_BUILD"),
        source_rate=_read_rate(variables, "SOURCE"),
        read_rate=_read_rate(variables, "READ"),
        durable_port=variables.integer("DURABLE_PORT", 0, minimum=0, maximum=65535),
        broker_port=variables.integer("BROKER_PORT", 0, minimum=0, maximum=65535),
        api_port=variables.integer("API_PORT", 0, minimum=0, maximum=65535),
        shutdown_grace_seconds=variables.seconds("SHUTDOWN_GRACE_SECONDS", 30),
        drain_delay_seconds=variables.seconds("DRAIN_DELAY_SECONDS", 0 if local else 3, minimum=0),
        tls=_read_tls(variables),
    )


def read_identity(variables: Variables) -> IdentitySettings | None:
    """Read the identity provider's settings, if any. Errors are collected in `variables`."""
    problem_count = len(variables.problems)
    names = ("issuer", "audience", "rights", "sign_out", "tenant_claim", "tenant_rights")
    options = [variables.option(IdentityOptions, name) or "" for name in names]
    issuer, audience, rights, sign_out, tenant_claim, tenant_rights = options
    if issuer and audience and rights:
        if problem := tenant_problem(rights, tenant_claim, tenant_rights):
            variables.problems.append(f"IDENTITY_TENANT_CLAIM: {problem}")
        return IdentitySettings(
            issuer=issuer,
            audience=audience,
            rights=rights_of(rights),
            tenant_claim=tenant_claim,
            tenant_rights=rights_of(tenant_rights) if tenant_rights else {},
            sign_out=sign_out,
        )
    if any(options) and len(variables.problems) == problem_count:
        variables.problems.append(
            "IDENTITY_ISSUER, IDENTITY_AUDIENCE and IDENTITY_RIGHTS: set all of them or none"
        )
    return None


def _read_tls(variables: Variables) -> TlsSettings | None:
    certificate, key = variables.path("TLS_CERT_FILE"), variables.path("TLS_KEY_FILE")
    port = variables.integer("TLS_PORT", 8443, minimum=0, maximum=65535)
    if certificate and key:
        return TlsSettings(port=port, certificate=certificate, key=key)
    if certificate or key:
        variables.problems.append("TLS_CERT_FILE and TLS_KEY_FILE: only one is set; set both or neither")
    return None


def _read_signature_settings(variables: Variables) -> SignatureSettings:
    keys = variables.path("SIGNATURE_KEYS_FILE")
    # Triggers deliver to "/", and a Broker does not sign events.
    paths = variables.option(ServiceSettings, "signed_paths") or EVENT_PATHS[1:]
    return SignatureSettings(keys_file=keys, paths=paths)


def _read_rate(variables: Variables, name: str) -> Rate:
    default = DEFAULT_RATES[name]
    return Rate(
        variables.rate(f"{name}_RATE", default.per_second),
        variables.integer(f"{name}_BURST", default.burst, minimum=1, maximum=100_000),
    )
