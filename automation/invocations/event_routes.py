"""Analyzes chains of functions that invoke each other: their routes and cycles.

The chains are derived from `spec.on` and `spec.answers`. Filters are evaluated for the type and for the
publisher's default source. Other attributes need an actual event. Only functions of the same tenant are
connected.
"""

import contextlib
import difflib
import enum
import functools
import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from automation.errors import InvalidEvent
from automation.events.cesql import TooExpensive, with_budget
from automation.events.filter_inputs import SOURCE, PartialEvent, UnknownAttribute
from automation.events.filters import Filter, InvalidFilter
from automation.events.model import FunctionId
from automation.events.triggers import matcher, types_of
from automation.invocations.event_sources import default_source, plain_source, source_aliases
from automation.invocations.subscribers import WILDCARD

_TYPO_SIMILARITY: Final = 0.9
"""High, because related types share a prefix, and events also come from outside."""
_HTTP_RESPONSE_NOTICE: Final = "the response to an HTTP request is not published; publish events with `emit`"


class _Match(enum.IntEnum):
    """Whether a subscription matches the events of a type."""

    NEVER = 0
    SOMETIMES = 1
    ALWAYS = 2


class _Entry(NamedTuple):
    """An entry of `spec.on`."""

    types: tuple[str, ...]
    """Empty if it names no type."""
    matches: Filter
    matches_except_type: Filter
    """Its conditions other than `type`."""


@dataclass(frozen=True)
class EventTypes:
    """The event types that a function subscribes to and returns. A final `*` matches any suffix."""

    takes: tuple[str, ...] = ()
    answers: tuple[str, ...] = ()
    may_circle: bool = False
    entries: tuple[_Entry, ...] = ()


@dataclass(frozen=True)
class EventRoute:
    """An event type that connects a function with others."""

    event_type: str
    functions: tuple[FunctionId, ...]
    """The functions at the other end. Empty if none in the tenant sends or receives the type."""


@functools.lru_cache(maxsize=10_000)
def parse_event_types(on: str, answers: str) -> EventTypes:
    """Parse a function's `on` and `answers` JSON strings. The result is empty if they are invalid.

    Results are cached, because every deployment parses the strings of all functions, and they rarely change.
    """
    try:
        declared = json.loads(answers or "{}")
        entries = tuple(_parse_entries(on))
        subscribed = tuple(text for entry in entries for text in entry.types)
        published = _as_tuple(declared.get("types", ()))
        return EventTypes(subscribed, published, bool(declared.get("mayCircle")), entries)
    except (ValueError, TypeError, KeyError, AttributeError):
        return EventTypes()


def _parse_entries(on: str) -> Iterator[_Entry]:
    """Yield the entries that can be compiled. Only those receive events."""
    for entry in json.loads(on or "[]"):
        others = {name: value for name, value in entry.items() if name != "type"}
        with contextlib.suppress(InvalidFilter):
            matches = matcher(entry)
            yield _Entry(types_of(entry), matches, matcher(others))


def describe_routing(
    function: FunctionId, links: Mapping[FunctionId, EventTypes], *, serves_http: bool = False
) -> list[str]:
    """Describe which other functions subscribe to the events that a function receives and publishes."""
    answers, others = links[function].answers, _in_same_tenant(function, links)
    return [
        *describe_subscriptions(function, links),
        *(line for event_type in answers for line in _describe_publication(function, event_type, others)),
        *([_HTTP_RESPONSE_NOTICE] if serves_http and answers else []),
    ]


def _describe_publication(
    sender: FunctionId, event_type: str, links: Mapping[FunctionId, EventTypes]
) -> Iterator[str]:
    matches = {function: _predict(types.entries, event_type, sender) for function, types in links.items()}
    always, sometimes = _select(matches, _Match.ALWAYS), _select(matches, _Match.SOMETIMES)
    if always or not sometimes:
        yield f"the published event {event_type} triggers {_format_functions(always)}"
    if sometimes:
        yield (
            f"the published event {event_type} may trigger {_format_functions(sometimes)}, depending on its "
            "attributes"
        )
    never = _select(matches, _Match.NEVER)
    if filtered := [function for function in never if _any_overlap((event_type,), links[function].takes)]:
        yield (
            f"the filter of {_format_functions(filtered)} does not match {event_type} from the source "
            f"{plain_source(sender)}"
        )


def describe_subscriptions(function: FunctionId, links: Mapping[FunctionId, EventTypes]) -> list[str]:
    """Describe which other functions get a function's events, and which of its filters may be wrong."""
    others = _in_same_tenant(function, links)
    published = sorted({event_type for types in others.values() for event_type in types.answers})
    lines = []
    for event_type in links[function].takes:
        matches = {
            other: _predict(types.entries, event_type)
            for other, types in others.items()
            if other != function and _any_overlap((event_type,), types.takes)
        }
        for match, verb in ((_Match.ALWAYS, "also triggers"), (_Match.SOMETIMES, "may also trigger")):
            if names := _select(matches, match):
                lines.append(f"{event_type} {verb} {_format_functions(names)}")
        publishers = _predict_by_publisher(links[function], event_type, others)
        if publishers and not any(publishers.values()):
            sources = ", ".join(map(plain_source, sorted(publishers)))
            lines.append(f"the filter for {event_type} matches no function that publishes it: {sources}")
        elif not (matches or publishers) and (
            similar := difflib.get_close_matches(event_type, published, 1, _TYPO_SIMILARITY)
        ):
            lines.append(f"no function declares that it publishes {event_type}; did you mean {similar[0]}?")
    return lines


