"""All resource types by token, including their older names."""

import dataclasses
import difflib

from engine.aws import (
    ecr,
    iam,
    iam_identities,
    iam_inline_policies,
    kms,
    s3_bucket,
    s3_bucket_settings,
    s3_object,
    secrets_manager,
    sqs,
)
from engine.aws.schema import ResourceType

_MODULES = (
    s3_bucket,
    s3_bucket_settings,
    s3_object,
    ecr,
    iam,
    iam_identities,
    iam_inline_policies,
    kms,
    sqs,
    secrets_manager,
)
_LEGACY_TOKENS = {
    "aws:s3/bucketV2:BucketV2": s3_bucket.BUCKET,
    "aws:s3/bucketVersioningV2:BucketVersioningV2": s3_bucket_settings.VERSIONING,
    "aws:s3/bucketServerSideEncryptionConfigurationV2:BucketServerSideEncryptionConfigurationV2":
        s3_bucket_settings.ENCRYPTION,
    "aws:s3/bucketLifecycleConfigurationV2:BucketLifecycleConfigurationV2": s3_bucket_settings.LIFECYCLE,
    "aws:s3/bucketObject:BucketObject": s3_object.OBJECT,
}  # fmt: skip
"""pulumi-aws 7 keeps these tokens in addition to the new ones (sdk/python/pulumi_aws/s3/*_v2.py)."""

TYPES: dict[str, ResourceType] = {
    **{kind.type: kind for module in _MODULES for kind in module.TYPES},
    **{token: dataclasses.replace(kind, type=token) for token, kind in _LEGACY_TOKENS.items()},
}


def unsupported_type_message(token: str) -> str:
    """Return the error message for an unsupported type, with the most similar supported one."""
    matches = difflib.get_close_matches(token, TYPES, 1, cutoff=0.8)
    hint = f" (did you mean {matches[0]}?)" if matches else ""
    return (
        f"{token} is not supported by the standalone engine{hint}; run the stack with Pulumi's own engine "
        "and provider, or create the resource outside of the stack"
    )
