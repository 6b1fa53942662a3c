"""Describes and filters dead letters for the REST API, the CLI and the console."""

import base64
import datetime
import hashlib
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation import untrusted_json
from automation.dead_letters import model
from automation.dead_letters.model import (
    FAILURE_ATTRIBUTES,
    REJECTED,
    REJECTION_ATTRIBUTE,
    REPLAY_COUNT_ATTRIBUTE,
    ROUTE_HEADER,
    cause_of,
    is_overflow,
    last_death,
    reason_of,
    replay_count,
)
from automation.errors import InvalidEvent
from automation.events.amqp_message import AmqpMessage, with_knative_binding
from automation.events.field_readers import TENANT_ATTRIBUTE, tenant_of
from automation.events.http_binding import PREFIX, is_structured
from automation.events.http_event import structured_attributes
from automation.events.json_members import replace_members
from automation.events.model import FunctionId
from automation.events.types import LEGACY_TYPE_PREFIX, TYPE_PREFIX
from automation.functions import texts
from components import stages
from components.manifests.function import START_EVENT, start_source

# Metadata of a stored dead letter, and the event that a replay publishes.
#
# All metadata is in the message itself, whether our sink, the dispatcher or RabbitMQ stored it. RabbitMQ
# dead-letters the messages that a RabbitmqSource rejects.

TRANSIENT: Final = "transient"
PERMANENT: Final = "permanent"
POISON: Final = "poison"
CATEGORIES: Final = (TRANSIENT, PERMANENT, POISON)
"""Dead-letter categories.

- transient: a replay may succeed.
- permanent: a replay fails until something is changed.
- poison: the event failed again after too many replays.
"""

WORDS: Final[Mapping[str, str]] = {
    model.SUBSCRIBER_DOWN: "The subscriber did not respond",
    model.TIMEOUT: "The subscriber timed out",
    model.DEPENDENCY: "A dependency of the subscriber was unavailable",
    model.QUEUE_FULL: "The subscriber was overloaded",
    model.CONFLICT: "The subscriber was busy with another event",
    model.SYSTEM: "The subscriber failed",
    model.VALIDATION: "The event was invalid, or the handler raised a type or value error",
    model.RUNTIME: "The function's code failed",
    model.DENIED: "The sender lacks a permission",
    model.NOT_FOUND: "The event's subject did not exist",
    model.OUTDATED: "The plan was outdated",
    model.REFUSED: "The subscriber rejected the event",
    model.UNKNOWN: "The cause is unknown",
}
"""A description of each cause for users."""
CAUSES: Final = tuple(WORDS)

MAX_NAMED: Final = 6
"""Maximum number of subjects and of types listed for a cause. A queue may hold thousands."""

_REMOVED_ON_REPLAY: Final = FAILURE_ATTRIBUTES | {REJECTION_ATTRIBUTE}
"""Attributes that a replay removes.

Otherwise a replayed function response would dead-letter the event in it again.
"""
_PERMANENT_REASONS: Final = frozenset((REJECTED, "validation_error"))
_MAX_BODY_BYTES: Final = 64 * 1024
_ROUTING_HEADERS: Final = ("CC", "BCC")
"""RabbitMQ would treat these as further routing keys."""
_REJECTIONS_HEADER: Final = "replayed-rejections"
"""Counts an event's consecutive dead letters without failure attributes. The consumer drops `x-` headers."""
MAX_REJECTIONS: Final = 20
"""After this many, the event is not overflow. It probably fails, and its failure cannot be recorded."""


