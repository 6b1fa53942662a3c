"""Changes secrets by the same path as functions: through the approval gates, and with audit events.

A change keeps the previous values until every function that uses them has restarted. If a restart fails, the
previous values are restored. A periodic task takes these steps, so the result does not depend on the sender.
Every step can be repeated, and a conditional write of the change's record decides between replicas.
"""

import asyncio
import datetime
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final, TypeVar, cast

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.dependencies import Dependencies
from automation.errors import ApprovalDenied, DeployFailed, Fault, InvalidEvent, PlatformError, StackBusy
from automation.events.model import EventMeta, FunctionId, FunctionRestart, Reply, Sender
from automation.events.types import TYPE_PREFIX
from automation.functions import approval_policy, plan_ids, revisions, rollouts
from automation.functions.approval_policy import ApprovalOutcome
from automation.functions.conditions import Reason
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.plans import approval_gate_tracker
from automation.secrets import secret_values
from automation.secrets.function_secrets import FunctionSecrets, is_shared, secret_name_of, shared_owner
from automation.secrets.secret_changes import (
    IN_PROGRESS,
    SET,
    SOURCE,
    OpenChange,
    Restart,
    Result,
    SecretChange,
    Status,
)
from components.naming import stages

TASK: Final = "secret changes"
IDLE_SECONDS: Final = 15.0
"""Interval between checks for the changes that another replica has left unfinished."""
BUSY_SECONDS: Final = 0.5

_MAX_RESTART_TIME: Final = datetime.timedelta(days=1)
"""When the new values stay for good, although a restart has neither succeeded nor failed."""
_MAX_REQUEST_TIME: Final = datetime.timedelta(minutes=5)
_RESTARTS_PER_STEP: Final = 16
"""So that a change with many functions does not hold up the other changes."""
_PARALLEL_REQUESTS: Final = 4
_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


class SecretRotation:
    """Call its coroutines from one event loop. They raise PlatformError."""

    def __init__(
        self,
        deps: Dependencies,
        secrets: FunctionSecrets,
        audit_log: AuditLog,
        handle: Callable[[FunctionRestart], Awaitable[Reply]],
        continue_soon: Callable[[], None],
    ) -> None:
        self._deps = deps
        self._store = deps.secret_changes
        self._secrets = secrets
        self._audit_log = audit_log
        self._handle = handle
        self._continue_soon = continue_soon
        self._threads = BoundedExecutor(what="changes of secrets are in progress", system=deps.system)
        self._is_busy = False

    # Requests.

    async def set_values(
        self, owner: FunctionId, values: Mapping[str, bytes], sender: Sender, *, restart: bool, dry_run: bool
    ) -> SecretChange:
        """Store new values, or hold them until they are approved. Restarts follow in the background."""
        now, deps = self._deps.clock(), self._deps
        change = SecretChange(
            id=plan_ids.ID_PREFIX + deps.system.uuid().hex,
            owner=owner,
            keys=tuple(sorted(values)),
            status=Status.PLANNED,
            at=now,
            expires_at=now + _MAX_RESTART_TIME,
            by=sender.name,
            senders=sender.also,
            skips_restarts=not restart,
        )
        if not values:
            return change if dry_run else replace(change, status=Status.APPLIED)
        change = await self._with_gates(await self._with_restarts(change))
        if not change.gates and (change.skips_restarts or not change.restarts):
            await self._write(change, values, dry_run=dry_run)
            return change if dry_run else replace(change, status=Status.APPLIED)
        if not dry_run:
            await self._run(owner, partial(self._store.open, OpenChange(owner, now, change.id)))
        await self._secrets.update(
            owner, lambda data: secret_values.stage(data, change.id, values), dry_run=dry_run
        )
        if dry_run:
            return change
        await self._supersede(f"{owner}/", change.keys)
        return await (self._park(change) if change.gates else self._apply(None, change))

    async def delete(self, owner: FunctionId, key: str, sender: Sender, scope: str, *, dry_run: bool) -> None:
        """Delete a key that no function uses. An error names only the functions in `scope`."""
        if users := await self._run(owner, partial(self._find_users, owner, [key])):
            names = ", ".join(str(function) for function in users if function.matches(scope))
            raise InvalidEvent(
                f"cannot delete {key}: {names or 'a function of another tenant'} could not start without it; "
                "deploy without this secret first"
            )
        await self._run(owner, partial(self._require_no_unfinished_use, owner, key, scope))
        entry = _audit_entry("secret.delete", owner, [key], sender.name)
        async with self._audit_log.record(entry, dry_run=dry_run):
            await self._secrets.update(
                owner, lambda data: secret_values.write(data, {key: None}), dry_run=dry_run
            )
        if not dry_run:
            await self._supersede(f"{owner}/", [key])

    async def delete_all(self, tenant_id: str, functions: Iterable[FunctionId]) -> None:
        """Delete the Secrets of a stage, and end their pending changes. Idempotent."""
        await self._supersede(f"{tenant_id}/")
        await self._secrets.delete_all(tenant_id, functions)

    async def approve(self, change: SecretChange, sender: Sender, scope: str) -> SecretChange:
        """Apply a pending change. Its restarts need no further approval."""
        if reason := approval_policy.denial_reason(sender, change.id, change.approval, change.gates):
            raise ApprovalDenied(reason)
        if not all(stages.includes(scope, function.third_party_id) for function in change.gated):
            raise ApprovalDenied(f"{change.id} also changes functions that this token cannot access")
        staged = await self._secrets.inspect(
            change.owner, lambda data: secret_values.staged_keys(data, change.id)
        )
        if missing := sorted({*change.keys} - {*staged}):
            raise InvalidEvent(
                f"cannot approve {change.id}: the Secret no longer has its value of {', '.join(missing)}, "
                "because the Secret was replaced or the key was changed; store the value again"
            )
        approved = replace(change, decided_by=sender.name, expires_at=self._deps.clock() + _MAX_RESTART_TIME)
        applied = await self._apply(change, await self._with_restarts(approved))
        self._deps.gates.counts.add(approval_gate_tracker.APPROVED)
        return applied

    async def reject(self, change: SecretChange, outcome: ApprovalOutcome) -> None:
        """Discard the values of a pending change."""
        rejected = replace(change, status=Status.REJECTED, decided_by=outcome.by, rejection=outcome.reason)
        await self._record(change, rejected, "secret.reject")
        self._deps.gates.counts.add(plan_ids.REJECTED)

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    async def _with_restarts(self, change: SecretChange) -> SecretChange:
        users = await self._run(change.owner, partial(self._find_affected, change.owner, change.keys))
        result = Result.SKIPPED if change.skips_restarts else Result.STARTED
        return replace(change, restarts=tuple(replace(restart, result=result) for restart in users))

    def _find_users(self, owner: FunctionId, keys: Collection[str]) -> list[FunctionId]:
        """Return the functions whose current revisions use a key. Those of other tenants may do so too."""
        references = {f"{secret_name_of(owner)}/{key}" for key in keys}
        return [
            FunctionId.from_json(entry)
            for entry in self._deps.function_list.summaries(for_tenant=owner.owner)
            if not references.isdisjoint(entry.get("secrets", ()))
        ]

    def _find_affected(self, owner: FunctionId, keys: Collection[str]) -> list[Restart]:
        """Return a restart for each function that needs one to get new values.

        Besides the users, those are the owner if it has used shared values so far, and the functions whose
        durable runs wait on an earlier revision that uses a key.
        """
        deps, references = self._deps, {f"{secret_name_of(owner)}/{key}" for key in keys}
        shared = {f"{secret_name_of(shared_owner(owner.third_party_id))}/{key}" for key in keys}
        with_runs, restarts = deps.open_runs.list_functions(owner.owner), []
        for entry in deps.function_list.summaries(for_tenant=owner.owner):
            function, used = FunctionId.from_json(entry), set(entry.get("secrets", ()))
            takes_own = function == owner and used & shared
            if function in with_runs:
                awaited = deps.open_runs.revisions(function)
                used |= revisions.list_secrets(revisions.list_in_use(deps.state(function), awaited))
            if takes_own or used & references:
                reasons = [condition["reason"] for condition in entry["status"]["conditions"]]
                restarts.append(Restart(function=function, was_failing=Reason.REVISION_FAILED in reasons))
        return restarts

    def _require_no_unfinished_use(self, owner: FunctionId, key: str, scope: str) -> None:
        """Raise InvalidEvent if a durable run or a pending change needs a key. The list shows neither."""
        deps, reference = self._deps, f"{secret_name_of(owner)}/{key}"
        busy = (each for each in deps.function_list.summaries(owner.owner) if each["status"]["conditions"])
        for function in sorted(
            {*map(FunctionId.from_json, busy), *deps.open_runs.list_functions(owner.owner)}
        ):
            state, name = deps.state(function), function if function.matches(scope) else "FUNCTION"
            if reference in revisions.list_secrets(revisions.list_pending(state)):
                raise InvalidEvent(
                    f"cannot delete {key}: a pending change of {name} could not start without it; deploy "
                    "without this secret first"
                )
            in_use = revisions.list_in_use(state, deps.open_runs.revisions(function))
            if reference in revisions.list_secrets(in_use):
                raise InvalidEvent(
                    f"cannot delete {key}: durable runs of {name} wait on an earlier revision that needs it; "
                    f"let them finish, or cancel them (CLI: or move them with `kn-lambda runs move {name}`)"
                )

    async def _with_gates(self, change: SecretChange) -> SecretChange:
        """Add the gates that would hold a restart, because any new instance reads the new values."""

        async def find_gates(function: FunctionId) -> list[str]:
            reply = await self._handle(restart_event(change, function, dry_run=True))
            return cast(list[str], reply.fields["gates"])

        functions = [each.function for each in change.restarts if self._deps.gates.rules_for(each.function)]
        gates = dict(zip(functions, await _map(find_gates, functions), strict=True))
        return replace(
            change,
            gates=tuple(dict.fromkeys(name for names in gates.values() for name in names)),
            gated=tuple(function for function, names in gates.items() if names),
        )

    async def _write(self, change: SecretChange, values: Mapping[str, bytes], *, dry_run: bool) -> None:
        version = "" if is_shared(change.owner) else change.id
        async with self._audit_log.record(_change_entry(SET, change), dry_run=dry_run):
            await self._secrets.update(
                change.owner, lambda data: secret_values.write(data, values, version), dry_run=dry_run
            )
        if not dry_run:
            await self._supersede(f"{change.owner}/", change.keys)

    async def _park(self, change: SecretChange) -> SecretChange:
        expires_at = change.at + datetime.timedelta(seconds=self._deps.gates.expiry_seconds)
        pending_approval = replace(change, status=Status.PENDING_APPROVAL, expires_at=expires_at)
        await self._record(None, pending_approval, "secret.request")
        await self._run(
            change.owner, partial(self._deps.plans.add, pending_approval.gated[0], pending_approval.approval)
        )
        self._deps.gates.counts.add(approval_gate_tracker.PENDING_APPROVAL)
        return pending_approval

    async def _apply(self, old: SecretChange | None, change: SecretChange) -> SecretChange:
        change = replace(change, status=Status.APPLYING)
        await self._record(old, change, SET)
        await self._activate(change)
        return replace(change, status=Status.RESTARTING)

    async def _supersede(self, prefix: str, keys: Collection[str] = ()) -> None:
        """End the pending changes of some keys, or of all, so that no approval undoes a later change."""

        def supersede() -> None:
            for marker in list(self._store.list_open(prefix)):
                change = self._store.find(marker.id)
                if (
                    change
                    and change.status is Status.PENDING_APPROVAL
                    and (not keys or {*keys} & {*change.keys})
                ):
                    self._store.replace(change, replace(change, status=Status.SUPERSEDED))

        await self._threads.run(supersede, requester(prefix.partition("/")[0]))

    async def _record(self, old: SecretChange | None, new: SecretChange, action: str) -> None:
        """Store a decision with its audit event. The periodic task acts on it, if nothing else does."""
        async with self._audit_log.record(_change_entry(action, new)):
            if not await self._run(new.owner, partial(self._store.replace, old, new)):
                raise StackBusy(f"another request has just decided on {new.id}")
        self._continue_soon()

    # The periodic task.

    async def continue_changes(self, should_stop: ShouldStop) -> int:
        """Take the next step of each open change. Return the number of those that are in progress."""

        async def continue_change(marker: OpenChange) -> bool:
            with Isolated("failed to continue a change of secrets", kl_plan_id=marker.id):
                return not should_stop() and await self._continue(marker)
            return False

        markers = await self._threads.run(lambda: list(self._store.list_open()), requester())
        count = sum(await _map(continue_change, markers))
        self._is_busy = count > 0
        return count

    def next_interval(self) -> float | None:
        """Return a shorter interval while a change is in progress."""
        return BUSY_SECONDS if self._is_busy else None

    async def _continue(self, marker: OpenChange) -> bool:
        """Take the next step of a change, and return whether it is in progress."""
        change, now = await self._run(marker.owner, partial(self._store.find, marker.id)), self._deps.clock()
        if change is None and now < marker.at + _MAX_REQUEST_TIME:
            return False
        if change and change.is_pending(now):
            return False
        if change and (after := await self._next_step(change, now)) != change:
            if not await self._run(change.owner, partial(self._store.replace, change, after)):
                return True
            if after.status is Status.EXPIRED:
                self._deps.gates.counts.add(plan_ids.EXPIRED)
            change = after
        if change and change.status in IN_PROGRESS:
            return True
        discard = partial(secret_values.discard, change=marker.id, keeps_versions=not is_shared(marker.owner))
        await self._secrets.update(marker.owner, discard)
        await self._run(marker.owner, partial(self._store.close, marker))
        return False

    async def _next_step(self, change: SecretChange, now: datetime.datetime) -> SecretChange:
        """Act on a change's status, and return the change as it is afterwards."""
        if change.status is Status.PENDING_APPROVAL:
            return replace(change, status=Status.EXPIRED)
        if change.status is Status.APPLYING:
            await self._activate(change)
            change = replace(change, status=Status.RESTARTING)
        if change.status is Status.RESTARTING:
            change = replace(change, restarts=await self._continue_restarts(change, change.restarts))
            if restored := await self._find_keys_to_restore(change):
                recoveries = tuple(Restart(function=restart.function) for restart in change.restarts)
                return replace(change, status=Status.RESTORING, restored=restored, recoveries=recoveries)
            return _finish(change, change.restarts, Status.APPLIED, now)
        if change.status is Status.RESTORING:
            await self._restore(change, now)
            change = replace(change, recoveries=await self._continue_restarts(change, change.recoveries))
            return _finish(change, change.recoveries, Status.ROLLED_BACK, now)
        return change

    async def _activate(self, change: SecretChange) -> None:
        shared_keys = await self._secrets.inspect(shared_owner(change.owner.third_party_id), set)
        await self._secrets.update(
            change.owner, lambda data: secret_values.activate(data, change.id, shared_keys)
        )

    async def _find_keys_to_restore(self, change: SecretChange) -> tuple[str, ...]:
        if not any(
            restart.result is Result.FAILED and not restart.was_failing for restart in change.restarts
        ):
            return ()
        return tuple(await self._secrets.inspect(change.owner, partial(_restorable_keys, change)))

    async def _restore(self, change: SecretChange, now: datetime.datetime) -> None:
        if await self._secrets.inspect(change.owner, partial(_restorable_keys, change)):
            time = now.isoformat(timespec="seconds")
            async with self._audit_log.record(_change_entry("secret.restore", change)):
                await self._secrets.update(
                    change.owner, lambda data: secret_values.restore(data, change.id, time)
                )

    async def _continue_restarts(
        self, change: SecretChange, restarts: tuple[Restart, ...]
    ) -> tuple[Restart, ...]:
        """Send some of the restarts that are not sent yet, and observe the others."""
        unsent = [each.function for each in restarts if each.result is Result.STARTED and not each.revision]
        deferred = set(unsent[_RESTARTS_PER_STEP:])

        async def continue_restart(restart: Restart) -> Restart:
            if restart.result is not Result.STARTED or restart.function in deferred:
                return restart
            try:
                return await self._continue_restart(change, restart)
            except PlatformError as error:
                if error.fault is Fault.SENDER or isinstance(error, DeployFailed):
                    return replace(restart, result=Result.FAILED, message=error.message)
                return replace(restart, message=error.message)

        return tuple(await _map(continue_restart, restarts))

    async def _continue_restart(self, change: SecretChange, restart: Restart) -> Restart:
        function = restart.function
        state = await self._run(function, partial(self._deps.state, function))
        if state.deployment is None:
            return replace(restart, result=Result.SKIPPED, message="the function was deleted")
        if not restart.revision:
            reply = await self._handle(restart_event(change, function))
            revision = cast(int, reply.fields.get("revision") or state.deployment.number)
            return replace(restart, revision=revision, message="")
        if state.is_stopped:
            return replace(restart, result=Result.SKIPPED, message="it starts when its tenant is resumed")
        failure = rollouts.start_failure(state, restart.revision)
        if failure is None:
            return restart
        if not failure and state.aborted_deployment:  # The rollback from it has the new value.
            restart = replace(restart, revision=state.deployment.number)
        if failure and not state.has_run(state.applied):  # It would fail with any value.
            restart = replace(restart, was_failing=True)
        return replace(restart, result=Result.FAILED if failure else Result.READY, message=failure)

    async def _run(self, function: FunctionId, call: Callable[[], _Result]) -> _Result:
        return await self._threads.run(call, requester(function.owner))


