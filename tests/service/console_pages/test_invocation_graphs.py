"""Tests the invocation graphs against a fake Prometheus.

https://prometheus.io/docs/prometheus/latest/querying/api/#range-queries
"""

import asyncio
import re
import threading
import time
from xml.etree import ElementTree

import pytest

from automation.adapters import prometheus as adapter_prometheus
from automation.invocations import statistics
from components.settings.functions import FunctionSettings
from tests.service.console_helpers import HOSTILE, assert_shows, page_text
from tests.service.rest_harness import client_of
from tests.support.tinyserver import Response

pytestmark = pytest.mark.virtual_clock

PAGE = "/console/functions/tp1/p1"


@pytest.fixture
def prometheus(other_program):
    """Serves `series`, a list of (labels, value per step). Responses wait for `is_quick`."""

    def respond(request):
        assert request.path == "/api/v1/query_range"
        other_program.is_quick.wait()
        start, end, step = (float(request.query[name]) for name in ("start", "end", "step"))
        moments = [start + step * at for at in range(int((end - start) / step + 1e-6) + 1)]
        series = other_program.series
        matrix = [{"metric": labels, "values": [[at, value] for at in moments]} for labels, value in series]
        return Response(200, {"status": "success", "data": {"resultType": "matrix", "result": matrix}})

    other_program.handler, other_program.series, other_program.is_quick = respond, [], threading.Event()
    other_program.is_quick.set()
    yield other_program
    other_program.is_quick.set()


@pytest.fixture
async def client(prometheus, make):
    calls = adapter_prometheus.PrometheusHistory(prometheus.url, "knative-lambda-local", seconds=120)
    settings = {"functions": FunctionSettings(prometheus_uri=prometheus.url)}
    world = make(console=True, settings=settings, parts={"calls": calls})
    await world.send(world.build_start())
    return client_of(world)


def hourly_queries(prometheus):
    return [request.query for request in prometheus.requests if request.query["step"] != "3600"]


def chart(page):
    return ElementTree.fromstring(re.search(r"(?s)<svg.*?</svg>", page.text)[0])


async def test_list_graph_uses_one_cached_query(client, prometheus):
    slot_start = (time.time() // statistics.SLOT_SECONDS + 1) * statistics.SLOT_SECONDS
    await asyncio.sleep(slot_start - time.time())
    function = {"function": "lambda-tp1-p1"}
    prometheus.series = [(function | {"status": "success"}, "50"), (function | {"status": "error"}, "2")]

    for _ in range(3):
        await asyncio.sleep(statistics.CACHE_SECONDS + 1)
        page = await client.get("/console")

    assert_shows(page, "Last 24 hours Invocations tp1/ p1")
    assert chart(page).get("aria-label") == "1,248 invocations, 48 failed"
    assert ([bars.get("d").count("M") for bars in chart(page)], "1,248" in page_text(page)) == (
        [24, 24],
        True,
    )
    (query,) = [request.query for request in prometheus.requests]
    assert (float(query["start"]) + 23 * 3600, float(query["end"])) == (slot_start, slot_start)

    await asyncio.sleep(statistics.SLOT_SECONDS)
    prometheus.handler = lambda request: Response(400, {"status": "error", "error": HOSTILE})
    assert_shows(page := await client.get("/console"), "tp1/")
    assert "Last 24 hours" not in page.text
    assert_shows(await client.get(PAGE), f"Unavailable: cannot query Prometheus for invocations: {HOSTILE}")


async def test_hour_graph_does_not_block_page(client, prometheus):
    values = {"calls": "12", "errors": "1", "median": "0.0123", "slow": "NaN", "instances": "2"}
    prometheus.series = [({"series": name}, value) for name, value in values.items()]
    for is_quick, seconds_later, expected, queries in [
        *[(False, 0, "Unavailable: invocation statistics are being computed", 1)] * 2,
        (True, 0, "Invocations 720 Failed 60 Replicas 2 0 5 10 15 60 min ago", 1),
        (
            False,
            statistics.CACHE_SECONDS + 1,
            "in the last hour, peaking at 12: 720, of which 60 failed.",
            2,
        ),  # from the cache
    ]:
        await asyncio.sleep(seconds_later)
        prometheus.is_quick.set() if is_quick else prometheus.is_quick.clear()

        assert_shows(page := await client.get(PAGE), expected)
        await client.get("/console")  # its query must not evict the other

        assert len(hourly_queries(prometheus)) == queries
    assert 'function="lambda-tp1-p1"' in hourly_queries(prometheus)[0]["query"]
    assert not re.search(r"<style| style=| on[a-z]+=", page.text)

    prometheus.series = []
    prometheus.is_quick.set()
    assert_shows(await client.get(PAGE), "No invocations in the last hour.")
