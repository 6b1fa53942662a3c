"""How long a small Python project's first build takes, beside `pip install` of its only package alone.

Both take it from the index that pip is set to, in turns, so that the machine's day does not count. Another
function was built before, as in any environment that is a minute old.
"""

import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from automation.builds import preparation
from automation.source import build_context
from automation.source.base_images import Toolchain
from automation.source.code import held
from tests.emulator.builder.conftest import BASE, REPO, Builder

ROUNDS = 5
PROJECT = {
    "parser.py": "import idna\n\ndef handler(event):\n    return idna.__version__\n",
    "requirements.txt": "idna==3.10  # NUMBER\n",
}


def measure() -> dict[str, float]:
    """Return the seconds of both, and how many times as long the build takes."""
    with tempfile.TemporaryDirectory(prefix="bench-installs-") as folder:
        builder = Builder(Path(folder))
        archive = Path(folder) / "context.tar.gz"
        build = [*builder.command(f"tar://{archive}"), "--cache=true"]
        build.append("--destination=registry.test/one:1")
        python = next(builder.cache.glob("python/*/bin/python"))
        alone = [str(python), "-m", "pip", "install", "--no-cache-dir", "--disable-pip-version-check"]
        alone += ["--requirement", str(Path(folder) / "requirements.txt")]
        (Path(folder) / "requirements.txt").write_text(PROJECT["requirements.txt"])

        environ = {key: text for key, text in builder.environ.items() if not key.startswith("PIP_")}

        def run(command: list[str]) -> None:
            subprocess.run(command, env=environ, check=True, capture_output=True)

        archive.write_bytes(_context(-1))
        run(build)
        seconds: dict[str, list[float]] = {"build": [], "pip": []}
        for number in range(ROUNDS):
            archive.write_bytes(_context(number))
            target = [f"--target={folder}/alone-{number}"]
            seconds["pip"].append(_timed(lambda target=target: run([*alone, *target])))
            seconds["build"].append(_timed(lambda: run(build)))
    found = {f"python_{name}_s": round(statistics.median(each), 2) for name, each in seconds.items()}
    return {**found, "python_build_per_pip": round(found["python_build_s"] / found["python_pip_s"], 2)}


def _timed(work: Callable[[], None]) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def _context(number: int) -> bytes:
    """Return the build context of a project whose packages no other has."""
    code = held({path: text.replace("NUMBER", str(number)).encode() for path, text in PROJECT.items()})
    wrapper = preparation.read(REPO / "runtimes" / "python" / "wrapper")
    runtime = build_context.Runtime(wrapper=wrapper, tools=Toolchain(base_image=BASE))
    with build_context.assemble(code, runtime, build_context.detect(code)).archive as archive:
        return archive.read()
