"""Settings of buckets: versioning, encryption, public access, ownership, policy, lifecycle, events.

Each one is a document that a single idempotent PUT writes, for both creates and updates. terraform:
internal/service/s3/bucket_*.go.
"""

from collections.abc import Callable
from typing import Any

from engine.aws import policy_comparison
from engine.aws.api_parameters import from_api, omit_empty, to_api
from engine.aws.client import Aws, ServiceError
from engine.aws.s3_bucket import NOT_FOUND, is_conflict
from engine.aws.schema import (
    Change,
    Created,
    Json,
    Prop,
    ResourceType,
    block,
    blocks,
    document,
    flag,
    mapping,
    number,
    regional,
    strings,
    text,
)

Put = Callable[[Aws, Json], None]
Get = Callable[[Aws, Json], Json | None]

_BUCKET = text(required=True, force_new=True)
_OWNED = {"bucket": _BUCKET, "expectedBucketOwner": text(force_new=True, local=True)}


def _setting(
    type_: str, props: dict[str, Prop], put: Put, get: Get, remove: Put, **options: Any
) -> ResourceType:
    """Declare a setting. Its id is the bucket's name, followed by a comma and the expected owner if given."""

    def create(aws: Aws, inputs: Json) -> Created:
        aws.retry(lambda: put(aws, inputs), _is_transient)
        return Created(id=",".join(filter(None, (inputs["bucket"], inputs.get("expectedBucketOwner")))))

    def update(aws: Aws, id_: str, change: Change) -> None:
        aws.retry(lambda: put(aws, change.new), _is_transient)

    def read(aws: Aws, id_: str, recorded: Json) -> Json | None:
        name, _, owner = id_.partition(",")
        properties = get(aws, {"bucket": name, "expectedBucketOwner": owner})
        return (
            None
            if properties is None
            else {"bucket": name, **({"expectedBucketOwner": owner} if owner else {}), **properties}
        )

    def delete(aws: Aws, id_: str, recorded: Json) -> None:
        aws.retry(lambda: remove(aws, {**recorded, "bucket": id_.partition(",")[0]}), _is_busy)

    return ResourceType(
        type=type_, props=regional(props), create=create, update=update, read=read, delete=delete, leaf=True,
        **options,
    )  # fmt: skip


def _is_busy(error: ServiceError) -> bool:
    return error.code == "OperationAborted"


def _is_transient(error: ServiceError) -> bool:
    """Return whether the error may be caused by a new bucket or principal that has not propagated."""
    return is_conflict(error) or (error.code == "MalformedPolicy" and "rincipal" in error.message)


def _target(inputs: Json) -> dict[str, str]:
    owner = inputs.get("expectedBucketOwner")
    return {"Bucket": inputs["bucket"], **({"ExpectedBucketOwner": owner} if owner else {})}


def _put_versioning(aws: Aws, inputs: Json) -> None:
    desired = inputs["versioningConfiguration"]
    if desired["status"] == "Disabled":  # the initial state of buckets, which cannot be set
        return
    mfa = {"MFA": inputs["mfa"]} if inputs.get("mfa") else {}
    configuration = to_api(_VERSIONING_FIELDS, desired)
    aws.call("s3", "put_bucket_versioning", VersioningConfiguration=configuration, **_target(inputs), **mfa)


def _get_versioning(aws: Aws, inputs: Json) -> Json | None:
    response = aws.find("s3", "get_bucket_versioning", NOT_FOUND, **_target(inputs))
    if response is None:
        return None
    return {"versioningConfiguration": from_api(_VERSIONING_FIELDS, {"Status": "Disabled", **response})}


def _suspend_versioning(aws: Aws, inputs: Json) -> None:
    if (inputs.get("versioningConfiguration") or {}).get("status") == "Disabled":
        return
    suspended = {"Status": "Suspended"}
    aws.find("s3", "put_bucket_versioning", NOT_FOUND, VersioningConfiguration=suspended, **_target(inputs))


