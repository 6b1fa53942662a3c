"""Serving on a real node, with a function whose pods are real processes."""

import asyncio
import json
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import aiohttp
import pytest

from local.emulator.apiserver.kinds import KSERVICE, REVISION
from local.emulator.apiserver.store import Write
from local.emulator.serving import Serving, ServingOptions
from tests.emulator.node.harness import NS, LiveObject, running_node
from tests.support.waiting import eventually_async


class Function(LiveObject):
    """The Service `fn`, and its gateway."""

    async def serve(self):
        options = ServingOptions(scale_to_zero_seconds=0.1, tick_seconds=0.02, max_queued=20)
        self.serving = Serving(self.store, self.world.images, options=options)
        await self.serving.start()

    def apply(self, version="one", scale=None, traffic=None, image="function:v1", **spec):
        """Apply the Service. Idle pods stay, unless `scale` has other annotations."""
        container = {"image": image, "env": [{"name": "VERSION", "value": version}]}
        container["readinessProbe"] = {"httpGet": {"path": "/"}}
        annotations = {"window": "1h"} if scale is None else scale
        metadata = {
            "annotations": {f"autoscaling.knative.dev/{name}": text for name, text in annotations.items()}
        }
        template = {"metadata": metadata, "spec": {"containers": [container], **spec}}
        service = {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "metadata": {"name": "fn"}}
        service["spec"] = {"template": template, **({"traffic": traffic} if traffic else {})}
        self.store.apply(KSERVICE, NS, "fn", service, Write("test"))

    async def deploy(self, *arguments, **more):
        """Apply the Service, and return its latest revision once that receives traffic."""
        self.apply(*arguments, **more)
        await self.wait_for_field("observedGeneration", self.get()["metadata"]["generation"])
        await self.wait_for_field("conditions.Ready.status", "True")
        return LiveObject(self.world, REVISION, self["latestReadyRevisionName"])

    def request(self, path="/", method="GET", host="fn.lambda.localhost", headers=None, **more):
        url = f"http://127.0.0.1:{self.serving.gateway.port}{path}"
        return self.client.request(method, url, headers={"Host": host, **(headers or {})}, **more)

    async def send(self, *arguments, **more):
        """Return the JSON response, with the HTTP status as `code`."""
        async with self.request(*arguments, **more) as response:
            return json.loads(await response.read() or "{}") | {"code": response.status}

    async def start_requests(self, count, path="/held"):
        """Send requests; return their tasks when the gateway has them all."""
        before = self.serving.gateway.requests
        tasks = [asyncio.create_task(self.send(path)) for _ in range(count)]
        await eventually_async(lambda: self.serving.gateway.requests == before + count)
        return tasks

    async def versions(self, count=10, **more):
        return Counter([(await self.send(**more))["version"] for _ in range(count)])

    def held(self):
        """Return how many `/held` requests each pod has received."""
        return [log.read_text().count("held") for log in self.world.folder.rglob("*.log")]

    @contextmanager
    def closed(self, gate):
        """Block pod startup (`start`) or responses (`held`) within this context."""
        (self.world.folder / gate).touch()
        yield
        (self.world.folder / gate).unlink()


@pytest.fixture
async def fn(tmp_path):
    async with running_node(tmp_path) as world, aiohttp.ClientSession() as client:
        function, program = Function(world, KSERVICE, "fn"), Path(__file__).with_name("function.py")
        function.image = world.image("function:v1", program.read_text(), env={"GATES": str(tmp_path)})
        function.client = client
        await function.serve()
        yield function
        await function.serving.stop()
