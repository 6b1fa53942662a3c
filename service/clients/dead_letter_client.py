"""Client of the dead-letter service, for the REST API, the console and retries of runs."""

import contextlib
import datetime
import json
import logging
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import product
from typing import Any, Final
from urllib.parse import unquote, urlencode, urlsplit

from starlette.requests import Request
from starlette.responses import Response

from automation.adapters.http.dead_letters import PREFER_TO_WAIT, DeadLetterClient, DeadLetterResponse
from automation.adapters.http.failures import describe_response
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.dead_letters.causes import GATEWAY_STATUS, SUBSCRIBER_DOWN, read_gateway_field
from automation.dead_letters.display import run_of
from automation.dead_letters.filters import MAX_COUNT
from automation.dead_letters.redaction import redact_dead_letter
from automation.dead_letters.stores import DeadLetterQueue, SearchUnfinished
from automation.dead_letters.views import MAX_NAME_LENGTH, describe_body
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError, StackBusy
from automation.events import stored_data, untrusted_json
from automation.events.function_ids import TENANT_ID
from automation.events.model import FunctionId
from automation.events.trace_context import CORRELATION_HEADER
from automation.invocations.function_lookups import FunctionLookups
from automation.invocations.process_exits import ProcessExits
from automation.invocations.start_events import start_event_id
from automation.invocations.stored_events import StoredEvents
from automation.outbox.audit_log import AuditEntry, AuditLog
from automation.runs.record import CALL, Run
from automation.runs.store import Runs
from automation.settings import AutomationSettings
from components.naming.event_paths import FUNCTION_DELIVERY_PATH
from components.settings.token_rules import OPERATE
from service.auth.data_access import DataAccess
from service.auth.sessions import PERMISSIONS_HEADER, SCHEME, Sessions
from service.auth.token_creators import UNNAMED
from service.auth.tokens import Holder
from service.http.errors import AccessDenied, NotFound, StateConflict
from service.http.request_body import read_body
from service.http.responses import JSONResponse
from service.observability.logs import fields
from service.routes.routing import Endpoint

PATHS: Final = {
    "/api/dlq": "GET",
    "/api/dlq/letters": "GET",
    "/api/dlq/letters/{letter}": "GET",
    "/api/dlq/letters/{letter}/replay": "POST",
    "/api/dlq/replay": "POST",
    "/api/dlq/purge": "POST",
}

_MAX_EXIT_DELAY: Final = datetime.timedelta(seconds=30)
"""Maximum time between a function's exit and the dead letter that it caused."""
_MAX_CONCURRENT: Final = 1
"""Requests of one tenant that are forwarded at a time. Each locks the queue for all tenants."""
_MAX_QUEUED: Final = 16
_CONNECTIONS: Final = 4
_MAX_BODY_BYTES: Final = 64 * 1024
_BODY_TIMEOUT_SECONDS: Final = 10.0
_FORWARDED_HEADERS: Final = ("content-type", "retry-after", "www-authenticate", "allow")

_LETTERS: Final = "/api/dlq/letters"
_PURGE: Final = "/api/dlq/purge"
_RELAY_URL: Final = re.compile(
    "https?://[^/]+" + FUNCTION_DELIVERY_PATH.format(third_party_id=r"([\w.-]+)", parser_id=r"([\w.-]+)"),
    re.ASCII,
)
logger = logging.getLogger(__name__)


class _Rejected(PlatformError):
    """Withdraws the audit event of a request that has changed nothing."""


class _Failed(DependencyUnavailable):
    """Leaves the status `unknown` in the audit event of a request that may have changed something."""


