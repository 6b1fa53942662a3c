"""Converts errors of the CLI, which are only text, to the engine's errors."""

import re
from typing import Final

from pulumi.automation import errors as pulumi_errors
from pulumi.automation.errors import CommandError

from automation.function_stacks.objects import NOT_A_REJECTION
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
from kn_common.state_storage.errors import BackendError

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
_STORAGE_FAILED: Final = re.compile(r"blob \(key |operation error S3")
_UNANSWERED: Final = re.compile(
    rf"{_STORAGE_FAILED.pattern}|"
    r"connection (refused|reset|lost)|\bEOF\b|timed out|i/o timeout|Timeout|deadline exceeded|unreachable|"
    r"code = Unavailable|Internal error occurred|unable to handle the request|etcdserver:|exited prematurely"
)
_REJECTED: Final = re.compile(
    r'" is (invalid|forbidden): |denied the request|cannot be handled as|entity too large|" already exists'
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
    if _STORAGE_FAILED.search(text):
        return BackendError(f"{operation} of {stack} failed: {text}")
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
    if type(general) is not EngineError and not (diagnostics and isinstance(general, BackendError)):
        return general
    messages = diagnostics or (error_text(error),)
    return UpdateFailed(f"{operation} of {stack} failed: {messages[0]}", messages)


def is_unanswered(error: UpdateFailed) -> bool:
    """Return whether the plugin or the API server failed, so that a failed step may have taken effect."""
    return isinstance(error, UpdateCanceled) or any(map(_UNANSWERED.search, error.diagnostics))


def find_rejection(error: UpdateFailed) -> str:
    """Return the diagnostic in which the API server rejects an object for its content or its name, or ""."""
    rejections = (text for text in error.diagnostics if _REJECTED.search(text))
    return next(
        (text for text in rejections if not NOT_A_REJECTION.search(text) and "status unknown" not in text), ""
    )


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
