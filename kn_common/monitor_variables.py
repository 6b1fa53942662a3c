"""The environment variables of the build monitor.

The manifests write them and the monitor reads them. Neither package imports the other.
"""

import contextlib
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from kn_common.variables import setting

DIGEST_ANNOTATION: Final = "build.notifi.network/image-digest"
ARCHITECTURE_ANNOTATION: Final = "build.notifi.network/image-architecture"
"""The result of the Job that builds the control plane's image."""


def _text(text: str) -> str:
    if not text:
        raise ValueError("is not set; the build's Job must set it")
    return text


def _url(text: str) -> str:
    url = text.rstrip("/")
    with contextlib.suppress(ValueError):
        if (parts := urlsplit(url)).scheme in ("http", "https") and parts.hostname:
            return url
    raise ValueError(f"is {url!r}; expected an http or https URL")


def _seconds(text: str) -> timedelta:
    with contextlib.suppress(ValueError):
        if 0 < float(text) <= 86_400:
            return timedelta(seconds=float(text))
    raise ValueError(f"is {text!r}; expected a number of seconds greater than 0 and at most 86400")


@dataclass(frozen=True, kw_only=True)
class Build:
    """Fields of the build that every event contains."""

    third_party_id: str = setting(_text, variable="THIRD_PARTY_ID")
    parser_id: str = setting(_text, variable="PARSER_ID")
    job_name: str = setting(_text, variable="BUILD_JOB_NAME")
    image_uri: str = setting(_text, variable="IMAGE_URI")
    build_id: str = setting(str, "", variable="BUILD_ID")
    content_hash: str = setting(str, "", variable="CONTENT_HASH")
    correlation_id: str = setting(str, "", variable="CORRELATION_ID")
    traceparent: str = setting(str, "", variable="TRACEPARENT")
    tracestate: str = setting(str, "", variable="TRACESTATE")


@dataclass(frozen=True, kw_only=True)
class Rules:
    """The build container, deadline and grace periods."""

    container: str = setting(str, "kaniko", variable="BUILD_CONTAINER")
    deadline: timedelta = setting(_seconds, timedelta(seconds=1800), variable="BUILD_DEADLINE_SECONDS")
    pull_grace: timedelta = setting(_seconds, timedelta(seconds=120), variable="IMAGE_PULL_GRACE_SECONDS")
    """It is shorter than the grace period for scheduling, because most pulls fail on missing images."""
    start_grace: timedelta = setting(_seconds, timedelta(seconds=300), variable="START_GRACE_SECONDS")


@dataclass(frozen=True, kw_only=True)
class ScanSettings:
    """The scanner's folder, and the maximum duration of a scan. Without a folder, scanning is disabled."""

    folder: Path = setting(Path, variable="SCAN_FOLDER")
    container: str = setting(str, "scanner", variable="SCAN_CONTAINER")
    timeout: timedelta = setting(_seconds, timedelta(seconds=300), variable="SCAN_TIMEOUT_SECONDS")


@dataclass(frozen=True, kw_only=True)
class MonitorVariables:
    """The pod to watch, and where its result is sent."""

    pod_name: str = setting(_text, variable="POD_NAME")
    pod_namespace: str = setting(_text, variable="POD_NAMESPACE")
    api_url: str = setting(_url, variable="KUBERNETES_API_URL")
    """The Kubernetes API server, without a path. The default is the one that the kubelet names."""
    token_file: str = setting(str, "", variable="KUBE_TOKEN_FILE")
    """It is read for every request, because the kubelet rotates it. If empty, no token is sent."""
    ca_file: str = setting(str, "", variable="KUBE_CA_FILE")
    """CA certificates for the API server. If empty, the system certificates are used."""
    broker_url: str = setting(_url, variable="BROKER_URL")
    pushed_image: str = setting(str, "", variable="PUSHED_IMAGE_URI")
    """Image reference that was pushed to. The default is the build's image, by which nodes pull it."""
    pushed_file: Path | None = setting(Path, None, variable="PUSHED_IMAGES_FILE")
    """Kaniko's list of pushed images. If None, only the pod's status shows when a build finishes."""
    is_pushed_file_trusted: bool = setting(
        lambda text: text == "true", False, variable="PUSHED_IMAGES_TRUSTED"
    )
    """Whether the registry proxy writes that list. It then overrides what the build container reports."""
    credential_file: Path | None = setting(Path, None, variable="CREDENTIAL_FILE")
    """Credential for the result. If it is set, `broker_url` is an endpoint of the control plane."""
