"""Runs the stream for a long time, and reports memory and lost results."""

import json
import time
from typing import Final

from benchmarks.measure import Measured, percentiles, rss_mib
from benchmarks.parsers.backend import Block
from benchmarks.parsers.costs import price_requests, read_cpu_seconds
from benchmarks.parsers.environment import Environment

REPORT_SECONDS: Final = 60


async def soak(environment: Environment, seconds: int) -> Measured:
    """Publish blocks, and print a line each minute."""
    backend, requests, processes = (
        environment.backend,
        environment.s3.trace.requests,
        environment.list_processes(),
    )
    blocks, memory = list[Block](), list[dict[str, int]]()
    requests.clear()
    before, started_at = read_cpu_seconds(processes), time.monotonic()
    for elapsed_seconds in range(0, seconds, REPORT_SECONDS):
        blocks += await backend.stream(environment.client, min(REPORT_SECONDS, seconds - elapsed_seconds))
        memory.append(
            {role: round(sum(map(rss_mib, pids))) for role, pids in environment.list_processes().items()}
        )
        pending = sum(len(block.missing) for block in blocks)
        print(json.dumps({"blocks": len(blocks), "pending": pending, "rss_mib": memory[-1]}), flush=True)
    lost = await backend.wait_for_outcomes(blocks)
    after, elapsed = read_cpu_seconds(processes), time.monotonic() - started_at
    latencies = [latency for block in blocks for latency in block.latencies.values()]
    return {
        "seconds": round(elapsed),
        "results": len(latencies),
        "lost_results": lost,
        "rejected_blocks": sum(not block.tenants for block in blocks),
        "failed_results": sum(len(block.errors) for block in blocks),
        "duplicate_results": backend.duplicates,
        "latency_ms": percentiles(latencies),
        "first_rss_mib": memory[0],
        "middle_rss_mib": memory[(len(memory) - 1) // 2],
        "last_rss_mib": memory[-1],
        "cores": {role: round((after[role] - before[role]) / elapsed, 3) for role in after},
        **price_requests(requests, elapsed, len(latencies)),
    }
