"""Copies objects between an environment's buckets and a backup."""

import base64
import contextlib
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import IO, Any, Final, TypeVar

import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from components.naming import DELETED_SECRETS, EVENT_DATA, FORM_RESULTS
from engine.cli.exit_codes import CliError
from installer.backup_file import Backup, Entry, Writer
from kn_common.state_storage.s3_retries import error_code

_WORKERS: Final = 8
_BATCH_SIZE: Final = 32
_SPOOL_BYTES: Final = 1024 * 1024
"""Larger objects wait on disk until they are written to the backup."""
_DOWNLOAD_ATTEMPTS: Final = 3
"""The client retries a request, but not a response that breaks off."""
_REQUEST_ATTEMPTS: Final = 6
"""Enough to outlast a restart of the port-forward."""
_PROGRESS_INTERVAL: Final = 50 * _BATCH_SIZE
_HEADERS: Final = (
    "CacheControl",
    "ContentDisposition",
    "ContentEncoding",
    "ContentLanguage",
    "ContentType",
    "Metadata",
)

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")
Location = tuple[str, str]
"""A bucket and a key."""


class Buckets:
    """The buckets of an environment. Methods raise CliError."""

    def __init__(
        self, variables: Mapping[str, str], names: Sequence[str], notify: Callable[[str], None]
    ) -> None:
        """`variables` are the control plane's. `notify` receives progress messages."""
        self._names, self._notify = names, notify
        self._client = botocore.session.get_session().create_client(
            "s3",
            endpoint_url=variables["S3_ENDPOINT"],
            region_name=variables["AWS_REGION"],
            aws_access_key_id=variables["STORAGE_ACCESS_KEY_ID"],
            aws_secret_access_key=variables["STORAGE_SECRET_ACCESS_KEY"],
            config=Config(
                proxies={},  # A proxy cannot reach the port-forward.
                retries={"mode": "standard", "total_max_attempts": _REQUEST_ATTEMPTS},
                s3={"addressing_style": "path"},
                request_checksum_calculation="when_required",
                response_checksum_validation="when_required",
            ),
        )

    def close(self) -> None:
        """Close the connections."""
        self._client.close()

    def list_etags(self) -> dict[Location, str]:
        """Return the ETag of each object, except the data of events. That can be terabytes, and expires."""
        with _translate_errors("list the buckets"):
            return {
                (bucket, item["Key"]): item.get("ETag", "").strip('"')
                for bucket in self._names
                for item in self._list_objects(bucket)
            }

    def _list_objects(self, bucket: str) -> Iterator[Mapping[str, Any]]:
        paginator = self._client.get_paginator("list_objects_v2")
        for page in paginator.paginate(Bucket=bucket):
            for item in page.get("Contents", ()):
                if bucket == self._names[-1] and item["Key"].startswith(EVENT_DATA):
                    for rest in paginator.paginate(Bucket=bucket, StartAfter=f"{EVENT_DATA}~"):
                        yield from rest.get("Contents", ())
                    return
                yield item

    def read(self, location: Location) -> bytes | None:
        """Return an object's content, or None if it has been deleted."""
        if not (download := self._download(location)):
            return None
        with download[1] as content:
            return content.read()

    def write(self, location: Location, body: bytes) -> None:
        """Write one object."""
        with _translate_errors(f"write {'/'.join(location)}"):
            self._client.put_object(Bucket=location[0], Key=location[1], Body=body)

    def save(self, writer: Writer) -> None:
        """Add all objects to a backup, while the control plane keeps writing.

        A record that changes after the first listing can refer to new code. A second listing finds that code.
        """
        seen = set[Location]()
        for _ in range(2):
            locations = [location for location in self.list_etags() if location not in seen]
            seen.update(locations)
            locations = [
                (bucket, key)
                for bucket, key in locations
                if not key.startswith((FORM_RESULTS, DELETED_SECRETS))
            ]
            for location, download in zip(locations, self._map(self._download, locations), strict=True):
                if download:
                    headers, content = download
                    with content:
                        writer.add(*location, headers, content)

    def restore(self, backup: Backup, entries: Sequence[Entry]) -> None:
        """Write objects of a backup to the buckets."""

        def upload(entry: Entry) -> None:
            with backup.open(entry) as content, _translate_errors(f"write {entry.bucket}/{entry.key}"):
                self._client.put_object(
                    Bucket=entry.bucket,
                    Key=entry.key,
                    Body=content,
                    ContentLength=entry.size,
                    ContentMD5=base64.b64encode(bytes.fromhex(entry.md5)).decode(),
                    **{name: entry.headers[name] for name in _HEADERS if name in entry.headers},
                )

        for _ in self._map(upload, entries):
            pass

    def _download(self, location: Location) -> tuple[dict[str, Any], IO[bytes]] | None:
        """Return an object's headers and content, or None if it has been deleted."""
        with _translate_errors(f"read {'/'.join(location)}"):
            for _ in range(_DOWNLOAD_ATTEMPTS - 1):
                with contextlib.suppress(BotoCoreError):
                    return self._download_once(*location)
            return self._download_once(*location)

    def _download_once(self, bucket: str, key: str) -> tuple[dict[str, Any], IO[bytes]] | None:
        try:
            response = self._client.get_object(Bucket=bucket, Key=key)
        except ClientError as error:
            if error_code(error) == "NoSuchKey":
                return None
            raise
        with contextlib.ExitStack() as on_error, contextlib.closing(response["Body"]) as body:
            content = on_error.enter_context(tempfile.SpooledTemporaryFile(_SPOOL_BYTES))
            shutil.copyfileobj(body, content)
            content.seek(0)
            on_error.pop_all()
        return {name: response[name] for name in _HEADERS if response.get(name)}, content

    def _map(self, copy: Callable[[_Item], _Result], items: Sequence[_Item]) -> Iterator[_Result]:
        """Copy concurrently, in batches, so that results do not pile up."""
        with ThreadPoolExecutor(_WORKERS) as pool:
            for start in range(0, len(items), _BATCH_SIZE):
                if start and not start % _PROGRESS_INTERVAL:
                    self._notify(f"  {start} of {len(items)} objects")
                yield from pool.map(copy, items[start : start + _BATCH_SIZE])


@contextlib.contextmanager
def _translate_errors(action: str) -> Iterator[None]:
    try:
        yield
    except (ClientError, BotoCoreError) as error:
        raise CliError(f"cannot {action}: {error}") from error
