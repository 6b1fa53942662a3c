"""The interface through which the orchestrator uses the rest of the platform."""

from collections.abc import Mapping
from typing import Any, NamedTuple, Protocol

from automation.durable.operations import Json
from automation.durable.run_state import Execution


class InvocationOutcome(NamedTuple):
    """The outcome of one invocation."""

    output: Any = None
    error: Json | None = None
    is_unreached: bool = False
    """Whether the function was not reached, so that none of its code ran."""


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
