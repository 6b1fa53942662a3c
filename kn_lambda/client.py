"""HTTP client of the automation service, with retries for requests and streams."""

import contextlib
import http.client
import json
import os
import re
import ssl
import time
import uuid
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Final, Self
from urllib.parse import quote, urlencode, urljoin, urlsplit

from kn_lambda.errors import CommandError, Exit, NotReached
from kn_lambda.function_names import ids_of, name_of, named
from kn_lambda.output import Output
from kn_lambda.proxies import Way
from kn_lambda.responses import (
    ALIVE_SECONDS,
    NOBODY,
    UPLOADS,
    Answer,
    Patience,
    asked_seconds,
    is_away,
    is_temporary,
    not_ours,
    other_version,
    refusal,
)
from kn_lambda.settings import Settings, address, find

EVENT: Final = "application/cloudevents+json"
SOURCE: Final = "kn-lambda"
CALL: Final = "io.knative.lambda.invoke.sync"
"""Type of an event that the function itself answers."""
_UNKNOWN: Final = re.compile(r"^there is no function ([\w.-]+/[\w.-]+)")
_STREAM: Final = "text/event-stream"
_ANSWER_SECONDS: Final = 60
_VERSION_SECONDS: Final = 1
_PAGE: Final = 100
_BROKEN: Final = (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError)


