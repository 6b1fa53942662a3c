"""Tests that the local platform treats an ordered function as the consumer does."""

import json

import pytest
import pytest_asyncio

from local.deploy import TENANT
from tests.support.ordered_parser import ALWAYS, EXPENSIVE_FILTER, MANY_ACCOUNTS, OrderedParser
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest_asyncio.fixture(loop_scope="session")
async def ordered(parser, kn, tmp_path):
    ordered = OrderedParser(tmp_path, parser.id)
    parser.write(ordered.code)
    spec = {"ordered": True, "on": [{"type": parser.id, "filters": [{"not": EXPENSIVE_FILTER}]}]}
    (parser.folder / "function.yaml").write_text(json.dumps({"spec": spec}))
    await kn(f"deploy {parser.folder}")
    yield ordered
    await kn(f"delete {parser.id} --yes")


@pytest.fixture
def send(parser, operator, session):
    async def send(name, size_bytes=0, **attributes):
        event = {"specversion": "1.0", "id": name, "source": "chain", "type": parser.id, "accounts": "a"}
        event |= {"thirdpartyid": TENANT, "data": {"padding": "x" * size_bytes}, **attributes}
        headers = {"content-type": "application/cloudevents+json"}
        async with operator.post(
            f"{session.addresses.service}/events", json=event, headers=headers
        ) as response:
            assert response.status == 202, await response.text()

    return send


async def test_failure_blocks_until_a_fix_and_a_pause_keeps_the_order(ordered, parser, send, kn, client):
    ordered.fail({"a": ["temporary"], "c": ["status"] * ALWAYS})
    for name, size_bytes in zip("abcd", (900_000, 0, 50_000, 0), strict=True):
        await send(name, size_bytes)

    described = await kn.wait_for_output("is blocked by the event", f"describe {parser.id}")
    assert ("the handler returned status 500" in described.out, "2 events" in described.out) == (True, True)
    await kn(f"pause {parser.id}")
    await kn.wait_for_output("paused", f"describe {parser.id}")
    await send("e")
    ordered.fail({})
    await kn(f"resume {parser.id}")

    await eventually_async(lambda: ordered.done[-1] == "e", 60)
    assert (ordered.started, await client.dead_letters(parser.id)) == ([*"abcde"], [])


async def test_failed_filter_is_a_gap_until_a_purge(ordered, parser, send, kn, client):
    await send("a")
    await send("b", **MANY_ACCOUNTS)
    await send("c")

    await kn.wait_for_output("has missed the event", f"describe {parser.id}")
    (reason,) = await client.dead_letters(parser.id)
    assert "a filter failed" in reason
    assert (await kn(f"backlog purge {parser.id} --yes")).out == "2 events deleted\n"
    await send("d")

    await eventually_async(lambda: ordered.done == ["a", "d"])
    assert ordered.started == ["a", "d"]
