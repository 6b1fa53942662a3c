"""What is known of the last objects: an unchanged one is not requested again, and only that one replaced."""

import hashlib
from collections import OrderedDict
from typing import Final

from state_storage.system import REAL, System

_OBJECTS: Final = 64
_MAX_BYTES: Final = 256 * 1024
_RECENT_SECONDS: Final = 5.0
_NOTHING: Final = ("", 0, None, float("-inf"))


class ObjectCache:
    """ETags of the objects that were read and written last, with the contents of small ones. Thread-safe.

    An update of a stack reads its state twice: to decide, and again under the stack's lock. The second time
    it lists the state's files anyway, and their ETags tell whether the content is still the same.
    """

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._known: OrderedDict[str, tuple[str, int, bytes | None, float]] = OrderedDict()
        """ETag, hash, content and time. The hash tells contents apart that are too big to be kept."""
        self._lock = system.lock()

    def put(self, key: str, data: bytes, etag: str) -> None:
        """Remember an object's content."""
        with self._lock:
            self._known.pop(key, None)
            content = data if len(data) <= _MAX_BYTES else None
            self._known[key] = etag, hash(data), content, self._system.monotonic()
            if len(self._known) > _OBJECTS:
                self._known.popitem(last=False)

    def get(self, key: str, etag: str) -> bytes | None:
        """Return the known content if it is that of the ETag."""
        known, _, data, _ = self._known.get(key, _NOTHING)
        return data if known == etag else None

    def recent(self, key: str) -> bytes | None:
        """Return the content that an object had a moment ago; None: it is not known."""
        _, _, data, at = self._known.get(key, _NOTHING)
        return data if self._system.monotonic() - at < _RECENT_SECONDS else None

    def etag(self, key: str, data: bytes) -> str:
        """Return the ETag of an object with this content.

        Of one that is not known any more it is the MD5, unless the object is encrypted with a KMS key.
        """
        known, content, *_ = self._known.get(key, _NOTHING)
        if known and content == hash(data):
            return known
        return f'"{hashlib.md5(data, usedforsecurity=False).hexdigest()}"'
