"""The earlier revisions that a function retains, and how a rollback selects one."""

import datetime
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events.model import (
    FunctionRollback,
)
from automation.functions.state import (
    Build,
    Deployment,
    FunctionState,
)

HISTORY_LIMIT: Final = 10
"""Number of earlier deployments that a function retains for rollbacks."""

MAX_PINNED_BY_RUNS: Final = 40
"""Maximum number of older deployments retained for durable runs. Each adds 1 KB to the record."""


def list_in_use(state: FunctionState, awaited: Collection[int] = ()) -> list[Deployment]:
    """Return the revisions that must be able to start, oldest first. Their secrets and images are needed.

    Those are the newest one, the one that serves until it has taken over, and those in `awaited`, on which
    durable runs have yet to finish.
    """
    numbers = {*awaited, *(each.number for each in (state.deployment, state.serving) if each)}
    return [deployment for deployment in state.deployments if deployment.number in numbers]


def list_pending(state: FunctionState) -> list[Build | Deployment]:
    """Return the changes that may still become revisions: a build, and a replay test's candidate."""
    build, test = state.build, state.replay_test
    return [
        *([build] if build and build.is_live else []),
        *([test.candidate] if test and test.is_open else []),
    ]


def list_secrets(users: Iterable[Build | Deployment]) -> set[str]:
    """Return `SECRET/KEY` for each secret that these revisions or changes read."""
    return {f"{each.secret}/{each.key}" for user in users for each in user.spec.configuration.secrets}


def find_number(state: FunctionState, knative_revision: str, ran_at: datetime.datetime) -> int | None:
    """Return the number of the revision that a Knative revision was at that time, or None if it is uncertain.

    Knative uses a name again after its Service was deleted. A wrapper's times are rounded down to seconds.
    """
    candidates = [each for each in state.deployments if each.deployed_at.replace(microsecond=0) <= ran_at]
    if named := [each for each in candidates if each.revision == knative_revision]:
        return named[-1].number or None
    if not candidates or (newest := candidates[-1]) is not state.deployment or newest.revision:
        return None
    if state.shutdown or (state.rollout and state.rollout.awaits_stable):
        return None  # An earlier deployment may have got a new Knative revision.
    # The newest one serves before its name is recorded. Knative's names end in an increasing number.
    is_next = all(each.revision and each.revision < knative_revision for each in state.previous[-1:])
    return newest.number if is_next else None


def find_substitute(state: FunctionState, deployment: Deployment) -> Deployment:
    """Return the newest revision that can continue a revision's durable runs: a rebuild of it, or itself."""
    rebuilds = (
        later
        for later in reversed(state.deployments)
        if later.is_tagged and later.content_hash and later.content_hash == deployment.content_hash
    )
    return next(
        (each for each in rebuilds if deployment.runs_as(replace(each, image=deployment.image))), deployment
    )


def follow_restarts(state: FunctionState, deployment: Deployment) -> Deployment:
    """Return the revision that continues a revision's durable runs: its newest copy, for current secrets."""
    original = state.original_number(deployment)
    copies = (
        later
        for later in reversed(state.deployments)
        if later.is_tagged and later.ready_at and state.original_number(later) == original
    )
    return next(copies, deployment)


def list_left_by_restart(state: FunctionState) -> set[str]:
    """Return the Knative revisions that durable runs can use, and whose instances no restart replaces."""
    replaced = {state.original_number(each) for each in (state.deployment, state.serving) if each}
    return {
        each.revision
        for each in state.previous
        if each.is_tagged and state.original_number(each) not in replaced
    }


def prune_history(state: FunctionState, awaited: frozenset[int]) -> tuple[Deployment, ...]:
    """Return the revisions to retain. The image cleanup keeps their images.

    Those are the last 10, those in use, and the target of an automatic rollback. Restarts do not displace any
    of the last 10 deployments.
    """
    deployments, rollout = state.deployments, state.rollout
    assert rollout is not None
    needed = {rollout.stable, rollout.watch.stable if rollout.watch else rollout.stable}
    originals = [deployment for deployment in deployments if not deployment.restarts]
    needed |= {recent.number for recent in (*deployments[-HISTORY_LIMIT:], *originals[-HISTORY_LIMIT:])}
    pinned = [each for each in list_in_use(state, awaited) if each.number not in needed]
    for each in pinned[-MAX_PINNED_BY_RUNS:]:
        needed |= {each.number, follow_restarts(state, each).number, find_substitute(state, each).number}
    return tuple(deployment for deployment in deployments if deployment.number in needed)


def abandon_for(state: FunctionState, target: Deployment) -> FunctionState:
    """Return the state with its newest deployment abandoned, if the target is an earlier one."""
    newest = state.deployment
    if newest is None or state.original_number(target) >= state.original_number(newest):
        return state
    return replace(state, deployment=replace(newest, is_abandoned=True))


def is_abandoned(state: FunctionState, deployment: Deployment) -> bool:
    """Return whether a revision was abandoned. The mark may be on a later copy of it."""
    original = state.original_number(deployment)
    return any(
        later.is_abandoned and later.number >= deployment.number and state.original_number(later) == original
        for later in state.deployments
    )


def default_target(state: FunctionState) -> Deployment | None:
    """Return the last deployment before the newest one that has worked, differs and is not abandoned.

    A restored or restarted deployment keeps its original place, so each further rollback goes further back.
    """
    newest = state.deployment
    if newest is None:
        return None
    place = state.original_number(newest)
    for deployment in reversed(state.previous):
        has_worked = deployment.ready_at and not deployment.failure
        is_other = deployment.number < place and not deployment.runs_as(newest)
        if has_worked and is_other and not is_abandoned(state, deployment):
            return deployment
    return None


def default_target_number(state: FunctionState) -> int | None:
    """Return the default target's number: the one that shares traffic with a canary, or else its first."""
    if (target := default_target(state)) is None:
        return None
    if state.has_canary and target is state.serving:
        return target.number
    original = state.find_deployment(state.original_number(target))
    return original.number if original and original.spec == target.spec else target.number


def rollback_target(state: FunctionState, event: FunctionRollback) -> Deployment:
    """Return the deployment that a running function rolls back to. Raises InvalidEvent."""
    assert state.deployment is not None
    if target := _find_named(state, event.revision) if event.revision else default_target(state):
        return target
    original = state.original_number(state.deployment)
    others = ", ".join(
        f"{deployment.number}{_describe_health(state, deployment)}"
        for deployment in state.previous
        if state.original_number(deployment) == deployment.number != original
        and (deployment.ready_at or deployment.failure)
    )
    summary = "no earlier healthy revision"
    raise InvalidEvent(
        f"cannot roll back {state.function}: {summary} (it runs the code and settings of revision {original})"
        + (f"; specify one of these revisions instead: {others}" if others else ""),
        public=summary,
    )


def _describe_health(state: FunctionState, deployment: Deployment) -> str:
    if deployment.failure:
        return " (failed)"
    return " (abandoned)" if is_abandoned(state, deployment) else ""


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
