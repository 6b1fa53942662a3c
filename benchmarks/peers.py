"""The wrappers beside their peers: Google's functions-framework and Knative's func; same event, same answer.

A request of the web is compared, too: a public function beside the peers' HTTP functions, which all greet.

Each peer is installed into a folder that is kept, and started as its maker's documentation says for
production. Its function reads and makes events with the CloudEvents SDK that comes with it. `bench-builds`
calls `measure`; alone, `python -m benchmarks.peers` puts the same into results/builds.json under `peers`.
With `--requests` it only prints what requests cost.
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
KEPT = Path(tempfile.gettempdir()) / "knative-lambda-peers"
ROUNDS, STARTS = 20, 10
NODE = "nodejs22"
"""What functions are built on by default; Knative's func asks for it, too."""

CPU_AIMS = {"python": 1 / 6, "nodejs": 1 / 3, "go": 1 / 2}
"""At most this share of what the best peer takes."""
REQUEST_AIM = 1.0
FIRST_ANSWER_AIM = 1 / 3
MEMORY_AIM = 1 / 2


class Missing(Exception):
    """A peer is not to be had here; the text says why."""


@dataclass(frozen=True)
class Peer:
    """Another wrapper for functions."""

    maker: str
    """Also the name of its function's file."""
    package: str
    version: str
    command: tuple[str, ...] = ()
    """What starts it in its folder, after node for Node.js."""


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
        raise Missing(f"{command[0]} is not on the PATH") from error
    except subprocess.CalledProcessError as error:
        raise Missing(f"{' '.join(command)}: {error.stderr.strip()[-300:]}") from error


def _installed(language: str, peer: Peer) -> Path:
    """Return the folder with a peer and its function, made at the first need. Raises Missing."""
    folder = KEPT / f"{language}-{peer.maker}-{peer.version}"
    done = folder / "installed"
    # Go's function is compiled in.
    source = (FUNCTIONS / "google.go").read_text() if language == "go" else ""
    if not done.exists() or done.read_text() != source:
        shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True, exist_ok=True)
    for name in (peer.maker, "answers", *(["web/python/parser"] if language == "python" else [])):
        file = FUNCTIONS / f"{name}.{_SUFFIXES[language]}"
        if file.exists():
            shutil.copy(file, folder)
    if not done.exists():
        _INSTALL[language](peer, folder)
        done.write_text(source)
    return folder


def measure(languages: Sequence[str] = tuple(PEERS), *, events: bool = True) -> dict[str, Any]:
    """Return the figures by language, each with its aim; a peer that is missing has the reason instead."""
    with tempfile.TemporaryDirectory(prefix="bench-peers-") as folder, turns.one_core():
        found = toolchains(Path(folder), [NODE])
        with turns.reader_of_logs() as log:
            return {name: _measure(found[name], log, events) for name in languages}


def _measure(runtime: runtimes.Runtime, log: IO[bytes], events: bool) -> dict[str, Any]:
    if runtime.missing():
        return {"skipped": {"wrapper": runtime.missing()}}
    sides, web, skipped = {}, {}, {}
    for peer in PEERS[runtime.language]:
        try:
            folder = _installed(runtime.language, peer)
        except Missing as error:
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
    found: dict[str, Any] = {"skipped": skipped}
    if events:
        wrapper = runtimes.wrapped(runtime, log, None, **_CONTAINER)
        found |= _figures({"wrapper": wrapper, **sides}, CPU_AIMS[runtime.language])
    return found | _requests(runtime, web, log)


