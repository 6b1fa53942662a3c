"""The control plane's Prometheus metrics.

Labels have fixed sets of values. They never contain an ID, a request path or other client input, so the
number of series is bounded. Counters that alerts and objectives use exist from the start. The few metrics
that name functions or custom event types are in a separate registry, and have limits.
"""

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from prometheus_client import CollectorRegistry, Counter

from automation.errors import (
    BacklogFull,
    CallbackFailed,
    DependencyUnavailable,
    Fault,
    OutcomesFull,
    PlatformError,
    Saturated,
)
from automation.events.build_events import FAILURE_REASONS
from automation.events.model import (
    BuildComplete,
    BuildFailed,
    BuildStart,
    Event,
    FunctionDeploy,
    FunctionId,
    Reply,
)
from automation.events.parser import ACCEPTED_TYPES, metric_label
from automation.functions.approval_policy import PENDING_APPROVAL
from automation.functions.replies import REFUSED
from automation.updates.event_queues import Stats
from components.manifests.function import START_EVENT
from service import VERSION
from service.http.cloudevents import Mode
from service.http.errors import UnexpectedError
from service.http.rate_limits import LIMITS, RateLimited
from service.observability.collectors import MAX_SERIES, EventKey, FailingEvents
from service.observability.request_metrics import RequestMetrics

EVENT_BUCKETS: Final = (0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 3, 5, 10, 15, 30)
"""Histogram buckets in seconds. SLOs and alerts use 3, 5, 10 and 15."""

BUILD_BUCKETS: Final = (5, 10, 20, 30, 60, 90, 120, 180, 300, 600, 1800)
"""Histogram buckets in seconds, up to the build deadline."""

OUTCOMES: Final = ("success", "refused", "limited", "failed")
"""Event outcomes: processed, client error, rate limited, or control plane or dependency failure."""

OTHER_REASON: Final = "other"
"""The label for build failures whose reason is not one of the build monitor's reasons."""

SKIPPED: Final = "skipped"
"""The reply status of an event that has changed nothing."""

_MAX_TYPE_LENGTH: Final = 128


def _requests_build(event: Event) -> bool:
    """Return whether an event needs a build. Prebuilt images and configuration changes do not."""
    return isinstance(event, BuildStart) or (
        isinstance(event, FunctionDeploy) and event.has_source and not event.image
    )


