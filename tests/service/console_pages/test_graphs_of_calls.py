"""Graphs of calls on functions' pages and in their list, from a server that answers as Prometheus does.

https://prometheus.io/docs/prometheus/latest/querying/api/#range-queries
"""

import asyncio
import re
import threading
from types import SimpleNamespace
from xml.etree import ElementTree

import pytest

from automation.adapters import observability as adapter
from automation.calls import statistics
from components.settings.functions import FunctionSettings
from tests.service.clients import eventually
from tests.service.console_world import HOSTILE, shows, words
from tests.service.rest_world import client_of
from tests.tinyserver import Answer

PAGE = "/console/functions/tp1/p1"


@pytest.fixture
def prometheus(other_program):
    """Has `series`, a list of (labels, value of each step); `is_quick` holds its answers back."""

    def answer(request):
        assert request.path == "/api/v1/query_range"
        other_program.is_quick.wait(20)
        start, end, step = (float(request.query[name]) for name in ("start", "end", "step"))
        moments = [start + step * at for at in range(int((end - start) / step + 1e-6) + 1)]
        series = other_program.series
        found = [{"metric": labels, "values": [[at, one] for at in moments]} for labels, one in series]
        return Answer(200, {"status": "success", "data": {"resultType": "matrix", "result": found}})

    other_program.handler, other_program.series, other_program.is_quick = answer, [], threading.Event()
    other_program.is_quick.set()
    yield other_program
    other_program.is_quick.set()


@pytest.fixture
async def client(prometheus, make, monkeypatch):
    monkeypatch.setattr(statistics, "MAX_WAIT_SECONDS", 20)
    calls = adapter.PrometheusHistory(prometheus.url, "knative-lambda-local", seconds=2)
    settings = {"functions": FunctionSettings(prometheus_uri=prometheus.url)}
    world = make(console=True, settings=settings, parts={"calls": calls})
    await world.send(world.build_start())
    return client_of(world)


def of_the_hour(prometheus):
    return [one.query for one in prometheus.requests if one.query["step"] != "3600"]


def chart(page):
    return ElementTree.fromstring(re.search(r"(?s)<svg.*?</svg>", page.text)[0])


async def test_the_list_has_a_day_of_calls_from_one_query_in_five_minutes(client, prometheus, monkeypatch):
    monkeypatch.setattr(statistics, "CACHE_SECONDS", 0)
    monkeypatch.setattr(adapter, "time", clock := SimpleNamespace(time=lambda: 1_700_000_123.0))
    function = {"function": "lambda-tp1-p1"}
    prometheus.series = [(function | {"status": "success"}, "50"), (function | {"status": "error"}, "2")]

    *_, page = [await client.get("/console") for _ in range(3)]

    shows(page, "Last 24 hours Invocations tp1/ p1")
    assert chart(page).get("aria-label") == "1,248 invocations, 48 failed"
    assert ([bars.get("d").count("M") for bars in chart(page)], "1,248" in words(page)) == ([24, 24], True)
    (asked,) = [one.query for one in prometheus.requests]
    assert (float(asked["start"]) + 23 * 3600, float(asked["end"])) == (1_700_000_100, 1_700_000_100)

    clock.time = lambda: 1_700_000_400.0
    prometheus.handler = lambda request: Answer(400, {"status": "error", "error": HOSTILE})
    shows(page := await client.get("/console"), "tp1/")
    assert "Last 24 hours" not in page.text
    shows(await client.get(PAGE), f"Unavailable: cannot query Prometheus for invocations: {HOSTILE}")


async def test_a_graph_has_the_last_hour_from_one_query_that_holds_no_page_up(
    client, prometheus, monkeypatch
):
    values = {"calls": "12", "errors": "1", "median": "0.0123", "slow": "NaN", "instances": "2"}
    prometheus.series = [({"series": name}, value) for name, value in values.items()]
    for is_quick, fresh_seconds, said, queries in [
        *[(False, 60, "Unavailable: invocation statistics are being computed", 1)] * 2,
        (True, 60, "Invocations 720 Failed 60 Replicas 2 12 per minute", 1),
        (False, 0, "in the last hour, peaking at 12: 720, of which 60 failed.", 2),  # what was known before
    ]:
        monkeypatch.setattr(statistics, "MAX_WAIT_SECONDS", 10 if is_quick else 0.02)
        monkeypatch.setattr(statistics, "CACHE_SECONDS", fresh_seconds)
        prometheus.is_quick.set() if is_quick else prometheus.is_quick.clear()

        shows(page := await client.get(PAGE), said)
        await client.get("/console")  # whose own query takes the place of no other

        await eventually(lambda queries=queries: len(of_the_hour(prometheus)) == queries)
    assert 'function="lambda-tp1-p1"' in of_the_hour(prometheus)[0]["query"]
    assert not re.search(r"<style| style=| on[a-z]+=", page.text)

    prometheus.series = []
    prometheus.is_quick.set()
    monkeypatch.setattr(statistics, "MAX_WAIT_SECONDS", 10)
    while "No invocations in the last hour." not in words(await client.get(PAGE)):
        await asyncio.sleep(0.01)
