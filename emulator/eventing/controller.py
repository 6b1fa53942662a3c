"""The controllers of Brokers, Triggers and PingSources: they configure queues and write statuses."""

import asyncio
import logging
from collections.abc import Callable, Iterable

from emulator.apiserver.errors import ApiError
from emulator.apiserver.kinds import BROKER, KSERVICE, PINGSOURCE, SERVICE, TRIGGER, Kind
from emulator.apiserver.store import Store
from emulator.apiserver.watch import Event, Watch
from emulator.eventing.broker import BrokerQueues
from emulator.eventing.ping_sources import Ping
from emulator.eventing.statuses import Place, place_of, view_broker, view_source, view_trigger
from emulator.node.objects import Json, key, now, timestamp

_log = logging.getLogger(__name__)
Key = tuple[str, str]
"""Namespace and name."""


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
        self._watches: list[Watch] = []
        self._tasks: list[asyncio.Task[None]] = []
        self._broker_of: dict[Key, Key] = {}
        self._users = Users()
        self.brokers: dict[Key, BrokerQueues] = {}

    def start(self) -> None:
        """Handle all existing objects, then follow changes."""
        for kind in (BROKER, TRIGGER, PINGSOURCE, KSERVICE, SERVICE):
            watch = self._store.watch(kind)
            self._watches.append(watch)
            while (event := watch.poll()) is not None:
                self._handle(kind, event)
            self._tasks.append(asyncio.create_task(self._follow(kind, watch)))

    async def stop(self) -> None:
        """Stop following changes."""
        for watch in self._watches:
            watch.close()
        await asyncio.gather(*self._tasks)

    async def _follow(self, kind: Kind, watch: Watch) -> None:
        async for event in watch:
            try:
                self._handle(kind, event)
            except Exception:
                # An error with one object must not stop the others.
                _log.exception("eventing: an event of %s was not handled", key(event.object))

    def _handle(self, kind: Kind, event: Event) -> None:
        namespace, name = key(event.object)
        gone = event.type == "DELETED" or "deletionTimestamp" in event.object["metadata"]
        if kind is BROKER:
            self._on_broker((namespace, name), gone=gone)
        elif kind is TRIGGER:
            self._on_trigger((namespace, name), gone=gone)
        elif kind is PINGSOURCE:
            self._on_source((namespace, name), gone=gone)
        for user_kind, *user in self._users.of((kind, namespace, name)):
            self._reconcile(user_kind, (user[0], user[1]))

    def _on_broker(self, at: Key, *, gone: bool) -> None:
        if not gone:
            if at not in self.brokers:
                self.brokers[at] = self._open_queues(at)
            self._reconcile(BROKER, at)
        elif (queues := self.brokers.pop(at, None)) is not None:
            self._users.set((BROKER, *at), ())
            queues.remove()

    def _on_trigger(self, at: Key, *, gone: bool) -> None:
        if not gone:
            self._reconcile(TRIGGER, at)
            return
        self._users.set((TRIGGER, *at), ())
        broker = self.brokers.get(self._broker_of.pop(at, at))
        if broker is not None:
            broker.remove_trigger(at[1])

    def _on_source(self, at: Key, *, gone: bool) -> None:
        if not gone:
            self._reconcile(PINGSOURCE, at)
            return
        self._users.set((PINGSOURCE, *at), ())
        self._schedule(at, None)

    def _reconcile(self, kind: Kind, at: Key) -> None:
        try:
            found = self._store.get(kind, *at)
            if kind is BROKER:
                self._reconcile_broker(at, found)
            elif kind is PINGSOURCE:
                self._reconcile_source(at, found)
            else:
                self._reconcile_trigger(at, found)
        except ApiError as error:
            # The object was deleted or changed meanwhile. That change has an event of its own, which comes
            # later.
            _log.info("eventing reconcile overtaken: %s", error)

    def _reconcile_broker(self, at: Key, broker: Json) -> None:
        self._users.set((BROKER, *at), _places(broker.get("spec", {}), at[0]))
        view = view_broker(self._store, broker, self._url_of(at), timestamp(now()))
        self._store.update_status(BROKER, *at, view)

    def _reconcile_trigger(self, at: Key, trigger: Json) -> None:
        spec = trigger.get("spec", {})
        broker = (at[0], spec.get("broker", ""))
        self._users.set((TRIGGER, *at), [(BROKER, *broker), *_places(spec, at[0]), *self._inherited(broker)])
        view = view_trigger(self._store, trigger, timestamp(now()))
        if (queues := self.brokers.get(broker)) is not None:
            self._broker_of[at] = broker
            queues.set_trigger(at[1], view.wanted, view.route, view.parallelism)
        self._store.update_status(TRIGGER, *at, view.status)

    def _reconcile_source(self, at: Key, source: Json) -> None:
        sink = {"subscriber": source.get("spec", {}).get("sink")}
        self._users.set((PINGSOURCE, *at), _places(sink, at[0]))
        status, ping = view_source(self._store, source, timestamp(now()))
        self._schedule(at, ping)
        self._store.update_status(PINGSOURCE, *at, status)

    def _inherited(self, broker: Key) -> Iterable[Place]:
        try:
            return _places(self._store.get(BROKER, *broker).get("spec", {}), broker[0])
        except ApiError:
            return ()


class Users:
    """An index of references between objects, in both directions."""

    def __init__(self) -> None:
        self._users: dict[Place, dict[Place, None]] = {}
        self._used: dict[Place, tuple[Place, ...]] = {}

    def set(self, user: Place, places: Iterable[Place]) -> None:
        """Replace the references of a user."""
        for place in self._used.pop(user, ()):
            self._users[place].pop(user, None)
            if not self._users[place]:
                del self._users[place]
        if used := tuple(dict.fromkeys(places)):
            self._used[user] = used
        for place in used:
            self._users.setdefault(place, {})[user] = None

    def of(self, place: Place) -> list[Place]:
        """Return the users that refer to the place."""
        return list(self._users.get(place, ()))


def _places(spec: Json, namespace: str) -> list[Place]:
    """Return the objects that a Broker's or Trigger's destinations refer to."""
    destinations = (spec.get("subscriber"), (spec.get("delivery") or {}).get("deadLetterSink"))
    places = [place for found in destinations if (place := place_of(found, namespace)) is not None]
    # A core Service may belong to a Knative Service.
    return places + [(KSERVICE, namespace, name) for kind, namespace, name in places if kind is SERVICE]
