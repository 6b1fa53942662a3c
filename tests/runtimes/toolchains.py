"""Starts a function from a folder in each of the three runtimes."""

import contextlib
import fcntl
import functools
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from automation.source import go, go_programs
from automation.source.code import in_memory
from automation.source.languages import detect
from tests.runtimes import versions
from tests.runtimes.process import FunctionProcess

ROOT = Path(__file__).resolve().parents[2]
PARSERS = Path(__file__).resolve().parent / "parsers"
START_SCRIPT = ("/bin/sh", "wrapper/start.sh")
GO_WRAPPER = ROOT / "runtimes/go/wrapper"
PATCHED_BUILD = ["sh", str(GO_WRAPPER / go.PATCHED_GO), "build"]
GO_SETTINGS = {
    "CGO_ENABLED": "0",
    "GOFLAGS": go.FLAGS,
    "GOCACHE": str(Path(tempfile.gettempdir()) / "knative-lambda-go-cache"),
}
"""The Go settings of our images, plus a build cache that persists between test runs."""
GO_PROGRAMS = {"web": "web/parser.go", "plain": "plain/parser.go"}
"""The suite's parsers that are programs; `several` stands for all others. Benchmarks measure `plain`."""
GO_BUILDS = Path(GO_SETTINGS["GOCACHE"]) / "builds"
"""Finished builds, by the digest of their inputs. Go's own cache does not keep the output of the linker."""
_UNUSED_BUILD_SECONDS = 24 * 3600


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
        command = (*START_SCRIPT, *self.command)
        return FunctionProcess(command, self.lay_out(source), {"PATH": self.search_path, **env})

    @property
    def search_path(self) -> str:
        """The PATH on which a start command finds the selected version as `python` or `node`."""
        if self.command[0] in (sys.executable, "node"):
            return os.environ["PATH"]
        return os.pathsep.join((str(Path(self.command[0]).resolve().parent), os.environ["PATH"]))

    def lay_out(self, source: Path) -> Path:
        """Return a folder with the wrapper and a copy of this code."""
        folder = self.work / f"{self.language}-{source.parent.name}-{source.name}"
        if not folder.exists():
            shutil.copytree(source, folder / "code", ignore=shutil.ignore_patterns("__pycache__"))
            add_wrapper(self.language, folder)
        return folder


