"""Roles: IAM roles of the cluster's service accounts. No other module creates IAM resources."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import pulumi
from pulumi_aws import iam

from components import naming
from components.manifests import iam as manifests
from components.manifests import rbac
from components.manifests.metadata import Manifest

GITOPS_ACCOUNT: Final = "image-reflector-controller"
"""Service account of Flux's image reflector."""


@dataclass(frozen=True, kw_only=True)
class RolesArgs:
    """Names, resources and OIDC provider of the roles."""

    environment: str
    """Name of the environment, part of the roles' names."""
    namespace: str
    """Namespace of the platform's service accounts."""
    gitops_namespace: str
    """Namespace of Flux."""
    places: manifests.Places
    """Buckets and repositories in the policies."""
    service_role_arn: str = ""
    """Existing role of the automation service. Empty: a new one is created."""
    build_role_arn: str = ""
    """Existing role of build pods. Empty: a new one is created."""
    oidc_provider_arn: str = ""
    """The cluster's OIDC provider in IAM. Empty: a new one is created from `oidc_issuer_url`."""
    oidc_issuer_url: str = ""
    """The cluster's issuer of service account tokens, an https URL."""


@dataclass(frozen=True)
class _Actor:
    """A service account with its IAM role."""

    role: str
    namespace: str
    account: str
    given: str
    """Existing role. Empty: none."""
    policy: Callable[[manifests.Places], Manifest]


class Roles(pulumi.ComponentResource):
    """A role for each service account that needs AWS.

    Only that account can assume it. Functions have none.
    """

    service_role_arn: pulumi.Output[str]
    """Role of the automation service."""
    build_role_arn: pulumi.Output[str]
    """Role of build pods."""
    gitops_role_arn: pulumi.Output[str]
    """Role of Flux's image reflector. Empty if images are not in ECR."""

    def __init__(self, name: str, args: RolesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Roles", name, None, opts)
        provider = self._oidc_provider(f"{name}-oidc", args)
        service, build, gitops = _actors(args)
        self.service_role_arn = self._role(f"{name}-service", service, provider, args)
        self.build_role_arn = self._role(f"{name}-build", build, provider, args)
        self.gitops_role_arn = self._role(f"{name}-gitops", gitops, provider, args)
        self.register_outputs({key: getattr(self, key) for key in Roles.__annotations__})

    def _oidc_provider(self, name: str, args: RolesArgs) -> pulumi.Output[str]:
        """Return the ARN of the OIDC provider, which is created unless it exists."""
        if args.oidc_provider_arn:
            return pulumi.Output.from_input(args.oidc_provider_arn)
        made = iam.OpenIdConnectProvider(
            name,
            url=args.oidc_issuer_url,
            client_id_lists=[manifests.AUDIENCE],
            opts=pulumi.ResourceOptions(parent=self),
        )
        arn: pulumi.Output[str] = made.arn
        return arn

    def _role(
        self, name: str, actor: _Actor, provider: pulumi.Output[str], args: RolesArgs
    ) -> pulumi.Output[str]:
        """Create a role with its policy and return its ARN. Without any permissions no role is created."""
        policy = actor.policy(args.places)
        if actor.given or not policy["Statement"]:
            return pulumi.Output.from_input(actor.given)
        child = pulumi.ResourceOptions(parent=self)
        trusted = provider.apply(lambda arn: json.dumps(manifests.trust(arn, actor.namespace, actor.account)))
        made = iam.Role(
            f"{name}-role",
            name=naming.role_name(actor.role, args.environment),
            description=f"{actor.account} in {actor.namespace}",
            assume_role_policy=trusted,
            opts=child,
        )
        rights = iam.RolePolicy(
            f"{name}-policy", name="rights", role=made.name, policy=json.dumps(policy), opts=child
        )
        return pulumi.Output.all(made.arn, rights.id).apply(lambda values: str(values[0]))


def _actors(args: RolesArgs) -> tuple[_Actor, _Actor, _Actor]:
    """Return the automation service, builds and Flux's image reflector."""
    own = args.namespace
    return (
        _Actor("builder", own, rbac.SERVICE_ACCOUNT, args.service_role_arn, manifests.service_policy),
        _Actor("kaniko", own, rbac.BUILD_ACCOUNT, args.build_role_arn, manifests.build_policy),
        _Actor("gitops", args.gitops_namespace, GITOPS_ACCOUNT, "", manifests.gitops_policy),
    )
