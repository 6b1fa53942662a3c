"""Finds an event's subscribers by their `spec.on`. Pure, except for the index, which the watcher replaces.

A function receives its own tenant's events, and events from the environment's shared sources. The
platform's own events, such as function responses, must be named by their exact type. Otherwise a function
that subscribes to all events of a source would receive its own responses.

A filter that cannot be compiled does not match. If one cannot be evaluated, its function counts as a
subscriber, but misses the event. Neither error reaches the event's sender or its other subscribers.
"""

import contextlib
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Final, NamedTuple

from automation.events.cesql import TooExpensive, with_budget
from automation.events.filter_inputs import SOURCE, AliasedEvent
from automation.events.filters import Filter, InvalidFilter
from automation.events.function_ids import tenant_of
from automation.events.model import FunctionId
from automation.events.parser import is_custom_type
from automation.events.triggers import matcher, types_of
from automation.events.types import PING, TYPE_PREFIX
from automation.invocations.chains import is_secondary_failure
from automation.invocations.event_sources import default_source, may_name_function, source_aliases
from automation.invocations.routing_decisions import Audience
from components.manifests.function import START_EVENT
from components.manifests.schedule import SCHEDULE_EXTENSION
from components.naming import stages

Attributes = Mapping[str, Any]

ANY_SOURCE: Final = "*"
"""Shares every source that does not belong to a tenant."""


class Subscription(NamedTuple):
    """A function's `spec.on` and `spec.answers`, as JSON strings, and its `spec.ordered`."""

    on: str = ""
    answers: str = ""
    is_ordered: bool = False


FiltersByFunction = Mapping[FunctionId, tuple[Filter, ...]]
"""Functions with filters that name the same type."""
WILDCARD: Final = "*"
"""Matches any suffix of a type. Also the key for filters that name no type."""
_MAX_PREFIX_LENGTH: Final = 64
"""Length of the type prefix by which functions are indexed. Their filters compare the rest."""


