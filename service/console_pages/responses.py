"""Helpers for all pages: layout, error pages, the sign-in form, redirects, links and queries."""

import asyncio
import hashlib
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Generic, TypeVar

from starlette.datastructures import URL, QueryParams
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from automation.builds.queries import BuildQueries
from automation.builds.queue import BuildQueueReader
from automation.builds.uploads import CodeArchive
from automation.concurrency import large_payloads
from automation.durable.compatibility import CompatibilityChecker
from automation.errors import PlatformError
from automation.events.size_limits import MAX_EVENT_BYTES
from automation.events.string_formats import VARIABLE_NAME
from automation.functions.conditions import Condition
from automation.functions.remedies import RolloutConflict
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.function_lookups import FunctionLookups
from automation.invocations.invoker import Invoker
from automation.invocations.statistics import InvocationStatistics
from automation.invocations.subscribers import Subscribers
from automation.ports import ObjectStore
from automation.quotas.stage_expiries import Expiries
from automation.secrets.function_secrets import FunctionSecrets
from automation.secrets.secret_values import describe_short_value
from automation.status.backlogs import Backlogs
from automation.status.live_status import LiveStatus
from automation.tenants.manager import TenantManager
from automation.updates.event_queues import EventQueues
from service.console.advice import omit_asides
from service.console.forms import identify_forms
from service.console.rendering import render
from service.console.scope import Scope, format_url
from service.console_pages.remedies import select_remedies
from service.console_pages.scopes import requested_scope
from service.dependencies import ServiceDependencies
from service.http.errors import NotIdentified, Unauthorized, error_headers
from service.http.form_data import parse_form
from service.http.responses import HTMLResponse
from service.rest.functions import Describe
from service.rest.plans import PlanDependencies
from service.rest.runs import RunDependencies
from service.rest.tenants import TenantList
from service.rest.traces import FindTrace

INVOCATION_PATH: Final = "/console/call"
_LOCAL: Final = ("localhost", "127.0.0.1", "::1")
_TITLES: Final = {403: "Access denied", 404: "Not found", 429: "Too many requests"}

CONSOLE_HEADERS: Final[Mapping[str, str]] = {
    "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    "connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    "referrer-policy": "same-origin",
}
"""Headers of the console's pages, which override the default response headers."""

Result = TypeVar("Result")

CACHE_SECONDS: Final = 1.0
"""How long a result is cached. Open tabs refresh every five seconds."""


def page(request: Request, template: str, status: int = 200, **values: Any) -> Response:
    """Return a page of the console, whose links and forms stay in the request's scope."""
    scope: Scope = getattr(request.state, "scope", Scope())
    text = render(template, scope=scope, user=user_of(request), **values)
    return HTMLResponse(identify_forms(scope.keep_in_page(text)), status, headers=CONSOLE_HEADERS)


def user_of(request: Request) -> str:
    """Return an ID of the signed-in user that outlasts the session, or an empty string without one."""
    if not (holder := getattr(request.state, "holder", None)):
        return ""
    identity = holder.name, holder.tenant, holder.fingerprint, holder.stored and holder.stored.id
    return hashlib.sha256(ascii(identity).encode()).hexdigest()[:32]


def error_page(console: "Console", request: Request, error: PlatformError) -> Response:
    """Render an error as a page. Without a session, render the sign-in page."""
    if isinstance(error, Unauthorized):
        # A form's own URL is not a page, so the user returns to the page that has the form.
        is_form = request.method == "POST"
        url = URL(request.headers.get("referer", "/console")) if is_form else request.url
        address = url.path + (f"?{url.query}" if url.query else "")
        if not isinstance(error, NotIdentified):
            unsent = "Your session has expired, so nothing was changed. Sign in, and submit the form again."
            return sign_in_form(request, address, problem=unsent if is_form else "", status=error.status)
        return sign_in_form(
            request, address, problem=error.message, status=error.status, again=console.sign_out
        )
    title = _TITLES.get(error.status, "Request failed")
    correlation_id = "" if error.status == 404 else request.state.context.correlation_id
    values = {"message": omit_asides(error.message), "conflict": _conflict_of(request, error)}
    response = page(request, "error", error.status, title=title, correlation_id=correlation_id, **values)
    response.headers.update(error_headers(error))
    return response


def sign_in_form(
    request: Request, address: str, *, problem: str = "", status: int = 200, again: str = ""
) -> Response:
    """Render the sign-in page, which redirects to `address` afterwards.

    `again` is the identity provider's sign-out URL, which lets the user start a new session.
    """
    return page(
        request, "sign_in", status, next=address, problem=problem, again=again, trusted=_is_trusted(request)
    )


def _is_trusted(request: Request) -> bool:
    """Return whether the connection is secure enough for the browser to store a session cookie.

    Browsers since 2023 send `Sec-Fetch-Site` only over such connections. The scheme is unreliable behind a
    proxy that terminates TLS.
    """
    has_fetch_metadata = "sec-fetch-site" in request.headers
    return has_fetch_metadata or request.url.scheme == "https" or request.url.hostname in _LOCAL


def is_navigation(request: Request) -> bool:
    """Return whether a user opened the page, as opposed to an automatic refresh."""
    return request.headers.get("sec-fetch-mode", "navigate") == "navigate"


def without_empty(parameters: QueryParams) -> QueryParams:
    """Drop the parameters that have no value, because forms also send empty fields."""
    return QueryParams([(name, text) for name, text in parameters.multi_items() if text.strip()])


