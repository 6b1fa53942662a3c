"""Endpoints that list, approve and reject plans that are pending approval."""

import datetime
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.plans import PendingPlanJson
from automation.concurrency import large_payloads
from automation.errors import InvalidEvent, PlanOutdated
from automation.events.field_readers import Fields, format_value
from automation.events.function_ids import TENANT_ID
from automation.events.model import Event, FunctionId, Reply, Sender
from automation.events.string_formats import PLAN_ID, Syntax
from automation.functions.approval_policy import PENDING_APPROVAL, ApprovalOutcome
from automation.functions.pending_approval import PendingApproval
from automation.plans.pending_plan_index import DEFAULT_LIMIT, MAX_LIMIT, PAGE_TOKEN, PendingPlanIndex, Query
from automation.plans.planner import Planner
from automation.policies.secret_rotation import SecretRotation, restart_event
from automation.secrets.secret_changes import SecretChange, SecretChangeStore, Status
from automation.stages.manager import StageManager
from components.naming import stages
from service.auth.tenant_scope import select_tenant
from service.dependencies import ServiceDependencies
from service.http.cloudevents import read_stored, reply_body
from service.http.errors import NotFound
from service.http.request_body import read_object
from service.http.request_context import RequestContext
from service.http.responses import JSONResponse
from service.rest import parameters
from service.routes.routing import Endpoint
from service.routes.temporary_only import require_temporary

MAX_REASON_CHARACTERS: Final = 2048

_ID_PREFIX: Final = re.compile(r"(?:plan-)?([0-9a-f]{6,32})")
_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": TENANT_ID,
    "limit": parameters.integer_range(MAX_LIMIT),
    "continue": PAGE_TOKEN,
}


@dataclass(frozen=True, kw_only=True)
class PlanDependencies(ServiceDependencies):
    """The components that the API and the console use to read, approve and reject plans."""

    plans: PendingPlanIndex
    planner: Planner
    secret_changes: SecretChangeStore
    secret_rotation: SecretRotation
    stages: StageManager
    clock: Callable[[], datetime.datetime]


def endpoints(service: PlanDependencies) -> list[Endpoint]:
    """Return the endpoints. Approving a plan resends its event."""

    async def list_plans(request: Request) -> Response:
        query = parse_query(request, request.query_params)
        page = await service.readers.call(service.plans.page, query)
        return parameters.page_response("plans", page.plans, page.after)

    async def approve(request: Request) -> Response:
        event, reply = await approve_plan(service, request)
        return JSONResponse(reply_body(event.meta, reply, request.state.context.trace_id))

    async def reject(request: Request) -> Response:
        reason = _parse_reason(await read_object(request, '{"reason": "too expensive"}'))
        return JSONResponse(await reject_plan(service, request, reason))

    return [
        Endpoint("GET", "/plans", list_plans),
        Endpoint("POST", "/plans/{plan_id}/approve", approve),
        Endpoint("POST", "/plans/{plan_id}/reject", reject),
    ]


async def resolve_plan_id(service: PlanDependencies, request: Request) -> str:
    """Return the full ID of the plan in the path, which may be a prefix. Raises NotFound."""
    requested: str = request.path_params["plan_id"]
    prefix = _ID_PREFIX.fullmatch(requested)
    tenant, matches = select_tenant(request), tuple[PendingPlanJson, ...]()
    if prefix:
        query = Query(third_party_id=tenant, plan_id=f"plan-{prefix[1]}", limit=2)
        matches = (await service.readers.call(service.plans.page, query)).plans
    plan_id = matches[0]["plan_id"] if len(matches) == 1 else requested
    if (
        len(matches) > 1
        or not PLAN_ID.accepts(plan_id)
        or (tenant and not await _is_own_plan(service, plan_id, tenant))
    ):
        raise NotFound(
            "no pending plan has this ID, or the ID prefix is ambiguous; GET /plans lists all pending plans"
        )
    return plan_id


async def approve_plan(service: PlanDependencies, request: Request) -> tuple[Event, Reply]:
    """Approve the plan in the path, and return its event with the reply. Raises PlatformError.

    An outdated plan's event is planned again, so that its sender need not resend it.
    """
    context = request.state.context
    plan_id = await resolve_plan_id(service, request)
    if change := await find_secret_change(service, plan_id):
        if request.state.holder.temporary_only:
            await require_temporary(service.stages, change.owner.third_party_id)
        change = await service.secret_rotation.approve(change, request.state.holder.sender, context.tenant)
        effect = (
            "new instances get the new value" if change.skips_restarts else "its functions are restarting"
        )
        reply = Reply(status="updated", message=f"the change of {change.subject} is approved, and {effect}")
        return restart_event(change, change.gated[0]), reply
    try:
        return await resend_event(service, context, plan_id, {"planid": plan_id})
    except PlanOutdated:
        readers, plans = service.readers, service.plans
        pending = (await readers.call(plans.page, Query(plan_id=plan_id, limit=1))).plans
        if not pending:
            raise
        sender, message = pending[0]["parked_by"], await readers.call(plans.read_event, plan_id)
        context.sender = Sender(name=sender) if sender else None
        event, reply = await resend_event(service, context, plan_id, {})
        if reply.status != PENDING_APPROVAL or message is None:
            return event, reply  # It no longer matches an approval gate.
        await service.cloud_events.store_plan_event(reply, message)
        raise PlanOutdated(
            f"{plan_id} is outdated and was replaced by {reply.fields['plan_id']}: review and approve "
            "that plan instead",
            details=(str(reply.fields["plan_id"]),),
        ) from None


