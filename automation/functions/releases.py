"""Derives the releases of a stage from the records of its functions.

A release has no record of its own. Its ID is stored with the author of each revision and build that it has
caused, so it cannot disagree with them, and it is forgotten with its last revision.
"""

import datetime
import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from automation.api_types.releases import ChangeState, ReleaseChangeJson, ReleaseJson
from automation.errors import InvalidEvent
from automation.events.model import FunctionId, FunctionRollback, Release
from automation.functions import revisions
from automation.functions.description import describe_commit
from automation.functions.state import Author, BuildStatus, Deployment, FunctionState


@dataclass(frozen=True, kw_only=True)
class _Change:
    """What a release has done to one function."""

    function: FunctionId
    release: Release
    by: str
    at: datetime.datetime
    state: ChangeState
    deployment: Deployment | None = None
    """The revision that the release has created, if any."""
    previous: Deployment | None = None
    """The revision that a rollback of the release returns to. None if no earlier one has worked."""
    is_serving: bool = False
    """Whether the release's code has traffic or is about to get it, possibly in a later revision."""


def list_releases(states: Iterable[FunctionState]) -> list[ReleaseJson]:
    """Return the releases that have changed these functions, with the last one to be requested first."""
    by_release: dict[tuple[str, str], list[_Change]] = {}
    changes = (
        replace(change, at=_find_request_time(change, state))
        for state in states
        for change in _find_changes(state).values()
    )
    for change in sorted(changes, key=lambda change: change.at):
        by_release.setdefault((change.function.third_party_id, change.release.id), []).append(change)
    return [_describe_release(changes) for changes in reversed(by_release.values())]


def _find_request_time(change: _Change, state: FunctionState) -> datetime.datetime:
    """Return when a change was requested, if that is recorded. Its build can outlast a later release."""
    requested = (each.at for each in state.release_attempts if each.release.id == change.release.id)
    return min([change.at, *requested])


def merge_last_release(parts: Iterable[ReleaseJson]) -> ReleaseJson | None:
    """Return the newest release of a stage, from the `last_release` of each of its listed functions."""
    by_id: dict[str, list[ReleaseJson]] = {}
    for part in sorted(parts, key=lambda part: part["deployed_at"]):
        by_id.setdefault(part["id"], []).append(part)
    if not by_id:
        return None
    newest = next(reversed(by_id.values()))
    changes = (change for part in newest for change in part["functions"])
    return {**newest[0], "functions": sorted(changes, key=lambda change: change["parser_id"])}


def resolve_rollback(event: FunctionRollback, state: FunctionState) -> FunctionRollback:
    """Return the rollback of a release with its target. Raises InvalidEvent if it would undo more."""
    change = _find_changes(state).get(event.release)
    if change is None:
        problem = "the release has not changed it"
    elif change.state == "superseded":
        problem = "it has changed since that release"
    elif change.state not in ("live", "pending"):
        problem = "it does not run that release"
    elif change.previous is None:
        problem = "it has no earlier revision that worked"
    elif event.revision not in (None, str(change.previous.number)):
        problem = f"its previous revision is {change.previous.number}, not {event.revision}"
    else:
        return replace(event, revision=str(change.previous.number))
    raise InvalidEvent(f"cannot roll back release {event.release} of {state.function}: {problem}")


def belongs_to_release(state: FunctionState, deployment: Deployment) -> bool:
    """Return whether a release has created a revision, or the one that it restarts, restores or upgrades."""
    return state.author_of(_number_before_upgrades(state, deployment)).release is not None


def _number_before_upgrades(state: FunctionState, deployment: Deployment) -> int:
    """Return the number under which a deployment's code and settings were first deployed."""
    number = state.original_number(deployment)
    while (upgrade := state.author_of(number).upgrade) and upgrade.revision < number:
        number = upgrade.revision
    return number


def _find_changes(state: FunctionState) -> dict[str, _Change]:
    """Return the last change of each release that a function still knows, by the release's ID."""
    changes = (*_find_attempts(state), *_find_revisions(state))
    return {change.release.id: change for change in sorted(changes, key=lambda change: change.at)}


