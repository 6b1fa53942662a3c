"""The CLI's client of the control plane. It adds settings, lookups and advice to the transport."""

import contextlib
import http.client
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from difflib import get_close_matches
from typing import Any, Final, Self, TypeVar

from automation.api_types.common import ConfigurationJson, OwnedJson, PageJson
from automation.api_types.functions import FunctionJson, FunctionListJson, FunctionSummaryJson
from automation.api_types.plans import PendingPlanJson, PlanListJson
from automation.api_types.runs import RunDetailsJson, RunJson, RunListJson
from automation.functions.texts import describe_unreadable
from components.naming import stages
from kn_lambda.api.responses import (
    Response,
    error_from_response,
)
from kn_lambda.api.transport import RECORD_ONLY, Transport, build_path, function_path
from kn_lambda.config.settings import Settings
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import ids_of, is_in_stage, name_of, qualify_name, qualify_tenant
from kn_lambda.redaction import register_token
from kn_lambda.terminal.function_labels import describe_scope, describe_target
from service import VERSION

_VERSION_TIMEOUT_SECONDS: Final = 1
_PAGE_SIZE: Final = 100

_Document = TypeVar("_Document", bound=Mapping[str, object])
_Owned = TypeVar("_Owned", bound=OwnedJson)
_Page = TypeVar("_Page", bound=PageJson)


class Service(Transport):
    """A command's connection to the control plane."""

    def __init__(self, settings: Settings, notify: Callable[[str], None] = lambda text: None) -> None:
        """`notify` receives messages for the user. Raises CommandError."""
        self.settings = settings
        self._tunnel = None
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
        super().__init__(self._tunnel.url if self._tunnel else settings.server, settings.token, notify)
        self._is_server_known = self._tunnel is not None  # A restarting tunnel briefly refuses connections.

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self._connections.close()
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

    def select_scope(self, tenant: str) -> dict[str, str]:
        """Return the query parameters for a tenant, if any, and for the stage that the user has specified."""
        stage = (self.settings.stage or stages.PRODUCTION) if "stage" in self.settings.origins else ""
        return {"third_party_id": tenant and qualify_tenant(tenant, self.settings), "stage": stage}

    def is_in_stage(self, record: OwnedJson) -> bool:
        """Return whether a function, a run or a similar record belongs to the selected stage."""
        return is_in_stage(record["third_party_id"], self.settings)

    def restrict_to_stage(self, records: Iterable[_Owned]) -> list[_Owned]:
        """Return the records of the stage and the `--tenant` that the user has specified, if any."""
        scope = self.settings.tenant_flag
        records = (record for record in records if stages.includes(scope, record["third_party_id"]))
        return list(filter(self.is_in_stage, records) if "stage" in self.settings.origins else records)

    def find(self, path: str, *absent: int) -> dict[str, Any]:
        """Return the object at a path, or an empty dict for a 404 or a status in `absent`.

        Raises CommandError.
        """
        response = self.request("GET", path, accept=(404, *absent))
        return response.json() if response.status == 200 else {}

    def get_as(self, document_type: type[_Document], path: str, **query: object) -> _Document:
        """Return the object at a path as one of `automation.api_types`. Raises CommandError."""
        return self.request("GET", path, query=query).parse(document_type)

    def find_as(self, document_type: type[_Document], path: str) -> _Document | None:
        """Like `get_as`, but return None for a 404."""
        response = self.request("GET", path, accept=(404,))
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

    def list_functions(
        self,
        page_size: int = _PAGE_SIZE,
        *,
        on_unreadable: Callable[[str], object] | None = None,
        **query: object,
    ) -> Iterator[FunctionSummaryJson]:
        """Yield the functions that match a query. Raises CommandError.

        A function whose record cannot be read is an error, unless `on_unreadable` takes its name.
        """
        seen = set[str]()
        for page in self.pages(FunctionListJson, "/functions", page_size, **query):
            for name in sorted({*page.get("unreadable", ())} - seen):
                if on_unreadable is None:
                    raise CommandError(describe_unreadable([name]), Exit.FAILED)
                on_unreadable(name)
                seen.add(name)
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
        allowed, target = describe_scope(scope), describe_target(tenant_id)
        return f"your token can access only {allowed}, not {target}"

    def response_error(self, response: Response, path: str) -> CommandError:
        """Return the error for a response. It mentions a version mismatch if that may be the cause."""
        error = error_from_response(response, path)
        if response.status == 404 and isinstance(name := response.field("function"), str):
            error.message = error.message.replace(name, name + self._explain_unknown_function(name), 1)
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


def version_mismatch(server_version: str) -> str:
    """Return a note if the control plane's major or minor version differs from the client's."""
    if not server_version or server_version.split(".")[:2] == VERSION.split(".")[:2]:
        return ""
    return (
        f"the control plane is version {server_version} and kn-lambda is version {VERSION}; the older one "
        f"may "
        "lack features"
    )
