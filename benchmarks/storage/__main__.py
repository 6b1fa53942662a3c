"""Counts the control plane's requests to S3, and exits with 1 if a figure misses its target. Needs Linux.

A busy function is invoked once a minute, and 1% of its invocations fail. A tenth of the fleet is busy.
"""

import asyncio
import json
import sys
from argparse import Namespace
from collections.abc import Awaitable, Iterable, Sequence
from pathlib import PurePath
from typing import Final

from automation.events.model import FunctionId
from automation.periodic.periodic_tasks import LOGS, PeriodicTask
from benchmarks.measure import RESULTS, Measured, options, publish
from benchmarks.storage.environment import TENANT, TENANT_SIZE, Environment, name_function, start_environment
from benchmarks.storage.replicas import Replicas
from benchmarks.storage.s3_server import DOLLARS_PER_MILLION

TARGETS: Final = {
    "deploy_depth": 45,
    "unchanged_release_depth": 15,
    "busy_ls_requests": 20,
    "function_page_requests": 15,
    "logs_depth": 16,
    "inodes_per_day": 1000,
    "idle_dollars_per_month": 6,
    "busy_dollars_per_month": 40,
}
_IDLE_FUNCTIONS: Final = 19
_REPLICAS: Final = 3
_WARM_UP_MINUTES: Final = 5
_DAY_MINUTES: Final = 24 * 60
_MONTH_MINUTES: Final = 730 * 60


async def measure(
    environment: Environment, name: str, work: Awaitable[object], idle_seconds: int = 120
) -> Measured:
    """Trace an operation after a pause, and write its requests to a file."""
    await asyncio.sleep(2)  # lets the background work of the previous operation end
    environment.skip_time(idle_seconds)
    async with environment.s3.measure() as trace:
        await work
    (folder := RESULTS / "storage").mkdir(parents=True, exist_ok=True)
    (folder / f"{name}.txt").write_text(
        "".join(f"{depth} {verb} {key}\n" for verb, key, depth, _ in trace.requests)
    )
    return {
        f"{name}_requests": len(trace.requests),
        f"{name}_depth": trace.depth,
        f"{name}_wait_ms": trace.wait_ms,
    }


async def measure_deployments(environment: Environment) -> Measured:
    environment.write_function(1, version=2)
    results = await measure(environment, "deploy", environment.run_cli("deploy", "app/f1"))
    return results | await measure(environment, "unchanged_release", environment.run_cli("deploy", "app"))


async def measure_reads(environment: Environment) -> Measured:
    async def list_functions() -> None:
        page = json.loads(await environment.get(f"/functions?third_party_id={TENANT}&limit=100"))
        assert page["functions"][0]["failed_calls"], "the past failures are missing"

    async def read_logs() -> None:
        text = await environment.get(f"/functions/{TENANT}/f0/logs")
        assert text.count("handling") >= 490, "the past log lines are missing"

    page = f"/console/functions/{TENANT}/f0"
    return {
        # No reconciler fills the list's cache here, so the first count depends on the earlier scenarios.
        **await measure(environment, "busy_ls", list_functions()),
        **await measure(environment, "repeated_ls", list_functions()),
        **await measure(environment, "logs", read_logs()),
        **await measure(environment, "first_function_page", environment.get(page)),
        **await measure(environment, "function_page", environment.get(page), idle_seconds=3),  # its refresh
    }


