"""Retry limits and backoff for calls to AWS.

botocore retries throttled and temporarily failed requests. The provider retries a call while AWS does not see
a new resource yet, and polls until a change has taken effect.
"""

import time
from typing import Any, Final

from engine.aws.config import Settings

PROPAGATION_SECONDS: Final = 30.0
"""Seconds for which a write is repeated while AWS does not see a new resource that it refers to.

terraform waits 120 s. IAM takes some seconds, and a resource that does not exist should be reported soon.
"""
_MAX_ATTEMPTS: Final = 10
"""Maximum attempts per request without `maxRetries`. With the 25 of pulumi-aws an update can take an hour."""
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
        """Allow attempts for some seconds, but none after the deadline, in seconds of `time.monotonic`."""
        self._deadline = min(deadline, time.monotonic() + seconds)
        self._next = _INITIAL_DELAY_SECONDS

    def pause(self) -> bool:
        """Wait until the next attempt. Return False at once if there is no time for one."""
        seconds, self._next = self._next, min(self._next * 2, _MAX_DELAY_SECONDS)
        if time.monotonic() + seconds > self._deadline:
            return False
        time.sleep(seconds)
        return True
