"""A backend that runs its customers' functions in the `dev` environment, and receives their outcomes."""

import base64
import contextlib
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import urllib3

from components.manifests.service import TOKENS_SECRET
from kn_lambda import Client
from tests.cluster.server import Server
from tests.infrastructure.layout import HOST_IP, Layout
from tests.knative.installer import Installer
from tests.support.waiting import eventually

NAMESPACE = "knative-lambda-dev"
SECONDS = 420
_CALLBACK_PORT = 8099  # The cluster has a network namespace of its own.
CALLBACK_KEYS = {
    "outcomeCallbackUri": f"http://{HOST_IP}:{_CALLBACK_PORT}/",
    "outcomeCallbackKey": "whsec_" + base64.b64encode(bytes(range(32))).decode(),
}
QUEUE_PROXY_KEYS = {"functionQueueProxyRequestsMillicores": "20", "functionQueueProxyRequestsMib": "48"}


class Fleet:
    def __init__(self, server: Server) -> None:
        self.server, self.outcomes = server, list[dict]()
        self._kubectl = Installer(Layout.from_environment()).kubectl
        path = f"/api/v1/namespaces/{NAMESPACE}"
        self.url = "http://" + server.call(f"{path}/services/knative-lambda-builder")["spec"]["clusterIP"]
        (tokens,) = server.call(f"{path}/secrets/{TOKENS_SECRET}")["data"].values()
        self.token = base64.b64decode(tokens).decode().split()[0]
        self.client = Client(self.url, self.token)

    @contextlib.contextmanager
    def receiving(self) -> Iterator[None]:
        outcomes = self.outcomes

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                outcomes.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
                self.send_response_only(204)
                self.end_headers()

        with ThreadingHTTPServer((HOST_IP, _CALLBACK_PORT), Receiver) as receiver:
            threading.Thread(target=receiver.serve_forever).start()
            try:
                yield
            finally:
                receiver.shutdown()

    def kubectl(self, *arguments: str) -> str:
        return self._kubectl("--namespace", NAMESPACE, *arguments)

    def read(self, path: str) -> dict:
        headers = {"Authorization": f"Bearer {self.token}"}
        return urllib3.request("GET", self.url + path, headers=headers, timeout=60).json()

    def read_conditions(self, function: str = "") -> dict[str, str]:
        """Return the conditions of a function or of the environment, by reason."""
        status = self.read(f"/functions/{function}")["status"] if function else self.read("/status")
        return {condition["reason"]: condition["line"] for condition in status["conditions"]}

    def list_objects(self, kinds: str, tenant: str) -> list[dict]:
        return json.loads(self.kubectl("get", kinds, f"--selector=third-party-id={tenant}", "-ojson"))[
            "items"
        ]

    def list_instances(self, tenant: str) -> list[dict]:
        path = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=serving.knative.dev/revision"
        return self.server.call(path + (f",third-party-id={tenant}" if tenant else ""))["items"]

    def await_outcomes(self, event_id: str, count: int = 1, seconds: float = SECONDS) -> list[dict]:
        """Return the first outcomes of an event."""

        def select() -> list[dict]:
            return [outcome for outcome in self.outcomes if outcome["event"]["id"] == event_id]

        return eventually(select, seconds, until=lambda outcomes: len(outcomes) >= count)[:count]
