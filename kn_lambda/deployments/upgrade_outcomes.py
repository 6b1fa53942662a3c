"""Derives what has become of a function's upgrade from its description, so that the CLI stores nothing."""

import enum
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from automation.api_types.builds import LatestBuildJson
from automation.api_types.functions import FunctionJson, RevisionJson
from automation.api_types.rollouts import ReplayTestJson
from automation.functions import texts

EVENT_ID_PREFIX: Final = "upgrade-"

_REBUILD_VALIDITY: Final = timedelta(hours=12)
"""How long the result of a rebuild stands. A second run resumes the first, and a daily one starts anew."""


class State(enum.StrEnum):
    """The state of a function's upgrade, in the order of the report."""

    SKIPPED = "skipped"
    UNKNOWN = "unknown"
    FAILED = "failed"
    BLOCKED = "blocked"
    PENDING = "pending"
    """It waits for an approval, or for the manual promotion of its canary."""
    IN_PROGRESS = "in progress"
    PLANNED = "planned"
    UPGRADED = "upgraded"
    CURRENT = "current"


@dataclass(frozen=True)
class Outcome:
    """The state of an upgrade, and its reason."""

    state: State
    reason: str = ""
    is_verified: bool = False
    """Whether a replay test has shown that the upgraded function responds as before."""
    is_inconclusive: bool = False
    """Whether it is blocked although its replay test has found no fault."""


def find_outcome(function: FunctionJson, runtime: str) -> Outcome | None:
    """Return the outcome of the function's upgrade to a runtime, or of its rebuild if that is empty.

    Returns None if there was no such upgrade, or if another change has superseded it.
    """
    build, pending = function["build"], function.get("parked")
    if pending and pending["event_id"].startswith(EVENT_ID_PREFIX):
        return describe_pending_approval(pending["plan_id"])
    upgrade = build.get("upgrade") if build else None
    if not (build and upgrade and (upgrade["runtime"] or "") == runtime):
        return None
    test = _find_replay_test(function, build["build_id"])
    built = [revision for revision in function["revisions"] if revision["build_id"] == build["build_id"]]
    if built and built[0] is function["revisions"][0]:
        return _describe_rollout(function, built[-1], test)
    if texts.original_revision(function, function["revision"]) != upgrade["revision"]:
        return None
    if built:
        failure = next((revision["failure"] for revision in built if revision["failure"]), "")
        if failure:
            return Outcome(State.FAILED, f"it was rolled back automatically: {failure}")
        return Outcome(State.SKIPPED, "a user has rolled its upgrade back")
    if pending and build["status"] == "running":  # A gate may hold the build's result.
        return describe_pending_approval(pending["plan_id"])
    return _describe_replay_test(test) if test else _describe_build(build)


def describe_pending_approval(plan_id: str) -> Outcome:
    """Return the outcome of an upgrade that an approval gate holds."""
    return Outcome(State.PENDING, f"a change needs another user's approval: kn-lambda approve {plan_id}")


def is_rebuild_due(function: FunctionJson, outcome: Outcome, now: datetime) -> bool:
    """Return whether a rebuild is old enough to be repeated. One that a user has undone never is."""
    completed_at = function["build"] and function["build"]["completed_at"]
    is_old = bool(completed_at and now - datetime.fromisoformat(completed_at) > _REBUILD_VALIDITY)
    return is_old and outcome.state is not State.SKIPPED


def _find_replay_test(function: FunctionJson, build_id: str) -> ReplayTestJson | None:
    """Return the test that compares a build with an earlier one. A later test of settings is no evidence."""
    test = function["trial"]
    others = [revision["revision"] for revision in function["revisions"] if revision["build_id"] != build_id]
    return test if test and test["build_id"] == build_id and test["beside"] in others else None


def _describe_build(build: LatestBuildJson) -> Outcome | None:
    return {
        "queued": Outcome(State.IN_PROGRESS, "its build is queued"),
        "running": Outcome(State.IN_PROGRESS, "its build is running"),
        "failed": Outcome(State.FAILED, f"its build failed: {build['message'] or build['reason']}"),
        "cancelled": Outcome(State.SKIPPED, "a user has cancelled its upgrade"),
    }.get(build["status"])


def _describe_replay_test(test: ReplayTestJson) -> Outcome | None:
    verdict = test["verdict"]
    if verdict is None:
        return (
            Outcome(State.IN_PROGRESS, "its replay test is running") if test["status"] == "running" else None
        )
    counts = verdict["calls"]
    has_compared = any(counts.values()) and not (counts["differs"] or counts["fails"])
    is_inconclusive = has_compared or verdict["text"].startswith("inconclusive")
    return Outcome(State.BLOCKED, verdict["text"], is_inconclusive=is_inconclusive)


def _describe_rollout(function: FunctionJson, revision: RevisionJson, test: ReplayTestJson | None) -> Outcome:
    """Return the outcome of an upgrade whose image the newest revision has. `revision` had it first."""
    is_newest = texts.original_revision(function, function["revision"]) == revision["revision"]
    rollout = function["rollout"] if is_newest else None
    if rollout and rollout["failure"]:
        return Outcome(State.FAILED, rollout["failure"])
    if rollout and not (rollout["percent"] == 100 and rollout["ready_at"]):
        is_manual = rollout["ready_at"] and rollout["percent"] and not rollout["pause_seconds"]
        traffic = f"revision {revision['revision']} {texts.describe_rollout_traffic(rollout)}"
        return Outcome(State.PENDING if is_manual else State.IN_PROGRESS, traffic)
    earlier = (each for each in function["revisions"] if each["revision"] < revision["revision"])
    if (previous := next(earlier, None)) and previous["image_uri"] == revision["image_uri"]:
        return Outcome(State.CURRENT, "the rebuild has produced the same image")
    verdict = test and test["verdict"]
    if not verdict:
        return Outcome(State.UPGRADED, "not verified: no replay test is recorded for it")
    counts = verdict["calls"]
    is_verified = counts["same"] > 0 and not (counts["differs"] or counts["fails"] or counts["unjudged"])
    return Outcome(State.UPGRADED, f"{'' if is_verified else 'not '}verified: {verdict['text']}", is_verified)
