"""Endpoint that shows name and rights of the token in use, and the environment."""

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from service import VERSION
from service.rest.authorization import Endpoint


def endpoints(environment: str, namespace: str) -> list[Endpoint]:
    """Return the endpoint."""

    async def whoami(request: Request) -> Response:
        holder = request.state.holder
        return JSONResponse(
            {
                "name": holder.name or None,
                "rights": holder.sorted_rights,
                "environment": environment,
                "namespace": namespace,
                "version": VERSION,
            }
        )

    return [Endpoint("GET", "/whoami", whoami)]
