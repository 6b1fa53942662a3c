"""Checks whether the cluster encrypts Secrets where it keeps them, which is usually etcd."""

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
"""Host of an API server of EKS, with its region."""
_FLAG: Final = "--encryption-provider-config"
_SECONDS: Final = 5
_HOW_TO_LOOK: Final = {
    "-gke.": "gcloud container clusters describe CLUSTER --format='value(databaseEncryption)'",
    ".azmk8s.io": "az aks show -g GROUP -n CLUSTER --query securityProfile.azureKeyVaultKms",
    "+k3s": "k3s secrets-encrypt status, on a server of the cluster",
}
"""Commands by a part of the version or the address that tells whose cluster it is."""
_ELSEWHERE: Final = f"look for {_FLAG} in the API server's arguments, or ask the cluster administrator"


def encryption(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check for encryption: by the API of EKS, or by the arguments of an API server that is a pod."""
    url = cluster.client.connection.url
    if eks := _EKS.search(url):
        yield Finding(_SUBJECT, State.OK, f"encrypted by EKS, {_key(_client(eks[1]), url)}")
        return
    commands = [
        " ".join([*container.get("command", ()), *container.get("args", ())])
        for pod in cluster.pods
        if pod["metadata"].get("labels", {}).get("component") == "kube-apiserver"
        for container in pod["spec"]["containers"]
    ]
    if not commands:
        whose = f"{cluster.version['gitVersion']} {url}"
        remedy = next((look for mark, look in _HOW_TO_LOOK.items() if mark in whose), _ELSEWHERE)
        yield Finding(
            _SUBJECT, State.NOTE, "cannot determine from here whether Secrets are encrypted", remedy
        )
    elif all(_FLAG in command for command in commands):
        yield Finding(_SUBJECT, State.OK, f"the API server has {_FLAG}")
    else:
        remedy = "see https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/"
        yield Finding(_SUBJECT, State.NOTE, f"not encrypted: the API server has no {_FLAG}", remedy)


def _client(region: str) -> Any:
    patience = Config(connect_timeout=_SECONDS, read_timeout=_SECONDS, retries={"total_max_attempts": 1})
    return botocore.session.get_session().create_client("eks", region_name=region, config=patience)


def _key(eks: Any, url: str) -> str:
    """Return with which key. EKS encrypts in any case, since Kubernetes 1.28."""
    try:
        for page in eks.get_paginator("list_clusters").paginate():
            for name in page["clusters"]:
                found = eks.describe_cluster(name=name)["cluster"]
                if found.get("endpoint", "").lower() == url.lower().rstrip("/"):
                    own = [one["provider"]["keyArn"] for one in found.get("encryptionConfig", ())]
                    return f"with {own[0]}" if own else "with an AWS owned key"
    except (ClientError, BotoCoreError) as error:
        return f"but the key cannot be determined from here: {error}"
    return "but the key is unknown because the cluster is not in this AWS account"
