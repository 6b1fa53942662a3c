"""A Python function as in its image: the wrapper, the parser's code and its environment side by side."""

import atexit
import compileall
import functools
import shutil
import sys
import tempfile
import venv
from collections.abc import Callable
from pathlib import Path

from tests.runtimes.process import EVENT, PATIENCE_SECONDS, FunctionProcess

__all__ = ["EVENT", "PATIENCE_SECONDS", "Function", "Start"]

WRAPPER = Path(__file__).resolve().parents[3] / "runtimes" / "python" / "wrapper"
INSTALLED = ("site-packages/", "bin/")
"""Files below these are in the project's environment, which is made when there are any."""


@functools.cache
def _compiled() -> tempfile.TemporaryDirectory[str]:
    """Return a copy of the wrapper with its bytecode, to make which takes longer than a start."""
    folder = tempfile.TemporaryDirectory(prefix="wrapper-")
    atexit.register(folder.cleanup)
    shutil.copytree(WRAPPER, folder.name, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True)
    compileall.compile_dir(folder.name, quiet=1)
    return folder


class Function(FunctionProcess):
    """One wrapper process over files of a parser."""

    def __init__(self, folder: Path, files: dict[str, str], env: dict[str, str] | None = None) -> None:
        shutil.copytree(_compiled().name, folder / "wrapper")
        (folder / "code").mkdir()
        python, places = sys.executable, {}
        if any(name.startswith(INSTALLED) for name in files):
            venv.EnvBuilder(symlinks=True).create(folder / "venv")
            python = f"{folder}/venv/bin/python"
            (library,) = folder.glob("venv/lib/python*")
            places = {"site-packages": library, "bin": folder / "venv"}
        for name, text in files.items():
            path = places.get(name.partition("/")[0], folder / "code") / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o755 if text.startswith("#!") else 0o644)
        super().__init__([python, "wrapper"], folder, env or {})


Start = Callable[..., Function]
