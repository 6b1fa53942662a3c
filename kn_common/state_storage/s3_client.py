"""Reads and writes S3 objects with obstore, which uses much less CPU than botocore's client.

botocore provides the endpoint and the credentials, and is the fallback when obstore fails. It is still
needed, because obstore has these limits:
- A listing fails entirely for one key such as `a//b`, and reports folder markers as files.
- Self-signed CA certificates, as `openssl req -x509` creates them, are rejected.
- Redirects to a bucket in another region are not followed.
- A large object is held in memory, or uploaded in parts that a failure may leave behind.
"""

import contextlib
import functools
import os
from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final, TypeVar

from botocore.exceptions import ClientError, HTTPClientError, IncompleteReadError
from botocore.session import Session
from obstore.auth.boto3 import Boto3CredentialProvider
from obstore.exceptions import AlreadyExistsError, BaseError, InvalidPathError, PreconditionError
from obstore.store import S3Store

from kn_common.state_storage.pages import PAGE_SIZE
from kn_common.state_storage.s3_retries import ATTEMPTS, error_code
from kn_common.system import REAL, System

if TYPE_CHECKING:
    from obstore import GetOptions, PutMode  # These exist only for type checkers.

FALLBACK_SECONDS: Final = 60.0
"""How long a bucket uses botocore after obstore fails, because most requests would fail again."""
MAX_OBSTORE_BYTES: Final = 8 * 1024 * 1024
"""Maximum size that obstore writes, because its timeout covers the whole request."""
_ABSENT: Final = frozenset({"NoSuchKey", "404", "NotFound"})
_NO_KEY: Final = "<Code>NoSuchKey</Code>"
"""Marks a missing object in obstore's error text."""
_CONDITION_FAILED: Final = _ABSENT | {"PreconditionFailed", "ConditionalRequestConflict", "412", "409"}
"""S3's error codes for a failed write condition."""
_DEFAULT_CONTENT_TYPE: Final = "binary/octet-stream"
_MAX_STORES: Final = 64
"""Number of buckets whose connections are cached. Opening one takes 20 ms."""
_CREDENTIALS_TTL: Final = timedelta(minutes=6)
"""Credential lifetime reported to obstore.

obstore requests new credentials 5 minutes before they expire, so this makes it request them every minute.
botocore renews credentials 10 minutes before they expire.
"""

_Result = TypeVar("_Result")


