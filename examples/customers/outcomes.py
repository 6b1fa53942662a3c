"""Receives the platform's outcome callbacks. In your backend, this is one route of your web framework."""

import queue
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from standardwebhooks import Webhook, WebhookVerificationError


def receive_outcomes(url, key):
    """Listen at a URL, and return a queue of the outcomes whose signature is valid."""
    outcomes, webhook, address = queue.Queue(), Webhook(key), urlsplit(url)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            try:
                outcomes.put(webhook.verify(body, dict(self.headers)))
            except WebhookVerificationError:
                self.send_error(401)
            else:
                self.send_response_only(204)
                self.end_headers()

    server = ThreadingHTTPServer((address.hostname, address.port), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return outcomes
