"""Caches recent objects and their ETags, to skip downloads and to make writes conditional."""

import hashlib
from collections import OrderedDict
from typing import Final

from kn_common.system import REAL, System

_MAX_OBJECTS: Final = 64
_MAX_BYTES: Final = 256 * 1024
_RECENT_SECONDS: Final = 5.0
_MISS: Final = ("", 0, None, float("-inf"))


class ObjectCache:
    """ETags of recently read and written objects, with the contents of small ones. Thread-safe.

    An update reads its stack's state twice: to decide, and again under the stack's lock. The second read
    lists the state's files anyway, and their ETags show whether the content has changed.
    """

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._entries: OrderedDict[str, tuple[str, int, bytes | None, float]] = OrderedDict()
        """ETag, hash, content and time. The hash identifies contents that are too large to cache."""
        self._lock = system.lock()

    def put(self, key: str, data: bytes, etag: str) -> None:
        """Cache an object's content and ETag."""
        with self._lock:
            self._entries.pop(key, None)
            content = data if len(data) <= _MAX_BYTES else None
            self._entries[key] = etag, hash(data), content, self._system.monotonic()
            if len(self._entries) > _MAX_OBJECTS:
                self._entries.popitem(last=False)

    def get(self, key: str, etag: str) -> bytes | None:
        """Return the cached content if it has this ETag."""
        cached_etag, _, data, _ = self._entries.get(key, _MISS)
        return data if cached_etag == etag else None

    def recent(self, key: str) -> bytes | None:
        """Return an object's content if it was cached in the last few seconds, otherwise None."""
        _, _, data, cached_at = self._entries.get(key, _MISS)
        return data if self._system.monotonic() - cached_at < _RECENT_SECONDS else None

    def etag(self, key: str, data: bytes) -> str:
        """Return the ETag of an object with this content.

        For an uncached object this is its MD5, which is correct unless it is encrypted with a KMS key.
        """
        cached_etag, content_hash, *_ = self._entries.get(key, _MISS)
        if cached_etag and content_hash == hash(data):
            return cached_etag
        return f'"{hashlib.md5(data, usedforsecurity=False).hexdigest()}"'
