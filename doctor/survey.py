"""Finds out which parts of a first installation a cluster has already, and where."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from components.constants.operator_releases import (
    EVENTING_RABBITMQ,
    INSTALLABLE,
    KNATIVE_OPERATOR,
    OPERATORS,
)
from components.manifests.knative import INGRESSES
from doctor.cluster import Cluster, Manifest
from doctor.knative_config import read_config, read_ingress_class
from doctor.network import list_gateways

_NAMESPACE_KEYS: Final = {
    "Knative Serving": "servingNamespace",
    "Knative Eventing": "knativeEventingNamespace",
    "RabbitMQ messaging topology operator": "rabbitmqOperatorNamespace",
}
"""The stack key for the namespace of each operator."""


@dataclass(frozen=True, kw_only=True)
class Survey:
    """What a cluster has and lacks."""

    missing_operators: tuple[str, ...]
    """Values for the stack key `operators`, in installation order."""
    has_knative: bool
    """Whether Knative Serving is installed."""
    has_prometheus: bool
    """Whether prometheus-operator is installed."""


def survey_cluster(cluster: Cluster, *, over_amqp: bool) -> Survey:
    """Return what an environment has to install on a cluster. Raises ApiError.

    An operator counts as installed if its Deployment exists. CRDs alone can remain from a removed one.
    """
    installed = {operator.name for operator in OPERATORS if any(map(operator.runs_as, cluster.deployments))}
    has_knative = "Knative Serving" in installed
    is_unneeded = {KNATIVE_OPERATOR: has_knative, EVENTING_RABBITMQ: over_amqp}
    missing = tuple(
        key
        for key, operator in INSTALLABLE.items()
        if operator.name not in installed and not is_unneeded.get(key)
    )
    return Survey(
        missing_operators=missing, has_knative=has_knative, has_prometheus="prometheus-operator" in installed
    )


def locate_components(cluster: Cluster) -> Iterator[tuple[str, str, str]]:
    """Yield a stack key, its value and the component's name, for the components that a cluster has.

    The stack's NetworkPolicies and certificates refer to their namespaces. Raises ApiError.
    """
    deployments = {
        operator.name: deployment
        for operator in OPERATORS
        for deployment in filter(operator.runs_as, cluster.deployments)
    }
    for name, key in _NAMESPACE_KEYS.items():
        if name in deployments:
            yield key, deployments[name]["metadata"]["namespace"], name
    if serving := deployments.get("Knative Serving"):
        yield from _locate_gateway(cluster, serving["metadata"]["namespace"])
    if cert_manager := deployments.get("cert-manager"):
        yield "tlsAuthorityNamespace", _read_cluster_resource_namespace(cert_manager), "cert-manager"
    if kind := cluster.kind("monitoring.coreos.com/v1", "Prometheus"):
        namespaces = {item["metadata"]["namespace"] for item in cluster.client.pages(kind.path(None))}
        if len(namespaces) == 1:
            yield "monitoringNamespace", namespaces.pop(), "Prometheus"


def _locate_gateway(cluster: Cluster, serving_namespace: str) -> Iterator[tuple[str, str, str]]:
    """Yield the keys of the gateway that Knative's ingress class selects, or else of the only one."""
    ingress_class, gateways = (
        read_ingress_class(read_config(cluster, serving_namespace)),
        list_gateways(cluster),
    )
    selected = [gateway for gateway in gateways if INGRESSES[gateway[0]] == ingress_class] or gateways
    if len(selected) == 1:
        ingress, service = selected[0]
        yield "knativeIngress", ingress, "Knative's gateway"
        yield "ingressNamespace", service["metadata"]["namespace"], "Knative's gateway"


def _read_cluster_resource_namespace(deployment: Manifest) -> str:
    """Return where cert-manager keeps the Secrets of ClusterIssuers. Its releases use their namespace."""
    for argument in deployment["spec"]["template"]["spec"]["containers"][0].get("args", ()):
        flag, _, value = argument.partition("=")
        if flag == "--cluster-resource-namespace" and value and not value.startswith("$("):
            return str(value)
    return str(deployment["metadata"]["namespace"])
