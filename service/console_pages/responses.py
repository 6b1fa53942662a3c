"""What all pages share: their frame, error pages, the form to sign in, redirects, links, and queries."""

import asyncio
import time
import urllib.parse
from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Generic, TypeVar

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from automation.errors import PlatformError
from automation.functions.status import Condition
from console.rendering import render
from service.errors import NotIdentified, Unauthorized, error_headers
from service.parts import Service
from service.responses import HTMLResponse

_LOCAL: Final = ("localhost", "127.0.0.1", "::1")
_TITLES: Final = {403: "Access denied", 404: "Not found", 429: "Too many requests"}

CONSOLE_HEADERS: Final[Mapping[str, str]] = {
    "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    "connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    "referrer-policy": "same-origin",
}
"""Headers of the console's pages, in place of those of all responses."""

Found = TypeVar("Found")

SHARED_SECONDS: Final = 1.0
"""How long a result is reused; tabs refresh every five seconds."""


def page(template: str, status: int = 200, **values: Any) -> Response:
    """Return a page of the console."""
    return HTMLResponse(render(template, **values), status, headers=CONSOLE_HEADERS)


def refusal(console: "Console", request: Request, error: PlatformError) -> Response:
    """Answer an error with a page; without a session it is the sign-in page."""
    if isinstance(error, Unauthorized):
        address = request.url.path + (f"?{request.url.query}" if request.url.query else "")
        if not isinstance(error, NotIdentified):
            return form(request, address, status=error.status)
        return form(request, address, problem=error.message, status=error.status, again=console.sign_out)
    title = _TITLES.get(error.status, "Request failed")
    correlation_id = "" if error.status == 404 else request.state.context.correlation_id
    answer = page("error", error.status, title=title, message=error.message, correlation_id=correlation_id)
    answer.headers.update(error_headers(error))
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


def is_opened(request: Request) -> bool:
    """Return whether somebody has asked for a page, and not the page that refreshes itself."""
    return request.headers.get("sec-fetch-mode", "navigate") == "navigate"


def filled(parameters: QueryParams) -> QueryParams:
    """Return the parameters with a value, because forms also send empty fields."""
    return QueryParams([(name, text) for name, text in parameters.multi_items() if text.strip()])


def page_after(path: str, given: Mapping[str, str], after: str, name: str = "continue") -> str:
    """Return the URL of the page that follows `after`; if that is empty, of the first page."""
    query = {**given, name: after}
    return f"{path}?{urllib.parse.urlencode({name: text for name, text in query.items() if text})}"


@dataclass(frozen=True, kw_only=True)
class Console(Service):
    """The service, as its pages use it."""

    conditions: Callable[[], Awaitable[Sequence[Condition]]]
    """Returns what is wrong with the environment."""

    @property
    def sign_out(self) -> str:
        """URL at which users of an identity provider sign out; empty: none."""
        return self.settings.identity.sign_out if self.settings.identity else ""

    def page(
        self, request: Request, template: str, error: PlatformError | None = None, **values: Any
    ) -> Response:
        """Answer with a page. After an error it has that one's status, and tells of it as `problems`."""
        usual = {
            "place": "functions",  # its entry in the navigation
            "holder": request.state.holder,
            "environment": self.settings.environment,
            "sign_out": self.sign_out,
            "undecided": request.state.undecided,
            "problems": problems_of(error),
        }
        answer = page(template, error.status if error else 200, **usual | values)
        if error:
            request.state.context.add_error(error)
            answer.headers.update(error_headers(error))
        return answer

    async def form(self, request: Request) -> Mapping[str, str]:
        """Return the fields of a form that are not empty, with LF in place of browsers' CR LF."""
        fields = urllib.parse.parse_qsl((await self.read(request)).decode("utf-8", "replace"))
        return {name: text.replace("\r\n", "\n") for name, text in fields}


def problems_of(error: PlatformError | None) -> tuple[str, ...]:
    """Return what a form says of an error."""
    return (error.details or (error.message,)) if error else ()


def redirect_to(address: str) -> Response:
    """Redirect the browser after a form, so that reloading the page does not send the form again."""
    return RedirectResponse(address, status_code=303, headers=CONSOLE_HEADERS)


class Shared(Generic[Found]):
    """Shares one query between tabs that ask for a page at about the same time. For one event loop."""

    def __init__(self, read: Callable[..., Awaitable[Found]]) -> None:
        self._read = read
        self._known: dict[Hashable, tuple[float, asyncio.Future[Found]]] = {}

    async def get(self, *asked: Hashable) -> Found:
        """Return the result of `read`, reused for a second. Raises its errors."""
        now = time.monotonic()
        for key, (began, reading) in list(self._known.items()):
            if now - began > SHARED_SECONDS and reading.done():
                del self._known[key]
        if asked not in self._known:
            self._known[asked] = now, asyncio.ensure_future(self._read(*asked))
        # A client that disconnects must not cancel the query for the others.
        return await asyncio.shield(self._known[asked][1])
