from typing import Any

import pytest

from components.manifests.observability.alerts import builds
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
- alert: BuildFailureRateHigh
  case: over a tenth, and three in a quarter of an hour, fail for other reasons than their code
  series:
    builds_total{$service,status="success"}: 0+(1.05|0|.77)x60
    builds_total{$service,status="failed"}: 0+(1.26|.19|.98)x60
    build_failures_total{$service,reason="registry_access"}: 0+(.21|.19|.21)x60
    build_failures_total{$service,reason="dockerfile"}: 0+(1|0|.7)x60
    build_failures_total{$service,reason="dependency_install"}: 0+(.05|0|.07)x60
  at: 20m
  fires: ["12% of builds fail, and not for their code."]

- alert: KanikoOOMKilled
  case: the first build that runs out of memory
  series:
    build_failures_total{$service,reason="oom"}: 0 (0|1)x60
    build_failures_total{$service,reason="deadline"}: 0+1x60
  at: 1m
  ends: 16m
  fires: ["A build ran out of memory and was killed (exit status 137)."]

- alert: BuildSlow
  case: over a twentieth of half an hour's builds take longer than ninety seconds
  series:
    build_duration_seconds_bucket{$service,status="success",le="90.0"}: 0+100x29 3000+(96|93)x99
    build_duration_seconds_bucket{$service,status="success",le="120.0"}: 0+100x129
    build_duration_seconds_bucket{$service,status="success",le="+Inf"}: 0+100x129
  at: 62m
  fires: ["The slowest 5 % of builds take 1m 38s or more."]

- alert: BuildJobStuck
  case: a build of more than twenty minutes
  series:
    kube_job_status_start_time{$ours,job_name="kaniko-build-a-b-1"}: 0x60
    kube_job_status_active{$ours,job_name="kaniko-build-a-b-1"}: (0|1)x60
  at: 22m
  fires: ["A build has been running for 22m 0s."]

- alert: BuildsNearLimit
  case: five builds run, and there is room for five
  series:
    kube_job_status_active{$ours,job_name="kaniko-build-a-b-1"}: (4|5)x30
  at: 10m
  fires: ["5 builds run; there is room for 5, further ones wait."]

- alert: BuildContextsFailing
  case: over a twentieth, and three in a quarter of an hour, cannot be started; other events do not count
  series:
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.build.start",outcome="success"}: 0+(4.41|0|3.29)x60
    knative_lambda_events_total{$service,event_type="io.knative.lambda.command.service.update",outcome="failed"}: 0+(.21|.19|.21)x60
    knative_lambda_failing_events{$service,event_type="io.knative.lambda.command.service.update",function="lambda-a-1..2"}: 1x60
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.service.delete",outcome="failed"}: 0+9x60
  at: 20m
  fires: ["6% of builds cannot be started."]

- alert: BuildContextSlow
  case: over a twentieth of a quarter of an hour's builds take fifteen seconds to start
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="network.notifi.lambda.build.start",le="15.0"}: 0+100x14 1500+(96|93)x60
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="network.notifi.lambda.build.start",le="30.0"}: 0+100x75
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="network.notifi.lambda.build.start",le="+Inf"}: 0+100x75
  at: 31m
  fires: ["The slowest 5 % of builds take 19.29s or more to be started."]

- alert: ServiceCreationFailing
  case: over a twentieth, and three in a quarter of an hour, of several functions, cannot be rolled out
  series:
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.build.complete",outcome="success"}: 0+(4.41|0|3.29|3.29)x60
    knative_lambda_events_total{$service,event_type="network.notifi.lambda.build.complete",outcome="failed"}: 0+(.21|.19|.21|.21)x60
    knative_lambda_failing_events{$service,event_type="network.notifi.lambda.build.complete",$ab}: 3x60
    knative_lambda_failing_events{$service,event_type="network.notifi.lambda.build.complete",function="lambda-c-d"}: (1|1|_|1)x60
  at: 20m
  fires: ["6% of finished builds cannot be rolled out."]
""")  # noqa: E501 - names of series are long


@pytest.mark.parametrize("case", CASES, ids=id_of)
def test_an_alert(case: dict[str, Any], run_promtool: RunPromtool) -> None:
    assert run_promtool(rules_of(case), promtools(case)) == ""


def test_every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_is_silent() -> None:
    assert ends(CASES) == both_ends(builds.alerts(SCOPE))
