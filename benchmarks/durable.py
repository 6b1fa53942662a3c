"""`make bench-durable`: durable runs across several replicas and replica failures.

The replicas, the function and the object store are separate processes, as in `tests.automation.durable`.
"""

import os
import random
import tempfile
import time
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import psutil

from automation.adapters.s3 import S3Objects
from automation.durable.journal import JOURNALS, Journal, Timer
from automation.durable.journal_entries import BEGUN, CALLED, Entry
from automation.durable.run_state import Execution
from benchmarks.measure import Measured, options, percentiles, publish
from tests.automation.durable.handlers import begin_data
from tests.automation.durable.injected_faults import injected_faults
from tests.automation.durable.processes import anomalies, processes
from tests.automation.storage import CONTEXTS, s3_settings
from tests.support.waiting import eventually

TARGETS: Final = {
    "faults": "all ended, none doubled or lost",
    "at_once": "one call each",
    "on_time_ms": "p99 <= 2000",
    "listing": "keys that are due, and no others",
    "away_s": "<= 30",
    "step_ms": "one request to the storage",
}
REPLICAS: Final = 3
RUNS: Final = 120
MAX_RUN_SECONDS: Final = 600
"""The oldest run counts as stuck if it does not finish within this time."""
SOON_SECONDS: Final = 10.0
MONTH: Final = 30 * 24 * 3600


def measure_faults(seconds: float, pause: float, count: int) -> Measured:
    """Inject faults one after another while runs wait for a timer and for two callbacks."""
    runs, pending = list[str](), list[str]()
    with (
        tempfile.TemporaryDirectory() as folder,
        processes(Path(folder), REPLICAS) as running,
        injected_faults(running, pause) as caused,
    ):
        now = ended_at = time.time()
        end = now + seconds
        while (pending or now < end or len(runs) < count) and now < ended_at + MAX_RUN_SECONDS:
            while len(pending) < RUNS and (now < end or len(runs) < count):
                pending.append(f"r{len(runs)}")
                runs.append(pending[-1])
                running.begin(pending[-1], steps=3, seconds=0.3, people=2)
            oldest, pending = pending[0], running.unfinished(pending)
            time.sleep(0.5)
            now = time.time()
            if oldest not in pending:
                ended_at = now
        effects = {(run, number) for _, run, number, _ in running.logged("step")}
        problems = anomalies(running, runs)
    numbers = {"runs": len(runs), "ended": len(runs) - len(problems["not ended"]), "effects": len(effects)}
    return {
        "faults": {**numbers, "doubled": len(problems["doubled"]), "lost": len(problems["lost"])},
        "caused": dict(caused),
        "anomalies": [problem for kind in problems.values() for problem in kind],
    }


def measure_contention(count: int) -> Measured:
    """Let all replicas discover the same orphaned runs at once."""
    runs = [f"r{number}" for number in range(count)]
    with tempfile.TemporaryDirectory() as folder, processes(Path(folder), REPLICAS) as running:
        _store_orphaned_runs(Path(folder), runs)
        eventually(lambda: len(running.logged("step")) >= count, 600)
        eventually(lambda: all(running.describe(run)["Status"] == "SUCCEEDED" for run in runs[::100]))
        entries = [_entries(Path(folder), run) for run in runs]
    calls = Counter(sum(entry.kind == CALLED for entry in journal) for journal in entries)
    return {"at_once": {f"{calls} calls": number for calls, number in calls.items()}}


def measure_timer_accuracy(waiting: int, due: int) -> Measured:
    """Wake some runs at one moment, while many others wait for longer."""
    rng, runs, now = random.Random(1), [f"r{number}" for number in range(due)], time.time()
    with tempfile.TemporaryDirectory() as folder, processes(Path(folder), REPLICAS) as running:
        for number in range(waiting):
            at = int((now + rng.uniform(3600, MONTH)) * 1000)
            _store(Path(folder), Timer(at, f"later{number}", "gone").key)
        moment = time.time() + 2 * SOON_SECONDS
        for run in runs:
            running.begin(run, steps=1, until=moment)
        eventually(lambda: len(running.logged("step")) >= due, 120)
        late = [_lateness(Path(folder), run) for run in runs]
        journal = Journal(S3Objects(s3_settings(running.storage)))
        began = time.perf_counter()
        key_count = sum(1 for _ in journal.due_timers(time.time(), time.time() - 3600))
        listing = time.perf_counter() - began
        journal.close()
    return {"on_time_ms": percentiles(late), "listing": {"ms": round(listing * 1000), "keys": key_count}}