class Service:
    """Connection of a command to the service."""

    def __init__(self, settings: Settings, say: Callable[[str], None] = lambda text: None) -> None:
        """`say` takes messages for the user. Raises CommandError."""
        self.settings = settings
        self._say = say
        self._tunnel = None
        self._has_answered = False
        if not (settings.server or settings.kube):
            raise CommandError(
                "no control plane is configured",
                Exit.MISUSED,
                "start the local platform with `kn-lambda run`, or add a context with `context set`",
            )
        if not settings.server:
            from kn_lambda.port_forwarding import Tunnel

            self._tunnel = Tunnel(settings.kube, say)
        self.url = self._tunnel.url if self._tunnel else address(settings.server)
        self._way = Way.to(self.url)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        if self._tunnel:
            self._tunnel.close()

    def hold(self) -> None:
        """Keep the port forwarding to the cluster open until Ctrl-C."""
        if self._tunnel:
            self._tunnel.wait()

    def named(self, name: str) -> str:
        """Return a function's whole name. Raises CommandError."""
        return named(name, self.settings)

    def get(self, path: str, **query: object) -> dict[str, Any]:
        """Return the object at a path. Raises CommandError."""
        return self.ask("GET", path, query=query).json()

    def find(self, path: str, *absent: int) -> dict[str, Any]:
        """Return the object at a path; empty for 404 and the statuses `absent`. Raises CommandError."""
        answer = self.ask("GET", path, accept=(404, *absent))
        return answer.json() if answer.status == 200 else {}

    def listed(self, kind: str, wanted: int = _PAGE, **query: object) -> Iterator[dict[str, Any]]:
        """Yield all functions or runs, by pages that are not longer than `wanted`. Raises CommandError."""
        query["limit"] = max(min(wanted, _PAGE), 1)
        while True:
            page = self.get(f"/{kind}", **query)
            yield from page[kind]
            if not page["continue"]:
                return
            query["continue"] = page["continue"]

    def latest_runs(self, name: str = "") -> list[dict[str, Any]]:
        """Return the latest runs of a function, or of all; none from a service that keeps none."""
        try:
            return list(self.get("/runs", **(ids_of(name) if name else {"limit": _PAGE}))["runs"])
        except CommandError:
            return []

    def changed(self, path: str, seen: Answer, seconds: int = 30) -> Answer:
        """Return the response at a path once it differs from the one seen, or 304 after so many seconds."""
        tag = seen.headers.get("etag", "")
        return self.ask("GET", path, query={"wait": seconds}, headers={"If-None-Match": tag} if tag else {})

    def post(self, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Send an object, or nothing, and return the one of the response. Raises CommandError."""
        content = b"" if body is None else json.dumps(body).encode()
        return self.ask("POST", path, content, headers={"Content-Type": "application/json"}).json()

    def ask(
        self,
        method: str,
        path: str,
        body: bytes | Path | None = None,
        *,
        query: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        accept: tuple[int, ...] = (),
        repeatable: bool = True,
    ) -> Answer:
        """Return a successful response, one with a status in `accept`, or any answer of a function.

        Temporary errors are retried. A request that is not `repeatable` is sent again only if the service had
        no room for it. Raises CommandError.
        """
        patience, target = Patience(self._say), self._target(path, query or {})
        while True:
            may_repeat = repeatable and not (isinstance(body, Path) and patience.tries + 1 >= UPLOADS)
            try:
                answer = self._once(method, target, body, headers or {})
            except (OSError, http.client.HTTPException) as error:
                if may_repeat and self._may_pass(error) and patience.pause(f"{self._way} is not responding"):
                    continue
                raise self._unreached(error) from error
            if "ce-type" in answer.headers or answer.status in accept:
                return answer
            if answer.status < 400:
                if "location" in answer.headers or (answer.is_page and not path.startswith("/console")):
                    raise not_ours(answer, self.url)
                return answer
            may = is_temporary(answer) and (may_repeat or answer.status == 429)
            if not (may and patience.pause(self._reason(answer, path), asked_seconds(answer))):
                raise self._refusal(answer, path)

    def send(self, event: Mapping[str, Any], *, accept: tuple[int, ...] = ()) -> Answer:
        """Send an event, with the same id for every attempt. Raises CommandError.

        A call that waits for its answer is not repeated: the function may have run.
        """
        return self.ask(
            "POST",
            "/events",
            json.dumps(event).encode(),
            headers={"Content-Type": EVENT},
            accept=accept,
            repeatable=event["type"] != CALL,
        )

    def lines(self, path: str, **query: object) -> Iterator[tuple[str, str, str]]:
        """Yield name, data and id of each event of a stream. An interrupted stream is resumed.

        An event without a name is a keep-alive. Raises CommandError.
        """
        last, patience = "", None
        while True:
            began, why, seconds = time.monotonic(), f"{self._way} is not responding", None
            try:
                for name, data, id_ in self._stream(path, query, last):
                    if name == "error":
                        raise CommandError(json.loads(data)["error"], Exit.UNREACHED)
                    if name:
                        last, patience = id_ or last, None
                    yield name, data, last
                    if name == "end":
                        return
                broken = self._unreached(http.client.IncompleteRead(b""))
            except _Later as later:
                broken = refusal(later.answer, path)
                why, seconds = self._reason(later.answer, path), asked_seconds(later.answer)
            except (OSError, http.client.HTTPException) as error:
                broken = self._unreached(error)
                if not self._may_pass(error):
                    raise broken from error
            if patience is None or time.monotonic() - began > ALIVE_SECONDS:
                patience = Patience(self._say)
            if not patience.pause(why, seconds):
                raise broken

    def version(self) -> str:
        """Return the service's version; empty if it does not tell it at once."""
        try:
            answer = self._once("GET", self._target("/health", {}), None, {}, _VERSION_SECONDS)
        except (OSError, http.client.HTTPException):
            return ""
        return str(answer.field("version") or "")

    def _stream(self, path: str, query: Mapping[str, object], last: str) -> Iterator[tuple[str, str, str]]:
        headers = {"Accept": _STREAM, **({"Last-Event-ID": last} if last else {})}
        with contextlib.closing(self._way.connection(_ANSWER_SECONDS)) as connection:
            connection.request("GET", target := self._target(path, query), headers=self._headers(headers))
            response = connection.getresponse()
            self._has_answered = True
            if response.status == 200 and _STREAM in response.getheader("content-type", _STREAM):
                yield from _events(response)
                return
            answer = self._answer(response, "GET", target)
            if is_temporary(answer):
                raise _Later(answer)
            if answer.status == 200 and not answer.is_page:
                raise answer.unexpected("an event stream")
            raise not_ours(answer, self.url) if answer.status < 400 else self._refusal(answer, path)

    def _once(
        self,
        method: str,
        target: str,
        body: bytes | Path | None,
        headers: Mapping[str, str],
        seconds: int = _ANSWER_SECONDS,
    ) -> Answer:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(contextlib.closing(self._way.connection(seconds)))
            content = stack.enter_context(body.open("rb")) if isinstance(body, Path) else body
            length = {"Content-Length": str(body.stat().st_size)} if isinstance(body, Path) else {}
            connection.connect()  # by itself: a connection that is reset before it is there has no answer
            try:
                connection.request(method, target, content, self._headers({**headers, **length}))
            except _BROKEN as error:
                # A proxy may refuse a long body before it has all of it (RFC 9110, 15.5.14).
                with contextlib.suppress(OSError, http.client.HTTPException):
                    return self._answer(connection.getresponse(), method, target)
                raise error
            answer = self._answer(connection.getresponse(), method, target)
            self._has_answered = True
            return answer

    def _answer(self, response: http.client.HTTPResponse, method: str, target: str) -> Answer:
        headers = {name.lower(): value for name, value in response.getheaders()}
        url = urljoin(self.url, target.partition("?")[0])
        return Answer(response.status, headers, response.read(), f"{method} {url}")

    def _refusal(self, answer: Answer, path: str) -> CommandError:
        """Return the error for a response, with both versions if that may be why."""
        error = refusal(answer, path)
        error.message = _UNKNOWN.sub(lambda found: found[0] + self._meant(found[1]), error.message)
        note = other_version(self.version()) if answer.is_not_understood else ""
        return CommandError(f"{error.message}\n  {note}", error.status, error.hint) if note else error

    def _meant(self, name: str) -> str:
        """Return the function whose name is most like one that there is not; empty: none is."""
        target = self._target("/functions", {"third_party_id": name.partition("/")[0], "limit": 100})
        try:
            page = self._once("GET", target, None, {}).json()
            known = [name_of(one) for one in page["functions"]]
        except (OSError, http.client.HTTPException, TypeError, CommandError):
            return ""
        near = get_close_matches(name, [other for other in known if other != name], 1, cutoff=0.8)
        return f" (did you mean {near[0]}?)" if near else ""

    def _may_pass(self, error: Exception) -> bool:
        """Return whether a further try may succeed. A tunnel that is started again refuses for a moment."""
        is_known = self._has_answered or self._tunnel is not None
        return not str(error).startswith("Tunnel connection failed: 4") and (
            is_known or not isinstance(error, NOBODY)
        )

    def _reason(self, answer: Answer, path: str) -> str:
        """Return why an answer is not one yet, in one line."""
        if is_away(answer):
            return f"{self._way} is not responding"
        return refusal(answer, path).message.partition("\n")[0]

    def _target(self, path: str, query: Mapping[str, object]) -> str:
        said = {name: value for name, value in query.items() if value not in (None, "", False)}
        return self._way.target(urlsplit(self.url).path + path + (f"?{urlencode(said)}" if said else ""))

    def _headers(self, headers: Mapping[str, str]) -> dict[str, str]:
        token = {"Authorization": f"Bearer {self.settings.token}"} if self.settings.token else {}
        return {**self._way.request_headers, **headers, **token}

    def _unreached(self, error: Exception) -> CommandError:
        why = error or type(error).__name__
        return NotReached(f"{self._way} is not responding: {why}")


class _Later(Exception):
    """A stream is refused for now."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(answer.status)
        self.answer = answer


def service_of(given: Namespace) -> Service:
    """Return the service configured by flags, variables and files. Raises CommandError."""
    return Service(settings_of(given), Output(quiet=given.quiet).say)


def settings_of(given: Namespace) -> Settings:
    """Return the settings of a command. Raises CommandError."""
    return find({"server": given.server, "context": given.context}, os.environ, Path.cwd())


def event(kind: str, data: Any, *, id: str = "", subject: str = "", **extensions: object) -> dict[str, Any]:
    """Return a structured event with the current time."""
    return {
        "specversion": "1.0",
        "id": id or str(uuid.uuid4()),
        "source": SOURCE,
        "type": kind,
        **({"subject": subject} if subject else {}),
        "time": datetime.now(UTC).isoformat(),
        "datacontenttype": "application/json",
        **{name: value for name, value in extensions.items() if value},
        "data": data,
    }


def path_of(*parts: object) -> str:
    """Return a path of quoted parts."""
    return "".join(f"/{quote(str(part), safe='')}" for part in parts)


def function_path(name: str, *parts: object) -> str:
    """Return the path of a function, or of a part of it."""
    return path_of("functions", *name.split("/"), *parts)


def _events(response: http.client.HTTPResponse) -> Iterator[tuple[str, str, str]]:
    """Yield the events of a stream (HTML Standard, 9.2.6)."""
    name, id_ = "", ""
    data: list[str] = []
    for raw in response:
        line = raw.decode(errors="replace").rstrip("\r\n")
        field, _, value = line.partition(":")
        value = value.removeprefix(" ")
        if not line:
            if data or name:
                yield name or "message", "\n".join(data), id_
            name, data = "", []
        elif not field:
            yield "", "", id_
        elif field == "event":
            name = value
        elif field == "data":
            data.append(value)
        elif field == "id":
            id_ = value
