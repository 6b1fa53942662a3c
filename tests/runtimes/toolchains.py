"""The three runtimes as the suite sees them: a parser's folder in, a function that runs out."""

import fcntl
import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from automation.source import go
from automation.source.languages import detect
from tests.runtimes import versions
from tests.runtimes.process import FunctionProcess

ROOT = Path(__file__).resolve().parents[2]
PARSERS = Path(__file__).resolve().parent / "parsers"


GO_SETTINGS = {
    "CGO_ENABLED": "0",
    "GOFLAGS": go.FLAGS,
    "GOCACHE": str(Path(tempfile.gettempdir()) / "knative-lambda-go-cache"),
}
"""What Go is told in our images, and a cache of the tests' own, kept between runs."""
GO_PROGRAMS = ("optional/main.go", "plain/parser.go", "several/parser.go", "web/main.go")
"""The suite's parsers that are programs; `several` stands for all others. Benchmarks measure `plain`."""


@functools.cache
def fill_go_cache() -> None:
    """Have the standard library compiled: of processes that miss it each would do so, for half a minute."""
    cache = Path(GO_SETTINGS["GOCACHE"])
    cache.mkdir(exist_ok=True)
    with (cache / "tests.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        wrapper, environ = ROOT / "runtimes/go/wrapper", {**os.environ, **GO_SETTINGS}
        subprocess.run(["go", "build", "."], cwd=wrapper, env=environ, capture_output=True, check=True)


def add_wrapper(language: str, folder: Path) -> None:
    """Put a language's wrapper into a folder."""
    source = ROOT / "runtimes" / language / "wrapper"
    if language == "python":  # with its bytecode, to make which takes longer than a start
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
    programs: Path
    """Where the suite's own parsers are built, once for all processes of a run."""
    toolchain: str = "local"
    """As GOTOOLCHAIN has it."""
    language: str = "go"

    def missing(self) -> str:
        """Return why functions cannot run here, empty if they can."""
        return "" if shutil.which("go") else "go is not on the PATH"

    def start(self, parser: str, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of that name; all are built at once, with the first."""
        folder = self.programs / "go-parsers"
        with (self.programs / "go-parsers.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (folder / "bin").exists():
                self._build(PARSERS / "go", GO_PROGRAMS, folder)
            if not (folder / "bin" / parser).exists():
                (folder / "bin" / parser).symlink_to("several")
        return FunctionProcess([str(folder / "bin" / parser)], folder / "bin", env)

    def start_folder(self, source: Path, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of a folder that is a module."""
        folder = self.work / f"go-{source.name}"
        if not folder.exists():
            self._build(source, [detect([path.name for path in source.iterdir()]).entry], folder)
        return FunctionProcess([str(folder / "bin/function")], folder / "code", env)

    def _build(self, source: Path, entries: Sequence[str], folder: Path) -> None:
        """Build a module's functions into `bin` of a folder, as the image's first stage does."""
        shutil.copytree(source, folder / "code", dirs_exist_ok=True)
        wrapper = folder / "code" / go.GO_FOLDER
        code = {
            str(path.relative_to(source)): path.read_bytes() for path in source.rglob("*") if path.is_file()
        }
        shutil.copytree(
            ROOT / "runtimes/go/wrapper", wrapper, ignore=shutil.ignore_patterns("go.mod"), dirs_exist_ok=True
        )
        packages = []
        for entry in entries:
            program = go.program(code, entry)
            package = (folder / "code" / entry).parent
            name = "function" if package == folder / "code" else package.name
            target = package if program.in_code else wrapper / name
            target.mkdir(exist_ok=True)
            for file, data in program.generated.items():
                (target / file).write_bytes(data)
            packages.append(f"./{target.relative_to(folder / 'code')}")
        self._go(folder / "code", "build", "-ldflags=-s", "-o", f"{folder}/bin/", *packages)

    def _go(self, folder: Path, *arguments: str) -> None:
        fill_go_cache()
        done = subprocess.run(
            ["go", *arguments],
            cwd=folder,
            env={**os.environ, **GO_SETTINGS, "GOTOOLCHAIN": self.toolchain},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr


def toolchains(
    work: Path, names: Collection[str] = (), programs: Path | None = None
) -> dict[str, Interpreted | Compiled]:
    """Return all runtimes by language, with their folders in `work`, and shared ones in `programs`.

    `names`, such as python3.13, ask for other versions than those on the PATH. Raises Missing.
    """
    asked = {found[1]: found[2] for name in names if (found := re.fullmatch(r"([a-z]+)(\d.*)", name))}
    python = versions.python(asked["python"]) if "python" in asked else sys.executable
    node = versions.node(asked["nodejs"]) if "nodejs" in asked else "node"
    return {
        "python": Interpreted("python", (python, "-m", "wrapper"), work),
        "nodejs": Interpreted("nodejs", (node, "wrapper/main.js"), work),
        "go": Compiled(work, programs or work, versions.go(asked["go"]) if "go" in asked else "local"),
    }
