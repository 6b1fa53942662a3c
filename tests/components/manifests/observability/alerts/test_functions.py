from typing import Any

import pytest

from components.manifests.observability.alerts import functions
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

CASES = cases(r"""
- alert: FunctionErrorRateHigh
  case: over a hundredth of a function's calls, and five in ten minutes, fail; replicas count the same ones
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="success"}: 0+(50|0|49)x60
    knative_lambda_failed_calls{$service,$ab,pod="1..2"}: _x10 (5|4|5)x9 stale
    knative_lambda_function_invocations_total{$ours,function="lambda-c-d",pod="2",status="success"}: 0+300x60
  at: 15m
  ends: 20m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["5 calls of a/b failed in ten minutes."]
  next: kn-lambda get a/b
- alert: FunctionErrorRateHigh
  case: its processes die before they are scraped
  series:
    knative_lambda_failed_calls{$service,$ab}: 27x20
  at: 5m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["27 calls of a/b failed in ten minutes."]
- alert: FunctionErrorRateHigh
  case: its pod restarts three times in an hour, and no call is known
  series:
    up{$ours,$ab,pod="1"}: 0x40
    kube_pod_container_status_restarts_total{$ours,pod="1"}: 0x9 (2|3)x30
    kube_pod_container_status_restarts_total{$ours,pod="of-another"}: 0+1x40
  at: 15m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["3 calls of a/b failed in ten minutes."]
- alert: FunctionErrorRateHigh
  case: one event is delivered again and again
  series:
    knative_lambda_function_invocations_total{$ours,function="lambda-a-b",pod="1",status="error"}: 0+6x40
    knative_lambda_failed_calls{$service,$ab}: 1x40
  at: 15m
  fires: []

- alert: FunctionDoesNotWork
  case: its revision does not start, until it is deleted
  series:
    knative_lambda_broken_functions{$service,$ab,pod="1..2"}: (_|1)x5 stale
  at: 2m
  ends: 6m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["a/b does not work: its revision does not start, or nothing reaches it."]
  next: kn-lambda get a/b

- alert: FunctionEventsFail
  case: they go on failing; a single failure is remembered for five minutes
  series:
    knative_lambda_failing_events{$service,$ab,event_type="t"}: 1x(5|30) stale
  at: 10m
  labels: {function: lambda-a-b, name: a/b, event_type: t}
  fires: ["Events of type t for a/b fail again and again."]

- alert: FunctionsUnknown
  case: the state's bucket is empty; replicas see the same functions
  series:
    knative_lambda_unknown_functions{$service,function="lambda-a-1..12",pod="a"}: (_|1)x9
    knative_lambda_unknown_functions{$service,function="lambda-a-1..12",pod="b"}: (_|1)x9
  at: 2m
  fires: ["The state has lost 12 functions that run: their calls and deployments fail."]

- alert: FunctionBacklog
  severity: critical
  case: more than a thousand events wait; the platform's queues have another alert
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,instance="node-1..2",queue="knative-lambda-dev.lambda-a-b.1f"}: (1000|1001)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev"}: 2000x20
    up{$ours,$ab,pod="1..2"}: 1x20
  at: 5m
  labels: {function: lambda-a-b, name: a/b}
  fires: ["1001 events wait for a/b, which takes them more slowly than they come."]
  next: kn-lambda get a/b
- alert: FunctionBacklog
  severity: warning
  case: more than a hundred wait, and no pod tells its name
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: (100|101)x20
  at: 10m
  labels: {function: lambda-a-b}
  fires: ["101 events wait for lambda-a-b, which takes them more slowly than they come."]
  next: kn-lambda ls

- alert: ParserConsistentlySlow
  case: most calls of ten minutes take longer than half a minute; Prometheus 2 and 3 write the bound differently
  series:
    knative_lambda_function_duration_seconds_bucket{$ours,function="lambda-a-b",pod="1",le="30"}: 0+100x9 1000+(51|49)x60
    knative_lambda_function_duration_seconds_count{$ours,function="lambda-a-b",pod="1"}: 0+100x70
    knative_lambda_function_duration_seconds_bucket{$ours,function="lambda-a-b",pod="2",le="30.0"}: 0+100x9 1000+(51|49)x60
    knative_lambda_function_duration_seconds_count{$ours,function="lambda-a-b",pod="2"}: 0+100x70
  at: 30m
  labels: {function: lambda-a-b}
  fires: ["Most calls of lambda-a-b take longer than 30 seconds."]

- alert: FunctionColdStartSlow
  case: more than ten seconds
  series:
    knative_lambda_function_cold_start_seconds{$ours,function="lambda-a-b",pod="1"}: _ (10|11) stale
    knative_lambda_function_cold_start_seconds{$ours,function="lambda-a-b",pod="2"}: 1x20
  at: 1m
  ends: 12m
  labels: {function: lambda-a-b}
  fires: ["lambda-a-b took 11s to start."]

- alert: FunctionsDrifted
  case: one of two that were found was not put back
  series:
    knative_lambda_drift_checks_total{$service,outcome="drifted",pod="1"}: 0 2x40
    knative_lambda_drift_checks_total{$service,outcome="healed",pod="1"}: 0 (2|1)x40
  at: 1m
  ends: 31m
  fires: ["Functions are not as they were deployed: somebody has changed their objects."]

- alert: DriftChecksFailing
  case: three looks in half an hour
  series:
    knative_lambda_drift_checks_total{$service,outcome="failed",pod="1"}: 0+(.09|.11)x90
  at: 38m
  fires: ["Functions cannot be looked at for drift, or not be healed."]
""")  # noqa: E501 - names of series are long


@pytest.mark.parametrize("case", CASES, ids=id_of)
def test_an_alert(case: dict[str, Any], run_promtool: RunPromtool) -> None:
    assert run_promtool(rules_of(case), promtools(case)) == ""


def test_every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_is_silent() -> None:
    assert ends(CASES) == both_ends(functions.alerts(SCOPE))
