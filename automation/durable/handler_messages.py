"""Builds the messages to handlers: the invocation payload and the checkpoint response."""

import json
from collections.abc import Sequence
from typing import Any, Final

from automation.durable.operations import MILLISECONDS, Operation
from automation.durable.run_state import Execution

PAGE_BYTES: Final = 5 * 1024 * 1024
"""Maximum size of the operations in one message. The handler requests the rest."""
PAGE_ITEMS: Final = 1000


def checkpoint_response(execution: Execution, changed: Sequence[Operation]) -> dict[str, Any]:
    """Return the response to a checkpoint. A response without a token ends the invocation."""
    token = {"CheckpointToken": execution.token} if execution.is_running else {}
    return {**token, "NewExecutionState": {"Operations": [operation.to_wire() for operation in changed]}}


def invocation_payload(execution: Execution) -> str:
    """Return the handler's input as a JSON string."""
    if not execution.is_durable:
        return execution.operations[execution.id].input or "{}"
    assert execution.call is not None
    operations, next_marker = operations_page(execution, 0, unit=MILLISECONDS)
    payload = {
        "DurableExecutionArn": execution.arn,
        "CheckpointToken": execution.token,
        "InitialExecutionState": {"Operations": operations, "NextMarker": next_marker},
        "UpdatedOperationIds": execution.call.updated,
    }
    return json.dumps(payload)


def operations_page(
    execution: Execution, first: int, max_items: int = 0, *, unit: int = 1
) -> tuple[list[dict[str, Any]], str]:
    """Return a page of operations, and the marker of the next page or an empty string.

    If `max_items` is 0, the page has at most PAGE_ITEMS operations.
    """
    max_items = max_items or PAGE_ITEMS
    items, length = list[dict[str, Any]](), 0
    replayed = execution.replayed()
    for number, operation in enumerate(replayed[first:], first):
        length += sum(map(_json_length, (operation.payload, operation.input)))
        if items and (len(items) >= max_items or length > PAGE_BYTES):
            return items, str(number)
        items.append(operation.to_wire(unit))
    return items, ""


def _json_length(text: str | None) -> int:
    """Estimate the length of a string in JSON."""
    text = text or ""
    return len(text) + text.count('"') + text.count("\\") if text.isascii() else 6 * len(text)
