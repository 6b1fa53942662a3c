"""Calls of functions, as Prometheus answers for them."""

import http.server
import json
import math
import shutil
import socket
import subprocess
import threading
import time

import pytest
import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters import metrics
from automation.adapters.metrics import PrometheusCalls, PrometheusHistory
from automation.errors import DependencyUnavailable
from automation.rollouts import Calls
from tests.automation.worlds import FUNCTION
from tests.servers import answering

COUNTS = {"success": "7", "error": "3"}


def answer(server, *series):
    server.body = json.dumps({"status": "success", "data": {"result": series}}).encode()


def test_the_calls_of_a_revision_are_counted_with_the_failed_ones(http_server):
    ended = [{"metric": {"status": status}, "value": [0, count]} for status, count in COUNTS.items()]
    answer(http_server, *ended)
    source = PrometheusCalls(http_server.url, "functions")

    assert source.calls("fn-00001") == Calls(total=10, failed=3)
    source.close()


def test_the_history_of_a_function_has_a_value_for_each_minute(http_server, monkeypatch):
    now = 1_700_000_040.0
    monkeypatch.setattr(metrics.time, "time", lambda: now)
    answer(http_server, {"metric": {"series": "calls"}, "values": [[now - 60, "4"], [now, "5"]]})
    source = PrometheusHistory(http_server.url, "functions")

    found = source.history(FUNCTION)

    assert (found.calls[-3:], sum(found.errors)) == ([0, 4, 5], 0)
    assert math.isnan(found.median[-1])
    source.close()


def test_an_error_of_prometheus_is_in_the_message(http_server):
    http_server.body = b'{"status": "error", "error": "too many samples"}'

    with pytest.raises(DependencyUnavailable, match="too many samples"):
        PrometheusCalls(http_server.url, "functions").calls("fn-00001")


class Exporter(http.server.BaseHTTPRequestHandler):
    """What an instance of a revision exposes, and RabbitMQ."""

    def do_GET(self):
        name = "knative_lambda_function_invocations_total"
        lines = [f'{name}{{status="success"}} 17', f'{name}{{status="error"}} 3']
        queues = {"ns.lambda-a-slow.uid": 1400, "ns.lambda-a-quick.uid": 3, "ns-2.lambda-b.uid": 900}
        lines += [
            f'rabbitmq_detailed_queue_messages{{queue="{one}"}} {count}' for one, count in queues.items()
        ]
        self.send_response(200)
        self.send_header("content-type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write("\n".join([f"# TYPE {name} counter", *lines, ""]).encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def exporter():
    with answering(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Exporter)) as server:
        yield server.server_address[1]


@pytest.fixture
def running_prometheus(exporter, tmp_path):
    """A Prometheus that scrapes the exporter as an instance of `fn-00002`; yields its URL."""
    binary = shutil.which("prometheus")
    if not binary:
        pytest.skip("prometheus is not installed: apt-get install prometheus")
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    (tmp_path / "prometheus.yml").write_text(
        "global: {scrape_interval: 1s}\n"
        "scrape_configs:\n- job_name: functions\n  static_configs:\n"
        f"  - targets: ['127.0.0.1:{exporter}']\n    labels: {{namespace: ns, revision: fn-00002}}\n"
    )
    with (tmp_path / "log").open("wb") as log:
        process = subprocess.Popen(
            [
                binary,
                f"--config.file={tmp_path}/prometheus.yml",
                f"--storage.tsdb.path={tmp_path}/data",
                f"--web.listen-address=127.0.0.1:{port}",
            ],
            stdout=log,
            stderr=log,
        )
    try:
        _wait_for(lambda: urllib3.request("GET", f"http://127.0.0.1:{port}/-/ready", retries=False).status)
        yield f"http://127.0.0.1:{port}"
    finally:
        process.terminate()
        process.wait(20)


def _wait_for(probe, expected=200, seconds=30):
    """Ask until the answer is the expected one; errors count as other answers."""
    deadline, found = time.monotonic() + seconds, None
    while found != expected:
        assert time.monotonic() < deadline, found
        try:
            found = probe()
        except (HTTPError, DependencyUnavailable) as error:
            found = error
        threading.Event().wait(0.05)


def test_a_real_prometheus_returns_a_revisions_calls(running_prometheus):
    counts = PrometheusCalls(running_prometheus, "ns")
    _wait_for(lambda: counts.calls("fn-00002"), Calls(total=20, failed=3))

    assert counts.calls("fn-00001") == Calls(total=0, failed=0)
    assert PrometheusCalls(running_prometheus, "other").calls("fn-00002") == Calls(total=0, failed=0)
    counts.close()


def test_a_prometheus_that_is_away_or_refuses_is_an_unavailable_dependency(running_prometheus):
    nobody = PrometheusCalls("http://127.0.0.1:1", "ns", seconds=0.5)
    wrong = PrometheusCalls(running_prometheus, 'ns"')

    with pytest.raises(DependencyUnavailable, match="does not tell of fn-00002's calls"):
        nobody.calls("fn-00002")
    with pytest.raises(DependencyUnavailable, match="parse error"):
        wrong.calls("fn-00002")


def test_a_real_prometheus_names_the_triggers_with_many_waiting_events(running_prometheus):
    counts = PrometheusCalls(running_prometheus, "ns")
    _wait_for(counts.backlog, {"lambda-a-slow": 1400})
    counts.close()
