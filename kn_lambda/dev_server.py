"""The HTTP server that replaces the control plane for the functions of `kn-lambda dev`."""

import contextlib
import json
import select
import threading
from collections.abc import Iterator, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED, media_type
from components.manifests import invocation_records
from kn_common.ports import LOCALHOST
from kn_lambda.dev_debugging import Terminal
from kn_lambda.dev_router import TENANT, Router

_START_TIMEOUT_SECONDS: Final = 30
"""How long an invocation waits for a function that is starting."""
_JSON: Final = "application/json"


class DevServer(ThreadingHTTPServer):
    """Serves `emit`, `FUNCTIONS_URL`, the `send` command and `breakpoint()`."""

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
        with self:
            threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
            try:
                yield
            finally:
                self.shutdown()


class _Handler(BaseHTTPRequestHandler):
    server: DevServer

    def do_POST(self) -> None:
        with contextlib.suppress(ConnectionError):  # The function has been restarted.
            try:
                self._route(self.rfile.read(int(self.headers.get("content-length") or 0)))
            except InvalidEvent as error:
                self._respond(400, {"error": error.message})

    def _route(self, body: bytes) -> None:
        path = urlsplit(self.path).path
        match [unquote(part) for part in path.split("/")[1:]]:
            case _ if path == invocation_records.PATH:
                self.send_response(204)
                self.end_headers()
            case ["publish", _, sender]:
                self._publish(body, sender)
            case ["events"]:
                self._publish(body, "a client")
            case ["functions", _, name]:
                self._invoke(name, self._parse(body or b"null", _JSON))
            case ["terminal"]:
                line = self.server.terminal.ask(self._parse(body, _JSON)["output"], self._has_client_left)
                self._respond(200, {"line": line})
            case _:
                self.do_GET()

    def do_GET(self) -> None:
        self._respond(
            404, {"error": "`kn-lambda dev` accepts only events here; call functions at their URLs"}
        )

    def _parse(self, body: bytes, content_type: str) -> Any:
        # Any web page can make a browser send some other content types to this server.
        if media_type(self.headers.get("content-type", "")) != content_type:
            raise InvalidEvent(f"unsupported content type; send `content-type: {content_type}`")
        try:
            return json.loads(body)
        except ValueError as error:
            raise InvalidEvent(f"the body is not valid JSON: {error}") from None

    def _publish(self, body: bytes, sender: str) -> None:
        event = self._parse(body, STRUCTURED)
        if not isinstance(event, dict) or event.get("dryrun"):
            raise InvalidEvent("`kn-lambda dev` accepts one event per request, and no dry runs")
        names = self.server.router.publish(event, sender)
        message = f"{event['type']} triggers {', '.join(names) or 'no function'}"
        self._respond(202, {"status": "accepted", "message": message, "takers": names})

    def _invoke(self, name: str, data: Any) -> None:
        router = self.server.router
        if name not in router.targets:
            remedy = "run `kn-lambda dev` in the folder that contains all functions"
            self._respond(
                404, {"error": f"{name} is not running, only {', '.join(router.targets)}; {remedy}"}
            )
            return
        try:
            reply = router.invoke(name, data, _START_TIMEOUT_SECONDS)
        except OSError as error:
            self._respond(503, {"error": f"{name} did not respond: {error}"})
        else:
            self._respond(reply.status, reply.body)

    def _has_client_left(self) -> bool:
        """A client that waits for its response sends nothing, so its socket is readable only once closed."""
        return bool(select.select([self.connection], [], [], 0)[0])

    def _respond(self, status: int, document: Mapping[str, Any]) -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Type", _JSON)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass
