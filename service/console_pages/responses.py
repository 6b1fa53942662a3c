"""Answers of all pages: error pages, the form to sign in, redirects, and links within lists."""

import urllib.parse
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from automation.app import Automation
from automation.errors import PlatformError
from automation.functions.status import Condition
from console.rendering import render
from service.errors import NotIdentified, Unauthorized, error_headers
from service.event_handler import CloudEventHandler
from service.metrics import Metrics
from service.readiness import Health
from service.request_context import RequestContext
from service.rest.authorization import Handle
from service.rest.dead_letter_forwarding import DeadLetters
from service.security_headers import CONSOLE_HEADERS

_LOCAL: Final = ("localhost", "127.0.0.1", "::1")
_TITLES: Final = {403: "Not allowed", 404: "Not found", 429: "Too many requests"}

ReadBody = Callable[[Request], Awaitable[bytes]]


def page(template: str, status: int = 200, **values: Any) -> Response:
    """Return a page of the console."""
    return HTMLResponse(render(template, **values), status, headers=CONSOLE_HEADERS)


def refusing(handle: Handle) -> Handle:
    """Answer errors of an endpoint with a page; without a session it is the sign-in page."""

    async def answer(request: Request) -> Response:
        def refuse(error: PlatformError, context: RequestContext) -> Response:
            if isinstance(error, Unauthorized):
                address = request.url.path + (f"?{request.url.query}" if request.url.query else "")
                if not isinstance(error, NotIdentified):
                    return form(request, address, status=error.status)
                again = request.app.state.sign_out
                return form(request, address, problem=error.message, status=error.status, again=again)
            title = _TITLES.get(error.status, "This did not work")
            answer = page(
                "error",
                error.status,
                title=title,
                message=error.message,
                correlation_id=context.correlation_id,
            )
            answer.headers.update(error_headers(error))
            return answer

        request.scope["refuse"] = refuse
        return await handle(request)

    return answer


def form(
    request: Request, address: str, *, problem: str = "", status: int = 200, again: str = ""
) -> Response:
    """Return the sign-in page, which then redirects to an address.

    `again` is where the identity provider's session ends, so that the next page begins another one.
    """
    return page("sign_in", status, next=address, problem=problem, again=again, trusted=_is_trusted(request))


def _is_trusted(request: Request) -> bool:
    """Return whether the browser will keep a session cookie, which needs a trusted connection.

    Browsers send `Sec-Fetch-Site` only over these, but not those before 2023. The scheme does not count
    behind a proxy that terminates TLS.
    """
    named = "sec-fetch-site" in request.headers
    return named or request.url.scheme == "https" or request.url.hostname in _LOCAL


def filled(parameters: QueryParams) -> QueryParams:
    """Return the parameters with a value, because forms also send empty fields."""
    return QueryParams([(name, text) for name, text in parameters.multi_items() if text.strip()])


def page_after(path: str, given: Mapping[str, str], after: str, name: str = "continue") -> str:
    """Return the URL of the page that follows `after`; if that is empty, of the first page."""
    query = {**given, name: after}
    return f"{path}?{urllib.parse.urlencode({name: text for name, text in query.items() if text})}"


@dataclass(frozen=True, kw_only=True)
class Console:
    """Parts of the service that the pages use."""

    automation: Automation
    cloud_events: CloudEventHandler
    letters: DeadLetters
    read: ReadBody
    environment: str
    health: Health
    conditions: Callable[[], Awaitable[Sequence[Condition]]]
    """Returns what is wrong with the environment."""
    metrics: Metrics
    sign_out: str = ""
    """URL at which users of an identity provider sign out; empty: none."""

    def page(
        self, request: Request, template: str, *, place: str = "functions", status: int = 200, **values: Any
    ) -> Response:
        """Answer with a page; `place` is its entry in the navigation."""
        return page(
            template,
            status,
            place=place,
            holder=request.state.holder,
            environment=self.environment,
            sign_out=self.sign_out,
            undecided=request.state.undecided,
            **values,
        )

    async def form(self, request: Request) -> Mapping[str, str]:
        """Return the fields of a submitted form that are not empty."""
        return form_of(await self.read(request))


def form_of(body: bytes) -> dict[str, str]:
    """Return the fields of a form, with LF in place of the CR LF that browsers send."""
    fields = urllib.parse.parse_qsl(body.decode("utf-8", "replace"))
    return {name: text.replace("\r\n", "\n") for name, text in fields}


def redirect_to(address: str) -> Response:
    """Redirect the browser after a form, so that reloading the page does not send the form again."""
    return RedirectResponse(address, status_code=303, headers=CONSOLE_HEADERS)
