"""The controllers of Brokers, Triggers and PingSources: they configure queues and write statuses."""

from collections.abc import Callable
from functools import partial

from emulator.apiserver.etcd import Event
from emulator.apiserver.kinds import BROKER, KSERVICE, PINGSOURCE, SERVICE, TRIGGER, Kind
from emulator.apiserver.store import Store
from emulator.eventing.broker import BrokerQueues
from emulator.eventing.ping_sources import Ping
from emulator.eventing.statuses import Lookup, view_broker, view_source, view_trigger
from emulator.objects import Json, Key, at, is_going, key
from emulator.tasks import Tasks

Place = tuple[Kind, str, str]
"""Kind, namespace and name."""


class EventingController:
    """Watches Brokers, Triggers, PingSources and the objects that they refer to.

    `url_of` returns the ingress URL of a Broker, `open_queues` creates its data plane, `schedule` sets the
    events of a PingSource. `brokers` are those that accept events now.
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
        self._used: dict[Place, set[Place]] = {}
        """What each object's status was made from, be it there or not."""
        self.brokers: dict[Key, BrokerQueues] = {}

    def start(self) -> None:
        """Handle all existing objects, then follow changes."""
        for kind in (BROKER, TRIGGER, PINGSOURCE, KSERVICE, SERVICE):
            self._tasks.follow(self._store.watch(kind), partial(self._handle, kind))
        # At once: an event that came between a Broker and its Triggers would be for nobody.
        for kind in (BROKER, TRIGGER):
            for obj in self._store.list(kind):
                self._reconcile((kind, *key(obj)))

    async def stop(self) -> None:
        """Stop following changes."""
        await self._tasks.stop()

    def _handle(self, kind: Kind, event: Event) -> None:
        place = (kind, *key(event.object))
        if event.type == "DELETED" or is_going(event.object):
            self._forget(place, event.object)
        elif kind in (BROKER, TRIGGER, PINGSOURCE):
            self._reconcile(place)
        for user in [user for user, used in self._used.items() if place in used]:
            self._reconcile(user)

    def _forget(self, place: Place, obj: Json) -> None:
        kind, namespace, name = place
        self._used.pop(place, None)
        if kind is BROKER and (queues := self.brokers.pop((namespace, name), None)):
            queues.remove()
        elif kind is TRIGGER and (queues := self.brokers.get((namespace, at(obj, "spec.broker")))):
            queues.remove_trigger(name)
        elif kind is PINGSOURCE:
            self._schedule((namespace, name), None)

    def _reconcile(self, place: Place) -> None:
        kind, namespace, name = place
        if (obj := self._store.find(*place)) is None or is_going(obj):
            return  # that change has an event of its own
        find = self._lookup(place)
        if kind is BROKER:
            if (namespace, name) not in self.brokers:
                self.brokers[namespace, name] = self._open_queues((namespace, name))
            status = view_broker(find, obj, self._url_of((namespace, name)))
        elif kind is TRIGGER:
            status, wanted, route, parallelism = view_trigger(find, obj)
            if queues := self.brokers.get((namespace, at(obj, "spec.broker"))):
                queues.set_trigger(name, wanted, route, parallelism)
        else:
            status, ping = view_source(find, obj)
            self._schedule((namespace, name), ping)
        self._store.update_status(*place, status | {"observedGeneration": obj["metadata"].get("generation")})

    def _lookup(self, user: Place) -> Lookup:
        """Return what finds objects, and has the user reconciled again whenever one of them changes."""
        used = self._used[user] = set()

        def find(kind: Kind, namespace: str, name: str) -> Json | None:
            used.add((kind, namespace, name))
            return self._store.find(kind, namespace, name)

        return find
