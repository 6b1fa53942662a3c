"""Decides when a new revision is rolled back: it keeps failing, is late, or fails too many invocations."""

import datetime
from dataclasses import replace
from typing import Final

from automation.events.configuration import FailureLimit, RolloutPolicy
from automation.functions.failure_kinds import FailureKind
from automation.functions.inputs import RolloutObserved
from automation.functions.state import Deployment, Rollout

FAILURE_GRACE: Final = datetime.timedelta(seconds=30)
"""How long Knative must report a revision as failed before it is rolled back.

Its image may arrive late, and its pod may restart.
"""

NO_LIMIT: Final = 100
"""A failure percentage that no revision can exceed, which disables the limit."""

_MAX_MESSAGE_CHARACTERS: Final = 1000


def limit_of(deployment: Deployment, policy: RolloutPolicy) -> FailureLimit | None:
    """Return the function's failure limit, or else the environment's, or None."""
    limit = deployment.configuration.failures or policy.failures
    return limit if limit and limit.percent < NO_LIMIT else None


def rollback_reason(rollout: Rollout, observation: RolloutObserved, now: datetime.datetime) -> str:
    """Return why a deployment must be rolled back, or an empty string."""
    policy = rollout.policy
    if rate_failure := _failure_rate_reason(rollout, observation):
        return rate_failure
    if observation.ready:
        return ""
    # If two revisions fail in a row, the condition is older than the second revision.
    if observation.failed_since is not None and (
        observation.final or now - max(observation.failed_since, rollout.began_at) >= FAILURE_GRACE
    ):
        return (observation.message or "Knative reports that the revision failed")[:_MAX_MESSAGE_CHARACTERS]
    if is_overdue(rollout, now):
        detail = f": {observation.message}" if observation.message else ""
        return f"the revision was not ready within {policy.ready_within_seconds} s{detail}"[
            :_MAX_MESSAGE_CHARACTERS
        ]
    return ""


def is_overdue(rollout: Rollout, now: datetime.datetime) -> bool:
    """Return whether a revision has missed the deadline for becoming ready."""
    limit = datetime.timedelta(seconds=rollout.policy.ready_within_seconds)
    return rollout.step_at is None and now - rollout.began_at >= limit


def classify_failure(rollout: Rollout, observation: RolloutObserved) -> FailureKind:
    """Return the kind of what `rollback_reason` returns."""
    return FailureKind.FAILED_INVOCATIONS if _failure_rate_reason(rollout, observation) else observation.kind


def record_failure(rollout: Rollout, reason: str, observation: RolloutObserved) -> Rollout:
    """Keep an earlier diagnosis. Once the pod is gone, Knative has only the end of its log, or nothing."""
    kind = classify_failure(rollout, observation)
    is_explained = observation.is_diagnosed or observation.cut_off or kind is FailureKind.UNPROTECTED
    if rollout.failure and not (is_explained or observation.ready):
        return rollout
    return replace(rollout, failure=reason, failure_kind=kind)


def _failure_rate_reason(rollout: Rollout, observation: RolloutObserved) -> str:
    """Return a message if too many of a revision's invocations fail, or an empty string."""
    limit = rollout.policy.failures
    if limit is None or rollout.step_at is None or observation.calls < max(1, limit.min_calls):
        return ""
    if observation.failed_calls * 100 <= limit.percent * observation.calls:
        return ""
    return f"{observation.failed_calls} of {observation.calls} calls failed, more than {limit.percent} %"


def watched_until(rollout: Rollout) -> datetime.datetime | None:
    """Return when monitoring ends for a rollout that has all traffic, or None if it is complete."""
    limit = rollout.policy.failures
    # Without a stable revision there is nothing to roll back to.
    if limit is None or not limit.watch_seconds or not rollout.stable_revision or rollout.step_at is None:
        return None
    return rollout.step_at + datetime.timedelta(seconds=limit.watch_seconds)
