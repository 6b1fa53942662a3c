"""Finds the Pulumi CLI, runs it as a child process, and parses its errors and events."""

import os
import queue
import re
import signal
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import yaml
from pulumi.automation import CommandResult, InvalidVersionError, OnOutput, PulumiCommand
from pulumi.automation import errors as pulumi_errors
from pulumi.automation.errors import CommandError, create_command_error

from engine import ABSENT, StackMoved, open_backend
from engine.cancellation import Cancellation
from engine.errors import (
    CheckpointRefused,
    ConcurrentUpdateError,
    EngineError,
    IncorrectPassphrase,
    StackAlreadyExists,
    StackNotFound,
    UpdateCanceled,
    UpdateFailed,
)
from engine.protocol import Program
from engine.provider import DiffKind, PropertyDiff
from engine.reporting.events import EventSink
from engine.results import StepRecord
from engine.stacks import Stacks
from engine.state import checkpoint
from engine.state.urns import is_default_provider
from engine.values import signatures as specials
from engine.values.model import Secret
from engine.values.signatures import SECRET, SIGNATURE
from kn_common.state_storage.stack_files import Storage, checkpoint_version
from kn_common.state_storage.stack_names import StackRef

# Pulumi's CLI: found on the PATH, run as child processes, stopped by interrupts.
#
# The SDK's own `PulumiCommand` always waits for the CLI to end, and runs it in the terminal's process group:
# Ctrl-C would reach both the CLI and the program, and SIGTERM would not reach the CLI. Here each command has
# its own session, and a `Cancellation` stops it.

INTERRUPT_INTERVAL_SECONDS: Final = 0.5
"""Interval between interrupts when the CLI must stop immediately."""
MAX_INTERRUPTS: Final = 20
"""The CLI is killed if it still runs after this number of interrupts."""

_PASSPHRASES: Final = frozenset({"PULUMI_CONFIG_PASSPHRASE", "PULUMI_CONFIG_PASSPHRASE_FILE"})


class CliMissing(ValueError):
    """No usable CLI was found. The message explains how to fix this."""


def find() -> PulumiCommand:
    """Return the CLI on the PATH. Raises CliMissing."""
    try:
        return PulumiCommand()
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


# Folders for the CLI: a PULUMI_HOME, and one with the stack's settings for each operation.


class Home:
    """A separate PULUMI_HOME for this engine, without the logins and selected stacks of other users.

    Plugins are shared with the user's PULUMI_HOME, so that none is downloaded twice.
    """

    def __init__(self, reader: Stacks) -> None:
        self._reader = reader
        self._folder = TemporaryDirectory(prefix="pulumi-home-", ignore_cleanup_errors=True)
        self.path = Path(self._folder.name)
        user_plugins = Path(os.environ.get("PULUMI_HOME") or "~/.pulumi").expanduser() / "plugins"
        user_plugins.mkdir(parents=True, exist_ok=True)
        (self.path / "plugins").symlink_to(user_plugins.resolve())

    def close(self) -> None:
        """Remove the directory."""
        self._folder.cleanup()

    @contextmanager
    def folder(
        self, stack: StackRef, config: Mapping[str, str], secrets: Mapping[str, str], salt: str | None = None
    ) -> Iterator[str]:
        """Create a temporary folder for one operation on the stack.

        `salt` is the `encryptionsalt` to use. It defaults to the salt in the state, because a different salt
        would make the CLI re-encrypt the whole state.
        """
        key = self._reader.secrets(stack)
        if not salt and not key.state:
            key.check()  # uses the salt that new stacks share: deriving a key takes 0.4 s
        encrypted = {name: {"secure": key.encrypt(value)} for name, value in secrets.items()}
        settings = {"encryptionsalt": salt or key.state, "config": {**config, **encrypted}}
        project = {"name": stack.project, "runtime": "python", "main": os.getcwd()}
        with TemporaryDirectory(dir=self.path, prefix="work-") as folder:
            (Path(folder) / "Pulumi.yaml").write_text(yaml.safe_dump(project))
            (Path(folder) / f"Pulumi.{stack.name}.yaml").write_text(yaml.safe_dump(settings))
            yield folder

    def scratch(self) -> "TemporaryDirectory[str]":
        """Return a temporary folder for a backend that is only needed for one operation."""
        return TemporaryDirectory(dir=self.path, prefix="scratch-")


# Converts errors of the CLI, which are only text, to the engine's errors.

_MAX_ERROR_CHARACTERS: Final = 2048
"""Maximum length of CLI output in an error. The first lines contain the cause."""

