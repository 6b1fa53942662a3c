"""Selectors of an environment's metrics, and PromQL expressions.

One Prometheus may scrape several environments, so every selector contains the namespace. The selectors
rely on these names:

- a revision's pods are `{function}-{revision}-deployment-...`, functions `lambda-...` (naming.py);
- a build's Job is `kaniko-build-...` (naming.py);
- eventing-rabbitmq's queue of a Trigger is `{namespace}.{trigger}.{uid}`; the queue of the Broker's dead
  letters is `b.{namespace}.{broker}.dlq.{uid}`, cut to 31 characters and a hash
  (pkg/rabbitmqnaming/naming.go at bd1ee99).
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components.manifests.rabbitmq_topology import FORWARDING_QUEUES, backlog_queue

SERVICE_JOB: Final = "knative-lambda-builder"
"""The control plane's Service. Prometheus uses its name as `job`."""

DEAD_LETTERS_JOB: Final = "knative-lambda-dlq-handler"
"""The dead letter handler's Service."""

CONSUMER_JOB: Final = "knative-lambda-consumer"
"""The consumer's Service."""

FUNCTIONS_JOB: Final = "knative-lambda-functions"
"""The functions' PodMonitor. Prometheus' `job` is `{namespace}/{monitor}`."""

FUNCTION_PODS: Final = "lambda-(.+-deployment-.+|.{40,45}-deplo.+)"
"""Pattern of function pod names, including truncated ones. See `naming.revision_pods`."""
BUILD_PODS: Final = "kaniko-build-.+"
SERVICE_PODS: Final = "knative-lambda-builder-.+"
DISPATCHER_PODS: Final = ".+-dispatcher-.+"
BUILD_JOBS: Final = f'job_name=~"{BUILD_PODS}"'

ACCEPTED: Final = 'outcome=~"success|failed"'
REFUSED: Final = 'outcome="refused"'
FAILED: Final = 'outcome="failed"'
"""Results of events. `failed` is the platform's fault; refused and rate-limited events are the sender's."""

FAILING: Final = "knative_lambda_failing_events"
EVENTS: Final = "knative_lambda_events_total"
EVENT_SECONDS: Final = "knative_lambda_event_processing_time_seconds_bucket"

OWN_TIME: Final = 'event_type!="io.knative.lambda.invoke.sync"'
"""Selects events whose latency is the platform's. A synchronous invocation takes as long as its function."""

CONTAINERS: Final = 'container!=""'
"""Selects per-container usage and excludes cAdvisor's pod-level total."""


@dataclass(frozen=True, kw_only=True)
class Scope:
    """An environment, with the thresholds of its rules and dashboards."""

    environment: str
    namespace: str
    rabbitmq_namespace: str
    rabbitmq_cluster: str
    builds: int
    """Maximum number of concurrent builds."""
    availability_percent: float = 99.9
    """Objective: percentage of events that are processed without an error."""
    build_seconds: int = 90
    """Objective: duration in seconds that 95 % of builds stay below."""
    dead_letters: int = 100
    """Number of dead letters that triggers a critical alert."""
    replay_seconds: int = 300
    """Interval of scheduled replays of dead letters."""
    consumer: bool = False
    """Whether the platform's consumer replaces Knative Eventing."""
    dead_letter_handler: bool = True
    """Whether the platform's own handler receives dead letters."""
    runbook: str = "docs/operations.md"
    """File or URL of the runbook page. Its headings are the alerts' names."""
    console_url: str = ""
    """URL of the console. Empty if it is not published."""

    def ours(self, metric: str, *matchers: str) -> str:
        """Return a selector of series in the environment's namespace."""
        return selector(metric, f'namespace="{self.namespace}"', *matchers)

    def service(self, metric: str, *matchers: str) -> str:
        """Return a selector of the control plane's metrics.

        The selector includes the job, because some of the metric names are generic.
        """
        return self.ours(metric, f'job="{SERVICE_JOB}"', *matchers)

    def handler(self, metric: str, *matchers: str) -> str:
        """Return a selector of the dead letter handler's metrics."""
        return self.ours(metric, f'job="{DEAD_LETTERS_JOB}"', *matchers)

    def broker(self, metric: str, queues: str) -> str:
        """Return a selector of RabbitMQ's queue metrics. `queues` is a regular expression of their names."""
        return selector(metric, f'namespace="{self.rabbitmq_namespace}"', f'queue=~"{_escape_regex(queues)}"')

    def kubectl(self, arguments: str) -> str:
        """Return a command for the environment's namespace."""
        return f"kubectl -n {self.namespace} {arguments}"

    def pods(self, component: str) -> str:
        """Return the command that shows a component's pods and desired replicas."""
        return self.kubectl(f"get deployments,pods -l app.kubernetes.io/component={component}")

    def log(self, text: str = '"error"') -> str:
        """Return the command that searches the control plane's logs, by default for errors."""
        lines = self.kubectl("logs --tail=-1 -l app.kubernetes.io/component=service")
        return f"{lines} | grep '{text}'"

    def several_fail(self, window: str = "") -> str:
        """Return a condition: events of more than one function are failing, or failed in a window."""
        failing, without_function = self.service(FAILING), self.service(FAILING, 'function=""')
        if window:
            failing, without_function = (
                f"max_over_time({series}[{window}])" for series in (failing, without_function)
            )
        return f"({affects_several_functions(failing)} or max({without_function}) > 1)"

    @property
    def consumed_queues(self) -> str:
        """Regular expression of the queues that need a consumer: of Triggers, publishers and the Broker.

        It omits `backlog_queues`, from which the consumer pulls without a subscription. RE2 has no lookahead.
        """
        return (
            rf"{re.escape(self.namespace)}\..+|lambda-events-{self.environment}(-backlog-[^o].*)?|"
            rf"{self._broker_dead_letter_queue}"
        )

    def backlog_queues(self, subscribers: str = ".+") -> str:
        """Return a regular expression of the consumer's queues for the backlogs of subscribers."""
        return backlog_queue(f"lambda-events-{self.environment}", subscribers)

    @property
    def trigger_queues(self) -> str:
        """Regular expression of the queues with events to deliver, including forwarding queues."""
        return "|".join((self.consumed_queues, self.backlog_queues(), *FORWARDING_QUEUES))

    @property
    def poison_queue(self) -> str:
        """Regular expression of the queue for dead letters that failed after every replay."""
        return f"lambda-dlq-queue-{self.environment}-poison"

    @property
    def dead_letter_queues(self) -> str:
        """Regular expression of the queues with undeliverable events."""
        return rf"lambda-dlq-queue-{self.environment}|{self._broker_dead_letter_queue}"

    @property
    def _broker_dead_letter_queue(self) -> str:
        """The queues in which the Broker's dead letters wait for the dead-letter service."""
        return re.escape(f"b.{self.namespace}."[:31]) + f".+|lambda-dlq-queue-{self.environment}-incoming"


