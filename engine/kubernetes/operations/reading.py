"""Reads objects for refreshes, and batches reads of one kind and namespace into LIST requests."""

import threading
import time
from dataclasses import dataclass, field
from typing import Any

from engine.kubernetes.objects.cluster import Target
from kn_common.kubernetes_client.rest import ApiError

Json = dict[str, Any]

SINGLE_READS = 4
"""Number of objects of a collection that are read one by one before the collection is listed."""
PAGE_SIZE = 500
READS_PER_PAGE = 50
"""Number of reads that justify fetching one more page. A page costs about as much as 50 reads."""
CACHE_SECONDS = 10.0
"""Seconds for which listed objects are cached."""


@dataclass
class _Collection:
    """The listed objects of one kind and namespace."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    asked: int = 0
    pages: int = 0
    listed_at: float = float("-inf")
    token: str = ""
    objects: dict[str, Json] = field(default_factory=dict)


class Reader:
    """Reads objects for one provider instance, which lasts for one run. Thread-safe.

    A listed object is returned only once, at most 10 seconds after the listing, and not after a write to its
    collection. Other reads go to the server.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._collections: dict[str, _Collection] = {}

    def get(self, target: Target) -> Json:
        """Return the object. Raises NotFound and other ApiErrors."""
        collection = self._collection(target)
        with collection.lock:
            collection.asked += 1
            cached = self._get_from_list(collection, target) if collection.asked > SINGLE_READS else None
        return target.get() if cached is None else cached

    def invalidate(self, target: Target) -> None:
        """Drop the listed objects of a collection after a write."""
        collection = self._collection(target)
        with collection.lock:
            collection.objects.clear()
            collection.token = ""

    def _collection(self, target: Target) -> _Collection:
        with self._lock:
            return self._collections.setdefault(target.collection, _Collection())

    def _get_from_list(self, collection: _Collection, target: Target) -> Json | None:
        """Return the object from the listing. Reads further pages if this is cheaper than single reads."""
        if time.monotonic() - collection.listed_at > CACHE_SECONDS:
            collection.objects, collection.token, collection.pages = {}, "", 0
            self._read_page(collection, target)
        while (
            target.name not in collection.objects
            and collection.token
            and self._is_next_page_cheaper(collection)
        ):
            self._read_page(collection, target)
        return collection.objects.pop(target.name, None)

    def _is_next_page_cheaper(self, collection: _Collection) -> bool:
        return collection.pages * READS_PER_PAGE < collection.asked

    def _read_page(self, collection: _Collection, target: Target) -> None:
        if not collection.pages:
            collection.listed_at = time.monotonic()
        page = {"limit": str(PAGE_SIZE)} | ({"continue": collection.token} if collection.token else {})
        try:
            listing = target.cluster.client.list(target.collection, **page)
        except ApiError:  # no permission to list, or an expired token: read objects individually
            collection.token = ""
            return
        type_fields = {"apiVersion": target.kind.api_version, "kind": target.kind.kind}
        items = {item["metadata"]["name"]: {**type_fields, **item} for item in listing.get("items") or []}
        collection.objects |= items
        collection.token = listing["metadata"].get("continue") or ""
        collection.pages += 1
