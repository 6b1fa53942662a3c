"""The pages that suspend and resume a tenant, pause and resume a function, purge, and move durable runs.

Each has one path, whose GET shows what would happen and whose POST does it.
"""

import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.events.model import FunctionId
from automation.functions.backlog import Backlog
from automation.functions.waiting_outcomes import TenantOutcomes
from automation.quotas.tenant_records import State
from service.console_pages.function_heading import FUNCTION_PATH, load_heading
from service.console_pages.responses import Console
from service.rest.functions import purge_backlog
from service.rest.outcomes import purge_outcomes
from service.rest.parameters import function_from_path, tenant_from_path
from service.routes.routing import Endpoint

VALID_SECONDS: Final = 300
"""An older confirmation is shown again, because others may have acted since."""
_TENANT_PATH: Final = "/console/tenants/{tenant}"


@dataclass(frozen=True, kw_only=True)
class Operation:
    """An action, with the present state of its object."""

    template: str
    values: Mapping[str, Any]
    perform: Callable[[], Awaitable[object]]
    is_needed: bool = True
    state: str = ""
    """What must not change between the confirmation and the action."""
    age_seconds: float | None = None
    """The age of the oldest item to delete. An older confirmation was about other items."""

    def is_confirmed_by(self, fields: Mapping[str, str]) -> bool:
        """Return whether a submitted confirmation still describes the operation."""
        valid_seconds = VALID_SECONDS if self.age_seconds is None else min(VALID_SECONDS, self.age_seconds)
        try:
            is_recent = int(time.time()) - int(fields.get("shown_at", "")) <= valid_seconds + 1
        except ValueError:
            return False
        return is_recent and fields.get("state", "") == self.state


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def handle(
        prepare: Callable[[Console, Request], Awaitable[Operation]], request: Request
    ) -> Response:
        operation, result = await prepare(console, request), None
        is_submitted = request.method == "POST"
        if is_submitted and operation.is_needed and operation.is_confirmed_by(await console.form(request)):
            result = await operation.perform()
        return console.page(
            request,
            operation.template,
            **operation.values,
            result=result,
            is_needed=operation.is_needed,
            is_submitted=is_submitted,
            target=request.url.path,
            fields={"state": operation.state, "shown_at": int(time.time())},
        )

    operations: dict[str, Callable[[Console, Request], Awaitable[Operation]]] = {
        f"{_TENANT_PATH}/suspend": partial(_prepare_suspension, suspended=True),
        f"{_TENANT_PATH}/resume": partial(_prepare_suspension, suspended=False),
        f"{_TENANT_PATH}/purge": _prepare_outcome_purge,
        f"{FUNCTION_PATH}/pause": partial(_prepare_pause, paused=True),
        f"{FUNCTION_PATH}/resume": partial(_prepare_pause, paused=False),
        f"{FUNCTION_PATH}/purge": _prepare_backlog_purge,
        f"{FUNCTION_PATH}/move": _prepare_move,
    }
    return [
        Endpoint(method, path, partial(handle, prepare))
        for path, prepare in operations.items()
        for method in ("GET", "POST")
    ]


async def _prepare_suspension(console: Console, request: Request, *, suspended: bool) -> Operation:
    tenant, sender = tenant_from_path(request), request.state.holder.sender
    record = await console.tenants.read(tenant)
    return Operation(
        template="tenant_suspension",
        values={"place": "tenants", "tenant": record.as_json(tenant), "suspends": suspended},
        is_needed=record.state == (State.ACTIVE if suspended else State.SUSPENDED),
        perform=partial(
            console.tenants.put, tenant, sender, quotas=None, suspended=suspended, grants=(), dry_run=False
        ),
    )


async def _prepare_outcome_purge(console: Console, request: Request) -> Operation:
    tenant = tenant_from_path(request)
    outcomes = (await console.backlogs.read_outcomes()).by_tenant.get(tenant, TenantOutcomes())
    return Operation(
        template="outcome_purge",
        values={"place": "tenants", "tenant": tenant, "outcomes": outcomes},
        is_needed=bool(outcomes.count),
        age_seconds=outcomes.age_seconds,
        perform=partial(purge_outcomes, console.backlogs, console.run_api.audit_log, request, tenant),
    )


async def _prepare_pause(console: Console, request: Request, *, paused: bool) -> Operation:
    heading, function = await load_heading(console, request), function_from_path(request)
    record, sender = await console.tenants.read(function.owner), request.state.holder.sender
    return Operation(
        template="function_pause",
        values={**heading, "tenant": record.as_json(function.owner), "pauses": paused},
        is_needed=(str(function) in record.paused) != paused,
        perform=partial(console.tenants.set_paused, function, sender, paused=paused, dry_run=False),
    )


async def _prepare_backlog_purge(console: Console, request: Request) -> Operation:
    heading = await load_heading(console, request)
    function = FunctionId.from_json(heading["found"])
    backlog = await console.backlogs.observe(function) or Backlog(events=None, error="it is not observed")
    return Operation(
        template="backlog_purge",
        values={**heading, "backlog": backlog},
        is_needed=backlog.events != 0,
        state=ascii(backlog.blocker.event_id) if backlog.blocker else "",
        age_seconds=backlog.age_seconds,
        perform=partial(purge_backlog, console.backlogs, console.run_api.audit_log, request, function),
    )


async def _prepare_move(console: Console, request: Request) -> Operation:
    heading = await load_heading(console, request)
    return Operation(
        template="run_move",
        values=heading,
        state=str(heading["found"]["revision"]),
        perform=partial(console.durable_checks.move, function_from_path(request), request.state.holder.name),
    )
