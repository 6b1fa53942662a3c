"""Measures blocks from `Client.publish` through tenants' parsers to the signed callback, beside Celery.

The part `pods` has real pods. The part `fleet` has 1,000 tenants, with a stand-in for their pods.
The part `blocks` has real blocks of several MB, and `runtimes` is only its comparison of the runtimes.
It exits with 1 if a figure misses its target. Needs Linux and `rabbitmq-server`; real blocks also need
`node` and `go`.
"""

import contextlib
import math
import os
import sys
import tempfile
import time
from argparse import Namespace
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import uvloop

from automation.logs.log_collector import FLUSH_SECONDS
from benchmarks.delivery.load import repeat
from benchmarks.measure import Measured, options, percentiles, publish
from benchmarks.parsers import block_reading, fleet, memory, real_blocks
from benchmarks.parsers.backend import SMALL_BYTES, Block
from benchmarks.parsers.best_celery import compare_with_best_celery
from benchmarks.parsers.celery_peer import TUNED, USUAL, Celery, start_celery
from benchmarks.parsers.costs import measure_cpu_ms, measure_idle_cores, price_requests, read_cpu_seconds
from benchmarks.parsers.environment import (
    BACKGROUND,
    CONSUMER,
    CONTROL_PLANE,
    RUNTIME,
    Environment,
    start_environment,
)
from benchmarks.parsers.soak import REPORT_SECONDS, soak
from benchmarks.peers import PeerUnavailable
from components.manifests.rabbitmq_cluster import SIZES, Size
from tests.rabbitmq.conftest import SERVER, Rabbit, serving

MAXIMA: Final = {
    "cpu_to_celery": 1.5,
    "large_cpu_to_celery": 1.5,
    "s3_requests_per_result": 0.05,
    "healthy_p99_ratio": 2,
    "lost_results": 0,
    "failed_results": 0,
    "rejected_blocks": 0,
    "total_cpu_to_best_celery": 0.8,
    "own_cpu_to_best_celery": 1.4,
    "cpu_at_1000_to_100": 1.25,
    "lost_results_at_1000": 0,
    "rejected_blocks_at_1000": 0,
    "remaining_outcome_queues_at_1000": 0,
    "peak_memory_to_limit": 0.8,
    **real_blocks.MAXIMA,
    **block_reading.MAXIMA,
}
MINIMA: Final = {"concurrent_callbacks": 40}
_PODS, _FLEET, _BLOCKS, _RUNTIMES = "pods", "fleet", "blocks", "runtimes"
_LARGE_BYTES: Final = 60_000
_MAX_BLOCK_BYTES: Final = 10_000_000
_FAULTY_TENANTS: Final = 5
"""The number of broken parsers, and also of the tenants whose results are refused."""
_ROUNDS: Final = 3
_LONG_BLOCKS, _SHORT_BLOCKS = 20, 5
"""The lengths of streams. A long one includes the consumer's reads of settings, and two polls of the logs."""
_FAULT_BLOCKS: Final = 40
"""Longer than the retries of a refused result, so that they reach their steady rate."""
_BLOCKS_IN_FLIGHT: Final = 2
_RABBITMQ_STATISTICS_MS: Final = 5000


