"""A test harness with an outbox and event sinks that can fail."""

import json
import random

import jsonschema

from automation import schemas
from automation.errors import DependencyUnavailable
from automation.events.outbox_events import Kind
from automation.events.types import TYPES
from automation.outbox.derived_events import OutboxConfig
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import BreakerPolicy, CircuitBreaker, EventRejected, GuardedSink, Sinks
from tests.automation.conftest import World
from tests.automation.fakes import Fake

EVERYTHING = frozenset(Kind)
NEVER_OPEN = BreakerPolicy(failures=1_000_000, open_seconds=0)


class RecordingSink(Fake):
    """A sink that records events. `failing` is the fraction of calls that fail."""

    def __init__(self, seed=1):
        self.got = []
        self.failing = 0.0
        self.refused = set()
        self._random = random.Random(seed)

    def send(self, message):
        event = json.loads(message.body)
        if event.get("type") in self.refused:
            raise EventRejected("400 no such type")
        fails, after = self._random.random() < self.failing, self._random.random() < 0.5
        if fails and not after:
            raise DependencyUnavailable("the listener fails")
        self.got.append(event)
        if fails:
            raise DependencyUnavailable("the listener took it, and nobody will know")

    @property
    def types(self):
        """Return the event types in order, without duplicate deliveries."""
        return [event["type"].removeprefix("io.knative.lambda.") for event in self.events]

    @property
    def events(self):
        once = {event["id"]: event for event in reversed(self.got)}
        return list(reversed(once.values()))


class EmittingWorld(World):
    """A World that emits events. `broker` and `scheduler` persist across restarts."""

    def __init__(self, folder, kinds=EVERYTHING, **settings):
        self.kinds = kinds
        self.broker, self.scheduler = RecordingSink(), RecordingSink(2)
        super().__init__(folder, **settings)

    def restart(self):
        config = OutboxConfig(
            kinds=self.kinds,
            environment="local",
            url_of=self.settings.url_of,
        )
        sinks = [
            GuardedSink(listener, CircuitBreaker(NEVER_OPEN)) for listener in (self.broker, self.scheduler)
        ]
        self.outbox = Outbox(config, Sinks(*sinks))
        super().restart()

    def flush_events(self):
        """Flush the outbox, restart, and return the event types that the broker received."""
        self.outbox.close(30)
        self.restart()
        return self.broker.types


def validated_data(event):
    """Validate an emitted event against its schema and return its data."""
    schema = schemas.document(event["type"], TYPES[event["type"]].latest)
    jsonschema.Draft202012Validator(schema).validate(event["data"])
    return event["data"]
