"""Errors of the engine.

    EngineError
      StackNotFound           the backend has no checkpoint for the stack
      StackAlreadyExists      the name for a new or renamed stack is taken
      ConcurrentUpdateError   another operation holds the stack's lock; its owner is in the text
      StackMoved              the stack changed since the caller read it
      UpdateFailed            an operation failed; its finished steps are recorded in the state
        UpdateCanceled        the operation was canceled
      CheckpointRefused       the state cannot be read or breaks an invariant; it was not changed
      IncorrectPassphrase     the passphrase does not decrypt the secrets of the state
      Unsupported             the program or the state uses a feature that this engine lacks
      BackendError            the state could not be read or written
        Replaced              another process has written the file since it was read

Messages are for users and contain no secrets.
"""

from kn_common.state_storage.errors import (
    BackendError,
    CheckpointRefused,
    ConcurrentUpdateError,
    Replaced,
    StackNotFound,
)
from kn_common.state_storage.errors import StackError as EngineError

__all__ = [
    "BackendError",
    "CheckpointRefused",
    "ConcurrentUpdateError",
    "EngineError",
    "IncorrectPassphrase",
    "Replaced",
    "StackAlreadyExists",
    "StackMoved",
    "StackNotFound",
    "Unsupported",
    "UpdateCanceled",
    "UpdateFailed",
]


class StackAlreadyExists(EngineError):
    """The name for a new or renamed stack is taken. Nothing was changed."""


class StackMoved(EngineError):
    """The stack changed since the caller read it: its checkpoint version is not the expected one.

    Nothing was changed. `expected` and `present` are version tokens. An empty string means that there is no
    deployment.
    """

    def __init__(self, *, expected: str, present: str) -> None:
        super().__init__(
            f"the stack's state is at version {present or '(none)'}, not at the expected "
            f"{expected or '(none)'}; read it again and retry"
        )
        self.expected = expected
        self.present = present


class UpdateFailed(EngineError):
    """An operation failed. Its finished steps are recorded in the state.

    `diagnostics` lists all errors.
    """

    def __init__(self, message: str, diagnostics: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.message = message
        self.diagnostics = diagnostics


class UpdateCanceled(UpdateFailed):
    """An operation was canceled. With `terminated` it did not wait for calls in progress.

    These calls stay in the state as pending operations.
    """

    def __init__(self, message: str, diagnostics: tuple[str, ...] = (), *, terminated: bool = False) -> None:
        super().__init__(message, diagnostics)
        self.terminated = terminated


class IncorrectPassphrase(EngineError):
    """The passphrase does not decrypt the secrets of this state."""


class Unsupported(EngineError):
    """The program or the state uses an unsupported feature. The resource was not changed."""
