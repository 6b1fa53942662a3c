"""Alerts about RabbitMQ's queues and dead letters."""

import re
from collections.abc import Iterator

from components.manifests.observability.alert import CRITICAL, WARNING, Alert, as_list
from components.manifests.observability.promql import (
    CONSUMER_JOB,
    DEAD_LETTERS_JOB,
    Scope,
    increase,
    missing,
    selector,
    with_label_from_queue,
)
from components.manifests.rabbitmq_topology import ORDERED_EVENTS
from components.naming import FUNCTION

DEPTH = "rabbitmq_detailed_queue_messages"
CONSUMERS = "rabbitmq_detailed_queue_consumers"

BACKLOGS = ((CRITICAL, 1000, "5m"), (WARNING, 100, "10m"))
"""Backlog thresholds as (severity, queued events, duration)."""

_STALLED_SECONDS = 60
_OUTCOME_SECONDS = 900
_LIST_DEAD_LETTERS = "kn-lambda dlq ls"


def dead_letters(scope: Scope) -> str:
    """Return the number of dead letters. A queue's replicas count once."""
    return f"sum(max by (queue) ({scope.broker(DEPTH, scope.dead_letter_queues)}))"


def nodes(scope: Scope) -> str:
    """Return the RabbitMQ nodes that are up. The operator names the job after the cluster."""
    return (
        selector("up", f'namespace="{scope.rabbitmq_namespace}"', f'job="{scope.rabbitmq_cluster}"') + " == 1"
    )


def queued_events(scope: Scope) -> str:
    """Return the queued events by `queue`, and by `function` for a function's queue.

    A replaced Broker leaves its queues behind. They are excluded if another queue of the same Trigger has a
    consumer. So is the one message with which the consumer's leader records the backlogs.
    """
    consumers = with_label_from_queue(_consumers(scope), "trigger", r"(.+)\.[^.]+")
    # The queues without a Trigger would all match each other.
    replaced = f"({consumers} == 0 and on (trigger) {consumers} > 0 unless on (trigger) vector(1))"
    idle_leader = (
        f"({scope.broker(DEPTH, f'lambda-events-{scope.environment}-backlog-internal-leader')} == 1)"
    )
    depth = f"max by (queue) ({scope.broker(DEPTH, scope.trigger_queues)})"
    depth += f" unless on (queue) ({replaced} or {idle_leader})"
    depth = with_label_from_queue(depth, "function", rf"{re.escape(scope.namespace)}\.({FUNCTION}.+)\.[^.]+")
    return with_label_from_queue(
        depth, "function", scope.backlog_queues(f"(?:{ORDERED_EVENTS})?({FUNCTION}.+)")
    )


def _consumers(scope: Scope) -> str:
    return f"max by (queue) ({scope.broker(CONSUMERS, scope.consumed_queues)})"