class DeadLetterGateway:
    """Forwards requests to the dead-letter service, if a URL is configured. Not thread-safe.

    That service has no access to the cluster, to function records or to the buckets. This class therefore
    adds stored data and the reasons for process exits, and removes the data that the reader may not see.
    """

    def __init__(
        self,
        url: str,
        *,
        data_access: Callable[[Request], DataAccess],
        runs: Runs,
        lookups: FunctionLookups,
        process_exits: ProcessExits,
        stored_events: StoredEvents,
        audit_log: AuditLog,
        settings: AutomationSettings,
    ) -> None:
        self._audit_log = audit_log
        self._data_access = data_access
        self._runs = runs
        self._lookups = lookups
        self._process_exits = process_exits
        self._stored_events = stored_events
        self._settings = settings
        self._client = DeadLetterClient(url, connections=_CONNECTIONS) if url else None
        self._readers = BoundedExecutor(_MAX_CONCURRENT, _MAX_QUEUED, "dead-letter requests are in progress")

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints. The dead-letter service checks the forwarded tokens again."""
        return [Endpoint(method, path, self._forward) for path, method in PATHS.items()]

    @property
    def is_enabled(self) -> bool:
        """Whether a dead-letter service is configured."""
        return self._client is not None

    async def request(
        self,
        request: Request,
        method: str,
        target: str,
        body: bytes = b"",
        content_type: str = "application/json",
    ) -> DeadLetterResponse:
        """Send a request with the user's credentials. `target` is path and query. Raises PlatformError."""
        client = self._require_client()
        headers = {
            "authorization": request.state.handed_on,
            "content-type": content_type,
            CORRELATION_HEADER: request.state.context.correlation_id,
            PERMISSIONS_HEADER: ",".join(request.state.holder.sorted_permissions),
        }
        entry = _audit_entry(request.state.holder, target, body if method == "POST" else b"")
        with contextlib.suppress(_Rejected, _Failed):
            async with self._audit_log.record(entry, dry_run=method != "POST"):
                forward = partial(client.forward, method, target, headers, body)
                if (response := await self._readers.run(forward, requester())).status >= 400:
                    raise (_Rejected if response.status < 500 else _Failed)(target)
        has_purged = response.status == 200 and unquote(urlsplit(target).path) == _PURGE
        if has_purged and (run_ids := json.loads(response.body).get("run_ids")):
            await self._dismiss_runs(run_ids, request.state.holder.name)
        if method != "GET" or response.status != 200:
            return response
        document = json.loads(response.body)
        for letter in (document, *document.get("letters", ())):
            await self._name_receiver(letter)
        if document.get("content_type") == stored_data.CONTENT_TYPE:
            document |= await self._restore_data(document.pop("data", "").encode())
        visible = self._data_access(request).dead_letters(self._add_exit_reason(document))
        return replace(response, body=bytes(JSONResponse(visible).body))

    async def purge_stage(self, sessions: Sessions, tenant_id: str) -> None:
        """Delete the dead letters of a stage, with a session that reaches no others. Raises PlatformError.

        Without a dead-letter service, or a token that may purge, nothing is deleted.
        """
        session = sessions.for_forwarding(OPERATE, Holder(rights=frozenset({OPERATE}), tenant=tenant_id))
        if not (self._client and session):
            return
        headers = {"authorization": SCHEME + session, "content-type": "application/json", **PREFER_TO_WAIT}
        for queue in DeadLetterQueue:
            body = json.dumps({"place": queue, "confirm": True, "count": MAX_COUNT}).encode()
            purge = partial(self._client.forward, "POST", _PURGE, headers, body)
            while True:
                response = await self._readers.run(purge, requester())
                if response.status != 200:
                    error = StackBusy if response.status == 409 else DependencyUnavailable
                    raise error(
                        f"cannot purge dead letters: {describe_response(response.status, response.body)}"
                    )
                if not (report := json.loads(response.body))["purged"]:
                    break
                await self._dismiss_runs(report["run_ids"], "")

    async def probe(self, path: str) -> bytes:
        """Return the body of an unauthenticated path of the dead-letter service. Raises PlatformError."""
        client = self._require_client()
        return (await self._readers.run(lambda: client.forward("GET", path, {}, b""), requester())).body

    async def _dismiss_runs(self, ids: Sequence[str], by: str) -> None:
        """Dismiss the runs of purged dead letters. The purge has succeeded, so an error is only logged."""
        try:
            await self._runs.dismiss(ids, by)
        except PlatformError as error:
            logger.warning(
                "failed to dismiss the runs of purged dead letters", extra=fields(error=error.message)
            )

    def _require_client(self) -> DeadLetterClient:
        if self._client is None:
            raise NotFound(
                "no dead-letter queue is configured; set DEAD_LETTERS_URL to the URL of the dead-letter "
                "service"
            )
        return self._client

    async def _name_receiver(self, letter: dict[str, Any]) -> None:
        """Replace the address through which the control plane relays a delivery with the function's own."""
        if relayed := _RELAY_URL.fullmatch((letter.get("error_destination") or "").partition("?")[0]):
            with contextlib.suppress(PlatformError):  # Dead letters stay readable without the state backend.
                function = await self._lookups.resolve(FunctionId(*relayed.groups()))
                letter["error_destination"] = self._settings.url_of(function.name)

    async def _restore_data(self, reference: bytes) -> dict[str, Any]:
        """Return the fields of a dead letter's stored data. Its error stays readable without the bucket."""
        try:
            content = await self._stored_events.restore(reference)
        except PlatformError as error:
            is_final = isinstance(error, InvalidEvent)
            reason = error.message if is_final else "the event's data cannot be read right now; retry later"
            return {**describe_body(None, b""), "data_missing": reason}
        return describe_body(content.content_type, content.data)

    def _add_exit_reason(self, letter: dict[str, Any]) -> dict[str, Any]:
        """Return a dead letter, with the reason if its function exited during the last delivery.

        The recorded error then comes from a proxy, which saw only a broken connection.
        """
        receiver, timestamp = letter.get("error_destination"), letter.get("kept_at")
        gateway = read_gateway_field("", letter.get("error_data") or "")
        is_interrupted = letter.get("cause") == SUBSCRIBER_DOWN or gateway.get(GATEWAY_STATUS) == 502
        if not (is_interrupted and receiver and timestamp):
            return letter
        name = (urlsplit(receiver).hostname or "").partition(".")[0]
        dead_lettered_at = datetime.datetime.fromisoformat(timestamp)
        process_exit = self._process_exits.last_before(name, dead_lettered_at)
        if process_exit is None or dead_lettered_at - process_exit.at > _MAX_EXIT_DELAY:
            return letter
        letter["error_data"] = process_exit.interruption
        return letter

    async def _forward(self, request: Request) -> Response:
        body = await read_body(request, limit_bytes=_MAX_BODY_BYTES, timeout_seconds=_BODY_TIMEOUT_SECONDS)
        query = request.scope["query_string"].decode("latin-1")
        target = request.scope["raw_path"].decode("latin-1") + (f"?{query}" if query else "")
        response = await self.request(
            request, request.method, target, body, request.headers.get("content-type", "")
        )
        headers = {name: response.headers[name] for name in _FORWARDED_HEADERS if name in response.headers}
        return Response(response.body, response.status, headers=headers)

    def close(self) -> None:
        """Close the connections."""
        self._readers.close()
        if self._client:
            self._client.close()


