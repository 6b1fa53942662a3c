"""`make bench-events`: what filters of events, the console's first page and functions at rest cost.

All is measured on the local platform. Times are those of a sender beside the service on the same cores, and
worse where these are busy. Compare ratios, which are of one run.
"""

import argparse
import asyncio
import os
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final

import aiohttp

from benchmarks.filters import AIMS as FILTER_AIMS
from benchmarks.filters import IDLE, filters
from benchmarks.kills import kills
from benchmarks.main import THIRD_PARTY, Bench, with_platform
from benchmarks.measure import cpu_seconds, percentiles, publish
from benchmarks.scale import AIMS as SCALE_AIMS
from benchmarks.scale import scale, states_in_bucket
from emulator.addresses import Addresses
from local.api_tokens import tokens_file
from local.processes import Session

AIMS: Final = {
    "console_page_ms": "p50 <= 100 with 1,000 functions",
    "kills_locks_left": "0",
    **FILTER_AIMS,
    **SCALE_AIMS,
}
HELD: Final = ("--max-builds=0",)
"""The platform starts no builds."""
_KNOWN: Final = 10
"""Functions that are made by events. The others are copies."""
_TEMPLATE: Final = "warm-0"

Measured = dict[str, Any]


def copy_functions(data: Path, numbers: range) -> None:
    """Make functions by copying the state, history and backups of one, with its name replaced.

    Their Jobs are not there, as those of functions that were built longer ago than Kubernetes keeps Jobs.
    """
    root = data / "state" / ".pulumi"
    originals = [path for path in root.rglob(f"*fn-{THIRD_PARTY}-{_TEMPLATE}*") if path.is_file()]
    newest = max(path.name for path in originals if path.name.endswith(".history.json"))
    kept = [path for path in originals if "history" not in path.parts and "backups" not in path.parts]
    kept += [path for path in originals if path.name.startswith(newest.removesuffix(".history.json"))]
    texts = {path: path.read_text() for path in kept}
    for number in numbers:
        for path, text in texts.items():
            copy = Path(str(path).replace(_TEMPLATE, f"copy-{number}"))
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text.replace(_TEMPLATE, f"copy-{number}"))


def pages(count: int, functions: int) -> Callable[..., Awaitable[Measured]]:
    """Measure the console's first page where so many functions exist."""

    async def measure(session: Session, addresses: Addresses, http: aiohttp.ClientSession) -> Measured:
        bench = Bench(session, addresses, http)
        await bench.replies([f"warm-{number}" for number in range(_KNOWN)], clients=2)
        await asyncio.to_thread(copy_functions, Path(addresses.data), range(_KNOWN, functions))
        token = tokens_file(addresses).read_text().split()[0]
        headers, seconds = {"Authorization": f"Bearer {token}"}, []
        for number in range(count + 1):
            if number == 1:  # the first one reads the templates
                before = cpu_seconds(bench.service_pid)
            # Each in other capitals, which say nothing: what is asked twice within a second is read once.
            text = f"{THIRD_PARTY}/copy-"
            asked = {"q": "".join(each.upper() if number >> at & 1 else each for at, each in enumerate(text))}
            began = time.perf_counter()
            async with http.get(f"{addresses.service}/console", headers=headers, params=asked) as answer:
                answer.raise_for_status()
                assert b"copy-10" in await answer.read()
            seconds.append(time.perf_counter() - began)
        spent = cpu_seconds(bench.service_pid) - before
        return {
            "console_page_ms": percentiles(seconds[1:]),
            "console_page_cpu_ms": round(spent / count * 1000, 3),
        }

    return measure


async def measure_all(arguments: argparse.Namespace) -> Measured:
    """Measure each part on a platform of its own, one after the other."""
    results: Measured = {}
    if "console" in arguments.only:
        results |= await with_platform(HELD, pages(arguments.count, 1000))
    if "filters" in arguments.only:
        results |= await with_platform(IDLE, filters(arguments.count // 2, *arguments.asking))
    if "scale" in arguments.only:
        results |= await scale(tuple(arguments.scale))
    if "kills" in arguments.only:
        results |= await with_platform((), kills(arguments.soak_seconds))
        found = await with_platform((), kills(arguments.soak_seconds), *states_in_bucket())
        results |= {f"{name}_with_bucket": value for name, value in found.items()}
    return results


def main() -> None:
    """Measure, write benchmarks/results/events.json and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=200, help="events in each measurement")
    parser.add_argument(
        "--scale", type=int, nargs="+", default=[100, 1000, 10_000], help="functions that idle"
    )
    parser.add_argument(
        "--asking", type=int, nargs=2, default=[50, 500], help="few and many functions that take events"
    )
    parser.add_argument("--soak-seconds", type=float, default=float(os.environ.get("SOAK_SECONDS", "60")))
    parts = ["console", "filters", "kills"]
    # `scale` takes twenty minutes.
    parser.add_argument("--only", choices=[*parts, "scale"], nargs="+", default=parts)
    publish("events", asyncio.run(measure_all(parser.parse_args())), AIMS)


if __name__ == "__main__":
    main()
