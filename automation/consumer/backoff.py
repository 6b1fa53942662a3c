"""The delays between the consumer's retries."""

from typing import Final

from kn_common.system import System

MAX_BACKOFF_SECONDS: Final = 30.0
_MAX_DOUBLINGS: Final = 32
_MAX_JITTER_FACTOR: Final = 1.5


def compute_delay(first_seconds: float, failures: int) -> float:
    """Return the delay after this many consecutive failures."""
    delay = first_seconds * 2.0 ** min(failures - 1, _MAX_DOUBLINGS)
    return min(delay, max(first_seconds, MAX_BACKOFF_SECONDS))


def add_jitter(seconds: float, system: System) -> float:
    """Return a delay that is randomly longer.

    Otherwise, events that failed because another event crashed their function would meet that event on every
    retry.
    """
    return seconds * system.random.uniform(1, _MAX_JITTER_FACTOR)
