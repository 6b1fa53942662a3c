"""Records all events of the Broker, through a Trigger without a filter.

The command line tracks a deployment by these events: control plane replies, build results and function
responses.
"""

import asyncio
import contextlib
import json
import os
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import TracebackType
from typing import Any, Self

from aiohttp import web

from local.client import TRIGGERS, Client, ClientError
from local.emulator.addresses import BROKER, NAMESPACE
from local.emulator.http_server import HEADER_LIMITS, HttpServer, read_at_most

_MAX_EVENTS = 1000
_MAX_DATA_BYTES = 1 << 20
"""A larger event is recorded without its data. Rejecting it would make it a dead letter."""
_LABEL = "local/event-recorder"


@dataclass(frozen=True)
class RecordedEvent:
    """A recorded event: lower-case attributes without the `ce-` prefix, and the parsed data."""

    attributes: Mapping[str, str]
    data: Any

    @property
    def type(self) -> str:
        """The CloudEvent type."""
        return self.attributes.get("type", "")


class EventRecorder:
    """An HTTP server on loopback with its Trigger; an async context manager."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._name = f"event-recorder-{os.getpid()}"
        self._events: deque[RecordedEvent] = deque(maxlen=_MAX_EVENTS)
        self._arrived = asyncio.Condition()
        self._server = HttpServer(self._handle_event, **HEADER_LIMITS)

    @staticmethod
    async def remove_stale_triggers(client: Client) -> None:
        """Delete the Triggers of killed recorders, which would turn every event into a dead letter."""
        await client.api("DELETE", f"{TRIGGERS}?labelSelector={_LABEL}")

    async def __aenter__(self) -> Self:
        """Start listening, create the Trigger and return when it is ready."""
        await self._server.start()
        try:
            await self._client.api("POST", TRIGGERS, self._trigger(f"{self._server.url}/"))
            await self._wait_until_ready()
        except BaseException:
            await self._stop()
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Delete the Trigger and stop listening."""
        await self._stop()

    async def _stop(self) -> None:
        try:
            with contextlib.suppress(ClientError, OSError):  # the platform may already have stopped
                await self._client.api("DELETE", f"{TRIGGERS}/{self._name}")
        finally:
            await self._server.stop()

    def _trigger(self, uri: str) -> dict[str, Any]:
        return {
            "apiVersion": "eventing.knative.dev/v1",
            "kind": "Trigger",
            "metadata": {"name": self._name, "namespace": NAMESPACE, "labels": {_LABEL: ""}},
            "spec": {"broker": BROKER, "subscriber": {"uri": uri}},
        }

    async def _wait_until_ready(self) -> None:
        field = f"metadata.name={self._name}"
        while True:
            items = (await self._client.api("GET", f"{TRIGGERS}?fieldSelector={field}"))["items"]
            conditions = items[0].get("status", {}).get("conditions", []) if items else []
            if any(c["type"] == "Ready" and c["status"] == "True" for c in conditions):
                return
            await asyncio.sleep(0.01)

    async def _handle_event(self, request: web.BaseRequest) -> web.Response:
        attributes = {
            name.lower().removeprefix("ce-"): value
            for name, value in request.headers.items()
            if name.lower().startswith("ce-")
        }
        body = await read_at_most(request.content, _MAX_DATA_BYTES) or b""
        await request.release()
        try:
            data = json.loads(body) if body else None
        except ValueError:
            data = body.decode(errors="replace")
        async with self._arrived:
            self._events.append(RecordedEvent(attributes, data))
            self._arrived.notify_all()
        return web.Response(status=202)

    async def wait_for(self, matches: Callable[[RecordedEvent], bool]) -> RecordedEvent:
        """Return the first past or future event that matches. There is no timeout."""
        async with self._arrived:
            while True:
                for event in self._events:
                    if matches(event):
                        return event
                await self._arrived.wait()
