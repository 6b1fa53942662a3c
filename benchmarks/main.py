"""`make bench`: the main event path on the local platform.

Builds are disabled (`--max-builds=0`) while replies are measured, so that the figures cover the control
plane, the engine, the API server and the storage, and not pip on the same two cores. Cold and warm starts are
measured on a function that was built normally.
"""

import asyncio
import gc
import json
import random
import string
import tempfile
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import aiohttp

from benchmarks.measure import Measured, cpu_seconds, options, percentiles, publish, rss_mib
from components.manifests.function import START_EVENT
from components.settings import tenant_quotas
from local.api_tokens import tokens_file
from local.client import SERVICES, Client, presign
from local.commands import CACHE, EXAMPLES
from local.deploy import Deployment, Example
from local.emulator.addresses import NAMESPACE, Addresses
from local.emulator.ports import Ports
from local.event_recorder import EventRecorder
from local.processes import SERVICE, Session

TENANT = "bench"
PARSER_BYTES = 20_000
RETAINED_EVENTS = 33
"""The number of events after which a function's record stops growing."""
TARGETS = {
    "reply_ms": "p50 <= 50, p99 <= 150",
    "cold_start_ms": "<= 400",
    "warm_overhead_ms": "<= 3",
    "service_rss_mib_1000": "< 250",
    "event_cost_ratio_1000_10": "<= 1.2",
}


class Bench:
    """One platform with clients that post to the control plane as a trigger would."""

    def __init__(self, session: Session, addresses: Addresses, http: aiohttp.ClientSession) -> None:
        self.session, self.addresses, self.http = session, addresses, http
        self._token = {"Authorization": f"Bearer {tokens_file(addresses).read_text().split()[0]}"}
        self._random = random.Random(20261123)

    def cpu(self, process: str = SERVICE) -> float:
        """Return the CPU seconds of one of the platform's processes so far."""
        return cpu_seconds(self.session.pids[process])

    async def get(self, path: str, service: str = "") -> Any:
        """Send a GET request to the control plane or another replica. Return JSON or text."""
        async with self.http.get((service or self.addresses.service) + path, headers=self._token) as response:
            response.raise_for_status()
            return await (response.json() if response.content_type == "application/json" else response.text())

    async def send(self, event_type: str, data: object, headers: Mapping[str, str] | None = None) -> Any:
        """Post an event to the control plane, with the token and these headers; return the reply."""
        headers = {**self._token, **(headers or {}), **_attributes(event_type)}
        async with self.http.post(self.addresses.service, json=data, headers=headers) as response:
            response.raise_for_status()
            return await response.json()

    @asynccontextmanager
    async def example(self) -> AsyncIterator[tuple[Deployment, Client]]:
        """Build and deploy the example `hello`."""
        async with Client(self.addresses, self.session.token) as client, EventRecorder(client) as recorder:
            deployment = Deployment(Example.load(EXAMPLES / "hello"), client, recorder, lambda timeline: None)
            await deployment.deploy()
            yield deployment, client

    async def replies(self, parser_ids: list[str], clients: int) -> list[float]:
        """Return the seconds to each reply, with `clients` concurrent clients.

        New code for every function is uploaded before timing starts, so each ID may appear only once.
        """
        for parser_id in parser_ids:
            filler = "".join(self._random.choices(string.ascii_letters, k=PARSER_BYTES - 60))
            code = f"DATA = '{filler}'\n\n\ndef handler(event):\n    return {{}}\n"
            url = presign(self.addresses, "PUT", f"/global/parser/{parser_id}/parser.py")
            async with self.http.put(url, data=code.encode()) as response:
                response.raise_for_status()
        waiting = iter(parser_ids)
        seconds: list[float] = []

        async def client() -> None:
            for parser_id in waiting:
                began, data = time.perf_counter(), {"third_party_id": TENANT, "parser_id": parser_id}
                reply = await self.send("network.notifi.lambda.build.start", data, {"Ce-Subject": parser_id})
                seconds.append(time.perf_counter() - began)
                assert reply["status"] == "started", reply

        await asyncio.gather(*(client() for _ in range(clients)))
        return seconds

    async def cost_of_events(self, parser_ids: list[str]) -> float:
        """CPU milliseconds per event in the control plane and the platform, including the code upload."""
        before = sum(map(self.cpu, self.session.pids))
        for parser_id in parser_ids:
            await self.replies([parser_id], clients=1)
        return (sum(map(self.cpu, self.session.pids)) - before) / len(parser_ids) * 1000


def _attributes(event_type: str) -> dict[str, str]:
    source = f"network.notifi.{TENANT}"
    return {"Ce-Specversion": "1.0", "Ce-Id": str(uuid.uuid4()), "Ce-Type": event_type, "Ce-Source": source}


NO_QUOTAS = {"TENANT_QUOTAS": json.dumps({"*": dict.fromkeys(tenant_quotas.DEFAULTS)})}
UNLIMITED = {"BUILD_RATE": "0", "THIRD_PARTY_BUILD_RATE": "0", "MAX_CONCURRENT_JOBS": "10000", **NO_QUOTAS}
"""Settings under which no build waits and none is rejected.

Running builds are counted as in every environment, but their limit is not reached.
"""
TRUSTING = {"TENANT_ISOLATION": "false"}
"""For benchmarks that save the builds, and give many functions the image or the result of one."""


