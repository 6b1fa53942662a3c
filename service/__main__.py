"""Runs the automation service: `python -m service`.

Exit status: 0 after a graceful shutdown, 2 for wrong settings, 3 if the port is in use.
"""

# ruff: noqa: E402 - garbage collections would take a sixth of the time of the imports

import gc

gc.disable()

import sys
from typing import Final

from starlette.applications import Starlette

from automation.assembly import create
from automation.ports import NULL_TRACER, Tracer
from service.app import create_app
from service.collectors import (
    Scraped,
    of_drift,
    of_durable_runs,
    of_gates,
    of_outbox,
    of_periodic_tasks,
    of_troubles,
)
from service.server import run
from service.settings import Settings, TracingSettings, read
from service.variables import SettingsError

gc.enable()

_YOUNG_OBJECTS: Final = 20_000
"""New objects that trigger a garbage collection; about as many as two events create."""


def main() -> int:
    """Serve until a signal; return the exit status."""
    return run(read, application)


def application(settings: Settings) -> Starlette:
    """Return the service, ready to run. Raises SettingsError."""
    tracer = tracer_of(settings.tracing)
    try:
        automation = create(settings.automation, tracer)
    except ValueError as error:  # an engine or a state backend that is not implemented
        raise SettingsError((str(error),)) from error
    app = create_app(automation, settings.http, tracer)
    metrics = app.state.metrics
    metrics.watch_state(automation.deps.stacks.is_unsafe)
    metrics.named.register(Scraped(of_troubles, lambda: automation.health_monitor))
    metrics.registry.register(Scraped(of_periodic_tasks, lambda: automation.periodic_tasks.tasks))
    if automation.deps.outbox:
        metrics.registry.register(Scraped(of_outbox, automation.deps.outbox.stats))
    metrics.registry.register(Scraped(of_durable_runs, automation.durable_runs.metrics))
    if settings.automation.gates.rules:
        metrics.registry.register(Scraped(of_gates, automation.deps.gates.counts))
    if settings.automation.drift.checks_per_minute:
        metrics.registry.register(Scraped(of_drift, automation.drift.counts))
    if settings.http.console_program:
        from console.rendering import set_program_name

        set_program_name(settings.http.console_program)
    settle_memory()
    return app


def settle_memory() -> None:
    """Exclude start-up objects from garbage collection, and collect less often.

    Start-up leaves 100 MB of SDK modules that are never freed. Scanning them stops every thread for 0.1
    seconds or more, which made the slowest reply of a hundred. An event creates some ten thousand objects:
    with the default threshold of 700 it triggers a dozen collections. Reference cycles that survive the young
    generations are freed about every 70 events.
    """
    gc.collect()
    gc.freeze()
    # Python collects old objects once a quarter as many are new as the last collection saw: now none.
    gc.collect()
    gc.set_threshold(_YOUNG_OBJECTS, 5, 5)


def tracer_of(settings: TracingSettings | None) -> Tracer:
    """Return the tracer; without an endpoint it records nothing."""
    if settings is None:
        return NULL_TRACER
    from service import tracing  # loads the exporters, which only tracing needs

    return tracing.create(settings)


if __name__ == "__main__":
    sys.exit(main())
