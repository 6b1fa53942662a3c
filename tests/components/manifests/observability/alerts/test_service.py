from typing import Any

import pytest

from components.manifests.observability.alerts import service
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
- alert: BuilderServiceDown
  case: no pod answers any more
  series:
    up{$service,pod="a"}: (1|0)x10
    up{$service,pod="b"}: 0x10
  at: 2m
  fires: ["No pod of the automation service answers Prometheus: events are not carried out."]
- alert: BuilderServiceDown
  case: nothing is there to be asked
  series: {}
  at: 2m
  fires: ["No pod of the automation service answers Prometheus: events are not carried out."]

- alert: DependencyServiceDown
  case: one pod cannot reach the storage
  series:
    knative_lambda_dependency_up{$service,pod="a",dependency="storage"}: (1|0)x10
    knative_lambda_dependency_up{$service,pod="b",dependency="storage"}: 1x10
    knative_lambda_dependency_up{$service,pod="a",dependency="state"}: 1x10
  at: 1m
  labels: {dependency: storage}
  fires: ["The automation service cannot reach storage."]

- alert: HttpErrorRateHigh
  case: over a twentieth, and more than one event's tries, are server errors; probes and functions' errors are none
  series:
    http_requests_total{$service,method="POST",path="/",status="504"}: 0+(140|0|126)x20
    http_requests_total{$service,method="POST",path="/",status="503"}: 0+(7|5|7)x20
    errors_total{$service,error_type="system_error"}: 0+(7|5|7)x20
    http_requests_total{$service,method="GET",path="/ready",status="503"}: 0+60x20
  at: 10m
  fires: ["5.263% of requests are answered with a server error."]

- alert: HighEventFailureRate
  case: over a tenth, five in five minutes, of several functions; what is refused or beyond a rate is the sender's
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="success"}: 0+(10|0|8|8)x20
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+(1|.8|1|1)x20
    knative_lambda_events_total{$service,event_type="t",outcome="refused"}: 0+50x20
    knative_lambda_events_total{$service,event_type="t",outcome="limited"}: 0+50x20
    knative_lambda_failing_events{$service,event_type="t",$ab,pod="1..3"}: 4x20
    knative_lambda_failing_events{$service,event_type="t",function="lambda-c-d"}: (1|1|_|1)x12 stale
  at: 10m
  ends: 13m
  labels: {event_type: t}
  fires: ["11.11% of events of type t fail."]
- alert: HighEventFailureRate
  case: they are for no function, and not one event at each of the replicas
  series:
    knative_lambda_events_total{$service,event_type="t",outcome="failed"}: 0+1x20
    knative_lambda_failing_events{$service,event_type="t",pod="1..5"}: (1|2)x20
  at: 10m
  labels: {event_type: t}
  fires: ["100% of events of type t fail."]

- alert: EventsWithheld
  case: the first ones have no third party; one of another third party may be meant for nobody
  series:
    knative_lambda_withheld_events_total{$service,event_type="order.paid",third_party="none"}: _ (_|1400)x40
    knative_lambda_withheld_events_total{$service,event_type="order.sent",third_party="other"}: 0+9x40
  at: 1m
  ends: 16m
  labels: {event_type: order.paid}
  fires: ["1400 events order.paid were lost: they have no thirdpartyid."]

- alert: MetricsMissing
  case: RabbitMQ answers, and tells nothing of its queues; one that is away has its own alert
  series:
    up{$rabbitmq,job="rabbitmq-cluster-dev"}: (1|0|1)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (0|_|_)x20
    kube_pod_status_phase{$ours}: 1x20
    container_memory_working_set_bytes{$ours,container="service"}: 1x20
  at: 5m
  labels: {source: RabbitMQ's queues}
  fires: ["Prometheus has no metrics of RabbitMQ's queues: the alerts that need them cannot fire."]

- alert: PoisonMessageDetected
  case: more than one in ten seconds is refused
  series:
    knative_lambda_events_total{$service,event_type="unknown",outcome="refused"}: 0+(5|7)x20
  at: 6m
  labels: {event_type: unknown}
  fires: ["Events of type unknown are refused, 116.7m a second."]

- alert: EventProcessingTimeout
  case: more than one in ten seconds runs out of time
  series:
    knative_lambda_event_timeouts_total{$service,event_type="network.notifi.lambda.build.start"}: 0+(5|7)x20
  at: 7m
  fires: ["116.7m events a second are not done in their request's time."]

- alert: EventsRateLimited
  case: over a fifth of five minutes' events are sent back
  series:
    http_requests_total{$service,method="POST",path="/",status="200"}: 0+100x9 1000+(81|76)x40
    http_requests_total{$service,method="POST",path="/",status="429"}: 0x9 0+(19|24)x40
    errors_total{$service,error_type="rate_limit_exceeded"}: 0x9 0+(19|24)x40
  at: 20m
  fires: ["24% of events are sent back for want of room."]

- alert: EventProcessingSlow
  case: over a twentieth of five minutes' events take longer than ten seconds; direct calls may
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="io.knative.lambda.invoke.sync",le="+Inf"}: 0+100x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="10.0"}: 0+100x9 1000+(96|94)x40
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="15.0"}: 0+100x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="+Inf"}: 0+100x50
  at: 20m
  fires: ["The slowest 5 % of events take 10.83s or more."]
