"""The HTTP server that replaces the control plane for the functions of `kn-lambda dev`."""

import contextlib
import json
import select
import threading
from collections.abc import Iterator, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final
from urllib.parse import parse_qsl, unquote, urlsplit

from automation.durable.operations import RequestRejected, validate_error
from automation.durable.pending_callbacks import find_open_callback
from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED, media_type
from components.manifests import invocation_records
from kn_common.ports import LOCALHOST
from kn_lambda.dev.client import INVOKE_PREFIX, TENANT, Target, build_invocation
from kn_lambda.dev.debugging import Terminal
from kn_lambda.dev.router import Router

_INVOKE_TIMEOUT_SECONDS: Final = 25
"""How long an invocation waits for a function that is starting, and for the end of a durable run."""
_JSON: Final = "application/json"


class DevServer(ThreadingHTTPServer):
    """Serves `emit`, `FUNCTIONS_URL`, the durable execution SDKs, `breakpoint()` and some commands."""

    request_queue_size = 128

    def __init__(self, port: int, router: Router, terminal: Terminal) -> None:
        super().__init__((LOCALHOST, port), _Handler)
        self.router, self.terminal = router, terminal
        self.url = f"http://{LOCALHOST}:{self.server_port}"
        self.functions_url = f"{self.url}/functions/{TENANT}"

    def variables_for(self, name: str) -> dict[str, str]:
        """Return the variables with which a function's runtime finds this server, and names its events."""
        return {
            "THIRD_PARTY_ID": TENANT,
            "PARSER_ID": name,
            "FUNCTION_NAME": name,
            invocation_records.VARIABLE: self.url + invocation_records.PATH,
            "KNATIVE_LAMBDA_TERMINAL": f"{self.url}/terminal",
        }

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Serve in a background thread."""
        with self, self.router.runs.running(self.url):
            threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
            try:
                yield
            finally:
                self.shutdown()


class _Handler(BaseHTTPRequestHandler):
    server: DevServer

    def do_POST(self) -> None:
        with self._reporting_errors():
            self._route_post(self.rfile.read(int(self.headers.get("content-length") or 0)))

    def do_GET(self) -> None:
        with self._reporting_errors():
            self._route_get()

    @contextlib.contextmanager
    def _reporting_errors(self) -> Iterator[None]:
        with contextlib.suppress(ConnectionError):  # The function has been restarted.
            try:
                yield
            except InvalidEvent as error:
                self._respond(400, {"error": error.message})
            except RequestRejected as error:  # The CLI reads `error`, and AWS clients read `message`.
                self._respond(error.status, {"error": str(error), "message": str(error)}, error.kind)

    @property
    def _segments(self) -> list[str]:
        return [unquote(part) for part in urlsplit(self.path).path.split("/")[1:]]

    def _route_post(self, body: bytes) -> None:
        match self._segments:
            case _ if urlsplit(self.path).path == invocation_records.PATH:
                self.send_response(204)
                self.end_headers()
            case ["publish", _, sender]:
                self._publish(self._parse_event(body), sender)
            case ["events"]:
                self._accept(self._parse_event(body))
            case ["functions", _, name]:
                self._invoke(name, build_invocation(self._parse(body, _JSON) if body else ...))
            case ["terminal"]:
                line = self.server.terminal.ask(self._parse(body, _JSON)["output"], self._has_client_left)
                self._respond(200, {"line": line})
            case ["runs", prefix, "answer"]:
                self._complete_step(prefix, _require_object(self._parse(body, _JSON)))
            case ["2025-12-01", "durable-executions", arn, "checkpoint" | "call" as action]:
                self._record_progress(arn.rpartition("/")[2], action, _require_object(_decode(body)))
            case [
                "2025-12-01",
                "durable-execution-callbacks",
                callback,
                "succeed" | "fail" | "heartbeat" as outcome,
            ]:
                payload = body.decode(errors="replace") if outcome == "succeed" else None
                error = validate_error(_decode(body or b"{}")) if outcome == "fail" else None
                self.server.router.runs.orchestrator.complete_callback(callback, outcome, payload, error)
                self._respond(200, {})
            case _:
                self._reject_route()

    def _route_get(self) -> None:
        runs = self.server.router.runs
        match self._segments:
            case ["functions", _, name]:
                schedules = self._find_target(name).schedules
                described = [{"name": each.name, "payload": json.loads(each.payload)} for each in schedules]
                self._respond(200, {"configuration": {"schedules": described}})
            case ["runs", prefix]:
                self._respond(200, runs.describe(runs.find(prefix)))
            case ["2025-12-01", "durable-executions", arn, "state"]:
                query = dict(parse_qsl(urlsplit(self.path).query))
                page = (query.get(name, "0") for name in ("Marker", "MaxItems"))
                marker, limit = (int(text) if text.isdecimal() else 0 for text in page)
                self._respond(
                    200, runs.orchestrator.state(arn, query.get("CheckpointToken", ""), marker, limit)
                )
            case _:
                self._reject_route()

    def _reject_route(self) -> None:
        commands = "`send`, `invoke`, `runs show` and `runs callback`"
        self._respond(
            404, {"error": f"`kn-lambda dev` supports only {commands}; call functions at their URLs"}
        )

    def _parse(self, body: bytes, content_type: str) -> Any:
        # Any web page can make a browser send some other content types to this server.
        if media_type(self.headers.get("content-type", "")) != content_type:
            raise InvalidEvent(f"unsupported content type; send `content-type: {content_type}`")
        return _decode(body)

    def _parse_event(self, body: bytes) -> dict[str, Any]:
        event = self._parse(body, STRUCTURED)
        if not isinstance(event, dict) or event.get("dryrun"):
            raise InvalidEvent("`kn-lambda dev` accepts one event per request, and no dry runs")
        return event

    def _accept(self, event: dict[str, Any]) -> None:
        """Handle a client's event, which may also be an invocation."""
        kind, subject = str(event.get("type")), event.get("subject")
        if not kind.startswith(INVOKE_PREFIX):
            self._publish(event, "a client")
            return
        if not all(
            isinstance(value, str) and value for value in (subject, event.get("id"), event.get("source"))
        ):
            raise InvalidEvent("an invocation needs an id, a source, and its function as the subject")
        name = str(subject).rpartition("/")[2]
        match event.get("data"):
            case {"metadata": {"schedule": _}}:  # A schedule without a payload sends null.
                pass
            case {"payload": None}:
                event["data"]["isNull"] = True
        if kind == f"{INVOKE_PREFIX}sync":
            self._invoke(name, event)
            return
        self._find_target(name)
        self.server.router.enqueue(name, event)
        self._respond(202, {"status": "accepted", "message": f"invocation of {name} queued"})

    def _publish(self, event: Mapping[str, Any], sender: str) -> None:
        names = self.server.router.publish(event, sender)
        message = f"{event['type']} triggers {', '.join(names) or 'no function'}"
        self._respond(202, {"status": "accepted", "message": message, "takers": names})

    def _invoke(self, name: str, event: Mapping[str, Any]) -> None:
        self._find_target(name)
        try:
            reply = self.server.router.invoke(name, event, _INVOKE_TIMEOUT_SECONDS)
        except OSError as error:
            self._respond(503, {"error": f"{name} did not respond: {error}"})
        else:
            self._respond(reply.status, reply.body)

    def _find_target(self, name: str) -> Target:
        targets = self.server.router.targets
        if name not in targets:
            remedy = "run `kn-lambda dev` in the folder that contains all functions"
            raise RequestRejected(f"{name} is not running, only {', '.join(targets)}; {remedy}", status=404)
        return targets[name]

    def _record_progress(self, run: str, action: str, document: Mapping[str, Any]) -> None:
        """Accept an SDK's checkpoint, or a runtime's report on a long invocation."""
        orchestrator, token = self.server.router.runs.orchestrator, str(document.get("CheckpointToken"))
        if action == "checkpoint":
            self._respond(200, orchestrator.checkpoint(run, token, document.get("Updates") or []))
        else:
            orchestrator.report(run, token, document.get("Output"))
            self._respond(200, {})

    def _complete_step(self, prefix: str, document: Mapping[str, Any]) -> None:
        runs, step = self.server.router.runs, document.get("step") or ""
        run = runs.find(prefix)
        callback = runs.orchestrator.read(run, lambda execution: find_open_callback(execution, step))
        if "error" in document:
            error = {"ErrorMessage": str(document["error"])}
            runs.orchestrator.complete_callback(callback.callback_id, "fail", None, error)
        else:
            result = json.dumps(document.get("result"))
            runs.orchestrator.complete_callback(callback.callback_id, "succeed", result, None)
        self._respond(200, {"run_id": run, "status": "answered", "message": "the run was resumed"})

    def _has_client_left(self) -> bool:
        """A client that waits for its response sends nothing, so its socket is readable only once closed."""
        return bool(select.select([self.connection], [], [], 0)[0])

    def _respond(self, status: int, document: Mapping[str, Any], error_type: str = "") -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Type", _JSON)
        if error_type:
            self.send_header("X-Amzn-ErrorType", error_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


def _decode(body: bytes) -> Any:
    try:
        return json.loads(body)
    except ValueError as error:
        raise InvalidEvent(f"the body is not valid JSON: {error}") from None


def _require_object(document: Any) -> Mapping[str, Any]:
    if not isinstance(document, dict):
        raise InvalidEvent("the body must be a JSON object")
    return document
