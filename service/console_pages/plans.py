"""Pages of plans that wait for approval: their list, and one plan with its changes and two buttons."""

from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import PlanOutdated, PlatformError
from automation.functions import approvals
from automation.pending_plans import Query
from service.console_pages.responses import Console, filled, page_after, redirect_to
from service.errors import NotFound
from service.rest import plans
from service.routing import Endpoint

LIST_PATH: Final = "/console/plans"
PLAN_PATH: Final = "/console/plans/{plan_id}"


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation

    async def waiting(request: Request) -> Response:
        given = filled(request.query_params)
        asked = plans.query_of(given)
        found = await automation.list_plans(asked)
        return console.page(
            request,
            "plans",
            place="plans",
            plans=found.plans,
            after=found.after,
            asked=asked,
            following=page_after(LIST_PATH, given, found.after),
        )

    async def one(request: Request) -> Response:
        plan_id = await plans.plan_id_of(automation, request)
        found = (await automation.list_plans(Query(plan_id=plan_id, limit=1))).plans
        if not found:
            raise NotFound(
                await automation.plan_end_reason(plan_id)
                or "no plan with this ID is pending approval; it was already approved or has expired"
            )
        plan, problem = await changed(request, plan_id)
        sender, parked = request.state.holder.sender, found[0]
        own = approvals.is_same_person((sender.name, *sender.also), (parked["parked_by"] or "",))
        return console.page(
            request, "plan", place="plans", parked=parked, own=own, plan=plan, problem=problem
        )

    async def changed(request: Request, plan_id: str) -> tuple[dict[str, Any] | None, str]:
        """Return the changes that the plan's event would make now, or the reason why they are unknown."""
        try:
            _, reply = await plans.resend_event(console, request.state.context, plan_id, {"dryrun": True})
        except PlatformError as error:
            return None, error.message
        return reply.fields, ""

    async def approve(request: Request) -> Response:
        try:
            event, _ = await plans.approve_plan(console, request)
        except PlanOutdated as error:
            if not error.details:
                raise
            return redirect_to(f"/console/plans/{error.details[0]}")
        return redirect_to(f"/console/functions/{event.function}" if event.function else LIST_PATH)

    async def reject(request: Request) -> Response:
        reason = (await console.form(request)).get("reason", "")
        await plans.reject_plan(automation, request, reason[: plans.MAX_REASON_CHARACTERS])
        return redirect_to(LIST_PATH)

    return [
        Endpoint("GET", LIST_PATH, waiting),
        Endpoint("GET", PLAN_PATH, one),
        Endpoint("POST", f"{PLAN_PATH}/approve", approve),
        Endpoint("POST", f"{PLAN_PATH}/reject", reject),
    ]
