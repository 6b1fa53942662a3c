"""Tells whether a start event can have missed its function's queue, because the Trigger was new or ending.

The control plane gets a copy of each event through a queue of its own, after an unknown delay. A ready
Trigger therefore does not show that the event has found it, and eventing-rabbitmq records no arrival time.
Once a Trigger is bound, a probe is sent through that queue: what arrives behind it was published later.
Before a Trigger is deleted, it is marked as closed. Both are annotations, which every replica reads.
"""

import contextlib
import datetime
import math
import re
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple, Protocol

from automation.errors import PlatformError
from automation.events.event_content import JSON, Content
from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX
from automation.functions.pod_status import Json, condition
from automation.functions.state import FunctionState
from automation.outbox.cloudevents import encode_event
from automation.outbox.sinks import EventRejected, EventSink
from kn_common.system import System

PROBE_TYPE: Final = f"{TYPE_PREFIX}trigger.probe"
PROBED_AT: Final = "build.notifi.network/probed-at"
CLOSED_AT: Final = "build.notifi.network/closed-at"
MAX_PROBE_SECONDS: Final = 10.0
"""How long a function's readiness waits for its probe. Afterwards, doubts only cause duplicates."""
_MAX_DELAY_SECONDS: Final = 3600.0
"""An older Trigger needs no probe, such as one from an earlier release."""
OVERTAKING_SECONDS: Final = 0.1
"""Copies are delivered concurrently, so a probe can arrive before those just ahead of it."""
RETRY_SECONDS: Final = 60.0
"""The Trigger for custom events retries a copy within this time."""
_CLOSED_SECONDS: Final = 60.0
"""A Trigger that still exists after this time has outlived a failed deletion."""
_PROBE_INTERVAL_SECONDS: Final = 2.0
_NAME: Final = re.compile("[a-z0-9-]{1,63}")
_SOURCE: Final = "io.knative.lambda/triggers"


class TriggerStore(Protocol):
    """The Triggers in the cluster. Its methods raise DependencyUnavailable."""

    def trigger(self, name: str) -> Json | None:
        """Return a Trigger, or None if it does not exist."""

    def annotate_trigger(self, name: str, annotations: Mapping[str, str]) -> bool:
        """Add annotations to a Trigger. Return False if it does not exist."""


class _Times(NamedTuple):
    """Unix times of one Trigger."""

    bound_at: float = -math.inf
    certain_from: float = -math.inf
    closed_at: float = -math.inf


class TriggerChanges:
    """Thread-safe. Times are Unix times."""

    def __init__(
        self,
        services: TriggerStore,
        broker: EventSink,
        read_state: Callable[[FunctionId], FunctionState],
        system: System,
    ) -> None:
        self._read_state = read_state
        self._started_at = system.time()
        self._services = services
        self._broker = broker
        self._system = system
        self._times: dict[str, _Times] = {}
        self._probe_sent_at: dict[str, float] = {}

    def observe(self, name: str, trigger: Json | None) -> None:
        """Note a Trigger, or None if it has no queue. Send a probe if it is a function's, and needs one."""
        if trigger is None or "parser-id" not in trigger.get("metadata", {}).get("labels", {}):
            self._times.pop(name, None)
            self._probe_sent_at.pop(name, None)
            return
        self._times[name] = times = _read_times(trigger)
        now = self._system.time()
        is_due = now - self._probe_sent_at.get(name, -math.inf) >= _PROBE_INTERVAL_SECONDS
        if is_due and now + OVERTAKING_SECONDS < times.certain_from:
            self._probe_sent_at[name] = now
            with contextlib.suppress(PlatformError, EventRejected):  # The next read sends another one.
                self._send_probe(name, trigger["metadata"]["uid"])

    def awaits_probe(self, name: str) -> bool:
        """Return whether an event that is sent now could still become a needless dead letter."""
        times = self._times.get(name, _Times())
        return self._system.time() < min(times.certain_from, times.bound_at + MAX_PROBE_SECONDS)

    def find_doubt(self, name: str, arrived_at: float, *, was_checked: bool) -> str:
        """Return why an event may be lost, given the arrival of its copy, or an empty string.

        `was_checked` says that its sender has seen the Trigger ready.
        """
        times = self._times.get(name, _Times())
        if self._system.time() < times.closed_at + _CLOSED_SECONDS:
            return f"the Trigger {name} was being deleted"
        if arrived_at < times.certain_from and not was_checked:
            return f"the Trigger {name} was being created"
        return ""

    def receive_probe(self, attributes: Mapping[str, str], arrived_at: float) -> None:
        """Record a probe, unless its Trigger has been replaced or has had one. Raises PlatformError."""
        name = attributes.get("subject", "")
        trigger = self._services.trigger(name) if _NAME.fullmatch(name) else None
        is_current = trigger and trigger["metadata"]["uid"] == attributes.get("triggeruid")
        if trigger and is_current and PROBED_AT not in _annotations(trigger):
            retries_end_at = self._started_at + RETRY_SECONDS
            if arrived_at < retries_end_at and self._was_requested_before_start(trigger):
                arrived_at = retries_end_at  # Copies from a crash or an outage may still be on their way.
            self._services.annotate_trigger(name, {PROBED_AT: f"{arrived_at:.3f}"})

    def close(self, name: str) -> bool:
        """Announce the deletion of a Trigger. Return whether it exists. Raises PlatformError."""
        return self._services.annotate_trigger(name, {CLOSED_AT: f"{self._system.time():.3f}"})

    def _was_requested_before_start(self, trigger: Json) -> bool:
        state = self._read_state(FunctionId.from_labels(trigger))
        times = state.build and state.build.requested_at, state.deployment and state.deployment.deployed_at
        return any(time and time.timestamp() < self._started_at for time in times)

    def _send_probe(self, name: str, uid: str) -> None:
        attributes = {"specversion": "1.0", "id": str(self._system.uuid()), "type": PROBE_TYPE}
        attributes |= {"source": _SOURCE, "subject": name, "triggeruid": uid}
        self._broker.send(encode_event(attributes, Content(JSON, b"{}")))


def _annotations(trigger: Json) -> Mapping[str, str]:
    return trigger["metadata"].get("annotations") or {}


def _read_times(trigger: Json) -> _Times:
    since = condition(trigger, "SubscriptionReady").get("lastTransitionTime")
    bound_at = datetime.datetime.fromisoformat(since).timestamp() if since else -math.inf
    annotations = _annotations(trigger)
    probed_at = float(annotations.get(PROBED_AT, bound_at + _MAX_DELAY_SECONDS))
    return _Times(bound_at, probed_at + OVERTAKING_SECONDS, float(annotations.get(CLOSED_AT, -math.inf)))
