"""Statuses of Brokers, Triggers and PingSources, with Knative's conditions and their destinations' URLs."""

import base64
import contextlib
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple
from urllib.parse import urljoin, urlsplit

from automation.events.cron import parse
from automation.events.filters import Filter, InvalidFilter, all_of, parse_filter
from automation.events.model import FunctionId
from components.manifests.function import ORDERED, PAUSED
from local.emulator.apiserver.errors import not_found
from local.emulator.apiserver.kinds import BROKER, KSERVICE, SERVICE, Kind, kind_of
from local.emulator.eventing.broker import DEFAULT_PARALLELISM, parallelism_of
from local.emulator.eventing.delivery import Route
from local.emulator.eventing.ping_sources import Ping
from local.emulator.eventing.retries import PolicyError, compile_policy
from local.emulator.objects import Json, at, is_true
from local.emulator.serving.statuses import Condition, conditions

Lookup = Callable[[Kind, str, str], Json | None]
"""Returns an object by kind, namespace and name, or None if it does not exist."""


class TriggerView(NamedTuple):
    """A Trigger's status, and the settings of its queue."""

    status: Json
    wanted: Filter | None
    route: Route | None
    parallelism: int


def view_broker(find: Lookup, broker: Json, url: str) -> Json:
    """Return a Broker's status. `url` is the URL of its ingress."""
    namespace = broker["metadata"]["namespace"]
    delivery = broker.get("spec", {}).get("delivery") or {}
    sink, resolved = _dead_letter_sink(find, delivery, namespace)
    entries = [Condition(name, "True") for name in ("Addressable", "FilterReady", "IngressReady")]
    entries += [Condition("TriggerChannelReady", "True"), resolved]
    address = {"name": "http", "url": url}
    return {"address": address, "conditions": conditions(broker, *entries), "deadLetterSinkUri": sink}


def view_trigger(find: Lookup, trigger: Json) -> TriggerView:
    """Return a Trigger's status and queue settings, from the Trigger and the objects that it refers to."""
    spec, namespace = trigger.get("spec", {}), trigger["metadata"]["namespace"]
    broker, broker_ready = _broker(find, namespace, spec.get("broker", ""))
    subscriber, subscriber_resolved = _subscriber(find, spec.get("subscriber") or {}, namespace)
    inherited = (broker or {}).get("spec", {}).get("delivery") or {}
    trigger_delivery = spec.get("delivery") or {}
    # As in eventing-rabbitmq, a Trigger with a delivery spec inherits no sink.
    sink, sink_resolved = _dead_letter_sink(find, trigger_delivery or inherited, namespace)
    event_filter, route, subscribed = None, None, Condition("SubscriptionReady", "True")
    parallelism = DEFAULT_PARALLELISM
    try:
        event_filter = compile_filter(spec)
        policy = compile_policy(trigger_delivery, inherited)
        parallelism = parallelism_of(trigger)
        order = (trigger["metadata"].get("annotations") or {}).get(ORDERED)
        if subscriber and order != PAUSED:
            route = Route(
                subscriber, sink, policy, function := _find_function(trigger), bool(function and order)
            )
    except InvalidFilter as error:
        subscribed = Condition("SubscriptionReady", "False", "FilterNotSupported", str(error))
    except PolicyError as error:
        subscribed = Condition("SubscriptionReady", "False", "InvalidDelivery", str(error))
    dependency = Condition("DependencyReady", "True")
    entries = (broker_ready, dependency, subscribed, subscriber_resolved, sink_resolved)
    status = {
        "conditions": conditions(trigger, *entries),
        "subscriberUri": subscriber,
        "deadLetterSinkUri": sink,
    }
    return TriggerView(
        status, event_filter if broker and subscribed.status == "True" else None, route, parallelism
    )


def _find_function(trigger: Json) -> FunctionId | None:
    with contextlib.suppress(KeyError):
        function = FunctionId.from_labels(trigger)
        return function if function.name == trigger["metadata"]["name"] else None
    return None


def compile_filter(spec: Json) -> Filter:
    """Return the filter of a Trigger's spec. Raises InvalidFilter.

    A Trigger without a filter matches everything. As in Knative, `spec.filters` overrides `spec.filter`. An
    empty attribute value in `spec.filter` matches any value.
    """
    if spec.get("filters"):
        return all_of([parse_filter(entry) for entry in spec["filters"]])
    attributes = ((spec.get("filter") or {}).get("attributes") or {}).items()
    return lambda event: all(event.get(name) and value in ("", event[name]) for name, value in attributes)


