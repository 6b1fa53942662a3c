"""HTTP client of the control plane, with retries for requests and streams."""

import contextlib
import http.client
import json
import os
import re
import ssl
import time
import uuid
from argparse import Namespace
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Final, Self, TypeVar
from urllib.parse import quote, urlencode, urljoin, urlsplit

from automation.api_types.common import ConfigurationJson, OwnedJson, PageJson
from automation.api_types.functions import FunctionJson, FunctionListJson, FunctionSummaryJson
from automation.api_types.plans import PendingPlanJson, PlanListJson
from automation.api_types.runs import RunDetailsJson, RunJson, RunListJson
from components import stages
from kn_lambda.api import targets
from kn_lambda.api.proxies import Endpoint
from kn_lambda.api.responses import (
    HEALTHY_STREAM_SECONDS,
    MAX_UPLOAD_ATTEMPTS,
    NO_SERVER_ERRORS,
    RETRY_NOTICE_SECONDS,
    Backoff,
    Response,
    error_from_response,
    is_gateway_error,
    is_temporary,
    retry_after_seconds,
    version_mismatch,
    wrong_server_error,
)
from kn_lambda.config.settings import Settings, normalize_url, resolve_context, resolve_settings
from kn_lambda.errors import CommandError, Exit, UnreachableError
from kn_lambda.project.function_names import ids_of, is_in_stage, name_of, qualify_name, qualify_tenant
from kn_lambda.redaction import register_token
from kn_lambda.terminal import ignored_input
from kn_lambda.terminal.output import Output

CLOUDEVENT_MEDIA_TYPE: Final = "application/cloudevents+json"
SOURCE: Final = "kn-lambda"
SYNC_INVOKE_TYPE: Final = "io.knative.lambda.invoke.sync"
"""Type of the event whose response comes from the function itself."""
RECORD_ONLY: Final = {"live_status": "false"}
"""The query for a function whose status omits what is not in its record. Older control planes ignore it."""
_UNKNOWN_FUNCTION: Final = re.compile(r"^there is no function ([\w.-]+/[\w.-]+)")
_EVENT_STREAM_MEDIA_TYPE: Final = "text/event-stream"
_RESPONSE_TIMEOUT_SECONDS: Final = 60
_VERSION_TIMEOUT_SECONDS: Final = 1
_PAGE_SIZE: Final = 100
_SETTING_FLAGS: Final = ("server", "context", "stage", "third_party")
_CONNECTION_ERRORS: Final = (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError)

_Document = TypeVar("_Document", bound=Mapping[str, object])
_Owned = TypeVar("_Owned", bound=OwnedJson)
_Page = TypeVar("_Page", bound=PageJson)


class Service:
    """A command's connection to the control plane."""

    def __init__(self, settings: Settings, notify: Callable[[str], None] = lambda text: None) -> None:
        """`notify` receives messages for the user. Raises CommandError."""
        self.settings = settings
        self._show_notice = notify
        self._notified_at: dict[str, float] = {}
        self._tunnel = None
        self._has_responded = False
        register_token(settings.token)
        if not (settings.token.isascii() and settings.token.isprintable()):
            raise CommandError(
                "the token contains a line break or another invalid character "
                f"(source: {settings.origins.get('token', 'unknown')})",
                Exit.USAGE_ERROR,
                "provide only the token, on one line",
            )
        if not (settings.server or settings.kube):
            raise CommandError(
                "no control plane is configured",
                Exit.USAGE_ERROR,
                "start the local platform with `kn-lambda run`, or add a context with `context set`",
            )
        if not settings.server:
            from kn_lambda.api.port_forwarding import Tunnel

            self._tunnel = Tunnel(settings.kube, notify)
        self.url = self._tunnel.url if self._tunnel else normalize_url(settings.server)
        self._endpoint = Endpoint.for_url(self.url)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        if self._tunnel:
            self._tunnel.close()

    def keep_tunnel_open(self) -> None:
        """Keep the port forwarding to the cluster open until Ctrl-C."""
        if self._tunnel:
            self._tunnel.wait()

    def qualify_name(self, name: str) -> str:
        """Return a function's full name, including its tenant. Raises CommandError."""
        return qualify_name(name, self.settings)

    def select_functions(self, name: str = "") -> dict[str, str]:
        """Return the query parameters for a function, or without a name for the selected stage and tenant."""
        if name or not (self.settings.tenant_flag or (self.settings.stage and self.settings.third_party)):
            return ids_of(name)
        return {"third_party_id": qualify_tenant(self.settings.third_party, self.settings)}

    def is_in_stage(self, record: OwnedJson) -> bool:
        """Return whether a function, a run or a similar record belongs to the selected stage."""
        return is_in_stage(record["third_party_id"], self.settings)

    def restrict_to_stage(self, records: Iterable[_Owned]) -> list[_Owned]:
        """Return the records of the stage and the `--tenant` that the user has specified, if any."""
        scope = self.settings.tenant_flag
        records = (record for record in records if stages.includes(scope, record["third_party_id"]))
        return list(filter(self.is_in_stage, records) if "stage" in self.settings.origins else records)

    def get(self, path: str, **query: object) -> dict[str, Any]:
        """Return the object at a path. Raises CommandError."""
        return self.request("GET", path, query=query).json()

    def find(self, path: str, *absent: int) -> dict[str, Any]:
        """Return the object at a path, or an empty dict for a 404 or a status in `absent`.

        Raises CommandError.
        """
        response = self.request("GET", path, accept=(404, *absent))
        return response.json() if response.status == 200 else {}

    def get_as(self, document_type: type[_Document], path: str, **query: object) -> _Document:
        """Return the object at a path as one of `automation.api_types`. Raises CommandError."""
        return self.request("GET", path, query=query).parse(document_type)

    def find_as(self, document_type: type[_Document], path: str, *absent: int) -> _Document | None:
        """Like `get_as`, but return None for a 404 or a status in `absent`."""
        response = self.request("GET", path, accept=(404, *absent))
        return response.parse(document_type) if response.status == 200 else None

    def get_function(self, name: str) -> FunctionJson:
        """Return a function's description. Raises CommandError."""
        return self.get_as(FunctionJson, function_path(name))

    def find_function(self, name: str, query: Mapping[str, str] | None = None) -> FunctionJson | None:
        """Return a function's description, or None if it is unknown. Raises CommandError."""
        response = self.request("GET", function_path(name), query=query, accept=(404,))
        return response.parse(FunctionJson) if response.status == 200 else None

    def has_revision(self, name: str) -> bool:
        """Return whether a function is deployed. After an error, the result is False without a retry."""
        with contextlib.suppress(CommandError):
            path = function_path(name)
            response = self.request("GET", path, query=RECORD_ONLY, accept=(404,), repeatable=False)
            return bool(response.field("revision"))
        return False

    def find_configuration(self, name: str) -> ConfigurationJson:
        """Return a function's configuration. It is empty if the function is unknown. Raises CommandError."""
        function = self.find_function(name)
        return function.get("configuration", {}) if function else {}

    def get_run(self, run_id: str) -> RunDetailsJson:
        """Return the run with an ID or ID prefix. Raises CommandError."""
        return self.get_as(RunDetailsJson, build_path("runs", run_id))

    def list_functions(self, page_size: int = _PAGE_SIZE, **query: object) -> Iterator[FunctionSummaryJson]:
        """Yield the functions that match a query. Raises CommandError."""
        for page in self.pages(FunctionListJson, "/functions", page_size, **query):
            yield from page["functions"]

    def list_plans(self, **query: object) -> Iterator[PendingPlanJson]:
        """Yield the pending plans that match a query. Raises CommandError."""
        for page in self.pages(PlanListJson, "/plans", _PAGE_SIZE, **query):
            yield from page["plans"]

    def pages(self, page_type: type[_Page], path: str, page_size: int, **query: object) -> Iterator[_Page]:
        """Yield the pages of a list, each with at most `page_size` entries. Raises CommandError."""
        query["limit"] = max(min(page_size, _PAGE_SIZE), 1)
        while True:
            yield (page := self.get_as(page_type, path, **query))
            if not page["continue"]:
                return
            query["continue"] = page["continue"]

    def latest_runs(self, name: str = "") -> list[RunJson]:
        """Return the latest runs of one or all functions. The list is empty if runs are not recorded."""
        query = ids_of(name) if name else {"limit": _PAGE_SIZE}
        try:
            return list(self.get_as(RunListJson, "/runs", **query)["runs"])
        except CommandError:
            return []

    def wait_for_change(
        self, path: str, previous: Response, seconds: int = 30, query: Mapping[str, str] | None = None
    ) -> Response:
        """Return the response at a path once it differs from `previous`, or 304 after `seconds`."""
        etag = previous.headers.get("etag", "")
        return self.request(
            "GET",
            path,
            query={**(query or {}), "wait": seconds},
            headers={"If-None-Match": etag} if etag else {},
        )

    def post(self, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """POST an optional JSON object and return the response's object. Raises CommandError."""
        return self.post_as(dict[str, Any], path, body)

    def post_as(
        self, document_type: type[_Document], path: str, body: Mapping[str, Any] | None = None
    ) -> _Document:
        """Like `post`, but return the object as one of `automation.api_types`."""
        content = b"" if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"}
        return self.request("POST", path, content, headers=headers).parse(document_type)

    def request(
        self,
        method: str,
        path: str,
        body: bytes | Path | None = None,
        *,
        query: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        accept: tuple[int, ...] = (),
        repeatable: bool = True,
    ) -> Response:
        """Send a request and return the response.

        The response is successful, has a status in `accept`, or comes from a function. Temporary errors are
        retried. A request that is not `repeatable` is retried only after a 429. Raises CommandError.
        """
        backoff, target = Backoff(self._notify), self._target(path, query or {})
        while True:
            can_retry = repeatable and not (
                isinstance(body, Path) and backoff.failures + 1 >= MAX_UPLOAD_ATTEMPTS
            )
            try:
                response = self._request_once(method, target, body, headers or {})
            except (OSError, http.client.HTTPException) as error:
                if (
                    can_retry
                    and self._is_retryable(error)
                    and backoff.pause(f"{self._endpoint} is not responding")
                ):
                    continue
                raise self._unreachable_error(error) from error
            if "ce-type" in response.headers or response.status in accept:
                return response
            if response.status < 400:
                if "location" in response.headers or (response.is_html and not path.startswith("/console")):
                    raise wrong_server_error(response, self.url)
                return response
            should_retry = is_temporary(response) and (can_retry or response.status == 429)
            if not (
                should_retry
                and backoff.pause(self._retry_reason(response, path), retry_after_seconds(response))
            ):
                raise self.response_error(response, path)

    def send(self, event: Mapping[str, Any], *, accept: tuple[int, ...] = ()) -> Response:
        """Send an event, with the same ID in every attempt. Raises CommandError.

        A synchronous invocation is not retried, because the function may have run.
        """
        return self.request(
            "POST",
            "/events",
            json.dumps(event).encode(),
            headers={"Content-Type": CLOUDEVENT_MEDIA_TYPE},
            accept=accept,
            repeatable=event["type"] != SYNC_INVOKE_TYPE,
        )

    def stream_events(self, path: str, **query: object) -> Iterator[tuple[str, str, str]]:
        """Yield name, data and id of each event of a stream. An interrupted stream is resumed.

        An event without a name is a keep-alive. Raises CommandError.
        """
        last_id, backoff = "", None
        while True:
            started_at, reason, seconds = time.monotonic(), f"{self._endpoint} is not responding", None
            try:
                for name, data, id_ in self._stream(path, query, last_id):
                    if name == "error":
                        raise CommandError(json.loads(data)["error"], Exit.UNREACHABLE)
                    if name:
                        last_id, backoff = id_ or last_id, None
                    yield name, data, last_id
                    if name == "end":
                        return
                failure = self._unreachable_error(http.client.IncompleteRead(b""))
            except _StreamUnavailable as rejection:
                failure = error_from_response(rejection.response, path)
                reason, seconds = (
                    self._retry_reason(rejection.response, path),
                    retry_after_seconds(rejection.response),
                )
            except (OSError, http.client.HTTPException) as error:
                failure = self._unreachable_error(error)
                if not self._is_retryable(error):
                    raise failure from error
            if backoff is None or time.monotonic() - started_at > HEALTHY_STREAM_SECONDS:
                backoff = Backoff(self._notify)
            if not backoff.pause(reason, seconds):
                raise failure

    def version(self) -> str:
        """Return the control plane's version, or an empty string if it does not respond quickly."""
        try:
            response = self._request_once(
                "GET", self._target("/health", {}), None, {}, _VERSION_TIMEOUT_SECONDS
            )
        except (OSError, http.client.HTTPException):
            return ""
        return str(response.field("version") or "")

    def explain_token_scope(self, tenant_id: str) -> str:
        """Return why the token cannot access a tenant ID, or "" if it can or if that is unknown."""
        try:
            scope = self._request_once("GET", self._target("/whoami", {}), None, {}).field("tenant") or ""
        except (OSError, http.client.HTTPException):
            return ""
        if stages.includes(scope, tenant_id):
            return ""
        allowed, target = targets.describe_scope(scope), targets.describe_target(tenant_id)
        return f"your token can access only {allowed}, not {target}"

    def _stream(self, path: str, query: Mapping[str, object], last_id: str) -> Iterator[tuple[str, str, str]]:
        headers = {"Accept": _EVENT_STREAM_MEDIA_TYPE, **({"Last-Event-ID": last_id} if last_id else {})}
        with contextlib.closing(self._endpoint.connection(_RESPONSE_TIMEOUT_SECONDS)) as connection:
            connection.request("GET", target := self._target(path, query), headers=self._headers(headers))
            response = connection.getresponse()
            self._has_responded = True
            if response.status == 200 and _EVENT_STREAM_MEDIA_TYPE in response.getheader(
                "content-type", _EVENT_STREAM_MEDIA_TYPE
            ):
                yield from _parse_event_stream(response)
                return
            buffered = self._read_response(response, "GET", target)
            if is_temporary(buffered):
                raise _StreamUnavailable(buffered)
            if buffered.status == 200 and not buffered.is_html:
                raise buffered.unexpected_error("an event stream")
            raise (
                wrong_server_error(buffered, self.url)
                if buffered.status < 400
                else self.response_error(buffered, path)
            )

    def _request_once(
        self,
        method: str,
        target: str,
        body: bytes | Path | None,
        headers: Mapping[str, str],
        timeout: int = _RESPONSE_TIMEOUT_SECONDS,
    ) -> Response:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(contextlib.closing(self._endpoint.connection(timeout)))
            content = stack.enter_context(body.open("rb")) if isinstance(body, Path) else body
            length = {"Content-Length": str(body.stat().st_size)} if isinstance(body, Path) else {}
            connection.connect()  # Connect separately: a reset during the connect has no response to read.
            try:
                connection.request(method, target, content, self._headers({**headers, **length}))
            except _CONNECTION_ERRORS as error:
                # A proxy may reject a large body before it has received all of it (RFC 9110, 15.5.14).
                with contextlib.suppress(OSError, http.client.HTTPException):
                    return self._read_response(connection.getresponse(), method, target)
                raise error
            response = self._read_response(connection.getresponse(), method, target)
            self._has_responded = True
            return response

    def _read_response(self, response: http.client.HTTPResponse, method: str, target: str) -> Response:
        headers = {name.lower(): value for name, value in response.getheaders()}
        url = urljoin(self.url, target.partition("?")[0])
        return Response(response.status, headers, response.read(), f"{method} {url}")

    def response_error(self, response: Response, path: str) -> CommandError:
        """Return the error for a response. It mentions a version mismatch if that may be the cause."""
        error = error_from_response(response, path)
        error.message = _UNKNOWN_FUNCTION.sub(
            lambda match: match[0] + self._explain_unknown_function(match[1]), error.message
        )
        if response.status == 401 and self.settings.token.lower().startswith("bearer "):
            source = self.settings.origins.get("token", "unknown")
            message = f"the token starts with `Bearer` (source: {source})"
            return CommandError(
                message, error.status, "remove that prefix; kn-lambda adds it to each request"
            )
        note = version_mismatch(self.version()) if response.is_unsupported else ""
        return CommandError(f"{error.message}\n  {note}", error.status, error.hint) if note else error

    def _explain_unknown_function(self, name: str) -> str:
        """Return a note about the token's scope or a similar name, or "" if neither applies."""
        tenant_id = name.partition("/")[0]
        target = self._target("/functions", {"third_party_id": tenant_id, "limit": 100})
        try:
            functions = self._request_once("GET", target, None, {}).field("functions") or ()
            names = [name_of(function) for function in functions]
        except (OSError, http.client.HTTPException, TypeError, CommandError):
            return ""
        is_visible = any(other.startswith(f"{tenant_id}/") for other in names)
        if not is_visible and (reason := self.explain_token_scope(tenant_id)):
            return f" ({reason})"
        matches = get_close_matches(name, [other for other in names if other != name], 1, cutoff=0.8)
        return f" (did you mean {matches[0]}?)" if matches else ""

    def _notify(self, text: str) -> None:
        """Show a notice about retries, once for all requests that fail together."""
        now = time.monotonic()
        if text not in self._notified_at or now - self._notified_at[text] > RETRY_NOTICE_SECONDS:
            self._notified_at[text] = now
            self._show_notice(text)

    def _is_retryable(self, error: Exception) -> bool:
        """Return whether a retry may succeed. A restarting tunnel briefly refuses connections."""
        is_server_known = self._has_responded or self._tunnel is not None
        return not str(error).startswith("Tunnel connection failed: 4") and (
            is_server_known or not isinstance(error, NO_SERVER_ERRORS)
        )

    def _retry_reason(self, response: Response, path: str) -> str:
        """Return a one-line reason for retrying after a response."""
        if is_gateway_error(response):
            return f"{self._endpoint} is not responding"
        return error_from_response(response, path).message.partition("\n")[0]

    def _target(self, path: str, query: Mapping[str, object]) -> str:
        parameters = {name: value for name, value in query.items() if value not in (None, "", False)}
        return self._endpoint.target(
            urlsplit(self.url).path + path + (f"?{urlencode(parameters)}" if parameters else "")
        )

    def _headers(self, headers: Mapping[str, str]) -> dict[str, str]:
        token = {"Authorization": f"Bearer {self.settings.token}"} if self.settings.token else {}
        return {**self._endpoint.request_headers, **headers, **token}

    def _unreachable_error(self, error: Exception) -> CommandError:
        reason = error or type(error).__name__
        return UnreachableError(f"{self._endpoint} is not responding: {reason}")


class _StreamUnavailable(Exception):
    """A stream is temporarily unavailable."""

    def __init__(self, response: Response) -> None:
        super().__init__(response.status)
        self.response = response


def connect_service(args: Namespace) -> Service:
    """Return a client configured by flags, variables and files. Raises CommandError.

    If the command changes something, its tenant and stage are announced.
    """
    output = Output(quiet=args.quiet, colour=args.color)
    for warning in _find_ignored_settings(args):
        output.warn(warning)
    with contextlib.ExitStack() as stack:
        service = stack.enter_context(Service(settings_from_args(args), output.info))
        targets.announce_arguments(service, args)
        stack.pop_all()
    return service


def _find_ignored_settings(args: Namespace) -> Iterator[str]:
    yield from ignored_input.find_ignored_variables(os.environ)
    if args.context:
        name, context = resolve_context({"context": args.context}, os.environ)
        yield from ignored_input.find_overridden_context(name, context, os.environ, vars(args))


def settings_from_args(args: Namespace) -> Settings:
    """Return the settings of a command. Raises CommandError."""
    flags = {key: value for key, value in vars(args).items() if key in _SETTING_FLAGS}
    return resolve_settings(flags, os.environ, Path.cwd())


def build_event(
    kind: str, data: Any, *, id: str = "", subject: str = "", **extensions: object
) -> dict[str, Any]:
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


def build_path(*parts: object) -> str:
    """Join URL-encoded segments into a path."""
    return "".join(f"/{quote(str(part), safe='')}" for part in parts)


def function_path(name: str, *parts: object) -> str:
    """Return the API path of a function or one of its subresources."""
    return build_path("functions", *name.split("/"), *parts)


def _parse_event_stream(response: http.client.HTTPResponse) -> Iterator[tuple[str, str, str]]:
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
