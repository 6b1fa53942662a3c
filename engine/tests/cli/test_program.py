"""The project's program, run in this process."""

import json
import os
import sys
from pathlib import Path

import pytest

from engine.tests.cli.conftest import SampleProject


def test_reports_missing_program(dev: SampleProject) -> None:
    (dev.folder / "__main__.py").unlink()

    result = dev.run("preview")

    assert result.code == 2
    assert "no program found at" in result.err


@pytest.mark.long
def test_program_traceback_requires_verbose(dev: SampleProject) -> None:
    dev.write("__main__.py", "def declare():\n    raise ValueError('no such size')\n\ndeclare()\n")

    result = dev.run("preview")
    traced = dev.run("preview", "--verbose")

    assert result.code == 1
    assert "no such size" in result.out
    assert "at __main__.py, line 2, in declare: raise ValueError('no such size')" in result.err
    assert "Traceback" not in result.err
    assert "Traceback" in traced.err


@pytest.mark.long
def test_only_nonzero_program_exit_fails(dev: SampleProject) -> None:
    dev.write("__main__.py", "import sys, pulumi\npulumi.export('x', 1)\nsys.exit()\n")
    assert "x: 1" in dev.ok("preview")

    dev.write("__main__.py", "import sys\nsys.exit(3)\n")
    result = dev.run("preview")

    assert result.code == 1
    assert "the program exited with sys.exit(3)" in result.out


@pytest.mark.long
def test_each_run_reimports_project_modules(dev: SampleProject) -> None:
    dev.write("__main__.py", "import pulumi\nimport inner.values\npulumi.export('x', inner.values.X)\n")
    dev.write("inner/__init__.py", "")
    dev.write("inner/values.py", "X = 'first'\n")
    dev.ok("up", "--yes")
    dev.write("inner/values.py", "X = 'the second'\n")

    dev.ok("up", "--yes")

    assert dev.ok("stack", "output", "x") == "the second\n"


@pytest.mark.long
def test_program_runs_in_its_folder_and_restores_process(dev: SampleProject) -> None:
    dev.write("Pulumi.yaml", "name: shop\nruntime: {name: python}\nmain: app/\n")
    dev.write("app/teas.py", "")
    text = "import os, sys, pulumi, teas\npulumi.export('seen', [os.getcwd(), sys.path[0]])\n"
    folder = dev.write("app/__main__.py", text).parent
    before = (os.getcwd(), list(sys.path), list(sys.argv), "teas" in sys.modules)

    dev.ok("up", "--yes", "--skip-preview")

    seen = json.loads(dev.ok("stack", "output", "seen"))
    assert [Path(path).resolve() for path in seen] == [folder.resolve()] * 2
    assert (os.getcwd(), sys.path, sys.argv, "teas" in sys.modules) == before
