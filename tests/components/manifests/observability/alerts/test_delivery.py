from typing import Any

import pytest

from components.manifests.observability.alerts import delivery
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
- alert: RabbitMQDown
  case: the only node is away for more than two minutes; others in its namespace do not count
  series:
    up{$rabbitmq,job="rabbitmq-cluster-dev"}: 1x3 (0x1 1x20|0x8 1x20)
    up{$rabbitmq,job="exporter"}: 1x30
  at: 6m
  ends: 13m
  fires: ["RabbitMQ is away: no node answers Prometheus, and events are neither taken nor delivered."]
  next: kubectl -n rabbitmq-dev get pods,events
- alert: RabbitMQDown
  case: all nodes are gone with their Service; one of several may be
  series:
    up{$rabbitmq,job="rabbitmq-cluster-dev",instance="1"}: (0x30|_x30)
    up{$rabbitmq,job="rabbitmq-cluster-dev",instance="2..3"}: (1x30|_x30)
  at: 2m
  fires: ["RabbitMQ is away: no node answers Prometheus, and events are neither taken nor delivered."]
  next: kubectl -n rabbitmq-dev get pods,events

- alert: DeliveryPartDown
  case: no pod takes dead letters
  series:
    up{$dead_letters}: (1|0)x10
  at: 2m
  labels: {component: dead-letters}
  fires: ["No pod of dead-letters answers Prometheus: the events for it may be lost."]
  next: kubectl -n knative-lambda-dev get deployments,pods -l app.kubernetes.io/component=dead-letters

- alert: RabbitMQNoConsumers
  case: a Trigger's dispatcher is gone, events wait, no later Broker has replaced it, and its function starts
  series:
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: (1|0|0|0|0)x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: (3|0|3|3|3)x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.2e"}: (_|_|1|_|_)x10
    knative_lambda_broken_functions{$service,$ab}: (_|_|_|1|_)x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-dev.lambda-c-d.1f"}: 1x10
  at: 2m
  labels: {queue: knative-lambda-dev.lambda-a-b.1f, function: lambda-a-b}
  fires: ["Nothing takes events from knative-lambda-dev.lambda-a-b.1f; 3 wait."]
- alert: RabbitMQNoConsumers
  case: the source is gone; some queues, and those of other environments, need no consumer here
  series:
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-events-dev"}: (1|0)x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="build-events"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="build-events"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="lambda-dlq-queue-dev"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: 3x10
    rabbitmq_detailed_queue_consumers{$rabbitmq,queue="knative-lambda-stg.lambda-a-b.1f"}: 0x10
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-stg.lambda-a-b.1f"}: 3x10
  at: 2m
  labels: {queue: lambda-events-dev}
  fires: ["Nothing takes events from lambda-events-dev; 3 wait."]

- alert: RabbitMQQueueBacklog
  severity: critical
  case: more than a thousand events wait; a queue's replicas count once, and a function's is its own business
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,instance="node-1..2",queue="knative-lambda-dev.knative-lambda-foreign-events.1f"}: (1000|1001)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: 2000x20
  at: 5m
  labels: {queue: knative-lambda-dev.knative-lambda-foreign-events.1f}
  fires: ["1001 events wait in knative-lambda-dev.knative-lambda-foreign-events.1f."]
- alert: RabbitMQQueueBacklog
  severity: warning
  case: more than a hundred events wait
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-events-dev"}: (100|101)x20
  at: 10m
  labels: {queue: lambda-events-dev}
  fires: ["101 events wait in lambda-events-dev."]

- alert: DLQGrowingRapidly
  case: more than one a second
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: 0x9 0+(57|72)x40
  at: 19m
  fires: ["1.2 dead letters come a second."]

- alert: DLQAboveThreshold
  case: the Broker's and the last queue hold more than a hundred together; events to deliver do not count
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="b.knative-lambda-dev.knative-la6a40"}: 60x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (40|41)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="knative-lambda-dev.lambda-a-b.1f"}: 900x20
  at: 10m
  fires: ["101 dead letters wait."]

- alert: DeadLettersTooOld
  case: there are some for an hour, since Prometheus began
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (0|1)x140
  at: 60m
  fires: ["There have been dead letters for an hour, the longest that one is to wait."]

- alert: DeadLetterQueueNotEmpty
  case: one for five minutes
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: (0|1)x20
  at: 5m
  fires: ["1 events could not be delivered."]

- alert: DeadLettersPoison
  case: one letter came back after its last replay; others may still be replayed
  series:
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev-poison"}: (0|1)x20
    rabbitmq_detailed_queue_messages{$rabbitmq,queue="lambda-dlq-queue-dev"}: 5x20
  at: 1m
  fires: ["1 events died again after every replay; no further one is tried."]

- alert: DeadLetterReplaysFail
  case: five replays and passes within half an hour come to nothing
  series:
    dlq_replay_failure_total{$dead_letters,category="transient"}: 0+.05x90
    dlq_replay_passes_total{$dead_letters,outcome="held_back"}: 0+(.11|.12)x90
    dlq_replay_passes_total{$dead_letters,outcome="done"}: 0+1x90
  at: 35m
  fires: ["5.1 replays or passes in 30 minutes came to nothing."]
""")  # noqa: E501 - names of series are long


@pytest.mark.parametrize("case", CASES, ids=id_of)
def test_an_alert(case: dict[str, Any], run_promtool: RunPromtool) -> None:
    assert run_promtool(rules_of(case), promtools(case)) == ""


def test_every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_is_silent() -> None:
    assert ends(CASES) == both_ends(delivery.alerts(SCOPE))
