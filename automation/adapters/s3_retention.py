"""The ages of stored objects, and the free space of the in-cluster storage."""

import datetime
from collections.abc import Iterator
from email.utils import parsedate_to_datetime

from botocore.exceptions import ClientError

from automation.adapters.s3 import S3Objects, probe_write
from automation.adapters.s3_errors import is_full, translate_object_errors
from components import naming
from components.manifests.storage_volume import REPORT_BUCKET, REPORT_KEY, FreeSpace
from kn_common.state_storage.s3_client import is_absent
from kn_common.state_storage.s3_retries import error_code


class S3AgingObjects(S3Objects):
    """See AgingObjects."""

    def list_modified(self, prefix: str) -> Iterator[tuple[str, datetime.datetime]]:
        bucket, full_prefix = self._locate(prefix)
        with translate_object_errors(prefix):
            for page in self._s3.pages(bucket, full_prefix):
                for item in page.get("Contents", ()):
                    key = prefix + item["Key"].removeprefix(full_prefix)
                    yield key, datetime.datetime.fromisoformat(item["LastModified"])

    def delete_if_older(self, key: str, cutoff: datetime.datetime) -> bool:
        bucket, full_key = self._locate(key)
        with translate_object_errors(f"an object in {bucket}"):  # Every tenant can see a task's errors.
            try:
                modified = self._s3.client.head_object(Bucket=bucket, Key=full_key)["LastModified"]
            except ClientError as error:
                if is_absent(error):
                    return False
                raise
            if is_older := parsedate_to_datetime(modified) < cutoff:
                self._s3.delete(bucket, full_key)
        return is_older

    def renew(self, key: str) -> None:
        bucket, full_key = self._locate(key)
        with translate_object_errors(f"an object in {bucket}"):
            if key.startswith(naming.CONTEXTS):  # It can be large, and never changes.
                location = {"Bucket": bucket, "Key": full_key}
                self._s3.client.copy_object(**location, CopySource=location, MetadataDirective="REPLACE")
            else:
                self.writer.update(bucket, full_key, lambda content: content)

    def copy(self, source: str, target: str) -> None:
        with translate_object_errors("a copy"):
            self._s3.copy(self._locate(source), self._locate(target))

    def measure_volume(self) -> FreeSpace:
        """Return the free space of the in-cluster storage. Without a report, it is all or nothing."""
        with translate_object_errors("the free space"):
            try:
                if report := self._read_report():
                    return FreeSpace.parse(report)
                probe_write(self._s3, self._temporary_location[0])
            except ClientError as error:
                if is_full(error):
                    return FreeSpace(0, 0)
                raise
        return FreeSpace()

    def _read_report(self) -> str:
        try:
            body = self._s3.open(REPORT_BUCKET, REPORT_KEY)
        except ClientError as error:
            if error_code(error) == "NoSuchBucket":
                return ""
            raise
        return str(body.read().decode()) if body else ""
