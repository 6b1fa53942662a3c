"""`make bench-events`: the cost of the console's first page, idle functions and killed replicas.

Everything runs on the local platform. The client shares its cores with the control plane, so times are worse
on a busy machine. `--only scale` takes twenty minutes and is skipped by default.
"""

import asyncio
import os
import time
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.kills import kills
from benchmarks.main import TENANT, TRUSTING, UNLIMITED, Bench, with_platform
from benchmarks.measure import Measured, options, percentiles, publish
from benchmarks.scale import TARGETS as SCALE_AIMS
from benchmarks.scale import scale, states_in_bucket

TARGETS: Final = {"console_page_ms": "p50 <= 100 with 1,000 functions", "kills_locks_left": "0", **SCALE_AIMS}
NO_BUILDS: Final = ("--max-builds=0",)
"""The platform starts no builds."""
_SEED_FUNCTIONS: Final = 10
"""The number of functions that are created by events. The others are copies."""
_TEMPLATE: Final = "warm-0"


def copy_functions(data: Path, numbers: range) -> None:
    """Create functions by copying the state, history and backups of one under new names.

    They have no Jobs, like functions whose build Jobs Kubernetes has already deleted.
    """
    root = data / "state" / ".pulumi"
    originals = [path for path in root.rglob(f"*fn-{TENANT}-{_TEMPLATE}*") if path.is_file()]
    newest = max(path.name for path in originals if path.name.endswith(".history.json"))
    templates = [path for path in originals if "history" not in path.parts and "backups" not in path.parts]
    templates += [path for path in originals if path.name.startswith(newest.removesuffix(".history.json"))]
    texts = {path: path.read_text() for path in templates}
    for number in numbers:
        for path, text in texts.items():
            copy = Path(str(path).replace(_TEMPLATE, f"copy-{number}"))
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text.replace(_TEMPLATE, f"copy-{number}"))


async def measure_console_page(count: int, functions: int, bench: Bench) -> Measured:
    """Measure the console's first page with the given number of functions."""
    await bench.replies([f"warm-{number}" for number in range(_SEED_FUNCTIONS)], clients=2)
    await asyncio.to_thread(copy_functions, Path(bench.addresses.data), range(_SEED_FUNCTIONS, functions))
    await bench.get("/console")  # the first one reads the templates
    seconds, before = [], bench.cpu()
    for number in range(count):
        # Vary the letter case, which the search ignores, because identical queries are cached for a second.
        text = f"{TENANT}/copy-"
        query = "".join(char.upper() if number >> index & 1 else char for index, char in enumerate(text))
        began = time.perf_counter()
        assert "copy-10" in await bench.get(f"/console?q={query}")
        seconds.append(time.perf_counter() - began)
    cpu_ms = round((bench.cpu() - before) / count * 1000, 3)
    return {"console_page_ms": percentiles(seconds), "console_page_cpu_ms": cpu_ms}


if __name__ == "__main__":
    args = options(
        __doc__,
        ["console", "kills", "scale"],
        count=(200, "pages to request"),
        scale=([100, 1000, 10_000], "functions that idle"),
        soak_seconds=(float(os.environ.get("SOAK_SECONDS", "60")), "how long replicas are killed"),
    )
    results, parts = Measured(), args.only or ["console", "kills"]
    if "console" in parts:
        results |= asyncio.run(with_platform(NO_BUILDS, partial(measure_console_page, args.count, 1000)))
    if "scale" in parts:
        results |= asyncio.run(scale(args.scale))
    if "kills" in parts:
        results |= asyncio.run(with_platform((), kills(args.soak_seconds), UNLIMITED | TRUSTING))
        with states_in_bucket() as (settings, ports):
            bucket_results = asyncio.run(
                with_platform((), kills(args.soak_seconds), settings | TRUSTING, ports)
            )
        results |= {f"{name}_with_bucket": value for name, value in bucket_results.items()}
    publish("events", results, TARGETS)
