"""Lists stages and their releases, and deletes stages on request or when they expire.

An expired stage keeps its expiry for `RETENTION`. During that time, it accepts only a deployment with a new
time to live, and anything else that appears in it is deleted. So neither a deployment that was already in
progress nor a rollback can turn it into a permanent stage. Admission rejects such events.
"""

import asyncio
import base64
import contextlib
import datetime
import json
import logging
from collections.abc import Awaitable, Callable, Collection
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from automation.api_types.releases import ReleaseJson
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.dependencies import Dependencies
from automation.errors import PlatformError, StackBusy
from automation.events.model import EventMeta, FunctionId, Reply, Sender, ServiceDelete
from automation.events.types import TYPE_PREFIX
from automation.function_stacks.function_list import DEFAULT_LIMIT, read_states
from automation.functions import releases
from automation.functions.approval_policy import PENDING_APPROVAL, with_expiry
from automation.invocations import delayed_events
from automation.outbox import cloudevents
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.quotas.stage_expiries import Expiry
from automation.stages.inventory import Stage, read_stages
from components import naming
from components.naming import stages

EXPIRY_SECONDS: Final = 30.0
"""Interval between checks for expired stages."""
RETENTION: Final = datetime.timedelta(hours=25)
"""How long a stage stays expired. It is longer than a deleted function can be rolled back."""

_SETTLING_TIME: Final = datetime.timedelta(minutes=15)
"""How long after the expiry a deployment that was already admitted may still create a function."""
_CERTIFICATE_INTERVAL: Final = datetime.timedelta(hours=6)
"""Interval between checks for functions that were deleted before their stage. They are listed for a day."""
_PARALLEL_DELETIONS: Final = 4
_SOURCE: Final = "io.knative.lambda/stages"
_LOG: Final = logging.getLogger(__name__)


