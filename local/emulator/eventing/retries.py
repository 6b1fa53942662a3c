"""Delivery policies: the number of retries, their delays, and the responses that are retried. Pure.

The rules are Knative's. No response, 404, 408, 409, 429 and 5xx are retried; other errors are not. Delays
grow linearly (0, d, 2d, …) or exponentially (d, 2d, 4d, …). Retry-After of a 429 or 503 can extend them.
"""

import datetime
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kn_common.retry_after import parse_retry_after

_DURATION = re.compile(
    r"P(?:([0-9]+(?:[.,][0-9]+)?)W)?(?:([0-9]+(?:[.,][0-9]+)?)D)?"
    r"(?:T(?:([0-9]+(?:[.,][0-9]+)?)H)?(?:([0-9]+(?:[.,][0-9]+)?)M)?(?:([0-9]+(?:[.,][0-9]+)?)S)?)?"
)
_SECONDS = (7 * 86400.0, 86400.0, 3600.0, 60.0, 1.0)
_RETRYABLE_STATUSES = frozenset((404, 408, 409, 429))
_DEFAULT = {"retry": 10, "backoffPolicy": "exponential", "backoffDelay": "PT0.2S"}
"""Knative's default for a Broker without a delivery spec (config-br-defaults)."""
NO_TIMEOUT_SECONDS = 300.0
"""Default for `timeout`. Knative has no limit, but an endless wait would look like a bug."""


class PolicyError(ValueError):
    """The delivery spec is invalid. The message is for the object's status."""


@dataclass(frozen=True)
class Policy:
    """A compiled delivery spec. Times are in seconds."""

    retry: int = 0
    exponential: bool = True
    delay: float = 0.0
    timeout: float = NO_TIMEOUT_SECONDS
    retry_after_max: float | None = None
    """Upper limit of Retry-After in seconds. 0 ignores the header, None sets no limit."""

    def wait(self, attempt: int, retry_after: float | None) -> float:
        """Return the seconds before a retry. `attempt` counts from 0."""
        backoff = self.delay * (2.0**attempt if self.exponential else attempt)
        if retry_after is None:
            return backoff
        limit = self.retry_after_max
        return max(backoff, retry_after if limit is None else min(retry_after, limit))


@dataclass(frozen=True)
class Response:
    """A receiver's response. `status` is -1 if there was none; `body` is then the reason."""

    status: int
    headers: Mapping[str, str]
    """Response headers with lowercase names."""
    body: bytes

    @property
    def is_success(self) -> bool:
        """Whether the receiver accepted the event."""
        return 200 <= self.status < 300

    @property
    def is_retryable(self) -> bool:
        """Whether the request may succeed if it is repeated."""
        return self.status == -1 or self.status >= 500 or self.status in _RETRYABLE_STATUSES

    def retry_after(self, now: datetime.datetime) -> float | None:
        """Return the seconds of a 429's or 503's Retry-After, or None."""
        is_honored = self.status in (429, 503)
        return parse_retry_after(self.headers.get("retry-after"), now.timestamp()) if is_honored else None


def compile_policy(trigger: Mapping[str, Any] | None, broker: Mapping[str, Any] | None) -> Policy:
    """Compile a Trigger's delivery spec, or the Broker's if the Trigger has none. Raises PolicyError."""
    spec = trigger or broker or _DEFAULT
    retry = spec.get("retry", 0)
    if not isinstance(retry, int) or retry < 0:
        raise PolicyError(f"delivery.retry is {retry!r}; expected a non-negative integer")
    policy = spec.get("backoffPolicy", "exponential")
    if policy not in ("linear", "exponential"):
        raise PolicyError(f"delivery.backoffPolicy is {policy!r}; expected linear or exponential")
    limit = spec.get("retryAfterMax")
    return Policy(
        retry=retry,
        exponential=policy == "exponential",
        # Without a backoffPolicy, Knative ignores backoffDelay and retries immediately.
        delay=_duration("backoffDelay", spec) if "backoffPolicy" in spec else 0.0,
        timeout=_duration("timeout", spec) or NO_TIMEOUT_SECONDS,
        retry_after_max=None if limit is None else _duration("retryAfterMax", spec),
    )


def parse_duration(text: str) -> float:
    """Return the seconds of an ISO 8601 duration such as PT1S or PT1M30.5S; raises ValueError."""
    match = _DURATION.fullmatch(text)
    if match is None or not any(match.groups()) or text.endswith("T"):
        raise ValueError(f"invalid duration {text!r}; expected ISO 8601, such as PT1S, PT0.5S or PT2M")
    return sum(
        float(number.replace(",", ".")) * unit
        for number, unit in zip(match.groups(), _SECONDS, strict=True)
        if number
    )


def _duration(name: str, spec: Mapping[str, Any]) -> float:
    if spec.get(name) is None:
        return 0.0
    try:
        return parse_duration(spec[name])
    except (ValueError, TypeError) as error:
        raise PolicyError(f"delivery.{name}: {error}") from None