@dataclass(frozen=True, kw_only=True)
class DeadLetterInfo:
    """Metadata of a dead letter, without its body."""

    id: str
    """A hash of the event's source, its ID and the failed receiver. All copies have the same ID."""
    attributes: Mapping[str, str]
    """Readable attributes of the event, including those of its failed delivery."""
    reason: str
    """Reason for the dead-lettering: `x-death-reason`."""
    category: str
    """One of CATEGORIES."""
    replays: int
    """Number of replays before it was stored."""
    kept_at: datetime.datetime | None
    """When it was stored, or None if that is unknown."""
    routing_key: str
    """Routing key for a replay, which is the event type."""
    size_bytes: int
    """Size of the body."""
    is_overflow: bool = False
    """Whether the event has not failed, but found its receiver's backlog full."""

    @property
    def third_party(self) -> str:
        """The tenant in a `network.notifi.{third_party_id}` source. Empty for other sources."""
        source = self.attributes.get("source", "")
        suffix = source.removeprefix("network.notifi.").removeprefix("parsers.")
        return "" if suffix == source else suffix.partition(".")[0]

    @property
    def owner(self) -> str:
        """The tenant whose credentials may access it. Empty unless its attributes name exactly one."""
        if function := self.function:
            return str(function).partition("/")[0]
        tenants, subject = {tenant_of(self.attributes)}, self.attributes.get("subject", "")
        if self.routing_key.startswith((LEGACY_TYPE_PREFIX, TYPE_PREFIX)) and subject.count("/") == 1:
            tenants.add(subject.partition("/")[0])
        tenants.discard("")
        return tenants.pop() if len(tenants) == 1 else ""

    @property
    def cause(self) -> str:
        """Cause, one of CAUSES."""
        return cause_of(self.attributes)

    @property
    def function(self) -> FunctionId | None:
        """The function that this start event invokes, or None for other events."""
        _, is_named, tenant = self.attributes.get("source", "").partition(start_source(""))
        name = self.attributes.get("subject")
        return FunctionId(tenant, name) if self.routing_key == START_EVENT and is_named and name else None

    @property
    def call(self) -> dict[str, Any] | None:
        """The invocation that this start event represents, or None for other events."""
        from automation.runs.record import run_id  # imported lazily, so that `kn-lambda dead` starts faster

        attributes, function = self.attributes, self.function
        if function is None:
            return None
        original = structured_attributes(attributes.get("invocation", "").encode())
        source, event_id = (original.get(name) or attributes.get(name, "") for name in ("source", "id"))
        return {
            "function": str(function),
            "type": original.get("type") or START_EVENT,
            "subject": original.get("subject"),
            "run_id": run_id(function, source, event_id),
        }

    def age_seconds(self, now: datetime.datetime) -> float:
        """Return the seconds since it was stored, or 0 if that time is unknown."""
        return max(0.0, (now - self.kept_at).total_seconds()) if self.kept_at else 0.0

    def document(self, now: datetime.datetime) -> dict[str, Any]:
        """Return the metadata as JSON."""
        return {
            "id": self.id,
            "event_id": self.attributes.get("id"),
            "source": self.attributes.get("source"),
            "type": self.attributes.get("type"),
            "subject": self.attributes.get("subject"),
            "third_party_id": self.third_party or None,
            "call": self.call,
            "reason": self.reason,
            "cause": self.cause,
            "category": self.category,
            "replays": self.replays,
            "kept_at": self.kept_at.isoformat() if self.kept_at else None,
            "age_seconds": round(self.age_seconds(now), 3),
            "size_bytes": self.size_bytes,
            "error_code": self.attributes.get("knativeerrorcode"),
            "error_destination": self.attributes.get("knativeerrordest"),
        }


class NotReplayable(ValueError):
    """The dead letter holds no valid event and cannot be replayed. The message gives the reason."""


def describe(message: AmqpMessage, *, most_replays: int, has_consumer: bool = False) -> DeadLetterInfo:
    """Return a dead letter's metadata. It is poison once it reaches the replay limit, unless it is overflow.

    The consumer rejects overflow while the dead-letter queue is full, and RabbitMQ moves it there later.
    """
    attributes = _attributes(message)
    replays = replay_count(attributes)
    reason = reason_of(message.headers)
    overflowed = is_overflow(cause_of(attributes), message.headers.get("x-death-count")) or (
        has_consumer and "type" in attributes and 0 < _count_rejections(message) <= MAX_REJECTIONS
    )
    if overflowed:
        category = TRANSIENT
    elif replays >= most_replays:
        category = POISON
    else:
        category = (
            PERMANENT if reason in _PERMANENT_REASONS or _starts_other_tenant(attributes) else TRANSIENT
        )
    return DeadLetterInfo(
        id=_dead_letter_id(attributes, message),
        attributes=attributes,
        reason=reason,
        category=category,
        replays=replays,
        kept_at=message.timestamp,
        routing_key=attributes.get("type", ""),
        size_bytes=len(message.body),
        is_overflow=overflowed,
    )