_LOCKED: Final = re.compile(
    r"the stack is currently locked by.*|\[409\] Conflict: Another update.*", re.DOTALL
)
_CHECKPOINT_REJECTED: Final = re.compile(
    r"could not deserialize deployment|could not load deployment|snapshot integrity|integrity check|"
    r"unsupported features?|deployment schema version|from a different stack|invalid character|"
    r"does not belong to|refusing to proceed"
)
_WARNING: Final = re.compile(r"^warning: (.+)$", re.MULTILINE)
_STDERR: Final = re.compile(r"\n stderr: (.*)\Z", re.DOTALL)
_STDOUT: Final = re.compile(r"\n stdout: (.*)\n stderr: ", re.DOTALL)


def translate_error(error: CommandError, operation: str, stack: str) -> EngineError:
    """Return the engine's error for a failed command that does not operate on resources."""
    text = error_text(error)
    if isinstance(error, pulumi_errors.StackNotFoundError):
        return StackNotFound(f"no stack named {stack!r} found: {text}")
    if isinstance(error, pulumi_errors.StackAlreadyExistsError):
        return StackAlreadyExists(text)
    locked = _LOCKED.search(text)
    if locked or isinstance(error, pulumi_errors.ConcurrentUpdateError):
        return ConcurrentUpdateError(locked[0] if locked else text)
    if "incorrect passphrase" in text:
        return IncorrectPassphrase(f"incorrect passphrase: cannot decrypt the secrets of {stack}")
    if _CHECKPOINT_REJECTED.search(text):
        return CheckpointRefused(text)
    return EngineError(f"{operation} of {stack} failed: {text}")


def translate_update_error(
    error: CommandError,
    operation: str,
    stack: str,
    diagnostics: tuple[str, ...],
    *,
    canceled: bool,
    terminated: bool,
) -> EngineError:
    """Return the engine's error for a failed operation on resources.

    `diagnostics` are the errors in the operation's events. If there are none, the operation failed before it
    changed a resource.
    """
    general = translate_error(error, operation, stack)
    if canceled:
        return UpdateCanceled(f"{operation} of {stack} was canceled", diagnostics, terminated=terminated)
    if type(general) is not EngineError:
        return general
    messages = diagnostics or (error_text(error),)
    return UpdateFailed(f"{operation} of {stack} failed: {messages[0]}", messages)


def parse_warnings(stderr: str) -> tuple[str, ...]:
    """Return the warnings of a successful command."""
    return tuple(_WARNING.findall(stderr))


def error_text(error: CommandError) -> str:
    """Return the CLI's stderr, or its stdout if stderr is empty."""
    output = str(error)
    for pattern in (_STDERR, _STDOUT):
        match = pattern.search(output)
        if match and match[1].strip():
            return match[1].strip().removeprefix("error: ")[:_MAX_ERROR_CHARACTERS]
    return output.strip()[:_MAX_ERROR_CHARACTERS]


# Collects the steps, changes and errors of an operation from the CLI's engine events.

_COLOR: Final = re.compile(r"<\{%[^%]*%\}>")
_GENERIC_FAILURE_MESSAGES: Final = frozenset(
    {"update failed", "preview failed", "destroy failed", "refresh failed"}
)
"""Messages that the CLI adds to every failed operation."""


class EventCollector:
    """An event sink that counts and forwards events."""

    def __init__(self, on_event: EventSink | None) -> None:
        self.changes: dict[str, int] = {}
        """Number of steps by kind."""
        self._on_event = on_event
        self.steps: tuple[StepRecord, ...] = ()
        """Steps in order of completion."""
        self.diagnostics: tuple[str, ...] = ()
        """Error messages without color codes."""

    def record(self, event: dict[str, Any]) -> None:
        """Record and forward an event."""
        if "resOutputsEvent" in event:
            metadata = event["resOutputsEvent"]["metadata"]
            if not is_default_provider(metadata["urn"]):
                self.steps += (_step(metadata),)
        elif "diagnosticEvent" in event:
            text = _COLOR.sub("", event["diagnosticEvent"]["message"]).strip()
            if event["diagnosticEvent"]["severity"] == "error" and text not in _GENERIC_FAILURE_MESSAGES:
                self.diagnostics += (text,)
        elif "summaryEvent" in event:
            self.changes = dict(event["summaryEvent"].get("resourceChanges") or {})
        if self._on_event is not None:
            self._on_event(event)


