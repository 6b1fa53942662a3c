"""Bucket: an S3 bucket with its policies. No other module creates buckets."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import pulumi
from pulumi_aws import s3

from components.manifests.aws_regions import Cloud
from components.manifests.metadata import Manifest
from components.resources.kubernetes_objects import BaseComponent

_MIN_TLS_VERSION: Final = 1.2
_PUBLIC_ACCESS: Final = (
    "block_public_acls",
    "block_public_policy",
    "ignore_public_acls",
    "restrict_public_buckets",
)
_UPLOAD_DAYS: Final = 1
"""Days until S3 deletes the parts of an unfinished upload. The platform's uploads take minutes."""


@dataclass(frozen=True, kw_only=True)
class BucketArgs:
    """Name, encryption and lifecycle of a bucket."""

    bucket: str
    """Globally unique bucket name."""
    cloud: Cloud
    """AWS account and region of the bucket."""
    kms_key_arn: str = ""
    """KMS key that encrypts the objects. If empty, an S3-managed key is used."""
    expire_days: Mapping[str, int] = field(default_factory=dict)
    """Days until the objects with each key prefix are deleted. Other objects are kept."""
    noncurrent_days: int
    """Days until a replaced or deleted version is removed."""
    busy_prefixes: Sequence[str] = ()
    """Key prefixes whose noncurrent versions are removed after one day."""
    force_destroy: bool = False
    """Whether objects are deleted with the bucket. Otherwise only an empty bucket can be deleted."""


class Bucket(BaseComponent):
    """A private, encrypted, versioned bucket that requires TLS, with a lifecycle."""

    bucket: pulumi.Output[str]
    """Bucket name. Resolves after all settings are applied."""
    arn: pulumi.Output[str]

    def __init__(self, name: str, args: BucketArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Bucket", name, opts)
        region = args.cloud.region
        bucket = s3.Bucket(
            f"{name}-bucket",
            bucket=args.bucket,
            region=region,
            force_destroy=args.force_destroy,
            opts=self._child(),
        )

        def add_setting(kind: Any, part: str, *after: pulumi.Resource, **inputs: Any) -> Any:
            return kind(
                f"{name}-{part}", bucket=bucket.bucket, region=region, **inputs, opts=self._child(after)
            )

        owner = {"object_ownership": "BucketOwnerEnforced"}
        block = add_setting(
            s3.BucketPublicAccessBlock, "public-access", **dict.fromkeys(_PUBLIC_ACCESS, True)
        )
        versioning = add_setting(
            s3.BucketVersioning, "versioning", versioning_configuration={"status": "Enabled"}
        )
        policy = bucket.bucket.apply(lambda actual: json.dumps(tls_only(args.cloud.bucket_arn(actual))))
        encryption = [encryption_rule(args.kms_key_arn)]
        rules = lifecycle_rules(args.expire_days, args.noncurrent_days, args.busy_prefixes)
        settings = [
            add_setting(s3.BucketOwnershipControls, "ownership", rule=owner),
            # S3 rejects concurrent changes of a bucket's access settings.
            add_setting(s3.BucketPolicy, "policy", block, policy=policy),
            add_setting(s3.BucketServerSideEncryptionConfiguration, "encryption", rules=encryption),
            # Lifecycle rules for versions require a versioned bucket.
            add_setting(s3.BucketLifecycleConfiguration, "lifecycle", versioning, rules=rules),
        ]
        # Like an ID, a URN resolves when its resource is created. Unlike an ID, it is also known in a
        # preview.
        ready = pulumi.Output.all(bucket.bucket, *(resource.urn for resource in settings))
        self._finish(bucket=ready.apply(lambda values: str(values[0])), arn=bucket.arn)


def tls_only(bucket_arn: str) -> Manifest:
    """Return a bucket policy that denies requests without TLS, or with a version below 1.2.

    It allows nothing. Permissions come from the policies of roles.
    """
    resources = [bucket_arn, f"{bucket_arn}/*"]
    denied = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": resources}
    statements = [
        {"Sid": "WithoutTls", **denied, "Condition": {"Bool": {"aws:SecureTransport": "false"}}},
        {"Sid": "OldTls", **denied, "Condition": {"NumericLessThan": {"s3:TlsVersion": _MIN_TLS_VERSION}}},
    ]
    return {"Version": "2012-10-17", "Statement": statements}


def encryption_rule(kms_key_arn: str) -> Manifest:
    """Return the default encryption rule, which uses the KMS key or an S3-managed key.

    An S3 Bucket Key avoids nearly all KMS requests and their cost.
    """
    if not kms_key_arn:
        return {"apply_server_side_encryption_by_default": {"sse_algorithm": "AES256"}}
    by_default = {"sse_algorithm": "aws:kms", "kms_master_key_id": kms_key_arn}
    return {"apply_server_side_encryption_by_default": by_default, "bucket_key_enabled": True}


def lifecycle_rules(
    expire_days: Mapping[str, int], noncurrent_days: int, busy_prefixes: Sequence[str]
) -> list[Manifest]:
    """Return the lifecycle rules for objects and their noncurrent versions.

    An S3 rule has at most one prefix. Noncurrent versions under `busy_prefixes` are kept for one day only,
    because they slow down listings. Delete markers also slow down listings, so a rule removes them. That rule
    is not needed if all objects expire by age.
    """
    rules: list[Manifest] = []

    def add_rule(name: str, prefix: str = "", **action: Manifest) -> None:
        rules.append({"filter": {"prefix": prefix}, "status": "Enabled", "id": name, **action})

    for number, (prefix, days) in enumerate(expire_days.items()):
        add_rule(f"expire-{prefix.strip('/')}" if number else "expire", prefix, expiration={"days": days})
    if "" not in expire_days:
        add_rule("delete-markers", expiration={"expired_object_delete_marker": True})
    add_rule("old-versions", noncurrent_version_expiration={"noncurrent_days": noncurrent_days})
    for prefix in busy_prefixes:
        name = f"old-versions-{prefix.strip('./')}"
        add_rule(name, prefix, noncurrent_version_expiration={"noncurrent_days": 1})
    add_rule("unfinished-uploads", abort_incomplete_multipart_upload={"days_after_initiation": _UPLOAD_DAYS})
    return rules
