"""Builds the wheel, and installs it into a clean virtual environment."""

import subprocess
import sys
from pathlib import Path

from tests.kn_lambda.cli_helpers import ROOT, CliResult, write_files

UV = Path(sys.executable).with_name("uv")


def build_wheel(folder, source=ROOT):
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(folder)]
    subprocess.run(build, cwd=source, check=True, capture_output=True)
    (wheel,) = folder.glob("*.whl")
    return wheel


class Installed:
    """A virtual environment with the package, plus a home and a working folder."""

    def __init__(self, folder, requirement):
        python = write_files(folder, "home/.keep elsewhere/.keep") / "env/bin/python"
        subprocess.run([UV, "venv", "--quiet", "--python", sys.executable, folder / "env"], check=True)
        subprocess.run([UV, "pip", "install", "--quiet", "--python", python, requirement], check=True)
        (self.packages,) = folder.glob("env/lib/python*/site-packages")
        # Without other languages' tools, whose examples would be built as well.
        variables = {"PATH": f"{python.parent}:/usr/bin:/bin", "HOME": str(folder / "home")}
        self.place = {"env": variables, "cwd": folder / "elsewhere", "text": True}

    def run(self, *words):
        done = subprocess.run(["kn-lambda", *words], capture_output=True, check=False, **self.place)
        return CliResult(done.returncode, done.stdout, done.stderr)
