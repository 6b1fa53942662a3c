"""`make bench-runs`: the overhead of a run as a Job, and fairness between tenants.

The handler only returns its start time, so all other time belongs to the platform. CPU time covers every
process, including pods and the API server. The emulator runs the Jobs; a cluster adds the time that a node
needs to start a pod.
"""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

import aiohttp

from benchmarks.main import NO_QUOTAS, Bench, with_platform
from benchmarks.measure import Measured, cpu_of_processes, options, percentiles, publish

TARGETS: Final = {"lead": "<= 2 x jobs at one time"}
TENANTS: Final = ("first", "second")
JOBS: Final = 16
"""The maximum number of concurrent Jobs. One tenant may use all of them."""
CLIENTS: Final = 5
"""Concurrent clients per tenant."""
SETTINGS: Final = {"FUNCTION_JOB_LIMIT": str(JOBS), "FUNCTION_THIRD_PARTY_JOB_LIMIT": str(JOBS), **NO_QUOTAS}
_NAME: Final = "now"
_CODE: Final = "import time\n\n\ndef handler(event):\n    return time.time()\n"


async def _wait_for_value(bench: Bench, path: str, field: str, *values: str) -> dict[str, Any]:
    """Poll until a field has one of these values."""
    while True:
        with suppress(aiohttp.ClientResponseError):  # it is not there yet
            if (body := await bench.get(path))[field] in values:
                return dict(body)
        await asyncio.sleep(0.5)


async def _deploy(bench: Bench, tenant: str) -> None:
    source = {"type": "inline", "inline": {"code": _CODE}}
    spec = {"source": source, "runtime": {"language": "python"}, "jobs": {"resources": {"memory": "128Mi"}}}
    data = {"metadata": {"namespace": tenant, "name": _NAME}, "spec": spec}
    await bench.send("io.knative.lambda.command.function.deploy", data)
    await _wait_for_value(bench, f"/functions/{tenant}/{_NAME}", "phase", "ready")


async def _start_run(bench: Bench, tenant: str) -> str:
    data = {"third_party_id": tenant, "parser_id": _NAME, "payload": {}}
    return str((await bench.send("network.notifi.lambda.job.start", data))["run_id"])


async def _wait_for_start_time(bench: Bench, run: str) -> float:
    """Wait until a run has finished, and return when its handler started."""
    record = await _wait_for_value(bench, f"/runs/{run}", "state", "succeeded", "failed")
    assert record["state"] == "succeeded", record
    return float(record["result"])


def lead(order: Sequence[str]) -> int:
    """Return the most runs by which one tenant was ahead while both had queued runs."""
    ahead = max_lead = 0
    left = {name: order.count(name) for name in TENANTS}
    for name in order:
        left[name] -= 1
        ahead += 1 if name == TENANTS[0] else -1
        if not all(left.values()):
            break
        max_lead = max(max_lead, abs(ahead))
    return max_lead


async def measure_runs(count: int, bench: Bench) -> Measured:
    """Measure single runs, then a burst of runs from each of two tenants."""
    for tenant in TENANTS:
        await _deploy(bench, tenant)
    waits = []
    for _ in range(10):
        requested_at = time.time()
        waits.append(await _wait_for_start_time(bench, await _start_run(bench, TENANTS[0])) - requested_at)

    async def start_runs(name: str) -> dict[str, str]:
        return {await _start_run(bench, name): name for _ in range(count // 2 // CLIENTS)}

    requested_at, before = time.time(), cpu_of_processes()["engine"]
    parts = await asyncio.gather(*(start_runs(name) for name in TENANTS for _ in range(CLIENTS)))
    ids = {run: name for part in parts for run, name in part.items()}
    accepted = time.time() - requested_at
    times = {run: await _wait_for_start_time(bench, run) for run in ids}
    cpu = cpu_of_processes()["engine"] - before
    return {
        "first_line_ms": percentiles(waits),
        "runs": len(ids),
        "accepted_s": round(accepted, 1),
        "all_s": round(max(times.values()) - requested_at, 1),
        "cpu_ms_per_run": round(cpu / len(ids) * 1000),
        "lead": lead([ids[run] for run in sorted(times, key=lambda run: times[run])]),
    }


if __name__ == "__main__":
    count = options(__doc__, count=(1000, "runs to start concurrently")).count
    publish("runs", asyncio.run(with_platform((), partial(measure_runs, count), SETTINGS)), TARGETS)
