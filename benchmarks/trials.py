"""`make bench-trials`: how often unchanged code raises an alarm, and what keeping calls costs a call."""

import collections
import contextlib
import statistics
import tempfile
from pathlib import Path

from benchmarks import turns
from benchmarks.measure import publish
from benchmarks.runtimes import wrapped
from components.manifests.kept_calls import VARIABLE, Keeping
from tests.runtimes.toolchains import toolchains
from tests.trials.shop import bank, orders
from tests.trials.workbench import Workbench, verdict

TRIALS = 300
UNSTEADY = (
    "session",
    "ticket",
    "news",
    "cached",
    "report",
    "basket",
    "shop",
    "price-js",
    "shop-js",
    "shop-go",
)
"""Functions with ids, times, chance, memory or requests in their answers."""


def false_alarms(work: Path) -> dict[str, int]:
    """Try functions against themselves; return how many trials ended how."""
    with bank() as server, contextlib.closing(Workbench(work, server.url)) as bench:
        names = [name for name in UNSTEADY if not bench.missing(name)]
        calls = {name: bench.kept(name, orders(100), Keeping(requests=True)) for name in names}
        found: collections.Counter[str] = collections.Counter()
        for number in range(TRIALS):
            name = names[number % len(names)]
            said = verdict(bench.report(name, calls[name]))
            found[said if said == "same" else f"{said} ({name})"] += 1
        return found


def costs_us(work: Path) -> dict[str, float]:
    """Return the CPU time that a call of a busy function takes more if calls are kept, by language."""
    found = {}
    with turns.one_core(), turns.reader_of_logs() as log:
        for language, runtime in toolchains(work).items():
            if not runtime.missing():
                sides = {"kept": {"K_REVISION": "r"}, "not": {"K_REVISION": "r", VARIABLE: "false"}}
                took = turns.calls(
                    {side: wrapped(runtime, log, None, **said) for side, said in sides.items()}, 1
                )
                rounds = zip(took["kept"].cpu_us, took["not"].cpu_us, strict=True)
                found[language] = round(statistics.median(kept - without for kept, without in rounds), 1)
    return found


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="bench-trials-") as folder:
        publish(
            "trials",
            {"more_us_a_call": costs_us(Path(folder)), "unchanged_code": false_alarms(Path(folder))},
            {"more_us_a_call": "<= 7", "unchanged_code": f"at most 1 of {TRIALS} not the same"},
        )
