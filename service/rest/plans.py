"""Endpoints that list, approve and reject plans waiting for approval."""

import re
from collections.abc import Mapping
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation import long_messages
from automation.app import Automation
from automation.errors import InvalidEvent, PlanOutdated
from automation.events.field_readers import NAME, PLAN_ID, Fields, Syntax, format_value
from automation.events.model import Event, Reply, Sender
from automation.functions.approvals import PARKED, ApprovalOutcome
from automation.pending_plans import DEFAULT_LIMIT, MAX_LIMIT, PAGE_TOKEN, Query
from service.cloudevents import answer_body, read_packed
from service.errors import NotFound
from service.parts import Service
from service.request_body import read_object
from service.request_context import RequestContext
from service.responses import JSONResponse
from service.rest import parameters
from service.routing import Endpoint

MAX_REASON_CHARACTERS: Final = 2048

_BEGINNING: Final = re.compile(r"(?:plan-)?([0-9a-f]{6,32})")
_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": NAME,
    "limit": parameters.up_to(MAX_LIMIT),
    "continue": PAGE_TOKEN,
}


def endpoints(service: Service) -> list[Endpoint]:
    """Return the endpoints; an approval sends the plan's event again."""
    automation = service.automation

    async def plans(request: Request) -> Response:
        page = await automation.list_plans(query_of(request.query_params))
        return parameters.page("plans", page.plans, page.after)

    async def approve(request: Request) -> Response:
        event, reply = await approve_plan(service, request)
        return JSONResponse(answer_body(event.meta, reply, request.state.context.trace_id))

    async def reject(request: Request) -> Response:
        reason = _reason(await read_object(request, '{"reason": "too expensive"}'))
        return JSONResponse(await reject_plan(automation, request, reason))

    return [
        Endpoint("GET", "/plans", plans),
        Endpoint("POST", "/plans/{plan_id}/approve", approve),
        Endpoint("POST", "/plans/{plan_id}/reject", reject),
    ]


async def plan_id_of(automation: Automation, request: Request) -> str:
    """Return the id of the path's plan, which may be its beginning. Raises NotFound."""
    said: str = request.path_params["plan_id"]
    short = _BEGINNING.fullmatch(said)
    found = (await automation.list_plans(Query(plan_id=f"plan-{short[1]}", limit=2))).plans if short else ()
    if len(found) == 1:
        return str(found[0]["plan_id"])
    if not PLAN_ID.accepts(said):
        raise NotFound(
            "no pending plan has this ID, or the ID prefix is ambiguous; GET /plans lists all pending plans"
        )
    if found:
        raise NotFound(
            "an earlier release assigned this ID to plans of several functions; resubmit each change to "
            "get a unique ID"
        )
    return said


async def approve_plan(service: Service, request: Request) -> tuple[Event, Reply]:
    """Approve the plan of the path, and return its event with the reply. Raises PlatformError.

    The event of an outdated plan is planned again, so that its sender need not send it again.
    """
    automation, context = service.automation, request.state.context
    plan_id = await plan_id_of(automation, request)
    try:
        return await resend_event(service, context, plan_id, {"planid": plan_id})
    except PlanOutdated:
        waiting = (await automation.list_plans(Query(plan_id=plan_id, limit=1))).plans
        if not waiting:
            raise
        sender, message = waiting[0]["parked_by"], await automation.read_plan_event(plan_id)
        context.sender = Sender(name=sender) if sender else None
        event, reply = await resend_event(service, context, plan_id, {})
        if reply.status != PARKED or message is None:
            return event, reply  # it trips no gate by now
        await service.cloud_events.keep(reply, message)
        raise PlanOutdated(
            f"{plan_id} is outdated and was replaced by {reply.fields['plan_id']}: review and approve "
            "that plan instead",
            details=(str(reply.fields["plan_id"]),),
        ) from None


async def resend_event(
    service: Service, context: RequestContext, plan_id: str, extensions: Mapping[str, Any]
) -> tuple[Event, Reply]:
    """Process the event of a plan again, with additional attributes. Raises NotFound."""
    message = await service.automation.read_plan_event(plan_id)
    if message is None:
        raise NotFound(
            await service.automation.plan_end_reason(plan_id)
            or "no event is stored for this plan; GET /plans lists all pending plans. To approve an "
            "event from a batch, resend it with the planid attribute"
        )
    incoming = await long_messages.run(len(message), read_packed, message, extensions, context)
    # Whoever may read sees what a plan that waits would change.
    return await service.cloud_events.carry_out(incoming, context, again="dryrun" in extensions)


async def reject_plan(automation: Automation, request: Request, reason: str) -> dict[str, Any]:
    """Reject the plan of the path, and return the response's body. Raises NotFound."""
    plan_id, holder = await plan_id_of(automation, request), request.state.holder
    ending = ApprovalOutcome(reason=reason, by=holder.name)
    found = await automation.reject_plan(plan_id, ending)
    if found is None:
        raise NotFound(
            await automation.plan_end_reason(plan_id)
            or "no pending plan has this ID; GET /plans lists all pending plans"
        )
    function, parked = found
    return {
        "status": ending.status,
        "message": f"{parked.type} {parked.id} was rejected and will not be applied",
        **vars(function),
        "plan_id": plan_id,
        "event_id": parked.id,
        "reason": reason or None,
        "rejected_by": holder.name,
    }


def query_of(asked: QueryParams) -> Query:
    """Return the query of the parameters. Raises InvalidEvent."""
    return Query(**parameters.paged(asked, _PARAMETERS, DEFAULT_LIMIT))


def _reason(body: dict[str, Any]) -> str:
    """Return the reason of a rejection. Raises InvalidEvent."""
    problems = [f"unknown field {format_value(name)}; allowed: reason" for name in body if name != "reason"]
    reason = Fields(body, problems).free_text("reason", limit=MAX_REASON_CHARACTERS)
    if problems:
        raise InvalidEvent(f"invalid body: {'; '.join(problems)}", details=tuple(problems))
    return reason
