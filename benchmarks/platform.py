"""`make bench-platform`: functions that come back by `kn-lambda env restore` after their objects were lost.

Their states are in a bucket, as on a cluster, and the API server is a real one, without Knative Serving: each
Service is called ready as soon as it is seen, so that pods and builds take no time.
"""

import argparse
import asyncio
import os
import subprocess
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Final

import aiohttp

from benchmarks.cluster import Cluster, cluster, install_definitions
from benchmarks.main import with_platform
from benchmarks.measure import cpu_seconds, publish
from benchmarks.scale import STATES, states_in_bucket
from components.manifests.function import PENDING, ROLLOUT
from emulator.addresses import CONTEXT_BUCKET, REGISTRY, Addresses
from kubernetes_client.kubeconfig import Source, connect
from kubernetes_client.rest import Client, NotFound
from local.api_tokens import tokens_file
from local.processes import SERVICE, Session

_LOOK_SECONDS: Final = 0.2
_TEMPLATE: Final = "function-0000"
_BUILT: Final = "network.notifi.lambda.build.complete"
_SERVICES: Final = "/apis/serving.knative.dev/v1/namespaces/{}/services"
_TRIGGERS: Final = "/apis/eventing.knative.dev/v1/namespaces/{}/triggers"
_OBJECTS: Final = (
    _SERVICES,
    _TRIGGERS,
    "/api/v1/namespaces/{}/configmaps",
    "/api/v1/namespaces/{}/serviceaccounts",
)
_CONDITIONS: Final = ("ConfigurationsReady", "RoutesReady", "Ready")


def restore(target: Cluster, functions: int) -> dict[str, Any]:
    """Measure how so many functions come back of which only the states are left."""
    settings, ports = states_in_bucket()
    settings |= {"KUBECONFIG": target.kubeconfig, "NAMESPACE": target.namespace}
    return asyncio.run(with_platform((), _measure(target, functions), settings, ports))


def _measure(target: Cluster, functions: int) -> Callable[..., Awaitable[dict[str, Any]]]:
    async def measure(session: Session, addresses: Addresses, http: aiohttp.ClientSession) -> dict[str, Any]:
        client = Client(partial(connect, Source(kubeconfig=target.kubeconfig)))
        with _knative(client, target.namespace):
            await _deploy(http, addresses.service)
            await _settled(client, target.namespace, 1)
            for path in _OBJECTS:
                client.request("DELETE", path.format(target.namespace), query={"labelSelector": "parser-id"})
            _copy(addresses, functions)
            before, began = cpu_seconds(session.pids[SERVICE]), time.perf_counter()
            await asyncio.to_thread(_command, addresses)
            seconds = time.perf_counter() - began
            spent = cpu_seconds(session.pids[SERVICE]) - before
            await _settled(client, target.namespace, functions)
        client.close()
        return {
            f"restore_{functions}_s": round(seconds, 1),
            f"restore_{functions}_service_cpu_s": round(spent, 1),
        }

    return measure


async def _deploy(http: aiohttp.ClientSession, service: str) -> None:
    """Have an image rolled out that was built elsewhere."""
    data = {
        "third_party_id": "bench",
        "parser_id": _TEMPLATE,
        "status": "success",
        "image_uri": f"{REGISTRY}/knative-lambdas:one",
    }
    headers = {
        "Ce-Specversion": "1.0",
        "Ce-Id": "one",
        "Ce-Type": _BUILT,
        "Ce-Source": "network.notifi.bench",
    }
    async with http.post(service, json=data, headers=headers) as answer:
        answer.raise_for_status()


def _copy(addresses: Addresses, functions: int) -> None:
    """Write the states of further functions: they are those of the first, with other names."""
    stacks = addresses.buckets / CONTEXT_BUCKET / STATES / ".pulumi" / "stacks"
    (original,) = stacks.glob(f"*/*-{_TEMPLATE}.json")
    checkpoint = original.read_text()
    for number in range(1, functions):
        name = f"function-{number:04}"
        original.with_name(original.name.replace(_TEMPLATE, name)).write_text(
            checkpoint.replace(_TEMPLATE, name)
        )


@contextmanager
def _knative(client: Client, namespace: str) -> Iterator[None]:
    """Call each Knative Service ready that has a rollout, and its Trigger, in Knative's place."""
    path, triggers, ended = _SERVICES.format(namespace), _TRIGGERS.format(namespace), threading.Event()

    def play() -> None:
        while not ended.wait(_LOOK_SECONDS):
            for service in client.pages(path, labels=f"{ROLLOUT}={PENDING}"):
                metadata, status = service["metadata"], service.get("status") or {}
                if status.get("observedGeneration") != metadata["generation"]:
                    ready = {"status": _ready(metadata)}
                    with suppress(NotFound):  # its Trigger comes after it
                        client.patch(f"{triggers}/{metadata['name']}/status", ready, "merge")
                        client.patch(f"{path}/{metadata['name']}/status", ready, "merge")

    thread = threading.Thread(target=play)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _ready(metadata: dict[str, Any]) -> dict[str, Any]:
    revision, at = f"{metadata['name']}-{metadata['generation']:05}", metadata["creationTimestamp"]
    return {
        "observedGeneration": metadata["generation"],
        "conditions": [{"type": name, "status": "True", "lastTransitionTime": at} for name in _CONDITIONS],
        "latestCreatedRevisionName": revision,
        "latestReadyRevisionName": revision,
    }


async def _settled(client: Client, namespace: str, functions: int) -> None:
    """Wait until all functions exist, and the service has recorded that they are ready."""
    path, pending = _SERVICES.format(namespace), f"{ROLLOUT}={PENDING}"
    while len([*client.pages(path)]) < functions or any(client.pages(path, labels=pending)):
        await asyncio.sleep(1)


def _command(addresses: Addresses) -> None:
    """Restore all functions, as people do. SystemExit if one is not back."""
    kept = {key: value for key, value in os.environ.items() if not key.startswith("KN_LAMBDA_")}
    token = tokens_file(addresses).read_text().strip()
    command = [sys.executable, "-m", "kn_lambda", "env", "restore", "--server", addresses.service]
    ended = subprocess.run(
        command, env={**kept, "KN_LAMBDA_TOKEN": token}, capture_output=True, text=True, check=False
    )
    if ended.returncode:
        raise SystemExit(f"{' '.join(command)} failed:\n{ended.stdout}{ended.stderr}")


def main() -> None:
    """Measure, write benchmarks/results/platform.json and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--functions", type=int, default=1000, help="functions that are restored")
    functions = parser.parse_args().functions
    with cluster() as target:
        install_definitions(target)
        publish("platform", restore(target, functions), {})


if __name__ == "__main__":
    main()
