"""`make bench-runs`: what a run as a Job costs beside its handler, and whether third parties take turns.

The handler only says when it began, so that all else is the platform's: the CPU time is that of every
process, pods and API server included. Jobs are the emulator's; a cluster adds what a node needs for a pod.
"""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

import aiohttp

from benchmarks.main import Bench, with_platform
from benchmarks.measure import Measured, cpu_of_processes, options, percentiles, publish

AIMS: Final = {"lead": "<= 2 x jobs at one time"}
THIRD_PARTIES: Final = ("first", "second")
JOBS: Final = 16
"""Jobs at one time; one third party may have all of them."""
CLIENTS: Final = 5
"""Of each third party, at one time."""
SETTINGS: Final = {"FUNCTION_JOB_LIMIT": str(JOBS), "FUNCTION_THIRD_PARTY_JOB_LIMIT": str(JOBS)}
_NAME: Final = "now"
_CODE: Final = "import time\n\n\ndef handler(event):\n    return time.time()\n"


async def _awaited(bench: Bench, path: str, field: str, *values: str) -> dict[str, Any]:
    """Read until a field has one of these values."""
    while True:
        with suppress(aiohttp.ClientResponseError):  # it is not there yet
            if (found := await bench.get(path))[field] in values:
                return dict(found)
        await asyncio.sleep(0.5)


async def _deploy(bench: Bench, third_party: str) -> None:
    source = {"type": "inline", "inline": {"code": _CODE}}
    spec = {"source": source, "runtime": {"language": "python"}, "jobs": {"resources": {"memory": "128Mi"}}}
    data = {"metadata": {"namespace": third_party, "name": _NAME}, "spec": spec}
    await bench.send("io.knative.lambda.command.function.deploy", data)
    await _awaited(bench, f"/functions/{third_party}/{_NAME}", "phase", "ready")


async def _run(bench: Bench, third_party: str) -> str:
    data = {"third_party_id": third_party, "parser_id": _NAME, "payload": {}}
    return str((await bench.send("network.notifi.lambda.job.start", data))["run_id"])


async def _began(bench: Bench, run: str) -> float:
    """Return when a run's handler began, as soon as the run has ended."""
    found = await _awaited(bench, f"/runs/{run}", "state", "succeeded", "failed")
    assert found["state"] == "succeeded", found
    return float(found["result"])


def lead(order: Sequence[str]) -> int:
    """Return by how many runs one third party was ahead, as long as both had runs that waited."""
    ahead = most = 0
    left = {name: order.count(name) for name in THIRD_PARTIES}
    for name in order:
        left[name] -= 1
        ahead += 1 if name == THIRD_PARTIES[0] else -1
        if not all(left.values()):
            break
        most = max(most, abs(ahead))
    return most


async def runs(count: int, bench: Bench) -> Measured:
    """Measure single runs, and then many that two third parties ask for, one after the other."""
    for third_party in THIRD_PARTIES:
        await _deploy(bench, third_party)
    waits = []
    for _ in range(10):
        asked = time.time()
        waits.append(await _began(bench, await _run(bench, THIRD_PARTIES[0])) - asked)

    async def some(name: str) -> dict[str, str]:
        return {await _run(bench, name): name for _ in range(count // 2 // CLIENTS)}

    asked, before = time.time(), cpu_of_processes()["engine"]
    parts = await asyncio.gather(*(some(name) for name in THIRD_PARTIES for _ in range(CLIENTS)))
    ids = {run: name for part in parts for run, name in part.items()}
    accepted = time.time() - asked
    times = {run: await _began(bench, run) for run in ids}
    cpu = cpu_of_processes()["engine"] - before
    return {
        "first_line_ms": percentiles(waits),
        "runs": len(ids),
        "accepted_s": round(accepted, 1),
        "all_s": round(max(times.values()) - asked, 1),
        "cpu_ms_per_run": round(cpu / len(ids) * 1000),
        "lead": lead([ids[run] for run in sorted(times, key=lambda run: times[run])]),
    }


if __name__ == "__main__":
    count = options(__doc__, count=(1000, "runs asked for at once")).count
    publish("runs", asyncio.run(with_platform((), partial(runs, count), SETTINGS)), AIMS)
