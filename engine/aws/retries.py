"""Retry limits and backoff for calls to AWS.

botocore retries throttled requests and transient failures. The provider retries a call until a new resource
has propagated, and polls until a change has taken effect.
"""

import time
from typing import Any, Final

from engine.aws.config import Settings

PROPAGATION_SECONDS: Final = 30.0
"""Maximum time to retry a write while a new resource that it refers to propagates.

Terraform waits 120 s. IAM needs only a few seconds, and a missing resource should be reported quickly.
"""
_MAX_ATTEMPTS: Final = 10
"""Default for `maxRetries`. With the pulumi-aws default of 25, an update can take an hour."""
_INITIAL_DELAY_SECONDS, _MAX_DELAY_SECONDS = 0.1, 5.0


def request_retries(settings: Settings) -> dict[str, Any]:
    """Return botocore's configuration of retries."""
    return {
        "mode": settings.retry_mode or "standard",
        "total_max_attempts": settings.max_retries or _MAX_ATTEMPTS,
    }


class Backoff:
    """Exponential backoff between the attempts of one call."""

    def __init__(self, seconds: float, deadline: float) -> None:
        """Allow attempts for `seconds`, but not after `deadline`, a `time.monotonic` value."""
        self._deadline = min(deadline, time.monotonic() + seconds)
        self._next = _INITIAL_DELAY_SECONDS

    def pause(self) -> bool:
        """Sleep until the next attempt. Return False immediately if that would pass the deadline."""
        seconds, self._next = self._next, min(self._next * 2, _MAX_DELAY_SECONDS)
        if time.monotonic() + seconds > self._deadline:
            return False
        time.sleep(seconds)
        return True
