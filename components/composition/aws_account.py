"""Completes an environment's settings from its AWS provider and its EKS cluster, before any resource."""

import importlib.util
from dataclasses import replace
from typing import Final

import pulumi

from components import naming
from components.checks.cluster_checks import is_inspection
from components.settings import PlatformSettings, SettingsError
from components.settings.aws import AwsSettings
from components.settings.registry import OCI
from components.settings.storage import S3_COMPATIBLE

UNKNOWN_ACCOUNT: Final = "000000000000"
"""Stands in for the account in an inspection, which has no cloud credentials, and under Pulumi's mocks."""
_SUFFIX_DIGITS: Final = 12


def resolve_account(settings: PlatformSettings, parent: pulumi.Resource) -> PlatformSettings:
    """Return the settings with the account, the OIDC provider and the name suffix. Raises SettingsError."""
    _require_sdk(settings)
    aws = settings.aws
    _warn_of_other_region(aws.region, parent)
    if not aws.eks_cluster:
        return settings
    if is_inspection():
        aws = replace(aws, account_id=aws.account_id or UNKNOWN_ACCOUNT, pod_identity=False)
    else:
        aws = _look_up_cluster(aws, pulumi.InvokeOptions(parent=parent))
    identity = (aws.account_id, aws.region, aws.eks_cluster, settings.namespace)
    settings = replace(
        settings,
        aws=replace(aws, name_suffix=aws.name_suffix or naming.digest(*identity, digits=_SUFFIX_DIGITS)),
        # The default contains the account, so it is derived again.
        allowed_registries=settings.allowed_registries
        if "allowedRegistries" in settings.explicit_keys
        else (),
    )
    if not is_inspection() and (problems := settings.problems(settings.environment)):
        raise SettingsError(problems)
    return settings


def _require_sdk(settings: PlatformSettings) -> None:
    if not importlib.util.find_spec("pulumi_aws"):
        raise _reject(
            f"storageProvider is {settings.storage.provider!r} and registryProvider is "
            f"{settings.registry.provider!r}, but pulumi-aws is not installed; run `make aws`, or set them "
            f"to {S3_COMPATIBLE} and {OCI}"
        )


def _warn_of_other_region(region: str, parent: pulumi.Resource) -> None:
    """The stack's region wins, because following the provider would replace existing buckets."""

    def compare(other: str | None) -> None:
        if other and other != region:
            pulumi.log.warn(
                f"the AWS provider's region is {other}, but the buckets and repositories are in {region}; in "
                f"a new stack, set awsRegion to {other}; in an existing stack, that would replace them, so "
                f"use a provider for {region}",
                parent,
            )

    if provider := parent.get_provider("aws:s3/bucket:Bucket"):
        pulumi.get(provider, "region").apply(compare)
    else:
        compare(pulumi.Config("aws").get("region"))


def _look_up_cluster(aws: AwsSettings, opts: pulumi.InvokeOptions) -> AwsSettings:
    # Loaded only for environments in AWS, because the SDK for AWS is slow to import.
    from pulumi_aws import eks, iam

    subject = f"awsEksCluster is {aws.eks_cluster!r}"
    try:
        cluster = eks.get_cluster(aws.eks_cluster, region=aws.region, opts=opts)
    except Exception as error:  # The SDK raises no narrower class.
        raise _reject(
            f"{subject}, but that cluster cannot be read in {aws.region}; check the name, aws:region and "
            f"your credentials with `aws eks list-clusters --region {aws.region}`; the error was: {error}"
        ) from None
    if not cluster.arn:  # Pulumi's usual mocks return nothing.
        return replace(aws, account_id=aws.account_id or UNKNOWN_ACCOUNT)
    account = cluster.arn.split(":")[4]
    if aws.account_id not in ("", account):
        raise _reject(
            f"{subject}, which is in the account {account}, but awsAccountId is {aws.account_id}; use "
            "credentials of that account, or remove awsAccountId"
        )
    if aws.knows_pods or aws.pod_identity:
        return replace(aws, account_id=account)
    issuer = cluster.identities[0].oidcs[0].issuer
    try:
        provider = iam.get_open_id_connect_provider(url=issuer, opts=opts)
    except Exception as error:
        # The provider belongs to the cluster, so a stack creates it only on request.
        raise _reject(
            f"{subject}, but its OIDC provider was not found in IAM; to create it, run `eksctl utils "
            f"associate-iam-oidc-provider --cluster {aws.eks_cluster} --region {aws.region} --approve`, or "
            f"set awsOidcIssuerUrl to {issuer}; to use EKS Pod Identity instead, set awsPodIdentity to true; "
            f"the error was: {error}"
        ) from None
    return replace(aws, account_id=account, oidc_provider_arn=provider.arn)


def _reject(problem: str) -> SettingsError:
    return SettingsError([problem])
