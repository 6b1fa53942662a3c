"""Removes unused images and builds, like the lifecycle rules of a registry or a bucket.

An artifact is in use if its SHA-256 appears in a stack or an object. That includes rollback targets.
"""

import re
import time
from pathlib import Path
from typing import Final

from components.naming import EXPIRING
from local.emulator.addresses import CONTEXT_BUCKET, OBJECTS
from local.emulator.images import ImageStore
from local.emulator.objectstore.storage import Storage

RETENTION_SECONDS: Final = 7 * 24 * 3600.0
"""Age at which unused artifacts are removed. Equals `storageContextDays` of an AWS environment."""

_DIGEST: Final = re.compile(r"[0-9a-f]{64}")


def remove(data: Path) -> None:
    """Remove the unused artifacts from a platform's folder. The platform must be stopped."""
    referencing_files = [*(data / "state" / ".pulumi" / "stacks").rglob("*.json"), *data.glob(OBJECTS)]
    used = {digest for file in referencing_files for digest in _DIGEST.findall(file.read_text())}
    ImageStore(data / "images").collect_garbage(
        in_use=[f"sha256:{digest}" for digest in used], min_age_seconds=RETENTION_SECONDS
    )
    storage, cutoff = Storage(data / "buckets"), time.time() - RETENTION_SECONDS
    if not (data / "buckets" / CONTEXT_BUCKET).exists():
        return
    for prefix in EXPIRING:
        for key in list(storage.keys(CONTEXT_BUCKET, prefix)):
            if (
                used.isdisjoint(_DIGEST.findall(key))
                and storage.describe(CONTEXT_BUCKET, key).modified < cutoff
            ):
                storage.delete(CONTEXT_BUCKET, key)
