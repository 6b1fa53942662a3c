"""Compares the permanent resource requests of an environment with the free capacity of the nodes."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from components.knative_versions import PINNED_VERSION, load_releases, parse_minor
from components.manifests.build_args import EXECUTOR_COMPUTE
from components.manifests.build_monitor import MONITOR_COMPUTE
from components.manifests.operator_objects import OPERATOR, read_annotation
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import read_service_variable
from doctor.operators import list_absent
from kn_common.kubernetes_client.rest import NotFound

DISPATCHER_PODS: Final[Mapping[str, int]] = {"Broker": 2, "Trigger": 1, "RabbitmqSource": 1}
"""Pods that eventing-rabbitmq creates. A Broker has an ingress and a dead letter dispatcher."""
_DISPATCHER: Final = "rabbitmq.eventing.knative.dev"
_GIB: Final = 1024**3
_TEMPORARY_POD_LABELS: Final = frozenset({"serving.knative.dev/service", "batch.kubernetes.io/job-name"})
"""Labels of temporary pods: those of functions and builds."""
_AUTOSCALER_STATUS_PATH: Final = "/api/v1/namespaces/kube-system/configmaps/cluster-autoscaler-status"


@dataclass(frozen=True, order=True)
class Resources:
    """CPU in cores and memory in GiB."""

    cores: float
    gib: float

    def __add__(self, other: "Resources") -> "Resources":
        return Resources(self.cores + other.cores, self.gib + other.gib)

    def __sub__(self, other: "Resources") -> "Resources":
        return Resources(self.cores - other.cores, self.gib - other.gib)

    def can_fit(self, other: "Resources") -> bool:
        """Return whether `other` fits within these resources."""
        return self.cores >= other.cores and self.gib >= other.gib

    def __str__(self) -> str:
        return f"{self.cores:.1f} cores and {self.gib:.1f} GiB"


ZERO: Final = Resources(0, 0)


def pod_requests(manifests: Sequence[Manifest]) -> list[Resources]:
    """Return the requests of each permanent pod of these objects."""
    min_replicas = {
        autoscaler["spec"]["scaleTargetRef"]["name"]: autoscaler["spec"]["minReplicas"]
        for autoscaler in manifests
        if autoscaler["kind"] == "HorizontalPodAutoscaler"
    }
    return [pod for manifest in manifests for pod in _pods(manifest, min_replicas)]


def _pods(manifest: Manifest, min_replicas: Mapping[str, int]) -> Iterator[Resources]:
    kind, spec = str(manifest["kind"]), manifest.get("spec", {})
    if kind == "Deployment":
        pods = spec.get("replicas") or min_replicas.get(manifest["metadata"]["name"], 1)
        yield from [_requests(spec["template"]["spec"]["containers"])] * pods
    elif kind == "RabbitmqCluster":
        yield from [_requests([spec])] * spec["replicas"]
    elif kind in DISPATCHER_PODS:
        annotations = manifest["metadata"].get("annotations", {})
        quantities = {
            name: annotations.get(f"{_DISPATCHER}/{name}-request", "0") for name in ("cpu", "memory")
        }
        yield from [_parse_resources(quantities)] * DISPATCHER_PODS[kind]


def pending_requests(cluster: Cluster, manifests: Sequence[Manifest]) -> list[Resources]:
    """Return the requests of the pods of Knative and of the operators that do not run yet."""
    available = {
        (deployment["metadata"]["namespace"], deployment["metadata"]["name"])
        for deployment in cluster.deployments
        if deployment.get("status", {}).get("availableReplicas")
    }
    owned = [
        manifest
        for manifest in manifests
        if read_annotation(manifest, OPERATOR)
        and (manifest["metadata"].get("namespace"), manifest["metadata"]["name"]) not in available
    ]
    unowned = [
        _parse_resources({"cpu": cpu, "memory": memory})
        for operator in list_absent(cluster, manifests)
        for cpu, memory in operator.pods
    ]
    knative = [pod for manifest in manifests for pod in _knative_pods(manifest, available)]
    return [*pod_requests(owned), *unowned, *knative]


def _knative_pods(manifest: Manifest, available: Set[tuple[str, str]]) -> Iterator[Resources]:
    """Yield the pods that the operator will add for a KnativeServing or KnativeEventing."""
    if manifest["kind"] not in ("KnativeServing", "KnativeEventing"):
        return
    spec, namespace, releases = manifest["spec"], manifest["metadata"]["namespace"], load_releases()
    release = releases.get(f"1.{parse_minor(spec.get('version', PINNED_VERSION))}", releases[PINNED_VERSION])
    ingresses = [name for name, ingress in spec.get("ingress", {}).items() if ingress["enabled"]]
    for part in (manifest["kind"].removeprefix("Knative").lower(), *ingresses):
        for workload, requests in release[part].pods.items():
            kind, _, name = workload.partition("/")
            # The only StatefulSet requests nothing.
            if kind == "Deployment" and (namespace, name) not in available:
                yield from [_parse_resources(requests)] * spec["high-availability"]["replicas"]


def _build_requests(manifests: Sequence[Manifest]) -> Resources:
    millicores = (
        read_service_variable(manifests, "BUILD_REQUESTS_MILLICORES") or EXECUTOR_COMPUTE.cpu_requests
    )
    mib = read_service_variable(manifests, "BUILD_REQUESTS_MIB") or EXECUTOR_COMPUTE.memory_requests
    return Resources(
        (int(millicores) + MONITOR_COMPUTE.cpu_requests) / 1000,
        (int(mib) + MONITOR_COMPUTE.memory_requests) / 1024,
    )


def _requests(containers: Iterable[Manifest]) -> Resources:
    return sum(
        (
            _parse_resources((container.get("resources") or {}).get("requests") or {})
            for container in containers
        ),
        ZERO,
    )


def _parse_resources(quantities: Mapping[str, str]) -> Resources:
    from kubernetes.utils.quantity import parse_quantity  # Imported lazily: it takes 0.2 s.

    parse: Callable[[str], Decimal] = parse_quantity
    return Resources(
        float(parse(quantities.get("cpu", "0"))), float(parse(quantities.get("memory", "0"))) / _GIB
    )


def free_capacity(
    nodes: Iterable[Manifest], pods: Iterable[Manifest], own_namespaces: frozenset[str]
) -> list[Resources]:
    """Return the free capacity of each schedulable node.

    Pods in `own_namespaces` count as free capacity, because the environment requests their resources again.
    """
    by_node = {
        node["metadata"]["name"]: _parse_resources(node["status"]["allocatable"])
        for node in nodes
        if not node["spec"].get("unschedulable")
    }
    for pod in pods:
        meta, node = pod["metadata"], pod["spec"].get("nodeName")
        is_permanent = (
            meta["namespace"] in own_namespaces and not _TEMPORARY_POD_LABELS & meta.get("labels", {}).keys()
        )
        if node in by_node and not is_permanent and pod["status"].get("phase") not in ("Succeeded", "Failed"):
            by_node[node] -= _requests(pod["spec"]["containers"])
    return list(by_node.values())


def unschedulable_pods(pods: Iterable[Resources], nodes: Iterable[Resources]) -> list[Resources]:
    """Return the pods that do not fit on any node.

    The largest pods are placed first, each on the node with the most free capacity.
    """
    remaining, unschedulable = list(nodes), []
    for pod in sorted(pods, reverse=True):
        remaining.sort(reverse=True)
        node_index = next((index for index, node in enumerate(remaining) if node.can_fit(pod)), None)
        if node_index is None:
            unschedulable.append(pod)
        else:
            remaining[node_index] -= pod
    return unschedulable


def has_node_autoscaler(cluster: Cluster) -> bool:
    """Return whether the cluster adds nodes on demand."""
    if cluster.kind("karpenter.sh/v1", "NodePool"):
        return True
    try:
        return bool(cluster.client.get(_AUTOSCALER_STATUS_PATH))
    except NotFound:
        return False


def check_capacity(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check whether the pods of the environment, Knative, the operators and one build fit on the nodes."""
    environment = [manifest for manifest in manifests if not read_annotation(manifest, OPERATOR)]
    requests = [*pod_requests(environment), *pending_requests(cluster, manifests)]
    own_namespaces = frozenset(
        manifest["metadata"].get("namespace", "") for manifest in environment if pod_requests([manifest])
    )
    nodes = free_capacity(cluster.nodes, cluster.pods, own_namespaces)
    build = _build_requests(manifests)
    summary = (
        f"{len(requests)} pods request {sum(requests, ZERO)}; free: {sum(nodes, ZERO)} (nodes: {len(nodes)})"
    )
    unschedulable = len(unschedulable_pods(requests, nodes))
    if not unschedulable and not unschedulable_pods([*requests, build], nodes):
        yield Finding("room", State.OK, summary)
    elif has_node_autoscaler(cluster):
        yield Finding("room", State.OK, f"{summary}; this cluster adds nodes on demand")
    elif unschedulable:
        yield Finding(
            "room",
            State.MISSING,
            f"{summary}; {unschedulable} pods do not fit on any node",
            "add a node, or use larger nodes",
        )
    else:
        problem = f"{summary}; there is no capacity left for a build, which requests {build}"
        yield Finding("room", State.MISSING, problem, "add a node, or use larger nodes")
