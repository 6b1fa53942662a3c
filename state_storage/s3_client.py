"""Reads and writes S3 objects with obstore, which needs much less CPU time than botocore's client.

botocore's client provides the address and the credentials, and repeats requests that fail with obstore. It is
still needed, as obstore has these limits:
- A list fails as a whole for one key such as `a//b`, and contains a console's folder markers as files.
- A certificate that is its own authority is refused. `openssl req -x509` creates such certificates.
- Redirects to a bucket in another region are not followed.
- A big object is held in memory, or uploaded in parts that a failure may leave behind.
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

from state_storage.pages import PAGE
from state_storage.s3_retries import ATTEMPTS, error_code
from state_storage.system import REAL, System

if TYPE_CHECKING:
    from obstore import GetOptions, PutMode  # exist only for type checkers

AVOIDED_SECONDS: Final = 60.0
"""How long a bucket's requests are left to the client after a failure: most would fail again here."""
SMALL_BYTES: Final = 8 * 1024 * 1024
"""Maximum size of what obstore writes: it has a time limit for the whole request."""
_ABSENT: Final = frozenset({"NoSuchKey", "404", "NotFound"})
_NO_KEY: Final = "<Code>NoSuchKey</Code>"
"""What S3 answers for an object that does not exist, in the text of obstore's error."""
_REFUSED: Final = _ABSENT | {"PreconditionFailed", "ConditionalRequestConflict", "412", "409"}
"""What S3 answers if the condition of a write does not hold."""
_ANY: Final = "binary/octet-stream"
_STORES: Final = 64
"""Buckets whose connections are kept. Opening one takes 20 ms."""
_CREDENTIALS_TTL: Final = timedelta(minutes=6)
"""obstore asks for credentials 5 minutes before they expire: with this lifetime, every minute. botocore
renews them 10 minutes before."""

_Result = TypeVar("_Result")


