"""Waits for a condition that another thread or process fulfills."""

import threading
from collections.abc import Callable

SECONDS = 60


def wait_for(condition: Callable[[], bool]) -> None:
    """Return as soon as the condition holds."""
    # Some tests replace the functions of `time`, so this counts attempts instead of reading a clock.
    for _ in range(100 * SECONDS):
        if condition():
            return
        threading.Event().wait(0.01)
    raise AssertionError(f"the condition did not hold within {SECONDS} s")
