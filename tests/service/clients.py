"""Events as senders write them, and a client that hands them to an application without a socket."""

import asyncio
import json
from urllib.parse import quote

import httpx

from service.app import AppSettings
from service.rate_limits import Rate

OLDER, NEWER = "network.notifi.lambda.", "io.knative.lambda."
START, COMPLETE, FAILED = (f"{OLDER}build.{name}" for name in ("start", "complete", "failed"))
DATA = {"third_party_id": "acme", "parser_id": "greeter"}
BUILT = {**DATA, "status": "success", "image_uri": "f:1", "duration_ms": 42_000}
NOT_BUILT = {**DATA, "status": "failed", "reason": "oom", "duration_ms": 1000}
TRACE_ID, SPAN_ID = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
TRACE = f"00-{TRACE_ID}-{SPAN_ID}-01"
STRUCTURED, BATCH = "application/cloudevents+json", "application/cloudevents-batch+json"
ERROR = {"error", "error_type", "details", "correlation_id", "trace_id", "timestamp", "retry_after"}


def settings_of_app(**changes):
    """Return the settings of an application without tokens and rates."""
    usual = {
        "source": "io.knative.lambda/builder/knative-lambda-local",
        "max_body_bytes": 4096,
        "body_timeout_seconds": 5.0,
        "request_timeout_seconds": 5.0,
        "shutdown_grace_seconds": 5.0,
        "api_tokens_file": None,
        "build_rate": Rate(0, 1),
        "third_party_build_rate": Rate(0, 1),
        "read_rate": Rate(0, 1),
    }
    return AppSettings(**usual | changes)


def event(type=START, data=DATA, **attributes):
    """Return an event as a document; None takes an attribute away."""
    usual = {"specversion": "1.0", "id": "event-1", "source": "network.notifi.acme", "type": type}
    return {name: value for name, value in {**usual, "data": data, **attributes}.items() if value is not None}


def binary(type=START, data=DATA, body=None, **attributes):
    """Return headers and body of an event in binary mode."""
    headers = {f"ce-{name}": value for name, value in event(type, None, **attributes).items()}
    content = json.dumps(data).encode() if body is None else body
    return {"headers": {"content-type": "application/json", **headers}, "content": content}


def structured(type=START, data=DATA, **attributes):
    return raw(STRUCTURED, json.dumps(event(type, data, **attributes)).encode())


def batch(*events):
    return raw(BATCH, json.dumps(events).encode())


def alone_in_a_batch(type=START, data=DATA, **attributes):
    return batch(event(type, data, **attributes))


def raw(content_type, body):
    return {"headers": {"content-type": content_type}, "content": body}


def headed(message, **headers):
    """Return a message with other headers, such as `content_type`; None takes one away."""
    merged = message["headers"] | {name.replace("_", "-"): value for name, value in headers.items()}
    return {**message, "headers": {name: value for name, value in merged.items() if value is not None}}


def twice(message, name, value):
    """Return a message with a header once more."""
    return {**message, "headers": [*message["headers"].items(), (name, value)]}


class Client(httpx.AsyncClient):
    """A client of an application; it holds nothing that has to be closed."""

    def __init__(self, app, headers=None, base_url="http://service", address="127.0.0.1", **options):
        transport = httpx.ASGITransport(app, client=(address, 40000))
        super().__init__(transport=transport, base_url=base_url, headers=headers, **options)
        self.app = app

    async def tell(self, message, path="/", **headers):
        return await self.post(path, **(headed(message, **headers) if headers else message))

    async def json(self, path, **query):
        return (await self.get(path, params=query or None)).json()

    async def status(self, path, **headers):
        return (await self.get(path, headers=headers)).status_code

    def metric(self, name, **labels):
        return self.app.state.metrics.registry.get_sample_value(name, labels)

    def lifespan(self):
        return self.app.router.lifespan_context(self.app)


async def ask(app, headers, chunks, method="POST", path="/", query=b"", port=80):
    """Call an application as a server does, with bytes that no client sends; return status, headers, body."""
    waiting, sent = asyncio.Queue(), []
    for chunk in (*chunks, None):
        waiting.put_nowait({"type": "http.request", "body": chunk or b"", "more_body": chunk is not None})

    async def send(message):
        sent.append(message)

    scope = {"type": "http", "method": method, "path": path, "headers": headers, "query_string": query}
    scope |= {
        "raw_path": quote(path).encode(),
        "http_version": "1.1",
        "scheme": "https" if port == 8443 else "http",
    }
    scope |= {"server": ("service", port), "client": ("127.0.0.1", 1)}
    await app(scope, waiting.get, send)
    answered = {name.decode("ascii"): value.decode("ascii") for name, value in sent[0]["headers"]}
    return sent[0]["status"], answered, b"".join(each.get("body", b"") for each in sent[1:])


def refusal(response, status):
    """Return what an error says, once it has this status and the form that the contract gives all errors."""
    assert response.status_code == status, response.text
    body, headers = response.json(), response.headers
    assert body.keys() == ERROR
    assert body["correlation_id"] == headers["x-correlation-id"]
    assert (body["retry_after"] is not None) == ("retry-after" in headers)
    assert ("ce-type" in headers, "Traceback" in response.text, body["error"] == "") == (False, False, False)
    return "\n".join([f"{body['error_type']}: {body['error']}", *body["details"]])


async def eventually(condition):
    """Return as soon as the condition holds."""
    async with asyncio.timeout(20):
        while not condition():
            await asyncio.sleep(0.002)


class Clock:
    """Tells the seconds that the test says."""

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
        pages.append([f"{one['third_party_id']}/{one['parser_id']}" for one in body[path.strip("/")]])
        assert body["count"] == len(pages[-1]) <= query.get("limit", 30)
        query["continue"] = body["continue"]
    return pages


async def listed(client, path, **query):
    """Return the names of the functions on all pages of a list."""
    return [name for page in await pages_of(client, path, **query) for name in page]
