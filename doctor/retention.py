"""Checks that stored data expires, and that the stores' volumes have room."""

from collections.abc import Iterator, Sequence
from typing import Final

from components import naming
from components.manifests.storage_volume import REMEDY, WARNING_SHARE, FreeSpace, to_share
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.object_storage import service_environment
from kn_common.kubernetes_client.rest import ApiError, Unreachable

EXPIRY: Final = "retention"
FREE_SPACE: Final = "free space"


def check_expiry(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Note if nothing deletes expired objects. The stack's own buckets in AWS have lifecycle rules."""
    variables = service_environment(manifests)
    if variables.get("S3_ENDPOINT") and not variables.get("STORAGE_EXPIRY"):
        yield Finding(
            EXPIRY,
            State.NOTE,
            f"nothing deletes {', '.join(naming.EXPIRING)} in the bucket {variables['S3_TMP_BUCKET']}, "
            "unless you have added lifecycle rules",
            "to delete them after storageContextDays: python -m engine config set storageExpiry true",
        )


def check_free_space(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report the free bytes and inodes of the stores' volumes, if their kubelets measure them."""
    for claim in (each["metadata"] for each in manifests if each["kind"] == "PersistentVolumeClaim"):
        name = f"the volume of the {claim['name']}"
        try:
            for free in _measure(cluster, claim["namespace"], claim["name"]):
                state, remedy = (State.NOTE, REMEDY) if free.share < WARNING_SHARE else (State.OK, "")
                yield Finding(FREE_SPACE, state, f"{name}: {free}", remedy)
        except (ApiError, Unreachable) as error:
            yield Finding(FREE_SPACE, State.NOTE, f"cannot measure {name}: {error}")


def _measure(cluster: Cluster, namespace: str, store: str) -> Iterator[FreeSpace]:
    pods = cluster.client.pages(
        f"/api/v1/namespaces/{namespace}/pods", labels=f"app.kubernetes.io/component={store}"
    )
    for node in {pod["spec"].get("nodeName") for pod in pods} - {None}:
        summary = cluster.client.get(f"/api/v1/nodes/{node}/proxy/stats/summary")
        for volume in (volume for pod in summary["pods"] for volume in pod.get("volume", ())):
            if volume.get("pvcRef") == {"name": store, "namespace": namespace}:
                yield FreeSpace(
                    to_share(volume.get("availableBytes", 0), volume.get("capacityBytes", 0)),
                    to_share(volume.get("inodesFree", 0), volume.get("inodes", 0)),
                )
