"""Sample shop orders, and a mock bank that the shop's functions call."""

import contextlib
import json
import random
import threading
import uuid
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

NAMES = ("Ada Lovelace", "Jürgen Weiß", "Zoë Quinn", "山田 太郎", "Bob Smith", "Ed O'Neil", "Ana María")
PRODUCTS = ("red pen", "blue pen", "big desk", "small desk", "lamp", "chair", "Café crème", "sofa")


def orders(count: int) -> list[dict[str, Any]]:
    """Return the same orders each time. A few are long or empty, in dollars, or without VAT."""
    rng = random.Random(17)
    return [_order(number, rng) for number in range(count)]


def _order(number: int, rng: random.Random) -> dict[str, Any]:
    names = [f"thing {n}" for n in range(300)] if number == 7 else rng.choices(PRODUCTS, k=rng.randint(1, 6))
    items = [{"name": n, "count": rng.randint(1, 3), "price": rng.randint(100, 9999) / 100} for n in names]
    zone = rng.choice(("+00:00", "+01:00", "-05:00"))
    return {
        "order": number,
        "customer": {"name": rng.choice(NAMES)},
        "items": [] if number % 40 == 3 else items,
        "paid": f"2026-12-{rng.randint(1, 22):02d}T{rng.randint(0, 23):02d}:30:00{zone}",
        "methods": dict.fromkeys(rng.sample(("card", "bank", "paypal"), rng.randint(1, 3)), True),
        **({} if number % 33 == 5 else {"vat": rng.choice((7, 19))}),
        **({"currency": "USD"} if number % 10 == 1 else {}),
    }


class _Bank(BaseHTTPRequestHandler):
    def do_GET(self):
        self._respond({"rate": 1.08 if "USD" in self.path else 1})

    def do_POST(self):

        self.rfile.read(int(self.headers["Content-Length"]))
        self._respond({"receipt": str(uuid.uuid4())})

    def _respond(self, value):
        self.server.asked.append(self.path)
        data = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def bank(host: str = "127.0.0.1") -> Iterator[ThreadingHTTPServer]:
    """Serve rates and receipts. `url` is the address, and `asked` lists the requested paths."""
    with ThreadingHTTPServer((host, 0), _Bank) as server:
        server.asked, server.url = [], f"http://{host}:{server.server_port}"
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
