"""Indexes functions' subscriptions to custom events, and analyses the chains that they form."""

import difflib
import enum
import functools
import json
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, Protocol

from automation.calls.event_sources import default_source, may_name_function, plain_source, source_aliases
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import tenant_of
from automation.events.filter_inputs import SOURCE, AliasedEvent, PartialEvent, UnknownAttribute
from automation.events.filters import Filter
from automation.events.model import FunctionId
from automation.events.parser import is_custom_type
from automation.events.triggers import matcher, types_of
from automation.events.types import PING, TYPE_PREFIX
from components import stages
from components.manifests.function import START_EVENT
from components.manifests.schedule import SCHEDULE_EXTENSION
from kn_common.state_storage.system import REAL, System

# Finds an event's subscribers by their `spec.on`. Pure, except for the index, which the watcher replaces.
#
# A function receives its own tenant's events, and events from the environment's shared sources. The
# platform's own events, such as function responses, must be named by their exact type. Otherwise a function
# that subscribes to all events of a source would receive its own responses.

Attributes = Mapping[str, Any]

ANY_SOURCE: Final = "*"
"""Shares every source that does not belong to a tenant."""


class Subscription(NamedTuple):
    """A function's `spec.on` and `spec.answers`, as JSON strings."""

    on: str = ""
    answers: str = ""


FiltersByFunction = Mapping[FunctionId, tuple[Filter, ...]]
"""Functions with filters that name the same type."""
_WILDCARD: Final = "*"
"""Matches any suffix of a type. Also the key for filters that name no type."""
_MAX_PREFIX_LENGTH: Final = 64
"""Length of the type prefix by which functions are indexed. Their filters compare the rest."""


class Subscribers:
    """The subscribers of an environment. `shared` lists shared sources, which may end in `*`.

    If tenants are isolated, a tenant's event is shared only if its source also belongs to that tenant.
    Otherwise a function could reach all tenants by naming a shared source.
    """

    def __init__(self, shared: Iterable[str] = (), *, isolates_tenants: bool = False) -> None:
        self._isolates_tenants = isolates_tenants
        self._shared = frozenset(shared)
        self._shared_prefixes = tuple(
            source[:-1] for source in self._shared if source.endswith("*") and source != "*"
        )
        self._subscriptions: Mapping[FunctionId, Subscription] = {}
        self._by_type: Mapping[str, FiltersByFunction] = {}
        """Copied on write, because events are matched concurrently."""

    @property
    def subscriptions(self) -> Mapping[FunctionId, Subscription]:
        """The subscription of each function that has one."""
        return self._subscriptions

    def replace(self, functions: Mapping[FunctionId, Subscription]) -> None:
        """Replace all subscriptions."""
        by_type: dict[str, dict[FunctionId, tuple[Filter, ...]]] = {}
        for function, subscription in functions.items():
            for name, filters in _parse_filters(subscription.on).items():
                by_type.setdefault(name, {})[function] = filters
        self._subscriptions, self._by_type = dict(functions), by_type

    def put(self, function: FunctionId, subscription: Subscription) -> None:
        """Add or update a function's subscription. An empty subscription removes it."""
        previous = self._subscriptions.get(function, Subscription())
        if previous == subscription:
            return
        filters, by_type = _parse_filters(subscription.on), dict(self._by_type)
        for name in {*_parse_filters(previous.on), *filters}:
            by_type[name] = _copy_with(by_type.get(name, {}), function, filters.get(name))
            if not by_type[name]:
                del by_type[name]
        self._subscriptions = _copy_with(
            self._subscriptions, function, None if subscription == Subscription() else subscription
        )
        self._by_type = by_type

    def may_match(self, event_type: str) -> bool:
        """Return whether an event type may have subscribers. Called for every event."""
        by_type = self._by_type
        return any(name in by_type for name in _index_keys(event_type))

    def needs_sender(self, event: Attributes) -> bool:
        """Return whether an event's subscribers may depend on the function that its source names."""
        return may_name_function(event[SOURCE]) and any(
            SOURCE in on.lower() for on in self.candidate_filters(event)
        )

    def matching(self, event: Attributes, sender: FunctionId | None = None) -> list[FunctionId]:
        """Return an event's subscribers, sorted. `sender` is the function that its source names."""
        return self._match(event, self._audience_of(event), sender)

    def matching_in_other_tenants(self, event: Attributes) -> list[FunctionId]:
        """Return the functions that would match if the event belonged to their tenant, sorted.

        Stages are omitted, because they are meant to have the same subscriptions as production.
        """
        tenant = tenant_of(event)
        if stages.stage_of(tenant):
            return []
        return self._match(event, lambda function: not function.stage and function.third_party_id != tenant)

    def candidate_filters(self, event: Attributes) -> set[str]:
        """Return the `spec.on` of each function that could match an event of this type, source and tenant."""
        by_type, subscriptions = self._by_type, self._subscriptions
        is_eligible = self._audience_of(event)
        return {
            subscriptions.get(function, Subscription()).on
            for name in _index_keys(event["type"])
            for function in by_type.get(name, ())
            if is_eligible(function)
        }

    def _audience_of(self, event: Attributes) -> Callable[[FunctionId], bool]:
        """Return the test for the functions that may receive an event. Shared sources reach no stage."""
        tenant, is_shared = tenant_of(event), self.is_shared_source(event)
        return lambda function: function.third_party_id == tenant or (is_shared and not function.stage)

    def _match(
        self, event: Attributes, is_eligible: Callable[[FunctionId], bool], sender: FunctionId | None = None
    ) -> list[FunctionId]:
        by_type, event_type = self._by_type, event["type"]
        if event_type == START_EVENT or (event_type == PING and SCHEDULE_EXTENSION.items() <= event.items()):
            return []
        # Another tenant, which a shared source reaches, may have its own function with the sender's name.
        by_tenant = {sender.third_party_id: AliasedEvent(event, source_aliases(sender))} if sender else {}
        return sorted(
            {
                function
                for name in _index_keys(event_type)
                for function, filters in by_type.get(name, {}).items()
                if is_eligible(function)
                for matches in filters
                if matches(by_tenant.get(function.third_party_id, event))
                and not _is_own_response(function, event)
            }
        )

    def types_of(self, tenant: str) -> list[str]:
        """Return the exact types that a tenant's functions subscribe to, sorted."""
        return sorted(
            name
            for name, subscribers in self._by_type.items()
            if not name.endswith(_WILDCARD)
            and any(function.third_party_id == tenant for function in subscribers)
        )

    def is_shared_source(self, event: Attributes) -> bool:
        """Return whether the functions of all tenants can receive an event."""
        source = event["source"]
        if stages.stage_of(tenant_of(event)):
            return False
        if self._isolates_tenants and tenant_of(event) != tenant_of({"source": source}):
            return False
        if source in self._shared or source.startswith(self._shared_prefixes):
            return True
        return ANY_SOURCE in self._shared and not tenant_of(event)