def page_after(path: str, parameters: Mapping[str, str], after: str, name: str = "continue") -> str:
    """Return the URL of the page that follows `after`, or of the first page if `after` is empty."""
    return format_url(path, **{**parameters, name: after})


@dataclass(frozen=True, kw_only=True)
class Console(ServiceDependencies):
    """The components that pages use, with helpers for rendering and forms."""

    objects: ObjectStore
    run_api: RunDependencies
    plan_api: PlanDependencies
    tenant_list: TenantList
    tenants: TenantManager
    backlogs: Backlogs
    durable_checks: CompatibilityChecker
    live_status: LiveStatus
    lookups: FunctionLookups
    code: CodeArchive
    builds: BuildQueries
    build_queue: BuildQueueReader
    event_queues: EventQueues
    subscribers: Subscribers
    custom_events: CustomEventRouter
    secrets: FunctionSecrets
    issue_token: Callable[[Request, Mapping[str, Any]], Awaitable[Mapping[str, Any]]]
    stage_expiries: Expiries
    invoker: Invoker
    check_drift: Describe
    find_trace: FindTrace
    require_statistics: Callable[[], InvocationStatistics]
    """Raises DependencyUnavailable if there are no invocation metrics."""
    conditions: Callable[[str, str], Awaitable[Sequence[Condition]]]
    """See `EnvironmentStatus.conditions`."""

    @property
    def sign_out(self) -> str:
        """The identity provider's sign-out URL, or an empty string if there is none."""
        return self.settings.identity.sign_out if self.settings.identity else ""

    def offers_token(self, request: Request) -> bool:
        """Return whether a request is from an SSO user who may create an API token."""
        return bool(
            self.settings.identity and self.settings.identity.tokens and request.state.holder.identified
        )

    def page(
        self, request: Request, template: str, error: PlatformError | None = None, **values: Any
    ) -> Response:
        """Render a page. With an error, use its status and pass its details as `problems`.

        A page whose URL does not name its stage passes `scope`. `given` has the submitted form, if any.
        """
        if error and request.method == "POST":  # The stage that the form has named may be the mistake.
            request.state.scope = requested_scope(request)
        scope = request.state.scope = values.pop("scope", request.state.scope)
        pending = Counter(map(scope.includes, request.state.pending_plans))
        key = request.query_params.get("short", "")
        defaults = {
            "place": "functions",  # The active navigation entry.
            "holder": request.state.holder,
            "select_remedies": select_remedies,
            "environment": self.settings.environment,
            "sign_out": self.sign_out,
            "offers_token": self.offers_token(request),
            "given": getattr(request.state, "form", {}),
            "undecided": pending[True],
            "undecided_elsewhere": pending[False],
            "problems": problems_of(error),
            # The form of a secret redirects to one of several pages.
            "secret_warning": describe_short_value(key) if VARIABLE_NAME.accepts(key) else "",
            "conflict": _conflict_of(request, error),
        }
        response = page(request, template, error.status if error else 200, **defaults | values)
        if error:
            request.state.context.add_error(error)
            response.headers.update(error_headers(error))
        return response

    async def read_expiry(self, scope: Scope) -> str:
        """Return when a stage expires, or an empty string if it is permanent or that is unknown."""
        if scope.is_production:
            return ""
        try:
            expiry = await self.readers.call(self.stage_expiries.read, scope.tenant_id)
        except PlatformError:
            return ""
        return expiry.at.isoformat() if expiry else ""

    async def form(self, request: Request) -> Mapping[str, str]:
        """Return a form's fields, with CRLF line endings converted to LF."""
        if not hasattr(request.state, "form"):
            # Percent-encoding can triple a payload.
            limit = {"limit_bytes": 3 * MAX_EVENT_BYTES} if request.url.path == INVOCATION_PATH else {}
            body = await self.read(request, **limit)
            large_payloads.admit(len(body))
            request.state.form = await large_payloads.run(len(body), parse_form, body)
        return dict(request.state.form)


def problems_of(error: PlatformError | None) -> tuple[str, ...]:
    """Return an error's messages for a form."""
    return tuple(map(omit_asides, error.details or (error.message,))) if error else ()


def _conflict_of(request: Request, error: PlatformError | None) -> RolloutConflict | None:
    """Return an error that has remedies, if the user may apply them."""
    return error if isinstance(error, RolloutConflict) and "deploy" in request.state.holder.rights else None


def redirect_to(address: str) -> Response:
    """Redirect the browser after a form, so that reloading the page does not send the form again."""
    return RedirectResponse(address, status_code=303, headers=CONSOLE_HEADERS)


class SharedQuery(Generic[Result]):
    """Shares one query between concurrent requests for a page. Not thread-safe."""

    def __init__(self, read: Callable[..., Awaitable[Result]]) -> None:
        self._read = read
        self._cache: dict[Hashable, tuple[float, asyncio.Future[Result]]] = {}

    async def get(self, *arguments: Hashable) -> Result:
        """Return the result of `read`, cached for one second. Its errors are propagated."""
        now = time.monotonic()
        for key, (started_at, future) in list(self._cache.items()):
            if now - started_at > CACHE_SECONDS and future.done():
                del self._cache[key]
        if arguments not in self._cache:
            self._cache[arguments] = now, asyncio.ensure_future(self._read(*arguments))
        # A client that disconnects must not cancel the query for the others.
        return await asyncio.shield(self._cache[arguments][1])