class S3Client:
    """The objects of all buckets that the credentials allow. Thread-safe."""

    def __init__(
        self,
        client: Any,
        session: Session,
        *,
        connect: float,
        read: float,
        plain: bool = True,
        written: Mapping[str, str] | None = None,
        system: System = REAL,
    ) -> None:
        """`written` are the client's options for what is written. Without `plain` it sends every request."""
        self.client = client
        """botocore's client, for all other requests."""
        self._system = system
        self._session = session
        self._connect = timedelta(seconds=connect)
        self._read = timedelta(seconds=read)
        self._plain = plain
        self._written = written or {}
        self._store = functools.lru_cache(_STORES)(self._opened)
        self._avoided: dict[str, float] = {}
        """Buckets whose requests are left to the client, and until when."""

    def get(
        self, bucket: str, key: str, version: str = "", span: tuple[int, int] | None = None
    ) -> bytes | None:
        """Return an object or a span of it, None if it does not exist; with `version`, only that version."""
        found = self.tagged(bucket, key, version, span)
        return found and found[0]

    def tagged(
        self, bucket: str, key: str, version: str = "", span: tuple[int, int] | None = None
    ) -> tuple[bytes, str] | None:
        """Return what `get` does, with the object's ETag."""
        wanted: GetOptions = {}
        options: dict[str, str] = {}
        if version:
            wanted["if_match"] = options["IfMatch"] = f'"{version}"'
        if span:
            wanted["range"], options["Range"] = span, f"bytes={span[0]}-{span[1] - 1}"

        def request(store: S3Store) -> tuple[bytes, str] | None:
            try:
                found = store.get(key, options=wanted)
                return found.bytes().to_bytes(), found.meta["e_tag"] or ""
            except FileNotFoundError as error:
                if _NO_KEY in str(error):
                    return None
                raise  # the bucket may be missing: the client says so

        return self._sent(bucket, key, request, lambda: self._whole(bucket, key, options))

    def open_runs(self, bucket: str, key: str, **options: str) -> Any:
        """Return the stream of an object's content, or None if it does not exist."""
        found = self._answer(bucket, key, options)
        return found and found["Body"]

    def _answer(self, bucket: str, key: str, options: Mapping[str, str]) -> Any:
        try:
            return self.client.get_object(Bucket=bucket, Key=key, **options)
        except ClientError as error:
            if is_absent(error):
                return None
            raise

    def files(self, bucket: str, folder: str) -> Iterator[list[tuple[str, int, str | None]]]:
        """Yield key, size and ETag of the files under a prefix that ends in `/`."""
        found = self._sent(
            bucket, folder, lambda store: next(iter(store.list(folder, chunk_size=PAGE)), ()), lambda: None
        )
        # obstore lists a folder's marker as an empty file.
        if found is not None and len(found) < PAGE and all(each["size"] for each in found):
            yield [(each["path"], each["size"], each["e_tag"]) for each in found]
            return
        for page in self.pages(bucket, folder):
            # A console marks a folder by an empty object.
            listed = (item for item in page.get("Contents", ()) if not item["Key"].endswith("/"))
            yield [(item["Key"], item["Size"], item.get("ETag")) for item in listed]

    def names(self, bucket: str, folder: str) -> set[str]:
        """Return the names of objects and folders directly under a prefix that ends in `/`."""

        def request(store: S3Store) -> set[str]:
            listed = store.list_with_delimiter(folder)
            paths = (*(each["path"] for each in listed["objects"]), *listed["common_prefixes"])
            # The marker of the folder itself is listed without its slash.
            return {path.removeprefix(folder) for path in paths if path.startswith(folder)}

        def otherwise() -> set[str]:
            names = set[str]()
            for page in self.pages(bucket, folder, Delimiter="/"):
                names.update(entry["Key"].removeprefix(folder) for entry in page.get("Contents", ()))
                names.update(entry["Prefix"][len(folder) : -1] for entry in page.get("CommonPrefixes", ()))
            return names - {""}  # a console's "folder" is an object whose name is empty

        return self._sent(bucket, folder, request, otherwise)

    def pages(
        self, bucket: str, prefix: str, first: Mapping[str, Any] | None = None, **options: Any
    ) -> Iterator[dict[str, Any]]:
        """Request one page of a listing at a time. `first` are further options of the first request."""
        more = first or {}
        while True:
            page = self.client.list_objects_v2(Bucket=bucket, Prefix=prefix, **{**options, **more})
            yield page
            if not page.get("IsTruncated"):
                return
            more = {"ContinuationToken": page["NextContinuationToken"]}

    def put(self, bucket: str, key: str, body: bytes | IO[bytes], content_type: str = _ANY) -> str:
        """Store an object and return its ETag."""
        return self._put(bucket, key, body, "overwrite", ContentType=content_type) or ""

    def create(self, bucket: str, key: str, body: bytes) -> bool:
        """Store a new object; False: there is one with this key."""
        return self.replace(bucket, key, body, None) is not None

    def replace(self, bucket: str, key: str, body: bytes, tag: str | None) -> str | None:
        """Store an object in the place of the one with this ETag, or of none (None), and return its ETag.

        None: there is another one. Storage that does not know such conditions answers NotImplemented, or
        stores the object in any case.
        """
        if tag is None:
            return self._put(bucket, key, body, "create", IfNoneMatch="*")
        return self._put(bucket, key, body, {"e_tag": tag}, IfMatch=tag)

    def _put(
        self, bucket: str, key: str, body: bytes | IO[bytes], mode: "PutMode", **options: str
    ) -> str | None:
        """Store an object by a single request, of which a failure leaves no parts behind.

        `options` are those of the client, and say the same as `mode`.
        """
        content_type = options.setdefault("ContentType", _ANY)

        def request(store: S3Store) -> str | None:
            attributes = {"Content-Type": content_type}
            try:
                stored = store.put(key, body, attributes=attributes, mode=mode, use_multipart=False)
            except (AlreadyExistsError, PreconditionError):
                return None
            return stored["e_tag"] or ""

        def otherwise() -> str | None:
            try:
                stored = self.client.put_object(Bucket=bucket, Key=key, Body=body, **options, **self._written)
            except ClientError as error:
                if mode != "overwrite" and error_code(error) in _REFUSED:
                    return None
                raise
            return str(stored.get("ETag", ""))

        if isinstance(body, bytes) and len(body) <= SMALL_BYTES:
            return self._sent(bucket, key, request, otherwise)
        return otherwise()

    def copy(self, source: tuple[str, str], target: tuple[str, str]) -> bool:
        """Copy an object on the server, from bucket and key to bucket and key; False: there is none."""
        (bucket, key), (into, copied) = source, target

        def request(store: S3Store) -> bool:
            store.copy(key, copied)
            return True

        def otherwise() -> bool:
            place = {"Bucket": bucket, "Key": key}
            options = {"Bucket": into, "Key": copied, "CopySource": place, **self._written}
            try:
                self.client.copy_object(**options)
            except ClientError as error:
                if is_absent(error):
                    return False
                raise
            return True

        return self._sent(bucket, key, request, otherwise) if bucket == into else otherwise()

    def delete(self, bucket: str, key: str) -> None:
        """Delete an object; a missing one is a success."""

        def otherwise() -> None:
            self.client.delete_object(Bucket=bucket, Key=key)

        self._sent(bucket, key, lambda store: store.delete(key), otherwise)

    def _whole(self, bucket: str, key: str, options: Mapping[str, str]) -> tuple[bytes, str] | None:
        """Read an object by the client, which repeats requests only until a response begins."""
        left = ATTEMPTS
        while (found := self._answer(bucket, key, options)) is not None:
            try:
                with contextlib.closing(found["Body"]) as body:
                    return bytes(body.read()), str(found.get("ETag", ""))
            except (HTTPClientError, IncompleteReadError):
                left -= 1
                if not left:
                    raise
        return None

    def _sent(
        self,
        bucket: str,
        key: str,
        request: Callable[[S3Store], _Result],
        otherwise: Callable[[], _Result],
    ) -> _Result:
        """Send a request by obstore, or else by the client."""
        is_avoided = self._system.monotonic() < self._avoided.get(bucket, 0.0)
        # obstore takes `/a` for `a`.
        if self._plain and not (is_avoided or key.startswith("/") or os.getpid() != _home()):
            try:
                return request(self._store(bucket))
            except (FileNotFoundError, InvalidPathError, PreconditionError, ValueError):
                pass  # concerns this object alone
            except (BaseError, OSError):
                self._avoided[bucket] = self._system.monotonic() + AVOIDED_SECONDS
        return otherwise()

    def _opened(self, bucket: str) -> S3Store:
        """Return the store for a bucket, with the client's endpoint, region and addressing style."""
        url = self.client.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "key"})
        authorities = self._session.get_config_variable("ca_bundle")
        return S3Store(
            bucket,
            aws_endpoint_url_s3=url.partition("?")[0].removesuffix("/key"),
            virtual_hosted_style_request=True,  # the address is the bucket's own, whatever its style
            region=self.client.meta.region_name,
            disable_bulk_delete=True,  # not every store deletes several at once, or without a Content-MD5
            credential_provider=Boto3CredentialProvider(self._session, ttl=_CREDENTIALS_TTL),
            client_options={
                "allow_http": True,
                "connect_timeout": self._connect,
                "timeout": self._read,
                **({"root_certificate": Path(authorities).read_bytes()} if authorities else {}),
            },
            retry_config={"max_retries": 0},
        )


@functools.cache
def _home() -> int:
    """Return the id of the process with obstore's threads. A forked process would wait for them forever."""
    return os.getpid()


def is_unsupported(error: ClientError) -> bool:
    """Return whether the storage does not know what a request asks for."""
    return error_code(error) in ("NotImplemented", "501")


def is_absent(error: ClientError) -> bool:
    """Return whether a request failed because its object does not exist."""
    return error_code(error) in _ABSENT
