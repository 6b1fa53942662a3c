"""The dead-letter model: events that could not be delivered, their causes, and store interfaces."""

import base64
import datetime
import enum
import re
from collections.abc import Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from automation.errors import DependencyUnavailable, StackBusy
from automation.events.amqp_message import AmqpMessage
from automation.events.http_binding import PREFIX, TRACE
from automation.events.http_event import HttpEvent, parse_http_event
from automation.events.json_members import replace_members
from automation.events.size_limits import MAX_MESSAGE_BYTES
from components.manifests.broker import RETRIES

# The reason of a dead letter, and its more specific cause, from the receiver's last response.
#
# Functions and the control plane name the error in their responses. For other receivers, only the HTTP status
# is known. A cause is computed on each read and never stored.

RETRIES_EXHAUSTED: Final = "retry_exhausted"
REJECTED: Final = "rejected"
UNDELIVERED: Final = "undelivered"
REASONS: Final = (RETRIES_EXHAUSTED, REJECTED, UNDELIVERED)
"""Dead-letter reasons: all retries failed, the receiver rejected it permanently, or unknown."""

_RABBITMQ_REASONS: Final[Mapping[str, str]] = {
    "rejected": UNDELIVERED,
    "delivery_limit": "delivery_limit",
    "expired": "expired",
}
"""Maps the reasons of RabbitMQ's own dead-lettering (`x-death`).

A RabbitmqSource rejects the events that the Broker did not accept.
"""

SUBSCRIBER_DOWN: Final = "subscriber_down"
TIMEOUT: Final = "timeout"
DEPENDENCY: Final = "dependency_error"
QUEUE_FULL: Final = "queue_full"
CONFLICT: Final = "conflict"
SYSTEM: Final = "system_error"
VALIDATION: Final = "validation_error"
RUNTIME: Final = "runtime_error"
DENIED: Final = "access_denied"
NOT_FOUND: Final = "not_found"
OUTDATED: Final = "plan_outdated"
REFUSED: Final = "refused"
UNKNOWN: Final = "unknown"

_CAUSE_BY_STATUS: Final[Mapping[int, str]] = {
    400: VALIDATION,
    401: DENIED,
    403: DENIED,
    404: NOT_FOUND,
    408: TIMEOUT,
    409: CONFLICT,
    412: OUTDATED,
    413: VALIDATION,
    415: VALIDATION,
    422: VALIDATION,
    424: DEPENDENCY,
    429: QUEUE_FULL,
    502: SUBSCRIBER_DOWN,
    503: DEPENDENCY,
    504: TIMEOUT,
}

_CAUSE_BY_ERROR_CODE: Final[Mapping[str, str]] = {
    "VALIDATION_ERROR": VALIDATION,
    "RUNTIME_ERROR": RUNTIME,
    "TIMEOUT_ERROR": TIMEOUT,
    "TRANSIENT_ERROR": DEPENDENCY,
    "SYSTEM_ERROR": SYSTEM,
    "not_found": NOT_FOUND,
}
"""Causes by a function's `error.code`, or by the control plane's `error_type` if the status is ambiguous."""
_RETRYABLE_STATUSES: Final = frozenset((404, 408, 409, 429))
_MAX_ERROR_DATA_BYTES: Final = 768
"""Number of response bytes to store. This is 1024 characters in base64, as in Knative."""
_STATUS: Final = re.compile(r"-?[0-9]{1,9}")
_ERROR: Final = re.compile(rb'"error" ?: ?{"code" ?: ?"(\w+)"|"error_type" ?: ?"(\w+)"')
"""Quotes inside JSON strings are escaped, so no sender-controlled string can match."""


def is_retryable_status(status: int) -> bool:
    """Return whether a retry may succeed, by Knative's rules (kncloudevents, SelectiveRetry).

    A status below 200 means no response.
    """
    return status < 200 or status >= 500 or status in _RETRYABLE_STATUSES


