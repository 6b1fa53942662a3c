"""Stands in for a node and for the operators' controllers, on an API server that has neither.

Pods become ready, pods of Jobs succeed, and volume claims are bound. Kubernetes' own controllers then update
Deployments, StatefulSets, DaemonSets and Jobs. A custom object becomes ready, and loses its finalizer, only
while its operator's Deployment is available. A wrong order of creation or deletion therefore does not finish.
"""

import contextlib
import datetime
import threading
from collections.abc import Iterator, Mapping
from typing import Final

from components.constants.knative_versions import PINNED_VERSION
from components.constants.operator_releases import OPERATORS, find_operator
from components.manifests.knative import AUTOSCALED_UNUSED_WORKLOADS
from components.manifests.network_policies import IMAGE_BUILD
from kn_common.architecture import OWN_ARCHITECTURE
from kn_common.kubernetes_client.rest import AlreadyExists, ApiError, Client, NotFound
from kn_common.monitor_variables import ARCHITECTURE_ANNOTATION, DIGEST_ANNOTATION
from tests.cluster.release_mirror import RBAC, make_definition, make_deployment, make_object
from tests.cluster.server import Manifest, collection_of, path_of, plural_of

IMAGE_DIGEST: Final = f"sha256:{'a' * 64}"

_FINALIZER: Final = "stand-in.test/operator"
_READY_CONDITIONS: Final[Mapping[tuple[str, str], tuple[str, ...]]] = {
    ("operator.knative.dev/v1beta1", "KnativeServing"): ("Ready",),
    ("operator.knative.dev/v1beta1", "KnativeEventing"): ("Ready",),
    ("rabbitmq.com/v1beta1", "RabbitmqCluster"): ("AllReplicasReady", "ClusterAvailable"),
    ("rabbitmq.com/v1beta1", "Queue"): ("Ready",),
    ("rabbitmq.com/v1beta1", "Binding"): ("Ready",),
    ("eventing.knative.dev/v1", "Broker"): ("Ready",),
    ("eventing.knative.dev/v1", "Trigger"): ("Ready",),
    ("cert-manager.io/v1", "Certificate"): ("Ready",),
}


