"""Paces the requests that wait for a change."""

import time
from collections.abc import Iterator


def poll(timeout: float) -> Iterator[float]:
    """Yield the remaining seconds at once, and then at most once a second until the timeout."""
    deadline = time.monotonic() + timeout
    while True:
        started_at = time.monotonic()
        yield max(0.0, deadline - started_at)
        if time.monotonic() >= deadline:
            return
        time.sleep(max(0.0, min(started_at + 1, deadline) - time.monotonic()))
