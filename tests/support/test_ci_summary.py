"""Tests what makes a CI run fail, on the reports of real pytest runs."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import ci_summary

ROOT = Path(__file__).parents[2]
HEADER = """
import itertools
import pytest

attempts = itertools.count()

def test_passes():
    pass
"""
FAILS_ONCE = "def test_fails_once():\n    assert next(attempts)\n"
SKIPS = """
@pytest.mark.parametrize("number", range(3))
def test_skips(number):
    pytest.skip("no tool")
"""


@pytest.fixture
def run_ci(tmp_path, capsys):
    """Run tests with the project's configuration. Return pytest's output, and CI's status and summary."""

    def run(tests, *summary_options):
        (tmp_path / "test_sample.py").write_text(HEADER + tests)
        report = tmp_path / "sample.xml"
        options = ["-c", "pyproject.toml", "-p", "tests.conftest", "--numprocesses=1"]
        command = [sys.executable, "-m", "pytest", *options, f"--junitxml={report}", tmp_path]
        output = subprocess.run(command, cwd=ROOT, capture_output=True, text=True).stdout
        status = ci_summary.main([str(report), *summary_options])
        return output, status, capsys.readouterr().out.splitlines()

    return run


@pytest.mark.long
def test_only_a_test_that_downloads_is_retried(run_ci):
    downloading = "@pytest.mark.downloads\ndef test_downloads():\n    assert next(attempts) > 1\n"

    output, status, summary = run_ci(FAILS_ONCE + downloading)

    assert (status, summary[-1]) == (1, "2 passed, 1 failed, 0 skipped"), output
    assert summary[0].endswith("::test_fails_once")
    assert "\nRERUN " in output


@pytest.mark.long
def test_unlisted_skip_fails_the_run(run_ci):
    output, status, summary = run_ci(SKIPS, "--allow-skip=no")

    assert (status, summary[-1]) == (1, "1 passed, 3 failed, 0 skipped")
    assert summary[0] == "failed: 3 skipped for a reason that .ci/run does not allow: no tool"
    assert [line for line in output.splitlines() if "no tool" in line] == ["3 skipped: no tool"]


def test_unknown_target_is_rejected_before_any_step():
    done = subprocess.run([ROOT / ".ci/run", "lint", "test-nodes"], capture_output=True, text=True)

    assert done.returncode == 2
    assert done.stdout == ""
    assert "unknown target 'test-nodes'" in done.stderr
    assert " test-node " in done.stderr


PASSED = '<testcase classname="a" name="one"/>'
SKIPPED = '<testcase classname="a" name="two"><skipped message="no tool"/></testcase>'
TEARDOWN_FAILED = '<testcase classname="a" name="one"><error/></testcase>'


@pytest.mark.parametrize(
    ("report", "options", "status", "last_line"),
    [
        pytest.param(f"<s>{PASSED}{SKIPPED}</s>", [], 0, "1 passed, 0 failed, 1 skipped", id="allowed skip"),
        pytest.param(f"<s>{SKIPPED}</s>", [], 1, "0 passed, 1 failed, 1 skipped", id="nothing ran"),
        pytest.param(
            f"<s>{PASSED}{TEARDOWN_FAILED}</s>", [], 1, "0 passed, 2 failed, 0 skipped", id="teardown"
        ),
        pytest.param(f"<s>{PASSED}", [], 1, "0 passed, 1 failed, 0 skipped", id="truncated report"),
        pytest.param(
            f"<s>{PASSED}{SKIPPED}</s>",
            ["--collected=2"],
            0,
            "1 passed, 0 failed, 1 skipped",
            id="whole tier",
        ),
        pytest.param(
            f"<s>{PASSED}</s>", ["--collected=2"], 1, "1 passed, 1 failed, 0 skipped", id="omitted test"
        ),
        pytest.param(
            f"<s>{PASSED}{SKIPPED}</s>",
            ["--collected=1"],
            1,
            "1 passed, 1 failed, 1 skipped",
            id="extra test",
        ),
        pytest.param(
            f"<s>{PASSED}<testcase/></s>",
            ["--collected=2"],
            1,
            "1 passed, 1 failed, 0 skipped",
            id="interrupted test",
        ),
        pytest.param(None, [], 1, "0 passed, 1 failed, 0 skipped", id="missing report"),
        pytest.param(
            f"<s>{PASSED}</s>", ["--failed-step=lint"], 1, "1 passed, 1 failed, 0 skipped", id="step"
        ),
    ],
)
def test_status_and_last_line(report, options, status, last_line, tmp_path, capsys):
    path = tmp_path / "report.xml"
    if report:
        path.write_text(report)

    assert ci_summary.main([str(path), "--allow-skip=no tool", *options]) == status
    assert capsys.readouterr().out.splitlines()[-1] == last_line


@pytest.mark.parametrize(("exempt_target", "status"), [("passed", 1), ("skipped", 0)])
def test_each_target_must_pass_a_test_unless_it_is_exempt(exempt_target, status, tmp_path):
    (tmp_path / "passed.xml").write_text(f"<s>{PASSED}</s>")
    (tmp_path / "skipped.xml").write_text(f"<s>{SKIPPED}</s>")
    options = ["--allow-skip=no tool", f"--may-skip-all={exempt_target}"]

    assert ci_summary.main([*map(str, tmp_path.glob("*.xml")), *options]) == status
