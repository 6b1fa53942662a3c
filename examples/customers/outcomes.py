"""Receives the platform's outcome callbacks. In your backend, this is one route of your web framework."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from standardwebhooks import Webhook, WebhookVerificationError


def receive_outcomes(url, key, on_outcome):
    """Listen at a URL, and pass on the outcomes whose signature is valid, one at a time."""
    webhook, address, lock = Webhook(key), urlsplit(url), threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            try:
                outcome = webhook.verify(body, dict(self.headers))
            except WebhookVerificationError:
                self.send_error(401)
                return
            with lock:
                on_outcome(outcome)
            self.send_response_only(204)  # Only now may the platform forget the outcome.
            self.end_headers()

    server = ThreadingHTTPServer((address.hostname, address.port), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server