def reason_of(headers: Mapping[str, Any]) -> str:
    """Return a dead letter's stored reason, or else the one derived from RabbitMQ's `x-death`."""
    stored_reason = headers.get("x-death-reason")
    if isinstance(stored_reason, str):
        return stored_reason
    # An earlier `x-death` entry may only come from a forwarding queue.
    return _RABBITMQ_REASONS.get(str(last_death(headers).get("reason")), UNDELIVERED)


def reason_of_failure(attributes: Mapping[str, str]) -> str:
    """Return one of REASONS, from the HTTP status of an event's last delivery."""
    code = attributes.get("knativeerrorcode", "")
    if not _STATUS.fullmatch(code):
        return UNDELIVERED
    return RETRIES_EXHAUSTED if is_retryable_status(int(code)) else REJECTED


def last_death(headers: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the latest `x-death` entry. Empty if RabbitMQ never dead-lettered the message."""
    deaths = headers.get("x-death")
    last = deaths[0] if isinstance(deaths, list) and deaths else None
    return last if isinstance(last, dict) else {}


def cause_of(attributes: Mapping[str, str]) -> str:
    """Return the cause from an event's delivery failure attributes."""
    if cause := _cause_in_response(attributes.get("knativeerrordata", "")):
        return cause
    code = attributes.get("knativeerrorcode", "")
    if not _STATUS.fullmatch(code):
        return UNKNOWN
    status = int(code)
    if status < 100:
        return SUBSCRIBER_DOWN
    return _CAUSE_BY_STATUS.get(status, SYSTEM if status >= 500 else REFUSED)


def is_overflow(cause: str, retries: object) -> bool:
    """Return whether a dead letter found its backlog full. A receiver's own 429 comes after all retries."""
    return cause == QUEUE_FULL and isinstance(retries, int) and retries < RETRIES


def status_with_cause(status: int, response: bytes) -> int:
    """Return a status from which `cause_of` derives the cause that a function's response names.

    eventing-rabbitmq's dispatcher stores only the status of a failed delivery. Functions use 500 for several
    causes.
    """
    return 503 if status == 500 and _find_cause(response[:_MAX_ERROR_DATA_BYTES]) == DEPENDENCY else status


def _cause_in_response(encoded: str) -> str:
    """Return the cause that a response names, or "". Knative stores only the start of a response."""
    try:
        return _find_cause(base64.b64decode(encoded))
    except ValueError:
        return ""


def _find_cause(response: bytes) -> str:
    match = _ERROR.search(response)
    return _CAUSE_BY_ERROR_CODE.get((match[1] or match[2]).decode(), "") if match else ""


# A dead letter: an event that could not be delivered, as received and as stored.
#
# The body is stored unchanged, because a dead letter is often an event that cannot be parsed. Attributes are
# stored as headers with the prefix `ce-`. This is the CloudEvents binding of eventing-rabbitmq, so that a
# RabbitmqSource can publish the event again as it was.


WAITING_KEY: Final = "dlq"
POISON_KEY: Final = "poison"
"""Routing key prefixes for waiting dead letters, and for those that exceeded the replay limit."""

REPLAY_COUNT_ATTRIBUTE: Final = "replaycount"
"""Extension attribute with the number of replays.

It is part of the event, so that every store recognizes an event that fails again.
"""
FAILURE_ATTRIBUTES: Final = frozenset(("knativeerrorcode", "knativeerrordest", "knativeerrordata"))
"""Extension attributes for a failed delivery (Knative Eventing, kncloudevents)."""
REJECTION_ATTRIBUTE: Final = "deadletter"
"""Extension attribute of a function's response that contains a permanently rejected event."""
ROUTE_HEADER: Final = "x-consumer-route"
"""Restricts the copy of an event to the one destination that has not received it yet."""


_PREFIXES: Final = ("network.notifi.lambda.", "io.knative.lambda.")
_MAX_SHORT_BYTES: Final = 255
"""Maximum size of AMQP's short strings: routing keys, message ids, content types."""


def replay_count(attributes: Mapping[str, str]) -> int:
    """Return the replay count in these attributes. An invalid value counts as 0."""
    text = attributes.get(REPLAY_COUNT_ATTRIBUTE, "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 10 else 0


def to_stored_message(
    letter: HttpEvent, *, retries: int, most_replays: int, now: datetime.datetime
) -> AmqpMessage:
    """Return the message to store for a dead letter. `retries` is the delivery's retry count.

    An event that fails again after the maximum number of replays is poison, and is routed to a separate
    queue.
    """
    reason = reason_of_failure(letter.attributes)
    is_poison = replay_count(letter.attributes) >= most_replays and not is_overflow(
        cause_of(letter.attributes), retries
    )
    death_headers: dict[str, str | int] = {
        "x-death-reason": reason,
        "x-death-count": retries if reason == RETRIES_EXHAUSTED else 0,
        "x-original-routing-key": letter.attributes["type"],
    }
    attribute_headers = (
        {} if letter.structured else {f"ce-{name}": text for name, text in letter.attributes.items()}
    )
    content_type_header = {"content-type": letter.content_type} if letter.content_type else {}
    return AmqpMessage(
        routing_key=_routing_key(letter, POISON_KEY if is_poison else WAITING_KEY),
        message_id=_short_string(letter.attributes["id"]),
        content_type=_short_string(letter.content_type),
        headers={**attribute_headers, **content_type_header, **death_headers},
        body=letter.body,
        timestamp=now,
    )


def _routing_key(dead_letter: HttpEvent, queue_prefix: str) -> str:
    """Return the queue prefix plus the event type without its namespace, as in `dlq.build.start`."""
    event_type = dead_letter.attributes["type"]
    for prefix in _PREFIXES:
        event_type = event_type.removeprefix(prefix)
    return shorten_routing_key(f"{queue_prefix}.{event_type}")


def shorten_routing_key(key: str) -> str:
    """Return as much of a routing key as AMQP can carry."""
    return key.encode()[:_MAX_SHORT_BYTES].decode(errors="ignore")


def _short_string(text: str) -> str | None:
    return text if 0 < len(text.encode()) <= _MAX_SHORT_BYTES else None


# Adds Knative's extension attributes for a failed delivery to an event.


def failure_attributes(status: int, destination: str, data: bytes) -> dict[str, str]:
    """Return the extension attributes for a failed delivery. Status 0 means no response."""
    return {
        "knativeerrorcode": str(status or 500),
        "knativeerrordest": destination,
        "knativeerrordata": base64.b64encode(data[:_MAX_ERROR_DATA_BYTES]).decode(),
    }


def with_failure(letter: HttpEvent, failure: Mapping[str, str]) -> HttpEvent:
    """Return a dead letter with the `failure` attributes added, according to its content mode."""
    attributes = {**letter.attributes, **failure}
    if not letter.structured:
        return replace(letter, attributes=attributes)
    body = replace_members(letter.body, failure)
    # Only an AMQP publisher can send an event that leaves no room. RabbitMQ would refuse its dead letter.
    return replace(
        letter, attributes=attributes, body=body if len(body) <= MAX_MESSAGE_BYTES else letter.body
    )


def add_failure_attributes(
    headers: Mapping[str, str], body: bytes, failure: Mapping[str, str]
) -> tuple[dict[str, str], bytes]:
    """Return an event's headers and body for a dead-letter sink, with the `failure` attributes.

    Header names are in lower case. Headers that do not belong to the event are dropped. Raises InvalidEvent
    for an event that cannot be stored.
    """
    dead_letter = parse_http_event(headers.items(), body)
    event_headers = {
        name: value
        for name, value in headers.items()
        if name.startswith(PREFIX) or name in ("content-type", *TRACE)
    }
    if not dead_letter.structured:
        return {**event_headers, **{PREFIX + name: value for name, value in failure.items()}}, body
    return event_headers, with_failure(dead_letter, failure).body


# Interfaces of the dead letter store, and its errors.


class DeadLetterQueueFull(DependencyUnavailable):
    """The dead-letter queue is full, and nothing was stored."""


class DeadLetterStoreUnavailable(DependencyUnavailable):
    """The store is unreachable or failed. The dead letter may or may not have been stored."""


class QueueInUse(StackBusy):
    """Another request has exclusive access to the dead-letter queue."""


class ReplayRejected(DependencyUnavailable):
    """The replay target rejects this event or all events. The dead letter was not changed."""


class ReplayTargetFull(ReplayRejected):
    """The replay target has no room now."""


class DeadLetterStore(Protocol):
    """The dead letter store."""

    async def put(self, message: AmqpMessage) -> None:
        """Return once the message is durably stored. A repeated call stores it twice.

        Raises DeadLetterQueueFull or DeadLetterStoreUnavailable.
        """

    async def depth(self) -> int:
        """Return the number of waiting dead letters. Raises DeadLetterStoreUnavailable."""

    async def poison_depth(self) -> int:
        """Return the number of poison dead letters. Raises DeadLetterStoreUnavailable."""

    async def backlog_depth(self, queue: str) -> int:
        """Return the number of events that wait in a function's queue. Raises DeadLetterStoreUnavailable."""

    async def check(self) -> None:
        """Check that dead letters can be stored. Raises DeadLetterStoreUnavailable."""

    async def close(self) -> None:
        """Release connections."""


class DeadLetterQueue(enum.StrEnum):
    """Queues of dead letters."""

    WAITING = "waiting"
    """All dead letters except poison ones."""
    POISON = "poison"
    """Dead letters that failed again after too many replays."""


class Visit(enum.Enum):
    """What to do with a dead letter during a scan."""

    PASS = "pass"  # noqa: S105 - not a password
    """Skip it."""
    HOLD = "hold"
    """Select it, with its body."""
    DELETE = "delete"
    """Delete it permanently."""
    STOP = "stop"
    """Skip it and end the scan."""


@dataclass(frozen=True, kw_only=True)
class SelectedMessage:
    """A dead letter that a session has selected."""

    message: AmqpMessage
    receipt: Any
    """Identifies the dead letter in the store."""


@dataclass(frozen=True, kw_only=True)
class ReplayTarget:
    """State of the queue that replayed events go to."""

    waiting: int
    """Events in the queue."""
    takers: int
    """Number of consumers of the queue. Without a consumer, replayed events are not delivered."""


class QueueSession(Protocol):
    """Exclusive access to a queue. When it ends, dead letters that were not removed are requeued."""

    async def scan(self, visitor: Callable[[AmqpMessage], Visit]) -> tuple[list[SelectedMessage], bool]:
        """Read all dead letters once. Return the selected ones, and whether the scan was complete.

        Every method raises DeadLetterStoreUnavailable.
        """

    async def target(self) -> ReplayTarget:
        """Return the state of the replay target."""

    async def replay(self, selected: SelectedMessage, message: AmqpMessage) -> None:
        """Publish an event, then remove its dead letter. Raises ReplayRejected.

        After an interruption, the event may be published while its dead letter remains. The next replay is
        then a duplicate.
        """

    async def delete(self, selected: SelectedMessage) -> None:
        """Delete the dead letter permanently."""

    async def purge_backlog(self, queue: str) -> int:
        """Delete the events that wait in a function's queue, and return their number."""


class QueueSessions(Protocol):
    """Opens sessions on dead letter queues."""

    def open(self, place: DeadLetterQueue) -> AbstractAsyncContextManager[QueueSession]:
        """Open a queue for exclusive access. Raises QueueInUse or DeadLetterStoreUnavailable."""
