"""Real brokers and real subscribers on loopback; the API server's Store is the real one, in this process."""

import asyncio
import json
import socket

import aiohttp
import pytest
from aiohttp import web

from emulator.apiserver.kinds import BROKER, KSERVICE, NAMESPACE, TRIGGER
from emulator.apiserver.store import Store
from emulator.eventing import Eventing
from tests.emulator.node.world import until

NS = "knative-lambda-local"
FUNCTION = {"ref": {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": "fn"}}


class Subscriber:
    """Answers with these statuses, the last one again and again, while `open` is set."""

    def __init__(self, statuses=(202,), headers=None, body=b""):
        self.statuses, self.headers, self.body = list(statuses), headers, body
        self.received, self.open_runs = [], asyncio.Event()
        self.open_runs.set()

    async def handle(self, request):
        headers = {name.lower().removeprefix("ce-"): value for name, value in request.headers.items()}
        seen = {"path": request.path, "at": asyncio.get_running_loop().time(), "over": request.transport}
        self.received.append(headers | seen | {"body": await request.read()})
        await self.open_runs.wait()
        status = self.statuses.pop(0) if self.statuses[1:] else self.statuses[0]
        return web.Response(status=status, headers=self.headers, body=self.body)

    async def gets(self, count=1):
        """Wait for so many requests; return their headers, without `ce-`, with `path` and `body`."""
        await until(lambda: len(self.received) >= count)
        assert len(self.received) == count
        return self.received

    async def ids(self, count=1):
        return [one["id"] for one in await self.gets(count)]


class World:
    """A store, eventing on it, and a client."""

    def __init__(self, data):
        self.data, self.client, self.runners = data, aiohttp.ClientSession(), []
        self.journal = data / "journal" / NS / "default.jsonl"
        self._make()

    def _make(self, **options):
        self.store = Store()
        self.store.create(NAMESPACE, {"metadata": {"name": NS}})
        options |= {"grace_seconds": 0.2, "max_body_bytes": 1 << 18}
        self.eventing = Eventing(self.store, data_dir=self.data, **options)

    async def restart(self, **options):
        """Begin again on the same data, with a store that knows only the Broker `default`."""
        await self.eventing.stop()
        self._make(**options)
        self.broker()
        await self.eventing.start()

    async def subscriber(self, *answers, **how):
        made = Subscriber(*answers, **how)
        self.runners.append(runner := web.ServerRunner(web.Server(made.handle), shutdown_timeout=0.1))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        made.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
        return made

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
        """Make a Trigger for a URL or a destination, and return its status when it says this."""
        spec = {"broker": "default", "subscriber": {"uri": to} if isinstance(to, str) else to, **spec}
        notes = {"rabbitmq.eventing.knative.dev/parallelism": str(parallelism)}
        self.make(TRIGGER, name, spec | {"filter": {"attributes": wants or {}}}, annotations=notes)
        return await self.ready(name, says)

    async def takes(self, name="t", *answers, headers=None, body=b"", **trigger):
        """Return a subscriber whose Trigger is ready."""
        made = await self.subscriber(*answers, headers=headers, body=body)
        await self.trigger(made.url, name, **trigger)
        return made

    async def ready(self, name, says="Ready: True", kind=TRIGGER):
        """Return an object's status when a field or a condition (`type: status reason message`) begins so."""

        def found():
            status = self.store.get(kind, NS, name).get("status", {})
            lines = [f"{field}: {value}" for field, value in status.items()]
            told = status.get("conditions", ())
            lines += [f"{c['type']}: {c['status']} {c.get('reason')} {c.get('message')}" for c in told]
            return any(line.startswith(says) for line in lines) and status

        return await until(found)

    async def post(self, *, broker="default", body=b'{"n": 7}', **attributes):
        return (await self.send(f"/{NS}/{broker}", binary(**attributes), body))[0]

    async def send(self, path, headers=None, body=None, method="POST"):
        async with self.client.request(method, self.eventing.url + path, data=body, headers=headers) as got:
            return got.status, await got.text()

    async def letters(self, count=1):
        """Wait until so many dead letters are kept, and return their events."""
        await until(lambda: len(list(self.data.glob("dead-letters/[!.]*"))) == count)
        return [one["event"] for one in json.loads((await self.send("/dead-letters", method="GET"))[1])]

    async def close(self):
        await self.eventing.stop()
        await self.client.close()
        for runner in self.runners:
            await runner.cleanup()


def binary(**attributes):
    given = {"specversion": "1.0", "id": "e1", "source": "network.notifi.acme", "type": "test", **attributes}
    return {"content-type": "application/json"} | {f"ce-{name}": value for name, value in given.items()}


@pytest.fixture
async def world(tmp_path):
    made = World(tmp_path / "eventing")
    await made.restart()
    yield made
    await made.close()


@pytest.fixture
def nowhere():
    """The URL of a port that refuses connections."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{held.getsockname()[1]}"
