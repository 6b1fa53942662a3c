"""Tests that no child process outlives the local platform's CLI."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.runtimes.toolchains import GO_SETTINGS
from tests.support.on_the_path import needs
from tests.support.waiting import eventually

ROOT = Path(__file__).resolve().parents[3]
COMMAND = ("-m", "local")
WITH_DEPENDENCIES = ("block-summary", "block-age-nodejs", "block-size-go")
"""One example per language. tests/runtimes/test_examples.py checks the others."""
WITH_EXAMPLES = """
import sys
from pathlib import Path
from local import __main__, commands
commands.EXAMPLES = Path(sys.argv.pop(1))
sys.exit(__main__.main())
"""


def descendants(pid: int) -> list[psutil.Process]:
    return psutil.Process(pid).children(recursive=True)


def wait_until_gone(processes, seconds: float = 30) -> list[psutil.Process]:
    return psutil.wait_procs(processes, timeout=seconds)[1]


def start_demo(work: Path, *command: str, flags: tuple[str, ...] = ()) -> subprocess.Popen:
    return subprocess.Popen(
        [sys.executable, *(command or COMMAND), "--work", str(work), "demo", *flags],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={**os.environ, "PYTHONUNBUFFERED": "1", "GOCACHE": GO_SETTINGS["GOCACHE"]},
    )


def wait_for_children(demo: subprocess.Popen, count: int, seconds: float = 100) -> list[psutil.Process]:
    def list_children():
        assert demo.poll() is None, demo.stdout.read()
        return descendants(demo.pid)

    def kill_and_read_output():
        demo.kill()
        return demo.stdout.read()

    return eventually(
        list_children, seconds, until=lambda found: len(found) >= count, describe=kill_and_read_output
    )


@pytest.mark.long
def test_demo_succeeds_and_leaves_no_process(tmp_path):
    examples = tmp_path / "examples"
    examples.mkdir()
    for name in WITH_DEPENDENCIES:
        (examples / name).symlink_to(ROOT / "examples" / name)

    with start_demo(tmp_path, "-c", WITH_EXAMPLES, str(examples)) as demo:
        children = wait_for_children(demo, 2)
        output = demo.stdout.read()
        status = demo.wait(timeout=100)

    assert status == 0, output
    assert "duration of each phase" in output
    assert '{"block": 7, "total": 42}' in output
    assert "all results are correct" in output
    skipped = "".join(line for line in output.splitlines() if line.startswith("  skipped "))
    assert [
        name for name in WITH_DEPENDENCIES if f"{name} returned" not in output and name not in skipped
    ] == []
    assert wait_until_gone(children) == []


@pytest.mark.long
@needs("pulumi", "pulumi-resource-kubernetes")
def test_demo_succeeds_with_automation_api(tmp_path):
    (examples := tmp_path / "examples").mkdir()
    (examples / "hello").symlink_to(ROOT / "examples" / "hello")

    with start_demo(tmp_path, "-c", WITH_EXAMPLES, str(examples), flags=("--engine=automation-api",)) as demo:
        output = demo.stdout.read()

    assert (demo.returncode, "all results are correct" in output) == (0, True), output


def test_automation_api_without_pulumi_says_what_to_install(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))

    with start_demo(tmp_path, flags=("--engine=automation-api",)) as demo:
        output = demo.stdout.read()

    assert (demo.returncode, "install Pulumi's CLI" in output, "Traceback" in output) == (1, True, False), (
        output
    )


@pytest.mark.long
def test_killing_cli_kills_its_children(tmp_path):
    with start_demo(tmp_path) as demo:
        children = wait_for_children(demo, 2)
        demo.send_signal(signal.SIGKILL)
        demo.wait(timeout=10)
    assert wait_until_gone(children) == []
