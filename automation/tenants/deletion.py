"""Deletes the tenants whose record asks for it. Every step can be repeated, so any replica can continue.

The functions go first, through the approval gates. Nothing else is deleted until all of them are gone. The
data is then erased twice: at once, and again when the last pods have ended and their logs are collected.
"""

import asyncio
import contextlib
import datetime
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from automation.dependencies import Dependencies
from automation.durable.functions import DurableFunctions
from automation.errors import InvalidEvent, StackBusy
from automation.events.model import FunctionId, Sender
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskLease
from automation.quotas.tenant_records import State, TenantRecord
from automation.secrets.stored_tokens import StoredTokens
from automation.stages.inventory import Stage
from automation.stages.manager import StageManager
from automation.tenants.erasure import Erasure
from components import naming
from components.naming import stages

TASK: Final = "tenant-deletions"
CHECK_SECONDS: Final = 3.0
LEASE_TIME: Final = datetime.timedelta(seconds=60)
QUIET_TIME: Final = datetime.timedelta(seconds=90)
LOCAL_QUIET_TIME: Final = datetime.timedelta(seconds=5)
"""How long after a pod's end its logs, records and dead letters may still be stored."""
_APPROVAL_INTERVAL: Final = datetime.timedelta(seconds=30)
"""An approval can take days, and each check makes storage requests."""
_THREADS: Final = 8


