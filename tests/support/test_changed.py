"""Tests that `make test-changed` selects the tests that a change can break, nearest first, and runs them."""

import os
import subprocess
import sys

import pytest

from tests.support.changed import AGREEMENT_TESTS, MAX_FILES, affected_tests, select_tests
from tests.support.git_files import ROOT, is_test_file


def test_direct_tests_come_before_indirect_tests():
    selected = affected_tests(["automation/functions/build_transitions.py"])

    assert selected.index("tests/automation/functions/test_deployments.py") < selected.index(
        "tests/automation/plans/test_approval_outcomes.py"
    )
    assert not any(path.startswith(("tests/emulator/", "tests/textfiles/")) for path in selected)


@pytest.mark.parametrize("name", ["storage", "platform"])
def test_own_test_comes_first(name):
    assert affected_tests([f"components/{name}.py"])[0] == f"tests/components/test_{name}.py"


def test_engine_tests_run_for_engine_and_dependencies():
    def runs(change: str) -> bool:
        return "engine/tests/storage/test_locks.py" in affected_tests([change])

    assert runs("engine/api.py")
    assert runs("kn_common/state_storage/locks.py")
    assert not runs("kn_common/textfiles/yaml.py")
    assert not runs("tests/conftest.py")


@pytest.mark.parametrize(
    ("change", "test"),
    [
        pytest.param(
            "local/emulator/builder/build_steps.py",
            "tests/emulator/builder/test_build_steps.py",
            id="a program",
        ),
        pytest.param("components/storage.py", "tests/components/test_platform.py", id="the Pulumi program"),
        pytest.param("runtimes/go/wrapper/routes.go", "tests/runtimes/test_routes.py", id="a runtime"),
        pytest.param("service/openapi.yaml", "tests/service/test_openapi_conformance.py", id="a document"),
        pytest.param("docs/reference/event-api.md", "tests/docs/test_events_page.py", id="a page"),
        pytest.param("tests/service/conftest.py", "tests/service/test_events.py", id="fixtures"),
        pytest.param("tests/docs/test_links.py", "tests/docs/test_links.py", id="a test"),
        pytest.param("local/processes.py", "tests/e2e/test_main_path.py", id="the local platform"),
    ],
)
def test_changed_files_that_are_read_started_or_shared_reach_their_tests(change, test):
    assert test in affected_tests([change])


def test_agreement_tests_exist():
    assert all(map(is_test_file, AGREEMENT_TESTS))


def test_generated_pages_come_before_the_nearest_tests():
    affected = affected_tests(["components/settings/functions.py"])

    selected = select_tests(affected)

    assert "tests/docs/test_generated_pages.py" not in affected[:10]
    assert selected[:2] == ["tests/docs/test_generated_pages.py", "tests/docs/test_settings_page.py"]
    assert affected[0] in selected
    assert len(selected) == MAX_FILES


def test_unaffected_agreement_tests_are_not_selected():
    assert select_tests(affected_tests(["tests/support/test_waiting.py"])) == [
        "tests/support/test_waiting.py"
    ]


SETUP = """
import time, types
from tests.support import changed

changed.MAX_FILES = 2
changed.list_changes = lambda since: ["change.py"]
changed.affected_tests = lambda changes: {files}
clock = types.SimpleNamespace(now=0)
changed.time = types.SimpleNamespace(monotonic=lambda: clock.now)
"""
PASSES = "def test_it(): pass"
SKIPS = "import pytest\ndef test_it(): pytest.skip('no tool')"
SLOW_IMPORT = "from selection import clock\nclock.now += 61\ndef test_it(): pass"
SLOW_TEST = "from selection import clock\ndef test_it(): clock.now += 61"


@pytest.fixture
def run_changed(tmp_path):
    """Run the plugin as if a change affected test files with these texts. Return its status and output."""

    def run(texts, *options):
        files = [f"test_{number}.py" for number in range(len(texts))]
        for file, text in zip(files, texts, strict=True):
            (tmp_path / file).write_text(text)
        (tmp_path / "test_unaffected.py").write_text(PASSES)
        (tmp_path / "selection.py").write_text(SETUP.format(files=files))
        plugins = ["-p", "xdist", "-p", "tests.support.changed", "-p", "selection"]
        variables = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        command = [sys.executable, "-m", "pytest", "-q", *plugins, *options]
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    return run


@pytest.mark.parametrize(
    ("texts", "options"),
    [
        pytest.param([SKIPS], [], id="skipped"),
        pytest.param([SKIPS], ["-n1"], id="skipped in a worker"),
        pytest.param([PASSES], ["-n1", "-k", "other"], id="deselected in a worker"),
    ],
)
def test_run_fails_if_no_test_ran(run_changed, texts, options):
    status, output = run_changed(texts, *options)

    assert status == pytest.ExitCode.NO_TESTS_COLLECTED, output
    assert "none of the selected tests ran" in output


def test_run_passes_if_only_one_worker_ran_a_test(run_changed):
    status, output = run_changed([SKIPS, PASSES], "-n2", "--dist=loadfile")

    assert status == 0, output
    assert "1 passed, 1 skipped" in output


def test_minute_starts_after_the_imports_and_left_out_files_are_counted(run_changed):
    status, output = run_changed([SLOW_TEST, SLOW_IMPORT, PASSES])

    assert status == 0, output
    assert "1 passed, 1 skipped" in output
    assert "Affected test files: 3. Selected: 2. Ran: 1. Left out: 2." in output


def test_change_that_affects_no_test_runs_none(run_changed):
    status, output = run_changed([])

    assert status == pytest.ExitCode.USAGE_ERROR
    assert "affect no test" in output
    assert "passed" not in output
