"""Determines how new code treats a run, by replaying the run without side effects.

The runtime wrapper (`runtimes/*/wrapper`) replays it up to the first new operation.
"""

import enum
import hashlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from automation.durable.operations import (
    CONTEXT,
    EXECUTION,
    FAILED,
    MILLISECONDS,
    PENDING,
    READY,
    STARTED,
    STEP,
    SUCCEEDED,
    WAIT,
    Operation,
)
from automation.durable.run_state import Execution
from automation.runs.redaction import redact_error

CHECKS: Final = "DurableExecutionChecks"
"""The key in an invocation's data that asks the runtime wrapper for replays."""
REPLAYS_PER_RUN: Final = 3
"""See `replayed_calls`."""
_STATUS_WHEN_DUE: Final = {(WAIT, STARTED): SUCCEEDED, (STEP, PENDING): READY}
"""The status that an operation gets when it is due."""
_FAR_FUTURE: Final = 4_102_444_800.0
"""A due time in the year 2100. The SDK would poll again for an operation that is already due."""
_MISMATCH: Final = re.compile(
    r"""\b(type|name) (?:checkpoint=)?(?:'.{0,256}?'|".{0,256}?"|None),?"""
    r"""(?: but got| current=) ?('.{0,256}?'|".{0,256}?"|None)"""
)
"""Matches how the Python and JavaScript SDKs report that an operation differs from the history."""
_MESSAGE_CHARACTERS: Final = 2000
_UNNAMED: Final = ("None", '"undefined"')
_OPERATION_ID: Final = re.compile(r"""\b(?:id=|step )['"]([0-9a-f-]+)['"]""")


class Kind(enum.StrEnum):
    """What happens to a run with new code."""

    CONTINUES = "continues"
    BREAKS = "breaks"
    """It fails on its next invocation, because an earlier step was renamed, added or removed."""
    FAILS_LATER = "fails later"
    """It fails after its current wait, before it starts a new operation."""
    SKIPS = "skips"
    """It no longer reaches the operation that it waits for."""
    UNCHECKED = "not checked"


class Verdict(NamedTuple):
    """The result of checking one run against new code."""

    kind: Kind
    why: str = ""
    """For a run that continues, its next operation."""


TOO_LONG: Final = Verdict(Kind.UNCHECKED, "its history is too large to replay")
NOT_DURABLE: Final = Verdict(Kind.UNCHECKED, "the latest revision is not durable")
OTHERS_DIFFER: Final = Verdict(Kind.UNCHECKED, "runs with the same steps had different results")
CHANGED: Final = Verdict(Kind.UNCHECKED, "the run changed during the check")
TIMED_OUT: Final = Verdict(Kind.UNCHECKED, "the check timed out")
_PLATFORM_VERDICTS: Final = (TOO_LONG, NOT_DURABLE, OTHERS_DIFFER, CHANGED, TIMED_OUT)
_OPERATION: Final = r'(?:[a-z ]{1,20} "[^"]*"|an? [a-z ]{1,40})'
_RENAMED: Final = re.compile(f"{_OPERATION} is now {_OPERATION}")
"""The platform's own description of a changed step."""


def history_shape(run: Execution) -> tuple[tuple[str, ...], ...]:
    """Return the structure of a run's history, which determines how it replays, without its data."""
    return tuple(
        (
            operation.id,
            operation.type,
            operation.name,
            operation.sub_type,
            operation.parent_id,
            operation.status,
        )
        for operation in _recorded_operations(run)
    )


def replayed_calls(run: Execution) -> list[dict[str, Any]]:
    """Return three replay inputs: unchanged, with waits elapsed, and with awaited steps renamed.

    The last one changes the outcome only if the code still reaches those steps.
    """
    waits_elapsed = {
        operation.id: {"status": _STATUS_WHEN_DUE[key]}
        for operation in _recorded_operations(run)
        if (key := (operation.type, operation.status)) in _STATUS_WHEN_DUE
    }
    renamed = {operation.id: {"name": "something else"} for operation in _awaited_operations(run)}
    return [_replayed_call(run, changes) for changes in ({}, waits_elapsed, renamed)]


