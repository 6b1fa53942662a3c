"""The controllers of Brokers, Triggers and PingSources: they configure queues and write statuses."""

from collections.abc import Callable
from functools import partial

from local.emulator.apiserver.etcd import Event
from local.emulator.apiserver.kinds import BROKER, KSERVICE, PINGSOURCE, SERVICE, TRIGGER, Kind
from local.emulator.apiserver.store import Store
from local.emulator.eventing.broker import BrokerQueues
from local.emulator.eventing.ping_sources import Ping
from local.emulator.eventing.statuses import Lookup, view_broker, view_source, view_trigger
from local.emulator.objects import Json, Key, at, is_terminating, key
from local.emulator.tasks import Tasks

ObjectId = tuple[Kind, str, str]
"""Kind, namespace and name."""


class EventingController:
    """Watches Brokers, Triggers, PingSources and the objects that they refer to.

    `url_of` returns a Broker's ingress URL, and `open_queues` creates its data plane. `schedule` sets the
    events of a PingSource. `brokers` contains the Brokers that currently accept events.
    """

    def __init__(
        self,
        store: Store,
        *,
        url_of: Callable[[Key], str],
        open_queues: Callable[[Key], BrokerQueues],
        schedule: Callable[[Key, Ping | None], None],
    ) -> None:
        self._store = store
        self._url_of = url_of
        self._open_queues = open_queues
        self._schedule = schedule
        self._tasks = Tasks()
        self._dependencies: dict[ObjectId, set[ObjectId]] = {}
        """The objects that each status was derived from, including missing ones."""
        self.brokers: dict[Key, BrokerQueues] = {}

    def start(self) -> None:
        """Handle all existing objects, then follow changes."""
        for kind in (BROKER, TRIGGER, PINGSOURCE, KSERVICE, SERVICE):
            self._tasks.follow(self._store.watch(kind), partial(self._handle, kind))
        # Reconcile synchronously. An event that arrived between a Broker and its Triggers would be dropped.
        for kind in (BROKER, TRIGGER):
            for obj in self._store.list(kind):
                self._reconcile((kind, *key(obj)))

    async def stop(self) -> None:
        """Stop following changes."""
        await self._tasks.stop()

    def _handle(self, kind: Kind, event: Event) -> None:
        object_id = (kind, *key(event.object))
        if event.type == "DELETED" or is_terminating(event.object):
            self._forget(object_id, event.object)
        elif kind in (BROKER, TRIGGER, PINGSOURCE):
            self._reconcile(object_id)
        for dependent in [
            dependent for dependent, dependencies in self._dependencies.items() if object_id in dependencies
        ]:
            self._reconcile(dependent)

    def _forget(self, object_id: ObjectId, obj: Json) -> None:
        kind, namespace, name = object_id
        self._dependencies.pop(object_id, None)
        if kind is BROKER and (queues := self.brokers.pop((namespace, name), None)):
            queues.remove()
        elif kind is TRIGGER and (queues := self.brokers.get((namespace, at(obj, "spec.broker")))):
            queues.remove_trigger(name)
        elif kind is PINGSOURCE:
            self._schedule((namespace, name), None)

    def _reconcile(self, object_id: ObjectId) -> None:
        kind, namespace, name = object_id
        if (obj := self._store.find(*object_id)) is None or is_terminating(obj):
            return  # a separate watch event reports the deletion
        find = self._lookup(object_id)
        if kind is BROKER:
            if (namespace, name) not in self.brokers:
                self.brokers[namespace, name] = self._open_queues((namespace, name))
            status = view_broker(find, obj, self._url_of((namespace, name)))
        elif kind is TRIGGER:
            status, event_filter, route, parallelism = view_trigger(find, obj)
            if queues := self.brokers.get((namespace, at(obj, "spec.broker"))):
                queues.set_trigger(name, event_filter, route, parallelism)
        else:
            status, ping = view_source(find, obj)
            self._schedule((namespace, name), ping)
        self._store.update_status(
            *object_id, status | {"observedGeneration": obj["metadata"].get("generation")}
        )

    def _lookup(self, dependent: ObjectId) -> Lookup:
        """Return a lookup function that records each object as a dependency of `dependent`."""
        dependencies = self._dependencies[dependent] = set()

        def find(kind: Kind, namespace: str, name: str) -> Json | None:
            dependencies.add((kind, namespace, name))
            return self._store.find(kind, namespace, name)

        return find
