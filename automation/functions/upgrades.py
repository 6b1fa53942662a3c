"""Decides whether a function may be upgraded: rebuilt from its stored code, on another runtime or base image.

An upgrade is an ordinary build and rollout whose author is marked. It starts only while nothing else is
pending, and it gives way to any other change: no change builds on it, and each one supersedes it.
"""

import datetime
from dataclasses import replace
from typing import Final, TypeVar

from automation.errors import InvalidEvent, PlatformError, UpgradeConflict
from automation.events.model import Commit, FunctionDeploy, FunctionEvent, FunctionRollback
from automation.functions import replay_tests
from automation.functions.build_transitions import supersede_upgrade
from automation.functions.inputs import Promotion
from automation.functions.state import BuildStatus, Deployment, FunctionState
from automation.source.language_versions import split_runtime
from automation.source.languages import DOCKERFILE

_Error = TypeVar("_Error", bound=PlatformError)
_UPGRADE_ROUND: Final = datetime.timedelta(days=1)
"""Upgrades of two stages within this time are taken to have the same base image."""


def resolve_upgrade(event: FunctionDeploy, state: FunctionState) -> FunctionDeploy:
    """Return an upgrade with everything that it keeps of the running revision.

    Raises UpgradeConflict if it would replace another change, and InvalidEvent if it is not supported.
    """
    upgrade, running = event.upgrade, state.deployment
    assert upgrade is not None
    if running is None:
        raise rejection(UpgradeConflict, event, f"it is {state.phase}, and has no revision")
    if not state.is_newest(state.find_deployment(upgrade.revision)):
        raise rejection(UpgradeConflict, event, f"it runs revision {running.number}, not {upgrade.revision}")
    if problem := _find_obstacle(running, upgrade.runtime):
        raise rejection(InvalidEvent, event, problem)
    if problem := _find_pending_change(event, state):
        raise rejection(UpgradeConflict, event, problem)
    original, is_tested = state.original_number(running), replay_tests.is_requested(event, running.spec)
    action = f"upgrade to {upgrade.runtime}" if upgrade.runtime else "rebuild on the current base image"
    return replace(
        event,
        meta=replace(event.meta, time=None),  # The revision orders it, so the sender's clock does not matter.
        upgrade=replace(upgrade, revision=original),
        language=find_language(running, state),
        runtime=upgrade.runtime or running.spec.runtime or None,
        commit=_find_commit(running, state),
        managed_by=state.managed_by,
        reason=(event.reason or action) + ("" if is_tested else ", without a replay test"),
    )


def yield_to(event: FunctionEvent, state: FunctionState, now: datetime.datetime) -> FunctionState:
    """Return the state without an unfinished upgrade, whose rollout would outdate a pending change's plan."""
    is_change = isinstance(event, FunctionRollback) or (
        isinstance(event, FunctionDeploy) and not event.upgrade
    )
    if not (is_change and state.upgrade):
        return state
    test = state.replay_test
    if test and test.is_running:
        state = replace(state, replay_test=replace(test, is_dropped=True))
    return supersede_upgrade(state, now)


def describe_undone_upgrade(state: FunctionState, promotion: Promotion) -> str:
    """Return a warning if a promoted image would replace an upgraded one without having that upgrade."""
    running, promoted = state.deployment, promotion.deployment
    if running is None or running.image == promoted.image:
        return ""
    upgraded = _find_first_use(state, running)
    if not (upgrade := state.author_of(upgraded.number).upgrade):
        return ""
    old, new = running.spec.image_runtime, promoted.spec.image_runtime
    built_at = _find_first_use(promotion.source, promoted).deployed_at
    if base := promotion.source.built:  # A build of new code may reuse an earlier image.
        built_at = min(built_at, base.began_at)
    is_older = promotion.source.author_of(promoted.number).upgrade is None and built_at < upgraded.deployed_at
    is_older = is_older or built_at < upgraded.deployed_at - _UPGRADE_ROUND
    if old == new and (upgrade.runtime or not is_older):
        return ""
    change = "an older base image" if old == new else f"{new} instead of {old}"
    return (
        f"this promotion undoes the upgrade of {state.function} in revision {upgraded.number}: the promoted "
        f"image has {change}; upgrade the source stage first"
    )


def _find_first_use(state: FunctionState, deployment: Deployment) -> Deployment:
    return next(each for each in state.deployments if each.image == deployment.image)


def rejection(kind: type[_Error], event: FunctionDeploy, problem: str) -> _Error:
    """Return the error for an upgrade. A sender without the read permission does not learn the reason."""
    summary = f"cannot upgrade {event.function}"
    return kind(f"{summary}: {problem}", public=summary)


def _find_obstacle(running: Deployment, runtime: str) -> str:
    """Return why a revision cannot be rebuilt on a runtime, or on its own if that is empty."""
    if not running.content_hash:
        return "it runs a prebuilt image; build a new one and deploy it"
    if running.configuration.durable:
        return "it is a durable function, and neither a replay test nor a canary covers its runs; deploy it"
    if running.spec.jobs:
        return "it runs as a Job, which neither a replay test nor a canary covers; deploy it"
    if not runtime:
        return ""
    if running.handler == DOCKERFILE.manifest:
        return "its Dockerfile selects the runtime; change the FROM line"
    if running.spec.runtime_pinned_by and runtime != running.spec.runtime:
        return f"{running.spec.runtime_pinned_by} pins {running.spec.runtime}; change the version there"
    return ""


def _find_pending_change(event: FunctionDeploy, state: FunctionState) -> str:
    """Return what an upgrade would replace. It may replace an earlier upgrade that has ended."""
    build, test, pending = state.build, state.replay_test, state.pending_approval
    if pending and (pending.source, pending.id) != (event.meta.source, event.meta.id):
        return "a change is pending approval"
    if build and build.is_live:
        return "a build is in progress"
    if test and test.is_running:
        return "a replay test is in progress"
    if test and test.is_open and not (state.upgrade and test.is_built):
        return "a change is blocked by its replay test; promote or discard it"
    if build and build.status is BuildStatus.FAILED and not state.upgrade:
        return "its last build failed, and could not be retried afterwards; deploy it again"
    if state.rollout:  # An automatic rollback must not be followed by a rebuild of the failed code.
        return state.rollout.failure or "its last revision is still being rolled out or watched for errors"
    return ""


def _find_commit(running: Deployment, state: FunctionState) -> Commit | None:
    """Return the commit of a revision's code. A later revision that only changed settings may have none."""
    same_image = (each for each in reversed(state.deployments) if each.image == running.image)
    return next(filter(None, (state.author_of(each.number).commit for each in same_image)), None)


def find_language(running: Deployment, state: FunctionState) -> str | None:
    """Return the language of a revision's code, or None if it must be detected."""
    if running.handler == DOCKERFILE.manifest:
        return None
    named = state.build.language if state.build and state.build.build_id == running.build_id else ""
    return split_runtime(running.spec.image_runtime)[0] or named or None
