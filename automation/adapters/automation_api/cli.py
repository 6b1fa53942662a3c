"""Pulumi's CLI: found on the PATH, run as child processes, stopped by interrupts.

The SDK's own `PulumiCommand` always waits for the CLI to end, and runs it in the terminal's process group:
Ctrl-C would reach both the CLI and the program, and SIGTERM would not reach the CLI. Here each command has
its own session, and a `Cancellation` stops it.
"""

import os
import queue
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from pulumi.automation import CommandResult, InvalidVersionError, OnOutput, PulumiCommand
from pulumi.automation.errors import create_command_error
from semver import VersionInfo

from components.resources.declarations import sdk_version
from engine.cancellation import Cancellation

INTERRUPT_INTERVAL_SECONDS: Final = 0.5
"""Interval between interrupts when the CLI must stop immediately."""
MAX_INTERRUPTS: Final = 20
"""The CLI is killed if it still runs after this number of interrupts."""

_MINIMUM_VERSION: Final = (3, 206, 0)
"""Earlier releases cannot stream their events over gRPC."""
_PASSPHRASES: Final = frozenset({"PULUMI_CONFIG_PASSPHRASE", "PULUMI_CONFIG_PASSPHRASE_FILE"})


class CliMissing(ValueError):
    """No usable CLI was found. The message explains how to fix this."""


def find() -> PulumiCommand:
    """Return the CLI on the PATH. Raises CliMissing."""
    try:
        return PulumiCommand(version=VersionInfo(*_MINIMUM_VERSION))
    except FileNotFoundError as error:
        raise CliMissing(
            "engine 'automation-api' requires the Pulumi CLI, but `pulumi` was not found on the PATH. "
            "In a cluster, build the control plane's image with `--target automation-api`. Elsewhere, "
            "install the CLI, for example with `python -c 'from pulumi.automation import PulumiCommand; "
            "print(PulumiCommand.install().command)'` (which downloads the version that matches the "
            "SDK), and add its directory to the PATH. Alternatively, set the engine to embedded"
        ) from error
    except (InvalidVersionError, OSError, subprocess.CalledProcessError) as error:
        raise CliMissing(
            f"cannot use the `pulumi` on the PATH: {error}. Install the version that matches the SDK "
            "(pulumi.automation.PulumiCommand.install), or set the engine to embedded"
        ) from error


def find_plugin_folder() -> Path:
    """Return the folder in which the user's CLI installs plugins."""
    return Path(os.environ.get("PULUMI_HOME") or "~/.pulumi").expanduser() / "plugins"


def check_installation() -> None:
    """Raise CliMissing, with what to install, unless this machine has the CLI and the Kubernetes plugin."""
    steps = []
    if shutil.which("pulumi"):
        find()
    else:
        steps.append("install Pulumi's CLI (https://www.pulumi.com/docs/install/), and add it to the PATH")
    plugin = find_plugin_folder() / f"resource-kubernetes-v{sdk_version()}"
    if not (plugin.is_dir() or shutil.which("pulumi-resource-kubernetes")):
        steps.append(f"run `pulumi plugin install resource kubernetes {sdk_version()}`")
    if steps:
        raise CliMissing(
            f"engine 'automation-api' needs Pulumi's CLI and its Kubernetes plugin; {'; then '.join(steps)}"
        )


class StoppableCommand(PulumiCommand):
    """Runs the CLI for one operation, which a Cancellation can stop.

    `own_session` separates it from the terminal. A worker already has its own session. Its CLI stays there,
    so that it can be found if the worker dies.
    """

    def __init__(
        self, cli_command: PulumiCommand, cancellation: Cancellation, *, own_session: bool = True
    ) -> None:
        # The base class's constructor is not called: it would run the CLI once more, for its version.
        self.command = cli_command.command
        self.version = cli_command.version
        self._cancellation = cancellation
        self._own_session = own_session

    def run(
        self,
        args: list[str],
        cwd: str,
        additional_env: Mapping[str, str],
        on_output: OnOutput | None = None,
        on_error: OnOutput | None = None,
    ) -> CommandResult:
        """Run a command to completion. Raises CommandError if it fails.

        The output callbacks are not used.
        """
        with (
            subprocess.Popen(
                [self.command, "--non-interactive", *args],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                cwd=cwd,
                env={**inherited_environment(), **additional_env, "PULUMI_AUTOMATION_API": "true"},
                encoding="utf-8",
                errors="replace",
                start_new_session=self._own_session,
            ) as process,
            stopped_by(self._cancellation, process),
        ):
            stdout, stderr = process.communicate()
        result = CommandResult(stdout=stdout, stderr=stderr, code=process.returncode)
        if result.code != 0:
            raise create_command_error(result)
        return result


@contextmanager
def stopped_by(cancellation: Cancellation, process: "subprocess.Popen[str]") -> Iterator[None]:
    """Interrupt the process once for a graceful stop, and repeatedly for an immediate one."""
    requests: queue.SimpleQueue[bool] = queue.SimpleQueue()
    watcher = threading.Thread(target=_stop_on_request, args=(cancellation, process, requests))
    watcher.start()
    try:
        with cancellation.heard_by(lambda: requests.put(True)):
            yield
    finally:
        requests.put(False)
        watcher.join()


def _stop_on_request(
    cancellation: Cancellation, process: "subprocess.Popen[str]", requests: "queue.SimpleQueue[bool]"
) -> None:
    interrupted = False
    while requests.get():
        if not interrupted:
            process.send_signal(signal.SIGINT)
            interrupted = True
        if cancellation.terminated:
            _force_stop(process, requests)
            return


def _force_stop(process: "subprocess.Popen[str]", requests: "queue.SimpleQueue[bool]") -> None:
    # Two signals in quick succession may arrive as one. The CLI stops immediately only on its second
    # interrupt.
    for _ in range(MAX_INTERRUPTS):
        try:
            if not requests.get(timeout=INTERRUPT_INTERVAL_SECONDS):
                return
        except queue.Empty:
            process.send_signal(signal.SIGINT)
    process.kill()


def kill_session(leader: int) -> None:
    """Stop the remaining processes of a session whose leader has exited.

    They are interrupted first, so that a CLI process can release its lock.
    """
    for _ in range(MAX_INTERRUPTS):
        if not _signal_group(leader, signal.SIGINT):
            return
        time.sleep(INTERRUPT_INTERVAL_SECONDS)
    _signal_group(leader, signal.SIGKILL)


def _signal_group(leader: int, signal_number: signal.Signals) -> bool:
    try:
        os.killpg(leader, signal_number)
    except ProcessLookupError:
        return False
    return True


def inherited_environment() -> dict[str, str]:
    """Return the environment for a child process.

    Passphrases are removed, because they may differ from the engine's passphrase.
    """
    return {name: value for name, value in os.environ.items() if name not in _PASSPHRASES}