def _requests(runtime: runtimes.Runtime, peers: Mapping[str, turns.Start], log: IO[bytes]) -> dict[str, Any]:
    """Return the CPU time of a request of the web, by each interface of the language."""
    code, own = FUNCTIONS / "web" / runtime.language, {}
    for interface, name in _INTERFACES[runtime.language].items():
        public = {"HANDLER": f"web:parser.{name}", "FUNCTION_PUBLIC_URL": "https://acme-p1.fn.example.com"}
        own[interface] = runtimes.wrapped(runtime, log, code, **_CONTAINER, **public)
    calls = turns.calls({**own, **peers}, 1, ROUNDS, turns.PAGE)
    others = {name: calls[name].cpu_us for name in peers}
    return {
        f"request_cpu_us_{interface}": _beside({"wrapper": calls[interface].cpu_us, **others}, REQUEST_AIM)
        for interface in own
    }


_INTERFACES = {
    "python": {"asgi": "handler"},
    "nodejs": {"node": "handler", "fetch": "worker"},
    "go": {"handler": "Handler"},
}
"""Names of the web functions in frameworks/web, by their interfaces."""


_CONTAINER = {"NODE_OPTIONS": "--max-semi-space-size=1"}
"""What Node.js itself chooses in a container of 512 MiB, a function's default; this machine has more."""
_ENVIRONMENT = {
    **_CONTAINER,
    "K_SERVICE": "lambda-acme-p1",  # as Knative Serving sets it
    "FUNCTION_TARGET": "handle",
    "FUNC_PORT": "{port}",
    "LISTEN_ADDRESS": "127.0.0.1:{port}",
}


def _figures(sides: Mapping[str, turns.Start], cpu_aim: float) -> dict[str, Any]:
    found = {}
    for count in runtimes.CONNECTIONS:
        calls = turns.calls(sides, count, ROUNDS)
        found[f"cpu_us_{count}"] = _beside({name: each.cpu_us for name, each in calls.items()}, cpu_aim)
    found["memory_mib"] = _beside({name: [each.memory_mib] for name, each in calls.items()}, MEMORY_AIM)
    starts = turns.starts(sides, STARTS)
    for figure in ("wall_ms", "cpu_ms"):
        each = {name: getattr(start, figure) for name, start in starts.items()}
        found[f"first_answer_{figure}"] = _beside(each, FIRST_ANSWER_AIM)
    return found


def _beside(found: Mapping[str, Sequence[float]], aim: float) -> dict[str, Any]:
    """Return the medians, and the wrapper's share of what the best peer takes."""
    others = [each for name, each in found.items() if name != "wrapper"]
    return {
        **{name: round(statistics.median(each), 1) for name, each in found.items()},
        "share": round(max(turns.ratio(found["wrapper"], each) for each in others), 3),
        "aim": round(aim, 3),
    }


def show(results: Mapping[str, Any]) -> None:
    """Print a table, each figure beside the peers' and its aim."""
    columns = ("wrapper", "google", "knative", "share", "aim")
    table = Table(title="runtimes: wrapper beside its peers; share of the best one's", box=None)
    for column in ("language", "figure", *columns):
        table.add_column(column, justify="right" if column in columns else "left")
    for language, figures in results.items():
        for name, found in figures.items():
            if name != "skipped":
                table.add_row(language, name, *(str(found.get(column, "-")) for column in columns))
        for name, reason in figures["skipped"].items():
            table.add_row(language, f"{name}: {reason}")
    Console(width=110).print(table)


def main() -> int:
    """Measure, print, and put the figures beside those of the other parts of builds."""
    parser = argparse.ArgumentParser(description="The wrappers beside their peers.")
    parser.add_argument("languages", nargs="*", help=f"of {', '.join(PEERS)}; default: all")
    parser.add_argument("--requests", action="store_true", help="requests of the web only; nothing is kept")
    asked = parser.parse_args()
    if unknown := [name for name in asked.languages if name not in PEERS]:
        parser.error(f"{unknown[0]} is no language; allowed are {', '.join(PEERS)}")
    results = measure(asked.languages or tuple(PEERS), events=not asked.requests)
    show(results)
    if not asked.requests:
        runtimes.keep("peers", results)
    return 0


if __name__ == "__main__":
    sys.exit(main())
