"""The state backend for S3 and compatible servers such as MinIO.

The keys match Pulumi's s3:// backend, so both can use the same bucket. Objects are written atomically, and
readers see a write as soon as S3 has confirmed it. This module imports boto3, so `backend.open_backend`
imports it only for s3:// URLs.
"""

import builtins
import contextlib
import datetime
import email.utils
import os
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import boto3
import botocore.session
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError, NoCredentialsError

from kn_common.aws_sessions import create_session
from kn_common.state_storage import s3_address
from kn_common.state_storage.errors import BackendError, Replaced
from kn_common.state_storage.pages import FIRST_PAGE_SIZE, PAGE_SIZE, Part, oldest_first
from kn_common.state_storage.s3_address import S3Address
from kn_common.state_storage.s3_cache import ObjectCache
from kn_common.state_storage.s3_client import S3Client, is_absent
from kn_common.state_storage.s3_conditions import ABSENT, ConditionalWriter
from kn_common.state_storage.s3_retries import ATTEMPTS, RETRY_MODE, error_code, send
from kn_common.system import REAL, System

CONNECT_TIMEOUT: Final = 5.0
"""Seconds to wait for a connection."""

READ_TIMEOUT: Final = 30.0
"""Seconds to wait for a response, or for its next bytes."""


CONNECTIONS: Final = 64
"""Maximum number of pooled connections, for all threads."""

_STYLES: Final = {None: "auto", True: "path", False: "virtual"}
"""`auto` means `path` with an endpoint, otherwise the style that fits the bucket's name."""
_USER_AGENT: Final = "knative-lambda-engine"
"""A fixed string, because botocore takes half a millisecond to compose one for each request."""
_HINTS: Final = {
    "NoSuchBucket": "create the bucket first, or correct the URL",
    "AccessDenied": "the credentials need s3:ListBucket on the bucket, and s3:GetObject, s3:PutObject and "
    "s3:DeleteObject on its objects",
    "InvalidAccessKeyId": "check AWS_ACCESS_KEY_ID, the profile or the role",
    "SignatureDoesNotMatch": "check AWS_SECRET_ACCESS_KEY",
    "PermanentRedirect": "specify the bucket's region: ?region=…",
    "AuthorizationHeaderMalformed": "specify the bucket's region: ?region=…",
}
_MAX_ERROR_LENGTH: Final = 256
_VERSIONING_UNKNOWN_CODES: Final = frozenset(
    ("AccessDenied", "NotImplemented", "MethodNotAllowed", "403", "501", "405")
)
"""Errors of storages that do not report their versioning status."""


