"""Compares the wrappers with Google's functions-framework and Knative's func.

All receive the same event and return the same response. Web requests are compared too: a public function
against the peers' HTTP functions. Each peer is installed into a cached folder and started as its
documentation recommends for production. Its function uses the CloudEvents SDK that comes with it.

`bench-builds` calls `measure`. `python -m benchmarks.peers` writes the same results to results/builds.json
under `peers`. With `--requests` it only prints the cost of web requests.
"""

import argparse
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from rich.console import Console
from rich.table import Table

from benchmarks import runtimes, turns
from tests.runtimes.toolchains import Interpreted, toolchains

FUNCTIONS = Path(__file__).resolve().parent / "frameworks"
CACHE_FOLDER = Path(tempfile.gettempdir()) / "knative-lambda-peers"
ROUNDS, STARTS = 20, 10
NODE = "nodejs22"
"""The default Node.js runtime of functions. Knative's func requires it too."""

CPU_TARGETS = {"python": 1 / 6, "nodejs": 1 / 3, "go": 1 / 2}
"""The wrapper's maximum CPU time, as a fraction of the best peer's."""
REQUEST_TARGET = 1.0
FIRST_RESPONSE_TARGET = 1 / 3
MEMORY_TARGET = 1 / 2


class PeerUnavailable(Exception):
    """A peer cannot be installed on this machine."""


@dataclass(frozen=True)
class Peer:
    """Another wrapper for functions."""

    maker: str
    """Also the name of its function's file."""
    package: str
    version: str
    command: tuple[str, ...] = ()
    """The start command, run in the peer's folder. For Node.js, these are the arguments of `node`."""


PEERS = {
    "python": (
        Peer(
            "google",
            "functions-framework",
            "3.10.2",
            ("bin/functions-framework", "--source", "google.py"),
        ),
        Peer("knative", "func-python", "0.8.1", ("bin/python", "knative.py")),
    ),
    "nodejs": (
        Peer(
            "google",
            "@google-cloud/functions-framework",
            "5.0.5",
            ("node_modules/.bin/functions-framework", "--source", "google.js"),
        ),
        Peer("knative", "faas-js-runtime", "4.0.1", ("node_modules/.bin/faas-js-runtime", "knative.js")),
    ),
    # Go's module proxy does not serve Knative's knative.dev/func-go.
    "go": (
        Peer("google", "github.com/GoogleCloudPlatform/functions-framework-go", "v1.9.2", ("./function",)),
    ),
}


def _install_python(peer: Peer, folder: Path) -> None:
    _run(folder, sys.executable, "-m", "venv", ".")
    _run(folder, "bin/python", "-m", "pip", "install", "--quiet", f"{peer.package}=={peer.version}")


def _install_nodejs(peer: Peer, folder: Path) -> None:
    _run(folder, "npm", "install", "--no-audit", "--no-fund", "--prefix=.", f"{peer.package}@{peer.version}")


def _install_go(peer: Peer, folder: Path) -> None:
    _run(folder, "go", "mod", "init", "function")
    _run(folder, "go", "get", f"{peer.package}@{peer.version}")
    _run(folder, "go", "mod", "tidy")
    _run(folder, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", "function")


_INSTALL: Mapping[str, Callable[[Peer, Path], None]] = {
    "python": _install_python,
    "nodejs": _install_nodejs,
    "go": _install_go,
}
_SUFFIXES = {"python": "py", "nodejs": "js", "go": "go"}


def _run(folder: Path, *command: str) -> None:
    try:
        subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True)
    except FileNotFoundError as error:
        raise PeerUnavailable(f"{command[0]} is not on the PATH") from error
    except subprocess.CalledProcessError as error:
        raise PeerUnavailable(f"{' '.join(command)}: {error.stderr.strip()[-300:]}") from error


def ensure_installed(language: str, peer: Peer) -> Path:
    """Install a peer and its function if necessary, and return the folder. Raises PeerUnavailable."""
    folder = CACHE_FOLDER / f"{language}-{peer.maker}-{peer.version}"
    marker = folder / "installed"
    # Go's function is compiled in.
    source = (FUNCTIONS / "google.go").read_text() if language == "go" else ""
    if not marker.exists() or marker.read_text() != source:
        shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True, exist_ok=True)
    for name in (
        peer.maker,
        "answers",
        "transfers",
        *(["web/python/parser"] if language == "python" else []),
    ):
        file = FUNCTIONS / f"{name}.{_SUFFIXES[language]}"
        if file.exists():
            shutil.copy(file, folder)
    if not marker.exists():
        _INSTALL[language](peer, folder)
        marker.write_text(source)
    return folder


def measure(languages: Sequence[str] = tuple(PEERS), *, events: bool = True) -> dict[str, Any]:
    """Return results and targets by language. An unavailable peer has a reason instead."""
    with tempfile.TemporaryDirectory(prefix="bench-peers-") as folder, turns.one_core():
        available = toolchains(Path(folder), [NODE])
        with turns.log_pipe() as log:
            return {name: _measure(available[name], log, events) for name in languages}


