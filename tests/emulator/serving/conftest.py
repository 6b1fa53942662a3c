"""Serving on a real node, with a function whose pods are real processes."""

import asyncio
import json
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import aiohttp
import pytest

from emulator.apiserver.kinds import KSERVICE, REVISION
from emulator.apiserver.store import Write
from emulator.serving import Serving, ServingOptions
from tests.emulator.node.world import NS, Live, running_node, until


class Function(Live):
    """The Service `fn`, and its gateway."""

    async def serve(self):
        options = ServingOptions(scale_to_zero_seconds=0.1, tick_seconds=0.02, max_queued=20)
        self.serving = Serving(self.store, self.world.images, options=options)
        await self.serving.start()

    def apply(self, version="one", scale=None, traffic=None, image="function:v1", **spec):
        """Apply the Service. Idle pods stay, unless `scale` has other annotations."""
        container = {"image": image, "env": [{"name": "VERSION", "value": version}]}
        container["readinessProbe"] = {"httpGet": {"path": "/"}}
        notes = {"window": "1h"} if scale is None else scale
        metadata = {"annotations": {f"autoscaling.knative.dev/{name}": text for name, text in notes.items()}}
        template = {"metadata": metadata, "spec": {"containers": [container], **spec}}
        service = {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "metadata": {"name": "fn"}}
        service["spec"] = {"template": template, **({"traffic": traffic} if traffic else {})}
        self.store.apply(KSERVICE, NS, "fn", service, Write("test"))

    async def deploy(self, *arguments, **more):
        """Apply the Service, and return its newest revision when that has its traffic."""
        self.apply(*arguments, **more)
        await self.has("observedGeneration", self.get()["metadata"]["generation"])
        await self.has("conditions.Ready.status", "True")
        return Live(self.world, REVISION, self["latestReadyRevisionName"])

    def request(self, path="/", method="GET", host="fn.lambda.localhost", headers=None, **more):
        url = f"http://127.0.0.1:{self.serving.gateway.port}{path}"
        return self.client.request(method, url, headers={"Host": host, **(headers or {})}, **more)

    async def send(self, *arguments, **more):
        """Return the answer's JSON, with the HTTP status as `code`."""
        async with self.request(*arguments, **more) as answer:
            return json.loads(await answer.read() or "{}") | {"code": answer.status}

    async def begin(self, count, path="/held"):
        """Send requests; return their tasks when the gateway has them all."""
        before = self.serving.gateway.requests
        tasks = [asyncio.create_task(self.send(path)) for _ in range(count)]
        await until(lambda: self.serving.gateway.requests == before + count)
        return tasks

    async def versions(self, count=10, **more):
        return Counter([(await self.send(**more))["version"] for _ in range(count)])

    def held(self):
        """Return how many requests for `/held` each pod has got."""
        return [log.read_text().count("held") for log in self.world.folder.rglob("*.log")]

    @contextmanager
    def closed(self, gate):
        """Hold back the `start` of pods, or the answers that are `held`."""
        (self.world.folder / gate).touch()
        yield
        (self.world.folder / gate).unlink()


@pytest.fixture
async def fn(tmp_path):
    async with running_node(tmp_path) as world, aiohttp.ClientSession() as client:
        made, program = Function(world, KSERVICE, "fn"), Path(__file__).with_name("function.py")
        made.image = world.image("function:v1", program.read_text(), env={"GATES": str(tmp_path)})
        made.client = client
        await made.serve()
        yield made
        await made.serving.stop()
