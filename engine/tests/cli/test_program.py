"""The project's program, run in this process."""

import json
import os
import sys
from pathlib import Path

import pytest

from engine.tests.cli.conftest import Shop


def test_a_missing_program_is_named(dev: Shop) -> None:
    (dev.folder / "__main__.py").unlink()

    ended = dev.run("preview")

    assert ended.code == 2
    assert "no program found at" in ended.err


@pytest.mark.long
def test_an_exception_of_the_program_is_located_and_traced_only_on_request(dev: Shop) -> None:
    dev.write("__main__.py", "def declare():\n    raise ValueError('no such size')\n\ndeclare()\n")

    ended = dev.run("preview")
    traced = dev.run("preview", "--verbose")

    assert ended.code == 1
    assert "no such size" in ended.out
    assert "at __main__.py, line 2, in declare: raise ValueError('no such size')" in ended.err
    assert "Traceback" not in ended.err
    assert "Traceback" in traced.err


@pytest.mark.long
def test_a_program_may_end_itself_early_and_with_a_code_it_has_failed(dev: Shop) -> None:
    dev.write("__main__.py", "import sys, pulumi\npulumi.export('x', 1)\nsys.exit()\n")
    assert "x: 1" in dev.ok("preview")

    dev.write("__main__.py", "import sys\nsys.exit(3)\n")
    ended = dev.run("preview")

    assert ended.code == 1
    assert "the program exited with sys.exit(3)" in ended.out


@pytest.mark.long
def test_each_run_imports_the_projects_modules_afresh(dev: Shop) -> None:
    dev.write("__main__.py", "import pulumi\nimport inner.values\npulumi.export('x', inner.values.X)\n")
    dev.write("inner/__init__.py", "")
    dev.write("inner/values.py", "X = 'first'\n")
    dev.ok("up", "--yes")
    dev.write("inner/values.py", "X = 'the second'\n")

    dev.ok("up", "--yes")

    assert dev.ok("stack", "output", "x") == "the second\n"


@pytest.mark.long
def test_the_program_runs_in_its_own_folder_and_leaves_the_process_as_it_was(dev: Shop) -> None:
    dev.write("Pulumi.yaml", "name: shop\nruntime: {name: python}\nmain: app/\n")
    dev.write("app/teas.py", "")
    text = "import os, sys, pulumi, teas\npulumi.export('seen', [os.getcwd(), sys.path[0]])\n"
    folder = dev.write("app/__main__.py", text).parent
    before = (os.getcwd(), list(sys.path), list(sys.argv), "teas" in sys.modules)

    dev.ok("up", "--yes", "--skip-preview")

    seen = json.loads(dev.ok("stack", "output", "seen"))
    assert [Path(path).resolve() for path in seen] == [folder.resolve()] * 2
    assert (os.getcwd(), sys.path, sys.argv, "teas" in sys.modules) == before