def _check_versioning_transition(old: Json, new: Json) -> str | None:
    before = (old.get("versioningConfiguration") or {}).get("status")
    after = (new.get("versioningConfiguration") or {}).get("status")
    if after != "Disabled" or before in (None, "Disabled"):
        return None
    return (
        f"versioningConfiguration.status cannot change from {before} to Disabled: versioning can "
        "only be suspended; use Suspended"
    )


def _put_encryption(aws: Aws, inputs: Json) -> None:
    configuration = {"Rules": [_encryption_rule(rule) for rule in inputs["rules"]]}
    aws.call(
        "s3", "put_bucket_encryption", ServerSideEncryptionConfiguration=configuration, **_target(inputs)
    )


def _get_encryption(aws: Aws, inputs: Json) -> Json | None:
    not_found = (*NOT_FOUND, "ServerSideEncryptionConfigurationNotFoundError")
    response = aws.find("s3", "get_bucket_encryption", not_found, **_target(inputs))
    if response is None:
        return None
    rules = response["ServerSideEncryptionConfiguration"]["Rules"]
    return {"rules": [_encryption_rule_from_api(rule) for rule in rules]}


def _encryption_rule(rule: Json) -> Json:
    """Return a rule for the API, where the blocked types are one level deeper."""
    result = to_api(_ENCRYPTION_FIELDS, rule)
    blocked = result.pop("BlockedEncryptionTypes", None)
    return {**result, **({"BlockedEncryptionTypes": {"EncryptionType": blocked}} if blocked else {})}


def _encryption_rule_from_api(rule: Json) -> Json:
    blocked = rule.get("BlockedEncryptionTypes", {}).get("EncryptionType")
    return from_api(_ENCRYPTION_FIELDS, {**rule, "BlockedEncryptionTypes": blocked})


def _make_remover(operation: str, *not_found_codes: str) -> Put:
    def remove(aws: Aws, inputs: Json) -> None:
        aws.find("s3", operation, (*NOT_FOUND, *not_found_codes), **_target(inputs))

    return remove


def _put_public_access(aws: Aws, inputs: Json) -> None:
    configuration = to_api(_PUBLIC_ACCESS_FIELDS, inputs)
    aws.call("s3", "put_public_access_block", PublicAccessBlockConfiguration=configuration, **_target(inputs))


def _get_public_access(aws: Aws, inputs: Json) -> Json | None:
    not_found = (*NOT_FOUND, "NoSuchPublicAccessBlockConfiguration")
    response = aws.find("s3", "get_public_access_block", not_found, **_target(inputs))
    return (
        None
        if response is None
        else from_api(_PUBLIC_ACCESS_FIELDS, response["PublicAccessBlockConfiguration"])
    )


def _remove_public_access(aws: Aws, inputs: Json) -> None:
    if not inputs.get("skipDestroy"):
        _make_remover("delete_public_access_block", "NoSuchPublicAccessBlockConfiguration")(aws, inputs)


def _put_ownership(aws: Aws, inputs: Json) -> None:
    rule = to_api(_OWNERSHIP_FIELDS, inputs["rule"])
    aws.call("s3", "put_bucket_ownership_controls", OwnershipControls={"Rules": [rule]}, **_target(inputs))


def _get_ownership(aws: Aws, inputs: Json) -> Json | None:
    not_found = (*NOT_FOUND, "OwnershipControlsNotFoundError")
    response = aws.find("s3", "get_bucket_ownership_controls", not_found, **_target(inputs))
    return (
        None
        if response is None
        else {"rule": from_api(_OWNERSHIP_FIELDS, response["OwnershipControls"]["Rules"][0])}
    )


def _put_policy(aws: Aws, inputs: Json) -> None:
    aws.call("s3", "put_bucket_policy", Policy=inputs["policy"], **_target(inputs))


