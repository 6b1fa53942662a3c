"""Processes each submitted form once, and redirects to its result, so that reloading repeats nothing.

    runs/console/{user}/index     the user's latest submissions, oldest first, each with its slot
    runs/console/{user}/{slot}    a result

Any replica can get the second click or the redirect, so both are in the bucket. The slots limit what a user
can store. A result may contain event data or a new token, so it is encrypted with a key from its URL.
"""

import base64
import hashlib
import json
import uuid
import zlib
from dataclasses import dataclass
from typing import Final

from cryptography.fernet import Fernet, InvalidToken
from starlette.requests import Request
from starlette.responses import Response

from automation.errors import PlatformError
from automation.ports import ObjectStore
from service.auth.sessions import SESSION_SECONDS
from service.console.forms import SUBMISSION, identify_forms
from service.console_pages.responses import CONSOLE_HEADERS, Console, error_page, redirect_to, user_of
from service.http.responses import HTMLResponse
from service.routes.routing import Endpoint, Handle

PATH: Final = "/console/result"
SLOTS: Final = 50
_FOLDER: Final = "runs/console/"


@dataclass(frozen=True)
class Submission:
    """One user's submission of a form. Its methods block, and raise DependencyUnavailable."""

    objects: ObjectStore
    user: str
    key: str

    def claim(self) -> int | None:
        """Return the slot for the result, or None if the form was submitted before."""
        attempt, claims = uuid.uuid4().hex, dict[str, tuple[int, str]]()

        def add(stored: bytes | None) -> bytes | None:
            nonlocal claims
            if self._name in (claims := json.loads(stored or "{}")):
                return None
            slot = len(claims) if len(claims) < SLOTS else claims.pop(next(iter(claims)))[0]
            claims[self._name] = slot, attempt
            return json.dumps(claims).encode()

        self.objects.update(self._locate("index"), add)
        slot, owner = claims[self._name]  # The write may have succeeded although its response was lost.
        return slot if owner == attempt else None

    def store(self, slot: int, response: Response) -> None:
        """Store a page or a redirect."""
        result = json.dumps(
            [response.status_code, response.headers.get("location"), bytes(response.body).decode()]
        )
        self.objects.put(
            self._locate(slot), self._cipher.encrypt(zlib.compress(result.encode())), "text/plain"
        )

    def load(self) -> tuple[Response | None, bool]:
        """Return the result if there is one, and whether the submission is known."""
        claim = json.loads(self.objects.get(self._locate("index")) or "{}").get(self._name)
        if claim is None:
            return None, False
        stored = self.objects.get(self._locate(claim[0])) or b""
        try:
            self._cipher.extract_timestamp(stored)
        except InvalidToken:  # The slot still has the result of an earlier form.
            return None, True
        try:
            status, location, page = json.loads(
                zlib.decompress(self._cipher.decrypt(stored, SESSION_SECONDS))
            )
        except InvalidToken:
            return None, False
        return redirect_to(location) if location else HTMLResponse(
            identify_forms(page), status, CONSOLE_HEADERS
        ), True

    @property
    def _name(self) -> str:
        return hashlib.sha256(f"name {self.key}".encode()).hexdigest()[:32]

    @property
    def _cipher(self) -> Fernet:
        return Fernet(base64.urlsafe_b64encode(hashlib.sha256(f"key {self.key}".encode()).digest()))

    def _locate(self, name: int | str) -> str:
        return f"{_FOLDER}{self.user}/{name}"


async def submit_once(console: Console, request: Request, handle: Handle) -> Response:
    """Process a form unless it was submitted before, and redirect. Raises PlatformError."""
    fields = await console.form(request)
    if SUBMISSION not in fields:  # A script cannot reload, and wants the result itself.
        return await handle(request)
    content = json.dumps([request.url.path, request.url.query, fields])
    submission = Submission(console.objects, user_of(request), hashlib.sha256(content.encode()).hexdigest())
    to_result = redirect_to(f"{PATH}?key={submission.key}")
    if (slot := await console.readers.call(submission.claim)) is None:
        return to_result
    try:
        response = await handle(request)
    except PlatformError as error:
        request.state.context.add_error(error)
        response = error_page(console, request, error)
    try:
        await console.readers.call(submission.store, slot, response)
    except PlatformError:  # The user must still learn what has happened. The claim prevents a repeat.
        return response
    return response if "location" in response.headers else to_result


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoint."""

    async def show_result(request: Request) -> Response:
        submission = Submission(console.objects, user_of(request), request.query_params.get("key", ""))
        result, is_known = await console.readers.call(submission.load)
        return result or console.page(request, "no_result", is_pending=is_known)

    return [Endpoint("GET", PATH, show_result)]
