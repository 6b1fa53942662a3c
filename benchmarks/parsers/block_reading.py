"""Compares an invocation that ignores a block with its language's plain parse of the same bytes."""

import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, Final, get_args

from automation.source.language_versions import DEFAULTS
from benchmarks import turns
from benchmarks.measure import Measured
from benchmarks.peers import CONTAINER
from benchmarks.runtimes import prepare_bare_program, prepare_wrapper
from components.manifests.function import START_EVENT
from tests.runtimes import versions
from tests.runtimes.process import EVENT, JSON, PATIENCE_SECONDS, environment
from tests.runtimes.record_server import record_server
from tests.runtimes.toolchains import toolchains
from tests.support.blocks import Amounts, encode_block, generate_block

MAXIMA: Final = {
    f"{language}_{amounts}_to_parse": 3.5 if (language, amounts) == ("nodejs", "integers") else 1.5
    for language in ("python", "nodejs", "go")
    for amounts in get_args(Amounts)
}
READERS: Final = Path(__file__).resolve().parent / "readers"
DELIVERY: Final = {**EVENT, **JSON, "ce-type": START_EVENT, "ce-invocation": '{"type":"block.mined"}'}
"""The headers of a subscriber's event."""
_ROUNDS, _WARM_UPS = 20, 6
_BLOCKS_PER_TURN: Final = 5
"""Enough that each turn includes garbage collections."""

Side = tuple[int, Callable[[], None]]
"""A process ID, and a function that lets that process read one block."""


def measure(size_bytes: int) -> Measured:
    """Return the ratio and the CPU times for each language and each kind of amounts."""
    results = Measured()
    with (
        tempfile.TemporaryDirectory(prefix="bench-reading-") as folder,
        turns.one_core(),
        turns.log_pipe() as log,
        record_server() as records,
    ):
        file, variables = Path(folder) / "block.json", {"K_REVISION": "r", **CONTAINER, **records.variables}
        defaults = ["".join(default) for default in DEFAULTS.items() if versions.is_installed(*default)]
        results["default_versions"] = defaults
        for language, runtime in toolchains(Path(folder), defaults).items():
            if missing := runtime.missing():
                sys.exit(missing)
            start = prepare_wrapper(runtime, log, READERS / language, **variables)
            command = prepare_bare_program(runtime, "parse", Path(folder))
            for amounts in get_args(Amounts):
                file.write_bytes(
                    body := encode_block(block := generate_block(1, size_bytes, amounts=amounts))
                )
                with (
                    serve_function(start, DELIVERY, body, block["transactions"][0]["value"]) as function,
                    run_parser([*command, str(file)]) as parser,
                ):
                    ratio, cpu_ms = compare(function, parser)
                results |= {f"{language}_{amounts}_to_parse": ratio, f"{language}_{amounts}_cpu_ms": cpu_ms}
    return results


def compare(function: Side, parser: Side) -> tuple[float, dict[str, float]]:
    """Let both sides take turns. Return the median ratio, and each one's CPU time for a block."""
    rounds = [(_take_turn(function), _take_turn(parser)) for _ in range(_WARM_UPS + _ROUNDS)]
    invocations, parses = zip(*rounds[_WARM_UPS:], strict=True)
    cpu_ms = {
        "invocation": round(statistics.median(invocations), 1),
        "parse": round(statistics.median(parses), 1),
    }
    return round(turns.ratio(invocations, parses), 2), cpu_ms


def _take_turn(side: Side) -> float:
    pid, read_block = side
    before = turns.cpu_us(pid)
    for _ in range(_BLOCKS_PER_TURN):
        read_block()
    return (turns.cpu_us(pid) - before) / 1000 / _BLOCKS_PER_TURN


@contextlib.contextmanager
def serve_function(
    start: turns.Start, headers: Mapping[str, str], body: bytes, result: Any
) -> Iterator[Side]:
    """Run a function that must respond to this request with this result."""
    with turns.serving(start) as (process, port):
        turns.connect(port).close()
        with contextlib.closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:

            def invoke() -> None:
                connection.request("POST", "/", body, dict(headers))
                response = json.load(connection.getresponse())
                assert response.get("result", {}).get("body") == result, response

            yield process.pid, invoke


@contextlib.contextmanager
def run_parser(command: Sequence[str]) -> Iterator[Side]:
    """Run one of the programs bare/parse.*."""
    pipe, variables = subprocess.PIPE, environment() | CONTAINER
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, bufsize=0, env=variables) as process:

        def parse() -> None:
            assert process.stdin
            assert process.stdout
            process.stdin.write(b"\n")
            assert process.stdout.readline(), "the parser has exited"

        yield process.pid, parse