def judge(run: Execution, replays: Sequence[Mapping[str, Any]]) -> Verdict:
    """Return the verdict from the replays of `replayed_calls`."""
    assert len(replays) == REPLAYS_PER_RUN
    current, later, renamed = replays
    if current["status"] == FAILED:
        return Verdict(Kind.BREAKS, _describe_error(run, current["error"] or {}))
    if (awaited := _awaited_operations(run)) and _outcome(renamed) == _outcome(current):
        names = dict.fromkeys(_describe_operation(operation.type, operation.name) for operation in awaited)
        return Verdict(Kind.SKIPS, ", ".join(names))
    if later["status"] == FAILED:
        return Verdict(Kind.FAILS_LATER, _describe_error(run, later["error"] or {}))
    next_operations = (*current["next"], *later["next"])
    return Verdict(
        Kind.CONTINUES,
        _describe_operation(next_operations[0]["type"], next_operations[0]["name"])
        if next_operations
        else "",
    )


def redact_report(report: Mapping[str, Any]) -> dict[str, Any]:
    """Return the report of a check without the error texts of its replays, which may quote event data."""

    def redact(row: Mapping[str, Any]) -> Mapping[str, Any]:
        kind, why = row["verdict"], row["why"]
        if (
            kind in (Kind.CONTINUES, Kind.SKIPS)
            or Verdict(kind, why) in _PLATFORM_VERDICTS
            or _RENAMED.fullmatch(why)
        ):
            return row
        return {**row, "why": redact_error(why)}

    return {**report, "verdicts": list(map(redact, report["verdicts"]))}


def _outcome(replay: Mapping[str, Any]) -> tuple[Any, ...]:
    """Return a replay's outcome. Next operations are sorted, because branches run in any order."""
    return (
        replay["status"],
        replay["error"],
        sorted((operation["type"], operation["name"]) for operation in replay["next"]),
    )


def has_ambiguous_steps(run: Execution) -> bool:
    """Return whether reordering could go unnoticed, because two consecutive steps are unnamed."""
    previous_by_parent = dict[str, Operation]()
    for operation in _recorded_operations(run):
        previous = previous_by_parent.get(operation.parent_id)
        if previous and previous.type == operation.type == STEP and not (previous.name or operation.name):
            return True
        previous_by_parent[operation.parent_id] = operation
    return False


def _recorded_operations(run: Execution) -> list[Operation]:
    return [operation for operation in run.replayed() if operation.type != EXECUTION]


def _awaited_operations(run: Execution) -> list[Operation]:
    """Return the operations that a run waits for, or all of them if it is about to resume."""
    recorded = _recorded_operations(run)
    return [
        operation for operation in recorded if operation.is_open and operation.type != CONTEXT
    ] or recorded


def _replayed_call(run: Execution, changes: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    def to_wire(operation: Operation) -> dict[str, Any]:
        changed = replace(operation, **changes.get(operation.id, {}))
        if (changed.type, changed.status) in _STATUS_WHEN_DUE:
            changed.started_at = changed.due_at = _FAR_FUTURE
        return changed.to_wire(MILLISECONDS)

    return {
        "DurableExecutionArn": run.arn,
        "CheckpointToken": "replay",
        "InitialExecutionState": {
            "Operations": [to_wire(operation) for operation in run.replayed()],
            "NextMarker": "",
        },
    }


def _describe_error(run: Execution, error: Mapping[str, Any]) -> str:
    """Format an error for users. For a mismatch, name the old and the new operation."""
    message = str(error.get("ErrorMessage") or "")[:_MESSAGE_CHARACTERS]
    current = {kind: "" if text in _UNNAMED else text[1:-1] for kind, text in _MISMATCH.findall(message)}
    id_match = _OPERATION_ID.search(message)
    if not (current and id_match):
        return f"{error.get('ErrorType') or 'Error'}: {message}".removesuffix(": ")
    # The JavaScript SDK reports the operation's position. The Python SDK reports its hash.
    ids = id_match[1], hashlib.md5(id_match[1].encode(), usedforsecurity=False).hexdigest()[:16]
    recorded = next(
        (run.operations[operation_id] for operation_id in ids if operation_id in run.operations), None
    )
    if recorded is None:
        return message
    kind = current.get("type", recorded.type)
    replacement = (
        _describe_operation(kind, current["name"]) if "name" in current else f"a {_type_label(kind)}"
    )
    return f"{_describe_operation(recorded.type, recorded.name)} is now {replacement}"


def _describe_operation(kind: str, name: str) -> str:
    return f'{_type_label(kind)} "{name}"' if name else f"an unnamed {_type_label(kind)}"


def _type_label(kind: str) -> str:
    return kind.lower().replace("_", " ")
