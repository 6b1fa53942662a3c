"""`aws:s3/bucketObjectv2:BucketObjectv2`: an object from a string, base64 or a file asset.

Terraform: internal/service/s3/object.go. The content is not read back. If the ETag differs from the recorded
one, the object was changed externally, and its recorded content is dropped.
"""

import base64
from collections.abc import Mapping
from pathlib import Path

from engine.aws.api_parameters import omit_empty, tags_from_list, tags_to_list
from engine.aws.client import Aws
from engine.aws.s3_bucket import NOT_FOUND, delete_versions, is_conflict
from engine.aws.schema import (
    OUTPUT,
    Autoname,
    Change,
    Created,
    Json,
    Kind,
    Prop,
    ResourceType,
    flag,
    mapping,
    regional,
    tagged,
    text,
)
from engine.provider import ProviderError
from engine.values.model import Asset

_CONTENT = ("content", "contentBase64", "source")
_OBJECT_NOT_FOUND = (*NOT_FOUND, "NoSuchKey")
_HEADERS = {
    "cacheControl": "CacheControl",
    "contentDisposition": "ContentDisposition",
    "contentEncoding": "ContentEncoding",
    "contentLanguage": "ContentLanguage",
    "contentType": "ContentType",
    "metadata": "Metadata",
    "kmsKeyId": "SSEKMSKeyId",
    "serverSideEncryption": "ServerSideEncryption",
    "storageClass": "StorageClass",
    "bucketKeyEnabled": "BucketKeyEnabled",
    "websiteRedirect": "WebsiteRedirectLocation",
}


def create(aws: Aws, inputs: Json) -> Created:
    """Put the object, with its tags."""
    aws.retry(lambda: _put(aws, inputs), is_conflict)
    return Created(id=f"{inputs['bucket']}/{inputs['key']}")


def update(aws: Aws, id_: str, change: Change) -> None:
    """Put the object again, because its metadata cannot be changed separately."""
    aws.call("s3", "put_object", **_request(change.new))


def tag(aws: Aws, id_: str, recorded: Json, added: Mapping[str, str], removed: list[str]) -> None:
    """Write all tags, because S3 cannot update individual tags."""
    desired = {
        key: value for key, value in {**_get_tags(aws, recorded), **added}.items() if key not in removed
    }
    aws.call("s3", "put_object_tagging", Bucket=recorded["bucket"], Key=recorded["key"],
             Tagging={"TagSet": tags_to_list(desired)})  # fmt: skip


def read(aws: Aws, id_: str, recorded: Json) -> Json | None:
    """Return the object's metadata, and its recorded content if it is unchanged."""
    bucket, key = _parse_id(id_, recorded)
    head = aws.find("s3", "head_object", _OBJECT_NOT_FOUND, Bucket=bucket, Key=key)
    if head is None:
        return None
    metadata = {name: head[api] for name, api in _HEADERS.items() if head.get(api) not in (None, "", {})}
    etag = head["ETag"].strip('"')
    is_unchanged = recorded.get("etag") in (None, etag)
    return {
        **metadata,
        **{name: recorded[name] for name in _CONTENT if is_unchanged and name in recorded},
        "storageClass": head.get("StorageClass", "STANDARD"),
        "bucket": bucket,
        "key": key,
        "etag": etag,
        "versionId": head.get("VersionId", ""),
        "arn": f"arn:{aws.partition}:s3:::{bucket}/{key}",
        "tags": _get_tags(aws, {"bucket": bucket, "key": key}),
    }


def delete(aws: Aws, id_: str, recorded: Json) -> None:
    """Delete the object, with all versions in a versioned bucket."""
    bucket, key = _parse_id(id_, recorded)
    versioned = recorded.get("versionId") not in (None, "", "null")
    if not (versioned and delete_versions(aws, bucket, key, locked=bool(recorded.get("forceDestroy")))):
        aws.find("s3", "delete_object", NOT_FOUND, Bucket=bucket, Key=key)


def _put(aws: Aws, inputs: Json) -> Json:
    return aws.call("s3", "put_object", **_request(inputs))


def _request(inputs: Json) -> Json:
    from urllib.parse import urlencode

    headers = {api: inputs.get(name) for name, api in _HEADERS.items()}
    tags = urlencode(inputs.get("tags") or {})
    body = _body(inputs)
    return {
        "Bucket": inputs["bucket"],
        "Key": inputs["key"],
        "Body": body,
        **omit_empty(**headers, Tagging=tags),
    }


def _body(inputs: Json) -> bytes:
    if "contentBase64" in inputs:
        return base64.b64decode(inputs["contentBase64"])
    source = inputs.get("source")
    if not isinstance(source, Asset):
        return str(inputs.get("content", "")).encode()
    if source.uri is not None:
        raise ProviderError(
            f"the asset at {source.uri} is remote, which is not supported; use a file or string asset"
        )
    return Path(source.path).read_bytes() if source.path else (source.text or "").encode()


def _get_tags(aws: Aws, recorded: Json) -> dict[str, str]:
    not_found = (*_OBJECT_NOT_FOUND, "NoSuchTagSet")
    response = (
        aws.find("s3", "get_object_tagging", not_found, Bucket=recorded["bucket"], Key=recorded["key"]) or {}
    )
    return tags_from_list(response.get("TagSet", ()))


def _parse_id(id_: str, recorded: Json) -> tuple[str, str]:
    """Return the bucket and the key.

    An ID is `bucket/key` or an `s3://` URL. In old states, it is only the key.
    """
    if "bucket" in recorded and "key" in recorded:
        return recorded["bucket"], recorded["key"]
    bucket, slash, key = id_.removeprefix("s3://").partition("/")
    if not slash:
        raise ProviderError(f"{id_!r} is not a valid object ID: expected bucket/key or s3://bucket/key")
    return bucket, key


OBJECT = ResourceType(
    type="aws:s3/bucketObjectv2:BucketObjectv2",
    props=tagged(
        regional(
            {
                "bucket": text(required=True, force_new=True),
                "key": text(force_new=True),
                "content": text(),
                "contentBase64": text(),
                "source": Prop(kind=Kind.ASSET),
                "sourceHash": text(local=True),
                "cacheControl": text(),
                "contentDisposition": text(),
                "contentEncoding": text(),
                "contentLanguage": text(),
                "contentType": text(computed=True),
                "metadata": mapping(),
                "kmsKeyId": text(computed=True),
                "serverSideEncryption": text(
                    computed=True, choices=("AES256", "aws:kms", "aws:kms:dsse", "aws:fsx")
                ),
                "storageClass": text(computed=True),
                "bucketKeyEnabled": flag(computed=True),
                "websiteRedirect": text(),
                "forceDestroy": flag(default=False, local=True),
                "etag": OUTPUT,
                "versionId": OUTPUT,
                "arn": OUTPUT,
            }
        )
    ),
    unsupported={
        "acl": "remove it: new buckets reject ACLs",
        "checksumAlgorithm": "remove it: botocore sends a CRC32",
        "etag": "remove it: content changes are detected without it",
        "objectLockLegalHoldStatus": "remove it",
        "objectLockMode": "remove it",
        "objectLockRetainUntilDate": "remove it",
        "overrideProvider": "use another provider resource",
    },
    exclusive=(_CONTENT,),
    autoname=Autoname(property="key", length=1024, digits=0),
    create=create,
    update=update,
    read=read,
    tag=tag,
    delete=delete,
)

TYPES = (OBJECT,)
