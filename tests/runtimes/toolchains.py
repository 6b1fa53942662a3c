"""Starts a function from a folder in each of the three runtimes."""

import contextlib
import fcntl
import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from automation.source import go, go_programs
from automation.source.code import in_memory
from automation.source.languages import detect
from tests.runtimes import versions
from tests.runtimes.process import FunctionProcess

ROOT = Path(__file__).resolve().parents[2]
PARSERS = Path(__file__).resolve().parent / "parsers"
GO_WRAPPER = ROOT / "runtimes/go/wrapper"
GO_SETTINGS = {
    "CGO_ENABLED": "0",
    "GOFLAGS": go.FLAGS,
    "GOCACHE": str(Path(tempfile.gettempdir()) / "knative-lambda-go-cache"),
}
"""The Go settings of our images, plus a build cache that persists between test runs."""
GO_PROGRAMS = {"web": "web/parser.go", "plain": "plain/parser.go"}
"""The suite's parsers that are programs; `several` stands for all others. Benchmarks measure `plain`."""


@contextlib.contextmanager
def go_cache_lock() -> Iterator[None]:
    """Let one process at a time fill the cache. Otherwise each would spend half a minute on it."""
    cache = Path(GO_SETTINGS["GOCACHE"])
    cache.mkdir(exist_ok=True)
    with (cache / "tests.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@functools.cache
def fill_go_cache() -> None:
    """Compile the standard library once."""
    with go_cache_lock():
        environ = {**os.environ, **GO_SETTINGS}
        subprocess.run(["go", "build", "."], cwd=GO_WRAPPER, env=environ, capture_output=True, check=True)


def write(folder: Path, files: Mapping[str, str]) -> Path:
    """Write texts into a folder, and return it."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755 if text.startswith("#!") else 0o644)
    return folder


def add_wrapper(language: str, folder: Path) -> None:
    """Put a language's wrapper into a folder."""
    source = ROOT / "runtimes" / language / "wrapper"
    if language == "python":  # reuse its bytecode, which takes longer to compile than a start
        (folder / "wrapper").symlink_to(source)
    else:  # Node.js would look for the code beside the link's target
        shutil.copytree(source, folder / "wrapper", copy_function=shutil.copyfile)


@dataclass
class Interpreted:
    """Python or Node.js: wrapper and code lie side by side."""

    language: str
    command: tuple[str, ...]
    work: Path

    def missing(self) -> str:
        """Return why functions cannot run here, empty if they can."""
        return "" if shutil.which(self.command[0]) else f"{self.command[0]} is not on the PATH"

    def start(self, parser: str, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of that name."""
        return self.start_folder(PARSERS / self.language / parser, env)

    def start_folder(self, source: Path, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of a folder."""
        folder = self.work / f"{self.language}-{source.parent.name}-{source.name}"
        if not folder.exists():
            shutil.copytree(source, folder / "code", ignore=shutil.ignore_patterns("__pycache__"))
            add_wrapper(self.language, folder)
        return FunctionProcess(self.command, folder, env)


@dataclass
class Compiled:
    """Go: wrapper and code become one program, as in the image's first stage."""

    work: Path
    toolchain: str = "local"
    """As GOTOOLCHAIN has it."""
    language: str = "go"

    def missing(self) -> str:
        """Return why functions cannot run here, empty if they can."""
        return "" if shutil.which("go") else "go is not on the PATH"

    def start(self, parser: str, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of that name."""
        if parser == "own_server":
            return self.start_folder(PARSERS / "go" / parser, env)
        folder = self.work / f"go-parser-{parser if parser in GO_PROGRAMS else 'several'}"
        if not folder.exists():
            self._build(PARSERS / "go", GO_PROGRAMS.get(parser, "several/parser.go"), folder)
        return FunctionProcess([str(folder / "bin/function")], folder / "bin", {"PARSER": parser, **env})

    def start_folder(self, source: Path, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of a folder that is a module."""
        folder = self.work / f"go-{source.name}"
        paths = [path for path in source.rglob("*") if path.is_file()]
        code = in_memory({str(path.relative_to(source)): path.read_bytes() for path in paths})
        entry = detect(code).entry
        start = go_programs.plan_start(code, entry)
        if not folder.exists():
            self._build_programs(source, start, folder) if start else self._build(source, entry, folder)
        command = [str(folder / "proxy"), *start.arguments] if start else [str(folder / "bin/function")]
        return FunctionProcess(command, folder / "code", env)

    def _build_programs(self, source: Path, start: go_programs.Start, folder: Path) -> None:
        """Build the proxy, and the programs into `bin` next to it."""
        code, proxy = shutil.copytree(source, folder / "code"), self.work / "go-proxy"
        patched_go = ["sh", str(GO_WRAPPER / go.PATCHED_GO)]
        if not proxy.exists():
            with go_cache_lock():
                self._compile(patched_go, GO_WRAPPER / go.GO_PROXY_PACKAGE, proxy)
        os.link(proxy, folder / "proxy")
        for name, package in start.packages.items():
            self._compile(patched_go, code / package, folder / "bin" / name)

    def _build(self, source: Path, entry: str, folder: Path) -> None:
        """Build a module's function into `bin` of a folder, as the image's first stage does."""
        code = shutil.copytree(source, folder / "code")
        files = {str(path.relative_to(code)): path.read_bytes() for path in code.rglob("*") if path.is_file()}
        shutil.copytree(GO_WRAPPER, code / go.GO_FOLDER, ignore=shutil.ignore_patterns("go.mod"))
        program = go.program(files, entry)
        package = (code / entry).parent if program.in_code else code / go.GO_FOLDER / "function"
        package.mkdir(exist_ok=True)
        (package / go.GO_MAIN).write_text(program.main)
        fill_go_cache()
        self._compile(["go"], package, folder / "bin/function")

    def _compile(self, compiler: list[str], package: Path, target: Path) -> None:
        command = [*compiler, "build", "-ldflags=-s", "-o", str(target), "."]
        environ = {**os.environ, **GO_SETTINGS, "GOTOOLCHAIN": self.toolchain}
        done = subprocess.run(command, cwd=package, env=environ, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


def toolchains(work: Path, names: Collection[str] = ()) -> dict[str, Interpreted | Compiled]:
    """Return all runtimes by language, with their folders in `work`.

    `names`, such as python3.13, ask for other versions than those on the PATH. Raises Missing.
    """
    requested = {found[1]: found[2] for name in names if (found := re.fullmatch(r"([a-z]+)(\d.*)", name))}
    python = versions.python(requested["python"]) if "python" in requested else sys.executable
    node = versions.node(requested["nodejs"]) if "nodejs" in requested else "node"
    return {
        "python": Interpreted("python", (python, "-m", "wrapper"), work),
        "nodejs": Interpreted("nodejs", (node, "wrapper/main.js"), work),
        "go": Compiled(work, versions.go(requested["go"]) if "go" in requested else "local"),
    }
