"""Compares each wrapper with a baseline server in its language: overhead and cold start.

`bare` is the language's built-in HTTP server, which receives the same event and returns the same bytes.
`least` returns only the data, without the attributes of a response event. The servers alternate within one
run, so background load affects all of them equally. The metric is the server's CPU time per invocation.

`bench-builds` calls `measure`. `python -m benchmarks.runtimes` writes the same results to results/builds.json
under `runtimes`.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Table

from benchmarks import turns
from benchmarks.measure import RESULTS
from tests.runtimes.process import environment
from tests.runtimes.toolchains import Compiled, Interpreted, toolchains

BARE = Path(__file__).resolve().parent / "bare"
CONNECTIONS = (1, 16)
"""Concurrent invocations. Knative's default target per instance is far above one."""

Runtime = Interpreted | Compiled

OVERHEAD_TARGET_PERCENT = 15
COLD_START_TARGETS_MS = {"python": 250, "nodejs": 150, "go": 50}


def measure(languages: Sequence[str] = tuple(COLD_START_TARGETS_MS)) -> dict[str, Any]:
    """Return overhead and cold start by language, or the reason why a language was skipped."""
    with tempfile.TemporaryDirectory(prefix="bench-runtimes-") as folder, turns.one_core():
        work = Path(folder)
        runtimes = toolchains(work)
        return {name: _measure(runtimes[name], work) for name in languages}


def _measure(runtime: Runtime, work: Path) -> dict[str, Any]:
    if runtime.missing():
        return {"skipped": runtime.missing()}
    with turns.log_pipe() as log:
        bare = prepare_bare_program(runtime, "server", work)
        sides = {
            "bare": starter(bare, work, log),
            "least": starter(bare, work, log, ANSWER="least"),
            "wrapped": prepare_wrapper(runtime, log),
        }
        overheads = {f"connections_{count}": _measure_overhead(sides, count) for count in CONNECTIONS}
        worst = max(overhead["cpu_overhead_percent"] for overhead in overheads.values())
        return {
            "overhead_percent": worst,
            "overhead_aim_percent": OVERHEAD_TARGET_PERCENT,
            **overheads,
            **_measure_cold_starts(sides, COLD_START_TARGETS_MS[runtime.language]),
        }


def _measure_overhead(sides: Mapping[str, turns.Start], connections: int) -> dict[str, Any]:
    """Measure CPU time and latency per invocation with this many connections."""
    results = turns.measure_calls(sides, connections)
    cpu = {name: result.cpu_us for name, result in results.items()}
    wall = {name: result.wall_us for name, result in results.items()}
    return {
        "cpu_us": {name: round(statistics.median(samples), 1) for name, samples in cpu.items()},
        "wall_us": {name: round(statistics.median(samples), 1) for name, samples in wall.items()},
        "cpu_overhead_percent": _overhead_percent(cpu, "bare"),
        "wall_overhead_percent": _overhead_percent(wall, "bare"),
        "cpu_over_least_percent": _overhead_percent(cpu, "least"),
    }


def _overhead_percent(samples: Mapping[str, Sequence[float]], base: str) -> float:
    return round((turns.ratio(samples["wrapped"], samples[base]) - 1) * 100, 1)


def _measure_cold_starts(sides: Mapping[str, turns.Start], target_ms: float) -> dict[str, Any]:
    """Measure the time from process creation to the first response."""
    results = turns.measure_starts(sides)
    return {
        "cold_start_bare_ms": round(results["bare"].quiet_ms, 1),
        "cold_start_ms": round(results["wrapped"].quiet_ms, 1),
        "cold_start_aim_ms": target_ms,
    }


def prepare_bare_program(runtime: Runtime, name: str, work: Path) -> tuple[str, ...]:
    """Return the command of a baseline in BARE, and compile it first if necessary."""
    if isinstance(runtime, Interpreted):
        suffix = "py" if runtime.language == "python" else "js"
        return (runtime.command[0], str(BARE / f"{name}.{suffix}"))
    program = work / f"bare-{name}"
    command = ["go", "build", "-trimpath", "-o", str(program), str(BARE / f"{name}.go")]
    subprocess.run(command, cwd=work, check=True, env={**os.environ, "CGO_ENABLED": "0"})
    return (str(program),)


def prepare_wrapper(runtime: Runtime, log: Any, code: Path | None = None, **variables: str) -> turns.Start:
    """Build the function by starting it once. Return a starter like that of the bare server."""
    first = (runtime.start_folder(code, variables) if code else runtime.start("plain", {})).started()
    first.close()
    arguments, folder = first.process.args, first.folder
    assert isinstance(arguments, Sequence)
    return starter(tuple(str(argument) for argument in arguments), folder, log, **variables)


def starter(command: tuple[str, ...], folder: Path, log: Any, **more: str) -> turns.Start:
    def start(port: int) -> subprocess.Popen[str]:
        overrides = {name: value.format(port=port) for name, value in more.items()}
        env = {**environment(), "PORT": str(port), **overrides}
        return subprocess.Popen(command, cwd=folder, env=env, stdout=log, stderr=log, text=True)

    return start


def show(results: Mapping[str, Any]) -> None:
    """Print a table of the results and their targets."""
    table = Table(title="runtimes: CPU time per invocation, wrapper and minimal server", box=None)
    for column in ("language", "calls at once", "least", "bare", "wrapped", "overhead", "aim"):
        table.add_column(column, justify="left" if column == "language" else "right")
    for language, result in results.items():
        if "skipped" in result:
            table.add_row(language, result["skipped"])
            continue
        for count in CONNECTIONS:
            overhead = result[f"connections_{count}"]
            figures = (f"{overhead['cpu_us'][side]} us" for side in ("least", "bare", "wrapped"))
            target = f"<= {result['overhead_aim_percent']} %"
            table.add_row(language, str(count), *figures, f"{overhead['cpu_overhead_percent']} %", target)
        starts = (f"{result[f'cold_start_{side}ms']} ms" for side in ("bare_", ""))
        table.add_row(language, "cold start", "", *starts, "", f"<= {result['cold_start_aim_ms']} ms")
    Console(width=110).print(table)


def save_results(part: str, results: Mapping[str, Any]) -> None:
    """Merge per-language results into results/builds.json."""
    RESULTS.mkdir(exist_ok=True)
    file = RESULTS / "builds.json"
    previous = json.loads(file.read_text()) if file.exists() else {}
    merged = {**previous, part: {**previous.get(part, {}), **results}}
    file.write_text(json.dumps(merged, indent=1) + "\n")


def main() -> int:
    """Measure, print the results, and add them to results/builds.json."""
    results = measure(sys.argv[1:] or tuple(COLD_START_TARGETS_MS))
    show(results)
    save_results("runtimes", results)
    return 0


if __name__ == "__main__":
    sys.exit(main())
