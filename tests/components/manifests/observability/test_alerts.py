"""Tests that alerts fire as alerts.yaml specifies and use the stack's settings."""

import dataclasses
import re
from pathlib import Path
from string import Template

import pytest
import yaml

from components.manifests.observability.alert import NAME, Alert
from components.manifests.observability.alerts.functions import several_fail
from components.manifests.observability.prometheus_rules import groups
from tests.components.examples import SCOPE
from tests.components.manifest_assertions import that
from tests.components.manifests.observability.promql import promtool_case
from tests.components.pulumi_mocks import environment, environment_with

# This loader does not parse `0x10` as a number.
CASES = yaml.load(Path(__file__).with_name("alerts.yaml").read_text(), yaml.CBaseLoader)
RECORDED, WATCHED = (group["rules"] for group in groups(SCOPE))
ALERTS = {(rule["alert"], rule["labels"]["severity"]): rule for rule in WATCHED}
PLACES = {
    "ours": 'namespace="knative-lambda-dev"',
    "service": 'namespace="knative-lambda-dev",job="knative-lambda-builder"',
    "rabbitmq": 'namespace="rabbitmq-dev"',
    "ab": 'function="lambda-a-b",name="a/b"',
    "dead_letters": 'namespace="knative-lambda-dev",job="knative-lambda-dlq-handler"',
}
"""What `$name` stands for in the cases' series."""


def cases_of(name, severity):
    """Yield an alert's cases, once per alternative value. Only the last alternative fires."""
    matching = [case for case in CASES if (case["alert"], case.get("severity", severity)) == (name, severity)]
    for case in matching:
        last = max((values.count("|") for values in case["series"].values()), default=0)
        for number in range(last + 1):
            series = {
                each: re.sub(r"\((.*?)\)", lambda found, number=number: found[1].split("|")[number], values)
                for written, values in case["series"].items()
                for each in expanded(Template(written).substitute(PLACES))
            }
            yield {**case, "series": series, "fires": case["fires"] if number == last else []}


def expanded(series):
    """Return a series for each number of its range, such as `1..3`, if it has one."""
    if found := re.search(r"(\d+)\.\.(\d+)", series):
        return [series.replace(found[0], str(n)) for n in range(int(found[1]), int(found[2]) + 1)]
    return [series]


def for_promtool(case, severity):
    step, begins, ends = (int(case.get(key, "1m").removesuffix("m")) for key in ("interval", "at", "ends"))
    labels = {"severity": severity, "platform": "knative-lambda", "environment": "dev"}
    labels |= {"namespace": SCOPE.namespace} | case.get("labels", {})
    if "name" in labels:
        labels = {"tenant": labels["name"].partition("/")[0], "stage": "production"} | labels
    texts = [text + (f" Next: {case['next']}" if "next" in case else "") for text in case["fires"]]
    firing = [{"exp_labels": labels, "exp_annotations": {"summary": text}} for text in texts]
    looks = {begins - step: [], begins: firing} if firing else {begins: [], 2 * begins: []}
    looks |= {ends - step: firing, ends: []} if firing and "ends" in case else {}
    asked = [{"alertname": case["alert"], "eval_time": f"{at}m", "exp_alerts": looks[at]} for at in looks]
    return promtool_case(case["series"], interval=f"{step}m") | {
        "name": case["case"],
        "alert_rule_test": asked,
    }


@pytest.mark.parametrize(("name", "severity"), ALERTS)
def test_alert_fires_only_above_threshold(promtool, name, severity):
    """Load only this alert's rules. promtool cannot distinguish alerts by severity, and it is faster."""
    alert, cases = ALERTS[name, severity], [*cases_of(name, severity)]
    slo = [rule for rule in RECORDED if f'slo="{rule.get("labels", {}).get("slo")}"' in alert["expr"]]
    asked = " ".join(rule["expr"] for rule in [alert, *slo])
    used = [rule for rule in RECORDED if rule not in slo and rule["record"] in asked]
    whole = alert["annotations"]["summary"]
    for has_next, summary in ((True, whole), (False, whole.partition(" Next: ")[0])):
        if tests := [for_promtool(case, severity) for case in cases if ("next" in case) == has_next]:
            promtool([*used, *slo, {**alert, "annotations": {"summary": summary}}], *tests)


def test_every_alert_has_firing_and_silent_case():
    assert len(ALERTS) == len(WATCHED), "alerts of one name differ in their severity"
    assert {case["alert"] for case in CASES} == {name for name, _ in ALERTS}
    for alert in ALERTS:
        assert {bool(case["fires"]) for case in cases_of(*alert)} == {True, False}, alert