class Subscribers:
    """The subscribers of an environment. `shared` lists shared sources, which may end in `*`.

    If tenants are isolated, a tenant's event is shared only if its source also belongs to that tenant.
    Otherwise a function could reach all tenants by naming a shared source.

    If a function's filter fails for an event, `on_error` gets the function, the attributes and the reason.
    """

    def __init__(
        self,
        shared: Iterable[str] = (),
        *,
        isolates_tenants: bool = False,
        on_error: Callable[[FunctionId, Attributes, str], None] = lambda *_: None,
    ) -> None:
        self._on_error = on_error
        self._isolates_tenants = isolates_tenants
        self._shared = frozenset(shared)
        self._shared_prefixes = tuple(
            source[:-1] for source in self._shared if source.endswith("*") and source != "*"
        )
        self._subscriptions: Mapping[FunctionId, Subscription] = {}
        self._by_type: Mapping[str, FiltersByFunction] = {}
        """Copied on write, because events are matched concurrently."""
        self._ordered: Mapping[FunctionId, FunctionId] = {}

    @property
    def subscriptions(self) -> Mapping[FunctionId, Subscription]:
        """The subscription of each function that has one."""
        return self._subscriptions

    @property
    def ordered(self) -> Collection[FunctionId]:
        """The ordered functions, with their Kubernetes names."""
        return self._ordered.values()

    def replace(self, functions: Mapping[FunctionId, Subscription]) -> None:
        """Replace all subscriptions."""
        by_type: dict[str, dict[FunctionId, tuple[Filter, ...]]] = {}
        for function, subscription in functions.items():
            for name, filters in _parse_filters(subscription.on).items():
                by_type.setdefault(name, {})[function] = filters
        self._ordered = {function: function for function, each in functions.items() if each.is_ordered}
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
        self._ordered = _copy_with(self._ordered, function, function if subscription.is_ordered else None)
        self._subscriptions = _copy_with(
            self._subscriptions, function, None if subscription == Subscription() else subscription
        )
        self._by_type = by_type

    def find_ordered(self, function: FunctionId) -> FunctionId | None:
        """Return a function's ID with its Kubernetes name if it is ordered, and otherwise None."""
        return self._ordered.get(function)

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
        """Return the subscribers that run for an event, sorted."""
        functions, missed = self.find_audience(event, sender)
        return [function for function in functions if function not in missed]

    def find_audience(self, event: Attributes, sender: FunctionId | None = None) -> Audience:
        """Return an event's subscribers. `sender` is the function that its source names."""
        functions, errors = self._match(event, self._audience_of(event), sender)
        for function, reason in errors.items():
            self._on_error(function, event, reason)
        return Audience(tuple(sorted([*functions, *errors]) if errors else functions), errors)

    def matching_in_other_tenants(self, event: Attributes) -> list[FunctionId]:
        """Return the functions that would match if the event belonged to their tenant, sorted.

        Stages are omitted, because they are meant to have the same subscriptions as production.
        """
        tenant = tenant_of(event)
        if stages.stage_of(tenant):
            return []
        functions, _ = self._match(event, lambda each: not each.stage and each.third_party_id != tenant)
        return functions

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
    ) -> tuple[list[FunctionId], dict[FunctionId, str]]:
        """Return the matching functions, and the reasons of those whose filters failed."""
        by_type, event_type = self._by_type, event["type"]
        if event_type == START_EVENT or (event_type == PING and SCHEDULE_EXTENSION.items() <= event.items()):
            return [], {}
        if is_secondary_failure(event):
            return [], {}
        # Another tenant, which a shared source reaches, may have its own function with the sender's name.
        by_tenant = {sender.third_party_id: AliasedEvent(event, source_aliases(sender))} if sender else {}
        candidates: dict[FunctionId, tuple[Filter, ...]] = {}
        for name in _index_keys(event_type):
            for function, filters in by_type.get(name, {}).items():
                if is_eligible(function):
                    candidates[function] = candidates.get(function, ()) + filters
        matching, errors = [], {}
        for function, filters in candidates.items():
            try:
                is_match = with_budget(
                    partial(_match_any, filters), by_tenant.get(function.third_party_id, event)
                )
            except Exception as error:  # Whatever it is, it must not cost the other functions their event.
                cause = str(error) if isinstance(error, TooExpensive) else type(error).__name__
                if not _is_own_response(function, event):
                    errors[function] = (
                        f"the function did not run, because a filter failed: {cause}; simplify spec.on"
                    )
            else:
                if is_match and not _is_own_response(function, event):
                    matching.append(function)
        return sorted(matching), errors

    def types_of(self, tenant: str) -> list[str]:
        """Return the exact types that a tenant's functions subscribe to, sorted."""
        return sorted(
            name
            for name, subscribers in self._by_type.items()
            if not name.endswith(WILDCARD)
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
            event_type[:length] + WILDCARD for length in range(min(len(event_type), _MAX_PREFIX_LENGTH) + 1)
        )


def _copy_with(mapping: Mapping[FunctionId, Any], function: FunctionId, value: Any) -> dict[FunctionId, Any]:
    """Return a copy with one function's value replaced, or removed if the value is None."""
    copy = dict(mapping)
    if value is None:
        copy.pop(function, None)
    else:
        copy[function] = value
    return copy


def _match_any(filters: Iterable[Filter], event: Attributes) -> bool:
    """Return whether any filter matches. One that names several prefixes of the type is evaluated once."""
    return any(matches(event) for matches in dict.fromkeys(filters))


def _parse_filters(on: str) -> dict[str, tuple[Filter, ...]]:
    """Return filters by type, without the entries that cannot be compiled.

    The function's status reports those, and drift detection reports a corrupted annotation.
    """
    filters: dict[str, tuple[Filter, ...]] = {}
    with contextlib.suppress(Exception):
        for entry in json.loads(on or "[]"):
            with contextlib.suppress(InvalidFilter):
                matches = matcher(entry)
                for name in {_to_index_key(event_type) for event_type in types_of(entry) or (WILDCARD,)}:
                    filters[name] = (*filters.get(name, ()), matches)
        return filters
    return {}


def _to_index_key(event_type: str) -> str:
    return event_type[:-1][:_MAX_PREFIX_LENGTH] + WILDCARD if event_type.endswith(WILDCARD) else event_type


def _is_own_response(function: FunctionId, event: Attributes) -> bool:
    """Return whether an event is the function's own response, which would invoke it forever."""
    if not event["type"].startswith(f"{TYPE_PREFIX}response."):
        return False
    return bool(event["source"] == default_source(function))
