"""Keeps the accepted events of suspended functions, and publishes them again afterwards.

    runs/held/{tenant}/{function}/{time}_{unique ID}.env-{hash}    a JSON line with the headers, and the body

A Trigger cannot be paused, and loses its queue when it is deleted. In both delivery modes, the events of a
suspended function therefore go to the control plane, as those of a durable function do.
"""

import json
from collections.abc import Iterator, Mapping
from itertools import filterfalse, islice
from typing import Final

from automation.concurrency.listings import TenantKeys, first_keys_per_folder, tenant_prefixes
from automation.dead_letters.model import add_failure_attributes, failure_attributes
from automation.dependencies import Dependencies
from automation.events.http_binding import PREFIX, TRACE
from automation.events.model import FunctionId
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import EventRejected
from automation.quotas.storage_budget import StorageBudget, compute_cost, locate_budgets

FOLDER: Final = "runs/held/"
TENANT_KEYS: Final = (TenantKeys(FOLDER), locate_budgets(FOLDER))
DAILY_BYTES: Final = 2**30
"""How much one tenant can add in a day."""
_BATCH_EVENTS: Final = 100
_THREADS: Final = 8


class HeldEvents:
    """Thread-safe. Methods raise PlatformError."""

    def __init__(self, deps: Dependencies) -> None:
        self._deps = deps
        days = deps.settings.storage.context_days
        has_room = deps.volume.has_room_for_detail if deps.settings.has_cluster_storage else None
        self._budget = StorageBudget(
            deps.objects,
            FOLDER,
            limit=DAILY_BYTES * (days + 1),
            days=days,
            system=deps.system,
            has_room=has_room,
        )

    def add(self, function: FunctionId, headers: Mapping[str, str], body: bytes) -> bool:
        """Store an event. Return False if its tenant has no room."""
        kept = {
            name: value
            for name, value in headers.items()
            if name.startswith((PREFIX, "content-type", *TRACE))
        }
        stored, deps = json.dumps(kept).encode() + b"\n" + body, self._deps
        if has_room := self._budget.spend(function, compute_cost(len(stored), 1)):
            key = f"{FOLDER}{function}/{deps.clock():%Y%m%dT%H%M%S.%f}_{deps.system.uuid().hex}"
            deps.objects.put(key + deps.ownership.key_suffix, stored, "application/octet-stream")
        return has_room

    def list_functions(self, tenant: str) -> list[FunctionId]:
        """Return the functions of a tenant that have events."""
        functions = (
            FunctionId(*key.split("/")[-3:-1])
            for prefix in tenant_prefixes(FOLDER, tenant)
            for key in first_keys_per_folder(self._deps.objects, prefix, 1)
        )
        return [function for function in functions if any(self._list_keys(function))]

    def release(self, function: FunctionId) -> int:
        """Publish a function's oldest events, and return their number. Raises BacklogFull."""
        self._deps.triggers.require_ready(function)
        keys = islice(self._list_keys(function), _BATCH_EVENTS)
        with self._deps.system.executor(_THREADS, "held events") as pool:
            return len(list(pool.map(self._publish, keys)))

    def discard(self, function: FunctionId) -> None:
        """Delete a function's events."""
        with self._deps.system.executor(_THREADS, "held events") as pool:
            list(pool.map(self._deps.objects.delete, self._list_keys(function)))

    def _list_keys(self, function: FunctionId) -> Iterator[str]:
        """Yield a function's events, without those of another environment that shares the bucket."""
        return filterfalse(self._deps.ownership.is_foreign, self._deps.objects.keys(f"{FOLDER}{function}/"))

    def _publish(self, key: str) -> None:
        deps = self._deps
        if not (stored := deps.objects.get(key)):
            return
        head, _, body = stored.partition(b"\n")
        headers = json.loads(head)
        content_type = headers.pop("content-type", "application/json")
        try:
            deps.broker.send(Message(body=body, content_type=content_type, headers=headers, has_sender=True))
        except EventRejected as error:  # It must not hold up the events behind it.
            if not deps.dead_letters:
                raise
            failure = failure_attributes(400, deps.settings.delivery.broker_uri, str(error).encode())
            deps.dead_letters.store(*add_failure_attributes(json.loads(head), body, failure))
        deps.objects.delete(key)
