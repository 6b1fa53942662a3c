"""`aws:s3/bucket:Bucket`. Its settings are separate resources (`s3_bucket_settings`).

terraform: internal/service/s3/bucket.go. The deprecated properties for these settings are rejected here, and
the outputs do not repeat them (versioning, grants, ...).
"""

from collections.abc import Iterator, Mapping
from typing import Any

from engine.aws.api_parameters import tags_from_list, tags_to_list
from engine.aws.client import Aws, ServiceError
from engine.aws.schema import OUTPUT, Autoname, Created, Json, ResourceType, flag, regional, tagged, text
from engine.provider import ProviderError

NOT_FOUND = ("NoSuchBucket", "NotFound", "404")
_NO_TAGS = ("NoSuchTagSet", "NoSuchTagSetError")
_NO_LOCK = ("ObjectLockConfigurationNotFoundError", "NotImplemented", "MethodNotAllowed")
_DEFAULT_REGION = "us-east-1"
_VISIBILITY_TIMEOUT_SECONDS = 20.0


def create(aws: Aws, inputs: Json) -> Created:
    """Create the bucket. An existing one is an error, regardless of its owner."""
    name = inputs["bucket"]
    if aws.region == _DEFAULT_REGION and find(aws, inputs):
        # In this region only, CreateBucket succeeds for a bucket that the caller already owns.
        raise ProviderError(
            f"the bucket {name} already exists in your account; import it, or choose another name"
        )
    location = {"CreateBucketConfiguration": {"LocationConstraint": aws.region}}
    lock = {"ObjectLockEnabledForBucket": True} if inputs.get("objectLockEnabled") else {}
    aws.call(
        "s3", "create_bucket", Bucket=name, **({} if aws.region == _DEFAULT_REGION else location), **lock
    )
    return Created(id=name)


def complete(aws: Aws, id_: str, inputs: Json) -> None:
    """Wait until the bucket is visible, then add its tags."""
    aws.wait(lambda: find(aws, {"bucket": id_}), _VISIBILITY_TIMEOUT_SECONDS)
    if inputs.get("tags"):
        aws.retry(lambda: _put_tags(aws, id_, inputs["tags"]), is_conflict)


def find(aws: Aws, inputs: Json) -> str | None:
    """Return the name if the bucket exists. Raises ServiceError if it belongs to another account."""
    response = aws.find("s3", "head_bucket", NOT_FOUND, Bucket=inputs["bucket"])
    return None if response is None else str(inputs["bucket"])


def read(aws: Aws, id_: str, recorded: Json) -> Json | None:
    """Return the bucket's own properties."""
    head = aws.find("s3", "head_bucket", NOT_FOUND, Bucket=id_)
    if head is None:
        return None
    tags = aws.find("s3", "get_bucket_tagging", (*_NO_TAGS, *NOT_FOUND), Bucket=id_) or {}
    return {
        "bucket": id_,
        "arn": f"arn:{aws.partition}:s3:::{id_}",
        "bucketDomainName": f"{id_}.s3.{aws.dns_suffix}",
        "bucketRegion": head.get("BucketRegion") or aws.region,
        "bucketRegionalDomainName": f"{id_}.s3.{aws.region}.{aws.dns_suffix}",
        "objectLockEnabled": _is_locked(aws, id_, recorded),
        "tags": tags_from_list(tags.get("TagSet", ())),
    }


def tag(aws: Aws, id_: str, recorded: Json, added: Mapping[str, str], removed: list[str]) -> None:
    """Write all tags, because S3 cannot update individual tags."""
    current = (read(aws, id_, recorded) or {}).get("tags", {})
    desired = {name: value for name, value in {**current, **added}.items() if name not in removed}
    if desired:
        aws.retry(lambda: _put_tags(aws, id_, desired), is_conflict)
    else:
        aws.call("s3", "delete_bucket_tagging", Bucket=id_)


def delete(aws: Aws, id_: str, recorded: Json) -> None:
    """Delete the bucket. `forceDestroy` first deletes every version of every object."""
    if recorded.get("forceDestroy"):
        delete_versions(aws, id_, locked=bool(recorded.get("objectLockEnabled")))
    try:
        aws.find("s3", "delete_bucket", NOT_FOUND, Bucket=id_)
    except ServiceError as error:
        if error.code != "BucketNotEmpty":
            raise
        raise ProviderError(
            f"the bucket {id_} is not empty, and forceDestroy is not set: empty it, or set forceDestroy to "
            "true, update the stack, and delete again"
        ) from error


