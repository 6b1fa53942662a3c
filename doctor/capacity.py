"""Compares the permanent resource requests of an environment with the free capacity of the nodes."""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Final

from components.constants.knative_versions import PINNED_VERSION, load_releases, parse_minor
from components.manifests import registry_proxy
from components.manifests.build_args import EXECUTOR_COMPUTE
from components.manifests.build_monitor import MONITOR_COMPUTE
from components.manifests.operator_objects import OPERATOR, read_annotation
from components.settings.tenant_placement import Workload
from components.settings.tenant_tables import EVERY_TENANT
from components.settings.tenants import TenantSettings
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import read_service_variable
from doctor.operators import list_absent
from kn_common.kubernetes_client.pod_resources import parse_quantity, pod_request
from kn_common.kubernetes_client.rest import NotFound

SUBJECT: Final = "room"
DISPATCHER_PODS: Final[Mapping[str, int]] = {"Broker": 2, "Trigger": 1, "RabbitmqSource": 1}
"""Pods that eventing-rabbitmq creates. A Broker has an ingress and a dead letter dispatcher."""
_DISPATCHER: Final = "rabbitmq.eventing.knative.dev"
_GIB: Final = 1024**3
_ROUNDING_ERROR: Final = 1e-9
_TEMPORARY_POD_LABELS: Final = frozenset({"serving.knative.dev/service", "batch.kubernetes.io/job-name"})
"""Labels of temporary pods: those of functions and builds."""
_AUTOSCALER_STATUS_PATH: Final = "/api/v1/namespaces/kube-system/configmaps/cluster-autoscaler-status"


@dataclass(frozen=True, order=True)
class Resources:
    """CPU in cores, memory in GiB, and pod slots. A pod's requests include one slot."""

    cores: float
    gib: float
    pods: int = 1

    def __add__(self, other: "Resources") -> "Resources":
        return Resources(self.cores + other.cores, self.gib + other.gib, self.pods + other.pods)

    def __sub__(self, other: "Resources") -> "Resources":
        return Resources(self.cores - other.cores, self.gib - other.gib, self.pods - other.pods)

    def can_fit(self, other: "Resources") -> bool:
        """Return whether `other` fits within these resources."""
        rest = self - other
        return min(rest.cores, rest.gib, rest.pods) > -_ROUNDING_ERROR

    def __str__(self) -> str:
        return f"{self.cores:.1f} cores and {self.gib:.1f} GiB"


ZERO: Final = Resources(0, 0, 0)


def pod_requests(manifests: Sequence[Manifest]) -> list[Resources]:
    """Return the requests of each permanent pod of these objects, except those of DaemonSets."""
    min_replicas = {
        autoscaler["spec"]["scaleTargetRef"]["name"]: autoscaler["spec"]["minReplicas"]
        for autoscaler in manifests
        if autoscaler["kind"] == "HorizontalPodAutoscaler"
    }
    return [pod for manifest in manifests for pod in _pods(manifest, min_replicas)]


def _pods(manifest: Manifest, min_replicas: Mapping[str, int]) -> Iterator[Resources]:
    kind, spec = str(manifest["kind"]), manifest.get("spec", {})
    if kind == "Deployment":
        pods = spec.get("replicas", min_replicas.get(manifest["metadata"]["name"], 1))
        yield from [_requests(spec["template"]["spec"])] * int(pods)
    elif kind == "RabbitmqCluster":
        yield from [_requests({"containers": [spec]})] * int(spec["replicas"])
    elif kind in DISPATCHER_PODS:
        annotations = manifest["metadata"].get("annotations", {})
        quantities = {
            name: annotations.get(f"{_DISPATCHER}/{name}-request", "0") for name in ("cpu", "memory")
        }
        has_own_sink = kind == "Trigger" and "deadLetterSink" in spec.get("delivery", {})
        yield from [_parse_resources(quantities)] * (DISPATCHER_PODS[kind] + has_own_sink)