def measure_outage_recovery(seconds: float) -> Measured:
    """Stop all replicas while runs wait, and restart one later."""
    runs = [f"r{number}" for number in range(RUNS)]
    with tempfile.TemporaryDirectory() as folder, processes(Path(folder), REPLICAS) as running:
        for run in runs:
            running.begin(run, steps=3)
        eventually(lambda: len(running.logged("step")) == 2 * RUNS)
        for number in range(REPLICAS):
            running.kill(f"replica-{number}")
        time.sleep(seconds)
        began = time.time()
        running.start("replica-0")
        eventually(lambda: len(running.logged("step")) == 3 * RUNS, 120)
        return {"away_s": round(time.time() - began, 1)}


def measure_steps(count: int) -> Measured:
    """Execute many steps in one run. Measure the cost per step, and whether it grows."""
    with tempfile.TemporaryDirectory() as folder, processes(Path(folder), 1) as running:
        process = psutil.Process(running.pids["replica-0"])
        running.begin("r1", steps=count, waits=False)
        results, before, cpu = Measured(), time.time(), sum(process.cpu_times()[:2])
        for part in (count // 10, count):
            eventually(lambda part=part: len(running.logged("step")) >= part, 600)
            now, used = time.time(), sum(process.cpu_times()[:2])
            number = part - sum(result["steps"] for result in results.values())
            timing = {
                "ms": round((now - before) * 1000 / number, 1),
                "cpu_ms": round((used - cpu) * 1000 / number, 2),
            }
            results[f"steps_to_{part}"], before, cpu = {"steps": number, **timing}, now, used
    return results


def _store_orphaned_runs(folder: Path, runs: Iterable[str]) -> float:
    """Store runs whose replica has stopped. Return the time at which they resume."""
    for run in runs:
        data = begin_data(payload={"run": run, "steps": 1}, secret="s", name=run)
        _store(folder, f"{JOURNALS}{run}/{0:08d}", Entry(BEGUN, time.time(), data).dumps())
    moment = time.time() + SOON_SECONDS
    for run in runs:
        _store(folder, Timer(int(moment * 1000), run, "gone").key)
    return moment


def _entries(folder: Path, run: str) -> list[Entry]:
    files = sorted((folder / "objects" / CONTEXTS / JOURNALS / run).glob("0*"))
    return [Entry.loads(file.read_bytes()) for file in files]


def _lateness(folder: Path, run: str) -> float:
    """Return how late a run resumed after its first wait."""
    entries = _entries(folder, run)
    first, second, *_ = (number for number, entry in enumerate(entries) if entry.kind == CALLED)
    execution = Execution(run, entries[0])
    for entry in entries[first:second]:
        execution.apply(entry)
    return entries[second].at - execution.next_at


def _store(folder: Path, key: str, body: bytes = b"") -> None:
    """Put an object into the local store's folder, which is faster than by request."""
    file = folder / "objects" / CONTEXTS / key
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(body)


if __name__ == "__main__":
    args = options(
        __doc__,
        parts := ["steps", "on-time", "at-once", "away", "faults"],
        soak_seconds=(float(os.environ.get("SOAK_SECONDS", "60")), "how long faults are caused"),
        pause=(15.0, "seconds between two faults"),
        runs=(2000, "minimum number of runs during the faults"),
        away_seconds=(60.0, "seconds without any replica"),
        at_once=(1000, "runs that become due on all replicas at once"),
        waiting=(100_000, "waiting runs, in addition to 100 due runs"),
        steps=(2000, "steps of one run"),
    )
    measures = {
        "steps": lambda: measure_steps(args.steps),
        "on-time": lambda: measure_timer_accuracy(args.waiting, 100),
        "at-once": lambda: measure_contention(args.at_once),
        "away": lambda: measure_outage_recovery(args.away_seconds),
        "faults": lambda: measure_faults(args.soak_seconds, args.pause, args.runs),
    }
    publish(
        "durable",
        {key: value for part in args.only or parts for key, value in measures[part]().items()},
        TARGETS,
    )
