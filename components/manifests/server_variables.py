"""The environment variables that the control plane, the consumer and the dead-letter service share."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from components.manifests.variable_formats import (
    DELAY,
    HOST,
    PATH,
    PATH_TEXT,
    PORT,
    RATE,
    TIMEOUT,
    integer,
    one_of,
)
from kn_common.variables import setting

LOG_LEVELS: Final = ("debug", "info", "warn", "error")
"""Log levels of the platform's programs."""

_BURST: Final = integer(1, 100_000)


@dataclass(frozen=True, kw_only=True)
class ProgramVariables:
    """The settings of every server process."""

    log_level: str = setting(one_of(*LOG_LEVELS, warning="warn"), "info", variable="LOG_LEVEL")


@dataclass(frozen=True, kw_only=True)
class HttpVariables:
    """An HTTP server's ports, request timeouts, limits and credentials."""

    host: str = setting(HOST, "", variable="HOST")
    """The address to listen on. Empty means all addresses. In a pod, the network policy restricts access."""
    port: int = setting(PORT, 8080, variable="PORT")
    """0 selects a free port."""
    durable_port: int = setting(PORT, 0, variable="DURABLE_PORT")
    """The port for checkpoints of durable functions. If 0, `port` is used."""
    broker_port: int = setting(PORT, 0, variable="BROKER_PORT")
    """The port on which only the Broker delivers custom events. If 0, `port` is used."""
    api_port: int = setting(PORT, 0, variable="API_PORT")
    """The port on which every request needs a credential. If 0, there is no such port."""
    max_body_bytes: int = setting(integer(1024, 64 * 1024 * 1024), variable="MAX_BODY_BYTES")
    """Maximum size of a request body. Each program has its own default."""
    body_timeout_seconds: float = setting(TIMEOUT, 30.0, variable="BODY_TIMEOUT_SECONDS")
    """How long a request's body may take to arrive."""
    request_timeout_seconds: float = setting(TIMEOUT, 30.0, variable="REQUEST_TIMEOUT_SECONDS")
    """How long a request waits for its event. Processing continues after the timeout."""
    shutdown_grace_seconds: float = setting(TIMEOUT, 30.0, variable="SHUTDOWN_GRACE_SECONDS")
    """The time from SIGTERM to exit. It must be less than the pod's termination grace period."""
    drain_delay_seconds: float = setting(DELAY, 3.0, variable="DRAIN_DELAY_SECONDS")
    """How long the unready server still accepts connections after SIGTERM."""
    api_tokens_file: Path | None = setting(PATH, None, variable="API_TOKENS_FILE")
    """Bearer tokens for the REST API, one per line. If None, the API rejects every request."""
    console_program: str | None = setting(PATH_TEXT, None, variable="CONSOLE_PROGRAM")
    """How users invoke `kn-lambda`, for the commands on the console's pages."""


@dataclass(frozen=True, kw_only=True)
class RateVariables:
    """The rates and burst sizes of the rate limits in HttpSettings."""

    build_rate: float = setting(RATE, 50.0, variable="BUILD_RATE")
    build_burst: int = setting(_BURST, 100, variable="BUILD_BURST")
    tenant_build_rate: float = setting(RATE, 10.0, variable="THIRD_PARTY_BUILD_RATE")
    tenant_build_burst: int = setting(_BURST, 20, variable="THIRD_PARTY_BUILD_BURST")
    source_rate: float = setting(RATE, 0.0, variable="SOURCE_RATE")
    source_burst: int = setting(_BURST, 100, variable="SOURCE_BURST")
    read_rate: float = setting(RATE, 50.0, variable="READ_RATE")
    read_burst: int = setting(_BURST, 100, variable="READ_BURST")


@dataclass(frozen=True, kw_only=True)
class SignatureSettings:
    """The signing keys, and the paths that require signatures."""

    keys_file: Path | None = setting(PATH, None, variable="SIGNATURE_KEYS_FILE")
    """File with the accepted keys, one per line. If None, no signatures are required."""
    paths: tuple[str, ...] = ()
    """Paths that accept only signed messages."""


@dataclass(frozen=True, kw_only=True)
class TlsSettings:
    """The HTTPS port and certificate."""

    certificate: Path = setting(PATH, variable="TLS_CERT_FILE")
    """The certificate and its intermediate certificates, in PEM format."""
    key: Path = setting(PATH, variable="TLS_KEY_FILE")
    """The private key, in PEM format without a passphrase."""
    port: int = setting(PORT, 8443, variable="TLS_PORT")
    """0 selects a free port."""
