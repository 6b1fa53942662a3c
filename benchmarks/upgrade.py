"""`make bench-upgrade`: a fleet moves from Python 3.11 to 3.14 under load, on the local platform.

The command is killed halfway and run again. Of every 20 functions, 15 can be upgraded. It needs python3.11
and python3.14 on the PATH.
"""

import asyncio
import tempfile
import time
from functools import partial
from pathlib import Path

from benchmarks.main import NO_QUOTAS, Bench, with_platform
from benchmarks.measure import Measured, options, publish
from tests.e2e.fleet_upgrade import GROUP_SIZE, Fleet

_BASELINE_SECONDS = 10


async def measure_upgrade(groups: int, bench: Bench) -> Measured:
    """Return the duration and the control plane's CPU time, without what the load alone costs."""
    with tempfile.TemporaryDirectory(prefix="bench-upgrade-") as folder:
        fleet = Fleet(bench.session, bench.http, Path(folder), groups)
        await fleet.deploy()
        async with fleet.load():
            cpu_before_load = bench.cpu()
            await asyncio.sleep(_BASELINE_SECONDS)
            began, cpu_before, invocations_before = time.monotonic(), bench.cpu(), fleet.responses.total()
            await fleet.upgrade_half()
            report = await fleet.upgrade_rest()
            seconds, cpu = time.monotonic() - began, bench.cpu() - cpu_before
        builds = await fleet.count_builds()
    count, invocations = len(fleet.names), fleet.responses.total() - invocations_before
    load_cpu = (cpu_before - cpu_before_load) / invocations_before * invocations
    return {
        "functions": count,
        "results": report["counts"],
        "built_twice": sum(number > 2 for number in builds.values()),
        "invocations": dict(fleet.responses),
        "seconds": round(seconds, 1),
        "seconds_per_function": round(seconds / count, 2),
        "service_cpu_ms_per_function": {
            "with_load": round(cpu / count * 1000),
            "without_load": round((cpu - load_cpu) / count * 1000),
        },
    }


if __name__ == "__main__":
    functions = options(__doc__, functions=(200, f"functions, a multiple of {GROUP_SIZE}")).functions
    groups = max(functions // GROUP_SIZE, 1)
    publish(
        "upgrade",
        asyncio.run(with_platform((), partial(measure_upgrade, groups), NO_QUOTAS)),
        {"results": f"upgraded {15 * groups}", "built_twice": "0", "invocations": "all the same"},
    )
