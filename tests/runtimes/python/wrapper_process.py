"""Runs a Python function with the wrapper, code and environment laid out as in its image."""

import subprocess
import sys
from pathlib import Path

from tests.runtimes.process import FunctionProcess
from tests.runtimes.toolchains import START_SCRIPT, add_wrapper, write

INSTALLED = ("site-packages/", "bin/")
"""Files below these are in the project's environment, which is made when there are any."""


class Function(FunctionProcess):
    """One wrapper process over files of a parser."""

    def __init__(
        self,
        folder: Path,
        files: dict[str, str],
        env: dict[str, str] | None = None,
        python: str = sys.executable,
    ) -> None:
        add_wrapper("python", folder)
        (folder / "code").mkdir()
        folders = {}
        if any(name.startswith(INSTALLED) for name in files):
            subprocess.run([python, "-m", "venv", "--without-pip", folder / "venv"], check=True)
            python = f"{folder}/venv/bin/python"
            (library,) = folder.glob("venv/lib/python*")
            folders = {"site-packages": library, "bin": folder / "venv"}
        for name, text in files.items():
            write(folders.get(name.partition("/")[0], folder / "code"), {name: text})
        super().__init__([*START_SCRIPT, python, "wrapper"], folder, env or {})
