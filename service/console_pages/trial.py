"""The page of a function's latest trial: each call that new code does not answer the same."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.functions.status import Reason, status_of
from service.console_pages.function import FUNCTION_PATH
from service.console_pages.responses import Console
from service.rest.authorization import Endpoint
from service.rest.functions import described, trial_of
from service.rest.parameters import function_of

PATH: Final = f"{FUNCTION_PATH}/trial"


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def show(request: Request) -> Response:
        function = function_of(request)
        found = await described(function, console.automation.describe)
        waits = status_of(found).first(Reason.TRIED)
        return console.page(
            request,
            "trial",
            name=str(function),
            trial=await trial_of(console.automation, request, found),
            ways=[one for one in waits.remedies if one.event] if waits else [],
        )

    return [Endpoint("GET", PATH, show)]
