"""Responses of the service: what they have, their errors, and when a request is sent again."""

import contextlib
import http.client
import json
import re
import socket
import ssl
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kn_lambda.errors import CommandError, Exit
from service import VERSION

_LISTS: Final = {
    "functions": "ls",
    "builds": "build ls",
    "plans": "approve",
    "runs": "runs ls",
    "api": "dlq ls",
}
"""Commands that list the objects of a path."""
_REQUESTS: Final = re.compile(r"; GET /\S+ (?:lists|finds) [^;.]+")
"""Advice for users of the REST API. The hints below have the commands for the same."""
_SHOWN: Final = 300
_NO_PATH: Final = "at this path"
"""Tells a path that is not served from an object that does not exist, in every release."""
_MEANINGS: Final = {
    401: "authentication failed: the control plane does not recognize this token",
    403: "permission denied by the control plane",
    413: "the request is too large for the control plane or for a proxy in front of it",
}
"""For responses without a text of the service's own."""
_STATUSES: Final = {
    400: Exit.MISUSED,
    401: Exit.UNREACHED,
    403: Exit.UNREACHED,
    404: Exit.UNKNOWN,
    412: Exit.WAITS,
    413: Exit.MISUSED,
    422: Exit.UNKNOWN,
}
PATIENCE_SECONDS: Final = 60.0
"""Seconds for which a request is sent again."""
SILENCE_SECONDS: Final = 5.0
"""Seconds without an answer after which the user is told of it."""
UPLOADS: Final = 3
"""Maximum number of times that a file is sent."""
ALIVE_SECONDS: Final = 5.0
"""Seconds after which a stream that breaks off counts as one that had worked."""
NOBODY: Final = (socket.gaierror, ssl.SSLCertVerificationError, ConnectionRefusedError)
"""Errors that are final unless the service has answered this command before."""
_LONGEST_PAUSE: Final = 2.0
_GATEWAYS: Final = (502, 503, 504)
"""Statuses with which load balancers answer while the service is away."""


@dataclass(frozen=True)
class Answer:
    """Response of the service, or of what is before it."""

    status: int
    headers: Mapping[str, str]
    """Headers by lower-case name."""
    body: bytes
    request: str
    """Method and URL."""

    def json(self) -> dict[str, Any]:
        """Return the body's object. Raises CommandError without one, and for fields that it lacks."""
        with contextlib.suppress(ValueError):
            found = json.loads(self.body, object_hook=lambda fields: _Fields(fields, self))
            if isinstance(found, dict):
                return found
        raise self.unexpected("a JSON object")

    def unexpected(self, wanted: str) -> CommandError:
        """Return the error for a response that lacks what the service always has."""
        text = " ".join(self.body[: 2 * _SHOWN].decode(errors="replace").split())
        came = text[:_SHOWN] + "…" * (len(text) > _SHOWN) or "an empty body"
        return _Unexpected(
            f"{self.request} returned {self.status} without {wanted}: {came}\n  this address may belong "
            "to another server, or to a release that kn-lambda does not support",
            Exit.UNREACHED,
            "set the control plane's address with --server, KN_LAMBDA_SERVER or `context set`",
        )

    def field(self, name: str) -> Any:
        """Return a field of a body that may be anything, as those of errors are; None without it."""
        try:
            return self.json().get(name)
        except CommandError:
            return None

    @property
    def is_page(self) -> bool:
        """Whether it is for a browser: the service has no such answers but those of the console."""
        return "html" in self.headers.get("content-type", "")

    @property
    def is_not_understood(self) -> bool:
        """Whether the service knows no such request, or not all that is in it."""
        return self.status in (400, 405) or (self.status == 404 and _NO_PATH in self.reason)

    @property
    def reason(self) -> str:
        """The service's own text; empty if there is none."""
        return str(self.field("error") or "")


class _Unexpected(CommandError, KeyError):
    """A response lacks something. Code that can do without a field expects a KeyError."""


