"""Runs a thousand tenants with the sizes of `prd`, through two outages of the backend."""

import asyncio
import json
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from automation.logs.log_collector import FLUSH_SECONDS
from benchmarks.measure import Measured, percentiles
from benchmarks.parsers.backend import Block
from benchmarks.parsers.costs import measure_cpu_ms, measure_idle_cores
from benchmarks.parsers.environment import (
    BACKEND,
    BACKGROUND,
    CONSUMER,
    CONTROL_PLANE,
    DEAD_LETTERS,
    RABBITMQ,
    Environment,
    start_environment,
)
from benchmarks.parsers.memory import SIZE, compare_with_limits, read_peak_mib
from benchmarks.parsers.soak import soak
from benchmarks.parsers.stand_in import TENANTS
from components.manifests.rabbitmq_topology import BACKLOG_INFIX, TENANT_OUTCOMES
from tests.rabbitmq.conftest import Rabbit

_SMALL_TENANTS: Final = 100
_OUTAGE_SECONDS: Final = 600
_RECOVERY_SECONDS: Final = 1800
_CLEANUP_SECONDS: Final = 480
"""Longer than the consumer keeps an unused queue."""
_REJECTIONS_IN_A_ROW: Final = 5
"""Fewer can also mean that the machine is overloaded."""
_LARGE_ENTRIES: Final = 400
"""The entries in a result of about 60 kB."""
_MAX_LARGE_BLOCKS: Final = 100
_OUR_ROLES: Final = (CONTROL_PLANE, BACKGROUND, CONSUMER, DEAD_LETTERS, RABBITMQ, BACKEND)


async def measure(rabbit: Rabbit, folder: Path, block_seconds: float, soak_seconds: int) -> Measured:
    """Compare the cost of a result at two sizes, and then fail the backend."""
    async with start_environment(rabbit, folder, backlog_bytes=SIZE.backlog_bytes, has_pods=False) as fleet:
        fleet.backend.block_seconds = block_seconds
        small = await _measure_growth(fleet, TENANTS[:_SMALL_TENANTS])
        large = await _measure_growth(fleet, TENANTS[_SMALL_TENANTS:])
        outage = await _measure_outage(fleet)
        stream = await soak(fleet, max(soak_seconds, _CLEANUP_SECONDS))
        remaining_queues = await asyncio.to_thread(_count_backlog_queues, fleet, TENANT_OUTCOMES)
        stream["queues"] = await asyncio.to_thread(_count_backlog_queues, fleet)
        rejected_blocks = fleet.backend.count_rejected()
        full_room = await _measure_full_room(fleet)
        blocks, peaks = fleet.backend.blocks.values(), read_peak_mib(fleet)
    return {
        "block_seconds_at_1000": block_seconds,
        "stand_in_at_100": small,
        "stand_in_at_1000": large,
        "cpu_at_1000_to_100": round(large["total_cpu_ms"] / small["total_cpu_ms"], 2),
        "outage_at_1000": outage,
        "stream_at_1000": stream,
        "full_room_at_1000": full_room,
        "remaining_outcome_queues_at_1000": remaining_queues,
        "results_at_1000": sum(len(block.latencies) for block in blocks),
        "lost_results_at_1000": sum(len(block.missing | block.errors.keys()) for block in blocks),
        "rejected_blocks_at_1000": rejected_blocks,
        "peak_memory_mib": peaks,
        "peak_memory_to_limit": compare_with_limits(peaks),
    }


async def _measure_growth(fleet: Environment, new_tenants: Sequence[str]) -> Measured:
    """Add tenants, and measure a stream that is long enough to store each history and log."""
    print(f"deploying {len(new_tenants)} parsers", flush=True)
    await fleet.deploy_parsers(new_tenants)
    print(f"measuring for about {FLUSH_SECONDS + 150} seconds", flush=True)
    backend, processes, blocks = fleet.backend, fleet.list_processes(), list[Block]()

    async def send(seconds: float) -> None:
        blocks[:] = await backend.stream(fleet.client, seconds)
        await backend.wait_for_outcomes(blocks)

    await send(2 * backend.block_seconds)
    idle_cores = await measure_idle_cores(processes)
    results = round(FLUSH_SECONDS / backend.block_seconds) * max(len(block.tenants) for block in blocks)
    cpu_ms = await measure_cpu_ms(processes, idle_cores, send(FLUSH_SECONDS), results)
    figures = {
        "total_cpu_ms": round(sum(cpu_ms[role] for role in _OUR_ROLES), 2),
        "cpu_ms": cpu_ms,
        "idle_cores": {role: round(cores, 3) for role, cores in idle_cores.items()},
        "queues": await asyncio.to_thread(_count_backlog_queues, fleet),
        "latency_ms": percentiles([seconds for block in blocks for seconds in block.latencies.values()]),
    }
    print(json.dumps(figures), flush=True)
    return figures


async def _measure_outage(fleet: Environment) -> Measured:
    """Respond to all callbacks with 500, and then wait for the delayed outcomes."""
    backend, blocks, queue_counts = fleet.backend, list[Block](), list[int]()

    async def send() -> None:
        blocks.extend(await backend.stream(fleet.client, backend.block_seconds))
        queue_counts.append(await asyncio.to_thread(_count_backlog_queues, fleet))
        pending, peaks = sum(len(block.missing) for block in blocks), read_peak_mib(fleet)
        print(json.dumps({"pending": pending, "queues": queue_counts[-1], "peak_mib": peaks}), flush=True)

    print(f"failing all callbacks for {_OUTAGE_SECONDS} seconds", flush=True)
    backend.refused_tenants, ends_at = frozenset(TENANTS), time.monotonic() + _OUTAGE_SECONDS
    while time.monotonic() < ends_at:
        await send()
    backend.refused_tenants, delayed, ended_at = (), list(blocks), time.monotonic()
    while any(block.missing for block in delayed) and time.monotonic() < ended_at + _RECOVERY_SECONDS:
        await send()
    return {
        "delayed_results": sum(len(block.tenants) for block in delayed),
        "recovery_seconds": round(time.monotonic() - ended_at),
        "peak_queues": max(queue_counts),
    }


async def _measure_full_room(fleet: Environment) -> Measured:
    """Refuse large results until senders get 429, and then wait for all of them."""
    backend, blocks = fleet.backend, list[Block]()
    print("failing all callbacks until the room for outcomes is full", flush=True)
    backend.refused_tenants = frozenset(TENANTS)
    while not blocks or any(block.tenants for block in blocks[-_REJECTIONS_IN_A_ROW:]):
        assert len(blocks) < _MAX_LARGE_BLOCKS, "the platform accepts more than it has room for"
        blocks += await backend.stream(fleet.client, backend.block_seconds, entries=_LARGE_ENTRIES)
        print(
            json.dumps({"blocks": len(blocks), "peak_mib": read_peak_mib(fleet)}),
            flush=True,
        )
    backend.refused_tenants, ended_at = (), time.monotonic()
    await backend.wait_for_outcomes(blocks, _RECOVERY_SECONDS)
    return {
        "delayed_results": sum(len(block.tenants) for block in blocks),
        "recovery_seconds": round(time.monotonic() - ended_at),
    }


def _count_backlog_queues(fleet: Environment, subscriber_prefix: str = "") -> int:
    queues = fleet.setup.rabbit.call("GET", f"queues/{fleet.vhost}?disable_stats=true&columns=name")
    return sum(f"{BACKLOG_INFIX}of-{subscriber_prefix}" in queue["name"] for queue in queues)
