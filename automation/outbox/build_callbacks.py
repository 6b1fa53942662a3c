"""Decides when the scheduler learns the outcome of a `build.start`, and what it is told.

A build that fails is reported at once. An image may still fail to start, so a request then stays in the
function's record until its code is ready, has failed or is replaced.
"""

from collections.abc import Iterator
from typing import NamedTuple

from automation.events.model import BuildStart
from automation.functions.state import PendingCallback
from automation.outbox.lifecycle_data import build_outcome
from automation.outbox.state_changes import StateChange, ended_builds, failed_revision


class BuildCallbacks(NamedTuple):
    """The scheduler's requests after a change."""

    errors: dict[str, str]
    """The requests that have ended, by context ID. An empty error means success."""
    pending: tuple[PendingCallback, ...]


def resolve_callbacks(change: StateChange) -> BuildCallbacks:
    """Return the requests that a change ends, and those that still wait."""
    if not change.recorded:
        return BuildCallbacks({}, change.before.pending_callbacks)
    errors, built, pending = {}, [*change.before.pending_callbacks], []
    for context_id, content_hash, build_error in _list_finished_builds(change):
        if build_error:
            errors[context_id] = build_error
        else:
            built.append(PendingCallback(context_id=context_id, content_hash=content_hash))
    for request in dict.fromkeys(built):
        if (error := _find_deployment_error(change, request.content_hash)) is None:
            pending.append(request)
        else:
            errors[request.context_id] = error
    return BuildCallbacks(errors, tuple(pending))


def _list_finished_builds(change: StateChange) -> Iterator[tuple[str, str, str]]:
    """Yield context ID, content hash and error of each request whose build has ended or is not needed."""
    for build in ended_builds(change):
        outcome = build_outcome(build)
        error = "" if outcome == "completed" else build.message or build.reason or f"the build was {outcome}"
        for context_id in build.contexts:
            yield context_id, build.content_hash, error
    event, latest, deployment = change.event, change.after.build, change.after.deployment
    if isinstance(event, BuildStart) and not change.starts_approval:
        building = latest.contexts if latest and latest.is_live else ()
        for context_id in event.contexts:
            if context_id not in building:
                yield context_id, deployment.content_hash if deployment else "", ""


def _find_deployment_error(change: StateChange, content_hash: str) -> str | None:
    """Return why code does not run, an empty string if it is ready, or None if that is still open."""
    state, test, rollout = change.after, change.after.replay_test, change.after.rollout
    if state.is_gone:
        return "the function was deleted"
    # An automatic rollback may restore the same code, so the new state alone would not show the failure.
    failed, _, failure = failed_revision(change.before, state) or (None, "", "")
    if failed and failed.content_hash == content_hash:
        return failure
    if test and test.is_open and test.is_built and test.candidate.content_hash == content_hash:
        return f"the code has not passed its replay test: {test.verdict.text}" if test.verdict else None
    if state.deployment is None or state.deployment.content_hash != content_hash:
        return "the deployment was superseded by another change"
    if rollout is None:
        return ""
    return None if rollout.is_starting else rollout.failure
