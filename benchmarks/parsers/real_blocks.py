"""Sends real blocks through two consumers, with the sizes of `prd`, and checks every result."""

import contextlib
import json
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import psutil

from benchmarks.delivery.load import repeat
from benchmarks.frameworks import transfers
from benchmarks.measure import Measured
from benchmarks.parsers.backend import BLOCK_TYPE
from benchmarks.parsers.best_celery import take_turns
from benchmarks.parsers.celery_peer import TUNED, start_celery
from benchmarks.parsers.chain import Chain
from benchmarks.parsers.costs import measure_cpu_ms, measure_idle_cores
from benchmarks.parsers.environment import CONSUMER, CONTROL_PLANE, RABBITMQ, Environment, start_environment
from benchmarks.parsers.memory import SIZE, compare_with_limits, read_peak_mib
from benchmarks.parsers.stand_in import HANGING, TENANTS
from tests.rabbitmq.conftest import Rabbit

MAXIMA: Final = {"block_cpu_to_best_celery": 0.5, "block_memory_to_limit": 0.8}
CONSUMER_COUNT: Final = 2
SMALL_BYTES: Final = 12_000
_REAL_PARSERS: Final = 20
_COUNTS: Final = (1, 20, 100)
_ALL_SUBSCRIBERS, _HANGING_SUBSCRIBERS = 300, 30
_LARGEST_BYTES: Final = 6_000_000
_BLOCKS_IN_FLIGHT: Final = 2
_ROUNDS: Final = 4
_CELERY_BLOCKS: Final = 2
_REST_SECONDS: Final = 5


async def measure_beside_celery(rabbit: Rabbit, folder: Path, size_bytes: int, blocks: int) -> Measured:
    """Compare everything that a real parser's result costs with the cheapest of Celery's pools."""
    async with contextlib.AsyncExitStack() as cleanup:
        platform = await cleanup.enter_async_context(start_platform(rabbit, folder, has_pods=True))
        print(f"deploying {_REAL_PARSERS} parsers", flush=True)
        await platform.deploy_parsers(TENANTS[:_REAL_PARSERS], code=Path(transfers.__file__).read_text())
        pools = {
            name: await cleanup.enter_async_context(start_celery(platform.setup, _REAL_PARSERS, name))
            for name in TUNED
        }
        chain, blocks_per_round = Chain(size_bytes), -(-blocks // _ROUNDS)
        await chain.send(platform, BLOCK_TYPE, _REAL_PARSERS, 2)
        for celery in pools.values():
            await chain.send_tasks(celery, 1)
        ours, theirs = await take_turns(
            platform,
            pools,
            send_blocks=lambda: chain.send(platform, BLOCK_TYPE, _REAL_PARSERS, blocks_per_round),
            send_tasks=lambda celery: chain.send_tasks(celery, _CELERY_BLOCKS),
            rounds=_ROUNDS,
            results=_ROUNDS * blocks_per_round * _REAL_PARSERS,
            tasks=_ROUNDS * _CELERY_BLOCKS * _REAL_PARSERS,
        )
    return {
        "block_cpu_to_best_celery": round(ours.total() / min(map(Counter.total, theirs.values())), 2),
        "block_result_cpu_ms": _round(ours),
        **{f"block_celery_{pool}_cpu_ms": _round(costs) for pool, costs in theirs.items()},
    }


async def measure_fan_out(rabbit: Rabbit, folder: Path, size_bytes: int, blocks: int) -> Measured:
    """Measure the cost of a block by its subscribers, and then peak memory. A stand-in replaces the pods."""
    results, healthy_count = Measured(), _ALL_SUBSCRIBERS - _HANGING_SUBSCRIBERS
    async with start_platform(rabbit, folder, has_pods=False) as platform:
        print(f"deploying {_ALL_SUBSCRIBERS} parsers", flush=True)
        await subscribe(platform, (*_COUNTS, healthy_count))
        hanging_tenants = TENANTS[healthy_count:_ALL_SUBSCRIBERS]
        await platform.deploy_parsers(hanging_tenants, name=HANGING, on=[name_type(healthy_count)])
        small, large = Chain(SMALL_BYTES), Chain(size_bytes)
        for chain, count in ((small, _REAL_PARSERS), *((large, count) for count in _COUNTS)):
            name = f"block_of_{chain.size_bytes // 1000}_kb_to_{count}"
            results[name] = await measure_block(platform, chain, count, blocks)
            print(name, json.dumps(results[name]), flush=True)
        largest = Chain(_LARGEST_BYTES)

        async def send() -> None:
            await largest.send(platform, name_type(healthy_count), healthy_count, 1, hanging=hanging_tenants)

        await repeat(send, 2 * blocks, _BLOCKS_IN_FLIGHT)
        peaks = read_peak_mib(platform)
    return results | {"block_peak_memory_mib": peaks, "block_memory_to_limit": compare_with_limits(peaks)}


def start_platform(
    rabbit: Rabbit, folder: Path, *, has_pods: bool
) -> contextlib.AbstractAsyncContextManager[Environment]:
    """Start a platform that stores event data."""
    return start_environment(
        rabbit, folder, backlog_bytes=SIZE.backlog_bytes, has_pods=has_pods, consumer_count=CONSUMER_COUNT
    )


def name_type(subscribers: int) -> str:
    """Return the event type with this many healthy subscribers."""
    return f"{BLOCK_TYPE}.{subscribers}"


async def subscribe(platform: Environment, counts: Sequence[int]) -> None:
    """Deploy parsers, so that there is an event type for each count of subscribers."""
    ascending = sorted(set(counts))
    for index, (start, end) in enumerate(zip([0, *ascending], ascending, strict=False)):
        await platform.deploy_parsers(TENANTS[start:end], on=list(map(name_type, ascending[index:])))


async def measure_block(platform: Environment, chain: Chain, subscribers: int, blocks: int) -> Measured:
    """Return a block's CPU time in the control plane, the consumers and RabbitMQ, and the latter's bytes."""
    event_type = name_type(subscribers)
    await chain.send(platform, event_type, subscribers, CONSUMER_COUNT)
    every_process = platform.list_processes()
    processes = {
        CONTROL_PLANE: every_process[CONTROL_PLANE],
        CONSUMER: [pid for role in platform.consumers for pid in every_process[role]],
        RABBITMQ: every_process[RABBITMQ],
    }
    idle_cores = await measure_idle_cores(processes, settle_seconds=1, rest_seconds=_REST_SECONDS)
    written_bytes = _count_written_bytes(processes[RABBITMQ])
    stream = chain.send(platform, event_type, subscribers, blocks)
    cpu_ms = await measure_cpu_ms(processes, idle_cores, stream, blocks)
    return {
        "cpu_ms": round(sum(cpu_ms.values()), 1),
        **{f"{role}_ms": ms for role, ms in _round(cpu_ms).items()},
        "rabbitmq_kb": round((_count_written_bytes(processes[RABBITMQ]) - written_bytes) / blocks / 1000),
    }


def _count_written_bytes(pids: Sequence[int]) -> int:
    """Return what these processes have written to files and sockets."""
    return sum(psutil.Process(pid).io_counters().write_chars for pid in pids)


def _round(cpu_ms: Mapping[str, float]) -> dict[str, float]:
    return {role: round(ms, 1) for role, ms in cpu_ms.items()}
