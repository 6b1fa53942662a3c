"""Function logs from Loki and invocation metrics from Prometheus."""

import contextlib
import hashlib
import math
import re
import subprocess
import time
from unittest.mock import Mock

import pytest

from automation.adapters import loki, pod_metrics
from automation.adapters.loki import Loki
from automation.adapters.prometheus import PrometheusCalls, PrometheusHistory
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.logs.stored_logs import HOUR, MINUTE
from automation.rollouts.rollout_watcher import InvocationCounts
from components.manifests.function import METRICS_PATH
from components.manifests.observability.promql import FUNCTION_PODS
from components.settings.functions import FunctionSettings
from tests.automation.environments import settings
from tests.automation.factories import FUNCTION
from tests.automation.tables import cases, expect_error
from tests.support.loopback import own_address
from tests.support.on_the_path import needs
from tests.support.tinyserver import Response
from tests.support.waiting import eventually

POD = "lambda-tp1-parser1-00002-deployment-6c9f-x"
LONG = FunctionId("9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d", "1b9d6bcd-bbfd-4b2d-9b5d-ab8dfbbd4bed")
STATE = Mock(function=LONG, deployments=[Mock(revision=f"{LONG.name}-00040"), Mock(revision="")])


def result(*series):
    return Response(200, {"status": "success", "data": {"result": series}})


@pytest.fixture
def loki_with(server, closed, monkeypatch):
    """Creates a Loki client whose mock server serves these lines as Loki documents."""

    def make(lines, pod_is_a_label=True, login=None, **options):
        def respond(request):
            params, query = request.query, request.query["query"]
            (label, pods), text = re.findall('pod=~"([^"]*)"', query), re.search('[|]= "([^"]*)"|$', query)[1]
            matches = [entry for entry in lines if int(params["start"]) <= entry[0] < int(params["end"])]
            matches = [entry for entry in matches if re.fullmatch(label, entry[1] * pod_is_a_label)]
            matches = [
                entry for entry in matches if re.fullmatch(pods, entry[1]) and (text or "") in entry[2]
            ]
            matches = sorted(matches, reverse=params["direction"] == "backward")[: int(params["limit"])]
            values = {
                pod: [[str(at), line] for at, line_pod, line in matches if line_pod == pod]
                for _, pod, _ in matches
            }
            return result(*({"stream": {"pod": pod}, "values": values[pod]} for pod in values))

        server.handler, functions = respond, FunctionSettings(loki_uri=server.url, **options)
        return closed(Loki(settings(functions=functions, loki_login_file=login), lambda _: STATE))

    monkeypatch.setattr(time, "time_ns", lambda: HOUR)
    return make


