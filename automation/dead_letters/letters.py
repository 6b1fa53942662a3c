"""Dead letters: events that could not be delivered, why, and where they are kept."""

import base64
import datetime
import enum
import json
import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from automation.errors import DependencyUnavailable, InvalidEvent, StackBusy
from automation.events.field_readers import header_attributes
from automation.events.http_binding import PREFIX, REQUIRED, TRACE, is_structured

# The reason of a dead letter, and its cause, which is finer: from the last answer of its receiver.
#
# Functions and the service name the error in their answers. Of others only the HTTP status is known. A cause
# is computed on each read and never stored. Its names come from the platform contract (section 4.4), where
# that has one.

RETRIES_EXHAUSTED: Final = "retry_exhausted"
REJECTED: Final = "rejected"
UNDELIVERED: Final = "undelivered"
REASONS: Final = (RETRIES_EXHAUSTED, REJECTED, UNDELIVERED)
"""All retries failed; refused by the receiver for good; unknown."""

_RABBITMQ_REASONS: Final[Mapping[str, str]] = {
    "rejected": UNDELIVERED,
    "delivery_limit": "delivery_limit",
    "expired": "expired",
}
"""Reasons by those of RabbitMQ's own dead-lettering (`x-death`). A RabbitmqSource rejects the events that the
Broker did not accept."""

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

