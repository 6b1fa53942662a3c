"""Object storage for environments whose pods run on this machine."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import boto3

from components import naming
from tests.support import minio

KEY = {"aws_access_key_id": minio.USER, "aws_secret_access_key": minio.SECRET, "region_name": "us-west-2"}


class Buckets(NamedTuple):
    """The names of an environment's buckets."""

    source: str
    context: str
    state: str

    def stack_keys(self) -> dict[str, str]:
        return {
            "storageSourceBucket": self.source,
            "storageContextBucket": self.context,
            "storageStateBucket": self.state,
        }


DEFAULT_BUCKETS = Buckets(
    naming.source_bucket("dev"), naming.context_bucket("dev"), naming.state_bucket("dev")
)


class Storage(NamedTuple):
    """A running MinIO."""

    url: str
    client: Any

    def create_buckets(self, namespace: str) -> Buckets:
        """Create the buckets of one environment.

        Environments must not share buckets, because a control plane restores every function that it finds
        in them. Those functions would use up its quota.
        """
        buckets = Buckets(*(f"{namespace}-{use}" for use in Buckets._fields))
        for bucket in buckets:
            self.client.create_bucket(Bucket=bucket)
        return buckets


@contextlib.contextmanager
def running(folder: Path, host: str) -> Iterator[Storage]:
    """Start a MinIO at an address that pods can reach."""
    with (
        minio.running(folder, host=host) as url,
        contextlib.closing(boto3.client("s3", endpoint_url=url, **KEY)) as client,
    ):
        yield Storage(url, client)
