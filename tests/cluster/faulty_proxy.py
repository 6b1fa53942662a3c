"""A proxy for an API server that loses the response to a chosen write, after the write has taken effect."""

import contextlib
import http.server
import json
import threading
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

from kn_common.kubernetes_client.kubeconfig import Source, connect
from tests.cluster.server import Server

Faults = dict[str, Callable[[], object]]
"""By kind: a function to call after the next write of such an object. The client then gets a 504."""


@contextlib.contextmanager
def run_faulty_proxy(server: Server, faults: Faults, kubeconfig: Path) -> Iterator[None]:
    """Serve on loopback, and write a kubeconfig for the proxy. Each fault is removed when it happens."""
    upstream = connect(Source(kubeconfig=server.kubeconfig))
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=upstream.tls)
    )

    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            headers = {"Authorization": upstream.authorization() or ""}
            headers["Content-Type"] = self.headers.get("Content-Type", "application/json")
            request = urllib.request.Request(
                upstream.url + self.path, body or None, headers, method=self.command
            )
            try:
                response = opener.open(request, timeout=30)
            except urllib.error.HTTPError as error:
                response = error
            written = json.loads(body) if body.startswith(b"{") else {}
            with response:
                if response.status < 300 and (fault := faults.pop(written.get("kind", ""), None)):
                    fault()
                    self.send_error(504)
                    return
                self.send_response(response.status)
                self.send_header("Content-Type", response.headers["Content-Type"])
                self.send_header("Transfer-Encoding", "chunked")
                self.end_headers()
                for line in response:
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
                self.wfile.write(b"0\r\n\r\n")

        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True
        do_GET = do_POST = do_PATCH = do_PUT = do_DELETE = forward

        def log_message(self, *_: object) -> None:
            pass

    class Proxy(http.server.ThreadingHTTPServer):
        request_queue_size = 64

        def handle_error(self, *_: object) -> None:
            """Ignore broken connections: clients are killed, and end watches early."""

    with Proxy(("127.0.0.1", 0), Handler) as proxy:
        cluster = {
            **server.config["clusters"][0],
            "cluster": {"server": f"http://127.0.0.1:{proxy.server_port}"},
        }
        kubeconfig.write_text(json.dumps({**server.config, "clusters": [cluster]}))
        thread = threading.Thread(target=proxy.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield
        finally:
            proxy.shutdown()
            thread.join()
