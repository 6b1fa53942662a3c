"""Mutation testing: injects small faults one at a time and lists those that the tests miss.

    make test-mutants FOLDER=automation/functions [TESTS=tests/automation] [COUNT=50]

The same code gets the same mutants, so rewritten tests can be compared with the old ones. It works on a copy
and never changes the checkout.

A mutant runs against the test files that call its function. It runs against all test files if it is in a
module constant or in code that runs in another process. This file is also the pytest plugin that records the
callers.
"""

import argparse
import ast
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import threading
from collections import defaultdict
from collections.abc import Iterator
from inspect import CO_OPTIMIZED
from pathlib import Path
from types import CodeType, FrameType
from typing import NamedTuple

import pytest

ROOT = Path(__file__).parents[2]
MARKER_EXPRESSION = "not cluster and not knative and not node and not rabbitmq and not browser and not long"
PAIRS = (
    (ast.Lt, ast.LtE),
    (ast.Gt, ast.GtE),
    (ast.Eq, ast.NotEq),
    (ast.In, ast.NotIn),
    (ast.Is, ast.IsNot),
    (ast.And, ast.Or),
    (ast.Add, ast.Sub),
)
OPPOSITE_OPERATOR = {one: other for pair in PAIRS for one, other in (pair, pair[::-1])}
CALLERS = "callers.json"
"""A file in the copy that maps each `path:line` to the test files that called its function."""


class Mutant(NamedTuple):
    """An expression in a file, and its replacement."""

    file: Path
    node: ast.expr
    instead: ast.expr

    def __str__(self) -> str:
        before, after = (ast.unparse(expression)[:60] for expression in (self.node, self.instead))
        return f"{self.file}:{self.node.lineno}: {before}  →  {after}"

    def applied(self, source: bytes) -> bytes:
        """Return the file's source with the fault."""
        lines, node = source.splitlines(keepends=True), self.node
        before = b"".join(lines[: node.lineno - 1]) + lines[node.lineno - 1][: node.col_offset]
        after = lines[node.end_lineno - 1][node.end_col_offset :] + b"".join(lines[node.end_lineno :])
        return before + f"({ast.unparse(self.instead)})".encode() + after


def mutants_of(file: Path, source: bytes) -> Iterator[Mutant]:
    """Yield the mutants of a file. F-strings are skipped because Python 3.11 has no positions in them."""
    tree = ast.parse(source)
    f_string_parts = {
        id(part)
        for candidate in ast.walk(tree)
        if isinstance(candidate, ast.JoinedStr)
        for part in ast.walk(candidate)
    }
    for node in (candidate for candidate in ast.walk(tree) if id(candidate) not in f_string_parts):
        match node:
            case ast.Compare(ops=[op]) if type(op) in OPPOSITE_OPERATOR:
                yield Mutant(
                    file, node, ast.Compare(node.left, [OPPOSITE_OPERATOR[type(op)]()], node.comparators)
                )
            case ast.BoolOp(op=op):
                yield Mutant(file, node, ast.BoolOp(OPPOSITE_OPERATOR[type(op)](), node.values))
            case ast.BinOp(op=ast.Add() | ast.Sub() as op):
                yield Mutant(file, node, ast.BinOp(node.left, OPPOSITE_OPERATOR[type(op)](), node.right))
            case ast.UnaryOp(op=ast.Not()):
                yield Mutant(file, node, node.operand)
            case ast.Constant(value=bool(value)):
                yield Mutant(file, node, ast.Constant(not value))
            case ast.Constant(value=int(value) | float(value)):
                yield Mutant(file, node, ast.Constant(value + 1))
            case ast.If(test=test) | ast.IfExp(test=test):
                yield Mutant(file, test, ast.Constant(False))
            case ast.Return(value=ast.expr() as value) if not isinstance(value, ast.Constant):
                yield Mutant(file, value, ast.Constant(None))
            case ast.Expr(value=ast.Call() | ast.Await() as call):
                yield Mutant(file, call, ast.Constant(None))


class Callers:
    """A plugin of pytest that writes CALLERS."""

    def __init__(self) -> None:
        self._test, self._root = "", str(ROOT)
        self._called = defaultdict[tuple[str, CodeType], set[str]](set)

    def _record_call(self, frame: FrameType, *_: object) -> None:
        code = frame.f_code
        if code.co_filename.startswith(self._root) and code.co_flags & CO_OPTIMIZED:  # no module or class
            self._called[code.co_filename, code].add(self._test)

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        self._test = nodeid.partition("::")[0]
        sys.settrace(self._record_call)
        threading.settrace(self._record_call)

    def pytest_sessionfinish(self) -> None:
        sys.settrace(None)
        lines = defaultdict(list)
        for (file, code), tests in list(self._called.items()):
            for line in {line for *_, line in code.co_lines()} - {code.co_firstlineno}:
                lines[f"{os.path.relpath(file, ROOT)}:{line}"] += tests
        (ROOT / CALLERS).write_text(json.dumps(lines))


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Callers())


def passes(copy: Path, tests: list[str]) -> bool:
    """Return whether the tests pass in the copy."""
    command = [sys.executable, "-m", "pytest", "-xq", "--timeout", "60", "-m", MARKER_EXPRESSION, *tests]
    # Cached bytecode is keyed by source size and mtime in seconds, which two mutants may share.
    variables = {**os.environ, "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.run(command, cwd=copy, env=variables, capture_output=True, check=False).returncode == 0


def main() -> str | None:
    """Run the mutants. Return an error message if the arguments or the tests are invalid."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("folder", type=Path, help="a folder or a file of the source")
    parser.add_argument("tests", nargs="*", help="its tests (default: the same folder in tests/)")
    parser.add_argument("--count", type=int, default=50)
    arguments = parser.parse_args()
    folder = arguments.folder if arguments.folder.is_dir() else arguments.folder.parent
    tests = arguments.tests or [f"tests/{folder}"]
    files = sorted(arguments.folder.rglob("*.py")) if arguments.folder.is_dir() else [arguments.folder]
    mutants = [mutant for file in files if file.is_file() for mutant in mutants_of(file, file.read_bytes())]
    if not mutants:
        return (
            f"{arguments.folder} has no Python code; name a folder of the source, such as "
            f"automation/functions"
        )
    chosen, killed = random.Random(0).sample(mutants, min(arguments.count, len(mutants))), 0
    with tempfile.TemporaryDirectory() as temporary:
        copy = shutil.copytree(
            ROOT, Path(temporary) / "copy", ignore=shutil.ignore_patterns(".*", "__pycache__")
        )
        if not passes(copy, ["-p", "tests.support.mutants", *tests]):
            return (
                f"{' '.join(tests)}: these tests are not there, or fail without a fault; name others by TESTS"
            )
        callers = json.loads((copy / CALLERS).read_text())
        for mutant in chosen:
            source = mutant.file.read_bytes()
            (copy / mutant.file).write_bytes(mutant.applied(source))
            if passes(copy, sorted(set(callers.get(f"{mutant.file}:{mutant.node.lineno}", tests)))):
                sys.stdout.write(f"not found: {mutant}\n")
            else:
                killed += 1
            (copy / mutant.file).write_bytes(source)
    sys.stdout.write(f"{killed} of {len(chosen)} mutants were found\n")
    return None


if __name__ == "__main__":
    sys.exit(main())
