"""Checks whether the stack's volumes can be provisioned."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from doctor.cluster import Cluster, Manifest
from doctor.environment import LiveObjects
from doctor.finding import Finding, State

SUBJECT: Final = "storage class"
DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"
RABBITMQ_KEY: Final = "rabbitmqStorageClass"
STORES_KEY: Final = "storesStorageClass"

_API: Final = "/apis/storage.k8s.io/v1"
_EBS_DRIVER: Final = "ebs.csi.aws.com"
_EBS_PROVISIONERS: Final = (_EBS_DRIVER, "kubernetes.io/aws-ebs")
"""Both need the driver. A new EKS cluster has the class `gp2`, but not the driver."""
_AUTO_MODE_DRIVER: Final = "ebs.csi.eks.amazonaws.com"


@dataclass(frozen=True, kw_only=True)
class StorageClasses:
    """The names of a cluster's StorageClasses."""

    names: Sequence[str]
    default: str
    """Empty if no class is the default."""
    without_driver: Sequence[str]
    is_auto_mode: bool
    """Whether the cluster has the EBS driver of EKS Auto Mode, which needs a class of its own."""

    @property
    def usable(self) -> list[str]:
        """The classes that can provision a volume."""
        return [name for name in self.names if name not in self.without_driver]


def read_storage_classes(cluster: Cluster) -> StorageClasses:
    """Return the cluster's StorageClasses. Raises ApiError."""
    items = [*cluster.client.pages(f"{_API}/storageclasses")]
    # Kubernetes uses the newest of several defaults.
    items.sort(key=lambda item: item["metadata"].get("creationTimestamp", ""), reverse=True)
    defaults = (
        item["metadata"]["name"]
        for item in items
        if item["metadata"].get("annotations", {}).get(DEFAULT_CLASS) == "true"
    )
    ebs = [item["metadata"]["name"] for item in items if item.get("provisioner") in _EBS_PROVISIONERS]
    drivers = {item["metadata"]["name"] for item in cluster.client.pages(f"{_API}/csidrivers")} if ebs else ()
    return StorageClasses(
        names=sorted(item["metadata"]["name"] for item in items),
        default=next(defaults, ""),
        without_driver=() if _EBS_DRIVER in drivers else ebs,
        is_auto_mode=_AUTO_MODE_DRIVER in drivers,
    )


def check_storage_class(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check whether the volumes of RabbitMQ and of the in-cluster stores have a working StorageClass."""
    keys_by_class = dict[str, list[str]]()
    for key, name in dict(_list_requested_classes(cluster, manifests)).items():
        keys_by_class.setdefault(name, []).append(key)
    classes = read_storage_classes(cluster)
    for name, keys in keys_by_class.items():
        yield _check_class(classes, name, sorted(keys))


def _list_requested_classes(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[tuple[str, str]]:
    """Yield the stack key and the class of each claim. A bound claim no longer needs its class."""
    live = LiveObjects(cluster)
    for manifest in manifests:
        if manifest["kind"] == "RabbitmqCluster":
            yield RABBITMQ_KEY, manifest["spec"].get("persistence", {}).get("storageClassName", "")
        elif manifest["kind"] == "PersistentVolumeClaim":
            claim = live.find(manifest) or {}
            if claim.get("status", {}).get("phase") != "Bound":
                yield STORES_KEY, manifest["spec"].get("storageClassName", "")


def _check_class(classes: StorageClasses, requested: str, keys: Sequence[str]) -> Finding:
    name = requested or classes.default
    if name in classes.usable:
        return Finding(SUBJECT, State.OK, requested or f"{name} (default)")
    if name in classes.names:
        problem = f"StorageClass {name} needs the CSI driver {_EBS_DRIVER}, which is not installed"
    else:
        problem = f"StorageClass {name} not found" if name else "no default StorageClass"
        available = ", ".join(classes.names)
        problem += f"; available: {available}" if available else "; the cluster has no StorageClasses"

    def select(value: str) -> str:
        return " && ".join(f"python -m engine config set {key} {value}" for key in keys)

    if classes.usable:
        remedy = select("NAME" if classes.usable[1:] else classes.usable[0])
    elif classes.is_auto_mode:
        remedy = f"create a StorageClass with the provisioner {_AUTO_MODE_DRIVER}, then: {select('NAME')}"
    elif classes.names:
        remedy = "install the EKS add-on aws-ebs-csi-driver"
        if name not in classes.names:
            remedy += f", then: {select(classes.names[0])}"
    else:
        remedy = f"install a volume provisioner with a StorageClass, then: {select('NAME')}"
    return Finding(SUBJECT, State.MISSING, problem, remedy)
