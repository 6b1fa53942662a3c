"""Ordered functions with real parsers, through two consumers."""

import asyncio
import contextlib
import json
from functools import partial

import httpx
import pytest

from benchmarks.parsers.backend import BLOCK_TYPE, SOURCE
from benchmarks.parsers.environment import CONTROL_PLANE
from kn_lambda import Client, JsonText, Unavailable
from tests.rabbitmq.chain import start_chain
from tests.support.blocks import encode_block, generate_block
from tests.support.ordered_parser import ALWAYS, EXPENSIVE_FILTER, MANY_ACCOUNTS, OrderedParser
from tests.support.waiting import eventually_async

BACKLOG_BYTES = 8_000_000


class Stream:
    """Sends each event after the previous one's 202."""

    def __init__(self, chain, folder):
        self.chain, self.sent, self.folder = chain, [], folder

    async def deploy(self, tenant, *, ordered=True, **spec):
        parser = OrderedParser(self.folder, tenant)
        await self.chain.deploy(tenant, parser.code, ordered=ordered, **spec)
        return parser

    async def send(self, name, size_bytes=600, *, tenant=None, invokes=False):
        block = generate_block(len(self.sent), size_bytes, amounts="integers") | {"name": name}
        client = Client(self.chain.url, self.chain.token, timeout=120)
        publish = partial(client.publish, BLOCK_TYPE, tenant=tenant, source=SOURCE, id=name)
        invocation = {"ce-type": "io.knative.lambda.invoke.async", "ce-subject": f"{tenant}/parser"}

        async def try_once():
            with contextlib.suppress(Unavailable, httpx.HTTPError):
                if invokes:
                    return await self.chain.post(name, encode_block({"payload": block}), invocation)
                return await asyncio.to_thread(publish, JsonText(encode_block(block)))

        await eventually_async(try_once, 120)
        self.sent.append(name)

    async def read_status(self, tenant):
        return (await self.chain.request("GET", f"/functions/{tenant}/parser"))["status"]

    async def wait_until_blocked(self, tenant, event_id):
        def is_blocked(status):
            return status["backlog"].get("blocked_by", {}).get("event_id") == event_id

        return await eventually_async(partial(self.read_status, tenant), 120, until=is_blocked)

    async def purge(self, tenant):
        purge = partial(self.chain.request, "DELETE", f"/functions/{tenant}/parser/backlog")
        return await eventually_async(purge, 60)

    async def restart(self, *roles):
        for role in roles:
            await self.chain.environment.kill(role)
        for role in roles:
            await self.chain.environment.start(role)

    def list_failures(self, tenant):
        outcomes = self.chain.outcomes.items()
        return [each for (owner, _), found in outcomes if owner == tenant for each in found if each["error"]]

    async def list_dead_letters(self):
        return [each["event_id"] for each in (await self.chain.request("GET", "/api/dlq/letters"))["letters"]]


@pytest.fixture
async def stream(rabbit, tmp_path, monkeypatch):
    async with start_chain(rabbit, tmp_path, monkeypatch, backlog_bytes=BACKLOG_BYTES) as chain:
        yield Stream(chain, tmp_path)


async def wait_until_done(parser, names):
    await eventually_async(lambda: parser.done, 180, until=lambda done: done[-1:] == names[-1:])
    assert (parser.started, parser.done) == (names, names)


async def test_events_of_all_kinds_run_in_order_through_failures_and_kills(stream):
    environment, parser = stream.chain.environment, await stream.deploy("acme")
    await stream.deploy("plain", ordered=False)
    parser.fail({"1a": ["temporary"] * 2, "2b": ["crash"], "3c": ["status", "permanent"]})

    async def send_several(number):
        await stream.send(f"{number}a", 2_000_000)
        await stream.send(f"{number}b")
        await stream.send(f"{number}c", 100_000, tenant="acme")
        await stream.send(f"{number}d", 12_000, tenant="acme", invokes=True)
        await stream.send(f"{number}e", 12_000)

    await send_several(1)
    for number, role in enumerate((*environment.consumers, CONTROL_PLANE), 2):
        await asyncio.gather(stream.restart(role), send_several(number))
    stream.chain.failing_methods = {"PUT"}
    await send_several(5)

    await wait_until_done(parser, stream.sent)
    for name in stream.sent:
        await stream.chain.wait_for_outcome("acme", name, lambda outcome: outcome["succeeded"])
    assert {(each["event"]["id"], each["willReplay"]) for each in stream.list_failures("acme")} == {
        ("3c", True)
    }
    assert await stream.list_dead_letters() == []


