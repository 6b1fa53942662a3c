"""Tests that dashboards are valid, labeled and show data in every panel."""

import itertools
import json
import re

import pytest

from components.manifests.observability.dashboards import panels
from components.manifests.observability.dashboards.config_maps import config_maps
from components.manifests.observability.prometheus_rules import groups
from tests.components.examples import SCOPE
from tests.components.manifest_assertions import at
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.grafana_schema import schema_errors
from tests.components.manifests.observability.known_metrics import FOREIGN
from tests.components.manifests.observability.promql import promtool_case, substitute_variables
from tests.components.pulumi_mocks import ROOT, environment

KEYS = ["overview", "builds", "functions", "dead-letters", "slo", "cost"]
MODELS = {key: json.loads(*made["data"].values()) for key, made in config_maps(SCOPE, "ns", {}).items()}
UNITS = {"short", "s", "percentunit", "reqps", "bytes", "currencyUSD"}
"""grafana/grafana, packages/grafana-data/src/valueFormats/categories.ts."""


def shown(model):
    return [panel for panel in model["panels"] if panel["type"] != "row"]


def are_unique(items):
    return len(items) == len(set(items))


def test_each_dashboard_is_one_config_map():
    declared = environment()
    names = declared.outputs["platform-observability"]["dashboards"]
    assert names == [f"knative-lambda-dashboard-{key}" for key in KEYS]
    for key in KEYS:
        ((name, text),) = declared[f"observability-{key}-dashboard"]["data"].items()
        assert name == f"{at(text, 'uid')}.json" == f"knative-lambda-dev-{key}.json"
        assert len(at(text, "uid")) <= 40
        assert len(text) < 256 * 1024


@pytest.mark.parametrize("key", KEYS)
def test_dashboard_schema_variables_and_layout(key):
    model, text = MODELS[key], json.dumps(MODELS[key]["panels"])
    variables, positions = model["templating"]["list"], at(model, "panels", "*", "gridPos")
    cells = [
        (one["x"] + x, one["y"] + y) for one in positions for x in range(one["w"]) for y in range(one["h"])
    ]
    assert schema_errors(model) == []
    assert are_unique(at(model, "panels", "*", "id"))
    assert are_unique(cells)
    assert {x for x, _ in cells} == set(range(24))
    for price in ("core_hour", "gib_hour"):
        assert (f"${price}" in text) == (price in at(variables, "*", "name"))
    sources = {one["query"] for one in variables if one["type"] == "datasource"}
    assert {name for name, uid in panels.DATASOURCES.items() if uid in text} == sources


@pytest.mark.parametrize("key", KEYS)
def test_panels_have_title_datasource_and_unit(key):
    variables = {f"${{{variable['name']}}}" for variable in MODELS[key]["templating"]["list"]}
    assert key == "slo" or are_unique(at(shown(MODELS[key]), "*", "title"))
    for panel in shown(MODELS[key]):
        targets = panel["targets"]
        assert all((panel["title"], targets, panel["datasource"]["uid"] in variables)), panel
        assert all(target["datasource"] == panel["datasource"] for target in targets)
        assert are_unique(at(targets, "*", "refId"))
        assert len(targets) == 1 or "__auto" not in at(targets, "*", "legendFormat"), "series are told apart"
        if panel["type"] != "logs":
            # Grafana treats the first step as the base, whatever its value, and does not sort the others.
            base, *steps = at(panel, "fieldConfig", "defaults", "thresholds", "steps", "*", "value")
            assert (base, steps) == (None, sorted(steps))
            assert panel["fieldConfig"]["defaults"]["unit"] in UNITS


def test_panel_layout_and_threshold_colors():
    def panel(width, kind="timeseries"):
        return panels.Panel(
            title="p", queries=(panels.Query("up"),), width=width, kind=kind, steps=(1,), good_above=True
        )

    first = panels.Row("first", (panel(4, "stat"), panel(16), panel(8)))
    rows = (first, panels.Row("second", (panel(24, "stat"),)))
    rendered = panels.dashboard("dev", panels.Dashboard(key="k", title="t", rows=rows))["panels"]
    steps = rendered[2]["fieldConfig"]["defaults"]["thresholds"]["steps"]
    assert [(step["color"], step["value"]) for step in steps] == [("red", None), ("green", 1)]
    assert [(each["type"], *(each["gridPos"][side] for side in "xywh")) for each in rendered] == [
        ("row", 0, 0, 24, 1),
        ("stat", 0, 1, 4, 4),
        ("timeseries", 4, 1, 16, 8),
        ("timeseries", 0, 9, 8, 8),
        ("row", 0, 17, 24, 1),
        ("stat", 0, 18, 24, 4),
    ]


