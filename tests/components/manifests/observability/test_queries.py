"""Tests that queries use exposed metrics, count invocations once and are documented."""

import dataclasses
import hashlib
import re

import pytest

from automation.adapters import prometheus
from components.manifests.observability import objectives
from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.prometheus_rules import alerts, groups
from components.manifests.observability.promql import FUNCTIONS_JOB
from tests.components.examples import SCOPE
from tests.components.manifest_assertions import at
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.known_metrics import FOREIGN, TARGET_LABELS
from tests.components.manifests.observability.promql import promtool_case, selectors
from tests.components.pulumi_mocks import ROOT, environment, environment_with

RULES = [rule for group in groups(SCOPE) for rule in group["rules"]]
PANELS = [query for _, source, query in dashboard_queries() if source != LOKI]
QUERIES = [rule["expr"] for rule in RULES] + PANELS
RECORDED = [rule["record"] for rule in RULES if "record" in rule]
NOT_SCRAPED = FOREIGN | {name: {"namespace", "slo", "function", "name", "status"} for name in RECORDED}
OURS = 'namespace="knative-lambda-dev"'


def check_exposed(selector, series, job):
    """Assert that the selector matches one of the job's series and that each named value occurs."""
    target = {"namespace": "knative-lambda-dev", "job": job, "pod": "p", "name": "a/b"}
    assert any(selector.takes(each | target) for each in series), f"nobody exposes {selector}"
    for label, operator, value in (each for each in selector.matchers if each.label not in TARGET_LABELS):
        for named in re.split(r"\|(?![^(]*\))", value) if "~" in operator else [re.escape(value)]:
            assert any(re.fullmatch(named, each.get(label, "")) for each in series), f"{selector}: {named}"


def test_queries_select_exposed_series_of_own_environment(service_series, function_series):
    selected = {selector for query in QUERIES for selector in selectors(query)}
    assert all(selectors(query) or query.startswith("vector(") for query in QUERIES)
    assert FOREIGN.keys() <= {selector.metric for selector in selected}
    for one in selected:
        is_inside = one.value("namespace") in {
            "knative-lambda-dev",
            "knative-lambda-dev-stores",
            "rabbitmq-dev",
        }
        assert is_inside or one.value("environment") == "dev", f"{one} is of all environments"
        if one.metric.startswith(("http_", "errors_", "async_", "build", "cloudevents_")):
            assert one.value("job") == "knative-lambda-builder", f"{one} is of all programs"
        if one.metric in NOT_SCRAPED:
            assert {matcher.label for matcher in one.matchers} <= NOT_SCRAPED[one.metric], str(one)
        elif one.metric.startswith("knative_lambda_function_"):
            check_exposed(one, function_series[one.metric], f"knative-lambda-dev/{FUNCTIONS_JOB}")
        else:
            check_exposed(one, service_series[one.metric], "knative-lambda-builder")


@pytest.mark.parametrize("own", [None, "a-namespace-with-a-name-that-is-cut"])
def test_queue_patterns_match_only_own_queues(own):
    made, uid = (
        environment_with(namespace=own) if own else environment(),
        "3d0b1a5e-6f3c-4f0e-9d0e-2f5b7c1a9e44",
    )
    scope = dataclasses.replace(SCOPE, namespace=own or SCOPE.namespace)
    # As eventing-rabbitmq names them (knative.dev/pkg, kmeta/names.go).
    long = f"b.{scope.namespace}.knative-lambda-broker-dev.dlq."
    undelivered = {long[:31] + hashlib.md5((long + uid).encode()).hexdigest()}
    names = at([*made.of_kind("Trigger").values()], "*", "metadata", "name")
    triggers = {f"{scope.namespace}.{name}.{uid}" for name in names}
    declared = set(at([*made.of_kind("Queue").values()], "*", "spec", "name"))
    letters = {name for name in declared if name.startswith("lambda-dlq")}
    undelivered |= {"lambda-dlq-queue-dev-incoming"}
    of_others = {"knative-lambda-stg.x.1", "knative-lambda-devil.x.1", "other"}
    every = undelivered | triggers | declared | of_others

    def watched(pattern):
        (selector,) = selectors(scope.broker("q", pattern))
        return {name for name in every if selector.takes({"namespace": "rabbitmq-dev", "queue": name})}

    assert watched(scope.trigger_queues) == triggers | (declared - letters) | undelivered
    assert watched(scope.dead_letter_queues) | watched(scope.poison_queue) == letters | undelivered


CALLS = f'{OURS},function="f",status="success"'


def calls(*instances):
    metric = "knative_lambda_function_invocations_total"
    return {f'{metric}{{{CALLS},pod="{pod}"}}': values for pod, values in enumerate(instances)}


