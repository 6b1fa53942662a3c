"""Fixtures with Brokers and subscribers on loopback, and an in-process API server store."""

import asyncio
import json
import socket

import aiohttp
import pytest
from aiohttp import web

from local.emulator.apiserver.kinds import BROKER, KSERVICE, NAMESPACE, TRIGGER
from local.emulator.apiserver.store import Store
from local.emulator.eventing import Eventing
from local.emulator.http_server import HttpServer
from tests.support.waiting import eventually_async

NS = "knative-lambda-local"
FUNCTION = {"ref": {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": "fn"}}


class Subscriber:
    """Responds with these statuses, repeating the last one. It blocks while `open` is clear."""

    def __init__(self, statuses=(202,), headers=None, body=b""):
        self.statuses, self.headers, self.body = list(statuses), headers, body
        self.received, self.open = [], asyncio.Event()
        self.open.set()

    async def handle(self, request):
        headers = {name.lower().removeprefix("ce-"): value for name, value in request.headers.items()}
        seen = {"path": request.path, "at": asyncio.get_running_loop().time(), "over": request.transport}
        self.received.append(headers | seen | {"body": await request.read()})
        await self.open.wait()
        status = self.statuses.pop(0) if self.statuses[1:] else self.statuses[0]
        return web.Response(status=status, headers=self.headers, body=self.body)

    async def wait_for_requests(self, count=1):
        """Wait for `count` requests. Return their headers without `ce-`, plus `path` and `body`."""
        await eventually_async(lambda: len(self.received) >= count)
        assert len(self.received) == count
        return self.received

    async def ids(self, count=1):
        return [request["id"] for request in await self.wait_for_requests(count)]


class EventingHarness:
    """A store, eventing on it, and a client."""

    def __init__(self, data):
        self.data, self.client, self.servers = data, aiohttp.ClientSession(), []
        self.journal = data / "journal" / NS / "default.jsonl"
        self._make()

    def _make(self, **options):
        self.store = Store()
        self.store.create(NAMESPACE, {"metadata": {"name": NS}})
        options = {"grace_seconds": 0.2, "max_body_bytes": 1 << 18} | options
        self.eventing = Eventing(self.store, data_dir=self.data, key="key", **options)

    async def restart(self, **options):
        """Restart on the same data, with a store that has only the Broker `default`."""
        await self.eventing.stop()
        self._make(**options)
        self.broker()
        await self.eventing.start()

    async def subscriber(self, *responses, **options):
        subscriber = Subscriber(*responses, **options)
        self.servers.append(server := HttpServer(subscriber.handle, handler_cancellation=True))
        await server.start()
        subscriber.url = server.url
        return subscriber

    def make(self, kind, name, spec, **metadata):
        self.store.create(kind, {"metadata": {"name": name, "namespace": NS, **metadata}, "spec": spec})

    def change(self, kind, name, **spec):
        self.store.patch(kind, NS, name, {"spec": spec})

    def broker(self, name="default", **spec):
        self.make(BROKER, name, spec)

    def function(self):
        self.make(KSERVICE, "fn", {"template": {"spec": {"containers": [{"image": "x"}]}}})

    def move_function(self, url):
        self.store.update_status(KSERVICE, NS, "fn", {"address": {"url": url}})

    async def trigger(self, to, name="t", says="Ready: True", parallelism=50, wants=None, **spec):
        """Create a Trigger for a URL or destination, and return its status once it matches."""
        spec = {"broker": "default", "subscriber": {"uri": to} if isinstance(to, str) else to, **spec}
        annotations = {"rabbitmq.eventing.knative.dev/parallelism": str(parallelism)}
        self.make(TRIGGER, name, spec | {"filter": {"attributes": wants or {}}}, annotations=annotations)
        return await self.ready(name, says)

    async def subscribe(self, name="t", *responses, headers=None, body=b"", **trigger):
        """Return a subscriber whose Trigger is ready."""
        subscriber = await self.subscriber(*responses, headers=headers, body=body)
        await self.trigger(subscriber.url, name, **trigger)
        return subscriber

    async def ready(self, name, expected="Ready: True", kind=TRIGGER):
        """Return the status once a field or condition (`type: status reason message`) has this prefix."""

        def matching_status():
            status = self.store.get(kind, NS, name).get("status", {})
            lines = [f"{field}: {value}" for field, value in status.items()]
            conditions = status.get("conditions", ())
            lines += [f"{c['type']}: {c['status']} {c.get('reason')} {c.get('message')}" for c in conditions]
            return any(line.startswith(expected) for line in lines) and status

        return await eventually_async(matching_status)

    async def post(self, *, broker="default", body=b'{"n": 7}', **attributes):
        return (await self.send(f"/{NS}/{broker}", binary(**attributes), body))[0]

    async def send(self, path, headers=None, body=None, method="POST"):
        async with self.client.request(
            method, self.eventing.ingress_url + path, data=body, headers=headers
        ) as response:
            return response.status, await response.text()

    async def wait_for_dead_letters(self, count=1):
        """Wait until `count` dead letters are stored, and return their events."""
        await eventually_async(lambda: len(list(self.data.glob("dead-letters/[!.]*"))) == count)
        return [entry["event"] for entry in json.loads((await self.send("/dead-letters", method="GET"))[1])]

    async def close(self):
        await self.eventing.stop()
        await self.client.close()
        for server in self.servers:
            await server.stop()


def binary(**attributes):
    merged = {"specversion": "1.0", "id": "e1", "source": "network.notifi.acme", "type": "test", **attributes}
    return {"content-type": "application/json"} | {f"ce-{name}": value for name, value in merged.items()}


@pytest.fixture
async def world(tmp_path):
    harness = EventingHarness(tmp_path / "eventing")
    await harness.restart()
    yield harness
    await harness.close()


@pytest.fixture
def nowhere():
    """The URL of a port that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"
