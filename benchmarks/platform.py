"""`make bench-platform`: `kn-lambda env restore` after the functions' objects were lost.

State is in a bucket, as on a cluster. The API server is real but has no Knative Serving. Each Service is
marked ready as soon as it appears, so pods and builds take no time.
"""

import asyncio
import os
import subprocess
import sys
from functools import partial
from typing import Final

from benchmarks.cluster import Cluster, cluster
from benchmarks.fake_knative import (
    SERVICES,
    TRIGGERS,
    create_platform_triggers,
    fake_knative,
    serve_functions,
    wait_until_ready,
)
from benchmarks.main import TRUSTING, Bench, with_platform
from benchmarks.measure import Measured, options, publish, timed
from benchmarks.scale import STATES, states_in_bucket
from kn_common.ports import reserve_port
from local.api_tokens import tokens_file
from local.emulator.addresses import CONTEXT_BUCKET, REGISTRY, Addresses

_TEMPLATE: Final = "function-0000"
_BUILT: Final = "network.notifi.lambda.build.complete"
_OBJECTS: Final = (
    SERVICES,
    TRIGGERS,
    "/api/v1/namespaces/{}/configmaps",
    "/api/v1/namespaces/{}/serviceaccounts",
)


async def restore(target: Cluster, functions: int, gateway_port: int, bench: Bench) -> Measured:
    """Measure the restoration of functions of which only the state remains."""
    async with serve_functions(gateway_port):  # a rollout ends only when its function responds
        return await _restore(target, functions, bench)


async def _restore(target: Cluster, functions: int, bench: Bench) -> Measured:
    client, namespace = target.client, target.namespace
    create_platform_triggers(client, namespace)
    with fake_knative(client, namespace):
        built_elsewhere = {"status": "success", "image_uri": f"{REGISTRY}/knative-lambdas:one"}
        await bench.send(_BUILT, {"third_party_id": "bench", "parser_id": _TEMPLATE, **built_elsewhere})
        await wait_until_ready(client, namespace, 1)
        for path in _OBJECTS:
            client.request("DELETE", path.format(namespace), query={"labelSelector": "parser-id"})
        _copy_states(bench.addresses, functions)
        before = bench.cpu()
        seconds = await asyncio.to_thread(timed, _run_restore, bench.addresses)
        cpu_time = bench.cpu() - before
        await wait_until_ready(client, namespace, functions)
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
    with cluster() as target, states_in_bucket() as (settings, ports), reserve_port() as port:
        settings |= {"KUBECONFIG": target.kubeconfig, "NAMESPACE": target.namespace}
        settings["FUNCTION_URL"] = f"http://127.0.0.1:{port}/{{name}}"
        results = asyncio.run(
            with_platform((), partial(restore, target, functions, port), settings | TRUSTING, ports)
        )
    publish("platform", results, {})
