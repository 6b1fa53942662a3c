"""Prometheus metrics of the service. Labels have fixed sets of values.

A label never holds an id, a requested path or any other text of a sender, so that the number of series is
bounded. Counters of alerts and objectives exist from the start: a series that appears with its first error
has a rate of zero. The few metrics that name functions and senders' types are kept apart, and have limits.
"""

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from prometheus_client import CollectorRegistry, Counter

from automation.errors import DependencyUnavailable, Fault, PlatformError, Saturated
from automation.event_queues import Stats
from automation.events.model import (
    BuildComplete,
    BuildFailed,
    BuildStart,
    Event,
    FunctionDeploy,
    FunctionId,
    Reply,
)
from automation.events.parser import FAILURE_REASONS, SERVED, label
from automation.functions.approvals import PARKED
from automation.functions.replies import REFUSED
from service import VERSION
from service.cloudevents import Mode
from service.errors import UnexpectedError
from service.rate_limits import LIMITS, RateLimited
from service.request_metrics import RequestMetrics
from service.trouble_metrics import MAX_NAMED, FailingEvents, Kind

EVENT_BUCKETS: Final = (0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 3, 5, 10, 15, 30)
"""Seconds; objectives and alerts use 3, 5, 10 and 15."""

BUILD_BUCKETS: Final = (5, 10, 20, 30, 60, 90, 120, 180, 300, 600, 1800)
"""Seconds; up to a build's deadline."""

OUTCOMES: Final = ("success", "refused", "limited", "failed")
"""Outcomes of an event: processed, refused for a mistake of its sender, refused by a rate limit, or failed
because of the service or a dependency."""

OTHER_REASON: Final = "other"
"""Label of build failures with a reason that the build monitor does not know."""

SKIPPED: Final = "skipped"
"""The reply status of an event that has changed nothing."""

_TYPE_CHARACTERS: Final = 128


def _asks_for_a_build(event: Event) -> bool:
    """Return whether an event needs a build; images and configurations are rolled out without one."""
    return isinstance(event, BuildStart) or (
        isinstance(event, FunctionDeploy) and event.has_source and not event.image
    )