def _index_keys(event_type: str) -> Iterator[str]:
    """Yield the index keys for a type: the type itself and, for custom events, its prefixes."""
    yield event_type
    if is_custom_type(event_type):
        yield from (
            event_type[:length] + _WILDCARD for length in range(min(len(event_type), _MAX_PREFIX_LENGTH) + 1)
        )


def _copy_with(mapping: Mapping[FunctionId, Any], function: FunctionId, value: Any) -> dict[FunctionId, Any]:
    """Return a copy with one function's value replaced, or removed if the value is None."""
    copy = dict(mapping)
    if value is None:
        copy.pop(function, None)
    else:
        copy[function] = value
    return copy


def _parse_filters(on: str) -> dict[str, tuple[Filter, ...]]:
    """Return filters by type. A corrupted annotation has none, and drift detection reports it."""
    filters: dict[str, tuple[Filter, ...]] = {}
    try:
        for entry in json.loads(on or "[]"):
            matches = matcher(entry)
            for event_type in types_of(entry) or (_WILDCARD,):
                name = (
                    event_type[:-1][:_MAX_PREFIX_LENGTH] + _WILDCARD
                    if event_type.endswith(_WILDCARD)
                    else event_type
                )
                filters[name] = (*filters.get(name, ()), matches)
    except (ValueError, TypeError, KeyError, AttributeError):
        return {}
    return filters


def _is_own_response(function: FunctionId, event: Attributes) -> bool:
    """Return whether an event is the function's own response, which would invoke it forever."""
    if not event["type"].startswith(f"{TYPE_PREFIX}response."):
        return False
    return bool(event["source"] == default_source(function))


# Analyzes chains of functions that invoke each other: their routes and cycles.
#
# The chains are derived from `spec.on` and `spec.answers`. Filters are evaluated for the type and for the
# publisher's default source. Other attributes need an actual event. Only functions of the same tenant are
# connected.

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
        entries = tuple(map(_parse_entry, json.loads(on or "[]")))
        subscribed = tuple(text for entry in entries for text in entry.types)
        published = _as_tuple(declared.get("types", ()))
        return EventTypes(subscribed, published, bool(declared.get("mayCircle")), entries)
    except (ValueError, TypeError, KeyError, AttributeError):
        return EventTypes()


