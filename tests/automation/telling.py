"""A world that emits events: an automation with an outbox, and sinks that can fail."""

import json
import random
import threading

import jsonschema

from automation import schemas
from automation.errors import DependencyUnavailable
from automation.events.model import Kind
from automation.events.types import TYPES
from automation.outbox.outbox import BreakerPolicy, CircuitBreaker, EventRejected, GuardedSink, Outbox, Sinks
from automation.outbox.sent_events import OutboxConfig
from tests.automation.conftest import World
from tests.automation.fakes import Fake

EVERYTHING = frozenset(Kind)
NEVER_OPEN = BreakerPolicy(failures=1_000_000, open_seconds=0)


class Listener(Fake):
    """A sink that keeps what it takes; `failing` is the share of calls that it fails."""

    def __init__(self, seed=1):
        self.got = []
        self.failing = 0.0
        self.refused = set()
        self._random = random.Random(seed)
        self._arrived = threading.Condition()

    def send(self, message):
        event = json.loads(message.body)
        if event.get("type") in self.refused:
            raise EventRejected("400 no such type")
        fails, after = self._random.random() < self.failing, self._random.random() < 0.5
        if fails and not after:
            raise DependencyUnavailable("the listener fails")
        with self._arrived:
            self.got.append(event)
            self._arrived.notify_all()
        if fails:
            raise DependencyUnavailable("the listener took it, and nobody will know")

    def wait_for(self, enough, seconds=30):
        """Wait until `enough` says so of what came."""
        with self._arrived:
            assert self._arrived.wait_for(lambda: enough(self.got), seconds), self.types

    @property
    def types(self):
        """Return the types in order, each event once however often it came."""
        return [event["type"].removeprefix("io.knative.lambda.") for event in self.events]

    @property
    def events(self):
        once = {event["id"]: event for event in reversed(self.got)}
        return list(reversed(once.values()))


class TellingWorld(World):
    """See World. `broker` and `scheduler` outlive the processes."""

    def __init__(self, folder, kinds=EVERYTHING, **settings):
        self.kinds = kinds
        self.broker, self.scheduler = Listener(), Listener(2)
        super().__init__(folder, **settings)

    def restart(self):
        telling = OutboxConfig(kinds=self.kinds, environment="local", url_of=self.settings.url_of)
        sinks = [
            GuardedSink(listener, CircuitBreaker(NEVER_OPEN)) for listener in (self.broker, self.scheduler)
        ]
        self.outbox = Outbox(telling, Sinks(*sinks))
        super().restart()

    def told(self):
        """Send the events of the outbox, end the process, and return the types that the broker has."""
        self.outbox.close(30)
        self.restart()
        return self.broker.types


def valid(event):
    """Return the data of an event that the platform has sent, once it is known to fit its schema."""
    schema = schemas.document(event["type"], TYPES[event["type"]].latest)
    jsonschema.Draft202012Validator(schema).validate(event["data"])
    return event["data"]
