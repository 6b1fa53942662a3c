"""The Python client of the control plane. See docs/reference/python-client.md."""

import contextlib
import hashlib
import json
import math
import os
import re
import uuid
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any, Final
from urllib.parse import unquote

from kn_lambda.api.responses import Response
from kn_lambda.api.transport import (
    RECORD_ONLY,
    SOURCE,
    TIMEOUT_SECONDS,
    Transport,
    build_event,
    build_path,
    function_path,
)
from kn_lambda.redaction import register_token
from kn_lambda.sdk import archives
from kn_lambda.sdk.errors import (
    ClientError,
    DeploymentFailed,
    InvalidRequest,
    InvocationFailed,
    NotFound,
    Pending,
    Unavailable,
    translate_errors,
)
from kn_lambda.sdk.json_values import decode_body, encode_json, encode_payload, to_event_headers, to_plain
from kn_lambda.sdk.names import PRODUCTION, check_id, qualify_name, qualify_tenant, require_string
from kn_lambda.sdk.polling import poll
from kn_lambda.sdk.support import MAX_PAGE_SIZE, SupportMethods

_WAIT_SECONDS: Final = 900.0
_MAX_POLL_SECONDS: Final = 30
_RECORD_SECONDS: Final = 15.0
_MAX_OUTPUT_LINES: Final = 1000
_PLATFORM_TYPE: Final = re.compile(
    r"io\.knative\.lambda\.|network\.notifi\.lambda\.|dev\.knative\.sources\.ping\Z"
)
_AMBIGUOUS_IN_TYPE: Final = re.compile(r'[%"\x00-\x1f\x7f]|^\s|\s$')
"""Copies from `automation.events.event_rules`, which the client cannot import. A test compares them."""
_SECRETS_IN_PROGRESS: Final = ("applying", "restarting", "restoring")


@dataclass(frozen=True, kw_only=True)
class Deployment:
    """A deployment that is ready."""

    id: str
    revision: int
    url: str
    """The public URL, or else the one inside the cluster."""
    notes: tuple[str, ...] = ()
    """Remarks of the control plane, such as on settings that it has ignored."""


@dataclass(frozen=True, kw_only=True)
class PublishedEvent:
    """An event that the platform has accepted."""

    id: str
    subscribers: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class Invocation:
    """The outcome of `test_invoke`."""

    event_id: str
    result: Any
    error: InvocationFailed | None
    output: tuple[str, ...] = ()
    """The lines that the handler has printed or logged."""
    uncertain_output: tuple[str, ...] = ()
    """The lines without an invocation's ID that the instance wrote meanwhile. They may be another one's."""
    run_id: str | None = None
    file: str | None = None
    line: int | None = None
    """Where the function's own code has failed."""
    is_complete: bool = False
    """Whether the log and the run have arrived in time."""


