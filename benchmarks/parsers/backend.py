"""The operator's backend, which publishes blocks and receives their outcomes."""

import asyncio
import base64
import contextlib
import hmac
import json
import math
import os
import time
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass, field
from typing import Any, Final

from aiohttp import web

from kn_common.ports import reserve_port
from kn_lambda import Client, Unavailable

BLOCK_TYPE: Final = "block.mined"
SOURCE: Final = "chain"
_SECRET: Final = os.urandom(32)
CALLBACK_KEY: Final = f"whsec_{base64.b64encode(_SECRET).decode()}"
SMALL_BYTES: Final = 600
_LOG_BYTES: Final = 145


def build_block(size_bytes: int, **fields: Any) -> dict[str, Any]:
    """Return an event's data of about this size."""
    logs = [
        {"index": index, "address": os.urandom(20).hex(), "data": os.urandom(32).hex()}
        for index in range(size_bytes // _LOG_BYTES)
    ]
    return {"block": uuid.uuid4().hex, "logs": logs, **fields}


@dataclass
class Block:
    """A published event and its outcomes."""

    sent_at: float = field(default_factory=time.monotonic)
    tenants: frozenset[str] = frozenset()
    """The tenants of its subscribers. Empty unless the platform has accepted it."""
    latencies: dict[str, float] = field(default_factory=dict)
    """Seconds until the backend accepted each tenant's first outcome."""
    errors: dict[str, Any] = field(default_factory=dict)
    """The error of each tenant that has had a failure."""
    discarded: set[str] = field(default_factory=set)
    """The tenants whose outcome says that the event was not kept."""
    kept: Counter[str] = field(default_factory=Counter)
    """How many failures of each tenant have left a dead letter."""
    refused: set[str] = field(default_factory=set)
    """The tenants whose outcome the backend has refused."""
    result: Any = None
    """What each parser must return, if that is known."""
    wrong: set[str] = field(default_factory=set)
    """The tenants with an outcome that lacks that result."""

    @property
    def missing(self) -> frozenset[str]:
        """The tenants that have no outcome yet."""
        return self.tenants.difference(self.latencies)


class Backend:
    """Accepts a signed callback after `delay_seconds`, unless it belongs to one of `refused_tenants`."""

    def __init__(self, host: str, port: int) -> None:
        self.url = f"http://{host}:{port}"
        self.blocks: dict[str, Block] = {}
        self.block_seconds = 1.0
        self.delay_seconds = 0.0
        self.refused_tenants: Collection[str] = ()
        self.secret = _SECRET
        self.rate_limit = math.inf
        """Further callbacks in the same second get 429."""
        self.error_statuses = Counter[int]()
        self.peak_callbacks = self.duplicates = 0
        self._second = self._callbacks_in_second = 0
        self._active_callbacks = 0
        self._host, self._port = host, port
        self._runner = web.ServerRunner(web.Server(self._receive, access_log=None))

    async def start(self) -> None:
        """Listen for callbacks."""
        await self._runner.setup()
        await web.TCPSite(self._runner, self._host, self._port, backlog=1024).start()

    async def stop(self) -> None:
        """Refuse connections until the next `start`."""
        await self._runner.cleanup()

    async def publish(self, client: Client, size_bytes: int = SMALL_BYTES, **fields: Any) -> Block:
        """Publish a block to all tenants. Raises ClientError."""
        data = build_block(size_bytes, **fields)
        return await self._publish(client, BLOCK_TYPE, data["block"], data, Block())

    async def publish_data(self, client: Client, event_type: str, data: Any, result: Any) -> Block:
        """Publish data for which each subscriber must return this result. Raises ClientError."""
        return await self._publish(client, event_type, uuid.uuid4().hex, data, Block(result=result))

    async def _publish(
        self, client: Client, event_type: str, event_id: str, data: Any, block: Block
    ) -> Block:
        self.blocks[event_id] = block
        event = await asyncio.to_thread(
            client.publish, event_type, data, tenant=None, source=SOURCE, id=event_id
        )
        block.tenants = frozenset(name.partition("/")[0] for name in event.subscribers)
        return block

    def count_rejected(self) -> int:
        """Return how many blocks the platform has not accepted."""
        return sum(not block.tenants for block in self.blocks.values())

    async def stream(
        self, client: Client, seconds: float, size_bytes: int = SMALL_BYTES, **fields: Any
    ) -> list[Block]:
        """Publish a block every `block_seconds`, whether or not the previous one has its outcomes.

        A block that the platform does not accept has no tenants.
        """
        blocks, started_at = [], time.monotonic()
        for number in range(1, round(seconds / self.block_seconds) + 1):
            try:
                blocks.append(await self.publish(client, size_bytes, **fields))
            except Unavailable:
                blocks.append(Block())
            await asyncio.sleep(started_at + number * self.block_seconds - time.monotonic())
        return blocks

    async def wait_for_outcomes(self, blocks: Collection[Block], seconds: float = 120) -> int:
        """Wait for all outcomes that are not being refused, and return how many are still missing."""
        deadline = time.monotonic() + seconds
        while True:
            missing = sum(len(block.missing.difference(self.refused_tenants)) for block in blocks)
            if not missing or time.monotonic() > deadline:
                return missing
            await asyncio.sleep(0.02)

    async def _receive(self, request: web.BaseRequest) -> web.Response:
        body, headers = await request.content.read(), request.headers
        content = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
        digest = base64.b64encode(hmac.digest(self.secret, content, "sha256")).decode()
        if headers["webhook-signature"] != f"v1,{digest}":
            return self._reject(400)  # As in the examples of the signature's libraries.
        if (second := int(time.monotonic())) != self._second:
            self._second, self._callbacks_in_second = second, 0
        self._callbacks_in_second += 1
        if self._callbacks_in_second > self.rate_limit:
            return self._reject(429)
        outcome = json.loads(body)
        block = self.blocks[outcome["event"]["id"]]
        if (tenant := outcome["tenant"]) in self.refused_tenants:
            block.refused.add(tenant)
            return self._reject(500)
        self._active_callbacks += 1
        self.peak_callbacks = max(self.peak_callbacks, self._active_callbacks)
        await asyncio.sleep(self.delay_seconds)
        self._active_callbacks -= 1
        self.duplicates += tenant in block.latencies
        block.latencies.setdefault(tenant, time.monotonic() - block.sent_at)
        if block.result is not None and outcome.get("result") != block.result:
            block.wrong.add(tenant)
        if outcome.get("eventDiscarded"):
            block.discarded.add(tenant)
        if outcome["error"]:
            block.errors[tenant] = outcome["error"]
            block.kept[tenant] += not outcome.get("eventDiscarded")
        return web.Response(status=204)

    def _reject(self, status: int) -> web.Response:
        self.error_statuses[status] += 1
        return web.Response(status=status)


@contextlib.asynccontextmanager
async def serve_backend(host: str = "127.0.0.1") -> AsyncIterator[Backend]:
    """Run a backend on a port that stays the same after an outage."""
    with reserve_port() as port:
        await (backend := Backend(host, port)).start()
        try:
            yield backend
        finally:
            await backend.stop()
