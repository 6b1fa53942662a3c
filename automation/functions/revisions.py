"""Earlier revisions that a function remembers, and how a rollback finds one of them. Pure."""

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

KEPT: Final = 10
"""Earlier deployments that a function remembers for rollbacks."""

MOST_AWAITED: Final = 40
"""Older ones that it remembers because durable runs need them. Each takes a kilobyte of the record."""


def specified(state: FunctionState, deployment: Deployment) -> FunctionState:
    """Return the state with the configuration of an earlier deployment.

    The handler's name is known of the present deployment only; for another one, its next build detects it.
    """
    same = state.deployment is not None and state.deployment.handler == deployment.handler
    handler = state.handler if same else None
    return replace(state, configuration=deployment.configuration, handler=handler)


def kept(
    deployments: tuple[Deployment, ...], rollout: Rollout, awaited: frozenset[int]
) -> tuple[Deployment, ...]:
    """Return the last 10 deployments, the stable one among them, and older ones that durable runs need."""
    stable = {rollout.stable} if rollout.stable_revision else set[int]()
    recent = KEPT - sum(one.number in stable for one in deployments[:-KEPT])
    older = deployments[:-recent]
    needed = [one.number for one in older if one.number in awaited][-MOST_AWAITED:]
    return (*(one for one in older if one.number in stable.union(needed)), *deployments[-recent:])


def target_of(state: FunctionState, event: FunctionRollback) -> Deployment:
    """Return the deployment that a rollback of a function that runs leads to. Raises InvalidEvent."""
    assert state.deployment is not None
    return _named(state, event.revision) if event.revision else _before(state, state.deployment)


def _before(state: FunctionState, running: Deployment) -> Deployment:
    """Return the last deployment that worked before the running one, and runs something else.

    A restored deployment stands where it stood first, so that each further rollback goes further back.
    """
    original = state.original(running)
    for one in reversed(state.previous):
        if one.number < original and one.ready_at and not one.failure and not one.runs_as(running):
            return one
    others = ", ".join(
        f"{one.number} (failed)" if one.failure else str(one.number)
        for one in state.previous
        if state.original(one) == one.number != original
    )
    said = "no earlier healthy revision"
    raise InvalidEvent(
        f"cannot roll back {state.function}: {said} (it runs the code and settings of revision {original})"
        + (f"; specify one of these revisions instead: {others}" if others else ""),
        public=said,
    )


def _named(state: FunctionState, revision: str) -> Deployment:
    """Return the deployment that the event names."""
    known = state.deployments
    numbered = [one for one in known if revision == str(one.number)]
    # Senders may number their events: a revision's number takes precedence over an event's id.
    found = numbered or [one for one in known if revision in _names(one)] or _as_of(state, revision)
    if found:
        return found[-1]
    allowed = ", ".join(f"{one.number} (event {one.cause or 'not recorded'})" for one in known)
    said = f"revision: {revision!r} not found in {state.function}"
    raise InvalidEvent(f"{said}; allowed: {allowed}", public=said)


def _as_of(state: FunctionState, event_id: str) -> list[Deployment]:
    """Return the deployments of an event by its build, else those that existed when it was handled."""
    seen = next((one for one in reversed(state.handled) if one.id == event_id), None)
    if seen is None:
        return []
    build_id = seen.fields.get("build_id")
    built = [one for one in state.deployments if build_id and one.build_id == build_id]
    return built or [one for one in state.deployments if one.deployed_at <= seen.at]


def _names(deployment: Deployment) -> tuple[str, ...]:
    """Return the names of a deployment beside its number: digest, build id, content hash and event id."""
    digest = deployment.image.partition("@")[2]
    return digest, deployment.build_id, deployment.content_hash, deployment.cause