class Metrics(RequestMetrics):
    """All metrics of one application. `stats` returns the state of its event queue."""

    def __init__(self, stats: Callable[[], Stats]) -> None:
        super().__init__(error.error_type for error in (DependencyUnavailable, Saturated, UnexpectedError))
        self._register_event_metrics(stats)
        self._register_build_metrics()
        self._register_record_metrics()
        self._register_restricted_metrics()

    def _register_event_metrics(self, stats: Callable[[], Stats]) -> None:
        self.received = self._counter("cloudevents_received_total", "CloudEvents decoded.", type=(), mode=())
        text = "CloudEvents processed, by outcome."
        self.events = self._counter(
            "knative_lambda_events_total", text, event_type=ACCEPTED_TYPES, outcome=OUTCOMES
        )
        text = "Time to respond to a CloudEvent that was processed or failed."
        self.event_seconds = self._histogram(
            "knative_lambda_event_processing_time_seconds", text, EVENT_BUCKETS, event_type=ACCEPTED_TYPES
        )
        text = "Events whose response was sent before processing finished."
        self.event_timeouts = self._counter(
            "knative_lambda_event_timeouts_total", text, event_type=ACCEPTED_TYPES
        )
        text = "Duplicate events that had already been processed."
        self.duplicates = self._counter("duplicate_events_skipped_total", text, event_type=())
        text = "Whether a dependency responded to the last readiness check."
        self.dependencies = self._gauge("knative_lambda_dependency_up", text, "dependency")
        self.watch("async_job_queue_depth", "Events accepted and queued.", lambda: stats().queue_depth)
        self.watch("async_jobs_active", "Events being processed.", lambda: stats().active)
        text = "Maximum number of events that can be queued or in progress at once."
        self.watch("knative_lambda_queue_limit", text, lambda: stats().limit)

    def _register_build_metrics(self) -> None:
        text = "Build requests, by outcome."
        self.build_requests = self._counter("build_requests_total", text, status=("success", "error"))
        self.rate_limited = self._counter(
            "rate_limit_rejected_total", "Events rejected by a rate limit.", limit_type=LIMITS
        )
        self.builds = self._counter("builds_total", "Builds that finished.", status=("success", "failed"))
        reasons = (*FAILURE_REASONS, OTHER_REASON)
        self.build_failures = self._counter("build_failures_total", "Builds that failed.", reason=reasons)
        text = "Duration of finished builds."
        self.build_seconds = self._histogram("build_duration_seconds", text, BUILD_BUCKETS, status=())
        self._gauge("knative_lambda_build_info", "The running version.", "version").labels(VERSION).set(1)

    def _register_record_metrics(self) -> None:
        text = "Invocations that runtimes have reported, with or without a record."
        self.invocations = self._counter("knative_lambda_reported_invocations_total", text)
        text = "Invocation records that were dropped, by where that happened."
        self.dropped_records = self._counter(
            "knative_lambda_dropped_invocation_records_total", text, location=("runtime", "control_plane")
        )

    def _register_restricted_metrics(self) -> None:
        self.restricted_registry = CollectorRegistry()
        """Metrics whose labels must not be shown to external clients."""
        self.full_registry = CollectorRegistry()
        self.full_registry.register(self.registry)
        self.full_registry.register(self.restricted_registry)
        self._failing = FailingEvents()
        self.restricted_registry.register(self._failing)
        self._withheld_types: set[str] = set()
        self._withheld = Counter(
            "knative_lambda_withheld_events_total",
            "Events dropped because only functions of other tenants subscribe to them.",
            ("event_type", "third_party"),
            registry=self.restricted_registry,
        )

    def count_event(self, event_type: str, mode: Mode) -> None:
        """Count a decoded event, before its data is validated."""
        self.received.labels(metric_label(event_type), mode).inc()

    def count_invocations(self, invocations: int) -> None:
        """Count the invocations that a runtime reports."""
        self.invocations.inc(invocations)

    def count_dropped_records(self, **by_location: int) -> None:
        """Count dropped invocation records."""
        for location, count in by_location.items():
            if count:
                self.dropped_records.labels(location).inc(count)

    def count_start_events(self, count: int) -> None:
        """Count `parser.start` events that only functions have received. Brokers deliver in binary mode."""
        self.received.labels(START_EVENT, "binary").inc(count)
        self.events.labels(START_EVENT, "success").inc(count)

    def count_withheld(self, event_type: str, *, has_tenant: bool) -> None:
        """Count an event that was not delivered, although other tenants subscribe to its type."""
        name = event_type[:_MAX_TYPE_LENGTH].encode(errors="replace").decode()
        if len(self._withheld_types) < MAX_SERIES:
            self._withheld_types.add(name)
        type_label = name if name in self._withheld_types else "other"
        self._withheld.labels(type_label, "other" if has_tenant else "none").inc()

    @contextlib.contextmanager
    def measure_event(
        self, event_type: str, event: tuple[str, str], function: FunctionId | None
    ) -> Iterator[None]:
        """Time the processing of the event with this source and ID, and count its outcome.

        A failing event is counted once, regardless of how often it is redelivered.
        """
        name, started_at, outcome = metric_label(event_type), time.perf_counter(), "failed"
        try:
            yield
            outcome = "success"
        except (RateLimited, BacklogFull, OutcomesFull):
            outcome = "limited"
            raise
        except PlatformError as error:
            # Some tenant's callbacks are always failing, which says nothing about the platform.
            is_ours = error.fault is not Fault.SENDER and not isinstance(error, CallbackFailed)
            outcome = "failed" if is_ours else "refused"
            raise
        finally:
            if outcome == "success":
                self._failing.record_success(EventKey(name, function))
            if outcome != "failed" or self._failing.record_failure(event, EventKey(name, function)):
                self.events.labels(name, outcome).inc()
                if outcome in ("success", "failed"):
                    self.event_seconds.labels(name).observe(time.perf_counter() - started_at)

    def count_timeout(self, event: Event) -> None:
        """Count an event whose request timed out while it was still being processed."""
        self.event_timeouts.labels(metric_label(event.meta.type)).inc()

    def set_dependencies(self, states: Mapping[str, str]) -> None:
        """Set the state of each dependency, and remove those that are no longer listed."""
        self.dependencies.clear()
        for name, state in states.items():
            self.dependencies.labels(name).set(state == "ok")

    def count_outcome(self, event: Event, reply: Reply) -> None:
        """Count an event's result. A duplicate counts only as a duplicate, and a no-op not at all."""
        if event.meta.dry_run or reply.status == PENDING_APPROVAL:
            return
        if reply.repeated:
            self.duplicates.labels(metric_label(event.meta.type)).inc()
        elif reply.status == SKIPPED:
            return
        elif _requests_build(event):
            self.build_requests.labels("success").inc()
        elif isinstance(event, BuildComplete) and reply.status == REFUSED:
            self._count_build(event.duration_seconds, str(reply.fields["reason"]))
        elif isinstance(event, BuildComplete):
            self._count_build(event.duration_seconds)
        elif isinstance(event, BuildFailed):
            reason = event.reason if event.reason in FAILURE_REASONS else OTHER_REASON
            self._count_build(event.duration_seconds, reason)

    def count_failure(self, event: Event) -> None:
        """Count a failed event. Dry runs are not counted."""
        if _requests_build(event) and not event.meta.dry_run:
            self.build_requests.labels("error").inc()

    def outcomes(self) -> dict[str, int]:
        """Return the number of events by outcome since this process started."""
        counts = dict.fromkeys(OUTCOMES, 0)
        for family in self.events.collect():
            for sample in family.samples:
                if sample.name.endswith("_total"):
                    counts[sample.labels["outcome"]] += int(sample.value)
        return counts

    def _count_build(self, seconds: float | None, failure: str = "") -> None:
        status = "failed" if failure else "success"
        self.builds.labels(status).inc()
        if failure:
            self.build_failures.labels(failure).inc()
        if seconds is not None:
            self.build_seconds.labels(status).observe(seconds)