def restart_event(change: SecretChange, function: FunctionId, *, dry_run: bool = False) -> FunctionRestart:
    """Return the event that restarts a function for a change. All replicas derive the same ID."""
    approval = f", approved by {change.decided_by}" if change.decided_by else ""
    step, reason = "restart", f"{change.subject} {'were' if change.keys[1:] else 'was'} changed{approval}"
    if change.status is Status.RESTORING:
        step, reason = "recovery", f"a restart failed, so the change of {change.subject} was rolled back"
    meta = EventMeta(
        id=f"{change.id}-{step}",
        source=SOURCE,
        type=f"{TYPE_PREFIX}command.function.deploy",
        correlation_id=change.id,
        sender=Sender(name=change.by, also=change.senders),
        dry_run=dry_run,
    )
    return FunctionRestart(meta=meta, function=function, reason=reason, skips_gates=not dry_run)


def _restorable_keys(change: SecretChange, data: secret_values.Data) -> list[str]:
    return secret_values.restorable_keys(data, change.id)


def _finish(
    change: SecretChange, restarts: Iterable[Restart], status: Status, now: datetime.datetime
) -> SecretChange:
    """Give a change its final status, unless it still waits for a restart."""
    is_waiting = now < change.expires_at and any(restart.result is Result.STARTED for restart in restarts)
    return change if is_waiting else replace(change, status=status)


def _change_entry(action: str, change: SecretChange) -> AuditEntry:
    is_rejection = change.status is Status.REJECTED
    details: dict[str, Any] = {"changeId": change.id}
    if change.decided_by:
        details |= {"requestedBy": change.by} if is_rejection else {"approvedBy": change.decided_by}
    user = change.decided_by if is_rejection else change.by
    entry = _audit_entry(action, change.owner, change.restored or change.keys, user)
    return replace(entry, reason=change.rejection, details={**entry.details, **details})


def _audit_entry(action: str, owner: FunctionId, keys: Iterable[str], user: str) -> AuditEntry:
    return AuditEntry(
        action=action,
        resource_name=secret_name_of(owner),
        tenant=owner.third_party_id,
        user=user or "unnamed",
        details={"keys": list(keys)},
    )


async def _map(work: Callable[[_Item], Awaitable[_Result]], items: Iterable[_Item]) -> list[_Result]:
    """Process a few items at a time."""
    slots = asyncio.Semaphore(_PARALLEL_REQUESTS)

    async def process(item: _Item) -> _Result:
        async with slots:
            return await work(item)

    return await asyncio.gather(*map(process, items))
