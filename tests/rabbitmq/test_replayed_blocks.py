"""Tests that real blocks can test a parser under `amqp` delivery: in a replay test, and as invocations."""

import asyncio
import io
import json
from functools import partial

import aiohttp
import pytest

from automation.events.size_limits import MAX_DATA_BYTES
from benchmarks.parsers.backend import SOURCE
from benchmarks.parsers.environment import CONSUMER, start_environment
from kn_lambda import Pending
from local.emulator.node import confinement
from tests.support.blocks import generate_block
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.skipif(
    not confinement.is_supported(), reason="needs Landlock of Linux 5.19 or newer"
)

NAME, SPEC = "shop/parser", {"on": ["block"], "scaling": {"minReplicas": 1, "maxReplicas": 1}}
CODE = """def handler(block):
    transactions = block["transactions"]
    return {"transactions": transactions, "total": sum(each["value"] for each in transactions)}
"""
WRONG_CODE = CODE.replace('"total": ', '"total": (block["number"] == 1) + ')


async def list_succeeded(client):
    return [run for run in await asyncio.to_thread(client.list_runs, NAME) if run["state"] == "succeeded"]


async def test_replay_test_finds_a_wrong_amount_in_stored_blocks(rabbit, tmp_path):
    async with start_environment(rabbit, tmp_path) as environment:
        client = environment.background_client
        await asyncio.to_thread(client.deploy, NAME, CODE, spec=SPEC)
        for number in range(3):
            block = generate_block(number, 2_000_000, amounts="integers")
            await asyncio.to_thread(client.publish, "block", block, tenant=None, source=SOURCE)
        await eventually_async(partial(list_succeeded, client), 120, until=lambda runs: len(runs) == 3)

        with pytest.raises(
            Pending, match=r"last 3 invocations, 2 return the same response, 1 differs \(total\)"
        ):
            await asyncio.to_thread(client.deploy, NAME, WRONG_CODE, spec=SPEC | {"replayTest": True})


async def test_largest_invocation_passes_the_brokers_ingress(rabbit, tmp_path):
    attributes = {"specversion": "1.0", "id": "1", "source": "chain", "subject": NAME}
    event = {**attributes, "type": "io.knative.lambda.invoke.async", "data": "я" * (MAX_DATA_BYTES // 2)}
    code = f"def handler(text): assert text == 'я' * {len(event['data'])}"
    async with start_environment(rabbit, tmp_path) as environment, aiohttp.ClientSession() as http:
        client = environment.background_client
        await asyncio.to_thread(client.deploy, NAME, code, spec=SPEC)
        async with http.post(
            f"http://127.0.0.1:{environment.variables[CONSUMER]['PORT']}/",
            data=io.BytesIO(json.dumps(event, ensure_ascii=False).encode()),
            headers={"content-type": "application/cloudevents+json"},
        ) as response:
            assert response.status == 202

        await eventually_async(partial(list_succeeded, client), 120)
