"""Helpers for state backends on an S3-compatible server."""

import functools
import itertools
from typing import Any
from urllib.parse import quote

from engine import open_backend
from kn_common.state_storage.s3 import S3Backend

_BUCKETS = itertools.count(1)


def url(address: str, bucket: str, prefix: str = "") -> str:
    """Return the address of a prefix in a bucket of the server."""
    return f"s3://{bucket}/{prefix}?endpoint={quote(address)}&s3ForcePathStyle=true&region=us-east-1"


def create_bucket_url(address: str, prefix: str = "") -> str:
    """Make a bucket of its own, and return the address of a prefix in it."""
    bucket = f"states-{next(_BUCKETS)}"
    _client(address).create_bucket(Bucket=bucket)
    return url(address, bucket, prefix)


@functools.cache
def _client(address: str) -> Any:
    """Return a client that serves all tests: making one takes longer than most requests."""
    return open_s3_backend(url(address, "any")).client


def open_s3_backend(backend_url: str) -> S3Backend:
    """Open an address that is one of S3."""
    backend = open_backend(backend_url)
    assert isinstance(backend, S3Backend)
    return backend


class Requests:
    """The requests that a backend makes from now on, as `GET key` and the like."""

    def __init__(self, backend: S3Backend) -> None:
        self.made: list[str] = []
        backend.client.meta.events.register("before-send.s3", self._record)

    def _record(self, request: object, **_: object) -> None:
        url, headers = str(getattr(request, "url", "")), getattr(request, "headers", {})
        method = str(getattr(request, "method", ""))
        if "list-type" in url:
            method = "LIST"
        elif any(name.lower() == "x-amz-copy-source" for name in headers):
            method = "COPY"
        self.made.append(method)

    def count(self) -> dict[str, int]:
        """Return how many of each kind were made."""
        return {kind: self.made.count(kind) for kind in sorted(set(self.made))}
