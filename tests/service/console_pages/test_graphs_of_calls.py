"""Graphs of calls on functions' pages and in their list, from a server that answers as Prometheus does.

https://prometheus.io/docs/prometheus/latest/querying/api/#range-queries
"""

import http.server
import json
import re
import threading
import time
import urllib.parse
from types import SimpleNamespace
from xml.etree import ElementTree

import pytest

from automation.adapters import metrics as adapter
from automation.calls import statistics
from tests.service.console_world import HOSTILE, signed_in, words
from tests.service.rest_world import RestWorld

PAGE = "/console/functions/tp1/p1"


class Prometheus(http.server.ThreadingHTTPServer):
    """Has `series`, a list of (labels, value of each step), or says `error`; `answers` holds it up.

    `asked` are the questions of functions' pages, `days` those of the list.
    """

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.asked = []
        self.days = []
        self.series = []
        self.error = None
        self.answers = threading.Event()
        self.answers.set()

    @property
    def url(self):
        return f"http://127.0.0.1:{self.server_address[1]}"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        assert path == "/api/v1/query_range"
        given = dict(urllib.parse.parse_qsl(query))
        (self.server.days if given["step"] == "3600" else self.server.asked).append(given)
        self.server.answers.wait(20)
        start, end, step = (float(given[name]) for name in ("start", "end", "step"))
        moments = [start + step * at for at in range(int((end - start) / step + 1e-6) + 1)]
        found = [
            {"metric": labels, "values": [[moment, value] for moment in moments]}
            for labels, value in self.server.series
        ]
        status, body = 200, {"status": "success", "data": {"resultType": "matrix", "result": found}}
        if self.server.error:
            status, body = 400, {"status": "error", "errorType": "bad_data", "error": self.server.error}
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def prometheus():
    server = Prometheus()
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    yield server
    server.answers.set()
    server.shutdown()
    thread.join()
    server.server_close()


@pytest.fixture
async def client(tmp_path, prometheus):
    world = RestWorld(tmp_path, console=True, metrics_url=prometheus.url)
    await world.send(world.build_start())
    async with signed_in(world) as client:
        yield client
    await world.close()


def section(page):
    return (words(page).partition(" Calls ")[2].partition(" Log ")[0]).removeprefix("Hour Day ")


async def test_a_graph_has_the_calls_of_the_last_hour(client, prometheus):
    prometheus.series = [
        ({"series": "calls"}, "12"),
        ({"series": "errors"}, "1"),
        ({"series": "median"}, "0.0123"),
        ({"series": "slow"}, "NaN"),
        ({"series": "instances"}, "2"),
    ]
    page = await client.get(PAGE)
    chart = ElementTree.fromstring(f"<svg{page.text.partition('<svg')[2].partition('</svg>')[0]}</svg>")

    assert section(page).startswith("Calls 720 Failed 60 Instances now 2 12 a minute")
    assert chart.get("aria-label") == "Calls a minute in the last hour, up to 12: 720, of which 60 failed."
    assert not re.search(r"<style| style=| on[a-z]+=", page.text)
    (asked,) = prometheus.asked
    assert 'function="lambda-tp1-p1"' in asked["query"]


async def test_the_list_has_a_chart_of_the_days_calls_and_failures_by_the_hour(
    client, prometheus, monkeypatch
):
    monkeypatch.setattr(statistics, "FRESH_SECONDS", 0)
    monkeypatch.setattr(adapter, "SLOT_SECONDS", 0.001)
    function = {"function": "lambda-tp1-p1"}
    prometheus.series = [({**function, "status": "success"}, "50"), ({**function, "status": "error"}, "2")]
    page = await client.get("/console")
    chart = ElementTree.fromstring(f"<svg{page.text.partition('<svg')[2].partition('</svg>')[0]}</svg>")

    assert chart.get("aria-label") == "1,248 calls, 48 failed"
    assert [bars.get("d").count("M") for bars in chart] == [24, 24]
    assert "Last 24 hours Calls tp1/ p1" in words(page)
    assert "1,248" in words(page)

    prometheus.error = "no"
    page = await client.get("/console")
    assert "Last 24 hours" not in page.text
    assert "tp1/" in page.text


async def test_the_days_calls_are_queried_once_in_five_minutes(client, prometheus, monkeypatch):
    monkeypatch.setattr(statistics, "FRESH_SECONDS", 0)
    monkeypatch.setattr(adapter, "time", SimpleNamespace(time=lambda: 1_700_000_123.0))
    prometheus.days.clear()
    for _ in range(3):
        await client.get("/console")

    (asked,) = prometheus.days
    assert float(asked["end"]) == 1_700_000_100
    assert float(asked["start"]) == 1_700_000_100 - 23 * 3600


async def test_prometheus_is_queried_once_for_many_views_of_a_page(client, prometheus, monkeypatch):
    for _ in range(4):
        assert section(await client.get(PAGE)) == "None in the last hour."
    assert len(prometheus.asked) == 1

    monkeypatch.setattr(statistics, "FRESH_SECONDS", 0)
    await client.get(PAGE)
    assert len(prometheus.asked) == 2


async def test_a_slow_prometheus_holds_no_page_up(client, prometheus, monkeypatch):
    monkeypatch.setattr(statistics, "PATIENCE_SECONDS", 0.05)
    prometheus.series = [({"series": "calls"}, "12")]
    prometheus.answers.clear()
    for _ in range(2):
        began = time.monotonic()
        assert section(await client.get(PAGE)).startswith("Not known: calls are being counted")
        assert time.monotonic() - began < 1
    assert len(prometheus.asked) == 1

    prometheus.answers.set()
    monkeypatch.setattr(statistics, "PATIENCE_SECONDS", 10)
    assert "12 a minute" in section(await client.get(PAGE))

    monkeypatch.setattr(statistics, "FRESH_SECONDS", 0)
    monkeypatch.setattr(statistics, "PATIENCE_SECONDS", 0.05)
    prometheus.answers.clear()
    assert "12 a minute" in section(await client.get(PAGE))


async def test_errors_of_prometheus_are_shown_as_text(client, prometheus):
    prometheus.error = HOSTILE
    page = await client.get(PAGE)

    assert "Not known: Prometheus does not tell of calls: &lt;b id=injected&gt;" in page.text
    assert HOSTILE not in page.text


async def test_a_page_without_prometheus_names_its_setting(tmp_path):
    world = RestWorld(tmp_path, console=True)
    await world.send(world.build_start())
    async with signed_in(world) as client:
        assert "functionPrometheusUri" in section(await client.get(PAGE))
    await world.close()