def selector(metric: str, *matchers: str) -> str:
    """Return a selector."""
    return f"{metric}{{{','.join(matchers)}}}"


def _escape_regex(pattern: str) -> str:
    """Return a regular expression for a PromQL string, where a hyphen needs no escape."""
    return pattern.replace(r"\-", "-").replace("\\", "\\\\")


def total(expression: str, *by: str) -> str:
    """Return a sum, by labels."""
    return f"sum by ({', '.join(by)}) ({expression})" if by else f"sum({expression})"


def rate(series: str, window: str, *by: str) -> str:
    """Return a counter's rate per second, in total or by labels."""
    return total(f"rate({series}[{window}])", *by)


def increase(series: str, window: str, *by: str) -> str:
    """Return a counter's increase, in total or by labels."""
    return total(f"increase({series}[{window}])", *by)


def share(numerator: str, whole: str) -> str:
    """Return a ratio from 0 to 1. It has no result if the denominator is 0."""
    return f"{numerator} / ({whole} > 0)"


def failure_rate_above(
    failed: str, requests: str, window: str, *by: str, above: float, min_failures: int
) -> str:
    """Return a condition: the failure rate exceeds `above`, with at least `min_failures` failures."""
    failure_rate = share(rate(failed, window, *by), rate(requests, window, *by))
    return f"{failure_rate} > {above:g} and {increase(failed, window, *by)} >= {min_failures}"


def affects_several_functions(series: str) -> str:
    """Return a condition that the series exist for more than one function."""
    return f"count(count by (function) ({series})) > 1"


def p95_above(scope: Scope, types: str, window: str, *, seconds: int, min_events: int) -> str:
    """Return a condition: p95 latency exceeds `seconds`, with at least `min_events` slow events."""
    name = EVENT_SECONDS
    all_events, within = (
        increase(scope.service(name, types, le), window) for le in ('le="+Inf"', bound(seconds))
    )
    return (
        f"{quantile(0.95, scope.service(name, types), window)} > {seconds} and {all_events} - {within} >= "
        f"{min_events}"
    )


def missing(label: str, expressions: Mapping[str, str]) -> str:
    """Return PromQL with one series for each absent expression, labelled with its name."""
    return " or ".join(
        f'label_replace(absent(count({expression})), "{label}", "{name}", "", "")'
        for name, expression in expressions.items()
    )


def with_label_from_queue(expression: str, label: str, pattern: str) -> str:
    """Add a label to queue series, from a regular expression group of the queue's name."""
    return f'label_replace({expression}, "{label}", "$1", "queue", "{_escape_regex(pattern)}")'


def quantile(level: float, buckets: str, window: str, *by: str) -> str:
    """Return a quantile of a histogram, in total or by labels."""
    return f"histogram_quantile({level:g}, {rate(buckets, window, 'le', *by)})"


def increase_from_zero(series: str, window: str, *by: str) -> str:
    """Return the increase of counters whose instance may exist for only a few seconds.

    `increase` starts at the first scraped value. It would miss a function that starts, is invoked and exits
    between two scrapes. Restarts within a pod may hide part of the increase.
    """
    # A plain offset finds nothing after a failed scrape, so the pod's whole lifetime would count again.
    peak, before = f"max_over_time({series}[{window}])", f"last_over_time({series}[5m] offset {window})"
    return total(f"clamp_min({peak} - ({before} or {peak} * 0), 0)", *by)


def bound(seconds: int) -> str:
    """Return a matcher of a bucket's upper bound.

    Prometheus 3 writes whole numbers with `.0`, Prometheus 2 does not.
    """
    return f'le=~"{seconds}(\\\\.0)?"'