def view_source(find: Lookup, source: Json) -> tuple[Json, Ping | None]:
    """Return a PingSource's status and its event, or None if the source is invalid."""
    spec, namespace = source.get("spec", {}), source["metadata"]["namespace"]
    sink, ping = None, None
    provided, deployed = Condition("SinkProvided", "True"), Condition("Deployed", "True")
    try:
        cron = parse(spec.get("schedule") or "* * * * *", spec.get("timezone") or "")
        sink = resolve(find, spec.get("sink") or {}, namespace)
        extensions = at(spec, "ceOverrides.extensions", {})
        ping = Ping(cron, sink, _data(spec), spec.get("contentType") or "", extensions)
    except ValueError as error:
        deployed = Condition("Deployed", "False", "InvalidSpec", str(error))
    except UnresolvedError as error:
        provided = Condition("SinkProvided", "False", "NotFound", str(error))
    return {"conditions": conditions(source, provided, deployed), "sinkUri": sink}, ping


def _data(spec: Json) -> bytes | None:
    if encoded := spec.get("dataBase64"):
        return base64.b64decode(encoded, validate=True)
    return str(spec["data"]).encode() if spec.get("data") else None


def _broker(find: Lookup, namespace: str, name: str) -> tuple[Json | None, Condition]:
    if (broker := find(BROKER, namespace, name)) is None:
        return None, Condition(
            "BrokerReady", "False", "BrokerDoesNotExist", f'Broker "{name}" does not exist'
        )
    if is_true(broker, "Ready"):
        return broker, Condition("BrokerReady", "True")
    return broker, Condition(
        "BrokerReady", "Unknown", "BrokerNotConfigured", "Broker has not yet been reconciled."
    )


def _subscriber(find: Lookup, destination: Json, namespace: str) -> tuple[str | None, Condition]:
    try:
        return resolve(find, destination, namespace), Condition("SubscriberResolved", "True")
    except UnresolvedError as error:
        reason = "Unable to get the Subscriber's URI"
        return None, Condition("SubscriberResolved", "False", reason, str(error))


def _dead_letter_sink(find: Lookup, delivery: Json, namespace: str) -> tuple[str | None, Condition]:
    destination: Any = delivery.get("deadLetterSink")
    name = "DeadLetterSinkResolved"
    if not destination:
        text = "No dead letter sink is configured."
        return None, Condition(name, "True", "DeadLetterSinkNotConfigured", text)
    try:
        return resolve(find, destination, namespace), Condition(name, "True")
    except UnresolvedError as error:
        return None, Condition(name, "False", "Unable to get the dead letter sink's URI", str(error))


class UnresolvedError(Exception):
    """The destination cannot be resolved to a URL. The message is for the object's status."""


def resolve(find: Lookup, destination: Mapping[str, Any], namespace: str) -> str:
    """Return a destination's URL: its `uri`, the address of its `ref`, or `uri` relative to that address.

    Raises UnresolvedError.
    """
    uri, reference = destination.get("uri"), destination.get("ref")
    if not reference:
        return _absolute(uri)
    if (kind := kind_of(reference)) is None or kind not in (KSERVICE, SERVICE, BROKER):
        raise UnresolvedError(
            f"{reference.get('apiVersion')} {reference.get('kind')} is not addressable on the local "
            "platform; use a Knative Service, a core Service or a Broker"
        )
    address = _address(find, kind, reference.get("namespace") or namespace, reference.get("name", ""))
    return urljoin(address, uri) if uri else address


def _address(find: Lookup, kind: Kind, namespace: str, name: str) -> str:
    if kind is SERVICE and find(KSERVICE, namespace, name):
        # Knative creates a core Service of the same name for each of its Services.
        kind = KSERVICE
    if (target := find(kind, namespace, name)) is None:
        raise UnresolvedError(f"failed to get object {namespace}/{name}: {not_found(kind, name)}")
    if kind is SERVICE:
        return _service_address(target, namespace, name)
    if not (url := at(target, "status.address.url")):
        raise UnresolvedError(f"address not set for {kind.kind} {namespace}/{name}")
    return str(url)


def _service_address(service: Mapping[str, Any], namespace: str, name: str) -> str:
    spec = service.get("spec", {})
    host = spec.get("externalName") if spec.get("type") == "ExternalName" else None
    ports = spec.get("ports") or []
    port = ports[0].get("port", 80) if ports else 80
    suffix = "" if port == 80 else f":{port}"
    return f"http://{host or f'{name}.{namespace}.svc.cluster.local'}{suffix}"


def _absolute(uri: Any) -> str:
    parts = urlsplit(uri) if isinstance(uri, str) else None
    if parts is None or parts.scheme not in ("http", "https") or not parts.hostname:
        raise UnresolvedError(f"destination missing Ref and URI, expected at least one: uri is {uri!r}")
    return str(uri)
