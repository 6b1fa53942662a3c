"""The AWS account, existing IAM roles, and the OIDC provider that identifies the cluster's pods."""

from dataclasses import dataclass
from typing import ClassVar

from components.manifests.aws_regions import Cloud
from components.settings import values
from components.settings.fields import Group, setting
from components.settings.registry import ECR


@dataclass(frozen=True, kw_only=True)
class AccessSettings(Group):
    """IAM roles that service accounts assume."""

    build_role_arn: str = setting(values.role_arn, "")
    """Existing IAM role for build pods.

    Default: created by the stack if it has an OIDC provider.
    """
    service_role_arn: str = setting(values.role_arn, "")
    """Existing IAM role for the control plane.

    Default: created by the stack if it has an OIDC provider.
    """


@dataclass(frozen=True, kw_only=True)
class AwsSettings(Group):
    """Account and region of buckets, repositories and roles."""

    PREFIX: ClassVar[str] = "aws"

    region: str = setting(values.region, "us-west-2")
    """AWS region of the buckets and repositories.

    Default: the value of `aws:region`, otherwise `us-west-2`.
    """
    account_id: str = setting(values.account_id, "")
    """AWS account of the repositories.

    Also set `aws:allowedAccountIds` to it, so that no other account can be modified.

    Default: required with ECR.
    """
    oidc_provider_arn: str = setting(values.oidc_provider_arn, "")
    """The cluster's existing OIDC provider in IAM.

    The stack uses it to create IAM roles for pods. No roles are created unless this key or `awsOidcIssuerUrl`
    is set.
    """
    oidc_issuer_url: str = setting(values.https_url, "")
    """The cluster's issuer of service account tokens.

    Set it instead of `awsOidcProviderArn` to have the stack create the OIDC provider.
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
        """Reject an OIDC provider's ARN together with the URL to create one from."""
        if not (self.oidc_provider_arn and self.oidc_issuer_url):
            return []
        return [
            "awsOidcProviderArn and awsOidcIssuerUrl are both set; keep awsOidcProviderArn if the "
            "provider exists in IAM, or awsOidcIssuerUrl to create it"
        ]

    def without_account(self, registry_provider: str) -> list[str]:
        """Report a missing account when images are in ECR, whose address contains it."""
        if self.account_id or registry_provider != ECR:
            return []
        return [
            "awsAccountId is required for ECR; set it to your 12-digit AWS account ID in quotes, or set "
            "registryAddress to use another registry"
        ]
