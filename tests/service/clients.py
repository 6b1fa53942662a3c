"""An in-process ASGI client, and helpers that parse its responses."""

import asyncio
import importlib.util
import sys
from urllib.parse import quote

import httpx

from service.app import AppSettings
from service.http.rate_limits import Rate
from tests.service.messages import with_headers

if "sniffio" not in sys.modules and not importlib.util.find_spec("sniffio"):
    sys.modules["sniffio"] = None  # else httpx searches the path for this optional module in each request

ERROR_FIELDS = {"error", "error_type", "details", "correlation_id", "trace_id", "timestamp", "retry_after"}


def settings_of_app(**changes):
    """Return the settings of an application without tokens and rates."""
    defaults = {
        "source": "io.knative.lambda/builder/knative-lambda-local",
        "max_body_bytes": 4096,
        "body_timeout_seconds": 30.0,
        "request_timeout_seconds": 30.0,
        "shutdown_grace_seconds": 5.0,
        "api_tokens_file": None,
        "build_rate": Rate(0, 1),
        "third_party_build_rate": Rate(0, 1),
        "read_rate": Rate(0, 1),
    }
    return AppSettings(**defaults | changes)


class Client(httpx.AsyncClient):
    """A client of an application. It does not need to be closed."""

    def __init__(self, app, headers=None, base_url="http://service", address="127.0.0.1", **options):
        transport = httpx.ASGITransport(app, client=(address, 40000))
        super().__init__(transport=transport, base_url=base_url, headers=headers, **options)
        self.app = app

    async def post_event(self, message, path="/", **headers):
        return await self.post(path, **(with_headers(message, **headers) if headers else message))

    async def json(self, path, **query):
        return (await self.get(path, params=query or None)).json()

    async def status(self, path, **headers):
        return (await self.get(path, headers=headers)).status_code

    async def scrape(self):
        """Return the lines of the metrics."""
        return set((await self.get("/metrics")).text.splitlines())

    def metric(self, name, **labels):
        return self.app.state.metrics.registry.get_sample_value(name, labels)

    def lifespan(self):
        return self.app.router.lifespan_context(self.app)


async def call_asgi(app, headers, chunks, method="POST", path="/", query=b"", port=80):
    """Call an application with raw ASGI input, and return the status, headers and body."""
    waiting, sent = asyncio.Queue(), []
    for chunk in (*chunks, None):
        waiting.put_nowait({"type": "http.request", "body": chunk or b"", "more_body": chunk is not None})

    async def send(message):
        sent.append(message)

    scope = {"type": "http", "http_version": "1.1", "scheme": "https" if port == 8443 else "http"}
    scope |= {"method": method, "path": path, "raw_path": quote(path).encode(), "query_string": query}
    scope |= {"headers": headers, "server": ("service", port), "client": ("127.0.0.1", 1)}
    await app(scope, waiting.get, send)
    response_headers = {name.decode("ascii"): value.decode("ascii") for name, value in sent[0]["headers"]}
    return sent[0]["status"], response_headers, b"".join(part.get("body", b"") for part in sent[1:])


def error_text(response, status):
    """Assert the status and the standard error format, and return the error's text."""
    assert response.status_code == status, response.text
    body, headers = response.json(), response.headers
    assert body.keys() - {"function", "callback"} == ERROR_FIELDS
    assert body["correlation_id"] == headers["x-correlation-id"]
    assert (body["retry_after"] is not None) == ("retry-after" in headers)
    assert ("ce-type" in headers, "Traceback" in response.text, body["error"] == "") == (False, False, False)
    return "\n".join([f"{body['error_type']}: {body['error']}", *body["details"]])


class Clock:
    """A clock that returns the time that the test sets."""

    now = 1000.0

    def __call__(self):
        return self.now


def sent_events(response):
    """Return the server-sent events of a response as (event, id, data)."""
    assert response.headers["content-type"].startswith("text/event-stream")
    blocks = [block for block in response.text.split("\n\n") if block and not block.startswith(":")]
    fields = [dict(line.split(": ", 1) for line in block.splitlines()) for block in blocks]
    return [(block.get("event"), block.get("id"), block["data"]) for block in fields]


async def pages_of(client, path, **query):
    """Return the pages of a list, each as the names of its functions."""
    pages = []
    while not pages or query["continue"]:
        body = await client.json(path, **query)
        pages.append([f"{item['third_party_id']}/{item['parser_id']}" for item in body[path.strip("/")]])
        assert body["count"] == len(pages[-1]) <= query.get("limit", 30)
        query["continue"] = body["continue"]
    return pages


async def listed_names(client, path, **query):
    """Return the names of the functions on all pages of a list."""
    return [name for page in await pages_of(client, path, **query) for name in page]
