"""Compares the control plane's CPU time for an emitted event with that of an earlier release.

Each release has its own local platform, with Triggers and the defaults of a new stack. One function emits
events of 600 bytes, and another subscribes to them. Exits with 1 if the ratio misses its target.
"""

import asyncio
import contextlib
import os
import statistics
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

import aiohttp

from benchmarks.main import TENANT, Bench
from benchmarks.measure import Measured, options, publish
from benchmarks.other_release import use_control_plane
from benchmarks.releases import export_release
from local import stack_configuration
from local.api_tokens import tokens_file
from local.commands import CACHE
from local.processes import ROOT, Session

BASELINE: Final = "87cda612"
MAX_RATIO: Final = 0.67
_BATCH_SIZE: Final = 100
_SETTLING_SECONDS: Final = 3
"""Time in which the control plane collects the last invocation records and log lines."""
_HANDLER: Final = """\
def handler(event, context):
    for _ in range(event.get("emit", 0)):
        context.emit("order.paid", {"receipts": event["receipts"], "text": "x" * 550})
    if "text" in event:
        with open(event["receipts"], "a") as receipts:
            receipts.write(".")
"""
_SPECS: Final = {"sender": "", "subscriber": "on: [order.paid], "}


@contextlib.asynccontextmanager
async def start_platform(root: Path, folder: Path) -> AsyncIterator[Bench]:
    """Run the control plane of the release in `root`, and deploy both functions."""
    for name, spec in _SPECS.items():
        (function := folder / "app" / name).mkdir(parents=True)
        (function / "handler.py").write_text(_HANDLER)
        (function / "function.yaml").write_text(
            f"spec: {{{spec}scaling: {{minReplicas: 1, maxReplicas: 1}}}}"
        )
    stack = {"tenantQuotas": '{"*": {"eventsPerSecond": 10000}}'}
    session = Session(folder / "data", CACHE, configuration=stack_configuration.load(stack))
    use_control_plane(session, root)
    try:
        addresses = await session.start()
        flags = ("--quiet", "--server", addresses.service, "--tenant", TENANT)
        token = tokens_file(addresses).read_text().strip()
        deployment = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "kn_lambda", "deploy", folder / "app", *flags),
            env={"HOME": str(folder), "PATH": os.environ["PATH"], "KN_LAMBDA_TOKEN": token},
            stdout=asyncio.subprocess.DEVNULL,
        )
        if await deployment.wait():
            raise SystemExit("failed to deploy the functions")
        async with aiohttp.ClientSession() as http:
            yield Bench(session, addresses, http)
    finally:
        await session.stop()


async def measure_cpu_ms(bench: Bench, batches: int) -> float:
    """Return the CPU time for each event that reaches its subscriber, without the CPU time at rest."""
    with tempfile.NamedTemporaryFile() as receipts:
        payload = {"emit": _BATCH_SIZE, "receipts": receipts.name}
        data = {"third_party_id": TENANT, "parser_id": "sender", "payload": payload}
        started_at, before = time.monotonic(), bench.cpu()
        for batch in range(1, batches + 1):
            async with asyncio.timeout(60):
                await bench.send("io.knative.lambda.invoke.sync", data)
                while os.fstat(receipts.fileno()).st_size < batch * _BATCH_SIZE:
                    await asyncio.sleep(0.02)
    await asyncio.sleep(_SETTLING_SECONDS)
    seconds, after = time.monotonic() - started_at, bench.cpu()
    await asyncio.sleep(seconds)
    return round(((after - before) - (bench.cpu() - after)) * 1000 / (batches * _BATCH_SIZE), 2)


async def compare(rounds: int, batches: int) -> Measured:
    """Measure the releases in turn. The one that begins a round alternates."""
    async with contextlib.AsyncExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        benches, samples = {}, {"baseline": list[float](), "current": list[float]()}
        for name, root in {"baseline": export_release(BASELINE, folder), "current": ROOT}.items():
            benches[name] = await cleanup.enter_async_context(start_platform(root, folder / name))
            await measure_cpu_ms(benches[name], batches)  # fills the caches and the invocation history
        for number in range(rounds):
            for name in sorted(benches, reverse=bool(number % 2)):
                samples[name].append(await measure_cpu_ms(benches[name], batches))
    ratios = [round(current / baseline, 2) for baseline, current in zip(*samples.values(), strict=True)]
    return {
        **{f"{name}_cpu_ms": statistics.median(values) for name, values in samples.items()},
        "cpu_to_baseline": statistics.median(ratios),
        "cpu_to_baseline_rounds": ratios,
    }


if __name__ == "__main__":
    args = options(__doc__, rounds=(7, "rounds"), batches=(10, f"batches of {_BATCH_SIZE} events in a round"))
    results = asyncio.run(compare(args.rounds, args.batches))
    publish("emitted_events", results, {"cpu_to_baseline": f"<= {MAX_RATIO}"})
    sys.exit(results["cpu_to_baseline"] > MAX_RATIO)
