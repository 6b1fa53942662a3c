"""Real blocks to real parsers with `eventingStoredData`, through two consumers, while parts fail."""

import asyncio
import json
from functools import partial

import pytest

from automation.events import stored_data
from benchmarks.delivery.paths import run_program
from benchmarks.parsers.environment import CONSUMER, CONTROL_PLANE
from tests.rabbitmq.chain import BROKEN, SPEC, start_chain
from tests.support.blocks import encode_block, generate_block
from tests.support.releases import PREVIOUS, extract_release
from tests.support.waiting import eventually_async

SINGLE_ATTEMPT = {"retries": {"attempts": 1}}


@pytest.fixture
async def chain(rabbit, tmp_path, monkeypatch):
    async with start_chain(rabbit, tmp_path, monkeypatch) as chain:
        yield chain


async def test_every_result_is_right_through_kills_and_a_failing_bucket(chain):
    environment, tenants = chain.environment, ("plain", "serial")
    await chain.deploy("plain")
    await chain.deploy("serial", scaling=SPEC["scaling"] | {"containerConcurrency": 1})
    await chain.deploy("broken", BROKEN)
    for size_bytes in (600, 12_000, 33_000, 2_000_000, 6_000_000):
        await chain.publish(size_bytes)
    await chain.publish(tenant="plain")
    await chain.require_right_results(*tenants)
    stored_sizes = {len(environment.s3.objects[key].data) for key in chain.stored_keys}
    assert stored_sizes == {33_000, 2_000_000, 6_000_000}

    async def restart(role):
        await environment.kill(role)
        await environment.start(role)

    async def publish_several():
        for size_bytes in (2_000_000, 100_000, 700_000):
            await chain.publish(size_bytes)

    for role in (*environment.consumers, CONTROL_PLANE):
        await publish_several()
        await asyncio.gather(restart(role), publish_several())
    await chain.require_right_results(*tenants)

    # An attempt that the bucket's outage used up would be this function's only one.
    await chain.deploy("once", **SINGLE_ATTEMPT)
    chain.failing_methods = {"GET"}
    waiting = await chain.publish()
    await eventually_async(lambda: chain.refused_requests > 12, 120)
    chain.failing_methods, stored_count = {"GET", "PUT"}, len(chain.stored_keys)
    copied = await chain.publish()
    assert (await chain.wait_for_outcome("once", copied))["succeeded"]
    assert (chain.outcomes["once", waiting], len(chain.stored_keys)) == ([], stored_count)
    chain.failing_methods = set()
    await chain.require_right_results(*tenants, "once")


async def test_dead_letter_has_the_data_until_it_expires(chain):
    await chain.deploy("acme", BROKEN)
    kept, expired = await chain.publish(), await chain.publish()
    for event_id in (kept, expired):
        assert "unknown log format" in (await chain.wait_for_outcome("acme", event_id))["error"]["message"]
    page = await eventually_async(
        partial(chain.request, "GET", "/api/dlq/letters"),
        until=lambda page: {letter["event_id"] for letter in page["letters"]} == {kept, expired},
    )
    paths = {letter["event_id"]: f"/api/dlq/letters/{letter['id']}" for letter in page["letters"]}
    text = encode_block(generate_block(0, 300_000, amounts="integers"))
    objects, keys = chain.environment.s3.objects, chain.stored_keys
    for key in keys:
        if objects[key].data != text:
            del objects[key]

    letter, without_data = [await chain.request("GET", paths[each]) for each in (kept, expired)]

    assert {each["size_bytes"] for each in (*page["letters"], letter)} == {300_000}
    assert (letter["content_type"], letter["truncated"]) == ("application/json", True)
    assert letter["data"].encode() == text[: 64 * 1024]
    assert (without_data["data"], without_data["data_missing"]) == ("", stored_data.EXPIRED)
    for key in keys:
        assert key.rpartition("/")[2] not in json.dumps(
            [page, letter, without_data, [*chain.outcomes.values()]]
        )

    await chain.deploy("acme")
    for role in chain.environment.consumers:  # They still have the data in memory.
        await chain.environment.kill(role)
        await chain.environment.start(role)
    for path in paths.values():
        await eventually_async(partial(chain.request, "POST", f"{path}/replay", json={}), 60)

    success = await chain.wait_for_outcome("acme", kept, lambda outcome: outcome["succeeded"])
    assert success["result"] == chain.expected["acme", kept]
    failure = await chain.wait_for_outcome("acme", expired, lambda outcome: "log format" not in str(outcome))
    assert (failure["succeeded"], failure["error"]["message"]) == (False, stored_data.EXPIRED)


async def test_held_event_has_a_copy_of_its_data(chain):
    await chain.deploy("acme")
    client = chain.environment.background_client
    await asyncio.to_thread(client.set_tenant, "acme", suspended=True)

    async def publish_until_held():
        await chain.publish()
        return [each.data for key, each in chain.environment.s3.objects.items() if "/runs/held/" in key]

    held = await eventually_async(publish_until_held, 120)
    assert max(map(len, held)) > 50_000, "a reference has a few hundred bytes"
    await asyncio.to_thread(client.set_tenant, "acme", suspended=False)

    await chain.require_right_results("acme")


async def test_rolling_update_from_a_release_without_stored_data_fails_no_event(chain, tmp_path):
    environment, release = chain.environment, extract_release(PREVIOUS, tmp_path / "release")
    await chain.deploy("acme", **SINGLE_ATTEMPT)
    replaced = environment.consumers[1]
    await environment.kill(replaced)

    async def is_delivered_without_the_bucket():
        refused, event_id = chain.refused_requests, await chain.publish()
        await eventually_async(lambda: chain.outcomes["acme", event_id] or chain.refused_requests > refused)
        return bool(chain.outcomes["acme", event_id])

    async with run_program(environment.setup, release, "service.consumer", environment.variables[replaced]):
        # As in an update, the old replica is there first.
        await environment.kill(CONSUMER)
        await environment.start(CONSUMER)
        chain.failing_methods = {"GET"}
        for _ in range(8):
            assert await is_delivered_without_the_bucket()
    await environment.start(replaced)
    await eventually_async(is_delivered_without_the_bucket, until=lambda is_copied: not is_copied)
    chain.failing_methods = set()

    await chain.require_right_results("acme")