class S3Backend:
    """Stores state under a bucket prefix, given as `s3://bucket/prefix?region=…&endpoint=…`.

    Credentials come from the standard AWS chain: environment, shared files, named profile or role. No request
    is sent until first use.
    """

    def __init__(self, url: str, system: System = REAL) -> None:
        self._system = system
        self._address = s3_address.parse(url)
        self._cache = ObjectCache(system)
        self._keeps_versions: bool | None = None
        with _as_backend_error("open", self._address.url):
            try:
                self.client = _client(self._address, _session(self._address))
                """The boto3 client, for callers that observe its requests."""
            except ValueError as error:  # raised by botocore for a malformed endpoint
                raise BackendError(f"cannot open {self._address.url}: {error}") from error
        self._encryption = {
            name: value
            for name, value in (
                ("ServerSideEncryption", self._address.encryption),
                ("SSEKMSKeyId", self._address.kms_key),
            )
            if value
        }
        self._s3 = S3Client(self.client, self._encryption)
        self.writer = ConditionalWriter(self._s3, self._address.bucket, self._key(".pulumi/tried/"), system)

    @property
    def url(self) -> str:
        """The bucket and prefix, without parameters."""
        return self._address.url

    def read(self, key: str) -> bytes | None:
        """Return the object's content, or None if it does not exist."""
        with self._translate_errors("read", key):
            result = self._s3.get_with_etag(self._address.bucket, self._key(key))
        if result is None:
            return None
        self._cache.put(key, *result)
        return result[0]

    def write(self, key: str, data: bytes, *, durable: bool = True, forced: bool = True) -> None:
        """Put the object. `durable` retries for 30 more seconds."""
        with self._translate_errors("write", key):
            self._send(lambda: self._s3.put(self._address.bucket, self._key(key), data), durable=durable)

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        """Put the object with an ETag precondition. Retries like a durable write."""

        def change(current: bytes | None) -> bytes | None:
            if current == known:
                return data
            if current == data:  # The response to an earlier attempt was lost.
                return None
            raise Replaced(f"{self.url}/{key}")

        def request() -> None:
            expected = ABSENT if known is None else (known, self._cache.etag(key, known))
            etag = self.writer.update(self._address.bucket, self._key(key), change, expected)
            self._cache.put(key, data, etag or "")

        with self._translate_errors("write", key):
            self._send(request, durable=True)

    def is_ordered(self) -> bool:
        """Return True, because `replace` fails on storage without conditional writes."""
        return True

    def keeps_versions(self) -> bool:
        """See Backend. Without permission to check, versioning is assumed to be off."""
        if self._keeps_versions is None:
            with self._translate_errors("read", "versioning"):
                try:
                    versioning = self.client.get_bucket_versioning(Bucket=self._address.bucket)
                except ClientError as error:
                    if error_code(error) not in _VERSIONING_UNKNOWN_CODES:
                        raise
                    versioning = {}
            self._keeps_versions = versioning.get("Status") == "Enabled"
        return self._keeps_versions

    def _send(self, request: Callable[[], object], *, durable: bool) -> None:
        send(request, durable=durable, system=self._system)

    def create(self, key: str, data: bytes) -> None:
        """Put the object.

        New files have unique names, so there is no need to check for an existing object.
        """
        self.write(key, data, durable=False)

    def copy(self, source: str, target: str) -> None:
        """Copy the object on the server."""
        with self._translate_errors("copy", target):
            bucket = self._address.bucket
            self._s3.copy((bucket, self._key(source)), (bucket, self._key(target)))

    def delete(self, key: str) -> None:
        """Delete the object. S3 also succeeds if it does not exist."""
        with self._translate_errors("delete", key):
            self._s3.delete(self._address.bucket, self._key(key))

    def list(self, folder: str) -> builtins.list[str]:
        """Return the names of objects and common prefixes directly under a prefix."""
        with self._translate_errors("list", folder):
            return sorted(self._s3.names(self._address.bucket, f"{self._key(folder)}/"))

    def pages(
        self, folder: str, prefix: str = "", after: str = "", first_size: int = FIRST_PAGE_SIZE
    ) -> Iterator[Part]:
        """Request one page of the listing at a time."""
        start = f"{self._key(folder)}/"
        first: dict[str, Any] = {
            "MaxKeys": first_size,
            **({"StartAfter": start + after} if after else {}),
        }
        with self._translate_errors("list", folder):
            for page in self._pages(start + prefix, **first):
                files = [
                    (entry["Key"][len(start) :], f"{entry['ETag']}{entry['LastModified']}")
                    for entry in page.get("Contents", ())
                ]
                if files:
                    yield Part(files, bool(page.get("IsTruncated")))

    def modified(self, *keys: str) -> dict[str, float]:
        """Return the modification times, with one listing whose prefix is the shortest key.

        This suits keys with a common prefix, such as those of a checkpoint. Other keys need one listing each.
        """
        return {key: written for key, (written, _) in self._list_objects(*keys).items()}

    def latest(self, *keys: str) -> tuple[Sequence[str], bytes | None]:
        """Download the newest object only if its ETag is not cached."""
        objects = self._list_objects(*keys)
        existing = oldest_first({key: written for key, (written, _) in objects.items()})
        if not existing:
            return [], None
        newest = existing[-1]
        cached = self._cache.get(newest, objects[newest][1])
        return existing, self.read(newest) if cached is None else cached

    def _list_objects(self, *keys: str) -> dict[str, tuple[float, str]]:
        """Return the write times and ETags of the objects that exist, in the order of the keys."""
        by_full_key = {self._key(key): key for key in keys}
        shortest = min(by_full_key, key=len)
        if not all(key.startswith(shortest) for key in by_full_key):
            return {name: entry for key in keys for name, entry in self._list_objects(key).items()}
        objects: dict[str, tuple[float, str]] = {}
        with self._translate_errors("list", by_full_key[shortest]):
            for page in self._pages(shortest):
                for entry in page.get("Contents", ()):
                    if entry["Key"] in by_full_key:
                        written = datetime.datetime.fromisoformat(entry["LastModified"])
                        objects[by_full_key[entry["Key"]]] = written.timestamp(), entry["ETag"]
        return {key: objects[key] for key in keys if key in objects}

    def recent(self, key: str) -> bytes | None:
        """See RemoteBackend."""
        return self._cache.recent(key)

    def touch(self, key: str, *, durable: bool = False) -> bool:
        """Copy the object onto itself on the server."""
        location = {"Bucket": self._address.bucket, "Key": self._key(key)}
        options = {**location, "CopySource": location, "MetadataDirective": "REPLACE", **self._encryption}
        with self._translate_errors("touch", key):
            try:
                self._send(lambda: self.client.copy_object(**options), durable=durable)
            except ClientError as error:
                if is_absent(error):
                    return False
                raise
        return True

    def age(self, key: str) -> float | None:
        """Compare the object's write time with the time of the server's response."""
        with self._translate_errors("read", key):
            try:
                response = self.client.head_object(Bucket=self._address.bucket, Key=self._key(key))
            except ClientError as error:
                if is_absent(error):
                    return None
                raise
        written = response["LastModified"]
        now = response["ResponseMetadata"]["HTTPHeaders"].get("date", written)
        elapsed = email.utils.parsedate_to_datetime(now) - email.utils.parsedate_to_datetime(written)
        return max(0.0, elapsed.total_seconds())

    def _key(self, key: str) -> str:
        return self._address.prefix + key

    def _pages(self, prefix: str, **first: Any) -> Iterator[dict[str, Any]]:
        return self._s3.pages(self._address.bucket, prefix, first, Delimiter="/", MaxKeys=PAGE_SIZE)

    def _translate_errors(self, verb: str, key: str) -> contextlib.AbstractContextManager[None]:
        return _as_backend_error(verb, f"{self.url}/{key}")


