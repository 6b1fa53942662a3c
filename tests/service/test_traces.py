"""The tree of a trace in the API, the CLI and the console, and the console's search across functions."""

import json
import re

import pytest

from automation.runs import traces
from tests.service.console_helpers import assert_shows, page_text
from tests.service.rest_harness import TOKEN
from tests.service.tenant_harness import ACME, SHOP, TOKEN_FILE, client_for
from tests.service.trace_harness import report_payment


@pytest.fixture
async def world(make):
    world = make(console=True)
    world.write_tokens(*TOKEN_FILE)
    await report_payment(world)
    runs = (await client_for(world).json("/runs", all="true", correlation_id="pay_14"))["runs"]
    world.ids = {run["parser_id"]: run["id"] for run in runs}
    return world


async def test_each_run_has_the_same_tree_of_its_own_tenant(world):
    ids = world.ids
    for token, selected in ((TOKEN, "webhook"), (SHOP, "notify")):
        trace = await client_for(world, token).json(f"/runs/{ids[selected][:8]}/trace")
        fields = ("parser_id", "parent", "depth", "offset_ms", "duration_ms", "attempts")
        assert [tuple(run[name] for name in fields) for run in trace["runs"]] == [
            ("webhook", None, 0, 0, 41, 1),
            ("dispatcher", ids["webhook"], 1, 52, 12, 1),
            ("ledger", ids["dispatcher"], 2, 80, 230, 1),
            ("notify", ids["dispatcher"], 2, 85, 3, 2),
        ]
        assert [run["parser_id"] for run in trace["runs"] if run["selected"]] == [selected]
        assert (trace["correlation_id"], trace["complete"]) == ("pay_14", True)
    assert await client_for(world, ACME).status(f"/runs/{ids['webhook']}/trace") == 404


@pytest.mark.parametrize("limit", ["MAX_RUNS", "MAX_FUNCTIONS"])
async def test_trace_at_a_limit_is_marked_and_has_the_requested_run(world, monkeypatch, limit):
    monkeypatch.setattr(traces, limit, 2)
    trace = await client_for(world).json(f"/runs/{world.ids['ledger']}/trace")
    assert (trace["complete"], sum(run["selected"] for run in trace["runs"])) == (False, 1)
    assert_shows(await client_for(world).get(f"/console/runs/{world.ids['ledger']}/way"), "may be missing")


async def test_runs_show_prints_the_tree(world, terminal):
    kn, ids = await terminal(world), world.ids
    lines = (await kn("runs", "show", ids["dispatcher"]))[1].splitlines()[-4:]
    assert [
        re.split(r"(?<=\S) {2,}(?![├└])", line.replace(ids[name][:8], "ID"))[:7]
        for line, name in zip(lines, ("webhook", "dispatcher", "ledger", "notify"), strict=True)
    ] == [
        ["shop/webhook", "ID", "+0 ms", "41 ms", "1", "succeeded", "POST /payments 202"],
        ["└─ shop/dispatcher (this run)", "ID", "+52 ms", "12 ms", "1", "succeeded", "payment.received"],
        ["   ├─ shop/ledger", "ID", "+80 ms", "230 ms", "1", "succeeded", "payment.checked"],
        ["   └─ shop/notify", "ID", "+85 ms", "3.0 ms", "2", "failed", "payment.checked"],
    ]
    assert "TRACE" not in (await kn("runs", "show", ids["intruder"]))[1]
    assert len(json.loads((await kn("runs", "show", ids["notify"], "-o", "json"))[1])["trace"]["runs"]) == 4


async def test_console_searches_all_functions_of_the_readers_tenants(world):
    async def search(token, text):
        page = await client_for(world, token).get("/console/runs", params={"text": text, "all": "true"})
        assert_shows(page, "Runs")
        return sorted(re.findall(r"(?:shop|acme)/\w+", page_text(page)))

    shop = ["shop/dispatcher", "shop/ledger", "shop/notify", "shop/webhook"]
    assert await search(TOKEN, "pay_14") == ["acme/intruder", *shop]
    assert (await search(SHOP, "pay_14"), await search(ACME, "pay_14")) == (shop, ["acme/intruder"])
    assert await search(TOKEN, "keyerror") == ["shop/notify"]
