"""Finds out which parts of a first installation a cluster has already."""

from dataclasses import dataclass

from components.operator_releases import (
    EVENTING_RABBITMQ,
    INSTALLABLE,
    KNATIVE_OPERATOR,
    OPERATORS,
)
from doctor.cluster import Cluster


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
