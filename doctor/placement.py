"""Checks that pods can run where `tenantPlacement` and `functionArchitecture` put them."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from components.manifests.placement import ANYWHERE, KNATIVE_FLAGS, Placement
from components.settings.tenant_tables import EVERY_TENANT
from components.settings.tenants import TenantSettings
from doctor import knative_config
from doctor.capacity import has_node_autoscaler, list_untolerated_taints
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import FUNCTIONS_POLICY, allowed_peers, find_manifest, read_service_variable

SUBJECT: Final = "placement"
_RUNTIME_CLASSES: Final = "/apis/node.k8s.io/v1/runtimeclasses"
_TEMPORARY_TAINTS: Final = "node.kubernetes.io/"
"""Prefix of the taints that Kubernetes sets for a node's conditions."""


def check_placement(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check Knative's feature flags, the RuntimeClasses, and the nodes of each placement."""
    tenants = TenantSettings(placement=read_service_variable(manifests, "TENANT_PLACEMENT"))
    architecture = read_service_variable(manifests, "FUNCTION_ARCHITECTURE")
    pod_fields = {*tenants.function_pod_fields, "nodeSelector"}
    if read_service_variable(manifests, "TENANT_FAILOVER_SECONDS"):
        pod_fields.add("tolerations")
    findings = list(_check_flags(cluster, manifests, sorted(pod_fields)))
    users = _describe_users(tenants)
    if users:
        classes = {found["metadata"]["name"]: found for found in cluster.client.pages(_RUNTIME_CLASSES)}
        for placement, description in users.items():
            findings += _check_nodes(cluster, placement.pod_fields(architecture), classes, description)
    if users and not findings:
        findings.append(Finding(SUBJECT, State.OK, "each placement in tenantPlacement matches a node"))
    yield from findings


def _describe_users(tenants: TenantSettings) -> dict[Placement, str]:
    """Return each placement with the pods that use it. Tenants that inherit it are not named."""
    workloads = defaultdict[Placement, defaultdict[str, list[str]]](lambda: defaultdict(list))
    for (tenant, workload), placement in tenants.placements.items():
        is_inherited = tenant != EVERY_TENANT and placement == tenants.placement_of(EVERY_TENANT, workload)
        if placement != ANYWHERE and not is_inherited:
            workloads[placement][tenant].append(workload)
    return {
        placement: "; ".join(f'{", ".join(kinds)} of "{tenant}"' for tenant, kinds in by_tenant.items())
        for placement, by_tenant in workloads.items()
    }


def _check_flags(
    cluster: Cluster, manifests: Sequence[Manifest], pod_fields: Sequence[str]
) -> Iterator[Finding]:
    """Check the flags of a Knative that the stack does not configure itself."""
    policy = find_manifest(manifests, "NetworkPolicy", FUNCTIONS_POLICY)
    if policy is None or any(found["kind"] == "KnativeServing" for found in manifests):
        return
    namespace = allowed_peers(policy)[0][0]
    features = knative_config.read_config(cluster, namespace).get("features", {})
    flags = [KNATIVE_FLAGS[name] for name in pod_fields]
    if missing := [flag for flag in flags if features.get(flag, "").lower() not in ("enabled", "allowed")]:
        yield Finding(
            SUBJECT,
            State.MISSING,
            f"Knative rejects functions: its config-features does not enable {', '.join(missing)}",
            knative_config.format_patch_command(namespace, "features", dict.fromkeys(missing, "enabled")),
        )


def _check_nodes(
    cluster: Cluster, pod: Manifest, classes: Mapping[str, Manifest], users: str
) -> Iterator[Finding]:
    """Check that a pod's RuntimeClass exists, and that a node accepts the pod."""
    name = pod.get("runtimeClassName", "")
    if name and name not in classes:
        found = f"RuntimeClass {name} not found ({users}); available: {', '.join(sorted(classes)) or 'none'}"
        remedy = "install the runtime and its RuntimeClass, or correct runtimeClassName in tenantPlacement"
        yield Finding(SUBJECT, State.MISSING, found, remedy)
    # The API server adds these constraints to each pod of the class.
    scheduling = classes[name].get("scheduling", {}) if name in classes else {}
    selector = [*pod.get("nodeSelector", {}).items(), *scheduling.get("nodeSelector", {}).items()]
    tolerations = [*pod.get("tolerations", ()), *scheduling.get("tolerations", ())]
    labels = ",".join(f"{key}={value}" for key, value in dict.fromkeys(selector))
    nodes = [node for node in cluster.nodes if set(selector) <= node["metadata"].get("labels", {}).items()]
    taints = [_list_lasting_taints(node, tolerations) for node in nodes]
    if not nodes and selector:
        found = f"no node has the labels {labels} ({users})"
        remedy = "label a node with `kubectl label node`, or correct nodeSelector in tenantPlacement"
    elif nodes and all(taints):
        found = f"every matching node has a taint that is not tolerated, such as {taints[0][0]} ({users})"
        remedy = "add the taint to tolerations in tenantPlacement"
    else:
        return
    if has_node_autoscaler(cluster):
        yield Finding(
            SUBJECT, State.NOTE, found, "check that the cluster's autoscaler can add a suitable node"
        )
    else:
        yield Finding(SUBJECT, State.MISSING, found, remedy)


def _list_lasting_taints(node: Manifest, tolerations: Sequence[Manifest]) -> list[str]:
    taints = list_untolerated_taints(node, tolerations)
    return [taint for taint in taints if not taint.startswith(_TEMPORARY_TAINTS)]