def _count_rejections(message: AmqpMessage) -> int:
    """Return how often in a row RabbitMQ has dead-lettered an event because it was rejected."""
    if "x-death-reason" in message.headers or last_death(message.headers).get("reason") != "rejected":
        return 0
    earlier = message.headers.get(_REJECTIONS_HEADER)
    return 1 + (earlier if isinstance(earlier, int) else 0)


def _starts_other_tenant(attributes: Mapping[str, str]) -> bool:
    """Return whether a tenant's event would invoke another tenant's function.

    That is legitimate only for a shared source, which the dead-letter service cannot tell from a forgery. A
    person therefore has to replay it.
    """
    tenant = attributes.get(TENANT_ATTRIBUTE)
    is_start = attributes.get("type") == START_EVENT
    return bool(is_start and tenant and attributes.get("source") != start_source(tenant))


def detail(message: AmqpMessage, info: DeadLetterInfo, now: datetime.datetime) -> dict[str, Any]:
    """Return the metadata of a dead letter and up to 64 KiB of its body, as JSON.

    The body is in `data` if it is UTF-8 text, otherwise in `data_base64`.
    """
    body = message.body[:_MAX_BODY_BYTES]
    try:
        data_fields: dict[str, Any] = {"data": body.decode()}
    except UnicodeDecodeError:
        data_fields = {"data_base64": base64.b64encode(body).decode()}
    return {
        **info.document(now),
        "attributes": dict(info.attributes),
        "content_type": message.content_type,
        "error_data": _decode_error_data(info.attributes.get("knativeerrordata", "")),
        "truncated": len(message.body) > len(body),
        **data_fields,
    }


def to_replay_message(message: AmqpMessage, info: DeadLetterInfo) -> AmqpMessage:
    """Return the original event with its replay count incremented. Raises NotReplayable.

    The ID and source are unchanged. Attributes from delivery and dead-lettering are removed, so that retries
    are counted from 0. An event without a time gets the time when it was stored, so that it cannot undo later
    changes. The replay of overflow is not counted, and goes only to the receiver that had no room.
    """
    if missing := [name for name in ("id", "source", "type") if not info.attributes.get(name)]:
        raise NotReplayable(
            "cannot replay this dead letter: it is not a valid CloudEvent (missing "
            f"{', '.join(missing)}); inspect it, then purge it"
        )
    added = {} if info.is_overflow else {REPLAY_COUNT_ATTRIBUTE: str(info.replays + 1)}
    if info.kept_at and not info.attributes.get("time"):
        added["time"] = info.kept_at.isoformat()
    headers = {
        name: value
        for name, value in with_knative_binding(message).headers.items()
        if (not name.startswith("x-") or (info.is_overflow and name == ROUTE_HEADER))
        and name not in _ROUTING_HEADERS
        and name.removeprefix(PREFIX) not in _REMOVED_ON_REPLAY
    }
    if rejections := _count_rejections(message):
        headers[_REJECTIONS_HEADER] = rejections
    body, content_type = message.body, message.content_type
    if is_structured(message.content_type):
        body = replace_members(message.body, added, _REMOVED_ON_REPLAY)
    else:
        # Older functions reject data without a content type. Knative's source reads only the header.
        declared = headers.get("content-type") or headers.get(f"{PREFIX}datacontenttype")
        content_type = str(declared or content_type or "application/json")
        headers |= {PREFIX + name: text for name, text in added.items()} | {"content-type": content_type}
    return AmqpMessage(
        routing_key=model.shorten_routing_key(info.routing_key),
        message_id=message.message_id,
        content_type=content_type,
        headers=headers,
        body=body,
        timestamp=message.timestamp,
    )


def _attributes(message: AmqpMessage) -> dict[str, str]:
    if is_structured(message.content_type):
        return structured_attributes(message.body)
    return {name: str(value) for name, value in with_knative_binding(message).binary_attributes.items()}


