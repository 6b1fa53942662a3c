"""Checks whether the cluster encrypts Secrets at rest, usually in etcd."""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State

_SUBJECT: Final = "Secrets at rest"
_EKS: Final = re.compile(r"\.([a-z]{2}(?:-[a-z]+)+-\d+)\.(?:eks\.amazonaws\.com|api\.aws)", re.IGNORECASE)
"""Matches the host of an EKS API server and captures its region."""
_FLAG: Final = "--encryption-provider-config"
_TIMEOUT_SECONDS: Final = 5
_PROVIDER_HINTS: Final = {
    "-gke.": "gcloud container clusters describe CLUSTER --format='value(databaseEncryption)'",
    ".azmk8s.io": "az aks show -g GROUP -n CLUSTER --query securityProfile.azureKeyVaultKms",
    "+k3s": "k3s secrets-encrypt status, on a server of the cluster",
}
"""Commands for a manual check, keyed by a substring of the version or URL that identifies the provider."""
_DEFAULT_HINT: Final = f"look for {_FLAG} in the API server's arguments, or ask the cluster administrator"


def check_encryption(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check for encryption through the EKS API, or in the arguments of the API server's pods."""
    url = cluster.client.connection.url
    if eks := _EKS.search(url):
        yield Finding(
            _SUBJECT, State.OK, f"encrypted by EKS, {_describe_key(_create_eks_client(eks[1]), url)}"
        )
        return
    commands = [
        " ".join([*container.get("command", ()), *container.get("args", ())])
        for pod in cluster.pods
        if pod["metadata"].get("labels", {}).get("component") == "kube-apiserver"
        for container in pod["spec"]["containers"]
    ]
    if not commands:
        fingerprint = f"{cluster.version['gitVersion']} {url}"
        remedy = next(
            (hint for marker, hint in _PROVIDER_HINTS.items() if marker in fingerprint), _DEFAULT_HINT
        )
        yield Finding(
            _SUBJECT, State.NOTE, "cannot determine from here whether Secrets are encrypted", remedy
        )
    elif all(_FLAG in command for command in commands):
        yield Finding(_SUBJECT, State.OK, f"the API server has {_FLAG}")
    else:
        remedy = "see https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/"
        yield Finding(_SUBJECT, State.NOTE, f"not encrypted: the API server has no {_FLAG}", remedy)


def _create_eks_client(region: str) -> Any:
    config = Config(
        connect_timeout=_TIMEOUT_SECONDS, read_timeout=_TIMEOUT_SECONDS, retries={"total_max_attempts": 1}
    )
    return botocore.session.get_session().create_client("eks", region_name=region, config=config)


def _describe_key(eks: Any, url: str) -> str:
    """Describe the encryption key. EKS always encrypts Secrets since Kubernetes 1.28."""
    try:
        for page in eks.get_paginator("list_clusters").paginate():
            for name in page["clusters"]:
                cluster = eks.describe_cluster(name=name)["cluster"]
                if cluster.get("endpoint", "").lower() == url.lower().rstrip("/"):
                    key_arns = [
                        encryption["provider"]["keyArn"] for encryption in cluster.get("encryptionConfig", ())
                    ]
                    return f"with {key_arns[0]}" if key_arns else "with an AWS owned key"
    except (ClientError, BotoCoreError) as error:
        return f"but the key cannot be determined from here: {error}"
    return "but the key is unknown because the cluster is not in this AWS account"