def _find_attempts(state: FunctionState) -> Iterator[_Change]:
    """Yield the changes that have not led to a revision: the latest build, replay test and requests."""
    build, test = state.build, state.replay_test
    attempts = []
    outcome: ChangeState
    if build:
        outcome = "failed" if build.status is BuildStatus.FAILED else "cancelled"
        attempts += [
            (author, build.content_hash, build.requested_at, "pending" if build.is_live else outcome)
            for author in state.authors
            if author.build_id == build.build_id and not author.revision
        ]
    if test and test.author and not test.revision:
        attempts.append(
            (
                test.author,
                test.candidate.content_hash,
                test.began_at,
                "pending" if test.is_open else "cancelled",
            )
        )
    for request in state.release_attempts:
        is_pending = state.pending_approval and state.pending_approval.id == request.event_id
        known = (author.release for author in (*state.authors, *(attempt[0] for attempt in attempts)))
        if is_pending or request.release not in known:
            author = Author(name=request.by, release=request.release)
            attempts.append(
                (author, request.content_hash, request.at, "pending" if is_pending else "cancelled")
            )
    for author, code, at, outcome in attempts:
        if author.release:
            # A rollback to the running revision cancels a build, and discards a replay test or an approval.
            previous = state.deployment if outcome == "pending" else None
            earlier = tuple(each for each in state.deployments if each.deployed_at <= at)
            stable = _last_stable(replace(state, previous=earlier, deployment=None))
            # The change that has replaced it may have had the same code.
            is_serving = bool(
                code
                and stable
                and not previous
                and stable.content_hash != code
                and _is_serving(code, stable, state)
            )
            yield _Change(
                function=state.function,
                release=author.release,
                by=author.name,
                at=at,
                state="superseded" if is_serving else outcome,
                previous=stable if is_serving else previous,
                is_serving=is_serving,
            )


def _find_revisions(state: FunctionState) -> Iterator[_Change]:
    for index, deployment in enumerate(state.deployments):
        author = state.author_of(deployment.number)
        if author.release:
            previous = _last_stable(replace(state, previous=state.deployments[:index], deployment=None))
            yield _Change(
                function=state.function,
                release=author.release,
                by=author.name,
                at=deployment.deployed_at,
                state=_state_of(deployment, state),
                deployment=deployment,
                previous=previous,
                is_serving=_is_serving(deployment.content_hash or deployment.image, previous, state),
            )


def _is_serving(content_hash: str, previous: Deployment | None, state: FunctionState) -> bool:
    """Return whether a release's code is in use or pending, unless it ran like that before the release."""
    code = {content_hash}
    for earlier, later in itertools.pairwise(state.deployments):
        # An upgrade may change the hash, which covers the runtime.
        if state.author_of(later.number).upgrade and earlier.content_hash in code:
            code.add(later.content_hash)
    is_new_code = previous is None or previous.content_hash not in code
    if is_new_code and any(each.content_hash in code for each in revisions.list_pending(state)):
        return True
    return any(
        (each.content_hash or each.image) in code
        and _number_before_upgrades(state, each) > (previous.number if previous else 0)
        and not (previous and each.runs_as(previous) and each.spec == previous.spec)
        for each in revisions.list_in_use(state)
    )


def _state_of(deployment: Deployment, state: FunctionState) -> ChangeState:
    """Return what has become of a revision. A restart, an upgrade or a rollback to it continues it."""
    successor = None
    for later in reversed(state.deployments):
        if _number_before_upgrades(state, later) == deployment.number:
            break
        successor = later
    if successor:
        return "rolled_back" if successor.restored else "superseded"
    if state.build and state.build.is_live and not state.upgrade:
        return "rolled_back" if state.build.restores else "superseded"
    test = state.replay_test
    return "superseded" if test and test.is_open and not (test.author and test.author.upgrade) else "live"


def _last_stable(earlier: FunctionState) -> Deployment | None:
    """Return the last revision that had worked and was not abandoned, in the history before a release."""
    worked = (past for past in reversed(earlier.previous) if past.ready_at and not past.failure)
    return next((past for past in worked if not revisions.is_abandoned(earlier, past)), None)


def _describe_release(changes: list[_Change]) -> ReleaseJson:
    first = min(changes, key=lambda change: change.at)
    return {
        "id": first.release.id,
        "third_party_id": first.function.third_party_id,
        "deployed_at": first.at.astimezone(datetime.UTC).isoformat(),
        "by": first.by or None,
        "commit": describe_commit(first.release.commit) if first.release.commit else None,
        "functions": [_describe_change(each) for each in sorted(changes, key=lambda each: each.function)],
    }


def _describe_change(change: _Change) -> ReleaseChangeJson:
    deployment = change.deployment
    return {
        "parser_id": change.function.parser_id,
        "state": change.state,
        "revision": deployment.number if deployment else None,
        "previous_revision": change.previous.number if change.previous else None,
        "serving": change.is_serving,
        "promoted_from": deployment.promoted_from.stage if deployment and deployment.promoted_from else None,
    }
