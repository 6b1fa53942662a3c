"""Runs the CLI as a subprocess, with and without a terminal."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import sys
import termios
import time
from pathlib import Path

import pytest

from engine.tests.cli.conftest import SampleProject

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[3]
RUNNER = (sys.executable, "-m", "engine.tests.cli.runner")
TIMEOUT_SECONDS = 90.0


def environment(shop: SampleProject, **overrides: str) -> dict[str, str]:
    inherited = {key: value for key, value in os.environ.items() if key not in ("CI", "COLUMNS", "LINES")}
    return {**inherited, **shop.env, "PYTHONPATH": str(ROOT), "TERM": "xterm", **overrides}


class Screen:
    """A process on a pseudo-terminal."""

    def __init__(self, shop: SampleProject, *argv: str, **env: str) -> None:
        self.shown = ""
        pid, self._terminal = pty.fork()
        if pid == 0:
            os.execvpe(RUNNER[0], [*RUNNER, *argv, "--cwd", str(shop.folder)], environment(shop, **env))
        self._pid = pid
        fcntl.ioctl(self._terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 120, 0, 0))
        self._deadline = time.monotonic() + TIMEOUT_SECONDS

    def type(self, text: str) -> None:
        os.write(self._terminal, text.encode())

    def wait_for(self, text: str) -> None:
        """Reads until the text appears, and discards the output up to it."""
        while text not in self.shown:
            assert self._read(), f"{text!r} never came, but: {self.shown}"
        self.shown = self.shown.split(text, 1)[1]

    def end(self) -> int:
        """Read to the end and return the exit code."""
        while self._read():
            pass
        os.close(self._terminal)
        return os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])

    def _read(self) -> bool:
        remaining = self._deadline - time.monotonic()
        if remaining <= 0:
            os.kill(self._pid, signal.SIGKILL)
            raise AssertionError(f"it did not end in time; it showed: {self.shown}")
        if not select.select([self._terminal], [], [], remaining)[0]:
            return True
        try:
            data = os.read(self._terminal, 65536)
        except OSError:  # Linux reports a closed pty with an error
            return False
        self.shown += re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", data.decode()).replace("\r", "")
        return bool(data)


def test_terminal_shows_tree_and_prompts(dev: SampleProject) -> None:
    screen = Screen(dev, "up")

    screen.wait_for("Do you want to perform this update? (yes/no/details) [no]: ")
    screen.type("details\n")
    screen.wait_for('forced: "a"')
    screen.wait_for("[no]: ")
    screen.type("yes\n")
    screen.wait_for("Updating (dev):")
    code = screen.end()

    assert code == 0
    assert re.search(r" \+   ├─ fake:index:Group +group +created", screen.shown)
    assert re.search(r" \+   │  └─ fake:index:Thing +first +created", screen.shown)
    assert "hunter2" not in screen.shown


@pytest.mark.parametrize("answer", ["no\n", "\n", "n\n"])
def test_declining_changes_nothing(dev: SampleProject, answer: str) -> None:
    screen = Screen(dev, "up")

    screen.wait_for("[no]: ")
    screen.type(answer)
    code = screen.end()

    assert code == 1
    assert "confirmation declined, not proceeding with the update" in screen.shown
    assert "Updating" not in screen.shown


def test_live_view_handles_two_interrupts(dev: SampleProject) -> None:
    screen = Screen(dev, "up", "--yes", "--skip-preview", HANG="first")

    screen.wait_for("the provider call hangs")
    screen.wait_for("creating (1")  # the view counts the seconds
    screen.type("\x03")
    screen.wait_for("press ^C again")
    screen.type("\x03")
    code = screen.end()

    assert code == 8
    assert "update canceled" in screen.shown
    assert "Traceback" not in screen.shown


def test_passphrase_prompt_does_not_echo(dev: SampleProject) -> None:
    del dev.env["PULUMI_CONFIG_PASSPHRASE"]
    screen = Screen(dev, "config", "set", "--secret", "token", "x")

    screen.wait_for("to remember): ")
    screen.type("pw\n")
    code = screen.end()

    assert code == 0
    assert "pw" not in screen.shown


def test_stack_rm_requires_typing_name(dev: SampleProject) -> None:
    screen = Screen(dev, "stack", "rm")

    screen.wait_for("typing `dev`: ")
    screen.type("prd\n")

    assert screen.end() == 1
    assert "dev" in dev.ok("stack", "ls")


def run(shop: SampleProject, *argv: str, **env: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        argv,
        cwd=shop.folder,
        env=environment(shop, **env),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_runs_as_python_module(dev: SampleProject) -> None:
    result = run(dev, sys.executable, "-m", "engine", "stack", "ls")

    assert (result.returncode, result.stderr) == (0, "")
    assert "dev*" in result.stdout


def test_closed_stdout_does_not_abort_deployment(dev: SampleProject) -> None:
    many = "from engine.tests.fake import Thing\nfor n in range(200): Thing(f'thing-{n}')\n"
    dev.write("__main__.py", many)
    argv = [*RUNNER, "up", "--yes", "--skip-preview"]

    with subprocess.Popen(
        argv, cwd=dev.folder, env=environment(dev), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        process.stdout.readline()
        process.stdout.close()
        errors = process.stderr.read()

    assert (process.returncode, errors) == (0, "")
    assert dev.ok("export").count('"type": "fake:index:Thing"') == 200


def test_values_are_printed_verbatim(dev: SampleProject) -> None:
    dev.ok("config", "set", "odd", "a\tb :smile: [red]x[/red]")

    result = run(dev, sys.executable, "-m", "engine", "config", "get", "odd")

    assert result.stdout == "a\tb :smile: [red]x[/red]\n"


def test_no_colour_without_terminal_by_default(dev: SampleProject) -> None:
    plain = run(dev, *RUNNER, "preview")
    coloured = run(dev, *RUNNER, "preview", "--color", "always")

    assert "\x1b[" not in plain.stdout
    assert "\x1b[" in coloured.stdout
    assert plain.returncode == coloured.returncode == 0


def test_reports_package_without_provider(dev: SampleProject) -> None:
    dev.write("__main__.py", "import pulumi\npulumi.CustomResource('random:index:Id', 'id', {})\n")

    result = run(dev, sys.executable, "-m", "engine", "preview")

    assert result.returncode == 1
    assert "no provider for package 'random'" in result.stdout