def routes_of(
    function: FunctionId, links: Mapping[FunctionId, EventTypes]
) -> tuple[list[EventRoute], list[EventRoute]]:
    """Return the incoming and outgoing event routes of a function."""
    types, others = links.get(function, EventTypes()), _in_same_tenant(function, links)
    senders = {event_type: _predict_by_publisher(types, event_type, others) for event_type in types.takes}
    subscribers = {
        event_type: {other: _predict(others[other].entries, event_type, function) for other in others}
        for event_type in types.answers
    }
    incoming, outgoing = (
        [
            EventRoute(name, tuple(_select(matches, _Match.ALWAYS, _Match.SOMETIMES)))
            for name, matches in routes.items()
        ]
        for routes in (senders, subscribers)
    )
    return incoming, outgoing


def reject_cycle(function: FunctionId, links: Mapping[FunctionId, EventTypes]) -> None:
    """Raise InvalidEvent if a function would invoke itself and no function in the cycle allows it."""
    others = {
        other: types for other, types in _in_same_tenant(function, links).items() if not types.may_circle
    }
    paths: list[tuple[FunctionId, ...]] = [(function,)] if function in others else []
    for path in paths:
        sender, answers = path[-1], links[path[-1]].answers
        # A subscription without a type closes no cycle, so that deployments with one stay valid.
        downstream = [
            other
            for other, types in others.items()
            if _any_overlap(answers, types.takes)
            and any(_predict(types.entries, event_type, sender) for event_type in answers)
        ]
        if function in downstream:
            steps = " → ".join(map(str, (*path, function)))
            remedy = "subscribe to other events, or set spec.allowLoop if the handler ends the loop"
            raise InvalidEvent(
                f"spec.emits: these functions would trigger each other in a loop: {steps}; {remedy}",
                public=f"spec.emits: {function} would trigger itself in a loop; {remedy}",
            )
        for other in downstream:
            del others[other]  # one path to each function is enough
            paths.append((*path, other))


def _format_functions(functions: Iterable[FunctionId]) -> str:
    return ", ".join(map(str, functions)) or "no function that is already deployed"


def _in_same_tenant(
    function: FunctionId, types_by_function: Mapping[FunctionId, EventTypes]
) -> dict[FunctionId, EventTypes]:
    return {
        other: types
        for other, types in types_by_function.items()
        if other.third_party_id == function.third_party_id
    }


@functools.lru_cache(maxsize=1024)
def _predict(entries: tuple[_Entry, ...], event_type: str, sender: FunctionId | None = None) -> _Match:
    """Return whether a subscription matches the events of a type, with the default source of `sender`."""
    result, is_pattern = _Match.NEVER, event_type.endswith(WILDCARD)
    for entry in entries:
        if not _any_overlap((event_type,), entry.types or (WILDCARD,)):
            continue
        known = {} if is_pattern else {"type": event_type}
        event = (
            PartialEvent({**known, SOURCE: default_source(sender)}, source_aliases(sender))
            if sender
            else PartialEvent(known)
        )
        try:
            if with_budget(entry.matches_except_type if is_pattern else entry.matches, event):
                return _Match.ALWAYS
        except (UnknownAttribute, TooExpensive):
            result = _Match.SOMETIMES
    return result


def _predict_by_publisher(
    subscriber: EventTypes, subscribed_type: str, links: Mapping[FunctionId, EventTypes]
) -> dict[FunctionId, _Match]:
    """Return whether a subscriber receives a type from each function that declares it."""
    return {
        sender: max(_predict(subscriber.entries, event_type, sender) for event_type in declared)
        for sender, types in links.items()
        if (declared := [name for name in types.answers if _overlap(name, subscribed_type)])
    }


def _select(matches: Mapping[FunctionId, _Match], *wanted: _Match) -> list[FunctionId]:
    return sorted(function for function, match in matches.items() if match in wanted)


def _any_overlap(patterns: Iterable[str], others: Iterable[str]) -> bool:
    """Return whether some event type matches a pattern of both lists."""
    others = tuple(others)
    return any(_overlap(pattern, other) for pattern in patterns for other in others)


def _overlap(pattern: str, other: str) -> bool:
    if pattern.endswith(WILDCARD) and other.endswith(WILDCARD):
        return pattern[:-1].startswith(other[:-1]) or other[:-1].startswith(pattern[:-1])
    if pattern.endswith(WILDCARD):
        pattern, other = other, pattern
    return pattern.startswith(other[:-1]) if other.endswith(WILDCARD) else pattern == other


def _as_tuple(value: Any) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else tuple(value)
