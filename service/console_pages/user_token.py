"""The page on which an SSO user creates a short-lived API token."""

from typing import Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from components.settings.token_rules import TOKENS
from service.console_pages.responses import Console
from service.rest import parameters
from service.routes.routing import Endpoint

PATH: Final = "/console/token"
MAX_HOURS: Final = 12
"""The control plane does not learn when the identity provider removes a user."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def handle(request: Request) -> Response:
        permissions = [name for name in request.state.holder.sorted_permissions if name != TOKENS]
        token = None
        if request.method == "POST":
            if not console.offers_token(request):
                raise InvalidEvent("only SSO users can create a token here, and only with identityTokens")
            form = QueryParams(hours=(await console.form(request)).get("hours", str(MAX_HOURS)))
            fields = parameters.validate(form, {"hours": parameters.integer_range(MAX_HOURS)})
            seconds = int(fields["hours"]) * 3600
            token = await console.issue_token(
                request, {"name": "sso", "rights": permissions, "ttl_seconds": seconds}
            )
        return console.page(
            request, "user_token", place="token", permissions=permissions, token=token, max_hours=MAX_HOURS
        )

    return [Endpoint("GET", PATH, handle), Endpoint("POST", PATH, handle)]