def _measure(runtime: runtimes.Runtime, log: IO[bytes], events: bool) -> dict[str, Any]:
    if runtime.missing():
        return {"skipped": {"wrapper": runtime.missing()}}
    sides, web, skipped = {}, {}, {}
    for peer in PEERS[runtime.language]:
        try:
            folder = ensure_installed(runtime.language, peer)
        except PeerUnavailable as error:
            skipped[peer.maker] = str(error)
            continue
        command = peer.command
        if isinstance(runtime, Interpreted) and runtime.language == "nodejs":
            command = (runtime.command[0], *command)
        sides[peer.maker] = runtimes.starter(command, folder, log, **_ENVIRONMENT)
        web[peer.maker] = runtimes.starter(
            command, folder, log, **_ENVIRONMENT | {"FUNCTION_TARGET": "greet"}
        )
    if not web:
        return {"skipped": skipped}
    results: dict[str, Any] = {"skipped": skipped}
    if events:
        wrapper = runtimes.prepare_wrapper(runtime, log, None, **CONTAINER)
        results |= _measure_events({"wrapper": wrapper, **sides}, CPU_TARGETS[runtime.language])
    return results | _measure_requests(runtime, web, log)


def _measure_requests(
    runtime: runtimes.Runtime, peers: Mapping[str, turns.Start], log: IO[bytes]
) -> dict[str, Any]:
    """Return the CPU time of a web request for each interface of the language."""
    code, wrappers = FUNCTIONS / "web" / runtime.language, {}
    for interface, name in _INTERFACES[runtime.language].items():
        public = {"HANDLER": f"web:parser.{name}", "FUNCTION_PUBLIC_URL": "https://acme-p1.fn.example.com"}
        wrappers[interface] = runtimes.prepare_wrapper(runtime, log, code, **CONTAINER, **public)
    calls = turns.measure_calls({**wrappers, **peers}, 1, ROUNDS, turns.PAGE)
    others = {name: calls[name].cpu_us for name in peers}
    return {
        f"request_cpu_us_{interface}": _compare(
            {"wrapper": calls[interface].cpu_us, **others}, REQUEST_TARGET
        )
        for interface in wrappers
    }


_INTERFACES = {
    "python": {"asgi": "handler"},
    "nodejs": {"node": "handler", "fetch": "worker"},
    "go": {"handler": "Handler"},
}
"""The names of the web functions in frameworks/web, by interface."""


CONTAINER = {"NODE_OPTIONS": "--max-semi-space-size=1"}
"""The value that Node.js selects in a container of 512 MiB, the default size of a function."""
_ENVIRONMENT = {
    **CONTAINER,
    "K_SERVICE": "lambda-acme-p1",  # as Knative Serving sets it
    "FUNCTION_TARGET": "handle",
    "FUNC_PORT": "{port}",
    "LISTEN_ADDRESS": "127.0.0.1:{port}",
}


def _measure_events(sides: Mapping[str, turns.Start], cpu_target: float) -> dict[str, Any]:
    results = {}
    for count in runtimes.CONNECTIONS:
        calls = turns.measure_calls(sides, count, ROUNDS)
        results[f"cpu_us_{count}"] = _compare(
            {name: result.cpu_us for name, result in calls.items()}, cpu_target
        )
    results["memory_mib"] = _compare(
        {name: [result.memory_mib] for name, result in calls.items()}, MEMORY_TARGET
    )
    starts = turns.measure_starts(sides, STARTS)
    for figure in ("wall_ms", "cpu_ms"):
        samples = {name: getattr(start, figure) for name, start in starts.items()}
        results[f"first_answer_{figure}"] = _compare(samples, FIRST_RESPONSE_TARGET)
    return results


def _compare(samples: Mapping[str, Sequence[float]], target: float) -> dict[str, Any]:
    """Return the medians, and the wrapper's cost as a fraction of the best peer's."""
    others = [values for name, values in samples.items() if name != "wrapper"]
    return {
        **{name: round(statistics.median(values), 1) for name, values in samples.items()},
        "share": round(max(turns.ratio(samples["wrapper"], values) for values in others), 3),
        "aim": round(target, 3),
    }


def show(results: Mapping[str, Any]) -> None:
    """Print a table that compares each result with the peers and its target."""
    columns = ("wrapper", "google", "knative", "share", "aim")
    table = Table(title="runtimes: wrappers compared with other frameworks, relative to the best", box=None)
    for column in ("language", "figure", *columns):
        table.add_column(column, justify="right" if column in columns else "left")
    for language, figures in results.items():
        for name, row in figures.items():
            if name != "skipped":
                table.add_row(language, name, *(str(row.get(column, "-")) for column in columns))
        for name, reason in figures["skipped"].items():
            table.add_row(language, f"{name}: {reason}")
    Console(width=110).print(table)


def main() -> int:
    """Measure, print the results, and add them to results/builds.json."""
    parser = argparse.ArgumentParser(description="Compare the wrappers with other function frameworks.")
    parser.add_argument("languages", nargs="*", help=f"of {', '.join(PEERS)}; default: all")
    parser.add_argument(
        "--requests", action="store_true", help="measure only HTTP requests; do not save results"
    )
    args = parser.parse_args()
    if unknown := [name for name in args.languages if name not in PEERS]:
        parser.error(f"{unknown[0]} is no language; allowed are {', '.join(PEERS)}")
    results = measure(args.languages or tuple(PEERS), events=not args.requests)
    show(results)
    if not args.requests:
        runtimes.save_results("peers", results)
    return 0


if __name__ == "__main__":
    sys.exit(main())
