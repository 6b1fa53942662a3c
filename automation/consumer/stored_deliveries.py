"""Supplies the stored data of events to their requests, from one copy that all subscribers share.

A request takes the data piece by piece, and keeps none of it while it waits for its function. Functions that
hang or do not read therefore cannot keep the data of new events out of memory.
"""

import asyncio
import contextlib
import json
import logging
import math
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Final, TypeVar
from urllib.parse import urljoin

from automation.consumer.backlogs import Subscriber
from automation.consumer.http_client import HttpClient, HttpResponse, StreamedBody
from automation.events import stored_data
from automation.events.stored_data import Reference
from components.naming.event_paths import EVENT_DATA_PATH
from kn_common.system import System

MAX_BYTES: Final = 64 * 2**20
"""Data counts once towards this memory, and fully towards the share of each request that is being sent."""
UNAVAILABLE: Final = HttpResponse(0, {}, b"the event's stored data is unavailable")
"""The delivery waits, and uses up no attempt."""
EXPIRED: Final = HttpResponse(
    HTTPStatus.GONE,
    {},
    json.dumps({"error": {"code": "SYSTEM_ERROR", "message": stored_data.EXPIRED}}).encode(),
)

_PIECE_BYTES: Final = 128 * 1024
_MAX_READS: Final = 8
_READ_SECONDS: Final = 20.0
_WAIT_SECONDS: Final = 30.0
"""How long a delivery waits for memory and for the read. Then its event waits in RabbitMQ."""
_KEPT_SECONDS: Final = 600.0
"""Data in use is read again, because that renews it in the bucket."""
_FAILURE_SECONDS: Final = 1.0
"""The subscribers' retries share a failed read for this long."""
_STALLED_SECONDS: Final = 1.0
_SLOW_SECONDS: Final = 10.0
"""Other data may replace that of requests which take no piece, or which are not sent, in these times."""
_ROOM_POLL_SECONDS: Final = 0.01
_SHARE_POLL_SECONDS: Final = 0.2

_Key = TypeVar("_Key")

logger = logging.getLogger(__name__)


class DataMissing(Exception):
    """A request cannot be completed. `response` is UNAVAILABLE or EXPIRED."""

    def __init__(self, response: HttpResponse) -> None:
        self.response = response


@dataclass
class _Copy:
    response: asyncio.Future[HttpResponse] = field(default_factory=asyncio.Future)
    read_at: float = math.inf
    used_at: float = math.inf