async def with_platform(
    arguments: tuple[str, ...],
    work: Callable[[Bench], Awaitable[Measured]],
    settings: Mapping[str, str] = UNLIMITED,
    ports: Ports = Ports(),  # noqa: B008 - frozen
    *,
    dead_letter_api: bool = False,
) -> dict[str, Any]:
    """Run `work` against a new platform, and always stop the platform afterwards."""
    with tempfile.TemporaryDirectory() as folder:
        session = Session(
            data=Path(folder) / "data",
            cache=CACHE,
            platform_arguments=arguments,
            service_environment=settings,
            ports=ports,
            dead_letter_api=dead_letter_api,
        )
        try:
            addresses = await session.start()
            # Starting the environment loaded the SDKs. Keep their garbage collection out of the measurements.
            gc.collect()
            gc.freeze()
            async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=64)) as http:
                return await work(Bench(session, addresses, http))
        finally:
            await session.stop()


async def measure_replies(count: int, functions: int, bench: Bench) -> Measured:
    """Measure replies with 1 and 16 clients, then what an event costs at 10 and at many functions."""
    # Fill each function's event history first, so that only the number of functions varies.
    for _ in range(RETAINED_EVENTS):
        await bench.replies([f"warm-{n}" for n in range(10)], clients=1)
    at_10 = await bench.cost_of_events([f"warm-{n % 10}" for n in range(count)])
    single_client = await bench.replies([f"one-{n}" for n in range(count)], clients=1)
    sixteen_clients = await bench.replies([f"sixteen-{n}" for n in range(max(count, 160))], clients=16)
    missing = functions - 10 - len(single_client) - len(sixteen_clients)
    await bench.replies([f"fill-{n}" for n in range(missing)], clients=4)
    at_many = await bench.cost_of_events([f"warm-{n % 10}" for n in range(count)])
    return {
        "reply_ms": percentiles(single_client),
        "reply_ms_16": percentiles(sixteen_clients),
        "event_cpu_ms_10": round(at_10, 2),
        "event_cpu_ms_1000": round(at_many, 2),
        "event_cost_ratio_1000_10": round(at_many / at_10, 3),
        "service_rss_mib_1000": rss_mib(bench.session.pids[SERVICE]),
    }


async def measure_starts(count: int, bench: Bench) -> Measured:
    """Take an example through its phases, then measure cold and warm calls of it through the gateway."""
    async with bench.example() as (deployment, client):
        await deployment.call()
        service = await _disable_scale_down_delay(client)
        host = service["status"]["url"].split("://")[1].rstrip("/")

        async def call() -> float:
            began, headers = time.perf_counter(), {"Host": host, **_attributes(START_EVENT)}
            url, data = bench.addresses.gateway, deployment.example.data
            async with bench.http.post(url, json=data, headers=headers) as response:
                await response.read()
                response.raise_for_status()
            return time.perf_counter() - began

        cold = [await _measure_cold_start(client, service["metadata"]["name"], call) for _ in range(count)]
        warm = [await call() for _ in range(count * 20)]
        await deployment.delete()
    return {
        "demo_phases_s": {phase.value: round(took, 3) for phase, took in deployment.timeline.seconds.items()},
        "cold_start_ms": percentiles(cold),
        "warm_ms": percentiles(warm),
        "warm_overhead_ms": percentiles(warm)["p50"],
    }


async def _disable_scale_down_delay(client: Client) -> dict[str, Any]:
    """Let the function scale to zero as soon as it is idle, not after 30 s; returns its Knative Service."""
    service = (await client.api("GET", SERVICES))["items"][0]
    annotations = service["spec"]["template"]["metadata"]["annotations"]
    annotations["autoscaling.knative.dev/scale-down-delay"] = "0s"
    path = f"{SERVICES}/{service['metadata']['name']}"
    await client.api("PUT", path, service)
    async with asyncio.timeout(30):
        while service["status"].get("latestReadyRevisionName", "").endswith("-00001"):
            await asyncio.sleep(0.02)
            service = await client.api("GET", path)
    return service


async def _measure_cold_start(client: Client, name: str, call: Callable[[], Awaitable[float]]) -> float:
    """Wait until the function has scaled to zero, then time one invocation."""
    pods = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=serving.knative.dev%2Fservice%3D{name}"
    async with asyncio.timeout(60):
        while (await client.api("GET", pods))["items"]:
            await asyncio.sleep(0.02)
    return await call()


if __name__ == "__main__":
    args = options(
        __doc__,
        count=(200, "events in each measurement"),
        functions=(1000, "functions at the end"),
        cold_starts=(20, "cold starts to measure"),
    )
    results = asyncio.run(
        with_platform(("--max-builds=0",), partial(measure_replies, args.count, args.functions))
    )
    results |= asyncio.run(
        with_platform(("--scale-to-zero-seconds=0.2",), partial(measure_starts, args.cold_starts))
    )
    publish("main", results, TARGETS)
