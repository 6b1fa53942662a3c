"""Object storage for code, build contexts and functions' stacks."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final

import pulumi

from components import naming
from components.manifests.queue_limits import DEAD_LETTER_DAYS
from components.settings import values
from components.settings.fields import SECRET, Group, from_environment_name, setting

AWS: Final = "aws"
"""S3 buckets, created by the platform."""
S3_COMPATIBLE: Final = "s3-compatible"
"""Existing buckets on a server with S3's API."""
STORAGE_PROVIDERS: Final = (AWS, S3_COMPATIBLE)


def compute_event_data_days(context_days: int) -> int:
    """Return the days until the stored data of an event expires. A read renews it only once a day."""
    return max(DEAD_LETTER_DAYS, context_days) + 1


def _provider(environment: str, explicit: Mapping[str, Any]) -> str:
    is_external = explicit.get("endpoint") or explicit.get("access_key_id")
    return S3_COMPATIBLE if environment == "local" or is_external else AWS


@dataclass(frozen=True, kw_only=True)
class StorageSettings(Group):
    """Provider, credentials and buckets of the object storage."""

    PREFIX: ClassVar[str] = "storage"

    provider: str = setting(values.choice(*STORAGE_PROVIDERS), "", derived=_provider)
    """With `aws`, the stack creates the buckets in S3.

    With `s3-compatible`, it uses existing buckets.

    Default: `s3-compatible` in `local` or if `storageEndpoint` or `storageAccessKeyId` is set; otherwise
    `aws`.
    """
    endpoint: str = setting(values.url, "", variable="S3_ENDPOINT")
    """URL of the S3-compatible storage.

    Network policies allow builds and the control plane to reach its port. For an address of the form
    `{service}.{namespace}.svc`, the pods must listen on the same port as the Service.

    Default: AWS S3.
    """
    region: str = setting(values.storage_region, "", variable="AWS_REGION")
    """Region name that the S3-compatible storage expects, such as `auto` (Cloudflare R2) or `fr-par`.

    Default: the value of `awsRegion`.
    """
    path_style: bool = setting(values.flag, True, variable="S3_FORCE_PATH_STYLE")
    """Whether the bucket name is part of the URL path.

    Set it to `false` to put the bucket in the host name.
    """
    access_key_id: str = setting(values.text, "")
    """Access key ID for S3-compatible storage.

    Set it together with `storageSecretAccessKey`. Creates the Secret `knative-lambda-storage`. If images are
    in ECR, pods still use their IAM role for ECR.

    Default: none; IAM roles are used.
    """
    secret_access_key: pulumi.Output[str] | None = setting(SECRET, None)
    """Secret access key that belongs to `storageAccessKeyId`."""
    source_bucket: str = setting(values.bucket, "", derived=from_environment_name(naming.source_bucket))
    """Bucket for the source code of functions."""
    context_bucket: str = setting(values.bucket, "", derived=from_environment_name(naming.context_bucket))
    """Bucket for build contexts."""
    state_bucket: str = setting(values.bucket, "", derived=from_environment_name(naming.state_bucket))
    """Bucket for the stacks of functions and the code of their revisions.

    The stack output `state_url` contains its address. Two environments must not share this bucket, because a
    control plane deploys the functions that it finds there.
    """
    kms_key_arn: str = setting(values.kms_key_arn, "")
    """S3 only. KMS key that encrypts the buckets.

    Its key policy must grant access to the roles that the stack creates.

    Default: a key managed by S3.
    """
    context_days: int = setting(values.count, 7, variable="STORAGE_CONTEXT_DAYS")
    """Days after which uploads, build contexts, builds, logs, runs and invocation histories expire."""
    expiry: bool = setting(
        values.flag, False, derived=lambda environment, _: environment == "local", variable="STORAGE_EXPIRY"
    )
    """Whether the control plane deletes expired objects from S3-compatible storage.

    The buckets that the stack creates in AWS always have lifecycle rules instead. Setting the key to `true`
    also [claims an existing context bucket](../operations/retention.md#bucket-ownership).

    Default: `true` for the in-cluster storage and in `local`; required for other S3-compatible storage.
    """
    version_days: int = setting(values.count, 30)
    """S3 only. Days after which replaced or deleted versions of code and state are deleted permanently.

    Old versions of pending work, such as waiting outcomes, are deleted after one day.
    """
    protect: bool = setting(values.flag, False, derived=lambda environment, _: environment in {"stg", "prd"})
    """S3 only. Whether the source and state buckets are protected from deletion."""

    def problems(self, environment: str) -> list[str]:
        """Reject an incomplete static key, settings of another provider, and a bucket with two uses."""
        errors = []
        if bool(self.access_key_id) != (self.secret_access_key is not None):
            errors.append(
                "storageAccessKeyId and storageSecretAccessKey must be set together; set both, or "
                "neither to use IAM roles"
            )
        s3_compatible_options = {
            "storageEndpoint": self.endpoint,
            "storageRegion": self.region,
            "storagePathStyle": "" if self.path_style else "false",
            "storageAccessKeyId": self.access_key_id,
        }
        errors += [
            f"{key} is {text!r}, but storageProvider is {AWS!r}, which uses awsRegion and IAM roles; "
            f"remove the key, or set storageProvider to {S3_COMPATIBLE}"
            for key, text in s3_compatible_options.items()
            if text and self.provider == AWS
        ]
        buckets = [self.source_bucket, self.context_bucket, self.state_bucket]
        if len(set(buckets)) < len(buckets):
            errors.append(
                "storageSourceBucket, storageContextBucket and storageStateBucket are "
                f"{', '.join(buckets)}: build contexts expire and state files are overwritten, so use "
                "three different buckets"
            )
        return errors