@as_list
def alerts(scope: Scope) -> Iterator[Alert]:
    """Return the alerts."""
    # The other alerts here cannot fire without RabbitMQ's metrics. A single node restarts within two minutes.
    yield Alert(
        name="RabbitMQDown",
        when=f"absent({nodes(scope)})",
        lasts="2m",
        severity=CRITICAL,
        summary="RabbitMQ is down: Prometheus cannot scrape any node. Events are neither accepted nor "
        "delivered.",
        command=f"kubectl -n {scope.rabbitmq_namespace} get pods,events",
    )
    in_namespace = f'namespace="{scope.rabbitmq_namespace}"'
    yield Alert(
        name="RabbitMQNodeMissing",
        when=f"max({selector('rabbitmq_unreachable_cluster_peers_count', in_namespace)}) > 0",
        lasts="10m",  # longer than a drain or a rolling restart
        summary="RabbitMQ cannot reach {{ $value }} of its nodes. Without a majority, all events stop.",
        command=f"kubectl -n {scope.rabbitmq_namespace} get pods -o wide",
    )
    free, limit = (
        selector(f"rabbitmq_disk_space_available_{name}", in_namespace) for name in ("bytes", "limit_bytes")
    )
    yield Alert(
        name="RabbitMQVolumeFilling",
        when=f"min({free} < 2 * {limit})",
        lasts="5m",
        summary="A RabbitMQ volume has only {{ $value | humanize }}B free. At its limit, all events stop.",
        command="kn-lambda ls",
    )
    jobs = {
        **({"dead-letters": DEAD_LETTERS_JOB} if scope.dead_letter_handler else {}),
        **({"consumer": CONSUMER_JOB} if scope.consumer else {}),
    }
    up = {part: scope.ours("up", f'job="{job}"') + " == 1" for part, job in jobs.items()}
    if jobs:
        yield Alert(
            name="DeliveryPartDown",
            when=missing("component", up),
            lasts="2m",
            severity=CRITICAL,
            summary="Prometheus cannot scrape any pod of {{ $labels.component }}. Events sent to it may "
            "be lost.",
            command=scope.pods("{{ $labels.component }}"),
        )
    stalled = scope.ours("knative_lambda_consumer_stalled_seconds", f'job="{CONSUMER_JOB}"')
    yield Alert(
        name="DeliveryStalled",
        when=f"max({stalled}) > {_STALLED_SECONDS}",
        lasts="1m",
        severity=CRITICAL,
        summary="Events are waiting, but the consumer has made no progress for "
        "{{ $value | humanizeDuration }}.",
        command=scope.kubectl("logs --tail=50 -l app.kubernetes.io/component=consumer"),
    )
    events, broken = queued_events(scope), scope.service("knative_lambda_broken_functions")
    pods = scope.kubectl("get pods" if scope.consumer else "get triggers,pods")
    yield Alert(
        name="RabbitMQNoConsumers",
        # A function that fails to start has no dispatcher. A separate alert covers that case.
        when=f"{events} > 0 and on (queue) {_consumers(scope)} == 0 unless on (function) {broken}",
        lasts="2m",
        severity=CRITICAL,
        summary="Queue {{ $labels.queue }} has no consumer, and {{ $value }} events are waiting.",
        command=pods,
    )
    for severity, threshold, lasts in BACKLOGS:
        yield Alert(
            name="RabbitMQQueueBacklog",
            # Matches only queues without a function. FunctionBacklog covers the others.
            when=f"{events} > {threshold} and on (function) vector(1)",
            lasts=lasts,
            severity=severity,
            summary="{{ $value }} events are waiting in queue {{ $labels.queue }}.",
            command=pods,
        )
    yield Alert(
        name="DLQGrowingRapidly",
        # A queue's depth is a gauge, so its growth is the slope, not a counter's rate.
        when=f"sum(deriv({scope.broker(DEPTH, scope.dead_letter_queues)}[5m])) > 1",
        lasts="5m",
        severity=CRITICAL,
        summary="{{ $value | humanize }} events per second are being dead-lettered.",
        command=_LIST_DEAD_LETTERS,
    )
    depth = dead_letters(scope)
    yield Alert(
        name="DLQAboveThreshold",
        when=f"{depth} > {scope.dead_letters}",
        lasts="10m",
        severity=CRITICAL,
        summary="{{ $value }} events are in the dead-letter queue.",
        command=_LIST_DEAD_LETTERS,
    )
    yield Alert(
        name="DeadLettersTooOld",
        when=f"{depth} > 0",
        lasts="60m",
        summary="The dead-letter queue has not been empty for an hour, which is the longest that a dead "
        "letter should wait.",
        command=_LIST_DEAD_LETTERS,
    )
    yield Alert(
        name="DeadLettersPoison",
        when=f"max({scope.broker(DEPTH, scope.poison_queue)}) > 0",
        lasts="1m",
        summary="{{ $value }} events failed on every replay and will not be retried again.",
        command=f"{_LIST_DEAD_LETTERS} --poison",
    )
    waited = scope.ours("knative_lambda_waiting_outcome_age_seconds")
    yield Alert(
        name="OutcomesWaiting",
        when=f"max by (tenant) (max_over_time({waited}[5m])) > {_OUTCOME_SECONDS}",
        lasts="0m",
        summary="An outcome of tenant {{ $labels.tenant }} has waited {{ $value | humanizeDuration }} for "
        "its callback. It is deleted after seven days.",
        command="kn-lambda doctor",
    )
    # The range keeps the alert firing after the pod that has discarded the outcome is gone.
    discarded_at = scope.ours("dlq_outcome_discarded_timestamp_seconds")
    yield Alert(
        name="OutcomesDiscarded",
        when=f"time() - max by (tenant) (max_over_time({discarded_at}[1h])) < 3600",
        lasts="0m",
        summary="Outcomes of tenant {{ $labels.tenant }} were discarded. Their callbacks will not arrive.",
        command="kn-lambda doctor",
    )
    # Fires on five failures within 30 minutes or six replay intervals, whichever is longer.
    minutes = max(30, scope.replay_seconds // 10)
    failed_replays = scope.handler("dlq_replay_failure_total")
    failed_passes = scope.handler("dlq_replay_passes_total", 'outcome=~"held_back|failed"')
    yield Alert(
        name="DeadLetterReplaysFail",
        when=f"{increase(failed_replays, f'{minutes}m')} + {increase(failed_passes, f'{minutes}m')} >= 5",
        lasts="5m",
        summary=f"{{{{ $value | humanize }}}} dead-letter replays or replay passes failed in the last "
        f"{minutes} minutes.",
        command=_LIST_DEAD_LETTERS,
    )
    yield Alert(
        name="DeadLetterQueueNotEmpty",
        when=f"{depth} > 0",
        lasts="5m",
        summary="{{ $value }} events could not be delivered.",
        command=_LIST_DEAD_LETTERS,
    )