def test_log_queries_use_documented_fields():
    queries = [query for _, source, query in dashboard_queries() if source == panels.LOKI]
    fields = set(", ".join(re.findall(r"by \(([^)]*)\)", " ".join(queries))).split(", "))
    assert len(queries) == 2 * 4
    assert all(
        '{namespace="knative-lambda-dev", pod=~"(' in query and "| json |" in query for query in queries
    )
    assert fields <= set(re.findall(r"`([\w.]+)`", (ROOT / "docs/operations/logs-and-traces.md").read_text()))


PODS = "knative-lambda-builder-1 lambda-a-b-00001-deployment-1 kaniko-build-a-b-1-x lambda-a-b-dispatcher-1"
EXAMPLES = {
    "alertstate": ("firing",),
    "container": ("service", "kaniko", "function"),
    "environment": ("dev",),
    "job": ("knative-lambda-builder", "knative-lambda-dlq-handler"),
    "job_name": ("kaniko-build-a-b-1",),
    "namespace": ("knative-lambda-dev", "rabbitmq-dev"),
    "phase": ("Running", "Pending"),
    "platform": ("knative-lambda",),
    "pod": PODS.split(),
    "queue": ("knative-lambda-dev.lambda-a-b.1f", "lambda-dlq-queue-dev"),
    "resource": ("cpu", "memory", "count/services.serving.knative.dev"),
    "type": ("used", "hard"),
}
"""Example label values for third-party metrics. The test generates all combinations."""


def format_series(metric, labels):
    return f"{metric}{{{','.join(f'{name}={json.dumps(value)}' for name, value in labels.items())}}}"


def test_every_panel_returns_data(promtool, service_series, function_series):
    """A query that parses can still fail on many-to-many matches or return nothing."""

    def scraped(series, values, **target):
        target["namespace"] = "knative-lambda-dev"
        return {format_series(metric, each | target): values for metric in series for each in series[metric]}

    input_series = {}
    for metric, known in FOREIGN.items():
        names, values = sorted(known & EXAMPLES.keys()), "0+1x120" if metric.endswith("_total") else "1x120"
        for labels in itertools.product(*(EXAMPLES[name] for name in names)):
            input_series[format_series(metric, dict(zip(names, labels, strict=True)))] = values
    service = {"job": "knative-lambda-builder", "pod": "1"}
    input_series |= scraped(service_series, "1+1x120", **service)
    input_series |= scraped(
        {"builds_total": service_series["builds_total"]}, "1+20x120", **service
    )  # not all fail
    input_series |= scraped(function_series, "1+1x120", function="lambda-a-b", name="a/b", pod="old")
    input_series |= scraped(function_series, "_x60 1+1x60", function="lambda-a-b", name="a/b", pod="young")
    input_series |= scraped({"up": [{}]}, "1x120", name="a/b", pod=PODS.split()[1])
    queries = [
        substitute_variables(query) for _, source, query in dashboard_queries() if source != panels.LOKI
    ]
    asked = [(f"count({query}) > bool 0", 110, {"{}": 1}) for query in queries]
    promtool(groups(SCOPE)[0]["rules"], promtool_case(input_series, *asked))


def test_numbers_are_right_for_rare_invocations_and_outages(promtool):
    pod = {"namespace": SCOPE.namespace, "pod": "lambda-a-f-00001-deployment-x"}

    def own(metric, name="a/f", **labels):
        return format_series(f"knative_lambda_function_{metric}", {**pod, "name": name, **labels})

    def case(title, series, minute, expected):
        query = next(query for where, _, query in dashboard_queries() if title in where)
        for name, value in {"$tenant": "a", "$function": "f", "$core_hour": "1", "$gib_hour": "0"}.items():
            query = query.replace(name, value)
        return promtool_case(
            series, (f"abs(sum({query}) - {expected}) <= bool {expected / 100}", minute, {"{}": 1})
        )

    once = "_x9 1 1 1 stale"  # The pod lives for three minutes, and was invoked before its first scrape.
    running = {format_series("kube_pod_status_phase", pod | {"phase": "Running"}): once} | {
        format_series("kube_pod_container_resource_requests", pod | {"resource": name}): once
        for name in ("cpu", "memory")
    }
    promtool(
        groups(SCOPE)[0]["rules"][:1],
        case("Pods up", {SCOPE.service("up"): "1x9 stale"}, 50, 0),
        case(
            "p95 latency (", {own("duration_seconds_bucket", le=le): once for le in ("1", "+Inf")}, 11, 0.95
        ),
        case(
            "functions: Errors by type",
            {own("errors_total", name): once for name in ("a/f", "a/g", "ab/f")},
            11,
            1 / 300,
        ),
        case("Invocations (top", {own("invocations_total"): "86400+60x9 stale 87060+60x9"}, 15, 1.2),
        case("Cost per 1,000", {own("invocations_total"): once, **running}, 59, 50),
    )
    assert all(
        panel["targets"][0]["instant"] for panel in shown(MODELS["overview"]) if panel["type"] == "stat"
    )