async def compare_cpu(
    environment: Environment, celery: Celery, idle_cores: Mapping[str, float], size_bytes: int, blocks: int
) -> Measured:
    """Let the platform and Celery take turns, and return the round with the median ratio."""
    (first,) = await environment.send_blocks(1, size_bytes)
    rounds, parsers = list[Measured](), len(first.tenants)
    for _ in range(_ROUNDS):
        stream = environment.send_blocks(blocks, size_bytes)
        ours = await measure_cpu_ms(environment.list_processes(), idle_cores, stream, blocks * parsers)
        tasks = celery.stream(_SHORT_BLOCKS, size_bytes)
        theirs = await measure_cpu_ms(celery.list_processes(), idle_cores, tasks, _SHORT_BLOCKS * parsers)
        ratio = (ours[CONTROL_PLANE] + ours[CONSUMER] + ours[RUNTIME]) / sum(theirs.values())
        del ours[BACKGROUND]
        rounds.append({"cpu_to_celery": round(ratio, 2), "cpu_ms": ours, "celery_cpu_ms": theirs})
    rounds.sort(key=lambda figures: figures["cpu_to_celery"])
    return rounds[_ROUNDS // 2] | {"cpu_to_celery_rounds": [figures["cpu_to_celery"] for figures in rounds]}


async def measure_capacity(environment: Environment) -> Measured:
    """Measure the peak rate, and how many callbacks a slow receiver gets at once."""
    backend = environment.backend

    async def send() -> int:
        await backend.wait_for_outcomes([block := await backend.publish(environment.client)])
        return len(block.latencies)

    started_at = time.monotonic()
    rate = sum(await repeat(send, _LONG_BLOCKS, _BLOCKS_IN_FLIGHT)) / (time.monotonic() - started_at)
    backend.delay_seconds, backend.peak_callbacks = 2, 0
    await repeat(send, _BLOCKS_IN_FLIGHT, _BLOCKS_IN_FLIGHT)
    backend.delay_seconds = 0
    return {"results_per_second": round(rate), "concurrent_callbacks": backend.peak_callbacks}


async def measure_isolation(
    environment: Environment, tenants: Sequence[str], baseline: Sequence[Block]
) -> Measured:
    """Compare the latency of healthy tenants beside faulty ones with their latency in `baseline`."""
    faulty = tenants[:: len(tenants) // (2 * _FAULTY_TENANTS)][: 2 * _FAULTY_TENANTS]
    environment.backend.refused_tenants = faulty[::2]
    blocks = await environment.send_blocks(len(baseline), broken=faulty[1::2])
    assert all(block.errors.keys() == set(faulty[1::2]) for block in blocks), "other parsers have failed"
    alone, beside = (_summarize_latencies(each, faulty) for each in (baseline, blocks))
    return {
        "latency_ms": alone,
        "latency_with_faults_ms": beside,
        "healthy_p99_ratio": round(beside["p99"] / alone["p99"], 2),
    }


def _summarize_latencies(blocks: Iterable[Block], excluded: Collection[str]) -> dict[str, float]:
    latencies = (item for block in blocks for item in block.latencies.items())
    return percentiles([seconds for tenant, seconds in latencies if tenant not in excluded])


async def measure(environment: Environment, celery: Celery, tenants: Sequence[str]) -> Measured:
    """Measure all figures. Histories and logs are stored by time, so their costs span all healthy phases."""
    processes, requests, blocks = (
        environment.list_processes(),
        environment.s3.trace.requests,
        environment.backend.blocks,
    )
    await celery.stream(1, SMALL_BYTES)
    idle_cores = await measure_idle_cores(processes | celery.list_processes())
    requests.clear()
    before, started_at, earlier_blocks = read_cpu_seconds(processes), time.monotonic(), len(blocks)
    results = await measure_capacity(environment)
    large = await compare_cpu(environment, celery, idle_cores, _LARGE_BYTES, _SHORT_BLOCKS)
    results |= await compare_cpu(environment, celery, idle_cores, SMALL_BYTES, _LONG_BLOCKS)
    results |= {f"large_{name}": value for name, value in large.items()}
    baseline = await environment.send_blocks(_FAULT_BLOCKS)
    while (seconds := time.monotonic() - started_at) < FLUSH_SECONDS:
        baseline += await environment.send_blocks(1)
    count = (len(blocks) - earlier_blocks) * len(tenants)
    background_seconds = read_cpu_seconds(processes)[BACKGROUND] - before[BACKGROUND]
    return {
        **results,
        "background_cpu_ms": round(background_seconds * 1000 / count, 2),
        **price_requests(requests, seconds, count),
        "lost_results": sum(len(block.missing) for block in blocks.values()),
        "rejected_blocks": environment.backend.count_rejected(),
        "failed_results": sum(len(block.errors) for block in blocks.values()),
        **await measure_isolation(environment, tenants, baseline[-_FAULT_BLOCKS:]),
    }


async def measure_pods(rabbit: Rabbit, folder: Path, args: Namespace) -> Measured:
    """Start the platform, deploy parsers with real pods, and measure."""
    tenants = [f"c{number:03}" for number in range(args.parsers)]
    async with start_environment(rabbit, folder) as environment, contextlib.AsyncExitStack() as cleanup:
        print(f"deploying {len(tenants)} parsers", flush=True)
        await environment.deploy_parsers(tenants)
        await environment.send_blocks(2)
        print(f"measuring for at least {args.soak_seconds or 2 * FLUSH_SECONDS} seconds", flush=True)
        if args.soak_seconds:
            return {"parsers": args.parsers, **await soak(environment, args.soak_seconds)}
        celeries = {
            name: await cleanup.enter_async_context(start_celery(environment.setup, len(tenants), name))
            for name in (USUAL, *TUNED)
        }
        usual = celeries.pop(USUAL)
        results = await compare_with_best_celery(environment, celeries, len(tenants))
        return {"parsers": args.parsers, **results, **await measure(environment, usual, tenants)}


def run_part(part: str, args: Namespace) -> Measured:
    """Measure one part."""
    if part == _PODS:
        return _run_on_rabbitmq(SIZES["dev"], measure_pods, args)
    if part == _FLEET:
        return _run_on_rabbitmq(memory.SIZE, fleet.measure, args.block_seconds, args.soak_seconds)
    results = block_reading.measure(args.block_bytes)
    if part == _BLOCKS:
        for step in (real_blocks.measure_beside_celery, real_blocks.measure_fan_out):
            results |= _run_on_rabbitmq(memory.SIZE, step, args.block_bytes, args.blocks)
    return results


def _run_on_rabbitmq(
    size: Size, step: Callable[..., Coroutine[Any, Any, Measured]], *arguments: Any
) -> Measured:
    """Call a step with a RabbitMQ and a folder of its own, and with these further arguments."""
    with tempfile.TemporaryDirectory(prefix="bench-parsers-") as name:
        (home := Path(name) / "rabbitmq").mkdir()
        with serving(home, _RABBITMQ_STATISTICS_MS, size) as rabbit:
            return uvloop.run(step(rabbit, Path(name), *arguments))


def main() -> None:
    """Run the benchmark, and publish its results."""
    args = options(
        __doc__,
        (_PODS, _FLEET, _BLOCKS, _RUNTIMES),
        parsers=(100, f"tenants in the part {_PODS}, each with one parser"),
        block_seconds=(12, f"interval between blocks in the part {_FLEET}"),
        block_bytes=(2_000_000, "size of a real block"),
        blocks=(12, "real blocks for each figure of CPU time; twice as many for memory"),
        soak_seconds=(int(os.environ.get("SOAK_SECONDS", "0")), "length of a stream that reports memory"),
    )
    if args.parsers <= 2 * _FAULTY_TENANTS or args.soak_seconds < 0:
        sys.exit(f"--parsers must be above {2 * _FAULTY_TENANTS}, and --soak-seconds must not be negative")
    if not 1 <= args.block_seconds <= REPORT_SECONDS:
        sys.exit(f"--block-seconds is {args.block_seconds}; allowed: 1 to {REPORT_SECONDS}")
    if args.blocks < 1 or not real_blocks.SMALL_BYTES < args.block_bytes <= _MAX_BLOCK_BYTES:
        sys.exit(
            f"--blocks is {args.blocks}, and --block-bytes is {args.block_bytes}; allowed: at least 1, and "
            f"{real_blocks.SMALL_BYTES + 1} to {_MAX_BLOCK_BYTES}"
        )
    if not SERVER:
        sys.exit("rabbitmq-server is not on the PATH; install it from conda-forge or Debian")
    results = Measured()
    for part in args.only or (_PODS, _FLEET, *(() if args.soak_seconds else [_BLOCKS])):
        try:
            results |= run_part(part, args)
        except PeerUnavailable as error:
            sys.exit(f"cannot install Celery: {error}")
    targets = {name: f"<= {limit}" for name, limit in MAXIMA.items()}
    targets |= {name: f">= {limit}" for name, limit in MINIMA.items()}
    publish("parsers_soak" if args.soak_seconds else "parsers", results, targets)
    measured = (name for name in targets if name in results)
    if missed := [
        name for name in measured if not MINIMA.get(name, 0) <= results[name] <= MAXIMA.get(name, math.inf)
    ]:
        sys.exit(f"missed targets: {', '.join(missed)}")


if __name__ == "__main__":
    main()