@dataclass
class Compiled:
    """Go: wrapper and code become one program, as in the image's first stage."""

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
        folder = self._build_function(PARSERS / "go", GO_PROGRAMS.get(parser, "several/parser.go"))
        return FunctionProcess(self._launch_command(folder), folder / "bin", {"PARSER": parser, **env})

    def start_folder(self, source: Path, env: Mapping[str, str]) -> FunctionProcess:
        """Start the parser of a folder that is a module."""
        entry, start = _plan_start(source)
        if start:
            folder = self.build_programs(source)
            return FunctionProcess([str(folder / "proxy"), *start.arguments], folder / "code", env)
        folder = self._build_function(source, entry)
        return FunctionProcess(self._launch_command(folder), folder / "code", env)

    def _launch_command(self, function_folder: Path) -> list[str]:
        def build(folder: Path) -> None:
            self._compile(["go", "build"], GO_WRAPPER / go.GO_LAUNCHER_PACKAGE, folder / "launcher")

        return [str(self._build_once(build, "launcher") / "launcher"), str(function_folder / "bin/function")]

    def build_test(self, file: Path) -> Path:
        """Compile a test file as part of the wrapper's package, and return the program."""

        def build(folder: Path) -> None:
            package = shutil.copytree(GO_WRAPPER, folder / "wrapper")
            shutil.copy(file, package)
            self._compile(["go", "test", "-c", "-vet=off"], package, folder / "test")

        return self._build_once(build, file.read_bytes()) / "test"

    @functools.cached_property
    def version(self) -> str:
        """The version and the platform, as `go version` prints them."""
        return subprocess.check_output(["go", "version"], env=self._environment(), text=True)

    def build_proxy(self) -> Path:
        """Return the program that runs other programs."""

        def build(folder: Path) -> None:
            self._compile(PATCHED_BUILD, GO_WRAPPER / go.GO_PROXY_PACKAGE, folder / "proxy")

        return self._build_once(build) / "proxy"

    def build_programs(self, source: Path) -> Path:
        """Return a folder with the proxy, and a module's programs in `bin`."""
        _, start = _plan_start(source)
        assert start is not None

        def build(folder: Path) -> None:
            code = shutil.copytree(source, folder / "code")
            os.link(self.build_proxy(), folder / "proxy")
            for name, package in start.packages.items():
                self._compile(PATCHED_BUILD, code / package, folder / "bin" / name)

        return self._build_once(build, _read_files(source), start.packages)

    def _build_function(self, source: Path, entry: str) -> Path:
        """Return a folder with a module's function in `bin`, built as in the image's first stage."""
        files = _read_files(source)
        program = go.program(files, entry)

        def build(folder: Path) -> None:
            code = shutil.copytree(source, folder / "code")
            shutil.copytree(GO_WRAPPER, code / go.GO_FOLDER, ignore=shutil.ignore_patterns("go.mod"))
            package = (code / entry).parent if program.in_code else code / go.GO_FOLDER / "function"
            package.mkdir(exist_ok=True)
            (package / go.GO_MAIN).write_text(program.main)
            self._compile(["go", "build"], package, folder / "bin/function")

        return self._build_once(build, files, entry, program.main)

    def _build_once(self, build: Callable[[Path], None], *inputs: object) -> Path:
        """Return the folder that `build` fills, or that it has filled from the same inputs before."""
        key = repr((self.version, GO_SETTINGS, _hash_build_tools(), inputs))
        folder = GO_BUILDS / hashlib.sha256(key.encode()).hexdigest()
        if not folder.exists():
            GO_BUILDS.mkdir(parents=True, exist_ok=True)
            _delete_unused_builds()
            with tempfile.TemporaryDirectory(dir=GO_BUILDS) as staging:
                build(Path(staging))
                with contextlib.suppress(OSError):  # another process has finished the same build
                    Path(staging).rename(folder)
        os.utime(folder)
        return folder

    def _compile(self, command: list[str], package: Path, target: Path) -> None:
        command, env = [*command, "-ldflags=-s", "-o", str(target), "."], self._environment()
        with go_cache_lock():
            done = subprocess.run(command, cwd=package, env=env, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr

    def _environment(self) -> dict[str, str]:
        return {**os.environ, **GO_SETTINGS, "GOTOOLCHAIN": self.toolchain}


def _plan_start(source: Path) -> tuple[str, go_programs.Start | None]:
    """Return a module's entry file, and how its program starts if it has one."""
    code = in_memory(_read_files(source))
    entry = detect(code).entry
    return entry, go_programs.plan_start(code, entry)


def _read_files(folder: Path) -> dict[str, bytes]:
    paths = sorted(path for path in folder.rglob("*") if path.is_file())
    return {str(path.relative_to(folder)): path.read_bytes() for path in paths}


@functools.cache
def _hash_build_tools() -> str:
    """Return a digest of the wrapper and of this file, which has the build commands."""
    return hashlib.sha256(repr(_read_files(GO_WRAPPER)).encode() + Path(__file__).read_bytes()).hexdigest()


def _delete_unused_builds() -> None:
    for folder in GO_BUILDS.iterdir():
        with contextlib.suppress(OSError):  # another process is deleting it
            if folder.stat().st_mtime < time.time() - _UNUSED_BUILD_SECONDS:
                shutil.rmtree(folder)


def toolchains(work: Path, names: Collection[str] = ()) -> dict[str, Interpreted | Compiled]:
    """Return all runtimes by language, with the folders of the interpreted ones in `work`.

    `names`, such as `python3.13` or `default`, ask for other versions than those on the PATH. Raises Missing.
    """
    requested = versions.parse_names(names)
    python = versions.python(requested["python"]) if "python" in requested else sys.executable
    node = versions.node(requested["nodejs"]) if "nodejs" in requested else "node"
    return {
        "python": Interpreted("python", (python, "-m", "wrapper"), work),
        "nodejs": Interpreted("nodejs", (node, "wrapper/main.js"), work),
        "go": Compiled(versions.go(requested["go"]) if "go" in requested else "local"),
    }
