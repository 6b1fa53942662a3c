"""Buckets are never deleted or adopted by accident."""

import pytest

from engine import UpdateFailed
from engine.tests.aws.cloud import Cloud, bucket

pytestmark = pytest.mark.long


def test_deleting_nonempty_bucket_fails_with_hint(cloud: Cloud) -> None:
    cloud.up(bucket(bucket="full"))
    cloud.call("s3", "put_object", Bucket="full", Key="a", Body=b"1")

    with pytest.raises(UpdateFailed, match=r"the bucket full is not empty.*set forceDestroy to true"):
        cloud.destroy()

    assert cloud.call("s3", "get_object", Bucket="full", Key="a")["Body"].read() == b"1"


def test_force_destroy_deletes_all_versions(cloud: Cloud) -> None:
    cloud.up(bucket(bucket="full", forceDestroy=True))
    cloud.call("s3", "put_bucket_versioning", Bucket="full", VersioningConfiguration={"Status": "Enabled"})
    for key in ("a", "a", "a2", "b"):
        cloud.call("s3", "put_object", Bucket="full", Key=key, Body=b"1")
    cloud.call("s3", "delete_object", Bucket="full", Key="b")

    cloud.destroy()

    assert cloud.call("s3", "list_buckets")["Buckets"] == []


def test_existing_bucket_is_not_adopted(cloud: Cloud) -> None:
    cloud.call(
        "s3", "create_bucket", Bucket="mine", CreateBucketConfiguration={"LocationConstraint": "eu-west-1"}
    )

    for region in ("eu-west-1", "us-east-1"):
        with pytest.raises(UpdateFailed, match=r"BucketAlreadyOwnedByYou|already exists"):
            cloud.up(bucket(bucket="mine"), aws_region=region)

    cloud.destroy()
    assert [item["Name"] for item in cloud.call("s3", "list_buckets")["Buckets"]] == ["mine"]
