"""Reads and writes S3 objects. A write either is stored, or raises one of botocore's errors."""

import contextlib
from collections.abc import Iterator, Mapping
from typing import IO, Any, Final

from botocore.exceptions import ClientError, HTTPClientError, IncompleteReadError

from kn_common.state_storage.s3_retries import ATTEMPTS, error_code, retry_conflicts

_ABSENT: Final = frozenset({"NoSuchKey", "404", "NotFound"})
_DEFAULT_CONTENT_TYPE: Final = "binary/octet-stream"


class S3Client:
    """An S3 client for all buckets that the credentials can access. Thread-safe."""

    def __init__(self, client: Any, write_options: Mapping[str, str] | None = None) -> None:
        """`write_options` are botocore's options for all writes."""
        self.client = client
        """botocore's client, for all other requests."""
        self._write_options = write_options or {}
        retry_conflicts(client)

    def get(
        self, bucket: str, key: str, version: str = "", span: tuple[int, int] | None = None
    ) -> bytes | None:
        """Return an object or a byte range of it, or None if it does not exist.

        If `version` is set, the object must have that version.
        """
        options = {"IfMatch": f'"{version}"'} if version else {}
        if span:
            options["Range"] = f"bytes={span[0]}-{span[1] - 1}"
        result = self.get_with_etag(bucket, key, **options)
        return result and result[0]

    def get_with_etag(self, bucket: str, key: str, **options: str) -> tuple[bytes, str] | None:
        """Return an object and its ETag, or None if it does not exist."""
        attempts_left = ATTEMPTS  # botocore does not retry a body that breaks off.
        while (response := self._get_object(bucket, key, options)) is not None:
            try:
                with contextlib.closing(response["Body"]) as body:
                    return bytes(body.read()), str(response.get("ETag", ""))
            except (HTTPClientError, IncompleteReadError):
                attempts_left -= 1
                if not attempts_left:
                    raise
        return None

    def open(self, bucket: str, key: str, **options: str) -> Any:
        """Return the stream of an object's content, or None if it does not exist."""
        response = self._get_object(bucket, key, options)
        return response and response["Body"]

    def _get_object(self, bucket: str, key: str, options: Mapping[str, str]) -> Any:
        try:
            return self.client.get_object(Bucket=bucket, Key=key, **options)
        except ClientError as error:
            if is_absent(error):
                return None
            raise

    def files(self, bucket: str, folder: str) -> Iterator[list[tuple[str, int, str | None]]]:
        """Yield key, size and ETag of the files under a prefix that ends in `/`."""
        for page in self.pages(bucket, folder):
            # S3 consoles mark a folder with an empty object.
            items = (item for item in page.get("Contents", ()) if not item["Key"].endswith("/"))
            yield [(item["Key"], item["Size"], item.get("ETag")) for item in items]

    def names(self, bucket: str, folder: str) -> set[str]:
        """Return the names of objects and folders directly under a prefix that ends in `/`."""
        names = set[str]()
        for page in self.pages(bucket, folder, Delimiter="/"):
            names.update(entry["Key"].removeprefix(folder) for entry in page.get("Contents", ()))
            names.update(entry["Prefix"][len(folder) : -1] for entry in page.get("CommonPrefixes", ()))
        return names - {""}  # A console's folder marker has an empty name.

    def pages(
        self, bucket: str, prefix: str, first: Mapping[str, Any] | None = None, **options: Any
    ) -> Iterator[dict[str, Any]]:
        """Request one page of a listing at a time. `first` has extra options for the first request."""
        page_options = first or {}
        while True:
            page = self.client.list_objects_v2(Bucket=bucket, Prefix=prefix, **{**options, **page_options})
            yield page
            if not page.get("IsTruncated"):
                return
            page_options = {"ContinuationToken": page["NextContinuationToken"]}

    def put(
        self,
        bucket: str,
        key: str,
        body: bytes | IO[bytes],
        content_type: str = _DEFAULT_CONTENT_TYPE,
        **options: str,
    ) -> str:
        """Store an object and return its ETag. It takes one request, so a failure leaves no parts behind."""
        stored = self.client.put_object(
            Bucket=bucket, Key=key, Body=body, ContentType=content_type, **options, **self._write_options
        )
        return str(stored.get("ETag", ""))

    def copy(self, source: tuple[str, str], target: tuple[str, str]) -> bool:
        """Copy an object on the server, between (bucket, key) pairs. Return False if it is missing."""
        copy_source = {"Bucket": source[0], "Key": source[1]}
        try:
            self.client.copy_object(
                Bucket=target[0], Key=target[1], CopySource=copy_source, **self._write_options
            )
        except ClientError as error:
            if is_absent(error):
                return False
            raise
        return True

    def delete(self, bucket: str, key: str) -> None:
        """Delete an object. Succeeds if the object does not exist."""
        self.client.delete_object(Bucket=bucket, Key=key)


def is_absent(error: ClientError) -> bool:
    """Return whether a request failed because its object does not exist."""
    return error_code(error) in _ABSENT
