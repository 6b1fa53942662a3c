"""Removes unused images, like the lifecycle rules of a registry.

An image is in use if its SHA-256 appears in a stack or an object. That includes rollback targets.
"""

import re
from pathlib import Path
from typing import Final

from local.emulator.addresses import OBJECTS
from local.emulator.images import ImageStore

RETENTION_SECONDS: Final = 7 * 24 * 3600.0
"""Age at which unused images are removed."""

_DIGEST: Final = re.compile(r"[0-9a-f]{64}")


def remove(data: Path) -> None:
    """Remove the unused images from a platform's folder. The platform must be stopped."""
    referencing_files = [*(data / "state" / ".pulumi" / "stacks").rglob("*.json"), *data.glob(OBJECTS)]
    used = {digest for file in referencing_files for digest in _DIGEST.findall(file.read_text())}
    ImageStore(data / "images").collect_garbage(
        in_use=[f"sha256:{digest}" for digest in used], min_age_seconds=RETENTION_SECONDS
    )