@pytest.mark.parametrize(
    ("instances", "number"),
    [
        pytest.param(["0+1x50 50x20"], 50, id="one that stays"),
        pytest.param(["_x7 5 stale"], 5, id="scraped once"),
        pytest.param(["_x7 3 5 5 stale", "_x9 2 stale", "_x31 0 4x3 stale"], 11, id="come and go"),
        pytest.param(["0x5 7x12 stale", "_x20 1+1x9 10x3 stale"], 17, id="called at last"),
    ],
)
def test_recording_rule_counts_all_invocations(promtool, instances, number):
    asked = (f"sum(sum_over_time({objectives.CALLS}[1h:5m]))", 60, {"{}": number})
    promtool([objectives.calls_rule(SCOPE)], promtool_case(calls(*instances), asked))


def test_console_hourly_query_counts_invocations_once(promtool):
    """Two consecutive hours, with one long-lived instance and one that serves five invocations."""
    query = prometheus.day_query(SCOPE.namespace)
    hours = [(query, minute, {f"{{{CALLS}}}": number}) for minute, number in ((60, 60), (120, 65))]
    promtool([objectives.calls_rule(SCOPE)], promtool_case(calls("0+1x120", "_x70 5 5 stale"), *hours))


def test_console_query_reports_per_minute_stats(promtool):
    """The second instance exists for only two scrapes, 15 seconds apart."""
    series = {
        'invocations_total{pod="a",status="success"': "0x18 15x20",
        'invocations_total{pod="a",status="error"': "0x40",
        'invocations_total{pod="b",status="error"': "_x18 5 5 stale",
        'duration_seconds_bucket{pod="a",status="success",le="0.5"': "0x18 0x20",
        'duration_seconds_bucket{pod="a",status="success",le="1.0"': "0x18 15x20",
        'duration_seconds_bucket{pod="a",status="success",le="+Inf"': "0x18 15x20",
        'duration_seconds_bucket{pod="b",status="error",le="0.5"': "_x18 0 0 stale",
        'duration_seconds_bucket{pod="b",status="error",le="1.0"': "_x18 5 5 stale",
        'duration_seconds_bucket{pod="b",status="error",le="+Inf"': "_x18 5 5 stale",
        'in_flight{pod="a"': "0x40",
        'in_flight{pod="b"': "_x18 0 0 stale",
    }
    idle = {"calls": 0, "errors": 0, "instances": 1}
    minutes = {4: idle, 5: {"calls": 20, "errors": 5, "instances": 2, "median": 0.75, "slow": 0.975}, 7: idle}
    input_series = {f'knative_lambda_function_{name},{OURS},function="f"}}': series[name] for name in series}
    query = prometheus.history_query(SCOPE.namespace, "f")
    asked = [(query, at, {f'{{series="{key}"}}': told[key] for key in told}) for at, told in minutes.items()]
    promtool([objectives.calls_rule(SCOPE)], promtool_case(input_series, *asked, interval="15s"))


PAGE = (ROOT / "docs/operations.md").read_text() + (ROOT / "docs/operations/monitoring.md").read_text()


def part(title):
    """Return the text below a heading, up to the next one of its level or a higher one."""
    return re.search(rf"^{title}\n(.*?)(?=^#{{1,{title.index(' ')}}} |\Z)", PAGE, re.DOTALL | re.MULTILINE)[1]


def test_documented_metrics_match_exposed_metrics(service_series, function_series):
    def documented(title, *everywhere):
        rows = re.findall(r"^\| `(\w+)` \| \w+ \|([^|]*)\|", part(title), re.MULTILINE)
        return {name: {*re.findall(r"`(\w+)`", cell), *everywhere} for name, cell in rows}

    def exposed(series):
        found = {}
        for name, labelled in series.items():
            if not name.startswith("process_") and not name.endswith("_created"):
                names = {label for labels in labelled for label in labels} - {"le"}
                found.setdefault(re.sub("_(bucket|sum|count)$", "", name), set()).update(names)
        return found

    assert documented("## Control plane metrics") == exposed(service_series)
    assert documented("## Function metrics", "function", "namespace") == exposed(function_series)


def test_objectives_and_recording_rules_are_documented():
    guards = (objectives.requests(urgency.guard) for urgency in objectives.URGENCIES)
    for name in (*map(objectives.ratio, objectives.WINDOWS), *guards):
        assert re.search(f"`({name}|{re.split('[_e]', name)[-1]})`", part("## Recording rules")), name
    for promise in objectives.objectives(SCOPE):
        assert part("## Service level objectives").count(f"\n| `{promise.name}` | {promise.percent:g}%") == 1


def test_every_alert_has_runbook():
    headings = {title.lower().replace(" ", "-") for title in re.findall(r"^#+ (.+)$", PAGE, re.MULTILINE)}
    runbooks = re.findall(r"^### (\w+)$", part("## Alerts"), re.MULTILINE)
    assert set(re.findall(r"\]\(#([\w-]+)\)", PAGE)) <= headings
    assert runbooks == [*dict.fromkeys(alert.name for alert in alerts(SCOPE))]
    for alert in alerts(SCOPE):
        runbook = " ".join(part(f"### {alert.name}").split())
        # The delay is the first number in the sentence after the severity. An immediate alert has none.
        delays = re.findall(rf"(?i)\b{alert.severity}\b[^.\d]*(\d*)", runbook)
        assert alert.lasts in {f"{minutes or 0}m" for minutes in delays}, alert.name
