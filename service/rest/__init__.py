"""REST API for builds, functions, plans, logs and the event queue.

Every request needs a token. A request that changes something becomes an event and is processed like any
other.
"""

from collections.abc import Callable

from automation.app import Automation
from service.event_handler import CloudEventHandler
from service.rest import (
    about,
    builds,
    code,
    durable_runs,
    function_logs,
    functions,
    plans,
    provenance,
    restoring,
    runs,
)
from service.rest.authorization import Endpoint
from service.rest.dead_letter_forwarding import DeadLetters


def endpoints(
    automation: Automation,
    cloud_events: CloudEventHandler,
    dead_letters: DeadLetters,
    *,
    source: str,
    environment: str,
    namespace: str,
    piece_seconds: float,
    draining: Callable[[], bool],
) -> list[Endpoint]:
    """Return the endpoints.

    `source` is the one of the service's own events, `namespace` that of the functions, `piece_seconds` the
    timeout for each piece of a long body, and `draining` returns whether the process is shutting down.
    """
    return [
        *about.endpoints(automation, environment, namespace, draining),
        *code.endpoints(automation, piece_seconds),
        *plans.endpoints(automation, cloud_events),
        *functions.endpoints(automation, draining),
        *builds.endpoints(automation, cloud_events, source, draining),
        *function_logs.endpoints(automation, draining),
        *provenance.endpoints(automation),
        *durable_runs.endpoints(automation),
        *restoring.endpoints(automation, source),
        *runs.endpoints(automation, cloud_events, dead_letters, draining),
        *dead_letters.endpoints(),
    ]