class StageManager:
    """Call its coroutines from one event loop. They raise PlatformError."""

    def __init__(
        self,
        deps: Dependencies,
        handle: Callable[[ServiceDelete], Awaitable[Reply]],
        delete_secrets: Callable[[str, Collection[FunctionId]], Awaitable[object]],
        delete_dead_letters: Callable[[str], Awaitable[object]],
    ) -> None:
        self._deps = deps
        self._handle = handle
        self._delete_secrets = delete_secrets
        self._delete_dead_letters = delete_dead_letters
        self._expiries = deps.stage_expiries
        self._threads = BoundedExecutor(what="requests about stages are in progress", system=deps.system)
        self._next_cleanup: dict[Expiry, datetime.datetime] = {}
        """When the leftovers of the stage with each expiry are deleted next."""
        self._next_certificate_check = deps.clock() + _CERTIFICATE_INTERVAL

    async def list_stages(self, scope: str, *, skip_unreadable: bool = False) -> dict[str, Stage]:
        """Return the stages in a scope, by tenant ID."""
        found, now = await self.read_stages(scope, skip_unreadable=skip_unreadable), self._deps.clock()
        return {tenant_id: stage for tenant_id, stage in found.items() if stage.exists(now)}

    async def list_releases(self, tenant_id: str, *, skip_unreadable: bool = False) -> list[ReleaseJson]:
        """Return the releases of one stage, newest first. It reads the record of each of its functions."""
        deps = self._deps

        def read() -> list[ReleaseJson]:
            functions = deps.function_list.ids(tenant_id, skip_unreadable=skip_unreadable)
            stacks = [function.stack for function in functions if function.third_party_id == tenant_id]
            states = read_states(deps.stacks, stacks, DEFAULT_LIMIT, deps.system)
            return releases.list_releases(with_expiry(state, deps.clock()) for state in states if state)

        return await self._threads.run(read, requester(tenant_id))

    async def delete(self, tenant_id: str, sender: Sender | None) -> list[FunctionId]:
        """Delete a stage's functions and Secrets. Return the functions that remain until an approval."""

        def expire_now() -> None:
            # If this request is interrupted, `delete_expired` finishes it.
            expiry, now = self._expiries.read(tenant_id), self._deps.clock()
            if expiry and expiry.at > now:
                self._expiries.add(tenant_id, now)
                self._expiries.remove(expiry)

        await self._threads.run(expire_now, requester(tenant_id))
        return await self._clear(tenant_id, await self._read_stage(tenant_id), sender, "was deleted")

    async def read_stages(self, scope: str, *, skip_unreadable: bool = False) -> dict[str, Stage]:
        """Like `list_stages`, with the stages that were deleted within the last day."""
        read = partial(read_stages, scope, self._deps.function_list, self._deps.objects, self._expiries)
        return await self._threads.run(partial(read, skip_unreadable=skip_unreadable), requester(scope))

    async def delete_functions(
        self, stage: Stage, sender: Sender | None, reason: str, request_id: str
    ) -> dict[FunctionId, Reply]:
        """Request the deletion of each of a stage's functions, unless it is pending approval."""
        slots, replies = asyncio.Semaphore(_PARALLEL_DELETIONS), dict[FunctionId, Reply]()
        skips_gates = stage.expires_at is not None

        async def delete(function: FunctionId) -> None:
            # Replicas that delete the same function derive the same ID, so only the first event counts.
            event_id = f"delete-stage-{request_id}{naming.digest(str(function), stage.functions[function])}"
            meta = EventMeta(
                id=event_id,
                source=_SOURCE,
                type=f"{TYPE_PREFIX}command.service.delete",
                correlation_id=event_id,
                sender=sender,
            )
            event = ServiceDelete(meta=meta, function=function, reason=reason, skips_gates=skips_gates)
            async with slots:
                plan_id = None if skips_gates else stage.pending_deletions.get(function)
                if not plan_id:
                    replies[function] = reply = await self._handle(event)
                    plan_id = str(reply.fields["plan_id"]) if reply.status == PENDING_APPROVAL else None
                if plan_id:
                    await self._threads.run(
                        partial(self._store_event, plan_id, event), requester(function.owner)
                    )

        for result in await asyncio.gather(*map(delete, stage.functions), return_exceptions=True):
            if result is not None:
                raise result
        return replies

    async def delete_secrets(self, tenant_id: str, stage: Stage) -> None:
        """Delete the Secrets and the certificates of a stage whose functions are deleted."""
        await self._delete_secrets(tenant_id, stage.deleted)
        await self._delete_certificates(stage)

    async def delete_expired(self, should_stop: ShouldStop) -> int:
        """Delete the content of expired stages. Return the number of stages that had any."""
        expiries, now = await self._threads.run(self._expiries.read_all, requester()), self._deps.clock()
        self._next_cleanup = {
            expiry: self._next_cleanup.get(expiry, expiry.at) for expiry in expiries.values()
        }
        if checks_certificates := self._next_certificate_check <= now:
            self._next_certificate_check = now + _CERTIFICATE_INTERVAL
        count = 0
        for tenant_id, expiry in expiries.items():
            if should_stop():
                break
            with Isolated("failed to delete an expired stage", kl_stage=tenant_id):
                if expiry.at <= now < expiry.at + _SETTLING_TIME or self._next_cleanup[expiry] <= now:
                    count += await self._delete_expired(tenant_id, expiry, now)
                elif checks_certificates and now < expiry.at:
                    await self._delete_certificates(await self._read_stage(tenant_id))
        return count

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    def _store_event(self, plan_id: str, event: ServiceDelete) -> None:
        """Store a pending deletion as the event endpoint would, because an approval resends it."""
        if not self._deps.plans.read_event(plan_id):
            attributes = {"id": event.meta.id, "source": _SOURCE, "type": event.meta.type}
            message = cloudevents.structured(
                {**attributes, "subject": str(event.function), "data": {"reason": event.reason}}
            )
            stored = {
                "headers": {"content-type": message.content_type},
                "body": base64.b64encode(message.body).decode(),
            }
            self._deps.plans.store_event(plan_id, json.dumps(stored).encode())

    async def _delete_expired(self, tenant_id: str, expiry: Expiry, now: datetime.datetime) -> bool:
        stage = await self._read_stage(tenant_id)
        if not stage.has_expired(now):  # It was deployed again in the meantime.
            return False
        if stage.functions:
            await self._clear(tenant_id, stage, None, "has expired")
            _LOG.info("deleted an expired stage", extra={"kl_stage": tenant_id})
            return True
        if self._next_cleanup[expiry] <= now:
            if expiry.at + _SETTLING_TIME <= now:
                await self._delete_certificates(stage)
            with contextlib.suppress(StackBusy):  # Another replica or a user is reading the dead letters.
                await self._delete_leftovers(tenant_id)
                self._next_cleanup[expiry] = _next_cleanup_after(expiry, now)
        if expiry.at + RETENTION <= now:
            # Secrets of an empty stage wait until now, because users set them before they deploy it again.
            await self._delete_secrets(tenant_id, stage.deleted)
            await self._threads.run(lambda: self._expiries.remove(expiry), requester())
        return False

    async def _delete_certificates(self, stage: Stage) -> None:
        """Delete the TLS Secrets of a stage's deleted functions.

        cert-manager keeps a Secret when its Certificate is deleted, and would issue it again before that.
        """
        settings, secrets = self._deps.settings, self._deps.secret_storage
        for function in stage.deleted:
            url = urlsplit(settings.public_url_of(function.name))
            if url.scheme == "https":  # Knative names the Secret after the host.
                await self._threads.run(
                    partial(secrets.delete_certificate, url.netloc), requester(function.owner)
                )

    async def _delete_leftovers(self, tenant_id: str) -> None:
        """Release the images that an ended stage keeps for later builds, and delete its waiting events."""
        await self._threads.run(partial(self._deps.built_images.forget, tenant_id), requester(tenant_id))
        await self._threads.run(
            partial(delayed_events.discard, self._deps.objects, tenant_id), requester(tenant_id)
        )
        await self._delete_dead_letters(tenant_id)

    async def _clear(self, tenant_id: str, stage: Stage, sender: Sender | None, why: str) -> list[FunctionId]:
        """Delete a stage's functions. If none remains, delete its Secrets and a preview's leftovers."""
        request_id = self._deps.system.uuid().hex if sender else ""
        await self.delete_functions(stage, sender, f"stage {stages.stage_of(tenant_id)} {why}", request_id)
        remaining = list((await self._read_stage(tenant_id)).functions)
        if not remaining:
            await self._delete_secrets(tenant_id, [*stage.functions, *stage.deleted])
            if stage.expires_at:
                with contextlib.suppress(PlatformError):  # `delete_expired` tries again.
                    await self._delete_leftovers(tenant_id)
        return remaining

    async def _read_stage(self, tenant_id: str) -> Stage:
        return (await self.read_stages(tenant_id)).get(tenant_id, Stage())


def _next_cleanup_after(expiry: Expiry, now: datetime.datetime) -> datetime.datetime:
    """Return when to clean up an expired stage again.

    Events that were being retried become dead letters for a while. Each purge reads the whole dead-letter
    queue, so the interval doubles.
    """
    milestones = (expiry.at + delay for delay in (_SETTLING_TIME, RETENTION))
    return min([now + (now - expiry.at), *(time for time in milestones if time > now)])
