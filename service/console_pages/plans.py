"""The list of plans that are pending approval, and the page to approve or reject one."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.plans import PlanJson
from automation.errors import PlanOutdated, PlatformError
from automation.functions import approval_policy
from automation.plans.pending_plan_index import Query
from service.console.scope import PARAMETER, Scope
from service.console_pages.responses import Console, page_after, redirect_to, without_empty
from service.http.errors import NotFound
from service.rest import plans
from service.routes.routing import Endpoint

LIST_PATH: Final = "/console/plans"
PLAN_PATH: Final = "/console/plans/{plan_id}"


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    api, readers, index = console.plan_api, console.readers, console.plan_api.plans

    async def list_pending(request: Request) -> Response:
        scope, parameters = request.state.scope, dict(without_empty(request.query_params))
        paging = QueryParams({name: text for name, text in parameters.items() if name != PARAMETER})
        query = plans.parse_query(request, paging)
        query = replace(query, third_party_id=scope.as_filter(query.third_party_id))
        page = await readers.call(index.page, query)
        return console.page(
            request,
            "plans",
            place="plans",
            plans=page.plans,
            after=page.after,
            asked=query,
            following=page_after(LIST_PATH, parameters, page.after),
        )

    async def show(request: Request) -> Response:
        plan_id = await plans.resolve_plan_id(api, request)
        matches = (await readers.call(index.page, Query(plan_id=plan_id, limit=1))).plans
        if not matches:
            return await show_decided(request, plan_id)
        change = await plans.find_secret_change(api, plan_id)
        plan: Mapping[str, object] | None
        if change:
            summary = [line.as_json() for line in change.summary]
            plan, problem = PlanJson(summary=summary, steps=[], reason=None), ""
        else:
            plan, problem = await preview_changes(request, plan_id)
        sender, pending_plan = request.state.holder.sender, matches[0]
        is_own_plan = approval_policy.is_same_person(
            (sender.name, *sender.also), (pending_plan["parked_by"] or "",)
        )
        return console.page(
            request,
            "plan",
            place="plans",
            scope=Scope(pending_plan["third_party_id"]),
            pending_approval=pending_plan,
            own=is_own_plan,
            plan=plan,
            problem=problem,
        )

    async def show_decided(request: Request, plan_id: str) -> Response:
        """Say what has become of a plan that is not pending. Raises NotFound if that is unknown."""
        function = await readers.call(index.function_of, plan_id)
        try:
            await plans.find_secret_change(api, plan_id)
            outcome = await readers.call(index.end_reason, plan_id)
        except NotFound as decided:
            outcome = decided.message
        if not (outcome or function):
            raise NotFound(
                "no plan with this ID is pending approval; it has expired, or was decided long ago"
            )
        scope = Scope(function.third_party_id) if function else request.state.scope
        return console.page(
            request, "plan_decided", place="plans", scope=scope, outcome=outcome, name=str(function or "")
        )

    async def preview_changes(request: Request, plan_id: str) -> tuple[Mapping[str, object] | None, str]:
        """Return the changes that the plan's event would make now, or the reason why they are unknown."""
        try:
            _, reply = await plans.resend_event(api, request.state.context, plan_id, {"dryrun": True})
        except PlatformError as error:
            return None, error.message
        return reply.fields, ""

    async def approve(request: Request) -> Response:
        try:
            event, _ = await plans.approve_plan(api, request)
        except PlanOutdated as error:
            if not error.details:
                raise
            return redirect_to(f"/console/plans/{error.details[0]}")
        except NotFound:  # Someone else was faster.
            return await show(request)
        return redirect_to(f"/console/functions/{event.function}" if event.function else LIST_PATH)

    async def reject(request: Request) -> Response:
        reason = (await console.form(request)).get("reason", "")
        try:
            rejected = await plans.reject_plan(api, request, reason[: plans.MAX_REASON_CHARACTERS])
        except NotFound:
            return await show(request)
        return redirect_to(f"/console/plans/{rejected['plan_id']}")

    return [
        Endpoint("GET", LIST_PATH, list_pending),
        Endpoint("GET", PLAN_PATH, show),
        Endpoint("POST", f"{PLAN_PATH}/approve", approve),
        Endpoint("POST", f"{PLAN_PATH}/reject", reject),
    ]
