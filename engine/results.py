"""Results of the engine's operations."""

import datetime
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from engine.provider import Properties, PropertyDiff
from engine.reporting.events import Step
from kn_common.state_storage.stack_names import StackRef


@dataclass(frozen=True, kw_only=True)
class StackOutputs:
    """A stack's outputs as plain values, the names of the secret ones, and the state's version.

    `version` is a token for `up(expect=...)`, `ABSENT` ("") if nothing is deployed.
    """

    values: dict[str, Any]
    secret_names: frozenset[str] = frozenset()
    version: str = ""


@dataclass(frozen=True, kw_only=True)
class StackSummary:
    """Summary of a stack in a list.

    `last_update` is the time of the checkpoint's last write, None if unknown. `locked` means that an
    operation is running or was killed.
    """

    ref: StackRef
    last_update: datetime.datetime | None
    resource_count: int
    locked: bool


@dataclass(frozen=True, kw_only=True)
class StepRecord:
    """A step that ran, or that a preview plans. Secrets in the inputs stay wrapped.

    `op` is Pulumi's name for the step (`create`, `same`, `delete-replaced`, ...).
    """

    op: str
    urn: str
    type: str
    id: str
    """Empty for components and for resources that are not created yet."""
    keys: tuple[str, ...] = ()
    """Properties that force the replacement."""
    diffs: tuple[str, ...] = ()
    """Properties that differ, as the provider names them."""
    detailed: Mapping[str, PropertyDiff] = field(default_factory=dict)
    """Differing properties by path, if the provider reports them."""
    old_inputs: Properties = field(default_factory=dict)
    """Empty for a new resource. `new_inputs` is empty for a deleted one."""
    new_inputs: Properties = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class UpdateResult:
    """Result of an update, refresh or destroy: the stack's unwrapped outputs, and the steps.

    `changes` counts steps by kind (`create`, `same`, ...). `version` is the state's new version token.
    `steps` lists the steps in order of completion, except those on default providers.
    """

    outputs: dict[str, Any]
    changes: dict[str, int]
    duration_seconds: float
    version: str
    secret_names: frozenset[str] = frozenset()
    steps: tuple[StepRecord, ...] = ()


@dataclass(frozen=True, kw_only=True)
class PreviewResult:
    """Planned steps of an update, and their number by kind."""

    changes: dict[str, int]
    duration_seconds: float
    steps: tuple[StepRecord, ...] = ()


@dataclass(frozen=True, kw_only=True)
class ResourceRecord:
    """A recorded resource. Secrets in `inputs` and `outputs` stay wrapped."""

    urn: str
    type: str
    id: str
    inputs: Properties = field(default_factory=dict)
    outputs: Mapping[str, Any] = field(default_factory=dict)
    parent: str = ""
    delete: bool = False


def record_of(step: Step) -> StepRecord:
    """Return the public record of a step."""
    return StepRecord(
        op=step.op.value,
        urn=step.urn,
        type=step.state.type,
        id=step.state.id,
        keys=step.keys,
        diffs=step.diffs,
        detailed=step.detailed or {},
        old_inputs=step.old.inputs if step.old else {},
        new_inputs=step.new.inputs if step.new else {},
    )
