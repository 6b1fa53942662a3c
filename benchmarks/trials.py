"""`make bench-trials`: false alarms of replay tests, and the cost of invocation history."""

import collections
import contextlib
import statistics
import tempfile
from pathlib import Path

from benchmarks import turns
from benchmarks.measure import publish
from benchmarks.runtimes import prepare_wrapper
from components.manifests.invocation_history import HistorySettings
from tests.runtimes.record_server import record_server
from tests.runtimes.toolchains import toolchains
from tests.trials.shop import bank, orders
from tests.trials.workbench import Workbench, verdict

REPLAY_TESTS = 300
NONDETERMINISTIC = (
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
"""Functions whose responses depend on IDs, time, randomness, state or outgoing requests."""


def false_alarms(work: Path) -> dict[str, int]:
    """Replay functions against themselves, and count the outcomes."""
    with bank() as server, contextlib.closing(Workbench(work, server.url)) as bench:
        names = [name for name in NONDETERMINISTIC if not bench.missing(name)]
        calls = {name: bench.kept(name, orders(100), HistorySettings(requests=True)) for name in names}
        counts: collections.Counter[str] = collections.Counter()
        for number in range(REPLAY_TESTS):
            name = names[number % len(names)]
            outcome = verdict(bench.report(name, calls[name]))
            counts[outcome if outcome == "same" else f"{outcome} ({name})"] += 1
        return counts


def costs_us(work: Path) -> dict[str, float]:
    """Return the extra CPU time per invocation of a busy function that sends records, by language."""
    costs = {}
    with turns.one_core(), turns.log_pipe() as log, record_server() as server:
        server.interval = 1
        for language, runtime in toolchains(work).items():
            if not runtime.missing():
                sides = {"kept": {"K_REVISION": "r", **server.variables}, "not": {"K_REVISION": "r"}}
                results = turns.measure_calls(
                    {
                        side: prepare_wrapper(runtime, log, None, **variables)
                        for side, variables in sides.items()
                    },
                    1,
                )
                rounds = zip(results["kept"].cpu_us, results["not"].cpu_us, strict=True)
                costs[language] = round(
                    statistics.median(with_history - without for with_history, without in rounds), 1
                )
    return costs


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="bench-trials-") as folder:
        publish(
            "trials",
            {"more_us_a_call": costs_us(Path(folder)), "unchanged_code": false_alarms(Path(folder))},
            {"more_us_a_call": "<= 7", "unchanged_code": f"at most 1 of {REPLAY_TESTS} not the same"},
        )