def _session(address: S3Address) -> botocore.session.Session:
    session = create_session(address.profile)
    # Timestamps stay strings, because parsing them dominates the time of a long listing.
    session.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=str)
    return session


def _client(address: S3Address, core: botocore.session.Session) -> Any:
    session = boto3.Session(botocore_session=core)
    # Pulumi's CLI uses AWS_REGION, boto3 only AWS_DEFAULT_REGION. The region is needed only for the
    # signature, and servers other than AWS accept any.
    region = address.region or os.environ.get("AWS_REGION") or session.region_name or "us-east-1"
    return session.client(
        "s3",
        region_name=region,
        endpoint_url=address.endpoint,
        use_ssl=address.https,
        config=_config(address),
    )


def _config(address: S3Address) -> Config:
    options: dict[str, Any] = {
        "connect_timeout": CONNECT_TIMEOUT,
        "read_timeout": READ_TIMEOUT,
        "max_pool_connections": CONNECTIONS,
        "retries": {"mode": RETRY_MODE, "total_max_attempts": ATTEMPTS},
        "tcp_keepalive": True,
        "user_agent": _USER_AGENT,
        "s3": {
            "addressing_style": _STYLES[address.path_style],
            "use_accelerate_endpoint": address.accelerate,
        },
        "use_dualstack_endpoint": address.dualstack or None,
        "use_fips_endpoint": address.fips or None,
        "request_checksum_calculation": address.request_checksums or _default_checksum_mode(address),
        "response_checksum_validation": address.response_checksums,
        "signature_version": UNSIGNED if address.anonymous else None,
    }
    return Config(**{name: value for name, value in options.items() if value is not None})


def _default_checksum_mode(address: S3Address) -> str | None:
    # Servers other than AWS often reject the checksums that newer SDKs send by default.
    configured = os.environ.get("AWS_REQUEST_CHECKSUM_CALCULATION")
    return "when_required" if address.endpoint and not configured else None


@contextlib.contextmanager
def _as_backend_error(verb: str, location: str) -> Iterator[None]:
    try:
        yield
    except ClientError as error:
        raise BackendError(f"cannot {verb} {location}: {_reason(error)}") from error
    except NoCredentialsError as error:
        raise BackendError(
            f"cannot {verb} {location}: no AWS credentials were found; set AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY, or specify a profile: ?profile=…"
        ) from error
    except BotoCoreError as error:
        raise BackendError(f"cannot {verb} {location}: {str(error)[:_MAX_ERROR_LENGTH]}") from error


def _reason(error: ClientError) -> str:
    code = error_code(error)
    message = str(error.response.get("Error", {}).get("Message", ""))[:_MAX_ERROR_LENGTH]
    hint = f" ({_HINTS[code]})" if code in _HINTS else ""
    return f"{code}: {message}{hint}"
