"""The standalone engine, which runs Pulumi programs in this process and keeps Pulumi's state format.

The SDK's resource monitor is an object in this process, and providers are written in Python. The engine is
independent of the resources that it deploys.
"""

from typing import TYPE_CHECKING, Any

from engine.cancellation import Cancellation
from engine.errors import (
    BackendError,
    CheckpointRefused,
    ConcurrentUpdateError,
    EngineError,
    IncorrectPassphrase,
    Replaced,
    StackAlreadyExists,
    StackMoved,
    StackNotFound,
    Unsupported,
    UpdateCanceled,
    UpdateFailed,
)
from engine.options import Options
from engine.provider import DiffKind, PropertyDiff
from engine.results import PreviewResult, ResourceRecord, StackOutputs, StackSummary, StepRecord, UpdateResult
from kn_common.state_storage.backend import Backend, open_backend
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.stack_files import ABSENT
from kn_common.state_storage.stack_names import StackRef

if TYPE_CHECKING:
    from engine.api import Engine

__all__ = [
    "ABSENT",
    "Backend",
    "BackendError",
    "Cancellation",
    "CheckpointRefused",
    "ConcurrentUpdateError",
    "DiffKind",
    "Engine",
    "EngineError",
    "FileBackend",
    "IncorrectPassphrase",
    "Options",
    "PreviewResult",
    "PropertyDiff",
    "Replaced",
    "ResourceRecord",
    "StackAlreadyExists",
    "StackMoved",
    "StackNotFound",
    "StackOutputs",
    "StackRef",
    "StackSummary",
    "StepRecord",
    "Unsupported",
    "UpdateCanceled",
    "UpdateFailed",
    "UpdateResult",
    "open_backend",
]


def __getattr__(name: str) -> Any:
    """Import `Engine` on first access: it imports Pulumi's SDK, which takes 0.5 s."""
    if name != "Engine":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from engine.api import Engine

    return Engine