class StoredDeliveries:
    """Reads the data through the control plane. Use it from one event loop only."""

    def __init__(self, http: HttpClient, service_url: str, system: System) -> None:
        self._http = http
        self._service_url = service_url
        self._monotonic = system.monotonic
        self._waiting: dict[Reference, _Copy] = {}
        self._copies = OrderedDict[Reference, _Copy]()
        """Those that have memory. The one that was used last is at the end."""
        self._size_bytes = 0
        self._reads: set[asyncio.Task[None]] = set()
        self._scheduler: asyncio.Task[None] | None = None
        self._requests = Counter[Reference]()
        self._bytes_by_subscriber = Counter[str]()
        self._bytes_by_tenant = Counter[str]()

    @contextlib.asynccontextmanager
    async def open(self, reference: Reference, subscriber: Subscriber) -> AsyncIterator[StreamedBody]:
        """Yield the body of one request. This and the body raise DataMissing."""

        async def read_piece(offset: int) -> bytes:
            piece = (await self._read(reference))[offset : offset + _PIECE_BYTES]
            if offset + len(piece) == reference.size_bytes:
                share.close()
            return piece

        await self._wait_for_share(reference, subscriber)
        with contextlib.ExitStack() as share:
            share.enter_context(self._hold_share(reference, subscriber))
            await self._read(reference)  # The function gets no request while the bucket is unavailable.
            yield StreamedBody(reference.size_bytes, read_piece)

    def close(self) -> None:
        """End the reads."""
        for task in filter(None, (self._scheduler, *self._reads)):
            task.cancel()

    async def _wait_for_share(self, reference: Reference, subscriber: Subscriber) -> None:
        """As in `Memory`, a function gets a third and a tenant half. Any function can send one request."""
        deadline = self._monotonic() + _WAIT_SECONDS
        while (own_bytes := self._bytes_by_subscriber[subscriber.name]) and (
            own_bytes + 2 * self._bytes_by_tenant[subscriber.tenant] + reference.size_bytes > MAX_BYTES
        ):
            if self._monotonic() > deadline:
                raise DataMissing(UNAVAILABLE)
            await asyncio.sleep(_SHARE_POLL_SECONDS)

    @contextlib.contextmanager
    def _hold_share(self, reference: Reference, subscriber: Subscriber) -> Iterator[None]:
        def count(change: int) -> None:
            _add(self._requests, reference, change)
            _add(self._bytes_by_subscriber, subscriber.name, change * reference.size_bytes)
            _add(self._bytes_by_tenant, subscriber.tenant, change * reference.size_bytes)

        count(+1)
        try:
            yield
        finally:
            count(-1)

    async def _read(self, reference: Reference) -> bytes:
        copy = self._find_current(reference) or self._waiting.get(reference) or self._request_read(reference)
        if not (copy.response.done() or (await asyncio.wait([copy.response], timeout=_WAIT_SECONDS))[0]):
            raise DataMissing(UNAVAILABLE)
        if not (response := copy.response.result()).is_success:
            raise DataMissing(response)
        copy.used_at = self._monotonic()
        return response.body

    def _find_current(self, reference: Reference) -> _Copy | None:
        if not (copy := self._copies.get(reference)):
            return None
        has_failed = copy.response.done() and not copy.response.result().is_success
        if self._monotonic() - copy.read_at > (_FAILURE_SECONDS if has_failed else _KEPT_SECONDS):
            self._discard(reference)
            return None
        self._copies.move_to_end(reference)
        return copy

    def _request_read(self, reference: Reference) -> _Copy:
        copy = self._waiting[reference] = _Copy()
        if not self._scheduler or self._scheduler.done():
            self._scheduler = asyncio.create_task(self._start_reads())
        return copy

    async def _start_reads(self) -> None:
        """Read the newest data first, so that the retries and backlogs of some delay no live event."""
        while self._waiting:
            reference = max(self._waiting, key=lambda each: each.key)
            if not self._requests[reference]:
                del self._waiting[reference]
            elif len(self._reads) < _MAX_READS and self._make_room(reference.size_bytes):
                copy = self._copies[reference] = self._waiting.pop(reference)
                self._size_bytes += reference.size_bytes
                self._reads.add(read := asyncio.create_task(self._fill(reference, copy)))
                read.add_done_callback(self._reads.discard)
            else:
                await asyncio.sleep(_ROOM_POLL_SECONDS)

    def _make_room(self, size_bytes: int) -> bool:
        while self._size_bytes + size_bytes > MAX_BYTES:
            if not (reference := next(filter(self._may_discard, self._copies), None)):
                return False
            self._discard(reference)
        return True

    def _may_discard(self, reference: Reference) -> bool:
        copy, now = self._copies[reference], self._monotonic()
        is_held_up = now - copy.used_at > _STALLED_SECONDS or now - copy.read_at > _SLOW_SECONDS
        return copy.response.done() and (is_held_up or not self._requests[reference])

    def _discard(self, reference: Reference) -> None:
        del self._copies[reference]
        self._size_bytes -= reference.size_bytes

    async def _fill(self, reference: Reference, copy: _Copy) -> None:
        url = urljoin(self._service_url, EVENT_DATA_PATH.format(key=reference.key))
        response = await self._http.request("GET", url, {}, b"", _READ_SECONDS)
        if response.status == HTTPStatus.GONE:  # A 404 can come from the previous release.
            response = EXPIRED
        elif response.status != HTTPStatus.OK:
            reason = f"status {response.status}: {response.body[:200]!r}"
            logger.warning("failed to read an event's stored data; its deliveries wait: %s", reason)
            response = UNAVAILABLE
        elif len(response.body) != reference.size_bytes:
            response = EXPIRED  # The object is not the one that was stored.
        copy.read_at = copy.used_at = self._monotonic()
        copy.response.set_result(response)


def _add(counts: Counter[_Key], key: _Key, change: int) -> None:
    counts[key] += change
    if not counts[key]:
        del counts[key]
