"""Kubernetes objects of the programs that connect to RabbitMQ."""

import pulumi

from components.kubernetes_objects import kubernetes_object
from components.manifests import amqp_program as manifests
from components.manifests.amqp_program import AmqpProgramArgs
from components.manifests.rbac import service_account
from components.manifests.service import disruption_budget, http_service

__all__ = ["AmqpProgramArgs", "declare"]


def declare(
    name: str, program: manifests.Program, args: AmqpProgramArgs, parent: pulumi.ComponentResource
) -> None:
    """Create a program's objects as children of `parent`. Several pods get a disruption budget."""
    child = pulumi.ResourceOptions(parent=parent)
    account = service_account(program.name, args.namespace, component=program.component)
    identity = kubernetes_object(f"{name}-identity", account, child)
    kubernetes_object(f"{name}-service", http_service(program.name, program.component, args.namespace), child)
    after = pulumi.ResourceOptions(parent=parent, depends_on=[identity])
    kubernetes_object(f"{name}-deployment", manifests.deployment(program, args), after)
    if args.replicas > 1:
        budget = disruption_budget(program.name, program.component, args.namespace, maxUnavailable=1)
        kubernetes_object(f"{name}-budget", budget, child)
