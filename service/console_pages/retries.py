"""The pages that confirm the retry of all failures of a function, and report its result."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent
from service.console_pages.function_heading import FUNCTION_PATH, load_heading
from service.console_pages.responses import Console
from service.rest.parameters import function_from_path
from service.rest.retries import retry_all
from service.routes.routing import Endpoint

PATH: Final = f"{FUNCTION_PATH}/retry"


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def confirm(request: Request) -> Response:
        heading = await load_heading(console, request)
        preview = await retry_all(console.run_api, request, function_from_path(request), dry_run=True)
        return console.page(request, "failed_calls_confirmation", **heading, preview=preview)

    async def retry(request: Request) -> Response:
        heading = await load_heading(console, request)
        # The token excludes what has failed since the confirmed number was shown.
        if not (after := (await console.form(request)).get("continue")):
            raise InvalidEvent("this retry was not confirmed; choose Retry all on the function's page")
        report = await retry_all(console.run_api, request, function_from_path(request), after=after)
        return console.page(request, "failed_calls_report", **heading, report=report)

    return [Endpoint("GET", PATH, confirm), Endpoint("POST", PATH, retry)]
