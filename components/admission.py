"""Admission: ValidatingAdmissionPolicies for an environment's namespace."""

from dataclasses import dataclass

import pulumi

from components.manifests import admission_policies as manifests
from components.manifests.mesh import Mesh
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class AdmissionArgs:
    """The policies' namespace and allowed registries."""

    namespace: str
    """Namespace in which the policies apply. Their own names, which are cluster-wide, begin with it."""
    allowed_registries: tuple[str, ...]
    """Registries with allowed images, each with an optional port and path prefix."""
    mesh: Mesh | None = None
    """Service mesh whose sidecars the pods may have."""
    tenant_isolation: bool = True
    """Whether the container that runs a tenant's build must have no credentials."""
    function_roles: bool = False
    """Whether functions may have the token that EKS injects for an IAM role."""


class Admission(BaseComponent):
    """ValidatingAdmissionPolicies for functions' pods, builds' pods and the control plane's objects."""

    policies: pulumi.Output[list[str]]
    """Names of the policies and of their bindings, in order."""

    def __init__(self, name: str, args: AdmissionArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Admission", name, opts)
        registries = (*args.allowed_registries, *(args.mesh.registries if args.mesh else ()))
        audience = args.mesh.audience if args.mesh else ""
        policies = {
            "functions": manifests.function_policy(
                f"{args.namespace}-functions", registries, audience, allows_roles=args.function_roles
            ),
            "builds": manifests.build_policy(
                f"{args.namespace}-builds", registries, isolated=args.tenant_isolation
            ),
            "labels": manifests.label_policy(f"{args.namespace}-labels", args.namespace),
            "secrets": manifests.secret_policy(f"{args.namespace}-secrets", args.namespace),
            "pods": manifests.pod_policy(f"{args.namespace}-pods", args.namespace),
        }
        for key, policy in policies.items():
            resource = self._add(f"{key}-policy", policy)
            self._add(
                f"{key}-binding", manifests.binding(policy["metadata"]["name"], args.namespace), [resource]
            )
        self._finish(policies=[policy["metadata"]["name"] for policy in policies.values()])
