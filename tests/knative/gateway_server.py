"""A stand-in for Kourier, which runs in a pod with only the standard library.

It routes requests as Knative's Ingress objects specify, and marks those objects as ready. Like Kourier, it
serves cluster-local hosts only on its internal port. Unlike Kourier, it buffers bodies, speaks only HTTP/1.1
and WebSocket, and does not probe a route before it reports the route as ready.
"""

import base64
import contextlib
import functools
import http.client
import json
import os
import random
import select
import socket
import ssl
import tempfile
import threading
import time
import traceback
import urllib.request
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar

HTTP_PORT, INTERNAL_PORT, HTTPS_PORT = 8080, 8081, 8443
EXTERNAL_SERVICE, INTERNAL_SERVICE = "kourier", "kourier-internal"
KEEP_CONNECTIONS = "KEEP_CONNECTIONS"
"""With this variable, connections to backends are reused as by Kourier, but a failed node is not noticed."""
_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_NETWORKING = "/apis/networking.internal.knative.dev/v1alpha1"
_CONNECTION_HEADERS = {"connection", "keep-alive", "transfer-encoding", "content-length", "expect"}


@dataclass(frozen=True)
class Route:
    path: dict[str, Any]
    """The Ingress rule's HTTP path, with its traffic splits."""
    is_public: bool
    redirects_to_https: bool


