"""The retry and timeout policy for API server requests.

- After a 429, or a 503 with Retry-After, the server did nothing, so any request can be retried. The same
  applies to a create's 409 about another object, and to a webhook or a quota that is not ready, because
  admission control runs before anything is stored.
- A server that refuses connections received no request. If it responded recently, it is restarting.
- After other server errors and broken connections, the request may have taken effect. Reads are retried.
  Writes are retried only if the server asks for it and they are idempotent, which excludes creates.

The reason for each wait is reported through `progress`.
"""

import random
import time
from collections.abc import Mapping

from urllib3.exceptions import NewConnectionError
from urllib3.exceptions import TimeoutError as ReadTimeout

from kn_common.kubernetes_client import progress
from kn_common.retry_after import parse_retry_after

MAX_UNAVAILABLE_SECONDS = 60.0
"""How long a request is retried while the server rejects it without effect, or is unavailable."""

READ_RETRIES = 3
_SERVER_ERRORS = frozenset((500, 502, 503, 504))
_MAX_BACKOFF_SECONDS = 10.0
_RECONNECT_DELAY_SECONDS = 0.5


class Retries:
    """Counts and times the retries of one request."""

    def __init__(self, method: str) -> None:
        self._method = method
        self._deadline = time.monotonic() + MAX_UNAVAILABLE_SECONDS
        self._attempt = 0
        self._broken = False

    def after_connection_error(self, error: Exception, last_response_at: float) -> bool:
        """Return whether to retry after a connection error, and wait before the retry.

        An idempotent request is retried once. A refused connection is retried repeatedly if the server
        responded recently.
        """
        if isinstance(error, NewConnectionError):
            if time.monotonic() > last_response_at + MAX_UNAVAILABLE_SECONDS:
                return False
            progress.report("the API server is not accepting connections; retrying")
            time.sleep(_RECONNECT_DELAY_SECONDS)
            return True
        already_retried, self._broken = self._broken, True
        return self._method != "POST" and not already_retried and not isinstance(error, ReadTimeout)

    def after_error_response(self, status: int, headers: Mapping[str, str], reason: str = "") -> bool:
        """Wait before retrying an error response. Return False if it must not be retried."""
        seconds = retry_delay(self._method, status, headers, self._attempt)
        if seconds is None or time.monotonic() + seconds > self._deadline:
            return False
        if reason:
            progress.report(f"retrying: {reason}")
        time.sleep(seconds)
        self._attempt += 1
        self._broken = False
        return True


def retry_delay(method: str, status: int, headers: Mapping[str, str], attempt: int) -> float | None:
    """Return the seconds to wait before a retry, or None if the request must not be retried.

    `status` is the response status code. `attempt` starts at 0.
    """
    retry_after = parse_retry_after(headers.get("Retry-After"), time.time())
    backoff = min(0.1 * 2**attempt, _MAX_BACKOFF_SECONDS)
    if status == 429 or (status == 503 and retry_after is not None):
        return _with_jitter(retry_after, backoff)
    if status not in _SERVER_ERRORS or method == "POST":
        return None
    if retry_after is not None or (method == "GET" and attempt < READ_RETRIES):
        return _with_jitter(retry_after, backoff)
    return None


def _with_jitter(retry_after: float | None, backoff: float) -> float:
    """Return Retry-After if set, otherwise the backoff. Add jitter of up to 25% of the backoff."""
    base = backoff if retry_after is None else retry_after
    return base + random.uniform(0, 0.25 * backoff)  # noqa: S311 (spreads retries, guards nothing)


class AdaptiveTimeout:
    """Chooses the read timeout, which is reduced right after a request times out.

    A hanging server then costs one long wait per thread instead of one per request. The class is thread-safe,
    because its only mutable field is replaced atomically.
    """

    def __init__(self, seconds: float, reduced_seconds: float, reduced_for_seconds: float) -> None:
        self._seconds = seconds
        self._reduced_seconds = min(reduced_seconds, seconds)
        self._reduced_for_seconds = reduced_for_seconds
        self._timed_out_at = float("-inf")

    def seconds(self) -> float:
        """Return the read timeout of the next request."""
        is_reduced = time.monotonic() - self._timed_out_at < self._reduced_for_seconds
        return self._reduced_seconds if is_reduced else self._seconds

    def record_response(self) -> None:
        """Record that a response arrived."""
        self._timed_out_at = float("-inf")

    def record_timeout(self) -> None:
        """Record that a response did not arrive in time."""
        self._timed_out_at = time.monotonic()
