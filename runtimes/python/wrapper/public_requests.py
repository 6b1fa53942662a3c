"""Admits or rejects each request by its headers, before the body is read.

Requests to a public address are never events, and may need a token or a signature. Signatures follow
https://www.standardwebhooks.com, as for the platform's events.
"""

import base64
import functools
import re
import time
from collections.abc import Mapping

from .clients import Clients
from .handlers import HandlerError
from .http11 import Request, Response, has_body
from .request_origins import ORIGINAL_HOST, Origin, Origins
from .routes import HEALTH_PATHS, RESERVED_PREFIX, error_response
from .server import Admission
from .settings import Settings

_TOKEN = re.compile(r"[!-~]{16,}")
_KEY = re.compile(r"whsec_(?:[A-Za-z0-9+/]{4}){6,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
_SIGNATURE = re.compile(r"v1,[A-Za-z0-9+/]{43}=")
_TIMESTAMP = re.compile(r"[0-9]{1,15}")
_TOLERANCE_SECONDS = 300
_METHOD_OVERRIDES = ("x-http-method", "x-http-method-override", "x-method-override")
_UNKNOWN_HOST = "this function does not serve this host; list your own domains in FUNCTION_EXTRA_HOSTS"


class Guard:
    """Authenticates requests. Raises HandlerError for missing or weak tokens and keys.

    `is_application` means that the handler is a web application, which handles CORS preflights itself.
    """

    def __init__(self, settings: Settings, environ: Mapping[str, str], *, is_application: bool) -> None:
        self._origins = Origins(settings, environ)
        self._is_web, self._is_application = settings.web, is_application
        self._tokens = _read_secrets(
            environ, "FUNCTION_TOKEN_FROM", _TOKEN, "tokens of at least 16 characters"
        )
        self._keys = _read_secrets(
            environ, "FUNCTION_SIGNATURE_FROM", _KEY, "whsec_ followed by at least 18 bytes in base64"
        )
        self._admitted = Admission(shared_domain=self._origins.shared_domain)
        self._clients = Clients(environ)

    def admit(self, head: Request) -> Admission | Response:
        """Return the conditions under which a request is served, or the response that rejects it."""
        headers = head.headers
        origin = self._origins.classify(headers)
        if origin is Origin.UNKNOWN:
            return error_response(403, _UNKNOWN_HOST)
        self._clients.identify(headers, is_internal=origin is Origin.INTERNAL)
        is_direct = origin is Origin.INTERNAL and "x-forwarded-for" not in headers
        if (
            self._is_web
            and not is_direct
            and head.path.startswith(f"{RESERVED_PREFIX}/")
            and head.path != f"{RESERVED_PREFIX}/"
        ):
            # Not 404, which the control plane would mistake for the gateway's own response.
            return error_response(
                403,
                f"paths under {RESERVED_PREFIX}/ are reserved for the platform and not served through the "
                f"gateway",
            )
        if origin is Origin.INTERNAL:
            return self._admitted
        if not self._is_web and (head.path in HEALTH_PATHS or head.path == "/metrics"):
            return error_response(403, "health and metrics endpoints are not available on a public URL")
        is_structured = headers.get("content-type", "").lower().startswith("application/cloudevents")
        if is_structured or any(name.startswith(("ce-", "ce_")) for name in headers):
            return error_response(
                403, "CloudEvents are not accepted on a public URL; send them to the platform"
            )
        if ORIGINAL_HOST in headers:  # Hide the cluster-local host from the application.
            headers["host"] = headers[ORIGINAL_HOST]
        return self._authenticate(head)

    def _authenticate(self, head: Request) -> Admission | Response:
        headers = head.headers
        if not (self._tokens or self._keys) or self._has_token(headers):
            return self._admitted
        if _is_preflight(head):
            if self._is_application:
                return self._admitted._replace(is_preflight=True)
            return _allow_preflight(headers)
        if self._keys and (signatures := _offered_signatures(headers)):
            return self._admitted._replace(verify=functools.partial(self._verify, headers, signatures))
        return self._unauthorized()

    def _unauthorized(self) -> Response:
        cors = "Access-Control-Allow-Origin: *"  # Without it, a web page sees only a network error.
        if self._tokens:
            return error_response(
                401,
                "send a valid token in the `Authorization: Bearer` header",
                "WWW-Authenticate: Bearer",
                cors,
            )
        return error_response(
            401, "send a valid Standard Webhooks signature that is at most 5 minutes old", cors
        )

    def _has_token(self, headers: Mapping[str, str]) -> bool:
        scheme, _, token = headers.get("authorization", "").partition(" ")
        return scheme.lower() == "bearer" and _contains(self._tokens, token)

    def _verify(self, headers: Mapping[str, str], signatures: list[str], body: bytes) -> Response | None:
        """Return a rejection unless one of the signatures is valid for the body."""
        import hmac  # Imported lazily, because private functions do not need it.

        signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode("latin-1") + body
        for key in self._keys:
            digest = hmac.digest(base64.b64decode(key.removeprefix("whsec_")), signed, "sha256")
            if _contains(signatures, f"v1,{base64.b64encode(digest).decode()}"):
                return None
        return self._unauthorized()


def _contains(candidates: list[str], text: str) -> bool:
    """Compare in constant time. The candidates are ASCII."""
    import hmac  # Imported lazily, because private functions do not need it.

    return text.isascii() and any(hmac.compare_digest(text, candidate) for candidate in candidates)


def _offered_signatures(headers: Mapping[str, str]) -> list[str]:
    """Return the well-formed signatures of a request that has an ID and a recent timestamp."""
    timestamp = headers.get("webhook-timestamp", "")
    is_recent = _TIMESTAMP.fullmatch(timestamp) and abs(int(timestamp) - time.time()) <= _TOLERANCE_SECONDS
    if not (is_recent and headers.get("webhook-id")):
        return []
    return list(filter(_SIGNATURE.fullmatch, headers.get("webhook-signature", "").split()))


def _is_preflight(head: Request) -> bool:
    headers = head.headers
    return (
        head.method == "OPTIONS"
        and bool(headers.get("origin") and headers.get("access-control-request-method"))
        and not has_body(headers)
        and not any(name in headers for name in _METHOD_OVERRIDES)
    )


def _allow_preflight(headers: Mapping[str, str]) -> Response:
    """Respond to a preflight without running the handler, which might ignore the method.

    This grants nothing: the actual request needs its token, and the handler's CORS headers.
    """
    return Response(
        200,
        (
            "Access-Control-Allow-Origin: *",
            f"Access-Control-Allow-Methods: {headers['access-control-request-method']}",
            f"Access-Control-Allow-Headers: {headers.get('access-control-request-headers', '')}",
        ),
    )


def _read_secrets(
    environ: Mapping[str, str], setting: str, pattern: re.Pattern[str], allowed: str
) -> list[str]:
    """Return the space-separated values of the variable that a setting names."""
    name = environ.get(setting)
    values = environ.get(name, "").split() if name else []
    if name and not (values and all(map(pattern.fullmatch, values))):
        raise HandlerError(
            f"{name} is not a valid secret for the public URL; expected {allowed}, separated by spaces"
        )
    return values