@pytest.mark.parametrize(
    ("slo", "budget"),
    [("events-availability", 0.001), ("events-latency", 0.05), ("builds", 0.05), ("functions", 0.01)],
)
@pytest.mark.parametrize(
    ("severity", "speeds"),
    [
        ("critical", {"1h": 14.4, "5m": 14.4, "6h": 6, "30m": 6}),
        ("warning", {"1d": 3, "2h": 3, "3d": 1, "6h": 1}),
    ],
)
def test_burn_rates_follow_sre_workbook(slo, budget, severity, speeds):
    queries = [rule["expr"] for rule in WATCHED if rule["labels"]["severity"] == severity]
    (asked,) = (query for query in queries if f'slo="{slo}"' in query)
    limits = re.findall(r"slo_errors:ratio_(\w+)\{[^}]*\} > ([\d.e-]+)", asked)
    assert {window: float(limit) / budget for window, limit in limits} == pytest.approx(speeds)
    assert asked.endswith(">= 10"), "of fewer requests one failure would be enough"


def test_rule_intervals_and_runbook_links():
    rules = environment()["observability-rules"]
    that(rules).has("""
        spec groups * name: [knative-lambda-dev.objectives, knative-lambda-dev.alerts]
        spec groups * interval: [1m, 30s]
    """)
    for rule in rules["spec"]["groups"][1]["rules"]:
        assert rule["annotations"]["runbook_url"] == f"docs/operations.md#{rule['alert'].lower()}"
        assert rule["labels"]["environment"] == "dev"


@pytest.mark.parametrize(
    ("keys", "name", "pattern"),
    [
        ({"observabilityBuildSeconds": "240"}, "BuildSlow", "> 240$"),
        ({"observabilityDeadLetters": "7"}, "DLQAboveThreshold", "> 7$"),
        ({"observabilityAvailabilityPercent": "99.5"}, "EventsAvailabilityBudgetBurn", "> 0.072"),
        ({"quotaBuilds": "40"}, "BuildsNearLimit", ">= 36$"),
        ({"deadLetterReplaySeconds": "3600"}, "DeadLetterReplaysFail", r"\[360m].*\[360m]"),  # five passes
    ],
)
def test_stack_keys_configure_alerts(keys, name, pattern):
    _, alerts = environment_with("observabilityRunbookUrl", **keys)["observability-rules"]["spec"]["groups"]
    rule = next(rule for rule in alerts["rules"] if rule["alert"] == name)
    assert re.search(pattern, rule["expr"])
    assert rule["annotations"]["runbook_url"] == f"https://wiki.test/runbook#{name.lower()}"


def test_suggested_grep_patterns_exist_in_source():
    folders = (Path(__file__).parents[4] / name for name in ("automation", "service", "kn_common"))
    source = "".join(path.read_text() for folder in folders for path in folder.rglob("*.py"))
    summaries = "\n".join(rule["annotations"]["summary"] for rule in WATCHED)
    searched = re.findall(r"\| grep '([\w ]+)'", summaries)

    assert searched
    assert [text for text in searched if text not in source] == []


@pytest.mark.parametrize(
    ("labels", "page"),
    [
        ({"name": "acme.io/a.b", "tenant": "acme.io", "stage": "production"}, "functions/acme.io/a.b"),
        ({"name": "acme.io..pr-7/api", "tenant": "acme.io", "stage": "pr-7"}, "functions/acme.io..pr-7/api"),
        ({}, "platform"),
    ],
)
def test_alert_has_routing_labels_and_a_link(promtool, labels, page):
    scope = dataclasses.replace(SCOPE, console_url="https://lambda.test/console")
    rule = Alert(name="Down", when="up", lasts="0m", summary=f"Down: {NAME}").rule(scope)
    name, labels = labels.get("name", ""), rule["labels"] | labels
    annotations = {"summary": f"Down: {name}", "console_url": f"{scope.console_url}/{page}"}
    expected = {
        "alertname": "Down",
        "eval_time": "1m",
        "exp_alerts": [{"exp_labels": labels, "exp_annotations": rule["annotations"] | annotations}],
    }
    series = f'ALERTS{{tenant="{labels.get("tenant", "")}",stage="{labels.get("stage", "")}"}}'
    case = promtool_case({f'up{{name="{name}"}}': "1x2"}, (f"absent({series})", 1, {}))
    promtool([rule], case | {"alert_rule_test": [expected]})


def test_stages_of_one_function_are_no_widespread_failure(promtool):
    names = ("a/f", "a..staging/f", "a..pr-1/f")
    series = {
        SCOPE.service("knative_lambda_failed_calls", f'name="{name}",function="{name}"'): "9x5"
        for name in names
    }
    promtool([], promtool_case(series, (several_fail(SCOPE, "5m"), 4, {})))
