"""Objectives: calls are counted in full, and alerts begin when budgets are used up too fast."""

import re
from typing import Any

import pytest

from components.manifests.observability.objectives import CALLS, burn_alerts, calls_rule, objectives
from components.manifests.observability.prometheus_rules import groups
from tests.components.examples import SCOPE
from tests.components.manifests.observability.alerts.cases import (
    both_ends,
    cases,
    ends,
    id_of,
    promtools,
    rules_of,
)
from tests.components.manifests.observability.conftest import RunPromtool

BUDGETS = {"events-availability": 0.001, "events-latency": 0.05, "builds": 0.05, "functions": 0.01}
SPEEDS = {
    "critical": {"1h": 14.4, "5m": 14.4, "6h": 6, "30m": 6},
    "warning": {"1d": 3, "2h": 3, "3d": 1, "6h": 1},
}
"""Times the speed that uses a budget up in 30 days, by window: those of Google's SRE workbook."""
_LIMIT = re.compile(r'slo_errors:ratio_(\w+)\{[^}]*slo="([\w-]+)"\} > ([\d.e-]+)')
CASES = cases(r"""
- alert: EventsAvailabilityBudgetBurn
  severity: critical
  case: six in a thousand, and of ten events at least, fail; refused ones are the sender's
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+(995|0|993)x10
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+(5|1|7)x10
    knative_lambda_events_total{$service,event_type="t",outcome="refused"}: 0+500x10
    knative_lambda_failing_events{$service,function="lambda-a-1..2"}: 1x90
  at: 3m
  labels: {namespace: knative-lambda-dev, slo: events-availability}
  fires: ["Events do not fail: 0.7% do not; the objective allows 0.1 %."]
- alert: EventsAvailabilityBudgetBurn
  severity: critical
  case: they failed for a while, and no longer do
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+95x30 2945+100x60
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+5x30 150x60
    knative_lambda_failing_events{$service,function="lambda-a-1..2"}: 1x90
  at: 80m
  fires: []
- alert: EventsAvailabilityBudgetBurn
  severity: critical
  case: they are all of one function
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+50x30
    knative_lambda_failing_events{$service,$ab}: 250x30
  at: 10m
  fires: []
- alert: EventsAvailabilityBudgetBurn
  severity: warning
  case: more than one in a thousand fails, which wakes nobody
  interval: 5m
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+(9991|9989)x10
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+(9|11)x10
    knative_lambda_failing_events{$service,function="lambda-a-1..2"}: 1x90
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: events-availability}
  fires: ["Events do not fail: 0.11% do not; the objective allows 0.1 %."]

- alert: EventsLatencyBudgetBurn
  severity: critical
  case: more than thirty of a hundred take longer than three seconds
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="3.0"}: 0+(71|69)x10
    knative_lambda_event_processing_time_seconds_count{$service,event_type="t"}: 0+100x10
  at: 3m
  labels: {namespace: knative-lambda-dev, slo: events-latency}
  fires: ["Events are answered within 3 s: 31% do not; the objective allows 5 %."]
- alert: EventsLatencyBudgetBurn
  severity: warning
  case: more than five do
  interval: 5m
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="3.0"}: 0+(96|94)x10
    knative_lambda_event_processing_time_seconds_count{$service,event_type="t"}: 0+100x10
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: events-latency}
  fires: ["Events are answered within 3 s: 6% do not; the objective allows 5 %."]

- alert: BuildsBudgetBurn
  severity: critical
  case: more than thirty of a hundred cannot be pushed; wrong Dockerfiles do not count
  series:
    builds_total{$service,status="success"}: 0+(71|69)x10
    builds_total{$service,status="failed"}: 0+(129|131)x10
    build_failures_total{$service,reason="registry_access"}: 0+(29|31)x10
    build_failures_total{$service,reason="dockerfile"}: 0+100x10
  at: 3m
  labels: {namespace: knative-lambda-dev, slo: builds}
  fires: ["Builds succeed, unless their code is at fault: 31% do not; the objective allows 5 %."]
- alert: BuildsBudgetBurn
  severity: warning
  case: more than five cannot
  interval: 5m
  series:
    builds_total{$service,status="success"}: 0+(96|94)x10
    builds_total{$service,status="failed"}: 0+(104|106)x10
    build_failures_total{$service,reason="registry_access"}: 0+(4|6)x10
    build_failures_total{$service,reason="dockerfile"}: 0+100x10
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: builds}
  fires: ["Builds succeed, unless their code is at fault: 6% do not; the objective allows 5 %."]

- alert: FunctionsBudgetBurn
  severity: critical
  case: more than six of a hundred calls fail, of three functions
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="success"}: 0+(95|93|93)x20
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="error"}: 0+(5|7|7)x20
    knative_lambda_failed_calls{$service,function="lambda-a-1..2"}: 9x20
    knative_lambda_failed_calls{$service,function="lambda-a-3"}: (5|4|5)x20
  at: 7m
  labels: {namespace: knative-lambda-dev, slo: functions}
  fires: ["Calls of functions succeed: 7% do not; the objective allows 1 %."]
- alert: FunctionsBudgetBurn
  severity: warning
  case: more than one of a hundred fails
  interval: 5m
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="success"}: 0+(991|989)x10
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="error"}: 0+(9|11)x10
    knative_lambda_failed_calls{$service,function="lambda-a-1..3"}: 5x10
  at: 20m
  labels: {namespace: knative-lambda-dev, slo: functions}
  fires: ["Calls of functions succeed: 1.1% do not; the objective allows 1 %."]
""")  # noqa: E501 - names of series are long