class _Fields(dict[str, Any]):
    """An object of a response. It knows that response, so no command has to check what it reads."""

    def __init__(self, fields: Mapping[str, Any], answer: Answer) -> None:
        super().__init__(fields)
        self._answer = answer

    def __missing__(self, name: str) -> Any:
        raise self._answer.unexpected(f"the field `{name}`")


def refusal(answer: Answer, path: str) -> CommandError:
    """Return the error for a response."""
    message = _REQUESTS.sub("", answer.reason or _meaning(answer))
    details = [text for text in answer.field("details") or () if text not in message]
    message = "\n  ".join([message, *map(str, details)])
    # No log tells more of what is not there.
    if answer.status != 404 and (correlation := answer.field("correlation_id")):
        message += f"\n  (correlation ID {correlation})"
    hints = {
        401: "login",
        403: "ask another user whose token has the `approve` permission"
        if path.startswith("/plans")
        else "doctor",
        404: _list_for(path),
        412: "plan",
        413: "exclude files with .funcignore, or raise the proxy's request size limit"
        if "/code/" in path
        else "",
    }
    other = Exit.UNREACHED if answer.status == 429 or answer.status >= 500 else Exit.FAILED
    return CommandError(message, _STATUSES.get(answer.status, other), hints.get(answer.status, ""))


def not_ours(answer: Answer, url: str) -> CommandError:
    """Return the error for a redirect or a page: something else has answered in the service's place."""
    place = answer.headers.get("location", "")
    what = f"redirects to {place}" if place else "returned an HTML page"
    return CommandError(
        f"{url} {what}",
        Exit.UNREACHED,
        "use --server or `context set` to set a control plane address that is not behind a sign-in proxy",
    )


def _list_for(path: str) -> str:
    """Return the command that lists what there is instead."""
    parts = path.split("/")
    return f"history {'/'.join(parts[2:4])}" if "revisions" in parts[4:] else _LISTS.get(parts[1], "")


def _meaning(answer: Answer) -> str:
    if text := _MEANINGS.get(answer.status):
        return text
    phrase = http.client.responses.get(answer.status, "")
    said = answer.body.decode(errors="replace")
    shown = f": {said[:_SHOWN]}" if said.strip() and not (answer.is_page or said.startswith("{")) else ""
    return f"the control plane returned {answer.status} {phrase}".rstrip() + shown


def is_away(answer: Answer) -> bool:
    """Return whether something before the service says that it does not answer just now."""
    return answer.status in _GATEWAYS and "ce-type" not in answer.headers and not answer.reason


def asked_seconds(answer: Answer) -> float | None:
    """Return the seconds after which an answer asks for another try; None: it does not."""
    text = answer.headers.get("retry-after", "")
    return float(text) if text.isdecimal() else None


def is_temporary(answer: Answer) -> bool:
    """Return whether the same request may succeed a little later."""
    return is_away(answer) or (asked_seconds(answer) is not None and answer.status != 403)


class Patience:
    """The pauses between the tries of one request, for at most a minute in all."""

    def __init__(self, say: Callable[[str], None]) -> None:
        """`say` takes the message for the user."""
        self._say = say
        self._began = time.monotonic()
        self._told = False
        self.tries = 0
        """Number of failed tries."""

    def pause(self, why: str, seconds: float | None = None) -> bool:
        """Wait, for so many seconds if the server asked for them; return False instead if the time is up."""
        self.tries += 1
        wait = min(_LONGEST_PAUSE, 0.1 * 2**self.tries) if seconds is None else seconds
        passed = time.monotonic() + wait - self._began
        if passed > PATIENCE_SECONDS:
            return False
        if not self._told and passed > SILENCE_SECONDS:
            self._told = True
            self._say(f"{why}; retrying for {PATIENCE_SECONDS:.0f} s")
        time.sleep(wait)
        return True


def other_version(service: str) -> str:
    """Return a note if the service is of another release than this program; empty for a mere patch."""
    if not service or service.split(".")[:2] == VERSION.split(".")[:2]:
        return ""
    return (
        f"the control plane is version {service} and kn-lambda is version {VERSION}; the older one may "
        "lack features"
    )
