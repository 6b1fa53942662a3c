"""Registry credentials, from Docker's config.json or, for ECR, from an IAM role."""

import base64
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import urllib3

from automation.adapters.registry_client import (
    DOCKER_HUB,
    DOCKER_HUB_API,
    TIMEOUT,
    AuthProvider,
    ImageName,
    Repository,
)
from automation.errors import DependencyUnavailable, RegistryAccessDenied
from kn_common.job_variables import ECR_REGION, INSECURE_REGISTRY

_RETRY: Final = urllib3.Retry(total=2, status=0, backoff_factor=0.5)
"""Retries broken connections and limits redirects.

Error statuses are not retried, because a full build is just as fast.
"""
_HUB_HOSTS: Final = frozenset({"index.docker.io", DOCKER_HUB_API})
"""Docker Hub host names used in config.json and by its API."""


def read_docker_auth(file: Path | None, *names: str, repository: str = "") -> Mapping[str, str]:
    """Return a repository's Authorization header from Docker's config.json, or no headers.

    `names` are the registry's host names. The entry with the longest matching path is used, as by the
    kubelet, or else the host's first, as by Docker. Raises DependencyUnavailable.
    """
    if file is None:
        return {}
    try:
        entries = json.loads(file.read_bytes()).get("auths") or {}
    except (OSError, ValueError, AttributeError) as error:
        raise DependencyUnavailable(f"cannot read the registry credentials: {error}") from error

    def count_matching(key: str) -> int:
        path = _strip_scheme(key).partition("/")[2].strip("/")
        return len(path) if not path or f"{repository}/".startswith(f"{path}/") else -1

    key = max((key for key in entries if _host(key) in names), key=count_matching, default=None)
    if key is None:
        return {}
    user = f"{entries[key].get('username', '')}:{entries[key].get('password', '')}"
    return {"Authorization": f"Basic {entries[key].get('auth') or base64.b64encode(user.encode()).decode()}"}


def create_repository_client(image: str, environ: Mapping[str, str]) -> Repository:
    """Return an image's repository, with the credentials from the build pod's environment."""
    host, name, *_ = ImageName.parse(image)
    http = urllib3.PoolManager(timeout=TIMEOUT, retries=_RETRY)
    return Repository(
        http, host, name, _auth_provider(host, name, environ), insecure=INSECURE_REGISTRY in environ
    )


def _auth_provider(host: str, repository: str, environ: Mapping[str, str]) -> AuthProvider:
    """Return the source of credentials: Docker's config.json or, for ECR, the pod's role."""
    folder, region = environ.get("DOCKER_CONFIG"), environ.get(ECR_REGION)

    def login() -> Mapping[str, str]:
        file = Path(folder, "config.json") if folder else None
        configured = read_docker_auth(file, _host(host), repository=repository)
        return _fetch_ecr_auth_with_pod_role(region) if region and not configured else configured

    return login


def _fetch_ecr_auth_with_pod_role(region: str) -> Mapping[str, str]:
    """Return an ECR Authorization header for the pod's role. Raises DependencyUnavailable."""
    import botocore.session

    return fetch_ecr_auth(botocore.session.get_session().create_client("ecr", region_name=region))


def fetch_ecr_auth(ecr: Any) -> Mapping[str, str]:
    """Return an ECR Authorization header, valid for 12 hours. Raises DependencyUnavailable."""
    from botocore.exceptions import BotoCoreError, ClientError

    try:
        (authorization,) = ecr.get_authorization_token()["authorizationData"]
    except (BotoCoreError, ClientError) as error:
        is_denied = isinstance(error, ClientError) and "AccessDenied" in error.response["Error"].get(
            "Code", ""
        )
        kind = RegistryAccessDenied if is_denied else DependencyUnavailable
        raise kind(f"cannot get an ECR authorization token: {error}") from error
    return {"Authorization": f"Basic {authorization['authorizationToken']}"}


def _host(key: str) -> str:
    """Return the registry's host in a key of config.json, which may be a URL."""
    host = _strip_scheme(key).partition("/")[0]
    return DOCKER_HUB if host in _HUB_HOSTS else host


def _strip_scheme(key: str) -> str:
    return key.removeprefix("https://").removeprefix("http://")