class S3Client:
    """An S3 client for all buckets that the credentials can access. Thread-safe."""

    def __init__(
        self,
        client: Any,
        session: Session,
        *,
        connect: float,
        read: float,
        plain: bool = True,
        write_options: Mapping[str, str] | None = None,
        system: System = REAL,
    ) -> None:
        """`write_options` are botocore's options for writes. Without `plain`, obstore is not used."""
        self.client = client
        """botocore's client, for all other requests."""
        client.meta.events.register("before-parameter-build.s3.GetObject", _use_regional_endpoint)
        self._system = system
        self._session = session
        self._connect = timedelta(seconds=connect)
        self._read = timedelta(seconds=read)
        self._plain = plain
        self._write_options = write_options or {}
        self._store = functools.lru_cache(_MAX_STORES)(self._open_store)
        self._fallback_until: dict[str, float] = {}
        """For each bucket, the time until which requests use botocore."""

    def get(
        self, bucket: str, key: str, version: str = "", span: tuple[int, int] | None = None
    ) -> bytes | None:
        """Return an object or a byte range of it, or None if it does not exist.

        If `version` is set, the object must have that version.
        """
        result = self.get_with_etag(bucket, key, version, span)
        return result and result[0]

    def get_with_etag(
        self, bucket: str, key: str, version: str = "", span: tuple[int, int] | None = None
    ) -> tuple[bytes, str] | None:
        """Like `get`, but also return the object's ETag."""
        get_options: GetOptions = {}
        options: dict[str, str] = {}
        if version:
            get_options["if_match"] = options["IfMatch"] = f'"{version}"'
        if span:
            get_options["range"], options["Range"] = span, f"bytes={span[0]}-{span[1] - 1}"

        def request(store: S3Store) -> tuple[bytes, str] | None:
            try:
                result = store.get(key, options=get_options)
                return result.bytes().to_bytes(), result.meta["e_tag"] or ""
            except FileNotFoundError as error:
                if _NO_KEY in str(error):
                    return None
                raise  # The bucket may be missing. botocore reports that.

        return self._send(bucket, key, request, lambda: self._read_with_botocore(bucket, key, options))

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
        entries = self._send(
            bucket,
            folder,
            lambda store: next(iter(store.list(folder, chunk_size=PAGE_SIZE)), ()),
            lambda: None,
        )
        # obstore lists a folder's marker as an empty file.
        if entries is not None and len(entries) < PAGE_SIZE and all(entry["size"] for entry in entries):
            yield [(entry["path"], entry["size"], entry["e_tag"]) for entry in entries]
            return
        for page in self.pages(bucket, folder):
            # S3 consoles mark a folder with an empty object.
            items = (item for item in page.get("Contents", ()) if not item["Key"].endswith("/"))
            yield [(item["Key"], item["Size"], item.get("ETag")) for item in items]

    def names(self, bucket: str, folder: str) -> set[str]:
        """Return the names of objects and folders directly under a prefix that ends in `/`."""

        def request(store: S3Store) -> set[str]:
            listing = store.list_with_delimiter(folder)
            paths = (*(entry["path"] for entry in listing["objects"]), *listing["common_prefixes"])
            # The marker of the folder itself is listed without its slash.
            return {path.removeprefix(folder) for path in paths if path.startswith(folder)}

        def fallback() -> set[str]:
            names = set[str]()
            for page in self.pages(bucket, folder, Delimiter="/"):
                names.update(entry["Key"].removeprefix(folder) for entry in page.get("Contents", ()))
                names.update(entry["Prefix"][len(folder) : -1] for entry in page.get("CommonPrefixes", ()))
            return names - {""}  # A console's folder marker has an empty name.

        return self._send(bucket, folder, request, fallback)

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
        self, bucket: str, key: str, body: bytes | IO[bytes], content_type: str = _DEFAULT_CONTENT_TYPE
    ) -> str:
        """Store an object and return its ETag."""
        return self._put(bucket, key, body, "overwrite", ContentType=content_type) or ""

    def create(self, bucket: str, key: str, body: bytes) -> bool:
        """Store a new object. Return False if the key already exists."""
        return self.replace(bucket, key, body, None) is not None

    def replace(self, bucket: str, key: str, body: bytes, tag: str | None) -> str | None:
        """Replace the object with this ETag, or create it if `tag` is None. Return the new ETag.

        Returns None if the condition fails. Storage without conditional writes returns NotImplemented, or
        stores the object anyway.
        """
        if tag is None:
            return self._put(bucket, key, body, "create", IfNoneMatch="*")
        return self._put(bucket, key, body, {"e_tag": tag}, IfMatch=tag)

    def _put(
        self, bucket: str, key: str, body: bytes | IO[bytes], mode: "PutMode", **options: str
    ) -> str | None:
        """Store an object in a single request, so that a failure leaves no parts behind.

        `options` express the same condition as `mode`, for botocore.
        """
        content_type = options.setdefault("ContentType", _DEFAULT_CONTENT_TYPE)

        def request(store: S3Store) -> str | None:
            attributes = {"Content-Type": content_type}
            try:
                stored = store.put(key, body, attributes=attributes, mode=mode, use_multipart=False)
            except (AlreadyExistsError, PreconditionError):
                return None
            return stored["e_tag"] or ""

        def fallback() -> str | None:
            try:
                stored = self.client.put_object(
                    Bucket=bucket, Key=key, Body=body, **options, **self._write_options
                )
            except ClientError as error:
                if mode != "overwrite" and error_code(error) in _CONDITION_FAILED:
                    return None
                raise
            return str(stored.get("ETag", ""))

        if isinstance(body, bytes) and len(body) <= MAX_OBSTORE_BYTES:
            return self._send(bucket, key, request, fallback)
        return fallback()

    def copy(self, source: tuple[str, str], target: tuple[str, str]) -> bool:
        """Copy an object on the server, between (bucket, key) pairs. Return False if it is missing."""
        (bucket, key), (target_bucket, target_key) = source, target

        def request(store: S3Store) -> bool:
            store.copy(key, target_key)
            return True

        def fallback() -> bool:
            copy_source = {"Bucket": bucket, "Key": key}
            options = {
                "Bucket": target_bucket,
                "Key": target_key,
                "CopySource": copy_source,
                **self._write_options,
            }
            try:
                self.client.copy_object(**options)
            except ClientError as error:
                if is_absent(error):
                    return False
                raise
            return True

        return self._send(bucket, key, request, fallback) if bucket == target_bucket else fallback()

    def delete(self, bucket: str, key: str) -> None:
        """Delete an object. Succeeds if the object does not exist."""

        def fallback() -> None:
            self.client.delete_object(Bucket=bucket, Key=key)

        self._send(bucket, key, lambda store: store.delete(key), fallback)

    def _read_with_botocore(
        self, bucket: str, key: str, options: Mapping[str, str]
    ) -> tuple[bytes, str] | None:
        """Read an object with botocore. Retry here, because botocore does not retry body reads."""
        attempts_left = ATTEMPTS
        while (response := self._get_object(bucket, key, options)) is not None:
            try:
                with contextlib.closing(response["Body"]) as body:
                    return bytes(body.read()), str(response.get("ETag", ""))
            except (HTTPClientError, IncompleteReadError):
                attempts_left -= 1
                if not attempts_left:
                    raise
        return None

    def _send(
        self,
        bucket: str,
        key: str,
        request: Callable[[S3Store], _Result],
        fallback: Callable[[], _Result],
    ) -> _Result:
        """Send a request with obstore, falling back to botocore."""
        is_in_fallback = self._system.monotonic() < self._fallback_until.get(bucket, 0.0)
        # obstore treats `/a` as `a`.
        if self._plain and not (is_in_fallback or key.startswith("/") or os.getpid() != _obstore_pid()):
            try:
                return request(self._store(bucket))
            except (FileNotFoundError, InvalidPathError, PreconditionError, ValueError):
                pass  # The error concerns only this object.
            except (BaseError, OSError):
                self._fallback_until[bucket] = self._system.monotonic() + FALLBACK_SECONDS
        return fallback()

    def _open_store(self, bucket: str) -> S3Store:
        """Return the store for a bucket, with the client's endpoint, region and addressing style."""
        url = self.client.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "key"})
        ca_bundle = self._session.get_config_variable("ca_bundle")
        return S3Store(
            bucket,
            aws_endpoint_url_s3=url.partition("?")[0].removesuffix("/key"),
            virtual_hosted_style_request=True,  # The URL already addresses the bucket, in either style.
            region=self.client.meta.region_name,
            # Not every storage supports bulk deletes, or supports them without Content-MD5.
            disable_bulk_delete=True,
            credential_provider=Boto3CredentialProvider(self._session, ttl=_CREDENTIALS_TTL),
            client_options={
                "allow_http": True,
                "connect_timeout": self._connect,
                "timeout": self._read,
                **({"root_certificate": Path(ca_bundle).read_bytes()} if ca_bundle else {}),
            },
            retry_config={"max_retries": 0},
        )


def _use_regional_endpoint(context: dict[str, Any], **_: Any) -> None:
    """Presign for the endpoint of ordinary requests. The global one fails for new buckets and regions.

    The addressing style `virtual` does that too, but breaks endpoints that come from AWS_ENDPOINT_URL.
    """
    context["use_global_endpoint"] = False


@functools.cache
def _obstore_pid() -> int:
    """Return the PID that owns obstore's threads. A forked process would wait for them forever."""
    return os.getpid()


def is_unsupported(error: ClientError) -> bool:
    """Return whether the storage does not implement a request's feature."""
    return error_code(error) in ("NotImplemented", "501")


def is_absent(error: ClientError) -> bool:
    """Return whether a request failed because its object does not exist."""
    return error_code(error) in _ABSENT
