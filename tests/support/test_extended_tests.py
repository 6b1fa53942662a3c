"""Tests which extended tests a change selects, and that each belongs to a folder."""

import subprocess
import sys

import pytest

from tests.support.extended_tests import PREFIXES_BY_FOLDER, list_orphans, select_files
from tests.support.git_files import ROOT, is_test_file, list_files
from tests.support.release_tools import STEPS_BY_EXTENDED_TEST


def select(*changes):
    return {file for files in select_files(changes).values() for file in files}


def test_table_names_only_paths_that_exist():
    files = list_files()
    test_files = list(filter(is_test_file, files))
    prefixes = {prefix for prefixes in PREFIXES_BY_FOLDER.values() for prefix in prefixes}

    assert [key for key in PREFIXES_BY_FOLDER if not any(file.startswith(key) for file in files)] == []
    assert [prefix for prefix in prefixes if not any(file.startswith(prefix) for file in test_files)] == []
    assert set(STEPS_BY_EXTENDED_TEST) <= set(test_files)


def test_every_source_file_has_an_entry():
    packages = [path.parent.name for path in ROOT.glob("*/__init__.py") if path.parent.name != "benchmarks"]
    sources = [file for file in list_files(*packages) if not file.startswith(("tests/", "runtimes/"))]

    assert sources
    assert [file for file in sources if not file.startswith(tuple(PREFIXES_BY_FOLDER))] == []


@pytest.mark.long  # the gate makes the same check when it plans its run
def test_every_extended_test_belongs_to_a_folder():
    options = ["--collect-only", "--quiet", "--rootdir=.", "--tier=extended", "tests", "engine/tests"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options], cwd=ROOT, capture_output=True, text=True
    )
    files = {line.partition("::")[0] for line in done.stdout.splitlines() if ".py::" in line}

    assert done.returncode == 0, done.stdout[-2000:]
    assert list_orphans(files) == []


def test_only_the_deepest_folder_applies():
    selected = select("engine/aws/schema.py")

    assert "engine/tests/aws/test_types.py" in selected
    assert all(file.startswith("engine/tests/aws/") for file in selected)


def test_new_folder_gets_the_tests_of_its_parent():
    assert select("automation/new/module.py") == select("automation/app.py") != set()


def test_several_changes_add_up():
    doctor, monitor = "doctor/capacity.py", "monitor/caller.py"

    assert select(doctor, monitor) == select(doctor) | select(monitor) != select(doctor)


@pytest.mark.parametrize("file", ["tests/rabbitmq/test_notifi.py", "engine/tests/test_kills.py"])
def test_test_file_selects_only_itself(file):
    assert select(file) == {file}


@pytest.mark.parametrize(
    ("helper", "test"),
    [
        ("tests/rabbitmq/conftest.py", "tests/rabbitmq/test_notifi.py"),
        ("tests/runtimes/parsers/python/new/parser.py", "tests/runtimes/test_invoker.py"),
        ("engine/tests/aws/conftest.py", "engine/tests/aws/test_types.py"),
    ],
)
def test_helper_selects_the_tests_of_its_folder(helper, test):
    selected = select(helper)

    assert test in selected
    assert {file.rpartition("/")[0] for file in selected} == {test.rpartition("/")[0]}


@pytest.mark.parametrize("change", ["docs/index.md", "tests/rabbitmq/test_deleted.py"])
def test_change_without_extended_tests_selects_none(change):
    assert select(change) == set()