def _get_policy(aws: Aws, inputs: Json) -> Json | None:
    response = aws.find("s3", "get_bucket_policy", (*NOT_FOUND, "NoSuchBucketPolicy"), **_target(inputs))
    return None if response is None else {"policy": response["Policy"]}


def _put_lifecycle(aws: Aws, inputs: Json) -> None:
    # S3 rejects a rule without filter and prefix. The empty prefix matches every object.
    rules = [{**_lifecycle_filter(rule), **to_api(_LIFECYCLE_FIELDS, rule)} for rule in inputs["rules"]]
    request = omit_empty(TransitionDefaultMinimumObjectSize=inputs.get("transitionDefaultMinimumObjectSize"))
    request |= {"LifecycleConfiguration": {"Rules": rules}}
    aws.call("s3", "put_bucket_lifecycle_configuration", **_target(inputs), **request)


def _lifecycle_filter(rule: Json) -> Json:
    return {} if rule.get("filter") or rule.get("prefix") is not None else {"Filter": {"Prefix": ""}}


def _get_lifecycle(aws: Aws, inputs: Json) -> Json | None:
    not_found = (*NOT_FOUND, "NoSuchLifecycleConfiguration")
    response = aws.find("s3", "get_bucket_lifecycle_configuration", not_found, **_target(inputs))
    if response is None:
        return None
    size = response.get("TransitionDefaultMinimumObjectSize")
    rules = [from_api(_LIFECYCLE_FIELDS, rule) for rule in response["Rules"]]
    return {"rules": rules, **({"transitionDefaultMinimumObjectSize": size} if size else {})}


def _put_notification(aws: Aws, inputs: Json) -> None:
    configuration: Json = {"EventBridgeConfiguration": {}} if inputs.get("eventbridge") else {}
    aws.call("s3", "put_bucket_notification_configuration", NotificationConfiguration=configuration,
             **_target(inputs))  # fmt: skip


def _get_notification(aws: Aws, inputs: Json) -> Json | None:
    response = aws.find("s3", "get_bucket_notification_configuration", NOT_FOUND, **_target(inputs))
    return None if response is None else {"eventbridge": "EventBridgeConfiguration" in response}


def _remove_notification(aws: Aws, inputs: Json) -> None:
    aws.find(
        "s3",
        "put_bucket_notification_configuration",
        NOT_FOUND,
        NotificationConfiguration={},
        **_target(inputs),
    )


_VERSIONING_FIELDS = {
    "status": text(required=True, choices=("Enabled", "Suspended", "Disabled")),
    "mfaDelete": text(computed=True, choices=("Enabled", "Disabled"), api="MFADelete"),
}
_ENCRYPTION_FIELDS = {
    "applyServerSideEncryptionByDefault": block(
        {
            "sseAlgorithm": text(
                required=True, choices=("AES256", "aws:kms", "aws:kms:dsse"), api="SSEAlgorithm"
            ),
            "kmsMasterKeyId": text(api="KMSMasterKeyID"),
        }
    ),
    "blockedEncryptionTypes": strings(computed=True),
    "bucketKeyEnabled": flag(computed=True),
}
_PUBLIC_ACCESS_FIELDS = {
    "blockPublicAcls": flag(default=False),
    "blockPublicPolicy": flag(default=False),
    "ignorePublicAcls": flag(default=False),
    "restrictPublicBuckets": flag(default=False),
}
_OWNERSHIP_FIELDS = {
    "objectOwnership": text(
        required=True, choices=("BucketOwnerPreferred", "ObjectWriter", "BucketOwnerEnforced")
    )
}
_TAG_FIELDS = {"key": text(required=True), "value": text(required=True)}
_SIZES = {"objectSizeGreaterThan": number(), "objectSizeLessThan": number()}
_TRANSITION = {"date": text(), "days": number(), "storageClass": text(required=True)}
_LIFECYCLE_FIELDS = {
    "id": text(required=True, length=255, api="ID"),
    "status": text(required=True, choices=("Enabled", "Disabled")),
    "abortIncompleteMultipartUpload": block({"daysAfterInitiation": number()}),
    "expiration": block({"date": text(), "days": number(), "expiredObjectDeleteMarker": flag()}),
    "filter": block(
        {
            "and": block({**_SIZES, "prefix": text(), "tags": mapping()}),
            **_SIZES,
            "prefix": text(),
            "tag": block(_TAG_FIELDS),
        }
    ),
    "noncurrentVersionExpiration": block(
        {"newerNoncurrentVersions": number(), "noncurrentDays": number(required=True)}
    ),
    "noncurrentVersionTransitions": blocks(
        {
            "newerNoncurrentVersions": number(),
            "noncurrentDays": number(required=True),
            "storageClass": text(required=True),
        },
        ordered=False,
    ),
    "prefix": text(),
    "transitions": blocks(_TRANSITION, ordered=False),
}

