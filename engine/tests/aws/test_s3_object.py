"""Objects in buckets, and their versions."""

import pulumi
import pytest

from engine.tests.aws.cloud import Cloud, Resource

pytestmark = pytest.mark.long


def test_delete_removes_versions_of_exact_key_only(cloud: Cloud) -> None:
    def program() -> None:
        source = Resource("aws:s3/bucket:Bucket", "source", {"bucket": "source", "forceDestroy": True})
        versioning = Resource(
            "aws:s3/bucketVersioning:BucketVersioning",
            "versioning",
            {"bucket": source.id, "versioningConfiguration": {"status": "Enabled"}},
        )
        if wanted:
            Resource(
                "aws:s3/bucketObjectv2:BucketObjectv2",
                "it",
                {"bucket": source.id, "key": "a", "content": "1"},
                pulumi.ResourceOptions(depends_on=[versioning]),
            )

    wanted = True
    cloud.up(program)
    cloud.call("s3", "put_object", Bucket="source", Key="a", Body=b"2")
    cloud.call("s3", "put_object", Bucket="source", Key="a2", Body=b"3")
    wanted = False

    cloud.up(program)

    versions = cloud.call("s3", "list_object_versions", Bucket="source")
    assert [item["Key"] for item in versions["Versions"]] == ["a2"]
    assert "DeleteMarkers" not in versions