async def find_secret_change(service: PlanDependencies, plan_id: str) -> SecretChange | None:
    """Return the change of secrets that a plan stands for, if any. Raises NotFound if it is not pending."""
    change = await service.readers.call(service.secret_changes.find, plan_id)
    if change is None or change.is_pending(service.clock()):
        return change
    reason = f": {change.rejection}" if change.rejection else ""
    outcome = {
        Status.PENDING_APPROVAL: "has expired",
        Status.EXPIRED: "has expired",
        Status.SUPERSEDED: "was superseded by a later one",
        Status.REJECTED: f"was rejected by {change.decided_by or 'someone'}{reason}",
    }.get(change.status, "is already approved")
    raise NotFound(f"this change of {change.subject} {outcome}")


async def resend_event(
    service: PlanDependencies, context: RequestContext, plan_id: str, extensions: Mapping[str, Any]
) -> tuple[Event, Reply]:
    """Process the event of a plan again, with additional attributes. Raises NotFound.

    `plan_id` must come from `resolve_plan_id`, which checks the plan's tenant.
    """
    readers, plans = service.readers, service.plans
    message = await readers.call(plans.read_event, plan_id)
    if message is None:
        raise NotFound(
            await readers.call(plans.end_reason, plan_id)
            or "no event is stored for this plan; GET /plans lists all pending plans; for an event "
            "from a batch, its sender must resend it with the planid attribute"
        )
    incoming = await large_payloads.run(len(message), read_stored, message, extensions, context)
    # The event's content was authorized for its sender. It may be one that the approver could not send.
    unrestricted = replace(context, tenant="", is_verified_result=True)
    # Any reader may see what a pending plan would change.
    return await service.cloud_events.process(incoming, unrestricted, again="dryrun" in extensions)


async def reject_plan(service: PlanDependencies, request: Request, reason: str) -> dict[str, Any]:
    """Reject the plan in the request path, and return the response body. Raises NotFound."""
    plan_id, holder = await resolve_plan_id(service, request), request.state.holder
    outcome = ApprovalOutcome(reason=reason, by=holder.name)

    def reject_recorded_plan() -> tuple[FunctionId, PendingApproval] | None:
        function = service.plans.function_of(plan_id)
        pending = service.planner.reject(function, plan_id, outcome) if function else None
        return (function, pending) if function and pending else None

    rejected: tuple[FunctionId, PendingApproval] | None
    if change := await find_secret_change(service, plan_id):
        await service.secret_rotation.reject(change, outcome)
        rejected = change.gated[0], change.approval
    else:
        rejected = await service.readers.call(reject_recorded_plan)
    if rejected is None:
        raise NotFound(
            await service.readers.call(service.plans.end_reason, plan_id)
            or "no pending plan has this ID; GET /plans lists all pending plans"
        )
    function, pending_plan = rejected
    return {
        "status": outcome.status,
        "message": f"{pending_plan.type} {pending_plan.id} was rejected and will not be applied",
        **vars(function),
        "plan_id": plan_id,
        "event_id": pending_plan.id,
        "reason": reason or None,
        "rejected_by": holder.name,
    }


def parse_query(request: Request, query_params: QueryParams) -> Query:
    """Parse the query parameters, and restrict them to the request's tenant. Raises PlatformError."""
    values = parameters.validate_paged(query_params, _PARAMETERS, DEFAULT_LIMIT)
    values["third_party_id"] = select_tenant(request, values.get("third_party_id", ""))
    return Query(**values)


def _parse_reason(body: dict[str, Any]) -> str:
    """Parse the reason for a rejection. Raises InvalidEvent."""
    problems = [f"unknown field {format_value(name)}; allowed: reason" for name in body if name != "reason"]
    reason = Fields(body, problems).free_text("reason", limit=MAX_REASON_CHARACTERS)
    if problems:
        raise InvalidEvent(f"invalid body: {'; '.join(problems)}", details=tuple(problems))
    return reason


async def _is_own_plan(service: PlanDependencies, plan_id: str, scope: str) -> bool:
    """Return whether a plan exists, and all plans with its ID are in a credential's scope."""
    tenant_ids = await service.readers.call(service.plans.find_tenants, plan_id)
    return bool(tenant_ids) and all(stages.includes(scope, tenant_id) for tenant_id in tenant_ids)
