"""Admits changes to stages, and deletes stages on request or when they expire.

An expired stage keeps its expiry for `RETENTION`. During that time, it accepts only a deployment with a new
time to live, and anything else that appears in it is deleted. So neither a deployment that was already in
progress nor a rollback can turn it into a permanent stage.
"""

import asyncio
import contextlib
import datetime
import logging
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from automation.dependencies import Dependencies
from automation.errors import InvalidEvent, PlatformError, StackBusy
from automation.events.configuration import Configuration
from automation.events.model import (
    BuildRequest,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
    FunctionRollback,
    Reply,
    Sender,
    ServiceDelete,
)
from automation.events.types import NEWER
from automation.periodic_tasks import Isolated, ShouldStop
from automation.stages.expiries import Expiries, Expiry
from automation.stages.inventory import Stage, read_stages
from automation.threads import BoundedExecutor
from components import naming, stages

EXPIRY_SECONDS: Final = 30.0
"""Interval between checks for expired stages."""
RETENTION: Final = datetime.timedelta(hours=25)
"""How long a stage stays expired. It is longer than a deleted function can be rolled back."""

_SETTLING_TIME: Final = datetime.timedelta(minutes=15)
"""How long after the expiry a deployment that was already admitted may still create a function."""
_PARALLEL_DELETIONS: Final = 4
_SOURCE: Final = "io.knative.lambda/stages"
_LOG: Final = logging.getLogger(__name__)