def pending_requests(cluster: Cluster, manifests: Sequence[Manifest]) -> list[Resources]:
    """Return the requests of the pods of Knative and of the operators that do not run yet."""
    available = {
        (workload["metadata"]["namespace"], workload["metadata"]["name"])
        for workload in (*cluster.deployments, *cluster.client.pages("/apis/apps/v1/statefulsets"))
        if workload.get("status", {}).get("availableReplicas")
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
    overrides = {item["name"]: item for item in spec.get("workloads", ())}
    for part in (manifest["kind"].removeprefix("Knative").lower(), *ingresses):
        for workload, requests in release[part].pods.items():
            kind, _, name = workload.partition("/")
            # The operator's `high-availability` does not apply to StatefulSets.
            replicas = spec["high-availability"]["replicas"] if kind == "Deployment" else 1
            override = overrides.get(name, {})
            container: Manifest = next(iter(override.get("resources", ())), {})  # A workload has only one.
            pod = _parse_resources({**requests, **container.get("requests", {})})
            if (namespace, name) not in available:
                yield from [pod] * int(override.get("replicas", replicas))


def _build_requests(manifests: Sequence[Manifest]) -> Resources:
    millicores = (
        read_service_variable(manifests, "BUILD_REQUESTS_MILLICORES") or EXECUTOR_COMPUTE.cpu_requests
    )
    mib = read_service_variable(manifests, "BUILD_REQUESTS_MIB") or EXECUTOR_COMPUTE.memory_requests
    is_isolated = read_service_variable(manifests, "TENANT_ISOLATION") == "true"
    sidecars = MONITOR_COMPUTE + registry_proxy.COMPUTE if is_isolated else MONITOR_COMPUTE
    return Resources(
        (int(millicores) + sidecars.cpu_requests) / 1000, (int(mib) + sidecars.memory_requests) / 1024
    )


def _requests(pod: Manifest) -> Resources:
    """Return what the scheduler reserves for a pod spec: the peak of its requests, and its overhead."""
    return Resources(pod_request(pod, "cpu"), pod_request(pod, "memory") / _GIB)


def _parse_resources(quantities: Mapping[str, str]) -> Resources:
    cores, memory = (parse_quantity(quantities.get(name, "0")) for name in ("cpu", "memory"))
    return Resources(cores, memory / _GIB, int(parse_quantity(quantities.get("pods", "1"))))


def free_capacity(cluster: Cluster, environment: Sequence[Manifest]) -> dict[str, Resources]:
    """Return the free capacity of each node that is not cordoned, after the environment's DaemonSets.

    The environment's other permanent pods count as free capacity, because it requests their resources again.
    """
    daemon_sets = [manifest for manifest in environment if manifest["kind"] == "DaemonSet"]
    daemons = sum((_requests(manifest["spec"]["template"]["spec"]) for manifest in daemon_sets), ZERO)
    own_namespaces = {
        manifest["metadata"].get("namespace") for manifest in environment if pod_requests([manifest])
    }
    by_node = {
        node["metadata"]["name"]: _parse_resources(node["status"]["allocatable"]) - daemons
        for node in cluster.nodes
        if not node["spec"].get("unschedulable")
    }
    for pod in cluster.pods:
        meta, node = pod["metadata"], pod["spec"].get("nodeName")
        is_permanent = (
            meta["namespace"] in own_namespaces and not _TEMPORARY_POD_LABELS & meta.get("labels", {}).keys()
        )
        if node in by_node and not is_permanent and pod["status"].get("phase") not in ("Succeeded", "Failed"):
            by_node[node] -= _requests(pod["spec"])
    return by_node


def list_untolerated_taints(node: Manifest, tolerations: Sequence[Manifest] = ()) -> list[str]:
    """Return the taints that keep a pod with these tolerations off a node, as `key=value:effect`."""
    return [
        f"{taint['key']}={taint.get('value', '')}:{taint['effect']}"
        for taint in node["spec"].get("taints") or ()
        if taint["effect"] != "PreferNoSchedule"
        and not any(_tolerates(toleration, taint) for toleration in tolerations)
    ]


def _tolerates(toleration: Manifest, taint: Manifest) -> bool:
    return all(toleration.get(field) in (None, taint[field]) for field in ("key", "effect")) and (
        toleration.get("operator") == "Exists" or toleration.get("value", "") == taint.get("value", "")
    )


def unschedulable_pods(pods: Iterable[Resources], nodes: Iterable[Resources]) -> list[Resources]:
    """Return the pods that do not fit on any node.

    The pods are placed in order, each on the node with the most free capacity, as the scheduler prefers.
    """
    remaining, unschedulable = list(nodes), []
    for pod in pods:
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
    # The build is placed after these pods, because it starts when they are already spread over the nodes.
    requests = sorted([*pod_requests(environment), *pending_requests(cluster, manifests)], reverse=True)
    free = free_capacity(cluster, environment)
    tainted = {
        name: node
        for node in cluster.nodes
        if (name := node["metadata"]["name"]) in free and list_untolerated_taints(node)
    }
    nodes = [resources for name, resources in free.items() if name not in tainted]
    build, tolerations = _build_requests(manifests), _read_build_tolerations(manifests)
    has_build_node = any(
        free[name].can_fit(build) and not list_untolerated_taints(node, tolerations)
        for name, node in tainted.items()
    )
    total = sum(nodes, ZERO)
    summary = (
        f"{len(requests)} pods request {sum(requests, ZERO)}; free: {total}, and {total.pods} pod slots "
        f"(nodes: {len(nodes)}{f'; {len(tainted)} more with taints' if tainted else ''})"
    )
    unschedulable = len(unschedulable_pods(requests, nodes))
    if not unschedulable and (has_build_node or not unschedulable_pods([*requests, build], nodes)):
        yield Finding(SUBJECT, State.OK, summary)
    elif has_node_autoscaler(cluster):
        yield Finding(SUBJECT, State.OK, f"{summary}; this cluster adds nodes on demand")
    else:
        problem = (
            f"{unschedulable} pods do not fit on any node"
            if unschedulable
            else f"there is no capacity left for a build, which requests {build}"
        )
        remedy = "add a node, or use larger nodes"
        if tainted and not nodes:
            name, node = next(iter(tainted.items()))
            remedy = f"add a node without taints; {name} has {list_untolerated_taints(node)[0]}"
        yield Finding(SUBJECT, State.MISSING, f"{summary}; {problem}", remedy)


def _read_build_tolerations(manifests: Sequence[Manifest]) -> Sequence[Manifest]:
    tenants = TenantSettings(placement=read_service_variable(manifests, "TENANT_PLACEMENT"))
    return [*map(dict, tenants.placement_of(EVERY_TENANT, Workload.BUILDS).tolerations)]