@dataclass(kw_only=True)
class TenantDeletions:
    """The periodic task. Use it from one event loop only."""

    deps: Dependencies
    stage_manager: StageManager
    tokens: StoredTokens
    lease: TaskLease
    durable: DurableFunctions
    delete_dead_letters: Callable[[str], Awaitable[None]]
    delete_outcomes: Callable[[str], Awaitable[None]]
    _active_at: dict[str, datetime.datetime] = field(default_factory=dict, init=False)
    """When each deletion that has erased its data once last found a pod."""
    _postponed_until: dict[str, datetime.datetime] = field(default_factory=dict, init=False)

    async def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Continue each deletion, and return their number. Raises DependencyUnavailable."""
        tenants = [tenant for tenant, record in self.deps.tenants.cached.items() if record.is_being_deleted]
        for tenant in tenants:
            if self.deps.tenants.get(tenant).is_gone:
                self.durable.executions.forget_tenant(tenant)
        now = self.deps.clock()
        self._postponed_until = {tenant: at for tenant, at in self._postponed_until.items() if at > now}
        for tenant in (tenant for tenant in tenants if tenant not in self._postponed_until):
            if should_stop() or not await asyncio.to_thread(self.lease.try_acquire):
                break
            with Isolated("failed to delete a tenant", kl_third_party=tenant), contextlib.suppress(StackBusy):
                await self._continue(tenant, should_stop)
        return len(tenants)

    async def _continue(self, tenant: str, should_stop: ShouldStop) -> None:
        deps, found = self.deps, await self.stage_manager.read_stages(tenant)
        await asyncio.to_thread(deps.tenants.reload)
        if not (record := deps.tenants.get(tenant)).is_being_deleted:
            return
        if any(stage.functions for stage in found.values()):
            await self._delete_functions(tenant, record, [*found.values()])
            if any(stage.pending_deletions for stage in found.values()):
                self._postponed_until[tenant] = deps.clock() + _APPROVAL_INTERVAL
            return
        if record.state == State.DELETING:
            await self._store(tenant, record, replace(record, state=State.ERASING))
        functions = [function for stage in found.values() for function in stage.deleted]
        if is_final := record.deletion in self._active_at:
            if await asyncio.to_thread(self._has_pods, functions):
                self._active_at[record.deletion] = deps.clock()
            quiet_time = LOCAL_QUIET_TIME if deps.settings.environment == "local" else QUIET_TIME
            if deps.clock() - self._active_at[record.deletion] < quiet_time:
                return
        for token in (await self.tokens.read_all()).values():
            if stages.owner_of(token.tenant) == tenant:
                await self.tokens.remove(token.id)
        for tenant_id, stage in ({tenant: Stage()} | found).items():
            await self.stage_manager.delete_secrets(tenant_id, stage)
        await self.delete_dead_letters(tenant)  # Before the runs, to which a purge adds entries.
        await self.delete_outcomes(tenant)
        if is_final:
            await asyncio.to_thread(self._send_events, functions)
        # A run that is ending writes entries, which could not be found once its index is gone.
        if not await asyncio.to_thread(self._stop_runs, tenant, functions) or is_final:
            await asyncio.to_thread(self._erase, tenant, functions, should_stop)
        if is_final:
            await asyncio.to_thread(self._remove_stacks, functions, should_stop)
            await self._store(tenant, record, TenantRecord(state=State.DELETED))
            del self._active_at[record.deletion]
        else:
            self._active_at[record.deletion] = deps.clock()

    async def _delete_functions(self, tenant: str, record: TenantRecord, found: Sequence[Stage]) -> None:
        """Request each deletion once. If a plan was rejected or has expired, the tenant stays suspended."""
        sender = Sender(name=record.deleted_by[0], also=tuple(record.deleted_by[1:]))
        for stage in found:
            replies = await self.stage_manager.delete_functions(
                stage, sender, f"tenant {tenant} was deleted", record.deletion
            )
            for function in (function for function, reply in replies.items() if reply.repeated):
                state = await asyncio.to_thread(self.deps.state, function)
                if not (state.is_gone or state.pending_approval):
                    await self._store(
                        tenant, record, replace(record, state=State.SUSPENDED, deletion="", deleted_by=())
                    )
                    return

    async def _store(self, tenant: str, before: TenantRecord, after: TenantRecord) -> None:
        def change(current: TenantRecord) -> TenantRecord:
            return after if current.deletion == before.deletion else current

        if await asyncio.to_thread(self.deps.tenants.update, tenant, change) != after:
            raise StackBusy("another replica has ended the deletion")

    def _has_pods(self, functions: Sequence[FunctionId]) -> bool:
        """Return whether a pod may still run. That of a lost node is listed long after its deadline."""
        pods = (pod for function in functions for pod in self.deps.pod_logs.pods(function))
        deadlines = (pod["metadata"].get("deletionTimestamp") for pod in pods)
        return any(not at or datetime.datetime.fromisoformat(at) > self.deps.clock() for at in deadlines)

    def _stop_runs(self, tenant: str, functions: Sequence[FunctionId]) -> bool:
        """Delete the Jobs and stop the durable runs. Return whether any of the latter is still ending."""
        for job in self.deps.jobs.list_all():
            if FunctionId.from_labels(job).owner == tenant:
                self.deps.jobs.delete(job["metadata"]["name"])
        for function in functions:
            self.durable.stop_all(function)
        return any(map(self.deps.open_runs.list_for, functions))

    def _send_events(self, functions: Sequence[FunctionId]) -> None:
        """Send the events that a restart has left in the functions' records."""
        if outbox := self.deps.outbox:
            for record in map(self.deps.names.read, functions):
                outbox.send(record.stack, record.state)

    def _erase(self, tenant: str, functions: Sequence[FunctionId], should_stop: ShouldStop) -> None:
        deps, erasure = self.deps, Erasure(self.deps, tenant, functions)
        with deps.system.executor(_THREADS, TASK) as pool:
            for keys in erasure.find_keys():
                # Another replica may have finished first, and the ID may have a new tenant.
                if should_stop() or not deps.tenants.get(tenant).is_gone:
                    raise StackBusy("the deletion was interrupted")
                list(pool.map(deps.objects.delete, keys))
            list(pool.map(deps.store.remove, erasure.find_sources()))

    def _remove_stacks(self, functions: Sequence[FunctionId], should_stop: ShouldStop) -> None:
        deps = self.deps
        for function in functions:
            record, tenant_id = deps.names.read(function), function.third_party_id
            if not (state := record.state).is_gone:
                raise StackBusy(f"{function} was deployed during the deletion")
            # The control plane cannot list the Secrets that were written directly to the cluster.
            for reference in state.removed.deployment.configuration.secrets if state.removed else ():
                if reference.secret.startswith(naming.secret_prefix(tenant_id)):
                    with contextlib.suppress(InvalidEvent):  # It is another tenant's.
                        deps.secret_owners.require_for_tenant(tenant_id, [reference.secret], dry_run=True)
                        deps.secret_storage.delete(reference.secret)
            deps.revision_code.reconcile(state, deps.revision_code.hashes(record.stack), forgotten=True)
            deps.names.claim(state.function)
            deps.stacks.remove(record.stack, expect=record.version)
        deps.stacks.remove_leftovers(should_stop)
