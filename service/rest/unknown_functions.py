"""Endpoint that names the functions which are in the cluster, while the state does not know them."""

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from service.rest.authorization import Endpoint


def endpoints(automation: Automation) -> list[Endpoint]:
    """Return the endpoint."""

    async def unknown(request: Request) -> Response:
        found = sorted(automation.troubles.unknown)
        ids = [{"third_party_id": one.third_party_id, "parser_id": one.parser_id} for one in found]
        return JSONResponse({"functions": ids})

    return [Endpoint("GET", "/unknown-functions", unknown)]
