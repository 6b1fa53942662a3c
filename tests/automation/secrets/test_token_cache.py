"""Requests share the reads of the stored tokens, and steady requests do not wait for them."""

import asyncio
import json
import time
from unittest.mock import Mock

import pytest

from automation.secrets.stored_tokens import CACHE_SECONDS, StoredTokens, parse_tokens

pytestmark = pytest.mark.virtual_clock

FIELDS = dict.fromkeys(("hash", "name", "issuer", "tenant", "created_by", "created_at"), "")
DOCUMENT = json.dumps({"a": {"id": "a", "rights": [], **FIELDS}})
READ_SECONDS = 0.5


class SlowTokens(StoredTokens):
    reads = 0

    async def read_all(self):
        self.reads += 1
        await asyncio.sleep(READ_SECONDS)
        return parse_tokens(DOCUMENT)


async def test_waiters_of_a_read_continue_in_one_turn_of_the_loop():
    tokens = SlowTokens(Mock(), Mock())
    requests = [asyncio.create_task(tokens.load("a")) for _ in range(100)]

    await asyncio.wait(requests, return_when=asyncio.FIRST_COMPLETED)

    assert (all(request.done() for request in requests), tokens.reads) == (True, 1)


async def test_steady_requests_do_not_wait():
    tokens = SlowTokens(Mock(), Mock())
    await tokens.load("a")
    for _ in range(int(3 * CACHE_SECONDS / 0.1)):
        await asyncio.sleep(0.1)
        began = time.monotonic()
        await tokens.load("a")
        assert time.monotonic() - began < 0.01
    await tokens.load("unknown")

    assert tokens.reads > 3
