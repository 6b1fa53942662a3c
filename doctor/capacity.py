"""Compares the permanent resource requests of an environment with the free capacity of the nodes."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from components.manifests.build_monitor import MONITOR_COMPUTE
from components.manifests.kaniko import EXECUTOR_COMPUTE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from kubernetes_client.rest import NotFound

DISPATCHED: Final[Mapping[str, int]] = {"Broker": 2, "Trigger": 1, "RabbitmqSource": 1}
"""Pods that eventing-rabbitmq creates. A Broker has an ingress and a dead letter dispatcher."""
_DISPATCHER: Final = "rabbitmq.eventing.knative.dev"
_GIB: Final = 1024**3
_COMES_AND_GOES: Final = frozenset({"serving.knative.dev/service", "batch.kubernetes.io/job-name"})
"""Labels of temporary pods: those of functions and builds."""
_ON_DEMAND: Final = "/api/v1/namespaces/kube-system/configmaps/cluster-autoscaler-status"


@dataclass(frozen=True, order=True)
class Room:
    """CPU in cores and memory in GiB."""

    cores: float
    gib: float

    def __add__(self, other: "Room") -> "Room":
        return Room(self.cores + other.cores, self.gib + other.gib)

    def __sub__(self, other: "Room") -> "Room":
        return Room(self.cores - other.cores, self.gib - other.gib)

    def holds(self, other: "Room") -> bool:
        """Return whether the other fits in."""
        return self.cores >= other.cores and self.gib >= other.gib

    def __str__(self) -> str:
        return f"{self.cores:.1f} cores and {self.gib:.1f} GiB"


NONE: Final = Room(0, 0)


def asked(manifests: Sequence[Manifest]) -> list[Room]:
    """Return the requests of each permanent pod of these objects."""
    fewest = {
        one["spec"]["scaleTargetRef"]["name"]: one["spec"]["minReplicas"]
        for one in manifests
        if one["kind"] == "HorizontalPodAutoscaler"
    }
    return [pod for manifest in manifests for pod in _pods(manifest, fewest)]


def _pods(manifest: Manifest, fewest: Mapping[str, int]) -> Iterator[Room]:
    kind, spec = str(manifest["kind"]), manifest.get("spec", {})
    if kind == "Deployment":
        pods = spec.get("replicas") or fewest.get(manifest["metadata"]["name"], 1)
        yield from [_requests(spec["template"]["spec"]["containers"])] * pods
    elif kind == "RabbitmqCluster":
        yield from [_requests([spec])] * spec["replicas"]
    elif kind in DISPATCHED:
        annotations = manifest["metadata"].get("annotations", {})
        asked = {name: annotations.get(f"{_DISPATCHER}/{name}-request", "0") for name in ("cpu", "memory")}
        yield from [_room(asked)] * DISPATCHED[kind]


def _requests(containers: Iterable[Manifest]) -> Room:
    return sum((_room((one.get("resources") or {}).get("requests") or {}) for one in containers), NONE)


def _room(quantities: Mapping[str, str]) -> Room:
    from kubernetes.utils.quantity import parse_quantity  # 0.2 s, and only where there is a cluster

    parse: Callable[[str], Decimal] = parse_quantity
    return Room(float(parse(quantities.get("cpu", "0"))), float(parse(quantities.get("memory", "0"))) / _GIB)


def free(nodes: Iterable[Manifest], pods: Iterable[Manifest], own: frozenset[str]) -> list[Room]:
    """Return the free capacity of each schedulable node.

    Pods in the `own` namespaces count as free, because the environment requests their resources again.
    """
    found = {
        node["metadata"]["name"]: _room(node["status"]["allocatable"])
        for node in nodes
        if not node["spec"].get("unschedulable")
    }
    for pod in pods:
        meta, node = pod["metadata"], pod["spec"].get("nodeName")
        lasting = meta["namespace"] in own and not _COMES_AND_GOES & meta.get("labels", {}).keys()
        if node in found and not lasting and pod["status"].get("phase") not in ("Succeeded", "Failed"):
            found[node] -= _requests(pod["spec"]["containers"])
    return list(found.values())


def without_place(pods: Iterable[Room], nodes: Iterable[Room]) -> list[Room]:
    """Return the pods that fit on no node.

    The largest are placed first, each on the node with most free capacity.
    """
    left, nowhere = list(nodes), []
    for pod in sorted(pods, reverse=True):
        left.sort(reverse=True)
        place = next((index for index, node in enumerate(left) if node.holds(pod)), None)
        if place is None:
            nowhere.append(pod)
        else:
            left[place] -= pod
    return nowhere


def _makes_nodes(cluster: Cluster) -> bool:
    if cluster.kind("karpenter.sh/v1", "NodePool"):
        return True
    try:
        return bool(cluster.client.get(_ON_DEMAND))
    except NotFound:
        return False


def free_room(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check whether the environment's pods and one build fit on the nodes."""
    wanted = asked(manifests)
    own = frozenset(one["metadata"].get("namespace", "") for one in manifests if asked([one]))
    nodes = free(cluster.nodes, cluster.pods, own)
    pod = EXECUTOR_COMPUTE + MONITOR_COMPUTE
    build = Room(pod.cpu_requests / 1000, pod.memory_requests / 1024)
    found = f"{len(wanted)} pods request {sum(wanted, NONE)}; free: {sum(nodes, NONE)} (nodes: {len(nodes)})"
    nowhere = len(without_place(wanted, nodes))
    if not nowhere and not without_place([*wanted, build], nodes):
        yield Finding("room", State.OK, found)
    elif _makes_nodes(cluster):
        yield Finding("room", State.OK, f"{found}; this cluster adds nodes on demand")
    elif nowhere:
        yield Finding(
            "room",
            State.MISSING,
            f"{found}; {nowhere} pods do not fit on any node",
            "add a node, or use larger nodes",
        )
    else:
        lack = f"{found}; there is no capacity left for a build, which requests {build}"
        yield Finding("room", State.MISSING, lack, "add a node, or use larger nodes")
