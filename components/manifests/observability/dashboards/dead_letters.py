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
    """Return a selector of the dead letter handler's metrics, for dashboards of others."""
    return scope.handler(metric)


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = (
        Row("Dead letters", _letters(scope)),
        Row("Why", _causes(scope)),
        Row("Replays", _replays(scope)),
        Row("Queues", _queues(scope)),
        Row("Logs", logs(scope, DISPATCHER_PODS, "dispatchers")),
    )
    return Dashboard(key="dead-letters", title="Dead letters", rows=rows)


def _letters(scope: Scope) -> Iterator[Panel]:
    yield stat("Dead letters", dead_letters(scope), steps=(1, scope.dead_letters), width=4)
    series = scope.broker(DEPTH, scope.dead_letter_queues)
    yield stat("Come in a minute", f"60 * sum(deriv({series}[15m]))", steps=(1, 60), width=4)
    answering = f"count({scope.handler('up')} == 1) or vector(0)"
    yield stat("Handler answers", answering, steps=(1,), good_above=True, width=4)
    queues = {"{{queue}}": f"max by (queue) ({series}) > 0"}
    about = "The queues of Triggers, and the last one, where a person looks."
    yield graph("Dead letters by queue", queues, about, stacked=True, width=12)


def _causes(scope: Scope) -> Iterator[Panel]:
    kept = f"{rate(scope.handler('dlq_messages_by_cause_total'), NOW, 'cause')} > 0"
    about = "From the answer that their last delivery got."
    yield rates("Dead letters that come, by cause", {"{{cause}}": kept}, about, width=12)
    for what, outcome, about in (
        ("fail", FAILED, "Delivered again, and dead-lettered after all retries."),
        ("are refused", REFUSED, "Nothing that a retry could mend."),
    ):
        events = f"{rate(scope.service(EVENTS, outcome), NOW, 'event_type')} > 0"
        yield rates(f"Events that {what}, by type", {"{{event_type}}": events}, about, width=12)


def _replays(scope: Scope) -> Iterator[Panel]:
    replays = {
        "{{category}}": increase(scope.handler("dlq_replay_success_total"), "1h", "category"),
        "{{category}}: refused": increase(scope.handler("dlq_replay_failure_total"), "1h", "category"),
    }
    yield graph("Replayed in an hour, by category", replays, stacked=True)
    passes = increase(scope.handler("dlq_replay_passes_total"), "1h", "outcome")
    about = "held_back: nobody takes events, or too many wait."
    yield graph("Passes of the schedule in an hour", {"{{outcome}}": passes}, about, stacked=True)
    poison = {"letters": f"max({scope.broker(DEPTH, scope.poison_queue)}) or vector(0)"}
    yield graph("Poison", poison, "Died again after every replay; waits for a person.", steps=(1,))


def _queues(scope: Scope) -> Iterator[Panel]:
    longest = f"topk(10, max by (queue) ({scope.broker(DEPTH, scope.trigger_queues)}))"
    yield graph("Events that wait, the 10 longest queues", {"{{queue}}": longest}, steps=(100, 1000))
    unread = f"count(max by (queue) ({scope.broker(CONSUMERS, scope.trigger_queues)}) == 0) or vector(0)"
    yield graph("Queues without a consumer", {"queues": unread}, steps=(1,))
    nodes = f'namespace="{scope.rabbitmq_namespace}"'
    alarms = {name: f"max({selector(metric, nodes)})" for name, metric in _ALARMS.items()}
    yield graph("RabbitMQ stops publishers", alarms, "1: a node is short of memory or disk.", steps=(1,))