class Metrics(RequestMetrics):
    """All metrics of one application."""

    def __init__(self) -> None:
        super().__init__()
        self._event_metrics()
        self._build_metrics()
        self._named_metrics()
        self._begin_at_zero()

    def _event_metrics(self) -> None:
        self.received = self._counter("cloudevents_received_total", "CloudEvents decoded.", "type", "mode")
        self.events = self._counter(
            "knative_lambda_events_total", "CloudEvents answered, by outcome.", "event_type", "outcome"
        )
        self.event_seconds = self._histogram(
            "knative_lambda_event_processing_time_seconds",
            "CloudEvents that were carried out or failed, by time until the answer.",
            EVENT_BUCKETS,
            "event_type",
        )
        self.event_timeouts = self._counter(
            "knative_lambda_event_timeouts_total", "Events answered before their work was done.", "event_type"
        )
        self.duplicates = self._counter(
            "duplicate_events_skipped_total", "Events that had been carried out before.", "event_type"
        )
        self.dependencies = self._gauge(
            "knative_lambda_dependency_up",
            "Whether a dependency answered when readiness was last asked for.",
            "dependency",
        )

    def _build_metrics(self) -> None:
        self.build_requests = self._counter(
            "build_requests_total", "Events that ask for a build, by outcome.", "status"
        )
        self.rate_limited = self._counter("rate_limit_rejected_total", "Events beyond a rate.", "limit_type")
        self.builds = self._counter("builds_total", "Builds that ended.", "status")
        self.build_failures = self._counter("build_failures_total", "Builds that failed.", "reason")
        self.build_seconds = self._histogram(
            "build_duration_seconds", "Builds that ended, by duration.", BUILD_BUCKETS, "status"
        )
        info = self._gauge("knative_lambda_build_info", "The running version.", "version")
        info.labels(VERSION).set(1)

    def _named_metrics(self) -> None:
        self.named = CollectorRegistry()
        """Metrics whose labels are not for everybody."""
        self.everything = CollectorRegistry()
        self.everything.register(self.registry)
        self.everything.register(self.named)
        self._failing = FailingEvents()
        self.named.register(self._failing)
        self._withheld_types: set[str] = set()
        self._withheld = Counter(
            "knative_lambda_withheld_events_total",
            "Events that only functions of other third parties take.",
            ("event_type", "third_party"),
            registry=self.named,
        )

    def _begin_at_zero(self) -> None:
        for event_type in SERVED:
            self.event_timeouts.labels(event_type)
            self.event_seconds.labels(event_type)
            for outcome in OUTCOMES:
                self.events.labels(event_type, outcome)
        for status in ("success", "error"):
            self.build_requests.labels(status)
        for status in ("success", "failed"):
            self.builds.labels(status)
        for reason in (*FAILURE_REASONS, OTHER_REASON):
            self.build_failures.labels(reason)
        for limit in LIMITS:
            self.rate_limited.labels(limit)
        for error in (DependencyUnavailable, Saturated, UnexpectedError):
            self.errors.labels(error.error_type)

    def watch(self, stats: Callable[[], Stats]) -> None:
        """Read queue depth, its limit and active work from automation whenever metrics are scraped."""
        depth = self._gauge("async_job_queue_depth", "Events accepted and waiting.")
        depth.set_function(lambda: stats().queue_depth)
        limit = self._gauge(
            "knative_lambda_queue_limit", "Events that may be waiting or worked on at one time."
        )
        limit.set_function(lambda: stats().limit)
        active = self._gauge("async_jobs_active", "Events being worked on.")
        active.set_function(lambda: stats().active)

    def watch_state(self, is_unsafe: Callable[[], bool]) -> None:
        """Ask whether the storage of functions' stacks is safe, whenever metrics are scraped."""
        unsafe = self._gauge(
            "knative_lambda_state_storage_unsafe",
            "1: the storage lets several writers be first, so that only locks keep functions' records apart.",
        )
        unsafe.set_function(is_unsafe)

    def count_event(self, event_type: str, mode: Mode) -> None:
        """Count a decoded event, before its data is validated."""
        self.received.labels(label(event_type), mode).inc()

    def count_withheld(self, event_type: str, *, has_third_party: bool) -> None:
        """Count an event that starts nothing, although functions take its type."""
        name = event_type[:_TYPE_CHARACTERS].encode(errors="replace").decode()
        if len(self._withheld_types) < MAX_NAMED:
            self._withheld_types.add(name)
        known = name if name in self._withheld_types else "other"
        self._withheld.labels(known, "other" if has_third_party else "none").inc()

    @contextlib.contextmanager
    def answering(
        self, event_type: str, event: tuple[str, str], function: FunctionId | None
    ) -> Iterator[None]:
        """Measure the event with this source and id until its reply, and count its outcome.

        One that fails counts once, however often it is delivered.
        """
        name, began, outcome = label(event_type), time.perf_counter(), "failed"
        try:
            yield
            outcome = "success"
        except RateLimited:
            outcome = "limited"
            raise
        except PlatformError as error:
            outcome = "refused" if error.fault is Fault.SENDER else "failed"
            raise
        finally:
            if outcome == "success":
                self._failing.succeed(Kind(name, function))
            if outcome != "failed" or self._failing.fail(event, Kind(name, function)):
                self.events.labels(name, outcome).inc()
                if outcome in ("success", "failed"):
                    self.event_seconds.labels(name).observe(time.perf_counter() - began)

    def count_timeout(self, event: Event) -> None:
        """Count an event whose request timed out while it is still processed."""
        self.event_timeouts.labels(label(event.meta.type)).inc()

    def show_dependencies(self, states: Mapping[str, str]) -> None:
        """Set the state of each dependency; dependencies that are no longer named are removed."""
        self.dependencies.clear()
        for name, state in states.items():
            self.dependencies.labels(name).set(state == "ok")

    def count_outcome(self, event: Event, reply: Reply) -> None:
        """Count the result of an event; a duplicate counts only as one, an event without changes does not."""
        if event.meta.dry_run or reply.status == PARKED:
            return
        if reply.repeated:
            self.duplicates.labels(label(event.meta.type)).inc()
        elif reply.status == SKIPPED:
            return
        elif _asks_for_a_build(event):
            self.build_requests.labels("success").inc()
        elif isinstance(event, BuildComplete) and reply.status == REFUSED:
            self._count_build("failed", event.duration_seconds)
            self.build_failures.labels(reply.fields["reason"]).inc()
        elif isinstance(event, BuildComplete):
            self._count_build("success", event.duration_seconds)
        elif isinstance(event, BuildFailed):
            self._count_build("failed", event.duration_seconds)
            self.build_failures.labels(
                event.reason if event.reason in FAILURE_REASONS else OTHER_REASON
            ).inc()

    def count_failure(self, event: Event) -> None:
        """Count an event that failed; dry runs do not count."""
        if _asks_for_a_build(event) and not event.meta.dry_run:
            self.build_requests.labels("error").inc()

    def outcomes(self) -> dict[str, int]:
        """Return the number of events by outcome since this process started."""
        counted = dict.fromkeys(OUTCOMES, 0)
        for family in self.events.collect():
            for sample in family.samples:
                if sample.name.endswith("_total"):
                    counted[sample.labels["outcome"]] += int(sample.value)
        return counted

    def _count_build(self, status: str, seconds: float | None) -> None:
        self.builds.labels(status).inc()
        if seconds is not None:
            self.build_seconds.labels(status).observe(seconds)