async def measure_bill(
    environment: Environment, name: str, busy: Sequence[FunctionId], minutes: int
) -> Measured:
    """Extrapolate the monthly price of all requests of three replicas."""
    replicas, snapshot = Replicas(environment), dict(environment.s3.objects)

    async def run() -> None:
        async with replicas.start(_REPLICAS, busy, lambda _: True):
            await replicas.invoke(range(-_WARM_UP_MINUTES, 0))
            replicas.requests.clear()
            await replicas.invoke(range(minutes))

    await asyncio.to_thread(replicas.simulate, run())
    environment.s3.objects = snapshot  # The new objects are dated in the future.
    scale = _MONTH_MINUTES / minutes / 1e6
    dollars = {
        task: scale * sum(DOLLARS_PER_MILLION[verb] * count for verb, count in verbs.items())
        for task, verbs in replicas.requests.items()
    }
    tasks = sorted(filter(dollars.get, dollars), key=lambda task: -dollars[task])
    return {
        f"{name}_dollars_per_month": round(sum(dollars.values()), 2),
        f"{name}_dollars_by_task": {task: round(dollars[task], 2) for task in tasks},
        f"{name}_requests_by_task": {task: dict(replicas.requests[task]) for task in tasks},
    }


async def measure_inodes(environment: Environment) -> Measured:
    """Count what a day of one busy function adds to storage that has a file or folder for each path."""
    snapshot = dict(environment.s3.objects)
    await write_traffic(environment, [name_function(0)], _DAY_MINUTES, _DAY_MINUTES)
    added = _count_paths(environment.s3.objects) - _count_paths(snapshot)
    environment.s3.objects = snapshot
    return {"inodes_per_day": added}


async def write_traffic(
    environment: Environment, busy: Sequence[FunctionId], minutes: int, full_minutes: int
) -> None:
    """Let a replica store the traffic of the past minutes. Before `full_minutes`, it gets only failures."""
    replicas = Replicas(environment)

    def stores_traffic(task: PeriodicTask) -> bool:
        return task.name in (LOGS, "failure records", "invocation history")

    async def run() -> None:
        async with replicas.start(1, busy, lambda task: task.name == "failure records"):
            await replicas.invoke(range(-minutes, -full_minutes), only_failures=True)
        async with replicas.start(1, busy, stores_traffic):
            await replicas.invoke(range(-full_minutes, 0))

    await asyncio.to_thread(replicas.simulate, run(), seconds_ago=60 * minutes)


def _count_paths(keys: Iterable[str]) -> int:
    return len({path for key in map(PurePath, keys) for path in (key, *key.parents)})


async def run_scenarios(scenarios: Sequence[str], args: Namespace) -> Measured:
    results: Measured = {
        "scenario": {"functions": args.functions, "days": args.days, "minutes": args.minutes}
    }
    async with start_environment() as environment:
        if "deploy" in scenarios:
            results |= await measure_deployments(environment)
        if "inodes" in scenarios:
            results |= await measure_inodes(environment)
        if "idle" in scenarios:
            environment.grow_fleet(_IDLE_FUNCTIONS)
            results |= await measure_bill(environment, "idle", [], args.minutes)
        others = [name_function(number) for number in range(TENANT_SIZE, args.functions, 9)]
        busy, past_minutes = others[: args.functions // 10], args.days * _DAY_MINUTES
        if "reads" in scenarios or "busy" in scenarios:
            environment.grow_fleet(args.functions)
            await write_traffic(environment, busy, past_minutes, full_minutes=10)
        if "reads" in scenarios:
            await write_traffic(environment, [*map(name_function, range(3))], past_minutes, full_minutes=720)
            results |= await measure_reads(environment)
        if "busy" in scenarios:
            results |= await measure_bill(environment, "busy", busy, args.minutes)
    return results


if __name__ == "__main__":
    all_scenarios = ["deploy", "inodes", "idle", "reads", "busy"]
    arguments = options(
        __doc__,
        all_scenarios,
        functions=(1000, "functions in the scenarios reads and busy"),
        days=(7, "days of past traffic in those scenarios"),
        minutes=(60, "virtual minutes for a bill; fewer than 60 omit the hourly tasks"),
    )
    figures = asyncio.run(run_scenarios(arguments.only or all_scenarios, arguments))
    publish("storage", figures, {name: f"<= {limit}" for name, limit in TARGETS.items()})
    if missed := [name for name, limit in TARGETS.items() if figures.get(name, 0) > limit]:
        sys.exit(f"missed targets: {', '.join(missed)}")
