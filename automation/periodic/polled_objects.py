"""Makes it cheap to poll for work that rarely arrives.

Replicas list a few prefixes every few seconds, to take over each other's timers and unfinished changes. On
S3, a listing costs as much as 12 reads. A replica therefore replaces a shared marker before it changes one of
these prefixes. While the marker stays the same, a poll reads only the marker and repeats its last listing.
The marker is written first, so a replica that crashes cannot leave a key that the others miss.
"""

import contextlib
import math
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from automation.errors import PlatformError
from automation.ports import ByteStream, ObjectStore
from components.naming import WRITE_MARKER
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import REAL, System

MARKER_SECONDS: Final = 60.0
"""One marker announces all changes that its replica starts in this time."""
QUIET_SECONDS: Final = 2 * MARKER_SECONDS
"""Time after a new marker by which its changes have arrived."""
LISTING_SECONDS: Final = 900.0
"""Maximum age of a listing, for changes by other programs."""
_CACHED_KEYS: Final = 100


class PolledObjects:
    """An ObjectStore that caches the listings of `prefixes`. Thread-safe."""

    def __init__(self, objects: ObjectStore, prefixes: tuple[str, ...], system: System = REAL) -> None:
        self._objects = objects
        self._prefixes = prefixes
        self._system = system
        self._announced_at = -math.inf
        self._marker: tuple[bytes | None, float] | None = None
        """The last marker that was read, and the time from which the prefixes do not change under it."""
        self._listings = ExpiringCache[tuple[str, float], tuple[str, list[str]]](LISTING_SECONDS, system)
        """Where a listing began, and its first keys, by prefix and quiet period."""

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        """See ObjectStore."""
        if prefix in self._prefixes and (quiet_since := self._find_quiet_period()) is not None:
            listing = self._listings.get((prefix, quiet_since))
            if listing is None or after < listing[0]:
                first_keys = list(islice(self._objects.keys(prefix, after), _CACHED_KEYS))
                listing = self._listings.put((prefix, quiet_since), (after, first_keys))
            _, cached = listing
            yield from (key for key in cached if key > after)
            if len(cached) < _CACHED_KEYS:
                return
            after = max(after, cached[-1])
        yield from self._objects.keys(prefix, after)

    def put(self, key: str, body: bytes, content_type: str) -> None:
        """See ObjectStore."""
        with self._announce(key):
            self._objects.put(key, body, content_type)

    def create(self, key: str, body: bytes) -> bool:
        """See ObjectStore."""
        with self._announce(key):
            return self._objects.create(key, body)

    def update(self, key: str, change: Callable[[bytes | None], bytes | None]) -> bool:
        """See ObjectStore."""
        with self._announce(key):
            return self._objects.update(key, change)

    def delete(self, key: str) -> None:
        """See ObjectStore."""
        with self._announce(key):
            self._objects.delete(key)

    def get(self, key: str) -> bytes | None:
        """See ObjectStore."""
        return self._objects.get(key)

    def stream(self, key: str) -> ByteStream | None:
        """See ObjectStore."""
        return self._objects.stream(key)

    def close(self) -> None:
        """See ObjectStore."""
        self._objects.close()

    @contextlib.contextmanager
    def _announce(self, key: str) -> Iterator[None]:
        self._renew_marker(key)
        yield
        with contextlib.suppress(PlatformError):  # The change may have outlasted its marker.
            self._renew_marker(key)

    def _renew_marker(self, key: str) -> None:
        now = self._system.monotonic()
        if key.startswith(self._prefixes) and now - self._announced_at >= MARKER_SECONDS:
            self._objects.put(WRITE_MARKER, self._system.uuid().hex.encode(), "text/plain")
            self._announced_at = now

    def _find_quiet_period(self) -> float | None:
        """Return since when the prefixes have not changed, or None if they may be changing."""
        known = self._marker
        if known and self._system.monotonic() < known[1]:
            return None
        marker = self._objects.get(WRITE_MARKER)
        if known and marker == known[0]:
            return known[1]
        self._marker = marker, self._system.monotonic() + QUIET_SECONDS
        return None
