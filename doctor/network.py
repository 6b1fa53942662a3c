"""Checks what closes connections: whether NetworkPolicies are enforced, and whom they let in."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from automation.adapters.kubernetes import TASK_CONFIG_MAP_NAME as CONFIGMAP
from automation.background.checks import ENFORCED, IGNORED, POLICIES
from components.manifests.knative import GATEWAY_LABELS
from components.manifests.service import NAME as SERVICE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from kubernetes_client.rest import NotFound

_GATEWAYS: Final = r".*/(kourier-internal|knative-local-gateway)|contour-internal/envoy"
"""Services, as `namespace/name`, of the gateways inside the cluster that Knative Serving can have."""
INTO_FUNCTIONS: Final = "knative-lambda-functions"
_OF_SERVICE: Final = "knative-lambda-service"
_CILIUM_CONFIG: Final = "/api/v1/namespaces/kube-system/configmaps/cilium-config"


def policies(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Tell whether NetworkPolicies are enforced, as the service has tried. It is only a recommendation."""
    service = named(manifests, "Deployment", SERVICE)
    if service is None:
        return
    seen, subject = _seen(cluster, service), "network policies"
    if seen == ENFORCED:
        yield Finding(subject, State.OK, "enforced")
    elif seen == IGNORED:
        remedy = "install a network plugin that enforces NetworkPolicies, such as Calico or Cilium"
        yield Finding(subject, State.NOTE, "not enforced: any pod can connect to any other pod", remedy)
    else:
        found = "enforcement is not known yet; the control plane tests it a few seconds after it starts"
        yield Finding(subject, State.NOTE, found)


def cilium(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Warn if Cilium may block the API server, because the policies allow it only by `apiServerCidr`."""
    policy = named(manifests, "NetworkPolicy", _OF_SERVICE)
    if policy is None or any("to" not in rule for rule in policy["spec"]["egress"]):
        return
    try:
        config = cluster.client.get(_CILIUM_CONFIG).get("data") or {}
    except NotFound:
        return
    if "nodes" not in config.get("policy-cidr-match-mode", ""):
        problem = (
            "Cilium does not match nodes against apiServerCidr, so an API server that runs on a node "
            "is unreachable"
        )
        remedy = "set Cilium's Helm value policyCIDRMatchMode to nodes, or remove the key apiServerCidr"
        yield Finding("Cilium", State.NOTE, problem, remedy)


def gateway(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check whether the stack's policies let the gateway of functions in."""
    services = cluster.client.pages("/api/v1/services")
    gateways = [
        one for one in services if re.fullmatch(_GATEWAYS, f"{_space(one)}/{one['metadata']['name']}")
    ]
    found = sorted(set(map(_space, gateways)))
    policy = named(manifests, "NetworkPolicy", INTO_FUNCTIONS)
    if not policy or not found:  # A missing gateway has its own finding, as Knative Serving.
        return
    namespace, labels = let_in(policy)[1]
    pods = [one.get("spec", {}).get("selector", {}) for one in gateways if _space(one) == namespace]
    if any(labels.items() <= each.items() for each in pods):
        yield Finding("gateway", State.OK, f"in {', '.join(found)}")
        return
    problem = (
        f"the gateway is in {found[0]}, but the NetworkPolicies allow only a gateway in {namespace} "
        "to reach functions"
    )
    remedy = f"ingressNamespace {found[0]}"
    if pods:
        kinds = (name for name, own in GATEWAY_LABELS.items() if own.items() <= pods[0].items())
        wanted = ", ".join(f"{name}={value}" for name, value in labels.items())
        problem = (
            f"the NetworkPolicies allow only pods with {wanted} to reach functions, but the gateway's "
            "pods have other labels"
        )
        remedy = f"knativeIngress {next(kinds, '|'.join(GATEWAY_LABELS))}"
    state = State.MISSING if _seen(cluster, policy) == ENFORCED else State.NOTE
    yield Finding("gateway", state, problem, f"python -m engine config set {remedy}")


def let_in(policy: Manifest) -> list[tuple[str, dict[str, str]]]:
    """Return namespace and labels of the activator and the gateway, as the policy of functions has them."""
    return [
        (
            peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"],
            peer.get("podSelector", {}).get("matchLabels", {}),
        )
        for peer in policy["spec"]["ingress"][0]["from"]
    ]


def _space(service: Manifest) -> str:
    return str(service["metadata"]["namespace"])


def _seen(cluster: Cluster, beside: Manifest) -> str:
    """Return what the service in an object's namespace has seen of policies; empty: nothing yet."""
    namespace, name = beside["metadata"]["namespace"], CONFIGMAP.format(task=POLICIES)
    try:
        return str(cluster.client.get(f"/api/v1/namespaces/{namespace}/configmaps/{name}")["data"]["last"])
    except NotFound:
        return ""


def find_function_domain(manifests: Sequence[Manifest]) -> str:
    """Return the stack's `functionDomain`; empty if it has none."""
    service = named(manifests, "Deployment", SERVICE)
    variables = service["spec"]["template"]["spec"]["containers"][0]["env"] if service else ()
    return next((one.get("value", "") for one in variables if one["name"] == "FUNCTION_DOMAIN"), "")


def named(manifests: Sequence[Manifest], kind: str, name: str) -> Manifest | None:
    """Return one of the stack's objects; None if it has no such."""
    return next((one for one in manifests if (one["kind"], one["metadata"]["name"]) == (kind, name)), None)
