"""Holds the Broker's events for functions that must not run, and discards those of deleted tenants."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from starlette.requests import Request
from starlette.responses import Response

from automation.callbacks.stored_callbacks import StoredCallbacks
from automation.concurrency import large_payloads
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import Suspended, TenantDeleted
from automation.events.function_ids import NAME, TENANT_ID, tenant_of
from automation.events.http_event import parse_http_event
from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX
from automation.invocations.function_lookups import FunctionLookups
from automation.quotas.tenant_records import TenantRecords
from automation.tenants.held_events import HeldEvents
from components.manifests.trigger import MAX_PARALLELISM
from service.events.rejected_events import is_from_broker


@dataclass(frozen=True)
class SuspendedEvents:
    """Use it from one event loop only. Its coroutines raise PlatformError."""

    records: TenantRecords
    held: HeldEvents
    lookups: FunctionLookups
    threads: BoundedExecutor
    outcomes: StoredCallbacks

    async def delivery_settings(self, function: FunctionId) -> Mapping[str, object]:
        """Return a function's settings for the consumer.

        `durable` directs events to the control plane. An ordered function's wait in their queue instead.
        """
        await self.records.load()
        if not self.records.is_suspended(function):
            return await self.lookups.delivery_settings(function)
        function = await self.lookups.resolve(function)
        name = {"renamed_to": function.name} if function.is_renamed else {}
        order = {"ordered": True} if await self.lookups.delivers_in_order(function) else {}
        return {**name, **order, "concurrency": MAX_PARALLELISM, "durable": True}

    def is_discarded(self, attributes: Mapping[str, str]) -> bool:
        """Return whether a custom event belongs to a deleted tenant."""
        return self.records.get(tenant_of(attributes)).is_gone

    async def accept(self, request: Request, body: bytes, error: Suspended) -> Response:
        """Acknowledge a refused event if the Broker had already accepted it. Otherwise raise the error."""
        if not is_from_broker(request):
            raise error
        if not (isinstance(error, TenantDeleted) or await self.hold(request, body, error.function)):
            raise error
        return Response(status_code=202)

    async def hold(self, request: Request, body: bytes, full_name: str) -> bool:
        """Store an event from the Broker, unless its tenant is gone. Return False if that fails."""
        tenant_id, _, name = full_name.partition("/")
        if request.state.context.message_id or not (TENANT_ID.accepts(tenant_id) and NAME.accepts(name)):
            return False
        if self.records.get(tenant_id).is_gone:
            return True
        event = await large_payloads.run(len(body), parse_http_event, request.headers.items(), body)
        if event.attributes["type"] == f"{TYPE_PREFIX}invoke.sync":
            return False
        add = partial(self.held.add, FunctionId(tenant_id, name), dict(request.headers), body)
        return await self.threads.run(add, requester(tenant_id))