def _dead_letter_id(attributes: Mapping[str, str], message: AmqpMessage) -> str:
    id_fields = [attributes.get(name, "") for name in ("source", "id", "knativeerrordest")]
    seed = "\n".join(id_fields).encode() if any(id_fields) else message.body
    return hashlib.sha256(seed).hexdigest()[:32]


def _decode_error_data(encoded: str) -> str | None:
    """Return the last receiver's response, which Knative stores in an attribute as base64."""
    try:
        return base64.b64decode(encoded, validate=True).decode(errors="replace") or None
    except ValueError:
        return encoded or None


# Selects dead letters by the filter and the age limits in a request.
#
#   filter   `category=transient,type=network.notifi.lambda.build.start`: all conditions must match
#   maxAge   `24h`, `30m`, `90s`, `7d`: maximum age
#   minAge   minimum age, in the same format
#
# Filter keys: category (or class), reason, cause, type, source, third_party, tenant (the exact tenant ID,
# which may name a stage), id (the event ID) and letter (the dead letter's ID). A value that ends in `*`
# matches a prefix.

MAX_COUNT: Final = 1000
"""Maximum number of dead letters that one request may list, replay or purge."""

_FILTER_KEYS: Final[Mapping[str, Callable[[DeadLetterInfo], str]]] = {
    "category": lambda kept: kept.category,
    "reason": lambda kept: kept.reason,
    "cause": lambda kept: kept.cause,
    "type": lambda kept: kept.attributes.get("type", ""),
    "source": lambda kept: kept.attributes.get("source", ""),
    "third_party": lambda kept: kept.third_party,
    "tenant": lambda kept: kept.owner,
    "id": lambda kept: kept.attributes.get("id", ""),
    "letter": lambda kept: kept.id,
}
_ALLOWED_VALUES: Final[Mapping[str, tuple[str, ...]]] = {"category": CATEGORIES, "cause": CAUSES}
"""Allowed values of some keys, so that a typo is an error instead of an empty result."""
_ALIASES: Final = {"class": "category", "third_party_id": "third_party", "thirdParty": "third_party"}
_UNITS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_AGE: Final = re.compile(r"(\d{1,7})([smhd])")


@dataclass(frozen=True, kw_only=True)
class Query:
    """Conditions for dead letters, and their maximum number."""

    wanted: Mapping[str, str] = field(default_factory=dict)
    """Required values by key. All of them must match."""
    tenant: str = ""
    """The required owner. Empty means any."""
    max_age_seconds: float | None = None
    min_age_seconds: float = 0.0
    count: int = 10
    """Maximum number of dead letters."""

    def matches(self, info: DeadLetterInfo, now: datetime.datetime) -> bool:
        """Return whether a dead letter matches."""
        if not stages.includes(self.tenant, info.owner):
            return False
        age = info.age_seconds(now)
        if age < self.min_age_seconds or (self.max_age_seconds is not None and age > self.max_age_seconds):
            return False
        return all(_matches_pattern(_FILTER_KEYS[key](info), value) for key, value in self.wanted.items())


def parse_query(fields: Mapping[str, Any], *, count: int, also: frozenset[str] = frozenset()) -> Query:
    """Parse the query in a request's fields. Raises InvalidEvent, listing all problems.

    `count` is the default number of dead letters. `also` names further allowed fields.
    """
    problems = [
        f"{name}: unknown field; allowed: {', '.join(sorted({*_FIELDS, *also}))}"
        for name in fields
        if name not in _FIELDS and name not in also
    ]
    query = Query(
        wanted=_parse_filter(fields.get("filter", ""), problems),
        max_age_seconds=_parse_age("maxAge", fields, problems),
        min_age_seconds=_parse_age("minAge", fields, problems) or 0.0,
        count=_parse_count(fields.get("count", count), problems),
    )
    if problems:
        raise InvalidEvent("invalid dead-letter request", details=tuple(problems))
    return query


_FIELDS: Final = ("filter", "maxAge", "minAge", "count")


def _matches_pattern(value: str, pattern: str) -> bool:
    return value.startswith(pattern[:-1]) if pattern.endswith("*") else value == pattern


