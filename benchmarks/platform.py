"""`make bench-platform`: `kn-lambda env restore` after the functions' objects were lost.

State is in a bucket, as on a cluster. The API server is real but has no Knative Serving. Each Service is
marked ready as soon as it appears, so pods and builds take no time.
"""

import asyncio
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Final

from benchmarks.cluster import Cluster, cluster
from benchmarks.main import Bench, with_platform
from benchmarks.measure import Measured, options, publish, timed
from benchmarks.scale import STATES, states_in_bucket
from components.manifests.function import PENDING, ROLLOUT
from kn_common.kubernetes_client.rest import Client, NotFound
from local.api_tokens import tokens_file
from local.emulator.addresses import CONTEXT_BUCKET, REGISTRY, Addresses

_POLL_SECONDS: Final = 0.2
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


async def restore(target: Cluster, functions: int, bench: Bench) -> Measured:
    """Measure the restoration of functions of which only the state remains."""
    client, namespace = target.client, target.namespace
    with _fake_knative(client, namespace):
        built_elsewhere = {"status": "success", "image_uri": f"{REGISTRY}/knative-lambdas:one"}
        await bench.send(_BUILT, {"third_party_id": "bench", "parser_id": _TEMPLATE, **built_elsewhere}, {})
        await _wait_until_ready(client, namespace, 1)
        for path in _OBJECTS:
            client.request("DELETE", path.format(namespace), query={"labelSelector": "parser-id"})
        _copy_states(bench.addresses, functions)
        before = bench.cpu()
        seconds = await asyncio.to_thread(timed, _run_restore, bench.addresses)
        cpu_time = bench.cpu() - before
        await _wait_until_ready(client, namespace, functions)
    return {
        f"restore_{functions}_s": round(seconds, 1),
        f"restore_{functions}_service_cpu_s": round(cpu_time, 1),
    }


def _copy_states(addresses: Addresses, functions: int) -> None:
    """Create more functions by copying the state of the first under new names."""
    stacks = addresses.buckets / CONTEXT_BUCKET / STATES / ".pulumi" / "stacks"
    (original,) = stacks.glob(f"*/*-{_TEMPLATE}.json")
    checkpoint = original.read_text()
    for number in range(1, functions):
        name = f"function-{number:04}"
        original.with_name(original.name.replace(_TEMPLATE, name)).write_text(
            checkpoint.replace(_TEMPLATE, name)
        )


@contextmanager
def _fake_knative(client: Client, namespace: str) -> Iterator[None]:
    """Mark each Knative Service with a pending rollout, and its Trigger, as ready."""
    path, triggers, ended = _SERVICES.format(namespace), _TRIGGERS.format(namespace), threading.Event()

    def mark_ready() -> None:
        while not ended.wait(_POLL_SECONDS):
            for service in client.pages(path, labels=f"{ROLLOUT}={PENDING}"):
                metadata, status = service["metadata"], service.get("status") or {}
                if status.get("observedGeneration") != metadata["generation"]:
                    ready = {"status": _ready_status(metadata)}
                    with suppress(NotFound):  # its Trigger comes after it
                        client.patch(f"{triggers}/{metadata['name']}/status", ready, "merge")
                        client.patch(f"{path}/{metadata['name']}/status", ready, "merge")

    thread = threading.Thread(target=mark_ready)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _ready_status(metadata: dict[str, Any]) -> dict[str, Any]:
    revision, at = f"{metadata['name']}-{metadata['generation']:05}", metadata["creationTimestamp"]
    return {
        "observedGeneration": metadata["generation"],
        "conditions": [{"type": name, "status": "True", "lastTransitionTime": at} for name in _CONDITIONS],
        "latestCreatedRevisionName": revision,
        "latestReadyRevisionName": revision,
    }


async def _wait_until_ready(client: Client, namespace: str, functions: int) -> None:
    """Wait until all functions exist and the control plane has recorded them as ready."""
    path, pending = _SERVICES.format(namespace), f"{ROLLOUT}={PENDING}"
    while len([*client.pages(path)]) < functions or any(client.pages(path, labels=pending)):
        await asyncio.sleep(1)


def _run_restore(addresses: Addresses) -> None:
    """Restore all functions with the CLI. Raise SystemExit if that fails."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith("KN_LAMBDA_")}
    token = tokens_file(addresses).read_text().strip()
    command = [sys.executable, "-m", "kn_lambda", "env", "restore", "--server", addresses.service]
    process = subprocess.run(
        command, env={**environment, "KN_LAMBDA_TOKEN": token}, capture_output=True, text=True, check=False
    )
    if process.returncode:
        raise SystemExit(f"{' '.join(command)} failed:\n{process.stdout}{process.stderr}")


if __name__ == "__main__":
    functions = options(__doc__, functions=(1000, "functions that are restored")).functions
    with cluster() as target:
        settings, ports = states_in_bucket()
        settings |= {"KUBECONFIG": target.kubeconfig, "NAMESPACE": target.namespace}
        results = asyncio.run(with_platform((), partial(restore, target, functions), settings, ports))
    publish("platform", results, {})
