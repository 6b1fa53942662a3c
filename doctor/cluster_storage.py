"""Connects to the object storage that a stack runs inside its cluster, from outside that cluster.

The connection is a port-forward, which network policies do not restrict. It needs no control plane.
"""

import contextlib
import os
import tempfile
from base64 import b64decode
from collections.abc import Iterator, Mapping
from typing import Final
from urllib.parse import quote, urlsplit

from automation.errors import DependencyUnavailable
from components.manifests import stores
from doctor.cluster import Cluster
from kn_common.kubernetes_client import kubeconfig
from kn_common.kubernetes_client.rest import ApiError, NotFound, Unreachable
from kn_lambda.api.port_forwarding import Target, Tunnel
from kn_lambda.errors import CommandError

_CREDENTIAL_PREFIXES: Final = ("STORAGE", "AWS")
"""The control plane has one pair of variables for the storage client, and one for the state backend."""


class StorageMissing(DependencyUnavailable):
    """The cluster responds, but the storage is not running in it."""


def is_in_cluster(variables: Mapping[str, str], namespace: str) -> bool:
    """Return whether the control plane in this namespace uses the in-cluster storage."""
    return variables.get("S3_ENDPOINT") == stores.storage_url(stores.namespace_name(namespace))


@contextlib.contextmanager
def forward_storage(
    cluster: Cluster, variables: Mapping[str, str], namespace: str
) -> Iterator[dict[str, str]]:
    """Yield the control plane's variables, with an address and credentials that work on this machine.

    Those of any other storage are not changed. Raises DependencyUnavailable.
    """
    if not is_in_cluster(variables, namespace):
        yield dict(variables)
        return
    endpoint, stores_namespace = variables["S3_ENDPOINT"], stores.namespace_name(namespace)
    key = _read_key(cluster, stores_namespace)
    with _open_tunnel(cluster.source, stores_namespace, urlsplit(endpoint).port or 0) as url:
        state_url = variables["PULUMI_BACKEND_URL"].replace(quote(endpoint, safe=""), quote(url, safe=""))
        yield {
            **variables,
            "S3_ENDPOINT": url,
            "PULUMI_BACKEND_URL": state_url,
            **{f"{prefix}_ACCESS_KEY_ID": stores.ACCOUNT for prefix in _CREDENTIAL_PREFIXES},
            **{f"{prefix}_SECRET_ACCESS_KEY": key for prefix in _CREDENTIAL_PREFIXES},
        }


def _read_key(cluster: Cluster, namespace: str) -> str:
    """Return the secret access key. A preview of the stack does not know it, because it is generated."""
    try:
        secret = cluster.client.get(f"/api/v1/namespaces/{namespace}/secrets/{stores.STORAGE}")
    except NotFound:
        raise StorageMissing(f"the cluster has no storage in the namespace {namespace}") from None
    except (ApiError, Unreachable, kubeconfig.ConfigError) as error:
        raise DependencyUnavailable(f"cannot read the credentials of the storage: {error}") from None
    return b64decode(secret["data"][stores.CREDENTIAL]).decode()


@contextlib.contextmanager
def _open_tunnel(source: kubeconfig.Source, namespace: str, port: int) -> Iterator[str]:
    with contextlib.ExitStack() as resources:
        path = os.path.expanduser(source.kubeconfig)
        if kubeconfig.is_content(source.kubeconfig):
            file = resources.enter_context(tempfile.NamedTemporaryFile("w", encoding="utf-8"))
            file.write(source.kubeconfig)
            file.flush()
            path = file.name
        kube = {"context": source.context, "namespace": namespace}
        try:
            tunnel = Tunnel(kube, lambda text: None, Target("the storage", stores.STORAGE, port), path)
        except CommandError as error:
            raise StorageMissing(f"cannot connect to the storage in {namespace}: {error.message}") from None
        resources.callback(tunnel.close)
        yield tunnel.url
