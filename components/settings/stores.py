"""The registry and the object storage that a stack can run inside the cluster."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components import naming
from components.manifests import stores as manifests
from components.settings import values
from components.settings.fields import Group, setting

CLUSTER: Final = "cluster"
EXTERNAL: Final = "external"

REGISTRY_KEYS: Final = ("registryProvider", "registryAddress")
STORAGE_KEYS: Final = ("storageProvider", "storageEndpoint", "storageAccessKeyId")
"""The keys that select another registry or other storage."""

_NODE_PORT: Final = 5001
_ENVIRONMENTS: Final = ("dev", "stg")


@dataclass(frozen=True, kw_only=True)
class StoresSettings(Group):
    """Whether the stores run in the cluster, and their volumes."""

    stores: str = setting(values.choice(EXTERNAL, CLUSTER), EXTERNAL)
    """With `cluster`, the stack runs a registry and object storage in the namespace `{namespace}-stores`.

    It omits the registry if `registryProvider` or `registryAddress` is set. It omits the storage if
    `storageProvider`, `storageEndpoint` or `storageAccessKeyId` is set. Only `dev` and `stg` allow `cluster`.
    """
    stores_volume_gib: int = setting(values.count, 10)
    """Size of each store's volume in GiB. It can grow if the StorageClass allows volume expansion."""
    stores_storage_class: str = setting(values.label, "")
    """StorageClass of the stores' volumes. It cannot be changed after the volumes are created.

    Default: the cluster's default StorageClass.
    """
    stores_requests_millicores: int = setting(values.within(10, 4000), manifests.REQUESTS_MILLICORES)
    """CPU request of each store, in millicores. Raise it if the stores respond slowly during builds."""
    stores_node_port: int = setting(values.within(1024, 65535), _NODE_PORT)
    """Port on each node's loopback address from which the node pulls the images of the in-cluster registry.

    Each environment of a cluster needs its own port. It is part of the functions' image references, so do not
    change it later.
    """

    def problems(self, environment: str) -> list[str]:
        """Reject stores without replicas or backups in production."""
        if self.stores != CLUSTER or environment in ("", *_ENVIRONMENTS):
            return []
        return [
            f"stores is {CLUSTER!r}, which {environment} does not allow, because each store is one pod with "
            f"one volume and no backup; only {' and '.join(_ENVIRONMENTS)} allow it; remove the key, and set "
            "awsAccountId, or registryAddress and storageEndpoint"
        ]


def derive_store_keys(texts: Mapping[str, str]) -> dict[str, str]:
    """Return the keys that point the platform to the stores that it runs itself."""
    if texts.get("stores", "").lower() != CLUSTER:
        return {}
    namespace = manifests.namespace_name(
        texts.get("namespace") or naming.namespace(texts.get("environment", ""))
    )
    port = texts.get("storesNodePort", "")
    registry = {
        # Container runtimes accept plain HTTP from localhost without any configuration.
        "registryAddress": f"localhost:{port if port.isdecimal() else _NODE_PORT}",
        "registryPushAddress": manifests.registry_address(namespace),
        "registryInsecure": "true",
    }
    size = texts.get("storesVolumeGib", "")
    volume_mib = 1024 * (int(size) if size.isdecimal() else StoresSettings.stores_volume_gib)
    storage = {
        "storageEndpoint": manifests.storage_url(namespace),
        "storageRegion": manifests.REGION,
        "storageExpiry": "true",
        "tenantLogsMib": str(volume_mib // 4),
    }
    return {
        **({} if any(map(texts.get, REGISTRY_KEYS)) else registry),
        **({} if any(map(texts.get, STORAGE_KEYS)) else storage),
    }
