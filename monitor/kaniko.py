"""Reads Kaniko's own build results: the pushed images and the cache hits."""

import json
import os
import re
import stat
from pathlib import Path

from monitor.pod_status import DIGEST

MAX_LOG_BYTES = 256 * 1024
"""Maximum number of bytes read from the start of the log.

Kaniko checks a stage's layers before it runs commands.
"""

_MAX_BYTES = 64 * 1024
_HIT = re.compile(r"Using caching version of cmd: ")
"""Kaniko's message for each command with a cached layer (pkg/executor/build.go, `optimize`)."""


def cache_hits(log: str) -> int:
    """Return the number of Dockerfile commands whose layer was cached.

    The count is incorrect for other executors, and for log levels above info.
    """
    return len(_HIT.findall(log))


def pushed_digest(file: Path, image: str) -> str | None:
    """Return the digest of the image that Kaniko pushed, or None if it has not pushed yet.

    Kaniko lists everything it pushes, including cache layers. This is up to a second faster than the
    container status. Build commands can also write to the folder, so the file is untrusted.
    """
    for line in _read(file).splitlines():
        try:
            entry = json.loads(line)
        except (ValueError, RecursionError):
            continue  # Kaniko is still writing.
        if isinstance(entry, dict) and entry.get("name") == image:
            digest = str(entry.get("digest"))
            return digest if DIGEST.fullmatch(digest) else None
    return None


def _read(file: Path) -> bytes:
    """Return the file's content, or empty bytes if it is not a regular file."""
    try:
        descriptor = os.open(file, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError:
        return b""
    try:
        return os.read(descriptor, _MAX_BYTES) if stat.S_ISREG(os.fstat(descriptor).st_mode) else b""
    finally:
        os.close(descriptor)
