"""Writes the data of large shared events to the context bucket, and reads it for their deliveries."""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Final

from automation.concurrency import large_payloads
from automation.concurrency.threads import BoundedExecutor
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError
from automation.events import stored_data
from automation.events.event_content import Content
from automation.events.json_members import find_string
from automation.events.stored_data import FOLDER, Reference
from automation.outbox.sinks import BreakerPolicy, CircuitBreaker
from automation.ports import ObjectStore
from kn_common.system import System

WRITE_SECONDS: Final = 2.0
"""After this time, an event is published with its data."""
RENEWAL_SECONDS: Final = 24 * 3600.0
"""A read writes older data again. The bucket keeps it a day longer than anything that refers to it."""
_OUTAGE: Final = BreakerPolicy(failures=3, open_seconds=10.0)
"""During an outage, most events do not wait for the bucket."""
_THREADS: Final = 8
_MAX_WAITING_READS: Final = 64
_MAX_WAITING_RENEWALS: Final = 4
_MAX_REMEMBERED_RENEWALS: Final = 50_000
_OBJECT_TYPE: Final = "application/octet-stream"
_LOG: Final = logging.getLogger(__name__)


class StoredEvents:
    """Use it from one event loop only."""

    def __init__(self, objects: ObjectStore, has_room: Callable[[], bool], system: System) -> None:
        self._objects = objects
        self._has_room = has_room
        self._system = system
        self._breaker = CircuitBreaker(_OUTAGE, system.monotonic)
        # A bucket can be slow for only one kind of request.
        self._writes = BoundedExecutor(_THREADS, _THREADS, "events are being stored", system)
        self._reads = BoundedExecutor(_THREADS, _MAX_WAITING_READS, "events are being read", system)
        self._renewals = BoundedExecutor(1, _MAX_WAITING_RENEWALS, "events are being renewed", system)
        self._running_renewals: dict[str, asyncio.Task[None]] = {}
        self._renewed_at: dict[str, float] = {}

    async def store(self, content: Content) -> Content | None:
        """Return the reference that replaces a shared event's data, or None if the event keeps its data."""
        is_large = content.is_binary_mode and len(content.data) > stored_data.MAX_UNSTORED_BYTES
        if not (is_large and (key := await self._write(content.data))):
            return None
        context_id = None
        if b'"contextId"' in content.data:
            context_id = await large_payloads.run(len(content.data), find_string, content.data, "contextId")
        reference = Reference(key, len(content.data), content.content_type, context_id)
        return Content(stored_data.CONTENT_TYPE, reference.encode())

    async def read(self, key: str) -> bytes | None:
        """Return stored data, or None if it has expired. Raises PlatformError."""
        if not stored_data.KEY.fullmatch(key):
            return None
        data = await self._reads.call(self._objects.get, FOLDER + key)
        written_at = self._renewed_at.get(key) or int(key.partition("-")[0])
        if data and self._system.time() - written_at > RENEWAL_SECONDS and key not in self._running_renewals:
            self._running_renewals[key] = asyncio.create_task(self._renew(key, data))
        return data

    async def restore(self, body: bytes) -> Content:
        """Return the data that an event's body refers to. Raises PlatformError."""
        reference = Reference.decode(body)
        if (data := await self.read(reference.key)) is None:
            raise InvalidEvent(stored_data.EXPIRED)
        return Content(reference.content_type, data)

    def close(self) -> None:
        """Stop accepting requests."""
        for threads in (self._writes, self._reads, self._renewals):
            threads.close()

    async def _write(self, data: bytes) -> str | None:
        """Return the key of a new object, or None if the bucket has not stored it in time."""
        key = f"{int(self._system.time()):010}-{self._system.uuid().hex}"

        def put() -> None:
            if not self._has_room():
                raise DependencyUnavailable("the storage's volume is nearly full")
            self._objects.put(FOLDER + key, data, _OBJECT_TYPE)

        if not self._breaker.allows():
            return None
        try:
            async with asyncio.timeout(WRITE_SECONDS):
                await self._writes.call(put)
        except (PlatformError, TimeoutError) as error:
            self._breaker.failed()
            reason = str(error) or f"no response within {WRITE_SECONDS:g} seconds"
            _LOG.warning("failed to store an event's data; RabbitMQ gets copies", extra={"kl_error": reason})
            return None
        self._breaker.succeeded()
        return key

    async def _renew(self, key: str, data: bytes) -> None:
        try:
            with contextlib.suppress(PlatformError):  # The next read tries again.
                await self._renewals.call(self._objects.put, FOLDER + key, data, _OBJECT_TYPE)
                self._renewed_at.pop(key, None)
                self._renewed_at[key] = self._system.time()
                if len(self._renewed_at) > _MAX_REMEMBERED_RENEWALS:
                    del self._renewed_at[next(iter(self._renewed_at))]
        finally:
            del self._running_renewals[key]