class Controller:
    """Keeps the routes and certificates in line with the Ingress objects."""

    def __init__(self) -> None:
        self.routes: dict[str, Route] = {}
        self.certificates: dict[str, ssl.SSLContext] = {}
        self._tls = ssl.create_default_context(cafile=_ACCOUNT / "ca.crt")
        self._tls.verify_flags &= (
            ~ssl.VERIFY_X509_STRICT
        )  # the API server's self-signed certificate is minimal

    def reconcile(self) -> None:
        ingresses = self._call(f"{_NETWORKING}/ingresses")["items"]
        self.routes = {
            host: Route(
                rule["http"]["paths"][-1],  # earlier paths are for ACME challenges and tag headers
                is_public=rule["visibility"] == "ExternalIP",
                redirects_to_https=ingress["spec"].get("httpOption") == "Redirected",
            )
            for ingress in ingresses
            for rule in ingress["spec"]["rules"]
            for host in rule["hosts"]
        }
        for ingress in ingresses:
            status = ingress.get("status", {})
            if status.get("observedGeneration") != ingress["metadata"]["generation"]:
                for tls in ingress["spec"].get("tls", ()):
                    self.certificates |= dict.fromkeys(tls["hosts"], self._load_certificate(tls))
                self._mark_ready(ingress["metadata"])

    def select_certificate(self, connection: ssl.SSLSocket, host: str | None, _: object) -> int | None:
        if host not in self.certificates:
            return ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
        connection.context = self.certificates[host]
        return None

    def _load_certificate(self, tls: dict[str, Any]) -> ssl.SSLContext:
        data = self._call(f"/api/v1/namespaces/{tls['secretNamespace']}/secrets/{tls['secretName']}")["data"]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with tempfile.NamedTemporaryFile() as file:
            file.write(base64.b64decode(data["tls.crt"]) + base64.b64decode(data["tls.key"]))
            file.flush()
            context.load_cert_chain(file.name)
        return context

    def _mark_ready(self, metadata: dict[str, Any]) -> None:
        domain = f"{(_ACCOUNT / 'namespace').read_text()}.svc.cluster.local"
        ready = {"status": "True", "lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
        conditions = ("LoadBalancerReady", "NetworkConfigured", "Ready")
        status = {
            "observedGeneration": metadata["generation"],
            "conditions": [{"type": condition, **ready} for condition in conditions],
            "publicLoadBalancer": {"ingress": [{"domainInternal": f"{EXTERNAL_SERVICE}.{domain}"}]},
            "privateLoadBalancer": {"ingress": [{"domainInternal": f"{INTERNAL_SERVICE}.{domain}"}]},
        }
        path = f"{_NETWORKING}/namespaces/{metadata['namespace']}/ingresses/{metadata['name']}/status"
        self._call(path, {"status": status})

    def _call(self, path: str, patch: dict[str, Any] | None = None) -> Any:
        request = urllib.request.Request(
            f"https://{os.environ['KUBERNETES_SERVICE_HOST']}{path}",
            data=json.dumps(patch).encode() if patch else None,
            headers={
                "Authorization": f"Bearer {(_ACCOUNT / 'token').read_text()}",
                "Content-Type": "application/merge-patch+json",
            },
            method="PATCH" if patch else "GET",
        )
        with urllib.request.urlopen(request, timeout=30, context=self._tls) as response:
            return json.load(response)


class Proxy(BaseHTTPRequestHandler):
    """Forwards each request to one of its route's backends."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    idle_connections: ClassVar[dict[tuple[str, int], list[http.client.HTTPConnection]]] = {}

    def __init__(self, controller: Controller, port: int, *arguments: Any) -> None:
        self._controller, self._port = controller, port
        super().__init__(*arguments)

    def _handle(self) -> None:
        body, host = self._read_body(), self.headers.get("Host", "").partition(":")[0]
        route = self._controller.routes.get(host)
        if route is None or not (route.is_public or self._port == INTERNAL_PORT):
            self._respond(404, [], b"")
        elif route.redirects_to_https and self._port == HTTP_PORT:
            self._respond(301, [("Location", f"https://{host}{self.path}")], b"")
        else:
            try:
                response = self._forward(route.path, body)
            except (OSError, http.client.HTTPException) as error:
                response = 503, [], f"the backend is unavailable: {error}".encode()
            if response:
                self._respond(*response)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_OPTIONS = _handle

    def _forward(self, path: dict[str, Any], body: bytes) -> tuple[int, list[tuple[str, str]], bytes] | None:
        """Return the backend's response, or None after a WebSocket has ended."""
        (split,) = random.choices(path["splits"], [split.get("percent", 0) for split in path["splits"]])
        overrides = path.get("appendHeaders", {}) | split.get("appendHeaders", {})
        if path.get("rewriteHost"):
            overrides["Host"] = path["rewriteHost"]
        if self._port == HTTPS_PORT:
            overrides["X-Forwarded-Proto"] = "https"
        if self.headers.get("Upgrade", "").lower() == "websocket":
            overrides["Connection"] = "Upgrade"
        dropped = _CONNECTION_HEADERS | {name.lower() for name in overrides}
        headers = {name: value for name, value in self.headers.items() if name.lower() not in dropped}
        backend = f"{split['serviceName']}.{split['serviceNamespace']}.svc.cluster.local."
        idle = self.idle_connections.setdefault((backend, split["servicePort"]), [])
        with contextlib.ExitStack() as cleanup:
            connection = _take_open(idle) or _connect(backend, split["servicePort"])
            cleanup.callback(connection.close)
            connection.request(self.command, self.path, body or None, headers | overrides)
            backend_socket, response = connection.sock, connection.getresponse()
            if response.status == 101:
                self._tunnel(response, backend_socket)
                return None
            content = response.read()
            if KEEP_CONNECTIONS in os.environ and not response.will_close:
                cleanup.pop_all()
                idle.append(connection)
            return response.status, response.getheaders(), content

    def _tunnel(self, response: http.client.HTTPResponse, backend: socket.socket) -> None:
        """Send a 101 response, and copy bytes until one side closes. TLS allows only one thread."""
        self.close_connection = True
        self.log_request(response.status)
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            self.send_header(name, value)
        self.end_headers()
        peers = {backend: self.connection, self.connection: backend}
        with contextlib.suppress(OSError):
            backend.setblocking(False)
            self.wfile.write(response.fp.read1())  # the frames that arrived together with the headers
            backend.setblocking(True)
            while True:
                for source in select.select(list(peers), [], [])[0]:
                    if not (chunk := source.recv(65536)):
                        return
                    peers[source].sendall(chunk)

    def _read_body(self) -> bytes:
        if self.headers.get("Transfer-Encoding", "").lower() != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline().partition(b";")[0], 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def _respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        self.log_request(status)
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in _CONNECTION_HEADERS:
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def _connect(host: str, port: int) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection(host, port, timeout=5)
    connection.connect()  # A failed node does not refuse the connection.
    connection.sock.settimeout(600)
    return connection


def _take_open(idle: list[http.client.HTTPConnection]) -> http.client.HTTPConnection | None:
    with contextlib.suppress(IndexError):
        while select.select([(connection := idle.pop()).sock], [], [], 0)[0]:
            connection.close()
        return connection
    return None


def main() -> None:
    controller = Controller()
    controller.reconcile()
    for port in (HTTP_PORT, HTTPS_PORT, INTERNAL_PORT):
        server = ThreadingHTTPServer(("", port), functools.partial(Proxy, controller, port))
        if port == HTTPS_PORT:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.sni_callback = controller.select_certificate
            server.socket = context.wrap_socket(
                server.socket, server_side=True, do_handshake_on_connect=False
            )
        threading.Thread(target=server.serve_forever, daemon=True).start()
    while True:
        time.sleep(0.5)
        try:
            controller.reconcile()
        except OSError:
            traceback.print_exc()


if __name__ == "__main__":
    main()