class Client(SupportMethods):
    """Deploys and runs functions, whose names are `TENANT/NAME`. Thread-safe. Methods raise ClientError."""

    def __init__(self, url: str, token: str, *, timeout: float = TIMEOUT_SECONDS) -> None:
        """`timeout` limits the wait for each response, and the time for its retries, in seconds."""
        if not re.fullmatch(r"[!-~]+", token := token.strip()):
            raise InvalidRequest("the token is empty or has an invalid character; pass only the token")
        if not 0 < timeout < math.inf:
            raise InvalidRequest(f"invalid timeout {timeout!r}; allowed: a positive number of seconds")
        register_token(token)
        self._poll_seconds = min(_MAX_POLL_SECONDS, timeout / 2)
        with translate_errors():
            self._transport = Transport(url, token, timeout=timeout)

    def deploy(
        self,
        name: str,
        code: str | Mapping[str, str | bytes] | bytes | IO[bytes] | os.PathLike[str],
        *,
        spec: Mapping[str, Any] | None = None,
        use_function_yaml: bool | Collection[str] = False,
        stage: str = PRODUCTION,
        timeout: float = _WAIT_SECONDS,
    ) -> Deployment:
        """Deploy code, and wait until it is ready.

        `code` is a Python handler's source, files by path, an archive, or the Path of an archive or a folder.
        `spec` and `use_function_yaml` replace all settings. Without them, the function keeps its settings.
        `use_function_yaml` can list the sections that the file may have.
        """
        function = qualify_name(name, stage)
        excluded: list[str] = []

        def find_handler(folder: Path) -> str:
            if spec is None and not use_function_yaml:
                with contextlib.suppress(NotFound):
                    revisions = self.get_function(name, stage=stage)["revisions"]
                    return str(revisions[0]["handler"] or "").removeprefix("web:") if revisions else ""
            declared = ((spec or {}).get("runtime") or {}).get("handler")
            return str(declared or (archives.read_handler(folder) if use_function_yaml else ""))

        files = {"handler.py": code} if isinstance(code, str) else code
        archive = archives.pack(files, excluded.append, find_handler)
        with translate_errors(DeploymentFailed):
            stored = self._transport.store_archive(function, archive, hashlib.sha256(archive).hexdigest())
        try:
            deployment = self._deploy(
                function, {"type": "s3", "s3": stored}, spec, use_function_yaml, timeout
            )
        except DeploymentFailed as error:
            error.args = ("\n  ".join([str(error), *excluded]),)
            raise
        return replace(deployment, notes=(*excluded, *deployment.notes))

    def promote(
        self,
        name: str,
        *,
        from_stage: str,
        revision: int | None = None,
        spec: Mapping[str, Any] | None = None,
        use_function_yaml: bool | Collection[str] = False,
        stage: str = PRODUCTION,
        timeout: float = _WAIT_SECONDS,
    ) -> Deployment:
        """Deploy the image that runs in another stage, and wait. The settings are as for `deploy`."""
        source = {"type": "stage", "stage": _without_none(name=from_stage, revision=revision)}
        return self._deploy(qualify_name(name, stage), source, spec, use_function_yaml, timeout)

    def rollback(
        self,
        name: str,
        *,
        revision: int | None = None,
        stage: str = PRODUCTION,
        timeout: float = _WAIT_SECONDS,
    ) -> Deployment:
        """Restore a revision, by default the previous one that worked, and wait until it is ready."""
        function = qualify_name(name, stage)
        with translate_errors():
            reply = self._send_command("function.rollback", function, _without_none(revision=revision))
        return self._follow(function, reply, timeout)

    def wait(
        self, name: str, id: str, *, stage: str = PRODUCTION, timeout: float = _WAIT_SECONDS
    ) -> Deployment:
        """Continue to wait for a deployment that has raised Pending."""
        return self._follow(qualify_name(name, stage), {"event_id": id}, timeout)

    @translate_errors()
    def delete(self, name: str, *, stage: str = PRODUCTION) -> None:
        """Delete a function, if it exists."""
        self._send_command("service.delete", qualify_name(name, stage), {})

    @translate_errors()
    def list_functions(self, tenant: str | None = None, *, stage: str = PRODUCTION) -> list[dict[str, Any]]:
        """Return summaries of the functions in a stage, of one tenant or of all."""
        query = {"third_party_id": None if tenant is None else qualify_tenant(tenant, stage)}
        suffix = "" if stage == PRODUCTION else check_id(stage)
        functions: list[dict[str, Any]] = []
        while True:
            page = self._transport.get("/functions", limit=MAX_PAGE_SIZE, **query)
            if names := page.get("unreadable"):  # Otherwise they would look deleted.
                raise Unavailable(f"cannot read the records of {', '.join(names)}; run `kn-lambda doctor`")
            functions += (
                each
                for each in page["functions"]
                if each["third_party_id"].partition("..")[2] == suffix and each["phase"] != "deleted"
            )
            if not page["continue"]:
                return to_plain(functions)
            query["continue"] = page["continue"]

    @translate_errors()
    def get_function(self, name: str, *, stage: str = PRODUCTION) -> dict[str, Any]:
        """Return a function with its status, its settings and its revisions."""
        function = self._transport.get(function_path(qualify_name(name, stage)))
        if function.get("deleted_at"):
            raise NotFound(f"function {name} was deleted", status=404, code="not_found")
        return to_plain(function)

    def invoke(self, name: str, payload: Any = ..., *, stage: str = PRODUCTION) -> Any:
        """Invoke a function with a JSON value or bytes, and return the handler's return value."""
        return _read_result(self._send_invocation(name, payload, stage))

    def test_invoke(
        self, name: str, payload: Any = ..., *, stage: str = PRODUCTION, timeout: float = _RECORD_SECONDS
    ) -> Invocation:
        """Invoke a function, and wait for its log and its run. A failure of the function is returned too."""
        response, result, error = self._send_invocation(name, payload, stage), None, None
        try:
            result = _read_result(response)
        except InvocationFailed as failure:
            result, error = failure.result, failure
        event_id = unquote(response.headers.get("ce-causationid", ""))
        invocation = Invocation(event_id=event_id, result=result, error=error)
        with contextlib.suppress(ClientError):  # The function has run, so its result must not be lost.
            for _ in poll(timeout) if event_id else ():
                for found in self.get_event(name, event_id, stage=stage)["functions"]:
                    frames = (found["error"] or {}).get("frames") or [{}]
                    place = {key: frames[-1].get(key) for key in ("file", "line")}
                    invocation = replace(invocation, run_id=found["run_id"], **place)
                lines = self.get_logs(name, event_id=event_id, tail=_MAX_OUTPUT_LINES, stage=stage)
                printed = [line for line in lines if not line.get("ends_invocation")]
                invocation = replace(
                    invocation,
                    output=tuple(line["text"] for line in printed if not line.get("uncertain")),
                    uncertain_output=tuple(line["text"] for line in printed if line.get("uncertain")),
                )
                if invocation.run_id and len(printed) < len(lines):
                    invocation = replace(invocation, is_complete=True)
                    break
        if error and invocation.run_id:  # Otherwise `retry_all` would run the sample again.
            with contextlib.suppress(ClientError), translate_errors():
                self._transport.request("POST", build_path("runs", invocation.run_id, "cancel"), b"")
        return invocation

    @translate_errors()
    def _send_invocation(self, name: str, payload: Any, stage: str) -> Response:
        content_type, content = encode_payload(payload)
        path, headers = function_path(qualify_name(name, stage)), {"Content-Type": content_type}
        return self._transport.request("POST", path, content, headers=headers, repeatable=False)

    @translate_errors()
    def publish(
        self,
        type: str,
        data: Any = ...,
        *,
        tenant: str | None,
        stage: str = PRODUCTION,
        source: str = SOURCE,
        id: str = "",
        allow_no_subscribers: bool = False,
    ) -> PublishedEvent:
        """Publish an event to a tenant's subscribers. With `tenant=None`, a shared source reaches all."""
        if _PLATFORM_TYPE.match(type):
            raise InvalidRequest(f"the type {type!r} belongs to the platform; use a type such as order.paid")
        if _AMBIGUOUS_IN_TYPE.search(type):
            raise InvalidRequest(
                f"invalid type {type!r}; remove percent signs, quotes, control characters and outer spaces"
            )
        if tenant is None and stage != PRODUCTION:
            raise InvalidRequest(f"a shared source does not reach the stage {stage!r}; pass a tenant")
        tenant_id = None if tenant is None else qualify_tenant(tenant, stage)
        event = build_event(type, None, id=id, thirdpartyid=tenant_id)
        event |= {"source": source, **({"allownosubscribers": "true"} if allow_no_subscribers else {})}
        content_type, body = encode_payload(data)
        headers = {**to_event_headers(event), "Content-Type": content_type}
        reply = self._transport.request("POST", "/events", body, headers=headers, repeatable=False).json()
        return PublishedEvent(id=event["id"], subscribers=tuple(reply["takers"]))

    @translate_errors()
    def set_secrets(
        self,
        owner: str,
        values: Mapping[str, str],
        *,
        stage: str = PRODUCTION,
        timeout: float = _WAIT_SECONDS,
    ) -> tuple[str, ...]:
        """Store secrets for a function or a tenant, and wait until the functions that use them restart.

        Returns notes, such as about a value that is too short to redact.
        """
        path = _secrets_path(owner, stage)
        change = self._request("POST", path, {"values": dict(values)}, repeatable=False).json()
        notes = tuple(change.get("notes", ()))
        for _ in poll(timeout):
            if change["status"] in _SECRETS_IN_PROGRESS:
                change = self._transport.get(build_path("secret-changes", change["id"]))
            if change["status"] not in _SECRETS_IN_PROGRESS:
                break
        else:
            raise Pending("the functions are still restarting", id=change["id"])
        if change["status"] == "parked":
            raise Pending(f"the change is pending approval: {change['id']}", id=change["id"])
        failures = [
            each["message"] or each["name"] for each in change["restarts"] if each["result"] == "failed"
        ]
        if failures or change["status"] != "applied":
            outcome = f"the change of secrets was {change['status'].replace('_', ' ')}"
            raise DeploymentFailed("; a restart failed: ".join([outcome, *failures]), code=change["status"])
        return notes

    @translate_errors()
    def list_secrets(self, owner: str, *, stage: str = PRODUCTION) -> list[str]:
        """Return the keys of a function's or a tenant's secrets."""
        return list(self._transport.get(_secrets_path(owner, stage))["keys"])

    @translate_errors()
    def delete_secret(self, owner: str, key: str, *, stage: str = PRODUCTION) -> None:
        """Delete a secret that no function uses."""
        self._transport.request("DELETE", _secrets_path(owner, stage) + build_path(key))

    @translate_errors()
    def get_usage(
        self,
        tenant: str | None = None,
        *,
        since: datetime | None = None,
        until: datetime | None = None,
        by_function: bool = False,
    ) -> dict[str, Any]:
        """Return the usage report of one tenant or of all. The default period is the current month."""
        times = _without_none(since=since, until=until)
        query = {name: value.astimezone(UTC).isoformat() for name, value in times.items()}
        tenant_id = None if tenant is None else check_id(tenant)
        return to_plain(
            self._transport.get(
                "/usage", third_party_id=tenant_id, by_function=by_function and "true", **query
            )
        )

    @translate_errors()
    def list_tenants(self) -> list[dict[str, Any]]:
        """Return the tenants with their states and quotas."""
        return to_plain(list(self._transport.get("/tenants")["tenants"]))

    @translate_errors()
    def set_tenant(
        self, tenant: str, *, quotas: Mapping[str, int | None] | None = None, suspended: bool | None = None
    ) -> None:
        """Create or change a tenant. An omitted argument leaves its setting as it is."""
        body = _without_none(quotas=None if quotas is None else dict(quotas), suspended=suspended)
        self._request("PUT", build_path("tenants", check_id(tenant)), body)

    @translate_errors()
    def delete_tenant(
        self, tenant: str, *, dry_run: bool = False, timeout: float = _WAIT_SECONDS
    ) -> dict[str, Any]:
        """Delete everything of a tenant in all stages, wait for that, and report what remains."""
        path = build_path("tenants", check_id(tenant))
        report = self._transport.request("DELETE", path, query={"dry_run": dry_run and "true"}).json()
        if dry_run:
            return to_plain(report)
        for _ in poll(timeout):
            # Only a dry run is repeated, because a deletion would start again after its rejection.
            progress = self._transport.request("DELETE", path, query={"dry_run": "true"}).json()
            if progress["state"] == "deleted":
                return to_plain(progress | {"functions": report["functions"]})
            if progress["state"] != "deleting":
                raise InvalidRequest(f"tenant {tenant} is {progress['state']}: its deletion was not approved")
            if plans := progress["pending_approvals"]:
                raise Pending(f"the deletion is pending approval: {', '.join(plans)}", id=tenant)
        raise Pending(f"tenant {tenant} is still being deleted", id=tenant)

    def _deploy(
        self,
        function: str,
        source: dict[str, Any],
        spec: Mapping[str, Any] | None,
        use_function_yaml: bool | Collection[str],
        timeout: float,
    ) -> Deployment:
        if spec and "source" in spec:
            raise InvalidRequest(
                "spec.source is not allowed, because the arguments select the code; remove it"
            )
        if use_function_yaml and isinstance(use_function_yaml, str):
            raise InvalidRequest(
                f"invalid use_function_yaml {use_function_yaml!r}; allowed: True, or a list such as ['env']"
            )
        if isinstance(use_function_yaml, Collection):
            source["useFunctionYaml"] = sorted(use_function_yaml)
        elif use_function_yaml:
            source["useFunctionYaml"] = True
        command = "service.update" if spec is None and "useFunctionYaml" not in source else "function.deploy"
        with translate_errors(DeploymentFailed):
            reply = self._send_command(command, function, {"spec": {**(spec or {}), "source": source}})
        return self._follow(function, reply, timeout)

    def _send_command(self, command: str, function: str, data: Mapping[str, Any]) -> dict[str, Any]:
        """Send a command. The control plane recognizes a retry by the event's ID."""
        event_id, document = str(uuid.uuid4()), json.loads(encode_json(data))
        reply = self._transport.send_command(command, function, document, id=event_id).json()
        if reply["status"] == "parked":
            raise Pending(f"The change is pending approval: {reply['plan_id']}", id=event_id)
        return reply

    @translate_errors()
    def _follow(self, function: str, reply: Mapping[str, Any], timeout: float) -> Deployment:
        event_id, message = reply["event_id"], ""
        for remaining in poll(timeout):
            seconds = int(min(remaining, self._poll_seconds))
            found = self._transport.get(
                function_path(function), deployment=event_id, wait=seconds, **RECORD_ONLY
            )
            state, message = found["deployment"]["state"], found["deployment"]["message"]
            if state == "ready":
                url, notes = found.get("public_url") or found["url"], tuple(reply.get("notes", ()))
                return Deployment(id=event_id, revision=found["revision"], url=url, notes=notes)
            if state in ("failed", "superseded"):
                log = (found["build"] or {}).get("logs_preview") if state == "failed" else ""
                raise DeploymentFailed(message, code=state, build_log=log or "")
            if state == "blocked":
                break
        raise Pending(message, id=event_id)

    def _request(self, method: str, path: str, body: Any, *, repeatable: bool = True) -> Response:
        content = encode_json(body)
        headers = {"Content-Type": "application/json"}
        return self._transport.request(method, path, content, headers=headers, repeatable=repeatable)


@translate_errors()
def _read_result(response: Response) -> Any:
    """Return the handler's return value. It can be large, so it is parsed once, into ordinary values."""
    try:
        reply = json.loads(response.body)
    except RecursionError:
        message = "the handler's result is nested too deeply; return that part as a string"
        raise InvocationFailed(message, status=response.status, code="RUNTIME_ERROR") from None
    except ValueError:
        reply = None
    if not isinstance(reply, dict) or not (reply.get("error") or {"run_id", "result"} & reply.keys()):
        raise response.unexpected_error("a result")
    if reply.get("error"):
        error, result = response.json()["error"], reply.get("result", {})
        status = result.get("statusCode", response.status)
        raise InvocationFailed(
            error["message"], status=status, code=error["code"], result=decode_body(result)
        )
    if "run_id" in reply:
        raise Pending(reply["message"], id=reply["run_id"])
    return decode_body(reply["result"])


def _secrets_path(owner: str, stage: str) -> str:
    if "/" in require_string(owner):
        return function_path(qualify_name(owner, stage), "secrets")
    return build_path("tenants", qualify_tenant(owner, stage), "secrets")


def _without_none(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}