@cases(True, False)
def test_paged_lines_are_ordered(is_label, loki_with, server, monkeypatch):
    monkeypatch.setattr(loki, "PAGE_SIZE", 4)
    lines = [(1 + number // 3, f"{POD}{number % 2}", f"line {number:02}") for number in range(20)]
    other = (5, "lambda-tp1-parser1-more-00001-deployment-a", "of another function")
    results = list(loki_with([*lines, other], is_label).lines(FUNCTION, 2, 0))
    assert sorted(line.text for line in results) == [text for *_, text in lines[6:]]
    assert [line.at for line in results] == sorted(line.at for line in results)
    assert server.requests[0].path == "/loki/api/v1/query_range"


def pod_of(function, generation):
    """A pod's name, as Knative's `kmeta.ChildName` and Kubernetes' generator of names make it."""
    name = f"{function.name}-{generation:05}"
    name = name if len(name) <= 52 else name[:20] + hashlib.md5(name.encode()).hexdigest()
    return f"{name}-deployment-6c9f7d8b54-"[:58] + "x7k2p"


@cases(
    (FunctionId("acme", "orders"), 1),
    (FunctionId("acme-and-its-sons", "orders-and-more"), 41),
    (FunctionId("acme-and-son", "orders-and-more-of-them"), 1),
    (LONG, 30),
)
def test_matches_truncated_pod_names(function, generation, loki_with):
    sibling = FunctionId(function.third_party_id, f"{function.parser_id}2")
    lines = [(1, pod_of(function, generation), "own"), (2, pod_of(sibling, generation), "another's")]
    assert [line.text for line in loki_with(lines).lines(function, 0, 0)] == ["own"]
    assert re.fullmatch(FUNCTION_PODS, lines[0][1])


def test_tail_and_search_with_context(loki_with):
    minutes = {10: "a", 19: "b", 20.5: "c", 21: "d order-42", 21.1: "e order-42", 40: "f"}
    source = loki_with([(int(at * MINUTE), POD, text) for at, text in minutes.items()])
    assert [line.text for line in source.lines(FUNCTION, 0, 2)] == ["e order-42", "f"]
    pieces = source.search(FUNCTION, "order-42", 0, HOUR)
    assert [[line.text for line in piece] for _, piece in pieces] == [["c", "d order-42", "e order-42"]]


def test_search_reads_beyond_one_page_of_matches_and_of_context(loki_with, monkeypatch):
    monkeypatch.setattr("automation.adapters.loki.PAGE_SIZE", 3)
    texts = [f"{number} order-42" if number % 5 == 4 else str(number) for number in range(25)]
    source = loki_with([(MINUTE + number, POD, text) for number, text in enumerate(texts)])

    pieces = list(source.search(FUNCTION, "order-42", 0, HOUR))

    assert {line.text for _, piece in pieces for line in piece} == set(texts)
    for index, (before, _) in enumerate(pieces):
        assert all(line.at < before for _, later in pieces[index + 1 :] for line in later)


@cases(("ops:pass:word\n", "Basic b3BzOnBhc3M6d29yZA=="), ("glsa_1\n", "Bearer glsa_1"))
def test_sends_loki_credentials_and_reports_errors(login, sent, loki_with, server, tmp_path):
    (tmp_path / "login").write_text(login)
    server.answers = [Response(400, "too many")]
    with expect_error("too many", DependencyUnavailable):
        list(loki_with([], login=tmp_path / "login", loki_tenant="ops").lines(FUNCTION, 0, 0))
    assert {"X-Scope-OrgID": "ops", "Authorization": sent}.items() <= server.requests[0].headers.items()


@cases(
    (None, "8080/metrics"),
    ({"node.local/ports": '{"8080": 41}'}, "41/metrics"),
    ({METRICS_PATH: "/a"}, "8080/a"),
)
def test_metrics_address_comes_from_annotations(annotations, place):
    pod = {"metadata": {"annotations": annotations}, "status": {"podIP": "127.1.2.3"}}
    assert pod_metrics.metrics_url(pod) == f"http://127.1.2.3:{place}"


def test_counts_invocations_or_reports_error(server, nobody, closed):
    counts = [{"metric": {"status": kind}, "value": [0, n]} for kind, n in (("success", "7"), ("error", "3"))]
    server.answers = [result(*counts), Response(200, {"status": "error", "error": "too many samples"})]
    assert closed(PrometheusCalls(server.url, "ns")).invocation_counts("fn-00001") == InvocationCounts(
        total=10, failed=3
    )
    for url, problem in (
        (server.url, "too many samples"),
        (nobody, "cannot query Prometheus for the invocations of fn-00001"),
    ):
        with expect_error(problem, DependencyUnavailable):
            closed(PrometheusCalls(url, "ns")).invocation_counts("fn-00001")


def test_history_has_one_value_per_minute(server, closed, monkeypatch):
    now = 1_700_000_040.0
    monkeypatch.setattr(time, "time", lambda: now)
    server.answers = [result({"metric": {"series": "calls"}, "values": [[now - 60, "4"], [now, "5"]]})]
    history = closed(PrometheusHistory(server.url, "ns")).history(FUNCTION)
    assert (history.calls[-3:], sum(history.errors), math.isnan(history.median[-1])) == ([0, 4, 5], 0, True)


EXPOSED = b"""# TYPE knative_lambda_function_invocations_total counter
knative_lambda_function_invocations_total{status="success"} 17
knative_lambda_function_invocations_total{status="error"} 3
rabbitmq_detailed_queue_messages{queue="ns.lambda-a-slow.uid"} 1400
rabbitmq_detailed_queue_messages{queue="ns.lambda-a-quick.uid"} 3
rabbitmq_detailed_queue_messages{queue="ns-2.lambda-b.uid"} 900
"""
SCRAPES = """global: {scrape_interval: 1s}
scrape_configs:
- job_name: functions
  static_configs: [{targets: ['%s'], labels: {namespace: ns, revision: fn-00002}}]
"""


@pytest.fixture
def prometheus(faults, tmp_path):
    """The URL of a Prometheus that scrapes an instance of `fn-00002`, and RabbitMQ."""
    faults.fail(
        "GET", "/metrics", faults.respond_with(200, EXPOSED, Content_Type="text/plain; version=0.0.4")
    )
    (tmp_path / "prometheus.yml").write_text(SCRAPES % faults.address)
    # By default, Debian's build stores its data in /var/lib, which has the series of earlier runs.
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
    with (
        own_address(19090) as (host, (port,)),
        subprocess.Popen([*command, f"--web.listen-address={host}:{port}"], cwd=tmp_path) as process,
    ):
        yield f"http://{host}:{port}"
        process.terminate()


@needs("prometheus")
def test_real_prometheus_reports_invocations_and_backlog(prometheus, closed):
    def has_scraped():
        with contextlib.suppress(DependencyUnavailable):
            return ours.invocation_counts("fn-00002") == InvocationCounts(total=20, failed=3)

    ours, other, wrong = (closed(PrometheusCalls(prometheus, name)) for name in ("ns", "other", 'ns"'))
    eventually(has_scraped)
    assert (
        ours.invocation_counts("fn-00001")
        == other.invocation_counts("fn-00002")
        == InvocationCounts(total=0, failed=0)
    )
    eventually(ours.backlog)  # of another target, which is scraped at another moment
    assert ours.backlog() == {"lambda-a-slow": 1400}
    with expect_error("parse error", DependencyUnavailable):
        wrong.invocation_counts("fn-00002")
