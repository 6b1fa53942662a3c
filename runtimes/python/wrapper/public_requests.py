"""Guards a public function: requests from outside are no events, and may need a token or a signature.

Such a request has passed the gateway for another host than the function's own in the cluster. Signatures are
those of https://www.standardwebhooks.com, as for the platform's events.
"""

import base64
import hmac
import re
import time
from collections.abc import Mapping

from .handlers import HandlerError
from .http11 import Request, Response
from .routes import problem
from .settings import Settings

_TOKEN = re.compile(r"[!-~]{16,}")
_KEY = re.compile(r"whsec_(?:[A-Za-z0-9+/]{4}){6,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
_TOLERANCE_SECONDS = 300


class Guard:
    """Raises HandlerError for tokens or keys that are missing or would be guessed."""

    def __init__(self, settings: Settings, environ: Mapping[str, str]) -> None:
        own = re.escape(f"{settings.function_name}.{settings.function_namespace}")
        self._inside = re.compile(rf"(?:\w+-)?{own}(?:\.svc(?:\.[\w.-]*)?|\.localhost)?(?::\d+)?", re.I)
        tokens = _secrets(environ, "FUNCTION_TOKEN_FROM", _TOKEN, "tokens of 16 characters or more")
        keys = _secrets(environ, "FUNCTION_SIGNATURE_FROM", _KEY, "whsec_ and base64 of 18 bytes or more")
        self._tokens = [each.encode() for each in tokens]
        self._keys = [base64.b64decode(each.removeprefix("whsec_")) for each in keys]

    def refusal(self, request: Request) -> Response | None:
        """Return the answer to a request by the gateway that must not go on; None: it may."""
        if self._inside.fullmatch(request.headers.get("host", "")):
            return None
        is_whole = request.headers.get("content-type", "").lower().startswith("application/cloudevents")
        if is_whole or any(name.startswith(("ce-", "ce_")) for name in request.headers):
            return problem(403, "CloudEvents do not come by a public address; send them to the platform")
        if not (self._tokens or self._keys) or self._has_token(request) or self._is_signed(request):
            return None
        if self._tokens:
            return problem(401, "send a valid token, as `Authorization: Bearer`", "WWW-Authenticate: Bearer")
        return problem(401, "sign the request as Standard Webhooks do, at most 5 minutes before")

    def _has_token(self, request: Request) -> bool:
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        shown = token.encode("latin-1", "replace")
        return scheme.lower() == "bearer" and any(hmac.compare_digest(shown, each) for each in self._tokens)

    def _is_signed(self, request: Request) -> bool:
        id_, at, signatures = (
            request.headers.get(f"webhook-{name}", "").encode("latin-1", "replace")
            for name in ("id", "timestamp", "signature")
        )
        if not (id_ and at.isdigit() and abs(float(at) - time.time()) <= _TOLERANCE_SECONDS):
            return False
        signed = b".".join((id_, at, request.body))
        right = [b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256")) for key in self._keys]
        return any(hmac.compare_digest(shown, each) for shown in signatures.split() for each in right)


def _secrets(environ: Mapping[str, str], setting: str, form: re.Pattern[str], allowed: str) -> list[str]:
    """Return the words of the variable that a setting names."""
    name = environ.get(setting)
    found = environ.get(name, "").split() if name else []
    if name and not (found and all(map(form.fullmatch, found))):
        raise HandlerError(f"{name} cannot guard the public address; allowed: {allowed}, parted by spaces")
    return found
