"""Reads a function's record from its stack, and rewrites it without touching objects.

- The stack `fn-{tenant}-{function}` of the project `knative-lambda-functions` has an output `record`, which
  is the function's state as one line of JSON. The other outputs, such as phase, image and URL, are for users.
- The record is replaced after the objects, so a failed creation or update leaves the old record. Deletions
  come last. If one fails, the record is new, the object is still in the state, and the deletion is pending.
  Only a public address is deleted first. `automation/repair/reconciler.py` finishes what is left.
- A decision is valid only for the stack version that it was made on. If the stack has changed, the event is
  decided again.
- Records stay small, because every update writes them. They hold 10 earlier revisions plus those that durable
  runs need, 32 events with their replies, and 4,096 characters of a failed build's log.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, TypeVar

from automation.errors import DeployFailed, StackBusy
from automation.events.model import FunctionId
from automation.functions import serialization
from automation.functions.program import ADDRESS_TYPE, PUBLIC_URL, record_outputs
from automation.functions.state import FunctionState
from automation.ports import DeploymentEngine, Snapshot, StackMoved
from automation.settings import AutomationSettings
from kn_common.system import REAL, System

_CONFLICT_PAUSES: Final = (0.005, 0.01, 0.02, 0.04, 0.08, 0.16, 0.32)
"""Retry delays in seconds after another update has finished."""
_BUSY_PAUSES: Final = (0.1, 0.2, 0.4)
"""Retry delays in seconds while another update is in progress."""

_Result = TypeVar("_Result")


def retry_on_conflict(work: Callable[[], _Result], system: System) -> _Result:
    """Run work on a stack, and retry it if the stack has changed or is busy.

    All other errors go to the sender. The Broker redelivers with its own backoff.
    """
    retries = 0
    while True:
        try:
            return work()
        except StackBusy as error:
            pauses = _CONFLICT_PAUSES if isinstance(error, StackMoved) else _BUSY_PAUSES
            if retries >= len(pauses):
                raise
        system.sleep(pauses[retries] * system.random.uniform(1.0, 1.5))
        retries += 1


@dataclass(frozen=True)
class Record:
    """A function as its stack records it."""

    stack: str
    version: str
    """Version of the stack. Empty if the stack does not exist."""
    state: FunctionState
    is_known: bool = True
    """Whether the function has a record."""
    is_behind: bool = False
    """Whether the objects may be ahead of the record.

    This happens when an update is in progress, has failed or was interrupted.
    """
    has_address: bool = False
    """Whether the stack has a DomainMapping, or may have created one."""
    snapshot: Snapshot = field(default_factory=Snapshot)
    """The stack that holds the record, if there is a record."""


def read(stacks: DeploymentEngine, function: FunctionId) -> Record:
    """Return the record of a function. The state of an unknown function is absent.

    The state of a known function has its name. `FunctionNames.read` also decides that of an unknown one.
    Raises DependencyUnavailable, and DeployFailed if the record is unreadable or belongs to another function.
    """
    record = _read_stack(stacks, function)
    is_taken = record.state.function != function
    if (is_taken or not record.is_known) and function.may_be_renamed:
        fallback = _read_stack(stacks, function.renamed())
        record = fallback if is_taken or fallback.is_known else record
    if (owner := record.state.function) != function:
        raise DeployFailed(f"{function} and {owner} have the same stack name; rename one of them")
    return record


def find_stack(stacks: DeploymentEngine, function: FunctionId) -> str:
    """Return the stack that has a function's record, if it has one. Raises what `read` raises."""
    return read(stacks, function).stack if function.may_be_renamed else function.stack


def _read_stack(stacks: DeploymentEngine, function: FunctionId) -> Record:
    stack = function.stack
    snapshot = stacks.outputs(stack)
    try:
        state = snapshot.state()
    except serialization.UnreadableRecord as error:
        raise DeployFailed(
            f"cannot read the record of {function}; it may have been written by a newer release"
        ) from error
    if state is None:
        return Record(stack, snapshot.version, FunctionState(function=function), is_known=False)
    has_address = PUBLIC_URL in snapshot.outputs or ADDRESS_TYPE in snapshot.resources.values()
    return Record(
        stack,
        snapshot.version,
        state,
        is_behind=snapshot.is_ahead,
        has_address=has_address,
        snapshot=snapshot,
    )


def rewrite(
    stacks: DeploymentEngine,
    settings: AutomationSettings,
    stack: str,
    transform: Callable[[FunctionState], FunctionState],
    message: Callable[[FunctionState], str],
    system: System = REAL,
) -> tuple[FunctionState, FunctionState] | None:
    """Record a new state of a function without changing its objects, and return both states.

    Returns None if nothing is recorded, or if `transform` returns the state unchanged. Raises PlatformError
    and UnreadableRecord.
    """

    def attempt() -> tuple[FunctionState, FunctionState] | None:
        snapshot = stacks.outputs(stack)
        before = snapshot.state()
        if before is None or (after := transform(before)) is before:
            return None
        outputs = record_outputs(after, settings)
        stacks.record(stack, outputs, expect=snapshot.version, message=message(before))
        return before, after

    return retry_on_conflict(attempt, system)
