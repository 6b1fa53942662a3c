"""The interface through which the orchestrator uses the rest of the platform."""

import json
from collections.abc import Mapping
from typing import Any, Final, NamedTuple, Protocol, Self

from automation.durable.operations import FAILED, SUCCEEDED, Json
from automation.durable.run_state import Execution
from automation.events.results import describe_error_status

RETURNED_RESPONSE_HEADER: Final = "knative-lambda-returned-response"
"""A runtime wrapper's sign that the handler itself has returned the result's status."""
_BUSY_STATUSES: Final = (429, 503)


class InvocationOutcome(NamedTuple):
    """The outcome of one invocation."""

    output: Any = None
    error: Json | None = None
    is_unreached: bool = False
    """Whether the function was not reached, so that none of its code ran."""
    obstacle: str = ""
    """Why it was not reached. Empty if it was only busy."""

    @classmethod
    def failure(cls, kind: str, message: str) -> Self:
        """Return the outcome of an invocation that has ended without a response."""
        return cls(error={"ErrorType": kind, "ErrorMessage": message})

    @classmethod
    def of_response(
        cls, status: int, body: bytes, *, is_event: bool, durable: bool, has_own_status: bool = False
    ) -> Self:
        """Convert a function's response. A 404 that is no event means that no revision is ready.

        `has_own_status` says whether the response has RETURNED_RESPONSE_HEADER.
        """
        if status in _BUSY_STATUSES or (status == 404 and not is_event):
            is_busy = is_event or status == 429
            return cls(is_unreached=True, obstacle="" if is_busy else f"the gateway returned {status}")
        try:
            response = json.loads(body)
        except (ValueError, RecursionError):
            response = {}
        if not isinstance(response, dict):
            response = {"result": response}
        error = response.get("error")
        if status >= 300 or error:
            error = error if isinstance(error, dict) else {"message": error}
            problem = {
                "ErrorType": str(error.get("code", "RUNTIME_ERROR")),
                "ErrorMessage": str(error.get("message") or f"the function returned {status}"),
            }
            return cls(error=problem) if durable else cls({"Status": FAILED, "Error": problem})
        result = response.get("result", response)
        is_wrapped = isinstance(result, dict) and "body" in result
        if is_wrapped and not durable:
            is_error = describe_error_status(result.get("statusCode"))
            is_wrapped = not (has_own_status or is_error or result.get("isBase64Encoded"))
        output = result["body"] if is_wrapped else result
        return cls(output if durable else {"Status": SUCCEEDED, "Result": json.dumps(output)})


class RunEnvironment(Protocol):
    """What durable runs need from the platform."""

    def invoke(self, execution: Execution, payload: str, invocation: str) -> InvocationOutcome:
        """Invoke a run's function with a JSON string."""

    def invocation_timeout(self, execution: Execution) -> float:
        """Return the timeout of a run's invocations in seconds. Raises PlatformError."""

    def child_run_origin(self, execution: Execution, name: str, operation: str) -> Mapping[str, Any] | None:
        """Return the first entry for the run of a function that an operation invokes, or None.

        The run's `name` is its ID.
        """

    def on_started(self, execution: Execution) -> None:
        """Add a new run to the lists. Raises DependencyUnavailable."""

    def on_suspended(self, execution: Execution) -> None:
        """Record whether a suspended run waits for a callback. Raises DependencyUnavailable."""

    def on_ended(self, execution: Execution) -> None:
        """Report the end of a run. Raises DependencyUnavailable."""

    def on_expired(self, execution: Execution) -> None:
        """Remove a run from the lists after its retention period. Raises DependencyUnavailable."""