class StageManager:
    """Call coroutines from one event loop, and `admit` from any thread. Methods raise PlatformError."""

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
        self._expiries = Expiries(deps.objects, deps.system)
        self._threads = BoundedExecutor(what="requests about stages are in progress", system=deps.system)
        self._settled: set[Expiry] = set()
        """Expiries of the stages that are empty, and that need no check until RETENTION has passed."""

    async def list_stages(self, scope: str) -> dict[str, Stage]:
        """Return the stages in a scope, by tenant ID."""
        found, now = await self._read_stages(scope), self._deps.clock()
        return {tenant_id: stage for tenant_id, stage in found.items() if stage.exists(now)}

    def admit(self, event: FunctionEvent) -> tuple[FunctionEvent, list[str]]:
        """Apply an event's time to live. Return the event to process, and notes for its reply."""
        if not (event.function.stage and isinstance(event, BuildRequest | FunctionRollback)):
            return event, []
        is_temporary = self._admit(event)
        if is_temporary and isinstance(event, FunctionDeploy) and event.configuration.schedules:
            names = ", ".join(schedule.name for schedule in event.configuration.schedules)
            return _without_schedules(event), [f"a temporary stage runs no schedules; skipped: {names}"]
        return event, []

    async def delete(self, tenant_id: str, sender: Sender | None) -> list[FunctionId]:
        """Delete a stage's functions and Secrets. Return the functions that remain until an approval."""

        def expire_now() -> None:
            # If this request is interrupted, `delete_expired` finishes it.
            expiry, now = self._expiries.read(tenant_id), self._deps.clock()
            if expiry and expiry.at > now:
                self._expiries.replace(tenant_id, expiry, now)

        await self._threads.run(expire_now, stages.owner_of(tenant_id))
        return await self._clear(tenant_id, await self._read_stage(tenant_id), sender, "was deleted")

    async def delete_expired(self, should_stop: ShouldStop) -> int:
        """Delete the content of expired stages. Return the number of stages that had any."""
        expiries, now = await self._threads.run(self._expiries.read_all), self._deps.clock()
        self._settled &= set(expiries.values())
        count = 0
        for tenant_id, expiry in expiries.items():
            is_due = expiry.at + (RETENTION if expiry in self._settled else datetime.timedelta()) <= now
            if is_due and not should_stop():
                with Isolated("failed to delete an expired stage", kl_stage=tenant_id):
                    count += await self._delete_expired(tenant_id, expiry, now)
        return count

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    def _admit(self, event: BuildRequest | FunctionRollback) -> bool:
        """Check that the stage accepts the event, and set its expiry. Return whether it is temporary."""
        tenant_id, name, now = event.function.third_party_id, event.function.stage, self._deps.clock()
        ttl_seconds = event.ttl_seconds if isinstance(event, FunctionDeploy) else None
        expiry = self._expiries.read(tenant_id)
        if ttl_seconds is None:
            if expiry and expiry.at <= now:
                raise InvalidEvent(
                    f"the temporary stage {name} ended at {expiry.at.isoformat()}; to create it again, "
                    "deploy with a time to live, such as --ttl 3d"
                )
            return expiry is not None
        if expiry is None or expiry.at <= now:
            stage = self._read_stages_now(tenant_id).get(tenant_id, Stage())
            if stage.functions and stage.expires_at is None:
                raise InvalidEvent(
                    f"stage {name} is permanent, and a time to live would delete its functions; deploy "
                    "without --ttl, or choose another stage"
                )
            if stage.functions and stage.has_expired(now):
                raise StackBusy(f"stage {name} has expired and is being deleted; retry in a minute")
        if not event.meta.dry_run:
            self._expiries.replace(tenant_id, expiry, now + datetime.timedelta(seconds=ttl_seconds))
        return True

    async def _delete_expired(self, tenant_id: str, expiry: Expiry, now: datetime.datetime) -> bool:
        stage = await self._read_stage(tenant_id)
        if not stage.has_expired(now):  # It was deployed again in the meantime.
            return False
        if stage.functions:
            await self._clear(tenant_id, stage, None, "has expired")
            _LOG.info("deleted an expired stage", extra={"kl_stage": tenant_id})
            return True
        if expiry.at + _SETTLING_TIME <= now and expiry not in self._settled:
            with contextlib.suppress(StackBusy):  # Another replica or a user is reading the dead letters.
                await self._delete_leftovers(tenant_id, stage)
                self._settled.add(expiry)
        if expiry.at + RETENTION <= now:
            # Secrets of an empty stage wait until now, because users set them before they deploy it again.
            await self._delete_secrets(tenant_id, stage.deleted)
            await self._threads.run(lambda: self._expiries.remove(expiry))
        return False

    async def _delete_leftovers(self, tenant_id: str, stage: Stage) -> None:
        """Delete what outlasts a stage's functions: the Secrets of their certificates, and late dead letters.

        cert-manager keeps a Secret when its Certificate is deleted, and would issue it again before that.
        """
        settings, secrets = self._deps.settings, self._deps.secret_storage
        for function in stage.deleted:
            url = urlsplit(settings.public_url_of(function.name))
            if secrets and url.scheme == "https":  # Knative names the Secret after the host.
                await self._threads.run(partial(secrets.delete_certificate, url.netloc), function.owner)
        await self._delete_dead_letters(tenant_id)

    async def _clear(self, tenant_id: str, stage: Stage, sender: Sender | None, why: str) -> list[FunctionId]:
        """Delete a stage's functions. If none remains, delete its Secrets and a preview's dead letters."""
        slots = asyncio.Semaphore(_PARALLEL_DELETIONS)

        async def delete(function: FunctionId, changed_at: str) -> None:
            # Replicas that delete the same function derive the same ID, so only the first event counts.
            identity = str(self._deps.system.uuid()) if sender else naming.digest(str(function), changed_at)
            event_id = f"delete-stage-{identity}"
            meta = EventMeta(
                id=event_id,
                source=_SOURCE,
                type=f"{NEWER}command.service.delete",
                correlation_id=event_id,
                sender=sender,
            )
            event = ServiceDelete(
                meta=meta,
                function=function,
                reason=f"stage {function.stage} {why}",
                skips_gates=stage.expires_at is not None,
            )
            async with slots:
                await self._handle(event)

        deletions = (delete(*entry) for entry in stage.functions.items())
        for result in await asyncio.gather(*deletions, return_exceptions=True):
            if result is not None:
                raise result
        remaining = list((await self._read_stage(tenant_id)).functions)
        if not remaining:
            await self._delete_secrets(tenant_id, [*stage.functions, *stage.deleted])
            if stage.expires_at:
                with contextlib.suppress(PlatformError):  # `_delete_leftovers` tries again.
                    await self._delete_dead_letters(tenant_id)
        return remaining

    async def _read_stage(self, tenant_id: str) -> Stage:
        return (await self._read_stages(tenant_id)).get(tenant_id, Stage())

    async def _read_stages(self, scope: str) -> dict[str, Stage]:
        return await self._threads.run(lambda: self._read_stages_now(scope), stages.owner_of(scope))

    def _read_stages_now(self, scope: str) -> dict[str, Stage]:
        return read_stages(scope, self._deps.function_list, self._deps.objects, self._expiries)


def _without_schedules(event: FunctionDeploy) -> FunctionDeploy:
    def remove(configuration: Configuration) -> Configuration:
        return replace(configuration, schedules=())

    layers, jobs = event.layers, event.jobs
    return replace(
        event,
        configuration=remove(event.configuration),
        layers=layers and replace(layers, file=remove(layers.file), flags=remove(layers.flags)),
        jobs=jobs and replace(jobs, schedules=()),
    )