async def test_failure_blocks_only_its_function_until_a_fix_or_a_purge(stream):
    chain, parser, other = stream.chain, await stream.deploy("acme"), await stream.deploy("other")
    parser.fail({"b": ["permanent"] * ALWAYS, "d": ["permanent"] * ALWAYS})
    for name in "abcde":
        await stream.send(name, 100_000)
    await wait_until_done(other, stream.sent)

    status = await stream.wait_until_blocked("acme", "b")
    condition = status["conditions"][0]
    assert (status["state"], condition["reason"], status["backlog"]["events"]) == ("failing", "Blocked", 4)
    assert "unknown log format" in condition["cause"]
    listed = (await chain.request("GET", "/functions?third_party_id=acme"))["functions"][0]["status"]
    assert listed["conditions"][0]["title"] == condition["title"]
    searches = [await chain.request("GET", f"/event-status?event_id={name}") for name in "bc"]
    assert searches[0]["message"].startswith("the event waits for its next attempt, and blocks acme/parser")
    assert "the event may be waiting in the blocked backlog of acme/parser" in searches[1]["notes"]
    async with httpx.AsyncClient(trust_env=False) as http:
        url = f"http://127.0.0.1:{chain.environment.variables['consumer']['PORT']}/metrics"
        await eventually_async(
            partial(http.get, url), until=lambda page: 'name="acme/parser"} 1' in page.text
        )

    # The report outlasts the replica that made it.
    for role in chain.environment.consumers:
        attempts = len(parser.read("start"))
        await stream.restart(role)
        await eventually_async(lambda count=attempts: len(parser.read("start")) > count + 1, 120)
    parser.fail({"d": ["permanent"] * ALWAYS})
    await stream.wait_until_blocked("acme", "d")
    await chain.wait_for_outcome("acme", "d")
    failures = [(each["event"]["id"], each["willReplay"]) for each in stream.list_failures("acme")]
    assert failures == [("b", True), ("d", True)]
    assert {(each["revision"], each["event"]["source"]) for each in stream.list_failures("acme")} == {
        (1, SOURCE)
    }

    assert (await stream.purge("acme"))["purged"] == 2
    await stream.send("f")
    await eventually_async(lambda: parser.done[-1] == "f", 60)
    assert (parser.started, parser.done) == ([*"abcdf"], [*"abcf"])
    await eventually_async(
        partial(stream.read_status, "acme"), until=lambda now: not now["backlog"]["events"]
    )


async def test_function_stops_at_an_overflow(stream):
    chain, parser = stream.chain, await stream.deploy("acme")
    await stream.deploy("other")
    parser.fail({"0": ["permanent"] * ALWAYS})
    chain.failing_methods = {"PUT"}  # Copies fill a backlog sooner.

    async def send_until_missed():
        await stream.send(str(len(stream.sent)), 500_000)
        return [each for each in stream.list_failures("acme") if not each["willReplay"]]

    missed, *_ = await eventually_async(send_until_missed, 120)
    first = min(map(int, await stream.list_dead_letters()), default=int(missed["event"]["id"]))
    assert "no room" in missed["error"]["message"]
    with pytest.raises(httpx.HTTPStatusError, match="429"):
        await chain.post("own", b"{}", {"ce-thirdpartyid": "acme"})
    parser.fail({})

    status = await stream.wait_until_blocked("acme", str(first))
    await stream.send("after the gap")
    assert (status["backlog"]["blocked_by"]["gap"], parser.started) == (True, stream.sent[:first])

    await stream.purge("acme")
    await stream.send("after the purge")
    await wait_until_done(parser, [*stream.sent[:first], "after the purge"])


async def test_failed_filter_and_expired_data_are_gaps(stream):
    chain, on = stream.chain, [{"type": BLOCK_TYPE, "filters": [{"not": EXPENSIVE_FILTER}]}]
    parser = await stream.deploy("acme", on=on)
    unordered = OrderedParser(stream.folder, "plain")
    await chain.deploy("plain", unordered.code, on=on)
    await stream.send("a")
    reply = await chain.post("b", b"{}", {f"ce-{name}": text for name, text in MANY_ACCOUNTS.items()})
    await stream.send("c")

    assert reply["takers"] == ["acme/parser", "plain/parser"]
    status = await stream.wait_until_blocked("acme", "b")
    assert (status["backlog"]["blocked_by"]["gap"], "a filter failed" in json.dumps(status)) == (True, True)
    for tenant in ("acme", "plain"):
        outcome = await chain.wait_for_outcome(tenant, "b")
        assert (outcome["willReplay"], "a filter failed" in outcome["error"]["message"]) == (False, True)
    await eventually_async(stream.list_dead_letters, until=lambda letters: letters == ["b", "b"])
    await eventually_async(lambda: sorted(unordered.done) == ["a", "c"])
    assert parser.started == ["a"]

    await stream.purge("acme")
    parser.fail({"d": ["permanent"] * ALWAYS})
    for name in "def":
        await stream.send(name, 100_000)
    await eventually_async(lambda: len(unordered.done) == 5)
    objects = chain.environment.s3.objects
    for key in [key for key in chain.stored_keys if b'"name":"e"' in objects[key].data]:
        del objects[key]
    await stream.restart(*chain.environment.consumers)  # They have the data in memory.
    parser.fail({})

    status = await stream.wait_until_blocked("acme", "e")
    assert (status["backlog"]["blocked_by"]["gap"], parser.started) == (True, ["a", "d"])
    outcome = await chain.wait_for_outcome("acme", "e")
    assert (outcome["willReplay"], "has expired" in outcome["error"]["message"]) == (False, True)


async def test_pause_keeps_the_order_and_turning_it_off_loses_nothing(stream):
    chain, parser = stream.chain, await stream.deploy("acme")
    await chain.request("PUT", "/functions/acme/parser/pause", json={})

    async def send_until_waiting():
        await stream.send(str(len(stream.sent)), 50_000)
        return (await stream.read_status("acme"))["backlog"]["events"] > 10

    await eventually_async(send_until_waiting, 120)
    assert not [key for key in chain.environment.s3.objects if "/runs/held/" in key]
    await chain.request("DELETE", "/functions/acme/parser/pause")
    await wait_until_done(parser, stream.sent)

    parser.fail({"a": ["permanent"] * ALWAYS})
    for name in "abc":
        await stream.send(name, 50_000)
    await stream.wait_until_blocked("acme", "a")
    await chain.deploy("acme", parser.code, ordered=False)

    await eventually_async(lambda: {"b", "c"} <= {*parser.done}, 120)
    await eventually_async(stream.list_dead_letters, 60, until=lambda letters: letters == ["a"])
