"""Runs the automation service: `python -m service`.

Exit status: 0 after a graceful shutdown, 2 for wrong settings, 3 if the port is in use.
"""

# ruff: noqa: E402 - garbage collections would take a sixth of the time of the imports

import gc

gc.disable()

import sys
from dataclasses import fields
from typing import Final

from automation.assembly import create
from automation.parts import utc_now
from automation.ports import OFF, Tracer
from service import logs
from service.app import AppSettings, create_app
from service.collectors import ApprovalMetrics, DriftMetrics, DurableMetrics, OutboxMetrics
from service.http_settings import RequestSettings, SettingsError
from service.server import Server, run
from service.settings import Settings, TracingSettings, read
from service.trouble_metrics import TroubleMetrics

gc.enable()

_YOUNG_OBJECTS: Final = 20_000
"""New objects that trigger a garbage collection; about as many as two events create."""


def main() -> int:
    """Serve until a signal; return the exit status."""
    return run(read, server)


def server(settings: Settings) -> Server:
    """Return the service, ready to run. Raises SettingsError and CertificateUnusable."""
    logs.configure(settings.log_level)
    tracer = tracer_of(settings.tracing)
    try:
        automation = create(settings.automation, tracer)
    except ValueError as error:  # an engine or a state backend that is not implemented
        raise SettingsError((str(error),)) from error
    app = create_app(automation, app_settings(settings), tracer)
    app.state.metrics.watch_state(automation.parts.stacks.is_unsafe)
    app.state.metrics.named.register(TroubleMetrics(automation.troubles))
    if automation.parts.outbox:
        app.state.metrics.registry.register(OutboxMetrics(automation.parts.outbox.numbers, utc_now))
    app.state.metrics.registry.register(DurableMetrics(automation.durable_runs.numbers))
    if settings.automation.gates.rules:
        app.state.metrics.registry.register(ApprovalMetrics(automation.parts.gates.counts))
    if settings.automation.drift.checks_per_minute:
        app.state.metrics.registry.register(DriftMetrics(automation.drift.counts))
    if settings.http.console_program:
        from console.rendering import name_program

        name_program(settings.http.console_program)
    settle_memory()
    return Server(app, settings.http, settings.automation.environment)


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
        return OFF
    from service import tracing  # loads the exporters, which only tracing needs

    return tracing.create(settings)


def app_settings(settings: Settings) -> AppSettings:
    """Select the settings of the application."""
    return AppSettings(
        source=settings.source,
        environment=settings.automation.environment,
        namespace=settings.automation.namespace,
        refused_events_url=settings.automation.refused_events_url,
        dead_letters_url=settings.dead_letters_url,
        **{one.name: getattr(settings.http, one.name) for one in fields(RequestSettings)},
    )


if __name__ == "__main__":
    sys.exit(main())