def _parse_filter(text: Any, problems: list[str]) -> dict[str, str]:
    if not isinstance(text, str):
        problems.append("filter: must be a string of comma-separated key=value pairs")
        return {}
    conditions: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in text.split(","))):
        key, sign, value = part.partition("=")
        key = _ALIASES.get(key, key)
        if not sign or key not in _FILTER_KEYS:
            problems.append(
                f"filter: {part[:80]!a} is not allowed; allowed: key=value with one of the keys "
                f"{', '.join(_FILTER_KEYS)}"
            )
        elif key in _ALLOWED_VALUES and not any(
            _matches_pattern(allowed, value) for allowed in _ALLOWED_VALUES[key]
        ):
            problems.append(
                f"filter: {key} {value[:80]!a} is not allowed; allowed: {', '.join(_ALLOWED_VALUES[key])}"
            )
        else:
            conditions[key] = value
    return conditions


def _parse_age(name: str, fields: Mapping[str, Any], problems: list[str]) -> float | None:
    text = fields.get(name)
    if text is None or text == "":
        return None
    match = _AGE.fullmatch(text) if isinstance(text, str) else None
    if match is None:
        problems.append(
            f"{name}: {str(text)[:80]!a} is not allowed; allowed: a number followed by s, m, h or d, such "
            "as 24h"
        )
        return None
    return float(int(match[1]) * _UNITS[match[2]])


def _parse_count(value: Any, problems: list[str]) -> int:
    text = str(value)
    if isinstance(value, bool) or not re.fullmatch(r"[0-9]{1,6}", text) or not 1 <= int(text) <= MAX_COUNT:
        problems.append(f"count: {text[:80]!a} is not allowed; allowed: 1 to {MAX_COUNT}")
        return 1
    return int(text)


# Formats dead letters for the CLI and the console.
#
# The input is the JSON of the REST API. Dead letters from an earlier release have no `call`.

Json = Mapping[str, Any]


def function_of(letter: Json) -> str:
    """Return the function that a dead letter's event targets or concerns, or an empty string."""
    if call := letter.get("call"):
        return str(call["function"])
    event_type, subject = letter["type"] or "", letter["subject"] or ""
    return subject if texts.short_event_type(event_type) != event_type and subject.count("/") == 1 else ""


def kind_of(letter: Json) -> str:
    """Return the kind of the event that the sender originally sent."""
    return texts.invocation_kind((letter.get("call") or letter)["type"] or "an event without a type")


def title_of(letter: Json) -> str:
    """Return a dead letter's title: the original subject, or else the kind of its event."""
    subject = (letter.get("call") or letter)["subject"]
    return str(subject) if subject and subject != function_of(letter) else kind_of(letter)


def run_of(letter: Json) -> str:
    """Return the run ID of a dead letter's failed invocation. Empty if it is not an invocation."""
    return str((letter.get("call") or {}).get("run_id", ""))


def error_of(letter: Json) -> str:
    """Return the error message in the receiver's response, or an empty string."""
    response = _parse_json_or_text(letter.get("error_data") or "")
    error = response.get("error") if isinstance(response, dict) else None
    message = error.get("message") if isinstance(error, dict) else error
    return message if isinstance(message, str) else ""


def data_of(letter: Json) -> Any:
    """Return a dead letter's data as a handler receives it: JSON, text or None."""
    if letter.get("data") is None:
        return _decode_base64(letter.get("data_base64") or "")
    data = _parse_json_or_text(letter["data"])
    if isinstance(data, dict) and is_structured(letter.get("content_type")):
        return _decode_base64(data["data_base64"]) if "data_base64" in data else data.get("data")
    return data


def _decode_base64(encoded: Any) -> Any:
    """Decode base64 as JSON or text. Return a short description for binary data."""
    try:
        data = base64.b64decode(encoded)
        return _parse_json_or_text(data.decode())
    except UnicodeDecodeError:
        return f"{texts.pluralize(len(data), 'byte')} of binary data"
    except (ValueError, TypeError):
        return encoded


def _parse_json_or_text(text: str) -> Any:
    return untrusted_json.loads_or_text(text) if text else None
