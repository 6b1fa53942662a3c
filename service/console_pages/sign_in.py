"""Pages to sign in with a token or a single-use link, and to sign out."""

import re
import urllib.parse
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.concurrency import requesters
from service.auth.sessions import COOKIE, SESSION_SECONDS, Sessions, require_same_origin
from service.auth.tokens import READ
from service.console_pages.responses import Console, redirect_to, sign_in_form
from service.http.errors import AccessDenied, Unauthorized
from service.http.rate_limits import FairRate
from service.routes.routing import Endpoint

SIGN_IN: Final = "/console/sign-in"
SIGN_OUT: Final = "/console/sign-out"
HOME: Final = "/console"

_REDIRECT_TARGET: Final = re.compile(r"/console([/?][\x21-\x7e]*)?")
"""Allowed targets of the redirect after sign-in."""


def endpoints(console: Console, sessions: Sessions, rate: FairRate) -> list[Endpoint]:
    """Return the endpoints."""

    async def is_signed_in(request: Request) -> bool:
        await sessions.load(request.cookies.get(COOKIE, ""))
        try:
            sessions.holder(request.cookies.get(COOKIE, ""), READ)
        except Unauthorized:
            return False
        return True

    async def arrive(request: Request) -> Response:
        """Redirect to the requested page, or report that the browser did not store the cookie."""
        address = _safe_redirect(request.query_params.get("next", HOME))
        if not await is_signed_in(request):
            problem = "Your browser did not store the session cookie. Use HTTPS and allow cookies."
            return sign_in_form(request, address, problem=problem if "next" in request.query_params else "")
        return redirect_to(address)

    async def sign_in(request: Request) -> Response:
        require_same_origin(request.headers)
        fields = await console.form(request)
        address = _safe_redirect(fields.get("next", HOME))
        ticket = fields.get("ticket")
        await sessions.load(ticket or fields.get("token", ""))
        try:
            value = sessions.redeem(ticket) if ticket else sessions.create(fields.get("token", ""))
        except (Unauthorized, AccessDenied) as error:
            if ticket and await is_signed_in(request):  # The user clicked the link a second time.
                return redirect_to(address)
            request.state.context.add_error(error)
            return sign_in_form(request, address, problem=error.message, status=error.status)
        # Checked after the token, so that anonymous clients cannot exhaust the rate limit.
        rate.admit(requesters.of_credential(sessions.holder(value, READ).tenant))
        response = redirect_to(f"{SIGN_IN}?{urllib.parse.urlencode({'next': address})}")
        response.set_cookie(
            COOKIE, value, max_age=SESSION_SECONDS, secure=True, httponly=True, samesite="lax"
        )
        return response

    async def sign_out(request: Request) -> Response:
        require_same_origin(request.headers)
        response = redirect_to(HOME)
        response.delete_cookie(COOKIE, secure=True, httponly=True, samesite="lax")
        return response

    async def home(request: Request) -> Response:
        """Redirect the root URL to the console."""
        return redirect_to(HOME)

    return [
        Endpoint("GET", "/", home),
        Endpoint("GET", SIGN_IN, arrive),
        Endpoint("POST", SIGN_IN, sign_in),
        Endpoint("POST", SIGN_OUT, sign_out),
    ]


def _safe_redirect(text: str) -> str:
    return text if _REDIRECT_TARGET.fullmatch(text) else HOME
