"""`make bench-activator`: a warm function with and without Knative's activator in its request path.

It needs the tools of `benchmarks.serving`, and Knative Serving on a node that is this machine. Requests go to
the revision's Service, as a gateway sends them.
"""

import asyncio
import contextlib
import os
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Final

import aiohttp
import psutil

from benchmarks.cluster import Cluster, cluster
from benchmarks.measure import Measured, cpu_seconds, options, publish
from benchmarks.serving_functions import write_context
from components.manifests import function
from tests.node.images import Builder
from tests.support.waiting import eventually

VARIANTS: Final = {"with": ("Proxy", None), "without": ("Serve", 0)}
"""Knative's routing mode and the target burst capacity, with and without the activator."""
BURSTS: Final = {"slow_events": (50, 20.0), "many_requests": (300, 0.5)}
"""The number of simultaneous requests, and the handler's duration in seconds."""
_CODE: Final = b'import time\n\n\ndef handler(event):\n    time.sleep(event["sleep"])\n    return event\n'
_CALLERS: Final = 4
_TIMEOUT_SECONDS: Final = 300


class WarmFunction:
    """A function with the default concurrency and one running pod."""

    def __init__(self, target: Cluster, name: str, variant: str, image: str) -> None:
        self._target, self._name, self._revision = target, name, f"{name}-00001"
        mode, burst_capacity = VARIANTS[variant]
        args = function.FunctionArgs(
            function_name=name,
            namespace=target.namespace,
            third_party_id="bench",
            parser_id=name,
            image=image,
            broker="none",
            broker_url="http://none.invalid",
            min_scale=1,
            max_scale=5,
            target_burst_capacity=burst_capacity,
            requests=("1m", "32Mi"),
        )
        service = function.knative_service(args)
        client, core = target.client, f"/api/v1/namespaces/{target.namespace}"
        client.create(f"{core}/serviceaccounts", function.service_account(args))
        client.create(f"{core}/configmaps", function.config_map(args))
        client.create(f"/apis/{function.SERVING}/namespaces/{target.namespace}/services", service)
        eventually(lambda: self._is_ready(mode), _TIMEOUT_SECONDS)
        self._url = "http://" + client.get(f"{core}/services/{self._revision}")["spec"]["clusterIP"]

    def _is_ready(self, mode: str) -> bool:
        path = f"/apis/networking.internal.knative.dev/v1alpha1/namespaces/{self._target.namespace}"
        services = self._target.client.list(
            f"{path}/serverlessservices", fields=f"metadata.name={self._revision}"
        )
        return any(
            service["spec"]["mode"] == mode
            and service.get("status", {}).get("observedGeneration") == service["metadata"]["generation"]
            and any(
                item["type"] == "Ready" and item["status"] == "True"
                for item in service["status"]["conditions"]
            )
            for service in services["items"]
        )

    def delete(self) -> None:
        """Delete the function's Knative Service."""
        path = f"/apis/{function.SERVING}/namespaces/{self._target.namespace}/services/{self._name}"
        self._target.client.delete(path, {})

    async def send(self, requests: int, callers: int, seconds: float) -> Counter[int]:
        """Send requests over persistent connections, and count their statuses."""
        namespace, statuses, numbers = self._target.namespace, Counter[int](), iter(range(requests))
        headers = {
            "Host": f"{self._name}.{namespace}.svc.cluster.local",
            "Knative-Serving-Namespace": namespace,
            "Knative-Serving-Revision": self._revision,
        }

        async def call(http: aiohttp.ClientSession) -> None:
            for _ in numbers:
                async with http.post(self._url, json={"sleep": seconds}, headers=headers) as response:
                    await response.read()
                    statuses[response.status] += 1

        async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0)) as http:
            await asyncio.gather(*(call(http) for _ in range(callers)))
        return statuses

    def read_cpu_seconds(self) -> Counter[str]:
        """Return the CPU time so far of the activator and of the function's containers."""
        seconds = Counter[str]()
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error):
                variables = process.environ()
                containers = {
                    "activator": variables.get("POD_NAME", "").startswith("activator-"),
                    "queue_proxy": variables.get("SERVING_REVISION") == self._revision,
                    "function": variables.get("K_REVISION") == self._revision,
                }
                seconds.update(
                    {name: cpu_seconds(process.pid) for name, is_it in containers.items() if is_it}
                )
        return seconds


def measure_cpu(functions: dict[str, WarmFunction], requests: int, rounds: int) -> Measured:
    """Return the CPU milliseconds per request of each container, from alternating rounds."""
    totals = {variant: Counter[str]() for variant in functions}
    for warm in functions.values():
        asyncio.run(warm.send(200, _CALLERS, 0))
    for _ in range(rounds):
        for variant, warm in functions.items():
            before = warm.read_cpu_seconds()
            statuses = asyncio.run(warm.send(requests, _CALLERS, 0))
            assert statuses == {200: requests}, statuses
            totals[variant] += warm.read_cpu_seconds() - before
    return {
        f"cpu_ms_{variant}": {
            name: round(seconds / requests / rounds * 1000, 2) for name, seconds in total.items()
        }
        for variant, total in totals.items()
    }


def measure(target: Cluster, image: str, requests: int, rounds: int) -> Measured:
    """Measure the CPU time, and then each burst on a new function."""
    functions = {variant: WarmFunction(target, variant, variant, image) for variant in VARIANTS}
    results = measure_cpu(functions, requests, rounds)
    for warm in functions.values():
        warm.delete()
    for burst, (count, seconds) in BURSTS.items():
        for variant in VARIANTS:
            warm = WarmFunction(target, f"{burst}-{variant}".replace("_", "-"), variant, image)
            # Wait until kube-proxy routes the Service's address to the current endpoints.
            asyncio.run(warm.send(10, 1, 0.5))
            began = time.monotonic()
            statuses = asyncio.run(warm.send(count, count, seconds))
            results[f"{burst}_{variant}"] = {
                "seconds": round(time.monotonic() - began),
                **{str(status): count for status, count in statuses.items()},
            }
            warm.delete()
    return results


def main() -> None:
    """Build the function, measure, and publish the results."""
    chosen = options(__doc__, requests=(1000, "requests per round"), rounds=(4, "rounds per variant"))
    with tempfile.TemporaryDirectory(prefix="bench-activator-") as folder, cluster(serving=True) as target:
        builder = Builder(Path(folder), os.environ.get("NODE_REGISTRY", "10.200.0.1:5000"))
        try:
            context = write_context(Path(folder) / "contexts", "python", {"parser.py": _CODE})
            image = builder.functions({"python": context})["python"]
            results = measure(target, image, chosen.requests, chosen.rounds)
        finally:
            builder.delete_pushed()
    publish("activator", results, {})


if __name__ == "__main__":
    main()
