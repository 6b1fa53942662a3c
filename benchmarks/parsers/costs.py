"""Measures the CPU time of results, and prices their requests to S3."""

import asyncio
import contextlib
import time
from collections import defaultdict
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from typing import Final

from automation.logs.log_collector import LOG_SECONDS
from automation.runs.history_buffer import STORE_SECONDS
from benchmarks.measure import Measured
from benchmarks.parsers.environment import BACKGROUND, CONTROL_PLANE
from benchmarks.storage.s3_server import DOLLARS_PER_MILLION, Request

_REST_SECONDS: Final = 3 * LOG_SECONDS
"""Whole periods of the most expensive periodic task."""
_MONTH_SECONDS: Final = 730 * 3600

Processes = Mapping[str, Sequence[int]]


def read_cpu_seconds(processes: Processes) -> dict[str, float]:
    """Return each role's CPU time so far. The ticks in /proc are too coarse for pods that are mostly idle."""
    seconds = dict.fromkeys(processes, 0.0)
    for role, pids in processes.items():
        for pid in pids:
            with contextlib.suppress(OSError):  # The process has exited.
                seconds[role] += time.clock_gettime(~pid << 3 | 2)  # Linux's clock_getcpuclockid(pid)
    return seconds


async def measure_idle_cores(
    processes: Processes, settle_seconds: float = STORE_SECONDS, rest_seconds: float = _REST_SECONDS
) -> dict[str, float]:
    """Return what each role uses at rest. By default, it first waits until the last histories are stored."""
    await asyncio.sleep(settle_seconds)
    before = read_cpu_seconds(processes)
    await asyncio.sleep(rest_seconds)
    after = read_cpu_seconds(processes)
    return {role: (after[role] - before[role]) / rest_seconds for role in after}


async def measure_cpu_ms(
    processes: Processes, idle_cores: Mapping[str, float], work: Awaitable[object], results: int
) -> dict[str, float]:
    """Return each role's milliseconds of CPU time for one result, without its time at rest."""
    before, started_at = read_cpu_seconds(processes), time.monotonic()
    await work
    after, seconds = read_cpu_seconds(processes), time.monotonic() - started_at
    used = {role: after[role] - before[role] - idle_cores[role] * seconds for role in after}
    return {role: round(max(0, used[role]) * 1000 / results, 3) for role in used}


def price_requests(requests: Iterable[Request], seconds: float, results: int) -> Measured:
    """Return the requests for one result, and the monthly price of this many seconds of requests."""
    dollars, counts = defaultdict[str, float](float), {CONTROL_PLANE: 0, BACKGROUND: 0}
    for request in requests:
        dollars[_find_purpose(request)] += DOLLARS_PER_MILLION[request.verb] / 1e6 * _MONTH_SECONDS / seconds
        counts[CONTROL_PLANE if request.access_key == CONTROL_PLANE else BACKGROUND] += 1
    return {
        "s3_requests_per_result": round(counts[CONTROL_PLANE] / results, 3),
        "background_s3_requests_per_result": round(counts[BACKGROUND] / results, 3),
        "s3_dollars_per_month": round(sum(dollars.values()), 2),
        "s3_dollars_by_purpose": {purpose: round(dollars[purpose], 2) for purpose in sorted(dollars)},
    }


def _find_purpose(request: Request) -> str:
    if request.access_key == CONTROL_PLANE:
        return "results"
    folder = request.key.partition("/")[2].partition("/")[0]
    return {"runs": "histories", "logs": "logs"}.get(folder, "other")
