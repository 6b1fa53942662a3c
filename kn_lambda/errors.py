"""Errors with a message, a remedy and an exit status."""

from enum import IntEnum

from kn_lambda.command_list import COMMANDS
from kn_lambda.redaction import redact


class Exit(IntEnum):
    """Exit statuses."""

    DONE = 0
    """Success, or nothing to do."""
    FAILED = 1
    """The build, the rollout or the invocation failed."""
    USAGE_ERROR = 2
    """An invalid argument, file or configuration, or a confirmation prompt without a terminal."""
    UNREACHABLE = 3
    """The control plane is unreachable, or denies access."""
    WAITS = 4
    """The change is pending approval or blocked by its replay test, or the plan is outdated."""
    LATE = 5
    """Timeout. The operation continues."""
    UNKNOWN = 6
    """The function, build, plan, dead letter or code does not exist."""
    CHANGES = 7
    """`plan --expect-no-changes` found changes."""
    INTERRUPTED = 130
    DEFECT = 255
    """A bug in this program."""


class CommandError(Exception):
    """Stops a command with an error message. `hint` is a command or another remedy."""

    def __init__(self, message: str, status: Exit = Exit.FAILED, hint: str = "") -> None:
        self.message = redact(message)
        self.status = status
        self.hint = redact(hint)
        super().__init__(self.message)

    @property
    def remedy(self) -> str:
        """The hint, formatted for display."""
        first = self.hint.partition(" ")[0]
        is_command = first in (*COMMANDS, "--help")
        return f"see: kn-lambda {self.hint}" if is_command else self.hint


class UnreachableError(CommandError):
    """The control plane does not respond."""

    def __init__(self, message: str) -> None:
        super().__init__(message, Exit.UNREACHABLE, "doctor")