- alert: EventProcessingSlow
  case: a few are slow, and there are no others
  series:
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="10.0"}: 0x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="15.0"}: 0+.8x50
    knative_lambda_event_processing_time_seconds_bucket{$service,event_type="t",le="+Inf"}: 0+.8x50
  at: 20m
  fires: []

- alert: EventQueueNearlyFull
  case: one of two pods has more than eighty of a hundred places taken
  series:
    async_job_queue_depth{$service,pod="a"}: (72|73)x10
    async_jobs_active{$service,pod="a"}: 8x10
    async_job_queue_depth{$service,pod="b"}: 0x10
    async_jobs_active{$service,pod="b"}: 0x10
    knative_lambda_queue_limit{$service,pod="a"}: 100x10
    knative_lambda_queue_limit{$service,pod="b"}: 100x10
  at: 5m
  fires: ["A pod's queue is 81% full; what is too much is sent back."]

- alert: ConsumerHighMemoryUsage
  case: a pod uses more than four fifths of its limit; a function's memory is the function's business
  series:
    container_memory_working_set_bytes{$ours,pod="knative-lambda-builder-1",container="service"}: (800|810)x10
    container_memory_working_set_bytes{$ours,pod="knative-lambda-builder-1",container=""}: 900x10
    kube_pod_container_resource_limits{$ours,pod="knative-lambda-builder-1",container="service",resource="memory",unit="byte"}: 1000x10
    kube_pod_container_resource_limits{$ours,pod="knative-lambda-builder-1",container="service",resource="cpu",unit="core"}: 1x10
    container_memory_working_set_bytes{$ours,pod="lambda-a-b-00001-deployment-1",container="function"}: 900x10
    kube_pod_container_resource_limits{$ours,pod="lambda-a-b-00001-deployment-1",container="function",resource="memory",unit="byte"}: 1000x10
  at: 5m
  labels: {pod: knative-lambda-builder-1}
  fires: ["knative-lambda-builder-1 uses 81% of its memory limit."]

- alert: OutboxStuck
  case: an event waits for more than five minutes, and goes on
  series:
    knative_lambda_outbox_age_seconds{$service,pod="a"}: (300|0+60)x30
    knative_lambda_outbox_age_seconds{$service,pod="b"}: 0x30
  at: 11m
  fires: ["An event has waited for 11m 0s: its sink takes none."]

- alert: OutboxEventsRefused
  case: the sink refuses events; what failed is sent again
  series:
    knative_lambda_outbox_events_total{$service,kind="lifecycle",outcome="refused"}: 0 (0|15)x20
    knative_lambda_outbox_events_total{$service,kind="lifecycle",outcome="failed"}: 0+9x20
  at: 1m
  ends: 16m
  labels: {kind: lifecycle}
  fires: ["15 events of lifecycle were given up: their sink refused."]

- alert: GatedPlansExpire
  case: nobody looked at a plan; others are approved
  interval: 60m
  series:
    knative_lambda_gated_plans_total{$service,outcome="expired"}: 0 (0|1)x30
    knative_lambda_gated_plans_total{$service,outcome="approved"}: 0+1x30
  at: 60m
  ends: 1500m
  fires: ["1 plans expired in a day: nobody approved or rejected them."]

- alert: DurableRunsOverdue
  case: nobody goes on with two runs
  series:
    knative_lambda_durable_overdue_runs{$service}: (0|2)x20
  at: 5m
  fires: ["2 runs of durable functions were to go on, and have not."]

- alert: DurableStorageUnsafe
  case: the storage lets several writers create the same object, at last also for a durable function
  series:
    knative_lambda_durable_storage_unsafe{$service}: 1x30
    knative_lambda_durable_runs_total{$service,outcome="begun"}: 0x10 (0|1)x20
  at: 11m
  fires: ["Durable functions run on a storage that may lose their steps."]

- alert: StateStorageUnsafe
  case: the storage was changed for one that lets several writers be first
  series:
    knative_lambda_state_storage_unsafe{$service}: 0x10 (0|1)x20
  at: 11m
  fires: ["Only locks keep replicas from overwriting each other's records of functions."]
""")  # noqa: E501 - names of series are long


@pytest.mark.parametrize("case", CASES, ids=id_of)
def test_an_alert(case: dict[str, Any], run_promtool: RunPromtool) -> None:
    assert run_promtool(rules_of(case), promtools(case)) == ""


def test_every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_is_silent() -> None:
    assert ends(CASES) == both_ends(service.alerts(SCOPE))