def _parse_entry(entry: Mapping[str, Any]) -> _Entry:
    others = {name: value for name, value in entry.items() if name != "type"}
    return _Entry(types_of(entry), matcher(entry), matcher(others))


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
    return ", ".join(map(str, functions)) or "no function"


def _in_same_tenant(
    function: FunctionId, types_by_function: Mapping[FunctionId, EventTypes]
) -> dict[FunctionId, EventTypes]:
    return {
        other: types
        for other, types in types_by_function.items()
        if other.third_party_id == function.third_party_id
    }


def _predict(entries: Iterable[_Entry], event_type: str, sender: FunctionId | None = None) -> _Match:
    """Return whether a subscription matches the events of a type, with the default source of `sender`."""
    result, is_pattern = _Match.NEVER, event_type.endswith(_WILDCARD)
    for entry in entries:
        if not _any_overlap((event_type,), entry.types or (_WILDCARD,)):
            continue
        known = {} if is_pattern else {"type": event_type}
        event = (
            PartialEvent({**known, SOURCE: default_source(sender)}, source_aliases(sender))
            if sender
            else PartialEvent(known)
        )
        try:
            if entry.matches_except_type(event) if is_pattern else entry.matches(event):
                return _Match.ALWAYS
        except UnknownAttribute:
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
    if pattern.endswith(_WILDCARD) and other.endswith(_WILDCARD):
        return pattern[:-1].startswith(other[:-1]) or other[:-1].startswith(pattern[:-1])
    if pattern.endswith(_WILDCARD):
        pattern, other = other, pattern
    return pattern.startswith(other[:-1]) if other.endswith(_WILDCARD) else pattern == other


def _as_tuple(value: Any) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else tuple(value)


_LOG: Final = logging.getLogger(__name__)

# Keeps the subscription index in sync with the cluster, in a dedicated thread.
#
# Every replica does this, because any of them may receive the next event. Events are rejected for redelivery
# until the first list is read. After that, the last known state applies while the API server is unavailable,
# since nothing can change then.

_WATCH_SECONDS: Final = 240.0
"""Interval at which all functions are listed again."""
_INITIAL_BACKOFF_SECONDS: Final = 0.5
_MAX_BACKOFF_SECONDS: Final = 10.0


class SubscriptionSource(Protocol):
    """Reads functions' subscriptions."""

    def list_all(self) -> tuple[dict[FunctionId, Subscription], str]:
        """Return subscriptions by function, and the version for `watch`. Raises DependencyUnavailable."""

    def watch(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Subscription]]:
        """Yield changes for up to `seconds`. A deleted function has an empty subscription.

        Raises DependencyUnavailable.
        """

    def close(self) -> None:
        """Close all connections, which ends `watch`."""


class SubscriptionWatcher:
    """Watches one source from `start` until `close`."""

    def __init__(self, source: SubscriptionSource, subscribers: Subscribers, system: System = REAL) -> None:
        self._system = system
        self._source = source
        self._subscribers = subscribers
        self._loaded = system.event()
        self._closed = system.event()

    def start(self) -> None:
        """Start watching."""
        self._system.spawn(self._watch, "subscriptions")

    def read(self) -> str:
        """Load all subscriptions and return their version. Raises DependencyUnavailable."""
        functions, version = self._source.list_all()
        self._subscribers.replace(functions)
        self._loaded.set()
        return version

    def require_loaded(self) -> None:
        """Raise DependencyUnavailable until the subscriptions are loaded."""
        if not self._loaded.is_set():
            raise DependencyUnavailable("event subscriptions have not been loaded yet")

    def close(self) -> None:
        """Stop watching."""
        self._closed.set()
        self._source.close()

    def _watch(self) -> None:
        backoff = _INITIAL_BACKOFF_SECONDS
        while not self._closed.is_set():
            started = self._system.monotonic()
            try:
                for function, subscription in self._source.watch(self.read(), _WATCH_SECONDS):
                    self._subscribers.put(function, subscription)
            except DependencyUnavailable as error:
                if not self._closed.is_set():
                    _LOG.warning("failed to watch event subscriptions", extra={"kl_error": error.message})
            except Exception:  # a bug must not stop the thread
                _LOG.exception("failed to watch event subscriptions")
            if self._system.monotonic() - started > _MAX_BACKOFF_SECONDS:
                backoff = _INITIAL_BACKOFF_SECONDS  # reconnect immediately, so that no change is missed
            else:
                self._closed.wait(backoff)
                backoff = min(2 * backoff, _MAX_BACKOFF_SECONDS)
