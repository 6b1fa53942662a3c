"""The page that lists tenants with their quotas, usage and waiting outcomes."""

import asyncio
import datetime
from collections.abc import Awaitable
from typing import Final, TypeVar

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import PlatformError
from automation.functions.waiting_outcomes import WaitingOutcomes
from automation.quotas.tenant_records import State
from service.console_pages.responses import Console
from service.routes.routing import Endpoint

_PAGE_SIZE: Final = 25
_DAYS: Final = {"7d": 7, "30d": 30}
"""The longer periods of usage. The default is a day, because a report reads one object for each hour."""
_READ_SECONDS: Final = 15

Figures = TypeVar("Figures")


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def read_outcomes(scope: str) -> WaitingOutcomes:
        """As in the API, only a credential for all tenants sees them."""
        return WaitingOutcomes() if scope else await console.backlogs.read_outcomes()

    async def list_tenants(request: Request) -> Response:
        scope, after = request.state.holder.tenant, request.query_params.get("after", "")
        wanted = {name: request.query_params.get(name, "") for name in ("q", "tenant", "only", "since")}
        day_count = _DAYS.get(wanted["since"], 1)
        since = (
            None if wanted["since"] == "month" else console.plan_api.clock() - datetime.timedelta(day_count)
        )
        (usage, usage_problem), (waiting, outcomes_problem) = await asyncio.gather(
            _read_or_explain(console.tenant_list.read_usage(request, scope, since)),
            _read_or_explain(read_outcomes(scope)),
        )
        outcomes = {name: each for name, each in waiting.by_tenant.items() if each.count} if waiting else {}
        totals = {each["tenant"]: each for each in usage["tenants"]} if usage else {}
        rows = [
            row
            for row in await console.tenant_list.read(scope, also=[*outcomes, *totals])
            if row["tenant"] > after
            and wanted["tenant"] in ("", row["tenant"])
            and wanted["q"].casefold() in row["tenant"].casefold()
            and (wanted["only"] != "waiting" or row["tenant"] in outcomes)
            and (wanted["only"] != "held" or row["state"] == State.SUSPENDED or row["paused_functions"])
        ]
        return console.page(
            request,
            "tenants",
            place="tenants",
            rows=rows[:_PAGE_SIZE],
            has_more=len(rows) > _PAGE_SIZE,
            wanted=wanted,
            usage=usage,
            totals=totals,
            usage_problem=usage_problem,
            outcomes=outcomes,
            outcomes_problem=outcomes_problem,
        )

    return [Endpoint("GET", "/console/tenants", list_tenants)]


async def _read_or_explain(read: Awaitable[Figures]) -> tuple[Figures | None, str]:
    """Return figures, or why they are unknown. An operator must reach the page's actions without them."""
    try:
        return await asyncio.wait_for(read, _READ_SECONDS), ""
    except TimeoutError:
        return None, f"no response within {_READ_SECONDS} seconds"
    except PlatformError as error:
        return None, error.message
