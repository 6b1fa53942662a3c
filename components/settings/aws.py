"""The AWS account, existing IAM roles, and the OIDC provider that identifies the cluster's pods."""

from dataclasses import dataclass
from typing import ClassVar, Final

from components.manifests.aws_regions import Cloud
from components.settings import values
from components.settings.fields import Group, setting
from components.settings.registry import ECR

EKS_DEFAULTS: Final = {"operators": "all", "observabilityEnabled": "false"}
"""The defaults with `awsEksCluster`. A new cluster has neither the operators nor Prometheus."""


@dataclass(frozen=True, kw_only=True)
class AccessSettings(Group):
    """IAM roles that service accounts assume."""

    build_role_arn: str = setting(values.role_arn, "")
    """Existing IAM role for build pods.

    Default: created by the stack if it has an OIDC provider or uses Pod Identity.
    """
    service_role_arn: str = setting(values.role_arn, "")
    """Existing IAM role for the control plane.

    Default: created by the stack if it has an OIDC provider or uses Pod Identity.
    """


@dataclass(frozen=True, kw_only=True)
class AwsSettings(Group):
    """Account and region of buckets, repositories and roles."""

    PREFIX: ClassVar[str] = "aws"

    eks_cluster: str = setting(
        values.matching(r"[A-Za-z0-9][A-Za-z0-9_-]{0,99}", "the name of an EKS cluster, not its ARN"), ""
    )
    """EKS cluster in which the environment runs.

    The stack looks up its account and its OIDC provider, and derives `awsNameSuffix`. The key also changes
    two defaults to suit a new cluster: `operators` to `all`, and `observabilityEnabled` to `false`.

    Type: cluster name.
    """
    name_suffix: str = setting(values.matching(r"[a-z0-9]{1,20}", "1 to 20 lowercase letters and digits"), "")
    """Appended to the default names of new buckets, repositories and IAM roles.

    Existing ones keep their names. Two stacks with the same `environment` need different suffixes.

    Type: 1 to 20 lowercase letters and digits.
    Default: with `awsEksCluster`, a hash of the account, region, cluster and namespace; otherwise none.
    """
    region: str = setting(values.region, "us-west-2")
    """AWS region of the buckets and repositories.

    Default: the value of `aws:region`, otherwise `us-west-2`.
    """
    account_id: str = setting(values.account_id, "")
    """AWS account of the repositories.

    Also set `aws:allowedAccountIds` to it, so that no other account can be modified.

    Default: the account of `awsEksCluster`; otherwise required with ECR.
    """
    oidc_provider_arn: str = setting(values.oidc_provider_arn, "")
    """The cluster's existing OIDC provider in IAM.

    The stack uses it to create IAM roles for pods.

    Default: the provider of `awsEksCluster`.
    """
    oidc_issuer_url: str = setting(values.https_url, "")
    """The cluster's issuer of service account tokens.

    Set it instead of `awsOidcProviderArn` to have the stack create the OIDC provider, unless IAM has one.
    The whole cluster shares it, so `destroy` keeps it. Finding an existing provider needs the permission
    `iam:ListOpenIDConnectProviders`, and a URL that is not a Pulumi output.
    """
    pod_identity: bool | None = setting(values.flag, None)
    """Whether the stack creates its IAM roles for EKS Pod Identity, instead of for an OIDC provider.

    With `awsEksCluster`, it also associates them with the service accounts.

    Default: `true` if no key names a cluster, an OIDC provider or a role; otherwise `false`.
    """

    @property
    def cloud(self) -> Cloud:
        """Account and region."""
        return Cloud(account=self.account_id, region=self.region)

    @property
    def knows_pods(self) -> bool:
        """Whether IAM roles can be bound to the cluster's service accounts."""
        return bool(self.oidc_provider_arn or self.oidc_issuer_url)

    def problems(self, environment: str) -> list[str]:
        """Reject two ways of identifying pods."""
        if self.pod_identity and self.knows_pods:
            key = "awsOidcProviderArn" if self.oidc_provider_arn else "awsOidcIssuerUrl"
            return [f"awsPodIdentity is true, but {key} is set; remove one of the two keys"]
        if not (self.oidc_provider_arn and self.oidc_issuer_url):
            return []
        return [
            "awsOidcProviderArn and awsOidcIssuerUrl are both set; keep awsOidcProviderArn if the "
            "provider exists in IAM, or awsOidcIssuerUrl to create it"
        ]

    def without_account(self, registry_provider: str) -> list[str]:
        """Report a missing account when images are in ECR, whose address contains it."""
        if self.account_id or self.eks_cluster or registry_provider != ECR:
            return []
        return [
            "awsAccountId is required for ECR; set it to your 12-digit AWS account ID in quotes, or set "
            "awsEksCluster to look it up, or registryAddress to use another registry"
        ]
