"""Emits audit events for the changes that no function's record holds, such as those of secrets and tokens.

An event is stored before its change is made, and deleted once the Broker has it. A change therefore has an
event even if the Broker is unavailable, or the process exits halfway. `AuditStore` keeps a copy.
"""

import contextlib
import datetime
import json
import logging
import re
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind, OutboxEvent
from automation.events.types import TYPE_PREFIX
from automation.outbox import cloudevents, lifecycle_data
from automation.outbox.audit_store import ENVIRONMENT, AuditStore
from automation.outbox.sinks import EventRejected, GuardedSink
from automation.periodic.periodic_tasks import ShouldStop
from automation.ports import ObjectStore
from components import naming
from components.naming import stages
from kn_common.system import System

TASK: Final = "audit events"
AUDIT_SECONDS: Final = 60.0
"""Interval between attempts to send the events that are left."""
APPLIED: Final = "applied"
UNKNOWN: Final = "unknown"
"""Status of a change that was interrupted, and may have been applied."""

_MAX_CHANGE_TIME: Final = datetime.timedelta(minutes=5)
_KEY: Final = re.compile(rf"{naming.AUDIT_EVENTS}\d{{8}}T[\d.]+/[0-9a-f-]+")
"""An existing bucket may have other objects below the prefix."""
_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class AuditEntry:
    """A change. No field may contain a secret value."""

    action: str
    """The resource and a verb, such as `secret.set`."""
    resource_name: str
    tenant: str
    """A tenant ID or a scope of stages. Empty if the change concerns the whole environment."""
    user: str
    reason: str = ""
    details: Mapping[str, object] = field(default_factory=dict)


class AuditLog:
    """Records changes. Without a Broker, which means that audit events are off, it does nothing."""

    def __init__(
        self,
        objects: ObjectStore,
        broker: GuardedSink | None,
        send_soon: Callable[[], None],
        clock: Callable[[], datetime.datetime],
        system: System,
    ) -> None:
        self._objects = objects
        self._broker = broker
        self._send_soon = send_soon
        self._clock = clock
        self._system = system
        self._threads = BoundedExecutor(2, what="changes are being recorded", system=system)
        self.store = AuditStore(objects, system)
        self.is_enabled = broker is not None

    @contextlib.asynccontextmanager
    async def record(self, entry: AuditEntry, *, dry_run: bool = False) -> AsyncIterator[None]:
        """Record the change that the block makes. Raises PlatformError before it, if that is impossible.

        A rejected change has no event.
        """
        if dry_run or self._broker is None:
            yield
            return
        now, owner = self._clock(), stages.owner_of(entry.tenant)
        key = f"{naming.AUDIT_EVENTS}{now:%Y%m%dT%H%M%S.%f}/{self._system.uuid()}"
        await self._threads.run(lambda: self._store(key, entry, now, UNKNOWN), requester(owner))
        try:
            yield
        except DependencyUnavailable:
            raise  # The request may have reached the dependency.
        except PlatformError:
            with contextlib.suppress(PlatformError):
                await self._threads.run(lambda: self._objects.delete(key), requester(owner))
            raise
        with contextlib.suppress(PlatformError):  # The change is made, and its first event stands.
            await self._threads.run(lambda: self._store(key, entry, now, APPLIED), requester(owner))
        self._send_soon()

    def send_stored(self, should_stop: ShouldStop) -> int:
        """Send the events of finished changes, oldest first, and return their number.

        Replicas may both send an event, under the same ID. Raises DependencyUnavailable.
        """
        count = 0
        for key in filter(_KEY.fullmatch, self._objects.keys(naming.AUDIT_EVENTS)):
            if should_stop() or self._broker is None:
                break
            body = self._objects.get(key)
            if body is None or self._is_in_progress(event := json.loads(body)):
                continue
            if event["data"]["details"]["status"] == UNKNOWN:
                self.store.add(event)
            try:
                self._broker.send(cloudevents.structured(event))
            except EventRejected as error:
                _LOG.error("audit event rejected by the Broker; dropping it", extra={"kl_error": str(error)})
            self._objects.delete(key)
            count += 1
        return count

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    def _is_in_progress(self, event: Mapping[str, Any]) -> bool:
        age = self._clock() - datetime.datetime.fromisoformat(event["time"])
        return bool(event["data"]["details"]["status"] == UNKNOWN and age < _MAX_CHANGE_TIME)

    def _store(self, key: str, entry: AuditEntry, now: datetime.datetime, status: str) -> None:
        resource = entry.action.partition(".")[0]
        is_scope = entry.tenant.endswith(stages.WILDCARD)
        tenant = stages.owner_of(entry.tenant) if is_scope else entry.tenant
        data = {
            **({"namespace": tenant} if tenant else {}),
            "action": entry.action,
            "resource": resource,
            "resourceName": entry.resource_name,
            "user": entry.user,
            "reason": entry.reason,
            "details": {**entry.details, "status": status},
            "timestamp": lifecycle_data.timestamp(now),
        }
        event = OutboxEvent(
            id=key.rpartition("/")[2],
            type=f"{TYPE_PREFIX}notification.audit.change",
            at=now,
            data=data,
            kind=Kind.AUDIT,
        )
        # The source decides which tenant's functions can subscribe. No function's name starts with `_`.
        subject = FunctionId(tenant or ENVIRONMENT, f"_{resource}")
        document = cloudevents.cloud_event(event, subject)
        if status == APPLIED:
            self.store.add(document)
        self._objects.put(key, json.dumps(document).encode(), "application/json")