def _step(metadata: dict[str, Any]) -> StepRecord:
    old, new = metadata.get("old") or {}, metadata.get("new") or {}
    return StepRecord(
        op=metadata["op"],
        urn=metadata["urn"],
        type=metadata["type"],
        id=(new or old).get("id", ""),
        keys=tuple(metadata.get("keys") or ()),
        diffs=tuple(metadata.get("diffs") or ()),
        detailed={
            path: PropertyDiff(DiffKind(diff["diffKind"]), input_diff=diff["inputDiff"])
            for path, diff in (metadata.get("detailedDiff") or {}).items()
        },
        old_inputs=_decode_value(old.get("inputs") or {}),
        new_inputs=_decode_value(new.get("inputs") or {}),
    )


def _decode_value(value: Any) -> Any:
    """Return an event's value in the engine's form; a secret's content is replaced by a placeholder."""
    if isinstance(value, list):
        return [_decode_value(item) for item in value]
    if not isinstance(value, dict):
        return value
    kind = value.get(SIGNATURE)
    if kind == SECRET:
        return Secret("[secret]")
    members = {key: _decode_value(item) for key, item in value.items() if key != SIGNATURE}
    return members if kind is None else specials.decode(kind, members)


# Tracks the running operations of an engine, so that all of them can be stopped when it closes.

TERMINATE_TIMEOUT_SECONDS: Final = 15.0
"""Time to wait for terminated operations to stop."""


class RunningOperations:
    """The running operations of an engine. Thread-safe."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._cancellations: set[Cancellation] = set()
        self._closed = False

    @contextmanager
    def stoppable(self, cancellation: Cancellation | None) -> Iterator[Cancellation]:
        """Yield a Cancellation that fires when the caller cancels or the engine closes."""
        own_cancellation, caller_cancellation = Cancellation(), cancellation or Cancellation()

        def propagate() -> None:
            (own_cancellation.terminate if caller_cancellation.terminated else own_cancellation.cancel)()

        with self._changed:
            if self._closed:
                raise EngineError("the engine is closed; create a new one")
            self._cancellations.add(own_cancellation)
        try:
            with caller_cancellation.heard_by(propagate):
                if own_cancellation.cancelled:
                    raise UpdateCanceled(
                        "the operation was canceled before it started", terminated=own_cancellation.terminated
                    )
                yield own_cancellation
        finally:
            with self._changed:
                self._cancellations.discard(own_cancellation)
                self._changed.notify_all()

    def close(self, grace_seconds: float) -> None:
        """Cancel all operations, terminate them after the grace period, and reject new ones."""
        with self._changed:
            self._closed = True
        for stop, seconds in (
            (Cancellation.cancel, grace_seconds),
            (Cancellation.terminate, TERMINATE_TIMEOUT_SECONDS),
        ):
            with self._changed:
                running = tuple(self._cancellations)
            for cancellation in running:
                stop(cancellation)
            with self._changed:
                if self._changed.wait_for(lambda: not self._cancellations, seconds):
                    return


# Checks the expected version of a stack while the CLI holds the stack's lock.
#
# The CLI has no such check. However, it runs the program while it holds the lock, before it changes any
# resource other than the stack resource. The check is therefore the first step of the program. A destroy
# without a program is checked before the CLI acquires the lock.

_VERSION_CONFLICT: Final = re.compile(r"at version (\S+), not at the expected (\S+);")
_NONE: Final = "(none)"


@dataclass(frozen=True)
class VersionCheckedProgram:
    """A program that raises StackMoved if the state is not at the expected version."""

    program: Program
    backend_url: str
    stack: StackRef
    expect: str

    def __call__(self) -> None:
        """Check the version, then run the program."""
        check_version(Storage(open_backend(self.backend_url)), self.stack, self.expect)
        self.program()


def check_version(storage: Storage, stack: StackRef, expect: str) -> None:
    """Raise StackMoved if the state is not at the expected version."""
    current_version = stored_version(storage, stack)
    if current_version != expect:
        raise StackMoved(expected=expect, present=current_version)


def stored_version(storage: Storage, stack: StackRef) -> str:
    """Return the version of the stack's state."""
    data = storage.load(stack)
    return ABSENT if data is None or not checkpoint.parse(data).deployed else checkpoint_version(data)


def parse_stack_moved(diagnostics: Iterable[str]) -> StackMoved | None:
    """Return the StackMoved error reported in the CLI's diagnostics, or None."""
    for text in diagnostics:
        match = _VERSION_CONFLICT.search(text)
        if match:
            current_version, expected = ("" if part == _NONE else part for part in match.groups())
            return StackMoved(expected=expected, present=current_version)
    return None
