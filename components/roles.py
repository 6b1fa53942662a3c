"""Roles: IAM roles of the cluster's service accounts. No other module creates IAM resources."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

import pulumi
from pulumi_aws import eks, iam

from components import naming
from components.checks.cluster_checks import is_inspection
from components.manifests import iam as manifests
from components.manifests import rbac
from components.manifests.inputs import derive
from components.manifests.metadata import Manifest
from components.resources.kubernetes_objects import BaseComponent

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
    service_role_arn: pulumi.Input[str] = ""
    """Existing role of the control plane. If empty, one is created."""
    build_role_arn: pulumi.Input[str] = ""
    """Existing role of build pods. If empty, one is created."""
    oidc_provider_arn: pulumi.Input[str] = ""
    """The cluster's OIDC provider in IAM. If empty, it is found or created from `oidc_issuer_url`."""
    oidc_issuer_url: pulumi.Input[str] = ""
    """The cluster's issuer of service account tokens, an https URL."""
    pod_identity: bool = False
    """Whether pods assume the roles through EKS Pod Identity, which needs no OIDC provider."""
    eks_cluster: str = ""
    """Cluster in which Pod Identity associations are created. Optional."""
    deployed_places: pulumi.Output[manifests.Places] | None = None
    """`places` with the names of the existing resources, if these can differ."""


class _Account(NamedTuple):
    """A service account, with the words for it in the names of its Pulumi resources and of its role."""

    part: str
    actor: str
    namespace: str
    name: str


class Roles(BaseComponent):
    """A role for each service account that needs AWS.

    Only that account can assume it.
    """

    service_role_arn: pulumi.Output[str]
    build_role_arn: pulumi.Output[str]
    gitops_role_arn: pulumi.Output[str]
    """Role of Flux's image reflector. Empty if images are not in ECR."""

    def __init__(self, name: str, args: RolesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Roles", name, opts)
        self._args, self._provider_arn = args, pulumi.Output.from_input(args.oidc_provider_arn)
        if not (args.oidc_provider_arn or args.pod_identity):
            # Pulumi's usual mocks return no ARN.
            self._provider_arn = self._ensure_oidc_provider(f"{name}-oidc").arn.apply(lambda arn: arn or "")
        service = _Account("service", "builder", args.namespace, rbac.SERVICE_ACCOUNT)
        build = _Account("build", "kaniko", args.namespace, rbac.BUILD_ACCOUNT)
        gitops = _Account("gitops", "gitops", args.gitops_namespace, GITOPS_ACCOUNT)
        service_arn = args.service_role_arn or self._create_role(service, manifests.service_policy)
        build_arn = args.build_role_arn or self._create_role(build, manifests.build_policy)
        if args.pod_identity and args.eks_cluster:
            # Flux's account is left out: all environments share it, and it can have only one association.
            self._associate(service, service_arn)
            self._associate(build, build_arn)
        self._finish(
            service_role_arn=service_arn,
            build_role_arn=build_arn,
            gitops_role_arn=self._create_role(gitops, manifests.gitops_policy),
        )

    def _ensure_oidc_provider(self, name: str) -> iam.OpenIdConnectProvider:
        """Create the issuer's provider, unless IAM has one.

        The roles of the cluster's add-ons and other stacks trust it too, so it is never changed or deleted.
        """
        issuer = self._args.oidc_issuer_url
        opts = pulumi.ResourceOptions(parent=self, retain_on_delete=True)
        if arn := _find_oidc_provider(issuer, self):
            # A read under the same name ends the stack's ownership. Omitting the resource would delete a
            # provider that was created without `retain_on_delete`, as releases up to 0.4 did.
            return iam.OpenIdConnectProvider.get(name, arn, opts)
        return iam.OpenIdConnectProvider(name, url=issuer, client_id_lists=[manifests.AUDIENCE], opts=opts)

    def _create_role(
        self, account: _Account, build_policy: Callable[[manifests.Places], Manifest]
    ) -> pulumi.Input[str]:
        """Create an account's role and return its ARN. Without any permissions no role is created."""
        args = self._args
        if not build_policy(args.places)["Statement"]:
            return ""
        trust = (
            _trust_pod_identity(account, args.eks_cluster)
            if args.pod_identity
            else derive(manifests.trust, self._provider_arn, account.namespace, account.name)
        )
        role = iam.Role(
            f"{self._prefix}{account.part}-role",
            name=naming.role_name(account.actor, args.environment),
            description=f"{account.name} in {account.namespace}",
            assume_role_policy=pulumi.Output.json_dumps(trust),
            opts=self._child(),
        )
        # The policy can itself contain outputs, which are KMS keys.
        document = derive(
            lambda places: pulumi.Output.json_dumps(build_policy(places)), args.deployed_places or args.places
        )
        policy = iam.RolePolicy(
            f"{self._prefix}{account.part}-policy",
            name="rights",
            role=role.name,
            policy=document,
            opts=self._child(),
        )
        return pulumi.Output.all(role.arn, policy.id).apply(lambda values: str(values[0]))

    def _associate(self, account: _Account, role_arn: pulumi.Input[str]) -> None:
        eks.PodIdentityAssociation(
            f"{self._prefix}{account.part}-association",
            cluster_name=self._args.eks_cluster,
            region=self._args.places.cloud.region,
            namespace=account.namespace,
            service_account=account.name,
            role_arn=role_arn,
            opts=self._child(),
        )


def _find_oidc_provider(issuer: pulumi.Input[str], parent: pulumi.Resource) -> str | None:
    """Return the ARN of an issuer's provider, if it is known to exist."""
    # An output cannot decide which resources are declared, and an inspection has no cloud credentials.
    if not isinstance(issuer, str) or is_inspection():
        return None
    try:
        arn: str = iam.get_open_id_connect_provider(url=issuer, opts=pulumi.InvokeOptions(parent=parent)).arn
    except Exception as error:  # The SDK raises no narrower class.
        # Credentials may be allowed to create a provider, but not to list them. IAM rejects a duplicate.
        pulumi.log.debug(f"no OIDC provider was found for {issuer}: {error}", parent)
        return None
    return arn


def _trust_pod_identity(account: _Account, cluster: str) -> Manifest:
    """Return the trust policy for one service account. EKS identifies the pod by session tags."""
    tags = {
        "eks-cluster-name": cluster,
        "kubernetes-namespace": account.namespace,
        "kubernetes-service-account": account.name,
    }
    statement = {
        "Effect": "Allow",
        "Principal": {"Service": "pods.eks.amazonaws.com"},
        "Action": ["sts:AssumeRole", "sts:TagSession"],
        "Condition": {
            "StringEquals": {f"aws:RequestTag/{tag}": value for tag, value in tags.items() if value}
        },
    }
    return {"Version": "2012-10-17", "Statement": [statement]}
