"""Selects dead letters by the fields of a request.

  third_party_id, stage, parser_id   see FunctionFilter
  event_id                           the ID that the sender chose
  text                               a part of the event or of its error
  filter                             `category=transient,type=order.*`: all conditions must match
  maxAge, minAge                     `24h`, `30m`, `90s`, `7d`
  until                              the latest time at which a dead letter was stored

Filter keys: category (or class), reason, cause, type, source, third_party, tenant (the exact tenant ID,
which may name a stage), id (of the stored event, which is unique to a subscriber), letter (the dead letter's
ID) and run. `type` and `source` also match the sender's event. A value that ends in `*` matches a prefix.
"""

import datetime
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation.dead_letters.causes import find_message
from automation.dead_letters.views import CATEGORIES, CAUSES, DeadLetterInfo, read_bytes
from automation.errors import InvalidEvent
from automation.events.amqp_message import AmqpMessage
from automation.events.field_readers import TIME, parse_time
from automation.events.function_filter import PARAMETERS, TEXT, FunctionFilter
from automation.events.text_search import contains_text
from components.naming import stages
from kn_common.durations import parse_period

MAX_COUNT: Final = 1000
"""Maximum number of dead letters that one request may list, replay or purge."""

_FILTER_KEYS: Final[Mapping[str, Callable[[DeadLetterInfo], Iterable[str]]]] = {
    "category": lambda kept: [kept.category],
    "reason": lambda kept: [kept.reason],
    "cause": lambda kept: [kept.cause],
    "type": lambda kept: [kept.attributes.get("type", ""), kept.event["type"]],
    "source": lambda kept: [kept.attributes.get("source", ""), kept.event["source"]],
    "third_party": lambda kept: [kept.third_party],
    "tenant": lambda kept: [kept.owner],
    "id": lambda kept: [kept.attributes.get("id", "")],
    "letter": lambda kept: [kept.id],
    "run": lambda kept: [call["run_id"]] if (call := kept.call) else [],
}
_ALL_FUNCTIONS: Final = FunctionFilter()
_TEXT_FIELDS: Final = {**PARAMETERS, "text": TEXT, "until": TIME}
_ALLOWED_VALUES: Final[Mapping[str, tuple[str, ...]]] = {"category": CATEGORIES, "cause": CAUSES}
"""Allowed values of some keys, so that a typo is an error instead of an empty result."""
_ALIASES: Final = {"class": "category", "third_party_id": "third_party", "thirdParty": "third_party"}


@dataclass(frozen=True, kw_only=True)
class Query:
    """Conditions for dead letters, and their maximum number."""

    wanted: Mapping[str, str] = field(default_factory=dict)
    """Required values by key. All of them must match."""
    tenant: str = ""
    """The required owner. Empty means any."""
    functions: FunctionFilter = _ALL_FUNCTIONS
    event_id: str = ""
    text: str = ""
    with_data: bool = True
    """Whether the reader may see event data. Hidden data is not searched."""
    ids: frozenset[str] | None = None
    """The IDs of the only dead letters that may match."""
    until: datetime.datetime | None = None
    """Excludes what was stored later. An event that fails again gets a dead letter with the same ID."""
    max_age_seconds: float | None = None
    min_age_seconds: float = 0.0
    count: int = 10
    """Maximum number of dead letters."""

    def matches(self, info: DeadLetterInfo, now: datetime.datetime) -> bool:
        """Return whether a dead letter matches, apart from the text."""
        if not stages.includes(self.tenant, info.owner) or not (self.ids is None or info.id in self.ids):
            return False
        if self.functions != _ALL_FUNCTIONS and not self.functions.includes(info.concerns):
            return False
        if self.until and info.kept_at and info.kept_at > self.until:
            return False
        age = info.age_seconds(now)
        if age < self.min_age_seconds or (self.max_age_seconds is not None and age > self.max_age_seconds):
            return False
        return (not self.event_id or self.event_id == info.event["id"]) and all(
            any(_matches_pattern(value, pattern) for value in _FILTER_KEYS[key](info))
            for key, pattern in self.wanted.items()
        )

    def selects(self, message: AmqpMessage, info: DeadLetterInfo, now: datetime.datetime) -> bool:
        """Return whether a dead letter matches, and contains the text."""
        if not (is_match := self.matches(info, now)) or not self.text:
            return is_match
        texts = [
            *(info.event[name] for name in ("id", "source", "type")),
            info.attributes.get("correlationid", ""),
        ]
        if self.with_data:
            data = "" if info.stored_bytes else read_bytes(message).decode(errors="replace")
            texts += [info.event["subject"], find_message(info.response), data]
        return contains_text(texts, self.text)


def parse_query(fields: Mapping[str, Any], *, count: int, also: frozenset[str] = frozenset()) -> Query:
    """Parse the query in a request's fields. Raises InvalidEvent, listing all problems.

    `count` is the default number of dead letters. `also` names further allowed fields.
    """
    problems = [
        f"{name}: unknown field; allowed: {', '.join(sorted({*_FIELDS, *also}))}"
        for name in fields
        if name not in _FIELDS and name not in also
    ]
    texts = {name: fields[name] for name in _TEXT_FIELDS if name in fields}
    problems += [
        f"{name}: {str(value)[:80]!a} is not allowed; allowed: {_TEXT_FIELDS[name].allowed}"
        for name, value in texts.items()
        if not (isinstance(value, str) and _TEXT_FIELDS[name].accepts(value))
    ]
    query = Query(
        until=parse_time(texts.pop("until", None)),
        event_id=texts.pop("event_id", ""),
        text=texts.pop("text", ""),
        functions=FunctionFilter(**texts),
        wanted=_parse_filter(fields.get("filter", ""), problems),
        max_age_seconds=_parse_age("maxAge", fields, problems),
        min_age_seconds=_parse_age("minAge", fields, problems) or 0.0,
        count=_parse_count(fields.get("count", count), problems),
    )
    if problems:
        raise InvalidEvent("invalid dead-letter request", details=tuple(problems))
    return query


_FIELDS: Final = ("filter", "maxAge", "minAge", "count", *_TEXT_FIELDS)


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
    seconds = parse_period(text) if isinstance(text, str) else None
    if seconds is None:
        problems.append(
            f"{name}: {str(text)[:80]!a} is not allowed; allowed: a number followed by s, m, h or d, such "
            "as 24h"
        )
    return seconds


def _parse_count(value: Any, problems: list[str]) -> int:
    text = str(value)
    if isinstance(value, bool) or not re.fullmatch(r"[0-9]{1,6}", text) or not 1 <= int(text) <= MAX_COUNT:
        problems.append(f"count: {text[:80]!a} is not allowed; allowed: 1 to {MAX_COUNT}")
        return 1
    return int(text)
