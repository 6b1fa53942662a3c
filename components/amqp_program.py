"""Kubernetes objects of the programs that connect to RabbitMQ."""

from components.kubernetes_objects import BaseComponent
from components.manifests import amqp_program as manifests
from components.manifests.amqp_program import AmqpProgramArgs
from components.manifests.rbac import service_account
from components.manifests.service import disruption_budget, http_service

__all__ = ["AmqpProgram", "AmqpProgramArgs"]


class AmqpProgram(BaseComponent):
    """ServiceAccount without permissions, Deployment and Service. Several pods get a disruption budget."""

    def _declare(self, program: manifests.Program, args: AmqpProgramArgs) -> None:
        name, component = program.name, program.component
        identity = self._add("identity", service_account(name, args.namespace, component=component))
        self._add("service", http_service(name, component, args.namespace))
        self._add("deployment", manifests.deployment(program, args), [identity])
        if args.replicas > 1:
            self._add("budget", disruption_budget(name, component, args.namespace, maxUnavailable=1))
