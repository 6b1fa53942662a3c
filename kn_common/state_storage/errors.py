"""Errors about a stack's files. Messages are for users and contain no secrets."""


class StackError(Exception):
    """Base class of errors about stacks."""


class StackNotFound(StackError):
    """The backend has no checkpoint for the stack."""


class ConcurrentUpdateError(StackError):
    """Another operation holds the stack's lock. The message names the lock's owner, as Pulumi's does."""


class CheckpointRefused(StackError):
    """The state cannot be read or breaks an invariant. It was not changed."""


class BackendError(StackError):
    """The state could not be read or written. The message names the file and the system's error."""


class Replaced(BackendError):
    """Another process has modified a file since it was read. It was not overwritten."""

    def __init__(self, place: str) -> None:
        super().__init__(
            f"{place} was modified by another process after it was read; nothing was overwritten; read it "
            "again and retry"
        )


class WaitCanceled(StackError):
    """The wait for a stack's lock was canceled. Nothing was changed."""
