"""Tests that a test fails when it times out, and that the other tests still run."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.long


REPO = Path(__file__).parents[1]
SLOW_REPORTS = """
import signal, time

def pytest_runtest_logreport(report):
    time.sleep(signal.getitimer(signal.ITIMER_REAL)[0] * 1.5)  # longer than the limit, if there is one
"""
TESTS = """
import time
import pytest

@pytest.fixture
def hangs():
    time.sleep(60)

@pytest.fixture
def hangs_afterwards():
    yield
    time.sleep(60)

@pytest.mark.timeout(0.2)
def test_function():
    time.sleep(60)

@pytest.mark.timeout(0.2)
def test_setup(hangs):
    pass

@pytest.mark.timeout(0.2)
def test_teardown(hangs_afterwards):
    pass

@pytest.mark.timeout(5)
def test_others():
    pass
"""


def test_timeout_fails_only_the_slow_test(tmp_path):
    (tmp_path / "conftest.py").write_text(SLOW_REPORTS)
    (tmp_path / "test_slow.py").write_text(TESTS)
    options = ["-c", "pyproject.toml", "-p", "tests.conftest", "-rA", "--tb", "no"]

    run = subprocess.run(
        [sys.executable, "-m", "pytest", *options, tmp_path], cwd=REPO, capture_output=True, text=True
    )

    results = re.findall(r"^([A-Z]+) \S+::(\w+)", run.stdout, re.MULTILINE)
    assert sorted(results) == [
        ("ERROR", "test_setup"),
        ("ERROR", "test_teardown"),
        ("FAILED", "test_function"),
        ("PASSED", "test_others"),
        ("PASSED", "test_teardown"),
    ], run.stdout + run.stderr
