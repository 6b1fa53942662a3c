"""Sends an event until the Broker accepts it, or until the process must stop."""

import http.client
import logging
import random
import ssl
import time
from dataclasses import dataclass
from urllib.parse import urlsplit

from kn_common.retry_after import parse_retry_after
from monitor.events import Message
from monitor.stop import Stop

TIMEOUT_SECONDS = 10.0
FIRST_DELAY_SECONDS = 0.25
MAX_DELAY_SECONDS = 30.0

_TRANSIENT_CLIENT_ERRORS = frozenset({404, 408, 425, 429})
"""Client errors that are retried with the normal backoff. A Broker that is not ready yet returns 404."""
_log = logging.getLogger("monitor.event_sender")


@dataclass(frozen=True)
class DeliveryResult:
    """The result of one delivery attempt."""

    status: int | None
    """The HTTP status, or None if there was no response."""
    detail: str
    retry_after_seconds: float = 0.0
    """Seconds to wait before the next attempt, as requested by the Broker."""

    @property
    def is_accepted(self) -> bool:
        """Whether the Broker accepted the event."""
        return self.status is not None and 200 <= self.status < 300

    @property
    def is_rejected(self) -> bool:
        """Whether the Broker rejected the event itself. A retry succeeds only if the Broker changes."""
        return (
            self.status is not None
            and 300 <= self.status < 500
            and self.status not in _TRANSIENT_CLIENT_ERRORS
        )


def deliver(url: str, message: Message, stop: Stop, *, retries_rejected: bool = True) -> bool:
    """Send the event until the Broker accepts it, or rejects it unless `retries_rejected` is set.

    After a stop request there is one last attempt. Return whether it succeeded.
    """
    attempts = 0
    while True:
        is_last_attempt = stop.requested
        result = post(url, message)
        attempts += 1
        if result.is_accepted:
            _log.info(
                "the Broker accepted the event",
                extra={"event_id": message.headers["ce-id"], "tries": attempts},
            )
            return True
        is_last_attempt |= result.is_rejected and not retries_rejected
        delay = delay_seconds(attempts, result, random.random())  # noqa: S311  jitter needs no secrecy
        _log.log(
            logging.ERROR if result.is_rejected or is_last_attempt else logging.WARNING,
            "the Broker did not accept the event",
            extra={
                "status": result.status,
                "error": result.detail,
                "tries": attempts,
                "pause_s": round(delay, 2),
            },
        )
        if is_last_attempt:
            return False
        stop.wait(delay)


def delay_seconds(attempts: int, result: DeliveryResult, jitter: float) -> float:
    """Return the delay in seconds after a number of attempts. `jitter` is between 0 and 1.

    The delay doubles from 0.25 s to 30 s, and jitter reduces it by up to half. It is at least the time that
    the Broker requested, but at most 30 s. Rejected events are also retried, every 30 s, in case the Broker
    is fixed.
    """
    ceiling = MAX_DELAY_SECONDS if result.is_rejected else FIRST_DELAY_SECONDS * 2.0 ** min(attempts - 1, 20)
    delay = min(ceiling, MAX_DELAY_SECONDS) * (1 - jitter / 2)
    return min(max(delay, result.retry_after_seconds), MAX_DELAY_SECONDS)


def post(url: str, message: Message) -> DeliveryResult:
    """Send the event once."""
    parts = urlsplit(url)
    host, target = parts.hostname or "", parts.path or "/"
    connection: http.client.HTTPConnection
    if parts.scheme == "https":
        context = ssl.create_default_context()
        connection = http.client.HTTPSConnection(host, parts.port, timeout=TIMEOUT_SECONDS, context=context)
    else:
        connection = http.client.HTTPConnection(host, parts.port, timeout=TIMEOUT_SECONDS)
    try:
        connection.request(
            "POST", f"{target}?{parts.query}" if parts.query else target, message.body, message.headers
        )
        response = connection.getresponse()
        detail = response.read(256).decode("utf-8", "replace")
    except (OSError, http.client.HTTPException) as error:
        return DeliveryResult(None, f"{type(error).__name__}: {error}")
    finally:
        connection.close()
    retry_after = parse_retry_after(response.getheader("Retry-After"), time.time())
    return DeliveryResult(response.status, detail, retry_after or 0.0)
