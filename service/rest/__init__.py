"""REST API for builds, functions, plans, logs and the event queue.

Every request needs a token. A request that changes something becomes an event and is processed like any
other.
"""

from collections.abc import Callable

from automation.app import Automation
from service.event_handler import CloudEventHandler
from service.rest import (
    build_logs,
    builds,
    code,
    durable_checks,
    event_queue,
    function_logs,
    functions,
    plans,
    provenance,
    restoring,
    runs,
    unknown_functions,
    whoami,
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
        *whoami.endpoints(environment, namespace),
        *code.endpoints(automation, piece_seconds),
        *plans.endpoints(automation, cloud_events),
        *functions.endpoints(automation, draining),
        *event_queue.endpoints(automation, draining),
        *builds.endpoints(automation, cloud_events, source),
        *build_logs.endpoints(automation, draining),
        *function_logs.endpoints(automation, draining),
        *provenance.endpoints(automation),
        *durable_checks.endpoints(automation),
        *restoring.endpoints(automation, source),
        *unknown_functions.endpoints(automation),
        *runs.endpoints(automation, cloud_events, dead_letters, draining),
        *dead_letters.endpoints(),
    ]