_BY_STATUS: Final[Mapping[int, str]] = {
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

_BY_NAME: Final[Mapping[str, str]] = {
    "VALIDATION_ERROR": VALIDATION,
    "RUNTIME_ERROR": RUNTIME,
    "TIMEOUT_ERROR": TIMEOUT,
    "TRANSIENT_ERROR": DEPENDENCY,
    "SYSTEM_ERROR": SYSTEM,
    "not_found": NOT_FOUND,
}
"""Causes by a function's `error.code`, and by the service's `error_type` where its status says less."""
_STATUS: Final = re.compile(r"-?[0-9]{1,9}")
_ERROR: Final = re.compile(rb'"error" ?: ?{"code" ?: ?"(\w+)"|"error_type" ?: ?"(\w+)"')
"""Quotes inside of texts are escaped, so no text of a sender fits."""


def reason_of(headers: Mapping[str, Any]) -> str:
    """Return the reason of a stored letter: the one that was stored with it, else by RabbitMQ's own."""
    given = headers.get("x-death-reason")
    if isinstance(given, str):
        return given
    # An earlier death may only be the way through a queue that hands events on.
    return _RABBITMQ_REASONS.get(str(last_death(headers).get("reason")), UNDELIVERED)


def last_death(headers: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return what RabbitMQ noted when it last dead-lettered a message by itself; empty: it never did."""
    deaths = headers.get("x-death")
    last = deaths[0] if isinstance(deaths, list) and deaths else None
    return last if isinstance(last, dict) else {}


def cause_of(attributes: Mapping[str, str]) -> str:
    """Return the cause from an event's attributes about its failed delivery."""
    if named := _named(attributes.get("knativeerrordata", "")):
        return named
    code = attributes.get("knativeerrorcode", "")
    if not _STATUS.fullmatch(code):
        return UNKNOWN
    status = int(code)
    if status < 100:
        return SUBSCRIBER_DOWN
    return _BY_STATUS.get(status, SYSTEM if status >= 500 else REFUSED)


def _named(encoded: str) -> str:
    """Return the cause that an answer names, empty for none. Knative keeps only the answer's beginning."""
    try:
        found = _ERROR.search(base64.b64decode(encoded))
    except ValueError:
        return ""
    return _BY_NAME.get((found[1] or found[2]).decode(), "") if found else ""


# A dead letter: an event that could not be delivered, as received and as stored.
#
# The body is stored unchanged, because a dead letter is often an event that cannot be parsed. Attributes are
# stored as headers with the prefix `ce-`. This is the CloudEvents binding of eventing-rabbitmq, so that a
# RabbitmqSource can publish the event again as it was.


MAX_ATTRIBUTES_BYTES: Final = 64 * 1024
"""Maximum size of all attributes together: RabbitMQ accepts headers in one frame, of 128 KiB by default."""


WAITING_KEY: Final = "dlq"
POISON_KEY: Final = "poison"
"""Prefixes of routing keys: for waiting letters, and for those that failed again after too many replays."""

REPLAYS: Final = "replaycount"
"""Extension attribute: number of replays. It is part of the event, so that every store recognizes an event
that fails again."""
EXPLANATIONS: Final = frozenset(("knativeerrorcode", "knativeerrordest", "knativeerrordata"))
"""Extension attributes for a failed delivery (Knative Eventing, kncloudevents)."""
REFUSAL: Final = "deadletter"
"""Extension attribute of a function's response that contains an event it refused for good."""

_PREFIXES: Final = ("network.notifi.lambda.", "io.knative.lambda.")
_RETRIED: Final = frozenset((404, 408, 409, 429))
_MAX_SHORT_BYTES: Final = 255
"""Maximum size of AMQP's short strings: routing keys, message ids, content types."""


@dataclass(frozen=True, kw_only=True)
class Letter:
    """An event that the dead letter sink received."""

    attributes: Mapping[str, str]
    """Context attributes and extensions, with all of REQUIRED."""
    content_type: str
    """Content type of the body; empty if the sender gave none."""
    body: bytes
    """As received."""
    structured: bool
    """Whether the event is in structured mode: its attributes are in the body."""

    @property
    def replays(self) -> int:
        """Number of earlier replays."""
        return replays_of(self.attributes)

    @property
    def reason(self) -> str:
        """Reason, one of REASONS, from the HTTP status of the last delivery."""
        code = self.attributes.get("knativeerrorcode", "")
        if not _STATUS.fullmatch(code):
            return UNDELIVERED
        status = int(code)
        return RETRIES_EXHAUSTED if is_worth_a_retry(status) else REJECTED

    @property
    def cause(self) -> str:
        """Cause, one of `views.CAUSES`."""
        return cause_of(self.attributes)

    def age_seconds(self, now: datetime.datetime) -> float | None:
        """Return the seconds since the event's `time`; None if that is missing or invalid."""
        try:
            happened = datetime.datetime.fromisoformat(self.attributes.get("time", ""))
        except ValueError:
            return None
        return max(0.0, (now - happened).total_seconds()) if happened.tzinfo else None


@dataclass(frozen=True, kw_only=True)
class Message:
    """An event as an AMQP message."""

    routing_key: str
    message_id: str | None
    """The event's id; None if it is not set, or too long for AMQP."""
    content_type: str | None
    headers: Mapping[str, Any]
    body: bytes
    timestamp: datetime.datetime | None
    """Time when it was stored; None: unknown."""

    @property
    def beside(self) -> dict[str, Any]:
        """The attributes of an event in binary mode."""
        own = (name for name in self.headers if name.startswith(PREFIX))
        return {name.removeprefix(PREFIX): self.headers[name] for name in own}


def receive(headers: Iterable[tuple[str, str]], body: bytes) -> Letter:
    """Return the dead letter in an HTTP message, with header names in lower case.

    Any content type is accepted. Raises InvalidEvent with every problem if the message is no CloudEvent, or
    its attributes are too large.
    """
    fields = dict(headers)
    content_type = fields.get("content-type", "")
    structured = is_structured(content_type)
    attributes = inside(body) if structured else header_attributes(fields)
    problems = [
        f"{name}: missing; a dead letter must be a CloudEvent"
        for name in REQUIRED
        if not attributes.get(name)
    ]
    size = sum(len(name) + len(value.encode()) for name, value in attributes.items())
    if size > MAX_ATTRIBUTES_BYTES:
        problems.append(f"attributes: {size} bytes in total exceeds the limit of {MAX_ATTRIBUTES_BYTES}")
    if problems:
        raise InvalidEvent("invalid dead letter", details=tuple(problems))
    if "traceparent" not in attributes:
        attributes |= {name: fields[name] for name in TRACE if name in fields}
    return Letter(attributes=attributes, content_type=content_type, body=body, structured=structured)


def is_worth_a_retry(status: int) -> bool:
    """Return whether a retry may succeed, by Knative's rules (kncloudevents, SelectiveRetry).

    A status below 200 means no response.
    """
    return status < 200 or status >= 500 or status in _RETRIED


def replays_of(attributes: Mapping[str, str]) -> int:
    """Return the number of replays in these attributes; an invalid one counts as 0."""
    text = attributes.get(REPLAYS, "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 10 else 0


def keep(letter: Letter, *, retries: int, most_replays: int, now: datetime.datetime) -> Message:
    """Return the message to store for a letter; `retries` is the number of retries of its delivery.

    An event that fails again after `most_replays` replays is poison: its routing key leads to a separate
    queue.
    """
    reason = letter.reason
    why: dict[str, str | int] = {
        "x-death-reason": reason,
        "x-death-count": retries if reason == RETRIES_EXHAUSTED else 0,
        "x-original-routing-key": letter.attributes["type"],
    }
    beside = {} if letter.structured else {f"ce-{name}": text for name, text in letter.attributes.items()}
    typed = {"content-type": letter.content_type} if letter.content_type else {}
    return Message(
        routing_key=_routing_key(letter, POISON_KEY if letter.replays >= most_replays else WAITING_KEY),
        message_id=_short(letter.attributes["id"]),
        content_type=_short(letter.content_type),
        headers={**beside, **typed, **why},
        body=letter.body,
        timestamp=now,
    )


def _routing_key(letter: Letter, place: str) -> str:
    """Return the queue's prefix and the event's type without our prefixes, such as `dlq.build.start`."""
    event_type = letter.attributes["type"]
    for prefix in _PREFIXES:
        event_type = event_type.removeprefix(prefix)
    return f"{place}.{event_type}".encode()[:_MAX_SHORT_BYTES].decode(errors="ignore")


def inside(body: bytes) -> dict[str, str]:
    """Return the attributes of a structured event; empty if the body is not one."""
    try:
        document: Any = json.loads(body)
    except (ValueError, RecursionError):
        return {}
    if not isinstance(document, dict):
        return {}
    return {
        name: str(value).encode("utf-8", "replace").decode()
        for name, value in document.items()
        if isinstance(value, str | int) and name not in {"data", "data_base64"}
    }


def _short(text: str) -> str | None:
    return text if 0 < len(text.encode()) <= _MAX_SHORT_BYTES else None


# Adds Knative's extension attributes for a failed delivery to an event.

_DATA_BYTES: Final = 768
"""Stored bytes of a response: 1024 characters as base64, as in Knative."""


def explanations(status: int, destination: str, data: bytes) -> dict[str, str]:
    """Return the extension attributes for a failed delivery; status 0 means no response."""
    return {
        "knativeerrorcode": str(status or 500),
        "knativeerrordest": destination,
        "knativeerrordata": base64.b64encode(data[:_DATA_BYTES]).decode(),
    }


def with_failure(letter: Letter, told: Mapping[str, str]) -> Letter:
    """Return a letter with the attributes in `told`, where its mode has them."""
    attributes = {**letter.attributes, **told}
    if not letter.structured:
        return replace(letter, attributes=attributes)
    body = json.dumps({**json.loads(letter.body), **told}).encode()
    return replace(letter, attributes=attributes, body=body)


def explained(
    headers: Mapping[str, str], body: bytes, told: Mapping[str, str]
) -> tuple[dict[str, str], bytes]:
    """Return the headers and the body of an event for a dead letter sink, with the attributes in `told`.

    Header names are in lower case. Headers that do not belong to the event are left out. Raises InvalidEvent
    for an event that cannot be stored.
    """
    letter = receive(headers.items(), body)
    kept = {
        name: value
        for name, value in headers.items()
        if name.startswith(PREFIX) or name in ("content-type", *TRACE)
    }
    if not letter.structured:
        return {**kept, **{PREFIX + name: value for name, value in told.items()}}, body
    return kept, with_failure(letter, told).body


# Interfaces of the dead letter store, and its errors.


class LettersFull(DependencyUnavailable):
    """The dead letter queue is full; nothing was stored."""


class LettersUnavailable(DependencyUnavailable):
    """The store is unreachable or refuses; the letter may have been stored or not."""


class QueueInUse(StackBusy):
    """Another call has access to the dead letters: only one may at a time."""


class TargetRefuses(DependencyUnavailable):
    """The replay target refuses this event, or all events; the letter was not changed."""


class Letters(Protocol):
    """The dead letter store."""

    async def put(self, message: Message) -> None:
        """Return once the message is safely stored. A repeated call stores it twice.

        Raises LettersFull or LettersUnavailable.
        """

    async def depth(self) -> int:
        """Return the number of waiting letters. Raises LettersUnavailable."""

    async def poison(self) -> int:
        """Return the number of poison letters, see DeadLetterQueue. Raises LettersUnavailable."""

    async def check(self) -> None:
        """Check that letters can be stored. Raises LettersUnavailable."""

    async def close(self) -> None:
        """Release connections."""


class DeadLetterQueue(enum.StrEnum):
    """Queues of dead letters."""

    WAITING = "waiting"
    """All letters except poison."""
    POISON = "poison"
    """Letters that failed again after too many replays."""


class Visit(enum.Enum):
    """Decision about a letter that was read."""

    PASS = "pass"  # noqa: S105 - not a password
    """Skip it."""
    HOLD = "hold"
    """Take it, with its body."""
    STOP = "stop"
    """Skip it, and read no more."""


@dataclass(frozen=True, kw_only=True)
class TakenMessage:
    """A letter that a session has taken."""

    message: Message
    receipt: Any
    """Identifies the letter in the store."""


@dataclass(frozen=True, kw_only=True)
class ReplayTarget:
    """State of the queue that replayed events go to."""

    waiting: int
    """Events in the queue."""
    takers: int
    """Consumers of the queue; without one, events would only wait."""


class QueueSession(Protocol):
    """A session with exclusive access to a queue. At its end, letters that were not removed are requeued."""

    async def look(self, wish: Callable[[Message], Visit]) -> tuple[list[TakenMessage], bool]:
        """Read all letters once; return those that were taken, and whether all were read.

        Every method raises LettersUnavailable.
        """

    async def target(self) -> ReplayTarget:
        """Return the state of the replay target."""

    async def send(self, held: TakenMessage, message: Message) -> None:
        """Publish an event, and remove its letter once the event is safely stored. Raises TargetRefuses.

        After an interruption the event may be published and the letter still there: the next replay is then a
        duplicate.
        """

    async def drop(self, held: TakenMessage) -> None:
        """Delete the letter for good."""


class QueueSessions(Protocol):
    """Opens sessions on dead letter queues."""

    def open(self, place: DeadLetterQueue) -> AbstractAsyncContextManager[QueueSession]:
        """Open a queue for exclusive access. Raises QueueInUse or LettersUnavailable."""
