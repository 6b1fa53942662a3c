"""Interprets the errors of the proxies in front of a function."""

import datetime
import re
from typing import Final

from components.manifests.function import PORT
from components.manifests.function_defaults import RETRIES

RESEND_SECONDS: Final = 0.25
"""Interval at which a request is sent again while its instance restarts."""
MAX_RESTART_SECONDS: Final = 35.0
"""By then, the pod has failed its readiness probe, and Knative itself holds the requests."""
CRASH_LOOP_CRASHES: Final = RETRIES + 2
"""Consecutive crashes that make a crash loop. The attempts of one event are not enough."""
CRASH_LOOP_GAP: Final = datetime.timedelta(minutes=4)
"""Crashes that are further apart are not consecutive. A dead letter's first replay comes later."""

_PORT_CLOSED: Final = f"dial tcp 127.0.0.1:{PORT}: connect: connection refused".encode()
_CONNECTION_LOST: Final = re.compile(rb"EOF|reset by peer|broken pipe|closed (?:the|idle) connection")


def was_function_reached(status: int, body: bytes) -> bool:
    """Return whether the request may have reached the function, from the proxy's error text.

    queue-proxy returns 502 with Go's error. Envoy-based gateways return 503 with the reset reason.
    """
    if status == 502:
        return b"connection refused" not in body and b"dial" not in body
    return b"connection termination" in body or b"remote reset" in body


def is_restarting(status: int, body: bytes) -> bool:
    """Return whether queue-proxy found the function's port closed, although its pod counts as ready."""
    return status == 502 and body.startswith(_PORT_CLOSED)


def is_connection_lost(status: int, body: bytes) -> bool:
    """Return whether the function's connection ended during a request. A 503 is about a proxy's own."""
    return status == 502 and bool(_CONNECTION_LOST.search(body[:200]))


def is_activator_timeout(status: int, body: bytes) -> bool:
    """Return whether Knative's activator gave up, as it does if no instance takes a request in time."""
    return status == 504 and body.startswith(b"activator request timeout")
