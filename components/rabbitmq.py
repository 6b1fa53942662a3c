"""Rabbitmq: the RabbitMQ cluster of an environment's Broker."""

from typing import Any

import pulumi

from components.manifests import network_policies
from components.manifests import rabbitmq_cluster as manifests
from components.manifests.rabbitmq_cluster import RabbitmqArgs
from components.resources.kubernetes_objects import BaseComponent, known_after, metadata_of
from kn_common import quantities

__all__ = ["Rabbitmq", "RabbitmqArgs"]


class Rabbitmq(BaseComponent):
    """A RabbitmqCluster with its nodes on different machines, a disruption budget and a network policy."""

    host: pulumi.Output[str]
    """Host name of its Service for AMQP, known after the cluster is created."""
    port: pulumi.Output[int]
    """Port for AMQP: 5671 with TLS, 5672 without."""

    def __init__(self, name: str, args: RabbitmqArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Rabbitmq", name, opts)
        self._add("policy", network_policies.rabbitmq_policy(args), self._awaited)
        if args.size.replicas > 1:
            self._add("budget", manifests.disruption_budget(args), self._awaited)
        hook = pulumi.ResourceHook(
            f"{name} cannot shrink", _reject_smaller_volume, pulumi.ResourceHookOptions(on_dry_run=True)
        )
        cluster = self._add("cluster", manifests.cluster(args), self._awaited, before_update=[hook])
        host = known_after(metadata_of(cluster), manifests.amqp_host(args.cluster, args.namespace_name))
        self._finish(host=host, port=network_policies.amqp_port(bool(args.tls_secret)))


def _reject_smaller_volume(args: pulumi.ResourceHookArgs) -> None:
    """The API server would accept it, and the operator would then stop applying all changes."""
    versions: Any = args.old_inputs, args.new_inputs
    old, new = (inputs["spec"]["persistence"]["storage"] for inputs in versions)
    if quantities.number(new) < quantities.number(old):
        raise ValueError(f"RabbitMQ's volumes cannot shrink from {old} to {new}; raise rabbitmqVolumeGib")
