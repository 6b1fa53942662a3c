"""Tests that a crashed worker loses no test results, and that fixtures are always torn down."""

import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

pytestmark = pytest.mark.long


REPO = Path(__file__).parents[1]
FIXTURE = """
import os, pathlib, time
import pytest

HERE = pathlib.Path(__file__).parent

@pytest.fixture(scope="session", autouse=True)
def platform():
    (HERE / f"{os.getpid()}.runs").touch()
    yield
    (HERE / f"{os.getpid()}.runs").unlink()
"""
DYING = """
import os

def test_before(): pass
def test_deadly(): os._exit(1)
def test_after(): pass
"""
LONG = """
import pathlib, time

def test_long():
    pathlib.Path(__file__).with_suffix(".begun").touch()
    time.sleep(60)
"""
OTHERS = """
def test_right(): pass
def test_wrong(): assert False, "on purpose"
"""
LEAKING = """
import pytest

@pytest.fixture(scope="session")
def leaking():
    yield
    assert False, "left behind"

def test_last(leaking): pass
"""


def start_pytest(folder: Path, files: dict[str, str], *options: str) -> subprocess.Popen:
    for name, text in {"conftest.py": FIXTURE, **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    base_options = ["-c", "pyproject.toml", "-p", "tests.workers", "--workers", "2", "-rA", "--tb", "short"]
    return subprocess.Popen(
        [sys.executable, "-m", "pytest", *base_options, *options, folder],
        cwd=REPO,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.default_int_handler),
    )


def test_crashed_worker_fails_only_its_tests(tmp_path):
    files = {"one/a/test_dying.py": DYING, "one/b/test_others.py": OTHERS, "two/test_leaking.py": LEAKING}
    with start_pytest(tmp_path, files) as run:
        output = run.stdout.read()

    assert run.returncode == 1
    assert sorted(re.findall(r"^([A-Z]+) \S+::(\w+)(?: - (.*))?", output, re.MULTILINE)) == [
        ("ERROR", "test_last", "AssertionError: left behind"),
        ("FAILED", "test_after", "its process had ended before"),
        ("FAILED", "test_deadly", "its process ended with status 1"),
        ("FAILED", "test_wrong", "AssertionError: on purpose"),
        ("PASSED", "test_before", ""),
        ("PASSED", "test_last", ""),
        ("PASSED", "test_right", ""),
    ], output


def test_exitfirst_does_not_wait_for_reports(tmp_path):
    wrong = "import time\ndef test_wrong(): time.sleep(0.5); assert False"
    noisy = "import time\ndef test_noisy(): time.sleep(1); print('a lot' * 100_000); assert False"
    with start_pytest(tmp_path, {"test_noisy.py": noisy, "test_wrong.py": wrong}, "-x") as run:
        output = run.stdout.read()

    assert run.returncode == 1
    assert "stopping after 1 failures" in output


def test_interrupt_tears_down_fixtures_in_all_workers(tmp_path):
    with start_pytest(tmp_path, {"test_one.py": LONG, "test_two.py": LONG}) as run:
        while len(list(tmp_path.glob("*.begun"))) < 2:
            assert run.poll() is None, run.stdout.read()
            time.sleep(0.05)
        os.killpg(run.pid, signal.SIGINT)
        run.stdout.read()

    assert run.returncode == 2
    assert not list(tmp_path.glob("*.runs"))
