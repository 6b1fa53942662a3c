"""RabbitMQ's queues, their consumers, and dead letters."""

from collections.abc import Iterator

from components.manifests.observability.alerts.delivery import CONSUMERS, DEPTH, dead_letters
from components.manifests.observability.dashboards.panels import Dashboard, Panel, Row, graph, rates, stat
from components.manifests.observability.dashboards.pod_panels import NOW, logs
from components.manifests.observability.promql import (
    DISPATCHER_PODS,
    EVENTS,
    FAILED,
    REFUSED,
    Scope,
    increase,
    rate,
    selector,
)

_ALARMS = {
    "memory": "rabbitmq_alarms_memory_used_watermark",
    "disk": "rabbitmq_alarms_free_disk_space_watermark",
}


def handler(scope: Scope, metric: str) -> str:
    """Return a selector of the dead letter handler's metrics. For external dashboards."""
    return scope.handler(metric)


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = (
        Row("Dead letters", _dead_letter_panels(scope)),
        Row("Causes", _causes(scope)),
        Row("Replays", _replays(scope)),
        Row("Queues", _queues(scope)),
        Row("Logs", logs(scope, DISPATCHER_PODS, "dispatchers")),
    )
    return Dashboard(key="dead-letters", title="Dead letters", rows=rows)


def _dead_letter_panels(scope: Scope) -> Iterator[Panel]:
    yield stat("Dead letters", dead_letters(scope), steps=(1, scope.dead_letters), width=4)
    series = scope.broker(DEPTH, scope.dead_letter_queues)
    yield stat("New per minute", f"60 * sum(deriv({series}[15m]))", steps=(1, 60), width=4)
    pods_up = f"count({scope.handler('up')} == 1) or vector(0)"
    yield stat("Dead-letter service pods up", pods_up, steps=(1,), good_above=True, width=4)
    queues = {"{{queue}}": f"max by (queue) ({series}) > 0"}
    description = "The dead-letter queues of Triggers, and the final queue for manual review."
    yield graph("Dead letters by queue", queues, description, stacked=True, width=12)


def _causes(scope: Scope) -> Iterator[Panel]:
    by_cause = f"{rate(scope.handler('dlq_messages_by_cause_total'), NOW, 'cause')} > 0"
    description = "The cause is derived from the response to the last delivery attempt."
    yield rates("New dead letters by cause", {"{{cause}}": by_cause}, description, width=12)
    for title, outcome, description in (
        ("Failed", FAILED, "These events are retried, and dead-lettered when the retries are exhausted."),
        ("Rejected", REFUSED, "A retry cannot fix these events."),
    ):
        events = f"{rate(scope.service(EVENTS, outcome), NOW, 'event_type')} > 0"
        yield rates(f"{title} events by type", {"{{event_type}}": events}, description, width=12)


def _replays(scope: Scope) -> Iterator[Panel]:
    replays = {
        "{{category}}": increase(scope.handler("dlq_replay_success_total"), "1h", "category"),
        "{{category}}: rejected": increase(scope.handler("dlq_replay_failure_total"), "1h", "category"),
    }
    yield graph("Replays per hour by category", replays, stacked=True)
    passes = increase(scope.handler("dlq_replay_passes_total"), "1h", "outcome")
    description = "held_back: the pass was skipped because there is no consumer or the backlog is too large."
    yield graph("Scheduled replay passes per hour", {"{{outcome}}": passes}, description, stacked=True)
    poison = {"events": f"max({scope.broker(DEPTH, scope.poison_queue)}) or vector(0)"}
    yield graph("Poison queue", poison, "Events that failed every replay and need manual action.", steps=(1,))


def _queues(scope: Scope) -> Iterator[Panel]:
    longest = f"topk(10, max by (queue) ({scope.broker(DEPTH, scope.trigger_queues)}))"
    yield graph("Queued events (10 longest queues)", {"{{queue}}": longest}, steps=(100, 1000))
    unconsumed = f"count(max by (queue) ({scope.broker(CONSUMERS, scope.trigger_queues)}) == 0) or vector(0)"
    yield graph("Queues without a consumer", {"queues": unconsumed}, steps=(1,))
    nodes = f'namespace="{scope.rabbitmq_namespace}"'
    alarms = {name: f"max({selector(metric, nodes)})" for name, metric in _ALARMS.items()}
    yield graph(
        "RabbitMQ resource alarms",
        alarms,
        "1 means that a node is low on memory or disk space and blocks publishers.",
        steps=(1,),
    )
