"""Roles: IAM roles of the cluster's service accounts. No other module creates IAM resources."""

import json
from dataclasses import dataclass
from typing import Final

import pulumi
from pulumi_aws import iam

from components import naming
from components.kubernetes_objects import BaseComponent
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
    places: manifests.Places
    """Buckets and repositories in the policies."""
    service_role_arn: str = ""
    """Existing role of the control plane. If empty, one is created."""
    build_role_arn: str = ""
    """Existing role of build pods. If empty, one is created."""
    oidc_provider_arn: str = ""
    """The cluster's OIDC provider in IAM. If empty, one is created from `oidc_issuer_url`."""
    oidc_issuer_url: str = ""
    """The cluster's issuer of service account tokens, an https URL."""


class Roles(BaseComponent):
    """A role for each service account that needs AWS.

    Only that account can assume it. Functions have none.
    """

    service_role_arn: pulumi.Output[str]
    build_role_arn: pulumi.Output[str]
    gitops_role_arn: pulumi.Output[str]
    """Role of Flux's image reflector. Empty if images are not in ECR."""

    def __init__(self, name: str, args: RolesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Roles", name, opts)
        provider = pulumi.Output.from_input(args.oidc_provider_arn)
        if not args.oidc_provider_arn:
            provider = iam.OpenIdConnectProvider(
                f"{name}-oidc",
                url=args.oidc_issuer_url,
                client_id_lists=[manifests.AUDIENCE],
                opts=self._child(),
            ).arn

        def create_role(
            part: str, actor: str, namespace: str, account: str, policy: Manifest
        ) -> pulumi.Input[str]:
            """Create an account's role and return its ARN. Without any permissions no role is created."""
            if not policy["Statement"]:
                return ""
            trust = provider.apply(lambda arn: json.dumps(manifests.trust(arn, namespace, account)))
            resource = iam.Role(
                f"{name}-{part}-role",
                name=naming.role_name(actor, args.environment),
                description=f"{account} in {namespace}",
                assume_role_policy=trust,
                opts=self._child(),
            )
            role_policy = iam.RolePolicy(
                f"{name}-{part}-policy",
                name="rights",
                role=resource.name,
                policy=json.dumps(policy),
                opts=self._child(),
            )
            return pulumi.Output.all(resource.arn, role_policy.id).apply(lambda values: str(values[0]))

        platform_namespace, flux, places = args.namespace, args.gitops_namespace, args.places
        self._finish(
            service_role_arn=args.service_role_arn
            or create_role(
                "service",
                "builder",
                platform_namespace,
                rbac.SERVICE_ACCOUNT,
                manifests.service_policy(places),
            ),
            build_role_arn=args.build_role_arn
            or create_role(
                "build", "kaniko", platform_namespace, rbac.BUILD_ACCOUNT, manifests.build_policy(places)
            ),
            gitops_role_arn=create_role(
                "gitops", "gitops", flux, GITOPS_ACCOUNT, manifests.gitops_policy(places)
            ),
        )
