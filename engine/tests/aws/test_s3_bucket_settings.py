"""Settings of buckets."""

from typing import Any

import pytest

from engine import UpdateFailed
from engine.tests.aws.cloud import Cloud, Resource

pytestmark = pytest.mark.long


def test_preview_rejects_disabling_versioning(cloud: Cloud) -> None:
    def program(status: str) -> Any:
        def run() -> None:
            source = Resource("aws:s3/bucket:Bucket", "source", {})
            props = {"bucket": source.id, "versioningConfiguration": {"status": status}}
            Resource("aws:s3/bucketVersioning:BucketVersioning", "it", props)

        return run

    cloud.up(program("Enabled"))

    with pytest.raises(UpdateFailed, match=r"cannot change from Enabled to Disabled.*use Suspended"):
        cloud.preview(program("Disabled"))
