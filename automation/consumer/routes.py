"""Finds the receivers of an event. This replaces the Triggers of an environment."""

import functools
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple
from urllib.parse import quote, urljoin

from automation.events.function_ids import tenant_of
from automation.events.model import FunctionId
from components.manifests.amqp_variables import RouteVariables
from components.manifests.function import START_EVENT, start_source
from components.naming import stages
from components.naming.event_paths import CUSTOM_EVENTS_PATH, FUNCTION_DELIVERY_PATH, START_EVENTS_PATH
from components.settings.delivery import RESPONSES

SERVICE: Final = "service"
FUNCTION: Final = "function"
WEBHOOK: Final = "webhook"
BACKEND: Final = "backend"
NO_RECEIVER: Final = "nobody"
"""Values of the metric label `receiver`."""

COMMANDS: Final = "commands"
CUSTOM_EVENTS: Final = "custom-events"
"""Names of routes, in addition to FUNCTION and WEBHOOK."""

_TENANT_SOURCE_PREFIX: Final = start_source("")
_MAX_CACHED_CHARACTERS: Final = 256
_TENANT: Final = re.compile("[A-Za-z0-9._-]{1,63}")


class Destination(NamedTuple):
    """Receiver of one event."""

    route: str
    """An event has at most one destination on each route."""
    subscriber: str
    """What the concurrency limit applies to. With Triggers, each would have its own."""
    receiver: str
    """SERVICE, FUNCTION or WEBHOOK."""
    url: str
    timeout_seconds: float
    """Maximum wait for one response."""
    settings_url: str = ""
    """URL of a function's delivery settings."""
    function: FunctionId | None = None
    """The function that responds, if the receiver is one."""
    fallback: "Destination | None" = None
    """The same function under its fallback name, if it may have that."""
    outcome_tenant: str | None = None
    """Set if the control plane reports the event in a callback. It is empty if the event has no tenant."""

    @property
    def public_url(self) -> str:
        """The URL for dead letters. A webhook's path is its credential."""
        return urljoin(self.url, "/") if self.route == WEBHOOK else self.url


@dataclass(frozen=True, kw_only=True)
class Routes(RouteVariables):
    """The routing table.

    The control plane receives the types that it accepts, and all custom events. A function receives
    `parser.start` events for its tenant (source) and name (subject).
    """

    def destinations(self, attributes: Mapping[str, str]) -> list[Destination]:
        """Return an event's receivers. An event without a type goes to the control plane to be rejected."""
        event_type = attributes.get("type", "")
        targets = []
        if not event_type or not self.service_types or event_type in self.service_types:
            subscriber = f"{COMMANDS}/{event_type if self.service_types else ''}"
            service = self._service_destination(COMMANDS, subscriber, self.service_url)
            is_outcome = event_type in RESPONSES
            targets.append(
                service._replace(outcome_tenant=_read_owner(attributes)) if is_outcome else service
            )
        if event_type == START_EVENT:
            source, subject = attributes.get("source", ""), attributes.get("subject", "")
            targets += filter(None, [_function_destination(self, source, subject)])
        elif event_type and self.service_types:
            targets.append(self._custom_events_of(_read_owner(attributes)))
        for webhook_type, url in self.webhooks:
            if webhook_type == event_type:
                subscriber = f"{WEBHOOK}/{event_type}"
                targets.append(Destination(WEBHOOK, subscriber, WEBHOOK, url, self.service_timeout_seconds))
        return targets

    @functools.cached_property
    def custom_events(self) -> Destination:
        """The control plane's endpoint that finds the subscribers of events."""
        url = self.custom_events_url or urljoin(self.service_url, CUSTOM_EVENTS_PATH)
        return self._service_destination(CUSTOM_EVENTS, CUSTOM_EVENTS, url)

    def _custom_events_of(self, tenant: str) -> Destination:
        """Each tenant has its own slots and backlog, because the control plane limits tenants separately."""
        if not tenant:
            return self.custom_events
        return self._service_destination(CUSTOM_EVENTS, f"{CUSTOM_EVENTS}/{tenant}", self.custom_events.url)

    def function_destination(self, function: FunctionId) -> Destination:
        """Return a function as a receiver, under its default name."""
        return _build_cached(self, function.third_party_id, function.parser_id)

    def durable_destination(self, function: Destination) -> Destination:
        """Return the control plane's endpoint that starts a function's durable runs."""
        url = urljoin(self.custom_events.url, START_EVENTS_PATH)
        destination = self._service_destination(FUNCTION, function.subscriber, url)
        return destination._replace(settings_url=function.settings_url)

    def _service_destination(self, route: str, subscriber: str, url: str) -> Destination:
        return Destination(route, subscriber, SERVICE, url, self.service_timeout_seconds)


def _read_owner(attributes: Mapping[str, str]) -> str:
    """Return an event's tenant without its stage, or "" unless it can be part of a queue's name."""
    tenant = stages.owner_of(tenant_of(attributes))
    return tenant if _TENANT.fullmatch(tenant) else ""


def _function_destination(routes: Routes, source: str, subject: str) -> Destination | None:
    tenant = source.removeprefix(_TENANT_SOURCE_PREFIX)
    if not (routes.function_url and subject and tenant) or tenant == source:
        return None
    # Senders choose these strings, so long ones must not fill the cache.
    build = _build_cached if len(tenant) + len(subject) <= _MAX_CACHED_CHARACTERS else _build_destination
    return build(routes, tenant, subject)


def _build_destination(routes: Routes, tenant: str, function: str) -> Destination:
    return _destination_of(routes, FunctionId(tenant, function))


def _destination_of(routes: Routes, function: FunctionId) -> Destination:
    name = function.name
    path = FUNCTION_DELIVERY_PATH.format(
        third_party_id=quote(function.third_party_id[:_MAX_CACHED_CHARACTERS], safe=""),
        parser_id=quote(function.parser_id[:_MAX_CACHED_CHARACTERS], safe=""),
    )
    return Destination(
        route=FUNCTION,
        subscriber=name,
        receiver=FUNCTION,
        url=routes.function_url.format(name=name, namespace=routes.namespace),
        timeout_seconds=routes.function_timeout_seconds,
        # The path is appended, because urljoin would resolve a name such as `..`.
        settings_url=urljoin(routes.custom_events.url, "/").removesuffix("/") + path,
        function=function,
        fallback=_destination_of(routes, function.renamed()) if function.may_be_renamed else None,
    )


_build_cached: Final = functools.lru_cache(maxsize=16_384)(_build_destination)
