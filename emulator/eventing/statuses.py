"""Computes statuses of Brokers, Triggers and PingSources, with Knative's conditions, reasons and messages."""

import base64
from dataclasses import dataclass
from typing import Any

from automation.events.cron import parse
from automation.events.filters import Filter, InvalidFilter, all_of, dialect
from emulator.apiserver.errors import ApiError
from emulator.apiserver.kinds import BROKER
from emulator.apiserver.store import Store
from emulator.eventing.delivery import Route
from emulator.eventing.destinations import UnresolvedError, resolve
from emulator.eventing.ping_sources import Ping
from emulator.eventing.retries import PolicyError, compile_policy
from emulator.eventing.trigger_queue import DEFAULT_PARALLELISM, parallelism_of
from emulator.node.objects import Json, is_true
from emulator.serving.statuses import Condition, conditions


@dataclass(frozen=True)
class TriggerView:
    """A Trigger's status, and the settings of its queue."""

    status: Json
    wanted: Filter | None
    route: Route | None
    parallelism: int


def view_broker(store: Store, broker: Json, url: str, moment: str) -> Json:
    """Return a Broker's status. `url` is that of its ingress, `moment` a Kubernetes timestamp."""
    namespace = broker["metadata"]["namespace"]
    delivery = broker.get("spec", {}).get("delivery") or {}
    sink, resolved = _dead_letter_sink(store, delivery, namespace)
    entries = [Condition(name, "True") for name in ("Addressable", "FilterReady", "IngressReady")]
    entries += [Condition("TriggerChannelReady", "True"), resolved]
    status: Json = {
        "observedGeneration": broker["metadata"]["generation"],
        "address": {"name": "http", "url": url},
        "conditions": conditions(broker, moment, *entries),
    }
    if sink is not None:
        status["deadLetterSinkUri"] = sink
    return status


def view_trigger(store: Store, trigger: Json, moment: str) -> TriggerView:
    """Return a Trigger's status and queue settings, from the Trigger and the objects that it refers to."""
    spec, namespace = trigger.get("spec", {}), trigger["metadata"]["namespace"]
    broker, broker_ready = _broker(store, namespace, spec.get("broker", ""))
    subscriber, subscriber_resolved = _subscriber(store, spec.get("subscriber") or {}, namespace)
    inherited = (broker or {}).get("spec", {}).get("delivery") or {}
    own = spec.get("delivery") or {}
    chosen = own if own.get("deadLetterSink") else inherited
    sink, sink_resolved = _dead_letter_sink(store, chosen, namespace)
    wanted, route, subscribed = None, None, Condition("SubscriptionReady", "True")
    parallelism = DEFAULT_PARALLELISM
    try:
        wanted = compile_filter(spec)
        policy = compile_policy(own, inherited)
        parallelism = parallelism_of(trigger)
        route = Route(subscriber, sink, policy) if subscriber else None
    except InvalidFilter as error:
        subscribed = Condition("SubscriptionReady", "False", "FilterNotSupported", str(error))
    except PolicyError as error:
        subscribed = Condition("SubscriptionReady", "False", "InvalidDelivery", str(error))
    dependency = Condition("DependencyReady", "True")
    entries = (broker_ready, dependency, subscribed, subscriber_resolved, sink_resolved)
    status: Json = {
        "observedGeneration": trigger["metadata"]["generation"],
        "conditions": conditions(trigger, moment, *entries),
    }
    if subscriber is not None:
        status["subscriberUri"] = subscriber
    if sink is not None:
        status["deadLetterSinkUri"] = sink
    return TriggerView(status, wanted if broker and subscribed.status == "True" else None, route, parallelism)


def compile_filter(spec: Json) -> Filter:
    """Return the filter of a Trigger's spec; no filter matches everything. Raises InvalidFilter.

    As in Knative, `spec.filters` replaces `spec.filter`, in whose attributes an empty value means any value.
    """
    if spec.get("filters"):
        return all_of([dialect(each) for each in spec["filters"]])
    wanted = ((spec.get("filter") or {}).get("attributes") or {}).items()
    return lambda event: all(event.get(name) and value in ("", event[name]) for name, value in wanted)


def view_source(store: Store, source: Json, moment: str) -> tuple[Json, Ping | None]:
    """Return a PingSource's status and its event, or None if the source is invalid."""
    spec, namespace = source.get("spec", {}), source["metadata"]["namespace"]
    sink, provided, deployed, ping = (
        None,
        Condition("SinkProvided", "True"),
        Condition("Deployed", "True"),
        None,
    )
    try:
        cron = parse(spec.get("schedule") or "* * * * *", spec.get("timezone") or "")
        sink = resolve(store, spec.get("sink") or {}, namespace)
        ping = Ping(
            cron,
            sink,
            _data(spec),
            spec.get("contentType") or "",
            (spec.get("ceOverrides") or {}).get("extensions") or {},
        )
    except ValueError as error:
        deployed = Condition("Deployed", "False", "InvalidSpec", str(error))
    except UnresolvedError as error:
        provided = Condition("SinkProvided", "False", "NotFound", str(error))
    status: Json = {
        "observedGeneration": source["metadata"]["generation"],
        "conditions": conditions(source, moment, provided, deployed),
        **({"sinkUri": sink} if sink else {}),
    }
    return status, ping


def _data(spec: Json) -> bytes | None:
    if encoded := spec.get("dataBase64"):
        return base64.b64decode(encoded, validate=True)
    return str(spec["data"]).encode() if spec.get("data") else None


def _broker(store: Store, namespace: str, name: str) -> tuple[Json | None, Condition]:
    try:
        broker: Json = store.get(BROKER, namespace, name)
    except ApiError:
        return None, Condition(
            "BrokerReady", "False", "BrokerDoesNotExist", f'Broker "{name}" does not exist'
        )
    if is_true(broker, "Ready"):
        return broker, Condition("BrokerReady", "True")
    return broker, Condition(
        "BrokerReady", "Unknown", "BrokerNotConfigured", "Broker has not yet been reconciled."
    )


def _subscriber(store: Store, destination: Json, namespace: str) -> tuple[str | None, Condition]:
    try:
        return resolve(store, destination, namespace), Condition("SubscriberResolved", "True")
    except UnresolvedError as error:
        reason = "Unable to get the Subscriber's URI"
        return None, Condition("SubscriberResolved", "False", reason, str(error))


def _dead_letter_sink(store: Store, delivery: Json, namespace: str) -> tuple[str | None, Condition]:
    destination: Any = delivery.get("deadLetterSink")
    name = "DeadLetterSinkResolved"
    if not destination:
        text = "No dead letter sink is configured."
        return None, Condition(name, "True", "DeadLetterSinkNotConfigured", text)
    try:
        return resolve(store, destination, namespace), Condition(name, "True")
    except UnresolvedError as error:
        return None, Condition(name, "False", "Unable to get the dead letter sink's URI", str(error))
