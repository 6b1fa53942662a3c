"""Decides when a request is sent again, and how long it may take.

- 429 (and 503 with Retry-After) means that the server did nothing: every request may be repeated. The same
  holds for a create's 409 that is about another object, and for a webhook that did not answer (`rest`):
  webhooks are asked before anything is stored.
- A server that takes no connections got no request. One that answered a moment ago is being restarted.
- After other server errors and broken connections the request may have taken effect. Reads are repeated.
  Writes are repeated only if the server asks for it and a repeat does no harm, so creates are not.

Whoever waits for the call is told what it waits for.
"""

import random
import time
from collections.abc import Mapping

from urllib3.exceptions import NewConnectionError
from urllib3.exceptions import TimeoutError as ReadTimeout

from kubernetes_client import progress

AWAY_SECONDS = 60.0
"""Seconds that one call keeps trying while the server did nothing, or is away since its last answer."""

READ_RETRIES = 3
_SERVER_ERRORS = frozenset((500, 502, 503, 504))
_LONGEST_PAUSE = 10.0
_REFUSED_PAUSE = 0.5


class Retries:
    """Counts and times the retries of one request."""

    def __init__(self, method: str) -> None:
        self._method = method
        self._deadline = time.monotonic() + AWAY_SECONDS
        self._attempt = 0
        self._broken = False

    def after_break(self, error: Exception, answered_at: float) -> bool:
        """Return whether to send the request again after its connection broke, and wait until then.

        That is done once, if a repeat cannot do harm; again and again if the server takes no connections for
        a moment. `answered_at` is the time of its last answer.
        """
        if isinstance(error, NewConnectionError):
            if time.monotonic() > answered_at + AWAY_SECONDS:
                return False
            progress.report("the API server is not accepting connections; retrying")
            time.sleep(_REFUSED_PAUSE)
            return True
        repeated, self._broken = self._broken, True
        return self._method != "POST" and not repeated and not isinstance(error, ReadTimeout)

    def after_refusal(self, status: int, headers: Mapping[str, str], why: str = "") -> bool:
        """Wait until the request may be sent again, because of `why`. Return False if it may not."""
        seconds = pause(self._method, status, headers, self._attempt)
        if seconds is None or time.monotonic() + seconds > self._deadline:
            return False
        if why:
            progress.report(f"retrying: {why}")
        time.sleep(seconds)
        self._attempt += 1
        self._broken = False
        return True


def pause(method: str, status: int, headers: Mapping[str, str], attempt: int) -> float | None:
    """Return the seconds to wait before a request is repeated, or None if it must not be.

    `status` is that of the response; `attempt` counts from 0.
    """
    told = headers.get("Retry-After", "")
    backoff = min(0.1 * 2**attempt, _LONGEST_PAUSE)
    if status == 429 or (status == 503 and told):
        return _spread(told, backoff)
    if status not in _SERVER_ERRORS or method == "POST":
        return None
    if told or (method == "GET" and attempt < READ_RETRIES):
        return _spread(told, backoff)
    return None


def _spread(told: str, backoff: float) -> float:
    """Return the server's Retry-After, else the backoff, plus up to a quarter of the backoff."""
    base = float(told) if told.isdigit() else backoff
    return base + random.uniform(0, 0.25 * backoff)  # noqa: S311 (spreads retries, guards nothing)


class Patience:
    """Chooses the read timeout: a shorter one right after a request that was not answered.

    A server that hangs then costs one long wait for each thread, not one for each request. Thread-safe,
    because its one field is read and written whole.
    """

    def __init__(self, seconds: float, doubtful_seconds: float, memory_seconds: float) -> None:
        self._seconds = seconds
        self._doubtful = min(doubtful_seconds, seconds)
        self._memory = memory_seconds
        self._doubted_at = float("-inf")

    def seconds(self) -> float:
        """Return the read timeout of the next request."""
        doubted = time.monotonic() - self._doubted_at < self._memory
        return self._doubtful if doubted else self._seconds

    def answered(self) -> None:
        """Record that a response arrived."""
        self._doubted_at = float("-inf")

    def timed_out(self) -> None:
        """Record that a response did not arrive in time."""
        self._doubted_at = time.monotonic()
