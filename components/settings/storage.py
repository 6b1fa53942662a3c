"""Object storage for code, build contexts and functions' stacks."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final

import pulumi

from components import naming
from components.settings import values
from components.settings.fields import SECRET, Group, named, setting

AWS: Final = "aws"
"""S3 buckets, created by the platform."""
S3_COMPATIBLE: Final = "s3-compatible"
"""Existing buckets on a server with S3's API."""
STORAGE_PROVIDERS: Final = (AWS, S3_COMPATIBLE)


def _provider(environment: str, given: Mapping[str, Any]) -> str:
    elsewhere = given.get("endpoint") or given.get("access_key_id")
    return S3_COMPATIBLE if environment == "local" or elsewhere else AWS


@dataclass(frozen=True, kw_only=True)
class StorageSettings(Group):
    """Provider, credentials and buckets of the object storage."""

    PREFIX: ClassVar[str] = "storage"

    provider: str = setting(values.choice(*STORAGE_PROVIDERS), "", derived=_provider)
    """`aws` or `s3-compatible`.

    Default: `s3-compatible` with an endpoint or a static key and in `local`, else `aws`.
    """
    endpoint: str = setting(values.url, "", variable="S3_ENDPOINT")
    """URL of S3-compatible storage. Empty: AWS. Network policies allow builds and the service its port."""
    region: str = setting(values.storage_region, "", variable="AWS_REGION")
    """Region of S3-compatible storage. Empty: `awsRegion`."""
    path_style: bool = setting(values.flag, True, variable="S3_FORCE_PATH_STYLE")
    """Whether URLs have the bucket in the path instead of the host name."""
    access_key_id: str = setting(values.text, "")
    """Access key id for S3-compatible storage. Empty: access by IAM role."""
    secret_access_key: pulumi.Output[str] | None = setting(SECRET, None)
    """Secret access key for `access_key_id`."""
    source_bucket: str = setting(values.bucket, "", derived=named(naming.source_bucket))
    """Bucket of parsers' code."""
    context_bucket: str = setting(values.bucket, "", derived=named(naming.context_bucket))
    state_bucket: str = setting(values.bucket, "", derived=named(naming.state_bucket))
    """Bucket of functions' stacks."""
    kms_key_arn: str = setting(values.kms_key_arn, "")
    """KMS key for S3's encryption. Empty: S3's own key."""
    context_days: int = setting(values.count, 7)
    """Days until S3 deletes a build context."""
    version_days: int = setting(values.count, 30)
    """Days until S3 permanently deletes replaced or deleted code and states."""
    protect: bool = setting(values.flag, False, derived=lambda environment, _: environment in {"stg", "prd"})
    """Whether Pulumi refuses to delete the buckets of code and states."""

    def problems(self, environment: str) -> list[str]:
        """Reject an incomplete static key, settings of another provider, and a bucket with two uses."""
        found = []
        if bool(self.access_key_id) != (self.secret_access_key is not None):
            found.append(
                "storageAccessKeyId and storageSecretAccessKey belong together:"
                " set both, or neither to use IAM roles"
            )
        foreign_to_aws = {
            "storageEndpoint": self.endpoint,
            "storageRegion": self.region,
            "storagePathStyle": "" if self.path_style else "false",
            "storageAccessKeyId": self.access_key_id,
        }
        found += [
            f"{key} is {text!r} and storageProvider is {AWS!r}, which uses awsRegion and"
            f" IAM roles: remove the key, or set storageProvider to {S3_COMPATIBLE}"
            for key, text in foreign_to_aws.items()
            if text and self.provider == AWS
        ]
        buckets = [self.source_bucket, self.context_bucket, self.state_bucket]
        if len(set(buckets)) < len(buckets):
            found.append(
                f"storageSourceBucket, storageContextBucket and storageStateBucket are {', '.join(buckets)}:"
                " contexts expire and states are overwritten, so use three different buckets"
            )
        return found