def delete_versions(aws: Aws, bucket: str, key: str | None = None, *, locked: bool = False) -> int:
    """Delete all versions and delete markers of one key or of all, and return their number.

    `locked` includes versions under governance-mode retention, which needs an extra permission.
    """
    bypass = {"BypassGovernanceRetention": True} if locked else {}
    count = 0
    for batch in _batches(aws, bucket, key):
        objects = {"Objects": batch, "Quiet": True}
        response = aws.call("s3", "delete_objects", Bucket=bucket, Delete=objects, **bypass)
        if failures := response.get("Errors"):
            first = failures[0]
            raise ProviderError(
                f"cannot delete {len(failures)} objects in the bucket {bucket}; the first is "
                f"{first.get('Key')}: {first.get('Code')} {first.get('Message')}"
            )
        count += len(batch)
    return count


def is_conflict(error: ServiceError) -> bool:
    """Return whether another change to the bucket is in progress, or the bucket has not propagated."""
    return error.code in ("OperationAborted", "NoSuchBucket")


def _batches(aws: Aws, bucket: str, key: str | None) -> Iterator[list[dict[str, Any]]]:
    """Yield batches of at most 1000 versions.

    Lists again for each batch, because the previous one was deleted.
    """
    prefix = {"Prefix": key} if key is not None else {}
    while True:
        page = aws.find("s3", "list_object_versions", NOT_FOUND, Bucket=bucket, **prefix) or {}
        versions = [*page.get("Versions", ()), *page.get("DeleteMarkers", ())]
        batch = [
            {"Key": item["Key"], "VersionId": item["VersionId"]}
            for item in versions
            if key in (None, item["Key"])
        ]
        if not batch:
            return
        yield batch


def _put_tags(aws: Aws, bucket: str, tags: Mapping[str, str]) -> Json:
    return aws.call("s3", "put_bucket_tagging", Bucket=bucket, Tagging={"TagSet": tags_to_list(tags)})


def _is_locked(aws: Aws, bucket: str, recorded: Json) -> bool:
    """Return whether Object Lock is enabled. It cannot change, so a recorded value is reused."""
    if "objectLockEnabled" in recorded and "arn" in recorded:
        return bool(recorded["objectLockEnabled"])
    response = aws.find("s3", "get_object_lock_configuration", (*_NO_LOCK, *NOT_FOUND), Bucket=bucket) or {}
    return bool(response.get("ObjectLockConfiguration", {}).get("ObjectLockEnabled") == "Enabled")


_UNSUPPORTED_PROPERTIES = {
    "accelerationStatus": "remove it: it is not supported",
    "acl": "remove it: new buckets reject ACLs; grant access with aws:s3/bucketPolicy:BucketPolicy",
    "bucketNamespace": "remove it: buckets are in the global namespace",
    "bucketPrefix": "use bucket, or remove both to get a unique name",
    "corsRules": "remove it: it is not supported",
    "grants": "grant access with aws:s3/bucketPolicy:BucketPolicy",
    "lifecycleRules": "use aws:s3/bucketLifecycleConfiguration:BucketLifecycleConfiguration",
    "logging": "remove it: it is not supported",
    "objectLockConfiguration": "remove it: it is not supported",
    "policy": "use aws:s3/bucketPolicy:BucketPolicy",
    "replicationConfiguration": "remove it: it is not supported",
    "requestPayer": "remove it: it is not supported",
    "serverSideEncryptionConfiguration":
        "use aws:s3/bucketServerSideEncryptionConfiguration:BucketServerSideEncryptionConfiguration",
    "versioning": "use aws:s3/bucketVersioning:BucketVersioning",
    "website": "remove it: it is not supported",
}  # fmt: skip

BUCKET = ResourceType(
    type="aws:s3/bucket:Bucket",
    props=tagged(
        regional(
            {
                "bucket": text(computed=True, force_new=True),
                "forceDestroy": flag(default=False, local=True),
                "objectLockEnabled": flag(computed=True, force_new=True),
                "arn": OUTPUT,
                "bucketDomainName": OUTPUT,
                "bucketRegion": OUTPUT,
                "bucketRegionalDomainName": OUTPUT,
            }
        )
    ),
    unsupported=_UNSUPPORTED_PROPERTIES,
    autoname=Autoname(property="bucket", length=63, form=lambda name, _: name.lower()),
    create=create,
    complete=complete,
    read=read,
    tag=tag,
    delete=delete,
    find=find,
)

TYPES = (BUCKET,)
