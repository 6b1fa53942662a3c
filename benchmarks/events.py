"""`make bench-events`: what the console's first page and functions at rest cost, and killed replicas.

All is measured on the local platform. Times are those of a sender beside the service on the same cores, and
worse where these are busy. `--only scale` takes twenty minutes, and is left out otherwise.
"""

import asyncio
import os
import time
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.kills import kills
from benchmarks.main import THIRD_PARTY, Bench, with_platform
from benchmarks.measure import Measured, options, percentiles, publish
from benchmarks.scale import AIMS as SCALE_AIMS
from benchmarks.scale import scale, states_in_bucket

AIMS: Final = {"console_page_ms": "p50 <= 100 with 1,000 functions", "kills_locks_left": "0", **SCALE_AIMS}
HELD: Final = ("--max-builds=0",)
"""The platform starts no builds."""
_KNOWN: Final = 10
"""Functions that are made by events. The others are copies."""
_TEMPLATE: Final = "warm-0"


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


async def pages(count: int, functions: int, bench: Bench) -> Measured:
    """Measure the console's first page where so many functions exist."""
    await bench.replies([f"warm-{number}" for number in range(_KNOWN)], clients=2)
    await asyncio.to_thread(copy_functions, Path(bench.addresses.data), range(_KNOWN, functions))
    await bench.get("/console")  # the first one reads the templates
    seconds, before = [], bench.cpu()
    for number in range(count):
        # Each in other capitals, which say nothing: what is asked twice within a second is read once.
        text = f"{THIRD_PARTY}/copy-"
        asked = "".join(each.upper() if number >> at & 1 else each for at, each in enumerate(text))
        began = time.perf_counter()
        assert "copy-10" in await bench.get(f"/console?q={asked}")
        seconds.append(time.perf_counter() - began)
    spent = round((bench.cpu() - before) / count * 1000, 3)
    return {"console_page_ms": percentiles(seconds), "console_page_cpu_ms": spent}


if __name__ == "__main__":
    given = options(
        __doc__,
        ["console", "kills", "scale"],
        count=(200, "pages to ask for"),
        scale=([100, 1000, 10_000], "functions that idle"),
        soak_seconds=(float(os.environ.get("SOAK_SECONDS", "60")), "how long replicas are killed"),
    )
    results, parts = Measured(), given.only or ["console", "kills"]
    if "console" in parts:
        results |= asyncio.run(with_platform(HELD, partial(pages, given.count, 1000)))
    if "scale" in parts:
        results |= asyncio.run(scale(given.scale))
    if "kills" in parts:
        results |= asyncio.run(with_platform((), kills(given.soak_seconds)))
        found = asyncio.run(with_platform((), kills(given.soak_seconds), *states_in_bucket()))
        results |= {f"{name}_with_bucket": value for name, value in found.items()}
    publish("events", results, AIMS)
