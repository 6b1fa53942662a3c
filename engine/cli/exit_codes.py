"""CLI errors and their exit codes."""

import enum
from typing import TypeGuard

from engine import errors
from kn_common.textfiles import UnreadableText


class Exit(enum.IntEnum):
    """Exit codes, which match the Pulumi CLI (sdk/go/common/util/cmdutil/exit.go)."""

    SUCCESS = 0
    FAILURE = 1
    """The operation failed, was canceled or was declined, or the command failed."""
    CONFIGURATION = 2
    """Invalid flags, project or configuration, or a confirmation was needed without a terminal."""
    STACK_NOT_FOUND = 6
    """The stack does not exist, or no stack was selected."""
    CHANGES = 7
    """There were changes despite `--expect-no-changes`."""
    CANCELLED = 8
    """Stopped immediately by a second interrupt."""
    INTERNAL = 255
    """A bug in this program."""


class CliError(Exception):
    """A command cannot be run. The message is for the user."""

    def __init__(self, message: str, code: Exit = Exit.FAILURE) -> None:
        super().__init__(message)
        self.code = code


class Declined(CliError):
    """The user declined. The message was printed already."""


class Unfinished(CliError):
    """An operation has failed or was canceled after its preview, so it may have made changes."""


def usage_error(message: str) -> CliError:
    """Return the error for invalid flags, files or settings."""
    return CliError(message, Exit.CONFIGURATION)


def no_such_stack(name: str) -> errors.StackNotFound:
    """Return the error for a stack that does not exist."""
    return errors.StackNotFound(
        f"no stack named '{name}' found; `stack ls` lists all stacks, `stack init {name}` creates it"
    )


def exit_code(error: BaseException) -> Exit:
    """Return the exit code for an error."""
    if isinstance(error, CliError):
        return error.code
    if isinstance(error, UnreadableText):
        return Exit.CONFIGURATION
    if isinstance(error, errors.StackNotFound):
        return Exit.STACK_NOT_FOUND
    if isinstance(error, KeyboardInterrupt) or getattr(error, "terminated", False):
        return Exit.CANCELLED
    expected = isinstance(error, errors.EngineError | SystemExit) or is_file_error(error)
    return Exit.FAILURE if expected else Exit.INTERNAL


def is_file_error(error: BaseException) -> TypeGuard[OSError]:
    """Return whether the error is about a file or folder that the command needs."""
    return isinstance(error, OSError) and error.filename is not None