def _audit_entry(holder: Holder, target: str, body: bytes) -> AuditEntry:
    """Describe a replay or a purge. Its other fields, such as a search text, may be event data."""
    fields = untrusted_json.loads_or_text(body.decode(errors="replace"))
    selection = {
        name: str(fields[name])[:MAX_NAME_LENGTH]
        for name in ("place", "third_party_id", "stage", "parser_id", "filter")
        if isinstance(fields, dict) and name in fields
    }
    tenant = selection.get("third_party_id", "")
    tenant = tenant if TENANT_ID.accepts(tenant) else holder.tenant
    *_, letter, verb = unquote(urlsplit(target).path).split("/")
    return AuditEntry(
        action=f"deadletters.{verb}",
        resource_name=f"{tenant or '*'}/{selection.get('parser_id', '*')}"
        if letter == "dlq"
        else letter[:64],
        tenant=tenant,
        user=holder.name or UNNAMED,
        details=selection,
    )


async def find_dead_letter(gateway: DeadLetterGateway, request: Request, run: Run) -> dict[str, Any] | None:
    """Return a run's dead letter with its body and its `place`, or None. Raises PlatformError.

    Reading the queue hides its messages from other readers, so pages that refresh automatically must not call
    this.
    """
    if run.has_event or run.kind != CALL or run.next_try_at or run.succeeded_first_try:
        return None
    letter_id, queue = await _find_letter_id(gateway, request, run)
    if not letter_id:
        return None
    response = await gateway.request(request, "GET", f"{_LETTERS}/{letter_id}?place={queue}")
    _require_searched(response)
    if response.status != 200:
        return None
    dead_letter = json.loads(response.body)
    return {**(redact_dead_letter(dead_letter) if run.is_redacted else dead_letter), "place": queue}


async def replay(gateway: DeadLetterGateway, request: Request, run: Run) -> None:
    """Replay the dead letter with a run's event. Raises StateConflict if there is none."""
    letter_id, queue = await _find_letter_id(gateway, request, run)
    if letter_id:
        body = json.dumps({"place": queue}).encode()
        response = await gateway.request(request, "POST", f"{_LETTERS}/{letter_id}/replay", body)
        report = json.loads(response.body) if response.status in (200, 403) else {}
        if response.status == 403:
            raise AccessDenied(report["error"])
        if report.get("replayed"):
            return
        if report:
            raise DependencyUnavailable(report["stopped"] or report["failures"][0]["error"])
        _require_searched(response)
    reason = (
        "that of a synchronous invocation is kept only if it is JSON, and small enough"
        if run.entry.event.type.endswith(".invoke.sync")
        else "it is not in the dead-letter queue, so it was replayed, purged or discarded, or has expired"
    )
    raise StateConflict(f"the event of this invocation is not stored: {reason}; ask its sender to resend it")


async def _find_letter_id(gateway: DeadLetterGateway, request: Request, run: Run) -> tuple[str, str]:
    """Return the ID and queue of a run's dead letter, or empty strings if there is none."""
    event = run.entry.event
    filters = [f"id={start_event_id(run.function, event.source, event.id)}"]
    if "," not in event.id + event.source:  # The event may have reached the function with its original ID.
        filters.append(f"id={event.id},source={event.source}")
    for queue, expression in product(DeadLetterQueue, filters) if gateway.is_enabled else ():
        query = urlencode({"filter": expression, "count": MAX_COUNT, "place": queue}, errors="replace")
        response = await gateway.request(request, "GET", f"{_LETTERS}?{query}")
        _require_searched(response)
        if response.status != 200:
            continue
        page = json.loads(response.body)
        for letter in page["letters"]:
            if run_of(letter) in ("", run.entry.run_id):  # Other subscribers' copies have the same event.
                return str(letter["id"]), queue
        if not page["complete"]:
            raise SearchUnfinished
    return "", ""


def _require_searched(response: DeadLetterResponse) -> None:
    if response.status in (409, 429) or response.status >= 500:
        raise DependencyUnavailable("the dead-letter queue cannot be searched right now; retry later")