VERSIONING = _setting(
    "aws:s3/bucketVersioning:BucketVersioning",
    {
        **_OWNED,
        "mfa": text(local=True),
        "versioningConfiguration": block(_VERSIONING_FIELDS, required=True),
    },
    _put_versioning,
    _get_versioning,
    _suspend_versioning,
    forbidden=_check_versioning_transition,
)
ENCRYPTION = _setting(
    "aws:s3/bucketServerSideEncryptionConfiguration:BucketServerSideEncryptionConfiguration",
    {
        **_OWNED,
        "rules": blocks(_ENCRYPTION_FIELDS, required=True),
    },
    _put_encryption,
    _get_encryption,
    _make_remover("delete_bucket_encryption", "ServerSideEncryptionConfigurationNotFoundError"),
)
PUBLIC_ACCESS = _setting(
    "aws:s3/bucketPublicAccessBlock:BucketPublicAccessBlock",
    {"bucket": _BUCKET, **_PUBLIC_ACCESS_FIELDS, "skipDestroy": flag(local=True)},
    _put_public_access,
    _get_public_access,
    _remove_public_access,
)
OWNERSHIP = _setting(
    "aws:s3/bucketOwnershipControls:BucketOwnershipControls",
    {"bucket": _BUCKET, "rule": block(_OWNERSHIP_FIELDS, required=True)},
    _put_ownership,
    _get_ownership,
    _make_remover("delete_bucket_ownership_controls", "OwnershipControlsNotFoundError"),
)
POLICY = _setting(
    "aws:s3/bucketPolicy:BucketPolicy",
    {"bucket": _BUCKET, "policy": document(policy_comparison.policy, required=True)},
    _put_policy,
    _get_policy,
    _make_remover("delete_bucket_policy", "NoSuchBucketPolicy"),
)
LIFECYCLE = _setting(
    "aws:s3/bucketLifecycleConfiguration:BucketLifecycleConfiguration",
    {
        **_OWNED,
        "rules": blocks(_LIFECYCLE_FIELDS, required=True),
        "transitionDefaultMinimumObjectSize": text(
            computed=True, choices=("all_storage_classes_128K", "varies_by_storage_class")
        ),
    },
    _put_lifecycle,
    _get_lifecycle,
    _make_remover("delete_bucket_lifecycle", "NoSuchLifecycleConfiguration"),
    unsupported={"timeouts": "use the resource option custom_timeouts"},
)
NOTIFICATION = _setting(
    "aws:s3/bucketNotification:BucketNotification",
    {"bucket": _BUCKET, "eventbridge": flag(default=False)},
    _put_notification,
    _get_notification,
    _remove_notification,
    unsupported=dict.fromkeys(
        ("lambdaFunctions", "queues", "topics"),
        "use eventbridge, with EventBridge rules that forward the events",
    ),
)

TYPES = (VERSIONING, ENCRYPTION, PUBLIC_ACCESS, OWNERSHIP, POLICY, LIFECYCLE, NOTIFICATION)
