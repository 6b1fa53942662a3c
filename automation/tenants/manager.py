"""Records what operators request for a tenant. The periodic tasks of this package carry it out."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from automation.concurrency.threads import BoundedExecutor
from automation.dependencies import Dependencies
from automation.errors import DependencyUnavailable, TenantConflict
from automation.events.model import FunctionId, Sender
from automation.invocations.invoker import require_known
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.quotas.tenant_records import State, TenantRecord
from automation.tenants import deletion, suspension
from automation.tenants.erasure import COUNT_SECONDS, Erasure, ObjectCounts
from automation.tenants.held_events import HeldEvents
from components.settings.tenant_quotas import Limits


@dataclass(frozen=True, kw_only=True)
class TenantManager:
    """Call its coroutines from one event loop. They raise PlatformError."""

    deps: Dependencies
    held_events: HeldEvents
    audit_log: AuditLog
    threads: BoundedExecutor
    start_task: Callable[[str], None]

    async def read(self, tenant: str) -> TenantRecord:
        """Return a tenant's current record, which another replica may just have changed."""
        await self.threads.call(self.deps.tenants.reload)
        return self.deps.tenants.get(tenant)

    async def put(
        self,
        tenant: str,
        sender: Sender,
        *,
        quotas: Limits | None,
        suspended: bool | None,
        grants: Sequence[str],
        dry_run: bool,
    ) -> TenantRecord:
        """Change the given fields, or create a deleted tenant again. `grants` are stack keys that name it."""
        # A late webhook that resumes a customer must not unblock its ID.
        may_create = quotas is not None or suspended is None

        def change(record: TenantRecord) -> TenantRecord:
            if record.is_being_deleted or (record.is_gone and (grants or not may_create)):
                return record
            if record.is_gone:
                record = TenantRecord(recreated_at=self._now())
            state = record.state if suspended is None else State.SUSPENDED if suspended else State.ACTIVE
            if state != record.state:
                record = replace(record, state=state, changed_at=self._now())
            return record if quotas is None else replace(record, quotas=quotas)

        details = {
            name: value for name, value in (("quotas", quotas), ("suspended", suspended)) if value is not None
        }
        entry = AuditEntry(
            action="tenant.update", resource_name=tenant, tenant=tenant, user=sender.name, details=details
        )
        async with self.audit_log.record(entry, dry_run=dry_run):
            record = await self._update(tenant, change, dry_run=dry_run)
            if record.is_being_deleted:
                raise TenantConflict(f"tenant {tenant} is being deleted; retry when its state is `deleted`")
            if record.is_gone and not may_create:
                raise TenantConflict(
                    f"tenant {tenant} was deleted, so it cannot be suspended or resumed; create it again "
                    f"first (API: omit `suspended`) (CLI: `kn-lambda tenant set {tenant}`)"
                )
            if record.is_gone:
                raise TenantConflict(
                    f"the stack still grants access to the deleted tenant {tenant}; remove it from "
                    f"{', '.join(grants)} and update the environment, or choose another ID"
                )
        return record

    async def set_paused(
        self, function: FunctionId, sender: Sender, *, paused: bool, dry_run: bool
    ) -> TenantRecord:
        """Pause or resume one function."""
        if str(function) not in (await self.read(function.owner)).paused:
            require_known(await self.threads.call(self.deps.state, function))
        action = "function.pause" if paused else "function.resume"
        entry = AuditEntry(
            action=action, resource_name=str(function), tenant=function.third_party_id, user=sender.name
        )
        async with self.audit_log.record(entry, dry_run=dry_run):
            return await self._set_paused(function, paused=paused, dry_run=dry_run)

    async def forget(self, function: FunctionId) -> None:
        """Keep the pause and the held events of a deleted function from its successor."""
        record = self.deps.tenants.get(function.owner)
        is_kept = record.state in (State.ACTIVE, State.SUSPENDED)
        if is_kept and (record.suspends(function) or record.changed_at):
            await self.threads.call(self.held_events.discard, function)
            await self._set_paused(function, paused=False)

    async def find_ownership_problem(self) -> str:
        """Return why a deletion leaves objects in the context bucket, or an empty string."""
        return await self.threads.call(self.deps.ownership.find_problem)

    async def count_objects(self, tenant: str) -> ObjectCounts:
        """Count the objects that a tenant's deletion would delete and keep."""
        functions = self.deps.function_list
        return await self.threads.call(lambda: Erasure(self.deps, tenant, [*functions.ids(tenant)]).count())

    async def list_images(self, tenant: str) -> list[str] | None:
        """Return the tags that the cleanup finds after a tenant's deletion, or None if they are unknown."""
        deps = self.deps

        def find() -> list[str]:
            tags, states = set(deps.images.list_tag_names()), map(deps.state, deps.function_list.ids(tenant))
            built = deps.own_images.select([tenant], tags).union(*map(deps.own_images.find_in, states))
            return sorted(built & tags)

        if not deps.settings.deletes_images:
            return []
        with contextlib.suppress(DependencyUnavailable, TimeoutError):
            return await asyncio.wait_for(self.threads.call(find), COUNT_SECONDS)
        return None

    async def delete(self, tenant: str, sender: Sender) -> TenantRecord:
        """Start a tenant's deletion, unless it is running, or has left nothing that it could delete now."""
        identity = self.deps.system.uuid().hex

        def change(record: TenantRecord) -> TenantRecord:
            if record.is_being_deleted:
                return record
            by = (sender.name, *sender.also)
            state = State.ERASING if record.is_gone else State.DELETING
            return replace(record, state=state, changed_at=self._now(), deletion=identity, deleted_by=by)

        if (record := await self.read(tenant)).is_being_deleted:
            return record
        if record.is_gone and (counts := await self.count_objects(tenant)).complete and not counts.deleted:
            return record
        entry = AuditEntry(action="tenant.delete", resource_name=tenant, tenant=tenant, user=sender.name)
        async with self.audit_log.record(entry):
            record = await self._update(tenant, change)
        self.start_task(deletion.TASK)
        return record

    async def _set_paused(self, function: FunctionId, *, paused: bool, dry_run: bool = False) -> TenantRecord:
        def change(record: TenantRecord) -> TenantRecord:
            names = {*record.paused, str(function)} if paused else {*record.paused} - {str(function)}
            return replace(record, paused=sorted(names), changed_at=self._now())

        return await self._update(function.owner, change, dry_run=dry_run)

    async def _update(
        self, tenant: str, change: Callable[[TenantRecord], TenantRecord], *, dry_run: bool = False
    ) -> TenantRecord:
        if dry_run:
            return change(await self.read(tenant))
        record = await self.threads.call(self.deps.tenants.update, tenant, change)
        self.start_task(suspension.TASK)
        return record

    def _now(self) -> float:
        return self.deps.clock().timestamp()
