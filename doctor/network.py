"""Checks whether NetworkPolicies are enforced, and which pods they allow."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from automation.adapters.kubernetes.client import TASK_CONFIG_MAP_NAME as CONFIGMAP
from automation.functions.isolation_status import ENFORCED, ENFORCEMENT_REMEDY, IGNORED, POLICIES
from components.checks.api_server import is_eks, list_addresses
from components.manifests.knative import GATEWAY_LABELS
from components.manifests.service import NAME as SERVICE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from kn_common.kubernetes_client.rest import NotFound

_GATEWAYS: Final = {
    "kourier": r".*/kourier-internal",
    "istio": r".*/knative-local-gateway",
    "contour": r"contour-internal/envoy",
}
"""The cluster-local gateway Service of each ingress that Knative Serving supports, as `namespace/name`."""
FUNCTIONS_POLICY: Final = "knative-lambda-functions"
BUILDS_POLICY: Final = "knative-lambda-builds"
SERVICE_POLICY: Final = "knative-lambda-service"
_CILIUM_CONFIG: Final = "/api/v1/namespaces/kube-system/configmaps/cilium-config"


def check_policies(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report the control plane's test of NetworkPolicy enforcement. This check never fails."""
    service = find_manifest(manifests, "Deployment", SERVICE)
    if service is None:
        return
    enforcement, subject = read_enforcement(cluster, service), "network policies"
    if enforcement == ENFORCED:
        yield Finding(subject, State.OK, "enforced")
    elif _is_ipv6_eks(cluster):
        problem = "not enforced for IPv4: pods of an IPv6 cluster on EKS can connect to any IPv4 address"
        yield Finding(subject, State.NOTE, problem, "install the environment on an IPv4 cluster")
    elif enforcement == IGNORED:
        problem = "not enforced: any pod can connect to any other pod"
        yield Finding(subject, State.NOTE, problem, ENFORCEMENT_REMEDY)
    else:
        message = "enforcement is not known yet; the control plane tests it a few seconds after it starts"
        yield Finding(subject, State.NOTE, message)


def check_cilium(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report that Cilium blocks builds from an API server on a node, which the policies allow by address."""
    if find_manifest(manifests, "NetworkPolicy", BUILDS_POLICY) is None:
        return
    try:
        config = cluster.client.get(_CILIUM_CONFIG).get("data") or {}
    except NotFound:
        return
    if "nodes" in config.get("policy-cidr-match-mode", ""):
        return
    of_nodes = {each["address"] for node in cluster.nodes for each in node["status"].get("addresses", ())}
    if of_nodes.intersection(ip for ip, _ in list_addresses(cluster.client)):
        problem = "Cilium does not match nodes by address, so builds cannot reach the API server on a node"
        remedy = "set Cilium's Helm value policyCIDRMatchMode to nodes"
        yield Finding("Cilium", State.MISSING, problem, remedy)


def list_gateways(cluster: Cluster) -> list[tuple[str, Manifest]]:
    """Return the value of `knativeIngress` and the Service of each cluster-local gateway."""
    return [
        (ingress, service)
        for ingress, pattern in _GATEWAYS.items()
        for service in cluster.services
        if re.fullmatch(pattern, f"{_namespace(service)}/{service['metadata']['name']}")
    ]


def check_gateway(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check whether the stack's NetworkPolicies allow the gateway to reach functions."""
    gateways = [service for _, service in list_gateways(cluster)]
    namespaces = sorted(set(map(_namespace, gateways)))
    policy = find_manifest(manifests, "NetworkPolicy", FUNCTIONS_POLICY)
    if not policy or not namespaces:  # A missing gateway is reported by the Knative Serving check.
        return
    namespace, labels = allowed_peers(policy)[1]
    pods = [
        service.get("spec", {}).get("selector", {})
        for service in gateways
        if _namespace(service) == namespace
    ]
    if any(labels.items() <= selector.items() for selector in pods):
        yield Finding("gateway", State.OK, f"in {', '.join(namespaces)}")
        return
    problem = (
        f"the gateway is in {namespaces[0]}, but the NetworkPolicies allow only a gateway in {namespace} "
        "to reach functions"
    )
    remedy = f"ingressNamespace {namespaces[0]}"
    if pods:
        kinds = (
            name
            for name, gateway_labels in GATEWAY_LABELS.items()
            if gateway_labels.items() <= pods[0].items()
        )
        expected = ", ".join(f"{name}={value}" for name, value in labels.items())
        problem = (
            f"the NetworkPolicies allow only pods with {expected} to reach functions, but the gateway's "
            "pods have other labels"
        )
        remedy = f"knativeIngress {next(kinds, '|'.join(GATEWAY_LABELS))}"
    state = State.MISSING if read_enforcement(cluster, policy) == ENFORCED else State.NOTE
    yield Finding("gateway", state, problem, f"python -m engine config set {remedy}")


def allowed_peers(policy: Manifest) -> list[tuple[str, dict[str, str]]]:
    """Return the namespace and labels of the activator and gateway in the functions' policy."""
    return [
        (
            peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"],
            peer.get("podSelector", {}).get("matchLabels", {}),
        )
        for peer in policy["spec"]["ingress"][0]["from"]
    ]


def _namespace(service: Manifest) -> str:
    return str(service["metadata"]["namespace"])


def read_enforcement(cluster: Cluster, manifest: Manifest) -> str:
    """Return the enforcement test result for a manifest's namespace, or "" if it is unknown."""
    return IGNORED if _is_ipv6_eks(cluster) else read_task_result(cluster, manifest, POLICIES)


def read_task_result(cluster: Cluster, manifest: Manifest, task: str) -> str:
    """Return what a task of the control plane in a manifest's namespace has stored, or an empty string."""
    namespace, name = manifest["metadata"]["namespace"], CONFIGMAP.format(task=task)
    try:
        return str(cluster.client.get(f"/api/v1/namespaces/{namespace}/configmaps/{name}")["data"]["last"])
    except NotFound:
        return ""


def _is_ipv6_eks(cluster: Cluster) -> bool:
    return is_eks(cluster.version) and any(":" in ip for ip, _ in list_addresses(cluster.client))


def list_public_hosts(manifests: Sequence[Manifest]) -> list[str]:
    """Return the DNS names that must resolve to the gateway: those of functions, and `serviceHost`."""
    domain = read_service_variable(manifests, "FUNCTION_DOMAIN")
    mapped = [manifest["metadata"]["name"] for manifest in manifests if manifest["kind"] == "DomainMapping"]
    return [f"*.{domain}", *mapped] if domain else mapped


def read_service_variable(manifests: Sequence[Manifest], name: str) -> str:
    """Return an environment variable of the control plane, or an empty string if it is not set."""
    service = find_manifest(manifests, "Deployment", SERVICE)
    variables = service["spec"]["template"]["spec"]["containers"][0]["env"] if service else ()
    return next((variable.get("value", "") for variable in variables if variable["name"] == name), "")


def find_manifest(manifests: Sequence[Manifest], kind: str, name: str) -> Manifest | None:
    """Return the stack's manifest with this kind and name, or None."""
    return next(
        (
            manifest
            for manifest in manifests
            if (manifest["kind"], manifest["metadata"]["name"]) == (kind, name)
        ),
        None,
    )
