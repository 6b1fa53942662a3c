"""Pages to sign in with a token or the ticket of a link, and to sign out."""

import re
import urllib.parse
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from service.console_pages.responses import Console, form, redirect_to
from service.errors import AccessDenied, Unauthorized
from service.rate_limits import ReadRate
from service.routing import Endpoint
from service.sessions import COOKIE, SECONDS, Sessions, require_own_page
from service.tokens import READ

SIGN_IN: Final = "/console/sign-in"
SIGN_OUT: Final = "/console/sign-out"
HOME: Final = "/console"

_OURS: Final = re.compile(r"/console([/?][\x21-\x7e]*)?")
"""Allowed targets of the redirect after sign-in."""


def endpoints(console: Console, sessions: Sessions, rate: ReadRate) -> list[Endpoint]:
    """Return the endpoints."""

    def is_signed_in(request: Request) -> bool:
        try:
            sessions.holder(request.cookies.get(COOKIE, ""), READ)
        except Unauthorized:
            return False
        return True

    async def arrive(request: Request) -> Response:
        """Redirect to the wanted page; a browser that arrives without the new cookie has not kept it."""
        address = _address(request.query_params.get("next", HOME))
        if not is_signed_in(request):
            problem = "Your browser did not store the session cookie. Use HTTPS and allow cookies."
            return form(request, address, problem=problem if "next" in request.query_params else "")
        return redirect_to(address)

    async def sign_in(request: Request) -> Response:
        require_own_page(request.headers)
        given = await console.form(request)
        address = _address(given.get("next", HOME))
        ticket = given.get("ticket")
        try:
            value = sessions.redeem(ticket) if ticket else sessions.begin(given.get("token", ""))
        except (Unauthorized, AccessDenied) as error:
            if ticket and is_signed_in(request):  # a second click on the link
                return redirect_to(address)
            request.state.context.add_error(error)
            return form(request, address, problem=error.message, status=error.status)
        rate.admit()  # as everywhere after the token, or strangers would use up the readers' rate
        answer = redirect_to(f"{SIGN_IN}?{urllib.parse.urlencode({'next': address})}")
        answer.set_cookie(COOKIE, value, max_age=SECONDS, secure=True, httponly=True, samesite="lax")
        return answer

    async def sign_out(request: Request) -> Response:
        require_own_page(request.headers)
        answer = redirect_to(HOME)
        answer.delete_cookie(COOKIE, secure=True, httponly=True, samesite="lax")
        return answer

    async def home(request: Request) -> Response:
        """Lead those who type the service's address only."""
        return redirect_to(HOME)

    return [
        Endpoint("GET", "/", home),
        Endpoint("GET", SIGN_IN, arrive),
        Endpoint("POST", SIGN_IN, sign_in),
        Endpoint("POST", SIGN_OUT, sign_out),
    ]


def _address(text: str) -> str:
    return text if _OURS.fullmatch(text) else HOME
