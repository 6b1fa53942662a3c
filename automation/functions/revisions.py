"""The earlier revisions that a function retains, and how a rollback selects one."""

from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events.model import (
    FunctionRollback,
)
from automation.functions.state import (
    Deployment,
    FunctionState,
    Rollout,
)

HISTORY_LIMIT: Final = 10
"""Number of earlier deployments that a function retains for rollbacks."""

MAX_PINNED_BY_RUNS: Final = 40
"""Maximum number of older deployments retained for durable runs. Each adds 1 KB to the record."""


def with_configuration_of(state: FunctionState, deployment: Deployment) -> FunctionState:
    """Return the state with the configuration of an earlier deployment.

    The explicit handler name is known only for the current deployment. For any other, the next build detects
    it.
    """
    is_same_handler = state.deployment is not None and state.deployment.handler == deployment.handler
    handler = state.handler if is_same_handler else None
    return replace(state, configuration=deployment.configuration, handler=handler)


def prune_history(
    deployments: tuple[Deployment, ...], rollout: Rollout, awaited: frozenset[int]
) -> tuple[Deployment, ...]:
    """Return the last 10 deployments, including the stable one, and those that durable runs need."""
    stable = {rollout.stable} if rollout.stable_revision else set[int]()
    recent = HISTORY_LIMIT - sum(deployment.number in stable for deployment in deployments[:-HISTORY_LIMIT])
    older = deployments[:-recent]
    needed = [deployment.number for deployment in older if deployment.number in awaited][-MAX_PINNED_BY_RUNS:]
    return (
        *(deployment for deployment in older if deployment.number in stable.union(needed)),
        *deployments[-recent:],
    )


def rollback_target(state: FunctionState, event: FunctionRollback) -> Deployment:
    """Return the deployment that a running function rolls back to. Raises InvalidEvent."""
    assert state.deployment is not None
    return (
        _find_named(state, event.revision) if event.revision else _previous_healthy(state, state.deployment)
    )


def _previous_healthy(state: FunctionState, running: Deployment) -> Deployment:
    """Return the last healthy deployment before the running one that differs from it.

    A restored deployment takes its original position, so each further rollback goes further back.
    """
    original = state.original_number(running)
    for deployment in reversed(state.previous):
        if (
            deployment.number < original
            and deployment.ready_at
            and not deployment.failure
            and not deployment.runs_as(running)
        ):
            return deployment
    others = ", ".join(
        f"{deployment.number}{_describe_health(deployment)}"
        for deployment in state.previous
        if state.original_number(deployment) == deployment.number != original
    )
    summary = "no earlier healthy revision"
    raise InvalidEvent(
        f"cannot roll back {state.function}: {summary} (it runs the code and settings of revision {original})"
        + (f"; specify one of these revisions instead: {others}" if others else ""),
        public=summary,
    )


def _describe_health(deployment: Deployment) -> str:
    return " (failed)" if deployment.failure else "" if deployment.ready_at else " (never became ready)"


def _find_named(state: FunctionState, revision: str) -> Deployment:
    """Return the deployment that the event names."""
    deployments = state.deployments
    numbered = [deployment for deployment in deployments if revision == str(deployment.number)]
    # Senders may use numbers as event IDs, so a revision number takes precedence over an event ID.
    matches = (
        numbered
        or [deployment for deployment in deployments if revision in _aliases(deployment)]
        or _deployments_of_event(state, revision)
    )
    if matches:
        return matches[-1]
    allowed = ", ".join(
        f"{deployment.number} (event {deployment.cause or 'not recorded'})" for deployment in deployments
    )
    summary = f"revision: {revision!r} not found in {state.function}"
    raise InvalidEvent(f"{summary}; allowed: {allowed}", public=summary)


def _deployments_of_event(state: FunctionState, event_id: str) -> list[Deployment]:
    """Return the deployments of an event's build, or else those that existed when it was handled."""
    handled = next((entry for entry in reversed(state.handled) if entry.id == event_id), None)
    if handled is None:
        return []
    build_id = handled.fields.get("build_id")
    built = [deployment for deployment in state.deployments if build_id and deployment.build_id == build_id]
    return built or [deployment for deployment in state.deployments if deployment.deployed_at <= handled.at]


def _aliases(deployment: Deployment) -> tuple[str, ...]:
    """Return a deployment's other identifiers: digest, build ID, content hash and event ID."""
    digest = deployment.image.partition("@")[2]
    return digest, deployment.build_id, deployment.content_hash, deployment.cause