@pytest.mark.parametrize(
    ("instances", "calls"),
    [
        pytest.param(["0+1x50 50x20"], 50, id="one that stays"),
        pytest.param(["_x7 5 stale"], 5, id="scraped once"),
        pytest.param(["_x7 3 5 5 stale", "_x9 2 stale", "_x31 0 4x3 stale"], 11, id="come and go"),
        pytest.param(["0x5 7x12 stale", "_x20 1+1x9 10x3 stale"], 17, id="called at last"),
    ],
)
def test_an_hour_of_calls_is_recorded_in_full(
    instances: list[str], calls: int, run_promtool: RunPromtool
) -> None:
    labels = 'namespace="knative-lambda-dev",function="f",status="success"'
    series = [
        {"series": f'knative_lambda_function_invocations_total{{{labels},pod="{pod}"}}', "values": values}
        for pod, values in enumerate(instances)
    ]
    counted = {
        "expr": f"sum(sum_over_time({CALLS}[1h:5m]))",
        "eval_time": "60m",
        "exp_samples": [{"labels": "{}", "value": calls}],
    }

    test = {"interval": "1m", "input_series": series, "promql_expr_test": [counted]}
    assert run_promtool([calls_rule(SCOPE)], test) == ""


@pytest.mark.parametrize("case", CASES, ids=id_of)
def test_an_alert(case: dict[str, Any], run_promtool: RunPromtool) -> None:
    assert run_promtool(rules_of(case), promtools(case)) == ""


def test_every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_is_silent() -> None:
    assert ends(CASES) == both_ends(
        [alert for each in objectives(SCOPE) for alert in burn_alerts(SCOPE, each)]
    )


@pytest.mark.parametrize("slo", BUDGETS)
@pytest.mark.parametrize("severity", SPEEDS)
def test_budget_burn_alerts_begin_at_the_speeds_of_their_severity(slo, severity):
    watched = groups(SCOPE)[1]["rules"]
    rules = [rule for rule in watched if f'slo="{slo}"' in rule["expr"]]
    (rule,) = (rule for rule in rules if rule["labels"]["severity"] == severity)

    limits = {window: float(limit) / BUDGETS[slo] for window, _, limit in _LIMIT.findall(rule["expr"])}

    assert limits == pytest.approx(SPEEDS[severity])
    assert rule["expr"].endswith(">= 10"), "of fewer requests one failure would be enough"
