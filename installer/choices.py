"""Chooses the configuration of a new stack from what the cluster has. Keys that the user set are kept."""

import itertools
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from components.constants.delivery_modes import AMQP
from components.constants.operator_releases import NEW_RABBITMQ_IMAGE
from components.manifests.metadata import platform_labels
from components.manifests.stores import FORWARDER, NODE_PORT_ANNOTATION
from components.settings.cluster import KnativeSettings, NeighbourSettings, TlsSettings
from components.settings.delivery import default_delivery
from components.settings.installation import ENV_UP
from components.settings.operators import NONE
from components.settings.rabbitmq import RabbitmqSettings
from components.settings.stores import CLUSTER, REGISTRY_KEYS, STORAGE_KEYS, StoresSettings
from doctor import load_balancer, volumes
from doctor.cluster import Cluster
from doctor.survey import locate_components, survey_cluster
from kn_common.kubernetes_client.selectors import selector_text

_KINDS: Final = ("dev", "stg", "prd")
_MAX_SUFFIX: Final = 32


@dataclass(frozen=True)
class Choice:
    """A stack key, its value and the reason for it."""

    key: str
    value: str
    reason: str


def choose_configuration(stack: str, configured: Mapping[str, str], cluster: Cluster) -> list[Choice]:
    """Return the keys of a complete installation, except those with another value. Raises ApiError."""
    environment = configured.get("environment") or (stack if stack in _KINDS else _KINDS[0])
    stores = [*_choose_stores(environment, configured, cluster)]
    choices = [
        Choice("installer", ENV_UP, "marks the stack as created by this command"),
        Choice("environment", environment, "selects the default sizes and quotas"),
        *_choose_namespaces(stack, environment),
        *_choose_operators(environment, configured, cluster),
        *_choose_locations(configured, cluster),
        *stores,
        *_choose_storage_class(cluster, has_stores=bool(stores or configured.get("stores") == CLUSTER)),
        Choice("rabbitmqImage", NEW_RABBITMQ_IMAGE, "the recommended release"),
    ]
    # The file of a new project already has some of the values.
    return [choice for choice in choices if configured.get(choice.key, "") in ("", choice.value)]


def _choose_namespaces(stack: str, environment: str) -> Iterator[Choice]:
    if stack != environment:
        suffix = re.sub("[^a-z0-9]+", "-", stack.lower())[:_MAX_SUFFIX].strip("-")
        reason = "each environment of a cluster needs its own"
        yield Choice("namespace", f"knative-lambda-{suffix}", reason)
        yield Choice("rabbitmqNamespace", f"rabbitmq-{suffix}", reason)


def _choose_operators(environment: str, configured: Mapping[str, str], cluster: Cluster) -> Iterator[Choice]:
    delivery = configured.get("eventingDelivery", "").lower() or default_delivery(environment)
    survey = survey_cluster(cluster, over_amqp=delivery == AMQP)
    is_eks = configured.get("awsEksCluster")  # Its defaults assume an empty cluster.
    if survey.missing_operators:
        yield Choice("operators", ",".join(survey.missing_operators), "the cluster does not have them")
    elif is_eks:
        yield Choice("operators", NONE, "the cluster has them already")
    if survey.has_knative:
        yield Choice("knativeManaged", "false", "the cluster has Knative already")
    elif annotations := load_balancer.choose_annotations(cluster):
        yield Choice(load_balancer.KEY, json.dumps(annotations), "EKS needs them if you set knativeIssuer")
    if not survey.has_prometheus:
        yield Choice("observabilityEnabled", "false", "the cluster has no prometheus-operator")
    elif is_eks:
        yield Choice("observabilityEnabled", "true", "the cluster has prometheus-operator")


def _choose_locations(configured: Mapping[str, str], cluster: Cluster) -> Iterator[Choice]:
    """Yield the locations of existing components that differ from the defaults."""
    defaults = {
        "servingNamespace": NeighbourSettings.serving_namespace,
        "knativeEventingNamespace": KnativeSettings.eventing_namespace,
        "knativeIngress": KnativeSettings.ingress,
        "rabbitmqOperatorNamespace": RabbitmqSettings.operator_namespace,
        "tlsAuthorityNamespace": TlsSettings.authority_namespace,
        "monitoringNamespace": NeighbourSettings.monitoring_namespace,
    }
    locations = [*locate_components(cluster)]
    values = {**defaults, **{key: value for key, value, _ in locations}}
    defaults["ingressNamespace"] = configured.get("servingNamespace") or values["servingNamespace"]
    for key, value, component in locations:
        if value != defaults[key]:
            yield Choice(key, value, f"matches {component} in the cluster")


def _choose_storage_class(cluster: Cluster, *, has_stores: bool) -> Iterator[Choice]:
    classes = volumes.read_storage_classes(cluster)
    if len(classes.usable) == 1 and classes.default not in classes.usable:
        for key in (volumes.RABBITMQ_KEY, *([volumes.STORES_KEY] if has_stores else [])):
            yield Choice(key, classes.usable[0], "the only usable StorageClass is not the default")


def _choose_stores(environment: str, configured: Mapping[str, str], cluster: Cluster) -> Iterator[Choice]:
    has_registry, has_storage = (any(map(configured.get, keys)) for keys in (REGISTRY_KEYS, STORAGE_KEYS))
    is_in_aws = configured.get("awsAccountId") or configured.get("awsEksCluster")
    if environment == "prd" or is_in_aws or (has_registry and has_storage):
        return
    missing = " or ".join(
        [*([] if has_registry else ["registry"]), *([] if has_storage else ["object storage"])]
    )
    yield Choice("stores", CLUSTER, f"no {missing} is configured")
    forwarders = cluster.client.pages(
        "/apis/apps/v1/daemonsets", labels=selector_text(platform_labels(FORWARDER))
    )
    taken = {item["metadata"].get("annotations", {}).get(NODE_PORT_ANNOTATION) for item in forwarders}
    default = StoresSettings.stores_node_port
    port = next(port for port in itertools.count(default) if str(port) not in taken)
    if port != default and not has_registry:
        yield Choice("storesNodePort", str(port), f"another environment uses port {default}")
