"""The list of stages, which is also the content of the stage switcher, and the releases of one stage.

Listing stages lists all functions. So the switcher loads this page when it is opened, and other pages do not
pay for it.
"""

import itertools
from collections import Counter
from dataclasses import dataclass
from functools import partial
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.stages.inventory import Stage
from service.console.scope import Scope
from service.console_pages.function_list import Row, map_problems, read_summaries
from service.console_pages.responses import Console, SharedQuery
from service.routes.routing import Endpoint

MAX_RELEASES: Final = 30

_PATHS: Final = {
    "releases": "/console/releases",
    "runs": "/console/runs",
    "plans": "/console/plans",
    "failed": "/console/dead-letters",
    "events": "/console/events",
}
"""The pages that stay open when the user switches to another stage, by their entry in the navigation."""


@dataclass(frozen=True, kw_only=True)
class StageRow:
    """A stage in the list."""

    scope: Scope
    stage: Stage
    problems: int
    """The number of its functions that need attention."""

    @property
    def order(self) -> tuple[str, bool, tuple[str, bool, str]]:
        """The sort key: a tenant's previews follow its permanent stages."""
        return self.scope.tenant, self.stage.expires_at is not None, self.scope.order


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    manager = console.plan_api.stages
    lists = SharedQuery(partial(read_summaries, console))
    releases = SharedQuery(partial(manager.list_releases, skip_unreadable=True))

    async def render_stages(request: Request, place: str) -> Response:
        tenant = request.state.holder.tenant
        summaries = await lists.get(tenant)  # First, so that listing the stages finds all entries cached.
        problems = Counter(summary["third_party_id"] for summary in summaries if Row(summary).why)
        rows = (
            StageRow(scope=Scope(tenant_id), stage=stage, problems=problems[tenant_id])
            for tenant_id, stage in (await manager.list_stages(tenant, skip_unreadable=True)).items()
        )
        by_tenant = itertools.groupby(sorted(rows, key=lambda row: row.order), lambda row: row.scope.tenant)
        return console.page(
            request,
            "stages",
            place=place,
            tenants={name: list(group) for name, group in by_tenant},
            link=partial(_link_to, place),
        )

    async def list_stages(request: Request) -> Response:
        return await render_stages(request, request.query_params.get("page", ""))

    async def list_releases(request: Request) -> Response:
        if not (scope := request.state.scope):
            return await render_stages(request, "releases")
        found = await releases.get(scope.tenant_id)
        summaries = await lists.get(request.state.holder.tenant)
        rows = (Row(summary) for summary in summaries if scope.includes(summary["third_party_id"]))
        return console.page(
            request, "releases", place="releases", releases=found[:MAX_RELEASES], reasons=map_problems(rows)
        )

    return [
        Endpoint("GET", "/console/stages", list_stages),
        Endpoint("GET", _PATHS["releases"], list_releases),
    ]


def _link_to(place: str, scope: Scope) -> str:
    """Return the URL of an entry of the navigation in another scope, or else of its start page."""
    if place == "secrets" and scope:
        return f"/console/tenants/{scope.tenant_id}/secrets"
    if place not in _PATHS or (place == "releases" and not scope):
        return scope.home
    return scope.url(_PATHS[place], all="true" if place == "runs" else "")
