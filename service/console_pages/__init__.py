"""Request handlers for the console's pages. Their templates are in `service/console`."""

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from automation.errors import PlatformError
from automation.plans.pending_plan_index import MAX_LIMIT, Query
from service.auth.sessions import Sessions
from service.console.rendering import ASSETS, PREFIX
from service.console_pages import (
    change,
    code,
    dead_letters,
    events,
    function,
    function_list,
    function_settings,
    new_function,
    operations,
    plans,
    platform,
    retries,
    runs,
    secrets,
    sign_in,
    stage_list,
    submissions,
    tenants,
    trace,
    user_token,
    web_request,
)
from service.console_pages.responses import Console as Console
from service.console_pages.responses import SharedQuery, error_page, is_navigation
from service.console_pages.scopes import requested_scope
from service.http.errors import NotFound
from service.http.rate_limits import FairRate
from service.routes.routing import Endpoint

_COUNT_TIMEOUT_SECONDS: Final = 0.5


def endpoints(console: Console, sessions: Sessions, rate: FairRate) -> list[Endpoint]:
    """Return the console's endpoints. Errors are rendered as pages."""
    modules = (
        *(change, code, dead_letters, events, function, function_list, function_settings, new_function),
        *(
            operations,
            plans,
            platform,
            retries,
            runs,
            secrets,
            stage_list,
            submissions,
            tenants,
            trace,
            user_token,
            web_request,
        ),
    )
    pending_plans = SharedQuery(partial(_list_pending_plans, console))
    all_endpoints = [
        *(
            _with_navigation(console, pending_plans, endpoint)
            for module in modules
            for endpoint in module.endpoints(console)
        ),
        *sign_in.endpoints(console, sessions, rate),
        Endpoint("GET", f"{PREFIX}{{name}}", _static_file),
        Endpoint("GET", "/console/{rest:path}", _not_found),
    ]
    return [replace(endpoint, render_error=partial(error_page, console)) for endpoint in all_endpoints]


def _with_navigation(
    console: Console, pending_plans: SharedQuery[Sequence[str]], endpoint: Endpoint
) -> Endpoint:
    """Wrap an endpoint to find what the navigation of each page shows: the stage and the pending plans.

    An automatic refresh omits the navigation, and needs no plans. Redirects stay in the stage.
    """

    async def handle(request: Request) -> Response:
        request.state.scope, request.state.pending_plans = requested_scope(request), ()
        if is_navigation(request):
            with contextlib.suppress(TimeoutError):
                tenant_ids = pending_plans.get(request.state.holder.tenant)
                request.state.pending_plans = await asyncio.wait_for(tenant_ids, _COUNT_TIMEOUT_SECONDS)
        if request.method == "POST":
            response = await submissions.submit_once(console, request, endpoint.handle)
        else:
            response = await endpoint.handle(request)
        if "location" in response.headers:
            response.headers["location"] = request.state.scope.keep(response.headers["location"])
        return response

    return replace(endpoint, handle=handle)


async def _list_pending_plans(console: Console, tenant: str) -> Sequence[str]:
    """Return the tenant ID of each pending plan."""
    query = Query(third_party_id=tenant, limit=MAX_LIMIT)
    try:
        page = await console.readers.call(console.plan_api.plans.page, query)
    except PlatformError:
        return ()
    return [plan["third_party_id"] for plan in page.plans]


async def _not_found(request: Request) -> Response:
    if not request.path_params["rest"]:
        return RedirectResponse(function_list.PATH)
    raise NotFound("the console has no page at this URL")


async def _static_file(request: Request) -> Response:
    asset = ASSETS.get(request.path_params["name"])
    if asset is None:
        raise NotFound("file not found")
    # A URL with `v` contains the content's digest and can be cached forever.
    cache_control = "public, max-age=31536000, immutable" if "v" in request.query_params else "no-store"
    return Response(asset.content, media_type=asset.media_type, headers={"cache-control": cache_control})
