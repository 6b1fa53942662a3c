"""The runtimes' wrappers against a server by hand in their language: overhead, cold start.

`bare` is what one writes without a wrapper: the language's own HTTP server takes the same event and answers
the same bytes. `least` answers the data alone, without any of a response event's attributes. All sides take
turns within one run, so that what else the machine does falls on all; what counts is the server's CPU time
for a call, of which other work on the machine takes nothing. `bench-builds` calls `measure`; alone,
`python -m benchmarks.runtimes` puts the same into results/builds.json under `runtimes`.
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
"""Calls at one time: Knative's default target for an instance is far above one."""

Runtime = Interpreted | Compiled

OVERHEAD_AIM_PERCENT = 15
COLD_START_AIMS_MS = {"python": 250, "nodejs": 150, "go": 50}


def measure(languages: Sequence[str] = tuple(COLD_START_AIMS_MS)) -> dict[str, Any]:
    """Return overhead and cold start by language; one whose toolchain is absent has the reason instead."""
    with tempfile.TemporaryDirectory(prefix="bench-runtimes-") as folder, turns.one_core():
        work = Path(folder)
        found = toolchains(work)
        return {name: _measure(found[name], work) for name in languages}


def _measure(runtime: Runtime, work: Path) -> dict[str, Any]:
    if runtime.missing():
        return {"skipped": runtime.missing()}
    with turns.reader_of_logs() as log:
        bare = _bare(runtime, work)
        sides = {
            "bare": starter(bare, work, log),
            "least": starter(bare, work, log, ANSWER="least"),
            "wrapped": wrapped(runtime, log),
        }
        overheads = {f"connections_{count}": _overhead(sides, count) for count in CONNECTIONS}
        worst = max(found["cpu_overhead_percent"] for found in overheads.values())
        return {
            "overhead_percent": worst,
            "overhead_aim_percent": OVERHEAD_AIM_PERCENT,
            **overheads,
            **_cold_starts(sides, COLD_START_AIMS_MS[runtime.language]),
        }


def _overhead(sides: Mapping[str, turns.Start], connections: int) -> dict[str, Any]:
    """The server's CPU time for a call and the time that a call took, with so many calls at one time."""
    found = turns.calls(sides, connections)
    cpu = {name: each.cpu_us for name, each in found.items()}
    wall = {name: each.wall_us for name, each in found.items()}
    return {
        "cpu_us": {name: round(statistics.median(each), 1) for name, each in cpu.items()},
        "wall_us": {name: round(statistics.median(each), 1) for name, each in wall.items()},
        "cpu_overhead_percent": _over(cpu, "bare"),
        "wall_overhead_percent": _over(wall, "bare"),
        "cpu_over_least_percent": _over(cpu, "least"),
    }


def _over(found: Mapping[str, Sequence[float]], base: str) -> float:
    return round((turns.ratio(found["wrapped"], found[base]) - 1) * 100, 1)


def _cold_starts(sides: Mapping[str, turns.Start], aim_ms: float) -> dict[str, Any]:
    """From the process's creation to its first answer."""
    found = turns.starts(sides)
    return {
        "cold_start_bare_ms": round(found["bare"].quiet_ms, 1),
        "cold_start_ms": round(found["wrapped"].quiet_ms, 1),
        "cold_start_aim_ms": aim_ms,
    }


def _bare(runtime: Runtime, work: Path) -> tuple[str, ...]:
    """Return the command of the server by hand."""
    if isinstance(runtime, Interpreted):
        suffix = "py" if runtime.language == "python" else "js"
        return (runtime.command[0], str(BARE / f"server.{suffix}"))
    program = work / "bare-go"
    command = ["go", "build", "-trimpath", "-o", str(program), str(BARE / "server.go")]
    subprocess.run(command, cwd=work, check=True, env={**os.environ, "CGO_ENABLED": "0"})
    return (str(program),)


def wrapped(runtime: Runtime, log: Any, code: Path | None = None, **more: str) -> turns.Start:
    """Lay the function out and build it with a first start, then start it like the bare server."""
    first = (runtime.start_folder(code, more) if code else runtime.start("plain", {})).started()
    first.close()
    arguments, folder = first.process.args, first.folder
    assert isinstance(arguments, Sequence)
    return starter(tuple(str(each) for each in arguments), folder, log, **more)


def starter(command: tuple[str, ...], folder: Path, log: Any, **more: str) -> turns.Start:
    def start(port: int) -> subprocess.Popen[str]:
        own = {name: value.format(port=port) for name, value in more.items()}
        env = {**environment(), "PORT": str(port), **own}
        return subprocess.Popen(command, cwd=folder, env=env, stdout=log, stderr=log, text=True)

    return start


def show(results: Mapping[str, Any]) -> None:
    """Print a table, each figure beside its aim."""
    table = Table(title="runtimes: wrapper against a server by hand, CPU time of a call", box=None)
    for column in ("language", "calls at once", "least", "bare", "wrapped", "overhead", "aim"):
        table.add_column(column, justify="left" if column == "language" else "right")
    for language, found in results.items():
        if "skipped" in found:
            table.add_row(language, found["skipped"])
            continue
        for count in CONNECTIONS:
            each = found[f"connections_{count}"]
            figures = (f"{each['cpu_us'][side]} us" for side in ("least", "bare", "wrapped"))
            aim = f"<= {found['overhead_aim_percent']} %"
            table.add_row(language, str(count), *figures, f"{each['cpu_overhead_percent']} %", aim)
        starts = (f"{found[f'cold_start_{side}ms']} ms" for side in ("bare_", ""))
        table.add_row(language, "cold start", "", *starts, "", f"<= {found['cold_start_aim_ms']} ms")
    Console(width=110).print(table)


def keep(part: str, results: Mapping[str, Any]) -> None:
    """Put the figures of some languages into results/builds.json."""
    RESULTS.mkdir(exist_ok=True)
    file = RESULTS / "builds.json"
    known = json.loads(file.read_text()) if file.exists() else {}
    merged = {**known, part: {**known.get(part, {}), **results}}
    file.write_text(json.dumps(merged, indent=1) + "\n")


def main() -> int:
    """Measure, print, and put the figures beside those of the other parts of builds."""
    results = measure(sys.argv[1:] or tuple(COLD_START_AIMS_MS))
    show(results)
    keep("runtimes", results)
    return 0


if __name__ == "__main__":
    sys.exit(main())
