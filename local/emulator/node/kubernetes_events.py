"""Writes core/v1 Events about objects, as every controller of a cluster does."""

import contextlib
import uuid

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import EVENT
from local.emulator.apiserver.store import Store
from local.emulator.objects import Json, key, timestamp

MAX_EVENTS = 500
"""The maximum number of events per recorder, about 10 KB each.

A cluster deletes events after an hour instead.
"""


class Recorder:
    """Writes events for one component. Identical events increment the count of one object."""

    def __init__(self, store: Store, component: str) -> None:
        self._store = store
        self._component = component
        self._written: dict[tuple[str, str, str], Json] = {}
        """Ordered from oldest to newest."""

    def record(self, obj: Json, reason: str, message: str, *, warning: bool = False) -> None:
        """Record an event. Failures are ignored, because the namespace may be terminating."""
        subject = (obj["metadata"]["uid"], reason, message)
        with contextlib.suppress(ApiError):
            if event := self._written.pop(subject, None):
                patch = {"count": event["count"] + 1, "lastTimestamp": timestamp()}
                self._written[subject] = self._store.patch(EVENT, *key(event), patch)
                return
            event = self._event(obj) | {"type": "Warning" if warning else "Normal", "reason": reason}
            self._written[subject] = self._store.create(EVENT, event | {"message": message})
            if len(self._written) > MAX_EVENTS:
                self._store.delete(EVENT, *key(self._written.pop(next(iter(self._written)))))

    def _event(self, obj: Json) -> Json:
        (namespace, name), now = key(obj), timestamp()
        involved = {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "uid": obj["metadata"]["uid"]}
        return {
            "metadata": {"name": f"{name[:230]}.{uuid.uuid4().hex[:16]}", "namespace": namespace},
            "involvedObject": involved | {"namespace": namespace, "name": name},
            "count": 1,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "source": {"component": self._component},
        }
