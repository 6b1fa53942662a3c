"""Compares everything that a result costs with Celery at its best."""

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from automation.logs.log_collector import FLUSH_SECONDS
from benchmarks.measure import Measured
from benchmarks.parsers.backend import SMALL_BYTES
from benchmarks.parsers.celery_peer import Celery
from benchmarks.parsers.costs import measure_cpu_ms, measure_idle_cores
from benchmarks.parsers.environment import BACKGROUND, BALANCER, EMULATOR, RABBITMQ, Environment
from runtimes.python.wrapper.kept_calls import NORMAL_BUDGET

_ROUNDS: Final = 8
"""The sides take short turns, because a machine's speed drifts."""
_BLOCKS: Final = FLUSH_SECONDS // _ROUNDS
_CELERY_BLOCKS: Final = 3


async def compare_with_best_celery(
    environment: Environment, pools: Mapping[str, Celery], parsers: int
) -> Measured:
    """Return the ratios to the cheapest of Celery's pools, with and without RabbitMQ."""
    await environment.send_blocks(round(NORMAL_BUDGET))  # A new pod also samples each of its first events.
    for celery in pools.values():
        await celery.stream(1, SMALL_BYTES)
    ours, theirs = await take_turns(
        environment,
        pools,
        send_blocks=lambda: environment.send_blocks(_BLOCKS),
        send_tasks=lambda celery: celery.stream(_CELERY_BLOCKS, SMALL_BYTES),
        rounds=_ROUNDS,
        results=_ROUNDS * _BLOCKS * parsers,
        tasks=_ROUNDS * _CELERY_BLOCKS * parsers,
    )
    best_total = min(costs.total() for costs in theirs.values())
    best_own = min(costs.total() - costs[RABBITMQ] for costs in theirs.values())
    return {
        "total_cpu_to_best_celery": round(ours.total() / best_total, 2),
        "own_cpu_to_best_celery": round((ours.total() - ours[RABBITMQ]) / best_own, 2),
        "total_cpu_ms": _round(ours),
        **{f"celery_{pool}_cpu_ms": _round(costs) for pool, costs in theirs.items()},
    }


async def take_turns(
    environment: Environment,
    pools: Mapping[str, Celery],
    *,
    send_blocks: Callable[[], Awaitable[object]],
    send_tasks: Callable[[Celery], Awaitable[object]],
    rounds: int,
    results: int,
    tasks: int,
) -> tuple[Counter[str], dict[str, Counter[str]]]:
    """Return each role's milliseconds of CPU time for one result, and for one task of each pool."""
    stand_ins = (EMULATOR, BALANCER)  # They stand for Kubernetes and Knative.
    our_processes = {
        role: pids for role, pids in environment.list_processes().items() if role not in stand_ins
    }
    # Histories and logs are stored by time, so they also cost while it is Celery's turn.
    background = {BACKGROUND: our_processes.pop(BACKGROUND)}
    their_processes, every_process = {}, our_processes | background
    for pool, celery in pools.items():
        processes = {f"{pool}_{role}": pids for role, pids in celery.list_processes().items()}
        their_processes[pool] = processes | {RABBITMQ: our_processes[RABBITMQ]}
        every_process |= processes
    idle_cores = await measure_idle_cores(every_process)
    ours, theirs = Counter[str](), {pool: Counter[str]() for pool in pools}

    async def run_rounds() -> None:
        for _ in range(rounds):
            ours.update(await measure_cpu_ms(our_processes, idle_cores, send_blocks(), results))
            for pool, celery in pools.items():
                work = send_tasks(celery)
                theirs[pool].update(await measure_cpu_ms(their_processes[pool], idle_cores, work, tasks))

    ours.update(await measure_cpu_ms(background, idle_cores, run_rounds(), results))
    return ours, theirs


def _round(costs: Mapping[str, float]) -> dict[str, float]:
    return {role: round(ms, 2) for role, ms in costs.items()}
