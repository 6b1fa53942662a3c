"""Quotas: resource limits of an environment's namespace."""

from collections.abc import Sequence
from dataclasses import dataclass

import pulumi

from components.manifests import quota as manifests
from components.manifests.build_args import EXECUTOR_COMPUTE as EXECUTOR
from components.manifests.capacity import Capacity
from components.manifests.containers import Compute
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class QuotasArgs:
    """The namespace's capacity, and the platform's own pods."""

    namespace: pulumi.Input[str]
    capacity: Capacity
    """Capacity for functions, builds and the control plane."""
    triggers: int
    """Number of dispatchers for the control plane's Triggers. They run permanently."""
    executor: Compute = EXECUTOR
    """Resources of a build's executor."""
    consumer: bool = False
    """Whether the platform's consumer is deployed."""
    consumer_pods: int = 0
    """Number of its pods. By default, as many as the dead letter handler has."""
    broker: bool | None = None
    """Whether Knative Eventing's pods are deployed. By default, they are unless there is a consumer."""
    scanned: bool = False
    """Whether build pods have a scanner."""
    rescanned: bool = False
    """Whether running images are rescanned."""
    sidecars: bool = False
    """Whether each pod has a service mesh's sidecar."""
    acme_solvers: bool = False
    """Whether cert-manager may solve HTTP-01 challenges in the namespace."""
    isolated: bool = True
    """Whether build pods have a registry proxy."""
    ready_after: Sequence[pulumi.Resource] = ()
    """Resources that install Knative. If set, `up` then waits until the quota admits Knative Services."""


class Quotas(BaseComponent):
    """A ResourceQuota, and a LimitRange with the container defaults that it requires."""

    quota_name: pulumi.Output[str]

    def __init__(self, name: str, args: QuotasArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Quotas", name, opts)
        self.limit_range = self._add("limits", manifests.limit_range(args.namespace, args.executor))
        quota = manifests.resource_quota(
            args.namespace,
            args.capacity,
            args.triggers,
            executor=args.executor,
            consumers=(args.consumer_pods or args.capacity.dead_letter_pods) if args.consumer else 0,
            broker=not args.consumer if args.broker is None else args.broker,
            scanned=args.scanned,
            rescanned=args.rescanned,
            sidecars=args.sidecars,
            acme_solvers=args.acme_solvers,
            isolated=args.isolated,
        )
        if args.ready_after:
            quota["metadata"]["annotations"] = manifests.WAIT_UNTIL_COUNTED
        # With a quota alone, the API server would reject pods without limits.
        self._add("quota", quota, [self.limit_range, *args.ready_after])
        self._finish(quota_name=manifests.QUOTA)
