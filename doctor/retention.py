"""Checks that stored data expires, and that the stores' volumes and the ECR repository have room."""

import contextlib
from collections.abc import Iterator, Sequence
from typing import Final

from botocore.exceptions import BotoCoreError, ClientError, NoCredentialsError

from automation.retention import image_count, ownership
from components import naming
from components.manifests import ecr_lifecycle
from components.manifests.control_plane_variables import CLAIMED, CREATED
from components.manifests.service import NAME as SERVICE
from components.manifests.storage_volume import REMEDY, WARNING_SHARE, FreeSpace, to_share
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import find_manifest, read_task_result
from doctor.object_storage import create_client, service_environment
from kn_common.kubernetes_client.rest import ApiError, Unreachable

EXPIRY: Final = "retention"
OWNERSHIP: Final = "bucket owner"
FREE_SPACE: Final = "free space"
IMAGES: Final = "images"
_WITHOUT_PROOF: Final = "nothing in it expires, and deleting a tenant leaves most of its objects"


def check_expiry(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Note if nothing deletes expired objects. The stack's own buckets in AWS have lifecycle rules."""
    variables = service_environment(manifests)
    if variables.get("S3_ENDPOINT") and not variables.get("STORAGE_EXPIRY"):
        prefixes = (
            *naming.EXPIRING,
            *([naming.EVENT_DATA] if variables.get("EVENTING_STORED_DATA") == "true" else []),
        )
        yield Finding(
            EXPIRY,
            State.NOTE,
            f"nothing deletes {', '.join(prefixes)} in the bucket {variables['S3_TMP_BUCKET']}, "
            "unless you have added lifecycle rules",
            "to delete them after storageContextDays, if only this environment uses the bucket: "
            "python -m engine config set storageExpiry true",
        )


def check_ownership(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check that the control plane has, or will get, the proof that an existing context bucket is its own."""
    variables = service_environment(manifests)
    if not (bucket := variables.get("S3_TMP_BUCKET")) or variables.get("STORAGE_OWNERSHIP") == CREATED:
        return
    identity = ownership.identify_environment(variables["PULUMI_BACKEND_URL"])
    try:
        owner = _predict_owner(variables, bucket, identity)
    except (ClientError, BotoCoreError) as error:
        problem = (
            f"cannot read the owner of the bucket {bucket} from here: {error}; without one, {_WITHOUT_PROOF}"
        )
        yield Finding(
            OWNERSHIP, State.NOTE, problem, "to ask the control plane: kn-lambda tenant delete ID --dry-run"
        )
        return
    if owner == identity:
        yield Finding(OWNERSHIP, State.OK, f"the bucket {bucket} belongs to this environment")
    else:
        problem, remedy = ownership.explain_owner(bucket, owner)
        yield Finding(OWNERSHIP, State.NOTE, f"{problem}; {_WITHOUT_PROOF}", remedy)


def _predict_owner(variables: dict[str, str], bucket: str, identity: str) -> str:
    """Return the owner that a bucket has once the control plane runs with these variables."""
    if not variables.keys() & {"S3_ENDPOINT", "STORAGE_ACCESS_KEY_ID"}:
        raise NoCredentialsError  # Only the control plane has its IAM role.
    s3 = create_client(variables)
    with contextlib.closing(s3.client):
        if owner := ownership.parse_owner(s3.get(bucket, ownership.OWNER_KEY)):
            return owner
        keys = (item["Key"] for page in s3.pages(bucket, "") for item in page.get("Contents", ()))
        return identity if variables.get("STORAGE_OWNERSHIP") == CLAIMED or ownership.is_empty(keys) else ""


def check_image_count(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report the images that the control plane has counted in ECR."""
    service = find_manifest(manifests, "Deployment", SERVICE)
    if service and (count := read_task_result(cluster, service, image_count.TASK)).isdecimal():
        is_filling = int(count) >= ecr_lifecycle.WARNING_IMAGES
        state, remedy = (State.NOTE, ecr_lifecycle.REMEDY) if is_filling else (State.OK, "")
        yield Finding(IMAGES, state, ecr_lifecycle.describe_count(int(count)), remedy)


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
