"""Sends real blocks to the platform or to Celery, and checks their results."""

import asyncio
import itertools
from collections.abc import Collection
from typing import Any, Final, NamedTuple, Protocol

from benchmarks.parsers.backend import Backend
from benchmarks.parsers.celery_peer import Celery
from kn_lambda import Client, JsonText
from tests.support.blocks import encode_block, generate_block, sum_transfers

_DISTINCT_BLOCKS: Final = 8
_OUTCOME_SECONDS: Final = 300


class Platform(Protocol):
    """An environment that takes blocks."""

    client: Client
    backend: Backend


class RealBlock(NamedTuple):
    """A block as a node sends it, and what frameworks/transfers.py must return for it."""

    text: bytes
    result: dict[str, Any]


class Chain:
    """Repeats a few blocks of one size. They are generated first, so that this costs no measured time."""

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        blocks = (generate_block(number, size_bytes) for number in range(1, _DISTINCT_BLOCKS + 1))
        self._blocks = itertools.cycle(
            [
                RealBlock(encode_block(block), {"hash": block["hash"], "total": sum_transfers(block)})
                for block in blocks
            ]
        )

    async def send(
        self, platform: Platform, event_type: str, parsers: int, count: int, hanging: Collection[str] = ()
    ) -> None:
        """Publish at most a block a second, each after the previous one's results from these many parsers."""
        for text, result in itertools.islice(self._blocks, count):
            await asyncio.gather(
                self._publish(platform, event_type, RealBlock(text, result), parsers, hanging),
                asyncio.sleep(platform.backend.block_seconds),
            )

    async def send_tasks(self, celery: Celery, count: int) -> None:
        """Do the same with a task for each of Celery's parsers."""
        for text, result in itertools.islice(self._blocks, count):
            results = await celery.send(text)
            assert results == [result] * celery.parsers, f"Celery's results are wrong: {results}"

    @staticmethod
    async def _publish(
        platform: Platform, event_type: str, sent: RealBlock, parsers: int, hanging: Collection[str]
    ) -> None:
        block = await platform.backend.publish_data(
            platform.client, event_type, JsonText(sent.text), sent.result
        )
        assert len(block.tenants) == parsers + len(hanging), f"the block has {len(block.tenants)} subscribers"
        block.tenants = block.tenants.difference(hanging)
        if missing := await platform.backend.wait_for_outcomes([block], _OUTCOME_SECONDS):
            raise TimeoutError(f"{missing} outcomes of a block did not arrive")
        wrong = {tenant: block.errors.get(tenant) for tenant in block.wrong & block.tenants}
        assert not wrong, f"results are wrong, with these errors: {wrong}"
