"""Checks for the restrictions of particular nodes: CRI-O, Docker Desktop and GKE Autopilot."""

import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from components.constants.operator_releases import CERT_MANAGER
from components.manifests.metadata import manifest_of
from components.manifests.operator_objects import OPERATOR, read_annotation
from components.manifests.stores import FORWARDER, NODE_PORT_ANNOTATION
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import find_manifest
from kn_common.kubernetes_client.rest import ApiError

RUNTIME: Final = "container runtime"
DOCKER_DESKTOP: Final = "Docker Desktop"
AUTOPILOT: Final = "GKE Autopilot"

_STRICT_CRIO: Final = (1, 35)
"""Earlier versions of CRI-O accept plain HTTP from loopback addresses, as containerd does."""
_CONFIGURED_ANNOTATION: Final = "build.notifi.network/insecure-registry-{port}"
"""Marks a node whose registries.conf has the entry. The API server does not show that file."""


def check_runtime(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check that nodes with CRI-O may pull from the in-cluster registry, which has no TLS."""
    forwarder = find_manifest(manifests, "DaemonSet", FORWARDER)
    if forwarder is None:
        return
    port = read_annotation(forwarder, NODE_PORT_ANNOTATION)
    registry, annotation = f"localhost:{port}", _CONFIGURED_ANNOTATION.format(port=port)
    nodes = [*filter(_needs_registry_entry, cluster.nodes)]
    unconfirmed = [
        node["metadata"]["name"]
        for node in nodes
        if not read_annotation(node, annotation) and not _has_pulled_from(node, registry)
    ]
    if not unconfirmed:
        return
    entry = shlex.quote(rf'[[registry]]\nlocation = "{registry}"\ninsecure = true\n')
    yield Finding(
        RUNTIME,
        # The nodes of a cluster usually have the same configuration.
        State.MISSING if len(unconfirmed) == len(nodes) else State.NOTE,
        f"CRI-O pulls from the in-cluster registry only if registries.conf lists {registry} as insecure; "
        f"{len(unconfirmed)} of {len(nodes)} nodes may lack that entry, such as {unconfirmed[0]}",
        f"as root on each node: printf {entry} >/etc/containers/registries.conf.d/knative-lambda-{port}.conf "
        f"&& systemctl reload crio; then confirm it: kubectl annotate nodes --all {annotation}=true",
    )


def _needs_registry_entry(node: Manifest) -> bool:
    runtime = node["status"].get("nodeInfo", {}).get("containerRuntimeVersion", "")
    version = re.match(r"cri-o://(\d+)\.(\d+)", runtime)
    return version is not None and (int(version[1]), int(version[2])) >= _STRICT_CRIO


def _has_pulled_from(node: Manifest, registry: str) -> bool:
    names = (name for image in node["status"].get("images", ()) for name in image.get("names") or ())
    return any(name.startswith(f"{registry}/") for name in names)


def check_docker_desktop(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Note that the nodes of Docker Desktop's kind provisioner may not reach the in-cluster registry."""
    names = (node["metadata"]["name"] for node in cluster.nodes)
    if find_manifest(manifests, "DaemonSet", FORWARDER) and "desktop-control-plane" in names:
        yield Finding(
            DOCKER_DESKTOP,
            State.NOTE,
            "its nodes pull through a mirror, which may not reach the in-cluster registry on localhost",
            "if pods stay in ImagePullBackOff, create a cluster with kind or k3d instead",
        )


def check_autopilot(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report the stack's objects that GKE Autopilot rejects."""
    if not _is_autopilot(cluster):
        return
    if find_manifest(manifests, "DaemonSet", FORWARDER):
        yield Finding(
            AUTOPILOT,
            State.MISSING,
            "the in-cluster registry needs a pod with hostNetwork on each node, which Autopilot forbids",
            "use another registry: python -m engine config set registryAddress HOST; put its credentials in "
            "the secret registryPullConfig",
        )
    if any(read_annotation(manifest, OPERATOR) == CERT_MANAGER for manifest in manifests):
        yield Finding(
            AUTOPILOT,
            State.MISSING,
            "cert-manager's release file elects a leader in kube-system, which Autopilot forbids",
            "install cert-manager's Helm chart with global.leaderElection.namespace=cert-manager, and set "
            "operators to a list without cert-manager",
        )


def _is_autopilot(cluster: Cluster) -> bool:
    """Submit a pod with `hostNetwork` as a dry run. A new Autopilot cluster has no node to look at."""
    if "-gke." not in cluster.version["gitVersion"]:
        return False
    spec = {"hostNetwork": True, "containers": [{"name": "check", "image": "check.invalid/check"}]}
    pod = manifest_of("v1", "Pod", {"generateName": "knative-lambda-check-"}, spec=spec)
    try:
        cluster.client.create("/api/v1/namespaces/default/pods", pod, dryRun="All")
    except ApiError as error:
        return "autogke-" in error.message  # the prefix of the names of Autopilot's constraints
    return False
