"""Builds the journal data of chained invocations, in which one run starts another and awaits its result."""

import json
from collections.abc import Sequence
from typing import Any

from automation.durable.environment import RunEnvironment
from automation.durable.operations import CHAINED_INVOKE, FAILED, RequestRejected
from automation.durable.run_state import Execution
from automation.events import untrusted_json
from automation.events.results import describe_error_status, unwrap_result


def resolve_targets(
    environment: RunEnvironment, execution: Execution, updates: Sequence[Any]
) -> dict[str, Any]:
    """Return the functions that the updates invoke, if any."""
    targets = {}
    for update in updates:
        if update["Type"] == CHAINED_INVOKE:
            operation, name = update["Id"], update["ChainedInvokeOptions"]["FunctionName"]
            _require_json(update.get("Payload"), f"The payload for {name}")
            targets[operation] = environment.child_run_origin(execution, name, operation)
    return {"targets": targets} if targets else {}


def result_for_parent(execution: Execution) -> dict[str, Any]:
    """Return a finished run's result as data for its parent's INVOKED entry."""
    status, error = execution.status, execution.error
    if status == "TIMED_OUT":
        error = {"ErrorType": "ChainedInvoke.Timeout", "ErrorMessage": "CHAINED_INVOKE timed out"}
    returned = {"statusCode": 200, "body": untrusted_json.loads_or_text(execution.result or "null")}
    if message := describe_error_status(unwrap_result(returned)["statusCode"]):
        error = {"ErrorType": "RUNTIME_ERROR", "ErrorMessage": message}
        return {"status": FAILED, "payload": None, "error": error}
    return {"status": status, "payload": execution.result, "error": error}


def _require_json(text: str | None, subject: str) -> None:
    """Raise RequestRejected if this payload is not valid JSON."""
    try:
        json.loads(text or "null")
    except (ValueError, RecursionError) as error:
        kind = "InvalidRequestContentException"
        raise RequestRejected(f"{subject} is not JSON: {error}. Serialize it as JSON.", kind) from error
