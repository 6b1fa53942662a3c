"""The monitor's settings from environment variables.

docs/reference/environment-variables.md lists the variables.
"""

import datetime
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from monitor.pod_status import Rules

_DEFAULT_SECONDS = {
    "BUILD_DEADLINE_SECONDS": 1800.0,
    "IMAGE_PULL_GRACE_SECONDS": 120.0,
    "START_GRACE_SECONDS": 300.0,
    "SCAN_TIMEOUT_SECONDS": 300.0,
}


class InvalidSettings(Exception):
    """Invalid environment variables. The message lists all of them."""


@dataclass(frozen=True, kw_only=True)
class Build:
    """Fields of the build that every event contains."""

    third_party_id: str
    parser_id: str
    job_name: str
    image_uri: str
    build_id: str = ""
    content_hash: str = ""
    correlation_id: str = ""
    traceparent: str = ""
    tracestate: str = ""


@dataclass(frozen=True, kw_only=True)
class ScanSettings:
    """The scanner's folder, and the maximum duration of a scan."""

    folder: Path
    container: str
    timeout: datetime.timedelta


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The build to watch, and the Broker."""

    build: Build
    rules: Rules
    pod_name: str
    pod_namespace: str
    api_url: str
    """The Kubernetes API server, without a path."""
    token_file: str
    """Path of the token file.

    It is read for every request, because the kubelet rotates it. If empty, no token is sent.
    """
    ca_file: str
    """CA certificates for the API server. If empty, the system certificates are used."""
    broker_url: str
    pushed_image: str
    """Image reference that was pushed to. Nodes may pull the image by another name."""
    pushed_file: Path | None
    """Kaniko's list of pushed images. If None, only the pod's status shows when a build finishes."""
    is_pushed_file_trusted: bool = False
    """Whether the registry proxy writes that list. It then overrides what the build container reports."""
    credential_file: Path | None = None
    """Credential for the result. If it is set, `broker_url` is an endpoint of the control plane."""
    scan: ScanSettings | None = None
    """None if scanning is disabled."""


def settings_from(environ: Mapping[str, str]) -> Settings:
    """Read the settings. Raises InvalidSettings with all errors."""
    reader = _Reader(environ)
    deadline, pull_grace, start_grace, scan_timeout = (reader.seconds(name) for name in _DEFAULT_SECONDS)
    folder, scanner = environ.get("SCAN_FOLDER", ""), environ.get("SCAN_CONTAINER") or "scanner"
    scan = ScanSettings(folder=Path(folder), container=scanner, timeout=scan_timeout)
    settings = Settings(
        build=_build(reader),
        rules=Rules(
            container=environ.get("BUILD_CONTAINER") or "kaniko",
            deadline=deadline,
            pull_grace=pull_grace,
            start_grace=start_grace,
        ),
        pod_name=reader.required("POD_NAME"),
        pod_namespace=reader.required("POD_NAMESPACE"),
        api_url=reader.url("KUBERNETES_API_URL", api_server_url(environ)),
        token_file=environ.get("KUBE_TOKEN_FILE", ""),
        ca_file=environ.get("KUBE_CA_FILE", ""),
        broker_url=reader.url("BROKER_URL", ""),
        pushed_image=environ.get("PUSHED_IMAGE_URI") or environ.get("IMAGE_URI", ""),
        pushed_file=Path(pushed) if (pushed := environ.get("PUSHED_IMAGES_FILE")) else None,
        is_pushed_file_trusted=environ.get("PUSHED_IMAGES_TRUSTED") == "true",
        credential_file=Path(credential) if (credential := environ.get("CREDENTIAL_FILE")) else None,
        scan=scan if folder else None,
    )
    reader.finish()
    return settings


def build_from(environ: Mapping[str, str]) -> Build:
    """Read only the build's fields. Raises InvalidSettings with all errors."""
    reader = _Reader(environ)
    build = _build(reader)
    reader.finish()
    return build


def _build(reader: "_Reader") -> Build:
    optional = reader.environ.get
    return Build(
        third_party_id=reader.required("THIRD_PARTY_ID"),
        parser_id=reader.required("PARSER_ID"),
        job_name=reader.required("BUILD_JOB_NAME"),
        image_uri=reader.required("IMAGE_URI"),
        build_id=optional("BUILD_ID", ""),
        content_hash=optional("CONTENT_HASH", ""),
        correlation_id=optional("CORRELATION_ID", ""),
        traceparent=optional("TRACEPARENT", ""),
        tracestate=optional("TRACESTATE", ""),
    )


def api_server_url(environ: Mapping[str, str]) -> str:
    """Return the API server's URL from the kubelet's variables, or "" if they are not set."""
    host, port = environ.get("KUBERNETES_SERVICE_HOST", ""), environ.get("KUBERNETES_SERVICE_PORT", "443")
    if not host:
        return ""
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


class _Reader:
    def __init__(self, environ: Mapping[str, str]) -> None:
        self.environ = environ
        self.problems: list[str] = []

    def finish(self) -> None:
        if self.problems:
            raise InvalidSettings("; ".join(self.problems))

    def required(self, name: str) -> str:
        value = self.environ.get(name, "")
        if not value:
            self.problems.append(f"{name} is not set; the build's Job must set it")
        return value

    def url(self, name: str, default: str) -> str:
        value = (self.environ.get(name) or default).rstrip("/")
        parts = urlsplit(value)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            self.problems.append(f"{name} is {value!r}; expected an http or https URL")
        return value

    def seconds(self, name: str) -> datetime.timedelta:
        text = self.environ.get(name, "")
        try:
            value = float(text) if text else _DEFAULT_SECONDS[name]
        except ValueError:
            value = 0.0
        if not 0 < value <= 86_400:
            self.problems.append(
                f"{name} is {text!r}; expected a number of seconds greater than 0 and at most 86400"
            )
            value = 1.0
        return datetime.timedelta(seconds=value)
