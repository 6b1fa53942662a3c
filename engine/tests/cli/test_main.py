"""Simple commands avoid importing the Pulumi SDK, which is slow to load."""

import subprocess
import sys

import pytest

from engine.tests.cli.conftest import SampleProject

RUN = "import sys; from engine.cli.main import main; main(sys.argv[1:]); sys.exit('pulumi' in sys.modules)"


@pytest.mark.parametrize(
    "words",
    [("config", "set", "size", "4"), ("config", "get", "size"), ("stack", "ls"), ("--help",)],
    ids=" ".join,
)
def test_simple_commands_do_not_import_pulumi(dev: SampleProject, words: tuple[str, ...]) -> None:
    dev.ok("config", "set", "size", "3")
    command = [sys.executable, "-c", RUN, *words]

    result = subprocess.run(command, cwd=dev.folder, env=dev.env | {"PYTHONPATH": sys.path[0]}, check=False)

    assert result.returncode == 0
