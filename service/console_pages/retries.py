"""The pages that confirm the retry of all failures of a function, and show its progress."""

from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.runs import RetryProblemJson
from automation.errors import InvalidEvent
from service.console_pages.function_heading import FUNCTION_PATH, load_heading
from service.console_pages.responses import Console
from service.rest.parameters import function_from_path
from service.rest.retries import retry_all
from service.routes.routing import Endpoint

PATH: Final = f"{FUNCTION_PATH}/retry"
STEP_SECONDS: Final = 3.0
"""How long a request works before the page shows the progress."""
_MAX_LISTED: Final = 50
"""How many failed or skipped events are named. Each step's form passes them on."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def confirm(request: Request) -> Response:
        heading = await load_heading(console, request)
        preview = await retry_all(console.run_api, request, function_from_path(request), dry_run=True)
        return console.page(request, "failed_calls_confirmation", **heading, preview=preview)

    async def retry(request: Request) -> Response:
        heading, fields = await load_heading(console, request), await console.form(request)
        # The token excludes what has failed since the confirmed number was shown.
        if not (after := fields.get("continue")):
            raise InvalidEvent("this retry was not confirmed; choose Retry all on the function's page")
        function = function_from_path(request)
        report = await retry_all(console.run_api, request, function, after=after, seconds=STEP_SECONDS)
        problems = [
            *fields.get("listed", "").splitlines(),
            *map(_format_problem, report["failures"] + report["skipped"]),
        ]
        return console.page(
            request, "failed_calls_report", **heading, report=report, listed=problems[:_MAX_LISTED]
        )

    return [Endpoint("GET", PATH, confirm), Endpoint("POST", PATH, retry)]


def _format_problem(problem: RetryProblemJson) -> str:
    """Return a line with the run's ID, the event's ID and the message, separated by tabs."""
    texts = problem["run_id"], (problem["event_id"] or problem["run_id"])[:60], problem["message"][:160]
    return "\t".join(" ".join(text.split()) for text in texts)
