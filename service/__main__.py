"""Runs the control plane: `python -m service`.

The exit status is 0 after a graceful shutdown, 2 for invalid settings or unsuitable storage, and 3 if the
port is in use.
"""

# ruff: noqa: E402 - garbage collections would take a sixth of the time of the imports

import gc

gc.disable()

import sys
from typing import Final

from starlette.applications import Starlette

from automation.assembly import create
from automation.ports import NULL_TRACER, Tracer
from automation.runs.pods import PodIdentity
from service.app import create_app
from service.config.settings import Settings, TracingSettings, read
from service.config.variables import SettingsError
from service.observability.collectors import (
    CallbackCollector,
    capacity_metrics,
    drift_metrics,
    durable_run_metrics,
    failing_function_metrics,
    gate_metrics,
    image_metrics,
    outbox_metrics,
    periodic_task_metrics,
    quota_metrics,
)
from service.observability.request_metrics import LostOutcomesCollector, WaitingOutcomesCollector
from service.servers.server import run

gc.enable()

_YOUNG_OBJECTS: Final = 20_000
"""Number of allocations that trigger a garbage collection. Two events allocate about this many."""
_STORAGE_TEST_SECONDS: Final = 15.0
"""How long the start waits for the test of the storage, well before the first liveness probe.

After that, the readiness probe waits for it.
"""


def main(pod_identity: type[PodIdentity] = PodIdentity) -> int:
    """Serve until a signal arrives, and return the exit status."""
    return run(read, lambda settings: application(settings, pod_identity))


def application(settings: Settings, pod_identity: type[PodIdentity] = PodIdentity) -> Starlette:
    """Return the application, ready to run. Raises SettingsError."""
    tracer = create_tracer(settings.tracing)
    try:
        automation = create(settings.automation, tracer, pod_identity)
    except ValueError as error:  # The configured engine or state backend is not supported.
        raise SettingsError((str(error),)) from error
    if problem := automation.deps.find_storage_problem(_STORAGE_TEST_SECONDS):
        raise SettingsError((problem,))
    app = create_app(automation, settings.http, tracer)
    metrics = app.state.metrics
    metrics.restricted_registry.register(
        CallbackCollector(failing_function_metrics, lambda: automation.health_monitor)
    )
    metrics.restricted_registry.register(
        CallbackCollector(capacity_metrics, lambda: automation.deps.capacity.shortages)
    )
    metrics.restricted_registry.register(
        WaitingOutcomesCollector(lambda: automation.stored_callbacks.waiting)
    )
    metrics.restricted_registry.register(LostOutcomesCollector(automation.stored_callbacks.lost.read))
    metrics.registry.register(
        CallbackCollector(periodic_task_metrics, lambda: automation.periodic_tasks.tasks)
    )
    if automation.deps.outbox:
        metrics.registry.register(CallbackCollector(outbox_metrics, automation.deps.outbox.stats))
    metrics.registry.register(CallbackCollector(durable_run_metrics, automation.durable_runs.metrics))
    metrics.registry.register(CallbackCollector(quota_metrics, lambda: automation.deps.quotas.rejections))
    metrics.registry.register(CallbackCollector(image_metrics, lambda: automation.deps.image_count.count))
    if settings.automation.gates.rules:
        metrics.registry.register(CallbackCollector(gate_metrics, automation.deps.gates.counts))
    if settings.automation.drift.checks_per_minute:
        metrics.registry.register(CallbackCollector(drift_metrics, automation.drift.counts))
    if settings.http.console_program:
        from service.console.rendering import set_program_name

        set_program_name(settings.http.console_program)
    tune_garbage_collector()
    return app


def tune_garbage_collector() -> None:
    """Exclude startup objects from garbage collection, and collect less often.

    Startup leaves 100 MB of SDK modules that are never freed. Scanning them stops every thread for 100 ms or
    more, which dominated the p99 latency. An event creates about ten thousand objects, so the default
    threshold of 700 triggers a dozen collections. Reference cycles that survive the young generations are
    freed about every 70 events.
    """
    gc.collect()
    gc.freeze()
    # A full collection runs when new objects reach a quarter of those the last one saw. This resets that
    # count to zero.
    gc.collect()
    gc.set_threshold(_YOUNG_OBJECTS, 5, 5)


def create_tracer(settings: TracingSettings | None) -> Tracer:
    """Create the tracer. Without an endpoint, it records nothing."""
    if settings is None:
        return NULL_TRACER
    from service.observability import tracing  # Imported lazily, because it loads the exporters.

    return tracing.create(settings)


if __name__ == "__main__":
    sys.exit(main())
