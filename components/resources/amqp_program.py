"""Kubernetes objects of the programs that connect to RabbitMQ."""

from collections.abc import Sequence

import pulumi

from components.manifests import amqp_program as manifests
from components.manifests.amqp_program import AmqpProgramArgs
from components.resources.kubernetes_objects import kubernetes_object

__all__ = ["AmqpProgramArgs", "declare"]


def declare(
    name: str,
    program: manifests.Program,
    args: AmqpProgramArgs,
    parent: pulumi.ComponentResource,
    prerequisites: Sequence[pulumi.Resource] | None = None,
) -> None:
    """Create a program's objects as children of `parent`.

    A program with more than one replica also gets a PodDisruptionBudget.
    """
    child = pulumi.ResourceOptions(parent=parent)
    identity = kubernetes_object(f"{name}-identity", manifests.account(program, args.namespace), child)
    kubernetes_object(f"{name}-service", manifests.service(program, args.namespace), child)
    after = pulumi.ResourceOptions(parent=parent, depends_on=[identity, *(prerequisites or ())])
    kubernetes_object(f"{name}-deployment", manifests.deployment(program, args), after)
    if args.replicas > 1:
        kubernetes_object(f"{name}-budget", manifests.disruption_budget(program, args.namespace), child)
