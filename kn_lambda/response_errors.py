"""Errors for responses that are none of those that a command can use."""

import http.client
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from kn_lambda.errors import CommandError, Exit

_LISTS: Final = {
    "functions": "ls",
    "builds": "build ls",
    "plans": "approve",
    "runs": "runs ls",
    "api": "dead ls",
}
"""Commands that list the objects of a path."""
_REQUESTS: Final = re.compile(r"; GET /\S+ (?:lists|finds) [^;.]+")
"""Advice for users of the REST API. The hints below have the commands for the same."""
_SHOWN: Final = 300
_NO_PATH: Final = "at this path"
"""Tells a path that is not served from an object that does not exist, in every release."""
_MEANINGS: Final = {
    401: "the service does not know this token",
    403: "the service does not allow this",
    413: "the request is too long for the service, or for a proxy before it",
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


@dataclass(frozen=True)
class Answer:
    """Response of the service, or of what is before it."""

    status: int
    headers: Mapping[str, str]
    """Headers by lower-case name."""
    body: bytes

    def json(self) -> Any:
        """Return the parsed JSON body; the text if it is not JSON."""
        try:
            return json.loads(self.body)
        except ValueError:
            return self.body.decode(errors="replace")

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
        said = self.json()
        return str(said.get("error") or "") if isinstance(said, dict) else ""


def refusal(answer: Answer, path: str) -> CommandError:
    """Return the error for a response."""
    said = answer.json()
    message = _REQUESTS.sub("", answer.reason or _meaning(answer, said))
    if isinstance(said, dict):
        details = [text for text in said.get("details") or () if text not in message]
        message = "\n  ".join([message, *map(str, details)])
        # No log tells more of what is not there.
        if answer.status != 404 and (correlation := said.get("correlation_id")):
            message += f"\n  (correlation id {correlation})"
    hints = {
        401: "login",
        403: "ask somebody else, whose token has the right approve"
        if path.startswith("/plans")
        else "doctor",
        404: _list_for(path),
        412: "plan",
        413: "leave files out by a .funcignore, or raise the limit of the proxy" if "/code/" in path else "",
    }
    other = Exit.UNREACHED if answer.status == 429 or answer.status >= 500 else Exit.FAILED
    return CommandError(message, _STATUSES.get(answer.status, other), hints.get(answer.status, ""))


def not_ours(answer: Answer, url: str) -> CommandError:
    """Return the error for a redirect or a page: something else has answered in the service's place."""
    place = answer.headers.get("location", "")
    what = f"redirects to {place}" if place else "answers with a page for browsers"
    return CommandError(
        f"{url} {what}",
        Exit.UNREACHED,
        "give the service's own address by --server or `context set`, where no proxy asks people to sign in",
    )


def _list_for(path: str) -> str:
    """Return the command that lists what there is instead."""
    parts = path.split("/")
    return f"history {'/'.join(parts[2:4])}" if "revisions" in parts[4:] else _LISTS.get(parts[1], "")


def _meaning(answer: Answer, said: Any) -> str:
    if text := _MEANINGS.get(answer.status):
        return text
    phrase = http.client.responses.get(answer.status, "")
    shown = f": {said[:_SHOWN]}" if isinstance(said, str) and said.strip() and not answer.is_page else ""
    return f"the service returned {answer.status} {phrase}".rstrip() + shown
