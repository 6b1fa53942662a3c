"""The page that lists tenants with their quotas and usage."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from service.console_pages.responses import Console
from service.routes.routing import Endpoint

_PAGE_SIZE: Final = 25


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def list_tenants(request: Request) -> Response:
        text, after = (request.query_params.get(name, "") for name in ("q", "after"))
        tenants = await console.tenant_list.read(request.state.holder.tenant)
        rows = [
            row for row in tenants if row["tenant"] > after and text.casefold() in row["tenant"].casefold()
        ]
        has_more = len(rows) > _PAGE_SIZE
        return console.page(
            request, "tenants", place="tenants", rows=rows[:_PAGE_SIZE], text=text, has_more=has_more
        )

    return [Endpoint("GET", "/console/tenants", list_tenants)]