@contextlib.contextmanager
def run_stand_ins(client: Client) -> Iterator[None]:
    """Add a node and a default StorageClass, and reconcile in a thread until the context ends."""
    capacity = {"cpu": "16", "memory": "64Gi", "pods": "200"}
    status = {"capacity": capacity, "allocatable": capacity, "conditions": _make_conditions("Ready")}
    client.create("/api/v1/nodes", make_object("v1", "Node", "stand-in", status=status))
    client.patch("/api/v1/nodes/stand-in", {"spec": {"taints": None}}, "merge")
    storage = make_object("storage.k8s.io/v1", "StorageClass", "standard", provisioner="stand-in.test/disk")
    storage["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    client.create("/apis/storage.k8s.io/v1/storageclasses", storage)
    stopped = threading.Event()

    def reconcile() -> None:
        while not stopped.wait(0.2):
            for step in (_start_pods, _bind_claims, _reconcile_custom_objects):
                with contextlib.suppress(
                    ApiError
                ):  # An object has changed meanwhile. The next round sees it.
                    step(client)

    thread = threading.Thread(target=reconcile, name="stand-ins")
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def _make_conditions(*names: str) -> list[Manifest]:
    now = datetime.datetime.now(datetime.UTC).strftime("%FT%TZ")
    return [{"type": name, "status": "True", "lastTransitionTime": now} for name in names]


def _start_pods(client: Client) -> None:
    for pod in client.pages("/api/v1/pods", fields="status.phase=Pending"):
        status = {"phase": "Running", "podIP": "10.244.0.2", "conditions": _make_conditions("Ready")}
        if pod["spec"]["restartPolicy"] != "Always":
            status = {"phase": "Succeeded"}
            _record_digest(client, pod["metadata"])
        client.patch(
            f"{path_of({**pod, 'apiVersion': 'v1', 'kind': 'Pod'})}/status", {"status": status}, "merge"
        )


def _record_digest(client: Client, pod: Manifest) -> None:
    """Annotate the Job, as the pod that builds the control plane's image does."""
    if pod.get("labels", {}).get("app.kubernetes.io/component") == IMAGE_BUILD:
        path = f"/apis/batch/v1/namespaces/{pod['namespace']}/jobs/{pod['ownerReferences'][0]['name']}"
        client.patch(
            path,
            {
                "metadata": {
                    "annotations": {
                        DIGEST_ANNOTATION: IMAGE_DIGEST,
                        ARCHITECTURE_ANNOTATION: OWN_ARCHITECTURE,
                    }
                }
            },
            "merge",
        )


def _bind_claims(client: Client) -> None:
    for claim in client.pages("/api/v1/persistentvolumeclaims"):
        metadata, spec = claim["metadata"], claim["spec"]
        if not spec.get("volumeName"):
            volume = {
                "accessModes": spec["accessModes"],
                "capacity": spec["resources"]["requests"],
                "storageClassName": spec.get("storageClassName"),
                "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
                "hostPath": {"path": "/stand-in"},
            }
            _create_missing(client, make_object("v1", "PersistentVolume", metadata["uid"], spec=volume))


def _reconcile_custom_objects(client: Client) -> None:
    available = [
        item for item in client.pages("/apis/apps/v1/deployments") if item["status"].get("readyReplicas")
    ]
    running = [operator for operator in OPERATORS if any(map(operator.runs_as, available))]
    for (api_version, kind), conditions in _READY_CONDITIONS.items():
        if find_operator(api_version, kind) in running:
            with contextlib.suppress(NotFound):
                for item in client.pages(f"/apis/{api_version}/{plural_of(kind)}"):
                    _reconcile_object(client, item, conditions)


def _reconcile_object(client: Client, item: Manifest, conditions: tuple[str, ...]) -> None:
    metadata, path = item["metadata"], path_of(item)
    if "deletionTimestamp" in metadata:
        if _FINALIZER in (finalizers := metadata.get("finalizers", [])):
            index = finalizers.index(_FINALIZER)
            test = {"op": "test", "path": f"/metadata/finalizers/{index}", "value": _FINALIZER}
            client.patch(path, [test, {"op": "remove", "path": test["path"]}], "json")
        return
    if item.get("status", {}).get("observedGeneration") == metadata["generation"]:
        return
    client.patch(path, {"metadata": {"finalizers": [_FINALIZER]}}, "merge")
    status = {"observedGeneration": metadata["generation"], "conditions": _make_conditions(*conditions)}
    if item["kind"].startswith("Knative"):
        version = item["spec"].get("version", PINNED_VERSION)
        status["version"] = version if version.count(".") == 2 else f"{version}.0"
        for manifest in _list_knative_objects(item["kind"], metadata["namespace"]):
            _create_missing(client, manifest)
        if features := item["spec"].get("config", {}).get("features"):
            name = f"{metadata['namespace']}/config-features"
            _create_missing(client, make_object("v1", "ConfigMap", name) | {"data": features})
    client.patch(f"{path}/status", {"status": status}, "merge")


def _list_knative_objects(kind: str, namespace: str) -> list[Manifest]:
    if kind == "KnativeEventing":
        return [
            make_definition("eventing.knative.dev/v1", "Broker"),
            make_definition("eventing.knative.dev/v1", "Trigger"),
            # eventing-rabbitmq's Broker controller runs with this account.
            make_object("v1", "ServiceAccount", f"{namespace}/eventing-controller"),
            *(
                make_deployment(f"{namespace}/{name}", "gcr.example/knative/eventing:1")
                for name in ("eventing-controller", *AUTOSCALED_UNUSED_WORKLOADS)
            ),
        ]
    rule = {"apiGroups": ["serving.knative.dev"], "resources": ["services"], "verbs": ["get"]}
    role = make_object(RBAC, "ClusterRole", "knative-serving-core", rules=[rule])
    role["metadata"]["labels"] = {"aggregate-to": "knative-operator"}
    gateway = {"type": "LoadBalancer", "ports": [{"port": 80}]}
    return [
        make_definition("serving.knative.dev/v1", "Service"),
        make_definition("serving.knative.dev/v1beta1", "DomainMapping"),
        role,
        make_object("v1", "Service", f"{namespace}/kourier", spec=gateway),
        make_deployment(f"{namespace}/controller", "gcr.example/knative/serving:1"),
    ]


def _create_missing(client: Client, manifest: Manifest) -> None:
    with contextlib.suppress(AlreadyExists):
        client.create(collection_of(manifest), manifest)
