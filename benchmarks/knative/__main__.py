"""`make bench-knative`: what a parser's result costs on real Knative, compared with an earlier release.

It replaces the test cluster, and exits with 1 if a figure misses its target. Needs root, go and micromamba.
"""

import asyncio
import contextlib
import sys
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Final

from benchmarks.knative.cluster import Cluster, start_cluster
from benchmarks.knative.environment import Environment, start_environment
from benchmarks.knative.phases import Phase
from benchmarks.measure import Measured, options, publish
from benchmarks.parsers.chain import Chain
from benchmarks.releases import export_release
from tests.infrastructure.commands import SetupError, report
from tests.node.images import ROOT

BEFORE, NOW = "before", "now"
SIZES: Final = {"12_kb": 12_000, "300_kb": 300_000, "2_mb": 2_000_000}
MAXIMA: Final = {"idle_pod_to_before": 0.4, "path_12_kb_to_before": 0.85, "path_300_kb_to_before": 0.65}
_SETTLE_SECONDS: Final = 20
"""Controllers and the kubelet are still busy for a while after pods have started or ended."""


async def compare(environments: Mapping[str, Environment], blocks: int, rounds: int) -> Measured:
    """Measure environments whose parsers are suspended. Only one has pods at a time."""
    chains = {"idle": None} | {load: Chain(size_bytes) for load, size_bytes in SIZES.items()}
    empty, phases = defaultdict[str, Phase](Phase), defaultdict[tuple[str, str], Phase](Phase)
    await asyncio.sleep(_SETTLE_SECONDS)
    await asyncio.gather(*(empty[name].measure(each, blocks) for name, each in environments.items()))
    names = list(environments)
    # With the order reversed in every other round, a drift in the machine's speed affects both alike.
    turns = [name for number in range(rounds) for name in (names[::-1] if number % 2 else names)]
    for previous, name in zip([None, *turns], turns, strict=False):
        if name != previous:
            if previous:
                await asyncio.to_thread(environments[previous].set_suspended, True)
            await asyncio.to_thread(environments[name].set_suspended, False)
        await asyncio.sleep(_SETTLE_SECONDS)
        for load, chain in chains.items():
            report(f"measuring {name}: {load}")
            await phases[name, load].measure(environments[name], blocks, chain)
    parsers = len(environments[NOW].tenants)
    costs = {
        f"{name}_{load}": phase.compute_costs(empty[name], parsers) for (name, load), phase in phases.items()
    }

    def divide(load: str, figure: str) -> float:
        return round(costs[f"{NOW}_{load}"][figure] / costs[f"{BEFORE}_{load}"][figure], 2)

    return {
        "idle_pod_to_before": divide("idle", "pod_ms"),
        **{
            f"{part}_{load}_to_before": divide(load, f"{part}_ms")
            for part in ("path", "total")
            for load in SIZES
        },
        "repeated_results": {name: each.backend.duplicates for name, each in environments.items()},
        **{
            f"{name}_millicores_without_functions": phase.compute_millicores()
            for name, phase in empty.items()
        },
        **costs,
    }


@contextlib.asynccontextmanager
async def prepare_environments(
    cluster: Cluster, folder: Path, sources: Mapping[str, Path], parsers: int
) -> AsyncIterator[dict[str, Environment]]:
    """Install each release, deploy its parsers, and suspend them."""
    environments = {}
    async with contextlib.AsyncExitStack() as cleanup:
        for name, source in sources.items():
            report(f"installing {name}, and deploying {parsers} parsers")
            starting = start_environment(cluster, folder, name, source, parsers)
            environments[name] = environment = await cleanup.enter_async_context(starting)
            await asyncio.to_thread(environment.deploy_parsers)
            await asyncio.to_thread(environment.set_suspended, True)
        yield environments


def main() -> None:
    """Measure, and publish the results."""
    chosen = options(
        __doc__,
        before=("f8bf2163e", "the commit to compare with"),
        parsers=(25, "parsers of each release"),
        blocks=(30, "blocks of each size in a turn"),
        rounds=(2, "turns of each release"),
    )
    if min(chosen.parsers, chosen.blocks, chosen.rounds) < 1:
        sys.exit("--parsers, --blocks and --rounds must be at least 1")

    async def measure(cluster: Cluster) -> Measured:
        async with prepare_environments(cluster, folder, sources, chosen.parsers) as environments:
            return await compare(environments, chosen.blocks, chosen.rounds)

    with tempfile.TemporaryDirectory(prefix="bench-knative-") as name:
        folder = Path(name)
        sources = {BEFORE: export_release(chosen.before, folder), NOW: ROOT}
        try:
            with start_cluster(folder, sources) as cluster:
                results = asyncio.run(measure(cluster))
        except SetupError as error:
            sys.exit(f"error: {error}")
    publish("knative", results, {name: f"<= {limit}" for name, limit in MAXIMA.items()})
    if missed := [name for name, limit in MAXIMA.items() if results[name] > limit]:
        sys.exit(f"missed targets: {', '.join(missed)}")


if __name__ == "__main__":
    main()
