"""Finds out whether the control plane's image must be built again.

A completed Job shows that the image was pushed once, not that the registry still has it.
"""

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from components.manifests.containers import NO_API_ACCESS, Compute, compute_resources, restricted
from components.manifests.metadata import Manifest, manifest_of, platform_labels
from components.manifests.rbac import SERVICE_ACCOUNT
from doctor.cluster import Cluster
from kn_common.kubernetes_client.rest import ApiError, NotFound

_COMPONENT_TYPE: Final = "knative-lambda:components:ServiceImage"
_PULL_ERRORS: Final = ("ErrImagePull", "ImagePullBackOff")
_COMPUTE: Final = Compute(cpu_requests=10, memory_requests=32, cpu_limits=500, memory_limits=64)
_PULL_SECONDS: Final = 60
"""A registry reports a missing image at once. A slower pull is a download, so the image exists."""
_POLL_SECONDS: Final = 0.5

Resource = Mapping[str, Any]


class ImageBuild:
    """The Job that a stack's state has recorded for the image. Methods raise Unreachable."""

    def __init__(self, cluster: Cluster, component: Resource, job: Resource) -> None:
        self._client = cluster.client
        self._image = str(component.get("outputs", {}).get("image", ""))
        self._declared = job["inputs"]
        self._namespace, self._name = job["id"].split("/")
        self.urn = str(job["urn"])

    @classmethod
    def find(cls, cluster: Cluster, resources: Sequence[Resource]) -> "ImageBuild | None":
        """Return the build in a stack's resources, or None if the stack has not built its image."""
        components = {item["urn"]: item for item in resources if item["type"] == _COMPONENT_TYPE}
        jobs = (
            item for item in resources if item.get("parent") in components and item["type"].endswith(":Job")
        )
        job = next((job for job in jobs if job.get("id") and not job.get("delete")), None)
        return cls(cluster, components[job["parent"]], job) if job else None

    def is_running(self) -> bool:
        """Return whether the Job has a pod that has not ended."""
        return bool(self._read_job().get("status", {}).get("active"))

    def is_declared_in(self, manifests: Sequence[Manifest]) -> bool:
        """Return whether the program still declares the same build."""
        return any(item["kind"] == "Job" and item["spec"] == self._declared["spec"] for item in manifests)

    def wait(self, sleep: Callable[[float], None] = time.sleep) -> None:
        """Wait until the Job has ended. Its deadline limits the wait."""
        while self.is_running():
            sleep(_POLL_SECONDS)

    def find_pull_error(self, sleep: Callable[[float], None] = time.sleep) -> str:
        """Return why a node cannot pull the image, or "" if no node has reported an error.

        The check runs as a pod, because only the nodes are sure to reach the registry and to have its
        credentials.
        """
        if "@" not in self._image or not (job := self._read_job()):
            return ""
        pods = f"/api/v1/namespaces/{self._namespace}/pods"
        try:
            path = f"{pods}/{self._client.create(pods, self._define_pod(job))['metadata']['name']}"
        except ApiError:  # The update or the check after it reports a namespace that accepts no pods.
            return ""
        try:
            for _ in range(int(_PULL_SECONDS / _POLL_SECONDS)):
                status = self._client.get(path).get("status", {})
                for container in status.get("containerStatuses", ()):
                    waiting = container.get("state", {}).get("waiting", {})
                    if waiting.get("reason") in _PULL_ERRORS:
                        return str(waiting.get("message") or waiting["reason"])
                if status.get("phase") != "Pending":
                    break
                sleep(_POLL_SECONDS)
            return ""
        finally:
            with contextlib.suppress(ApiError):
                self._client.delete(path, {"gracePeriodSeconds": 0})

    def _read_job(self) -> Manifest:
        try:
            return self._client.get(f"/apis/batch/v1/namespaces/{self._namespace}/jobs/{self._name}")
        except NotFound:
            return {}

    def _define_pod(self, job: Manifest) -> Manifest:
        container = {
            "name": "check",
            "image": self._image,
            "imagePullPolicy": "Always",  # a node's own copy must not count
            "command": ["python", "--version"],
            "resources": compute_resources(_COMPUTE),
            "securityContext": restricted(),
        }
        # If this command is killed, the pod is deleted with the Job.
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": self._name, "uid": job["metadata"]["uid"]}
        metadata = {
            "generateName": "knative-lambda-image-check-",
            "labels": platform_labels("image-check"),
            "ownerReferences": [owner],
        }
        spec = {
            "restartPolicy": "Never",
            "nodeSelector": self._declared["spec"]["template"]["spec"].get("nodeSelector", {}),
            "serviceAccountName": SERVICE_ACCOUNT,
            **NO_API_ACCESS,
            "containers": [container],
        }
        return manifest_of("v1", "Pod", metadata, spec=spec)
