import re
import subprocess
from pathlib import Path

import pytest
import yaml

from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.prometheus_rules import groups
from components.manifests.observability.promql import FUNCTIONS_JOB
from tests.components.examples import SCOPE
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.exposed import FOREIGN, TARGET_LABELS, Series, labels
from tests.components.manifests.observability.promql import Selector, filled, selectors

RULES = [rule for group in groups(SCOPE) for rule in group["rules"]]
RECORDED = {rule["record"] for rule in RULES if "record" in rule}
"""What rules record."""
RECORDED_LABELS = {"namespace", "slo", "function", "status"}


def promql() -> list[tuple[str, str]]:
    rules = [
        (rule.get("alert") or f"{rule['record']} {rule.get('labels', '')}", rule["expr"]) for rule in RULES
    ]
    return rules + [(where, query) for where, source, query in dashboard_queries() if source != LOKI]


QUERIES = [pytest.param(query, id=where) for where, query in promql()]


@pytest.mark.parametrize("query", QUERIES)
def test_a_query_selects_what_somebody_exposes_by_labels_that_it_has(
    query: str, service_series: Series, function_series: Series
) -> None:
    found = selectors(query)

    assert found or query.startswith("vector(")
    for selector in found:
        assert problem(selector, service_series, function_series) == ""


def problem(selector: Selector, service: Series, function: Series) -> str:
    """Return why a selector can never select anything; empty if it can."""
    metric = selector.metric
    wanted = {matcher.label for matcher in selector.matchers}
    if metric in FOREIGN or metric in RECORDED:
        known = FOREIGN.get(metric, RECORDED_LABELS)
        return "" if wanted <= known else f"{metric} has no label {wanted - known}"
    ours = function if metric.startswith("knative_lambda_function_") else service
    if metric not in ours:
        return f"{metric} is exposed by nobody"
    target = {"namespace": "knative-lambda-dev", "job": _job(ours is service), "pod": "p"}
    if any(selector.takes({**given, **target}) for given in labels(ours, metric)):
        return ""
    return f"no series of {metric} can have {selector.matchers}"


def _job(is_service: bool) -> str:
    return "knative-lambda-builder" if is_service else f"knative-lambda-dev/{FUNCTIONS_JOB}"


@pytest.mark.parametrize("query", QUERIES)
def test_every_value_that_a_query_lists_can_be_emitted(
    query: str, service_series: Series, function_series: Series
) -> None:
    """A filter for `failure` where the code says `failed` never selects anything (contract, 11.3)."""
    for selector in selectors(query):
        ours = function_series if selector.metric.startswith("knative_lambda_function_") else service_series
        for matcher in selector.matchers:
            if selector.metric not in ours or matcher.label in TARGET_LABELS:
                continue
            emitted = {given.get(matcher.label, "") for given in labels(ours, selector.metric)}
            for value in (
                alternatives(matcher.value) if "~" in matcher.operator else [re.escape(matcher.value)]
            ):
                assert any(re.fullmatch(value, text) for text in emitted), f"{value} is none of {emitted}"


def alternatives(pattern: str) -> list[str]:
    """Return the alternatives of a regular expression."""
    return re.split(r"\|(?![^(]*\))", pattern)


@pytest.mark.parametrize("query", QUERIES)
def test_every_query_keeps_to_its_environment(query: str) -> None:
    """One Prometheus may watch several: no query may add up what belongs to another."""
    for selector in selectors(query):
        assert selector.value("namespace") in {"knative-lambda-dev", "rabbitmq-dev"} or (
            selector.value("environment") == "dev"
        )


@pytest.mark.parametrize("query", QUERIES)
def test_queries_for_shared_metric_names_select_the_service(query: str) -> None:
    for selector in selectors(query):
        if selector.metric.startswith(("http_", "errors_", "async_", "build", "cloudevents_")):
            assert selector.value("job") == "knative-lambda-builder"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        pytest.param('no_such_metric{namespace="knative-lambda-dev"}', "exposed by nobody", id="metric"),
        pytest.param('builds_total{status="failure"}', "no series", id="value"),
        pytest.param('kube_job_status_active{job="x"}', "has no label", id="label"),
    ],
)
def test_these_tests_find_what_they_look_for(
    text: str, reason: str, service_series: Series, function_series: Series
) -> None:
    (selector,) = selectors(text)

    assert reason in problem(selector, service_series, function_series)


def test_every_foreign_metric_that_is_allowed_is_asked_for() -> None:
    asked = {selector.metric for _, query in promql() for selector in selectors(query)}

    assert set(FOREIGN) <= asked


def test_prometheus_itself_takes_all_queries(promtool: str, tmp_path: Path) -> None:
    asked = []
    for number, (_, query) in enumerate(promql()):
        asked.append({"record": f"query:{number}", "expr": filled(query)})
    file = tmp_path / "queries.yaml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "queries", "rules": asked}]}))

    checked = subprocess.run([promtool, "check", "rules", str(file)], capture_output=True, text=True)

    assert checked.returncode == 0, checked.stdout + checked.stderr
