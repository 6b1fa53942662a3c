"""Tracks who requested a deployment and why. The rollout may happen later, after the image is built."""

import datetime
from dataclasses import replace
from typing import Final

from automation.events.model import (
    BuildComplete,
    BuildStart,
    FunctionDeploy,
    Release,
)
from automation.functions.inputs import EventInput
from automation.functions.state import (
    Author,
    FunctionState,
    ReleaseAttempt,
)

MAX_REASON_CHARACTERS: Final = 256
"""Maximum recorded length of a sender's reason."""
_MAX_RELEASE_ATTEMPTS: Final = 5


def with_author(before: FunctionState, state: FunctionState, request: EventInput | None) -> FunctionState:
    """Return the state with the author of the deployment or build that a request or replay test caused."""
    authors: dict[int | str, Author] = {
        author.revision or author.build_id: author for author in before.authors
    }
    build, deployment = state.build, state.deployment
    previous_build_id = before.build.build_id if before.build else ""
    if request and build and build.build_id != previous_build_id:
        authors[build.build_id] = _author(request, authors.get(previous_build_id), build_id=build.build_id)
    elif request and build and build.is_live and (release := _joining_release(request)):
        joined = authors.get(build.build_id) or _author(request, build_id=build.build_id)
        authors[build.build_id] = replace(joined, release=release)
    if deployment and (before.deployment is None or deployment.number != before.deployment.number):
        requester = authors.pop(deployment.build_id, None)
        if state.replay_test and state.replay_test.revision == deployment.number:
            approver = _author(request).approver if request else ""
            requester = state.replay_test.author and replace(
                state.replay_test.author, approver=approver or state.replay_test.author.approver
            )
        elif request:
            requester = requester if isinstance(request.event, BuildComplete) else _author(request)
        if requester:
            authors[deployment.number] = replace(requester, revision=deployment.number)
    live_keys: set[int | str] = {earlier.number for earlier in state.previous}
    live_keys |= {deployment.number} if deployment else set()
    live_keys |= {build.build_id} if build else set()
    retained = tuple(
        author
        for key, author in authors.items()
        if key in live_keys and (author.name or author.commit or author.release or author.upgrade)
    )
    forgotten = [
        author.release for key, author in authors.items() if author.revision and key not in live_keys
    ]
    if forgotten:
        attempts = tuple(each for each in state.release_attempts if each.release not in forgotten)
        state = replace(state, release_attempts=attempts)
    return state if retained == state.authors else replace(state, authors=retained)


def with_release_attempt(state: FunctionState, request: EventInput, now: datetime.datetime) -> FunctionState:
    """Return the state with the release of a request that changes the function, if it has one."""
    author, code = _author(request), request.build.content_hash if request.build else ""
    if author.release is None:
        return state
    attempt = ReleaseAttempt(
        release=author.release, event_id=request.event.meta.id, content_hash=code, by=author.name, at=now
    )
    # A release whose build a later one has joined has no revision, but its code can still get traffic.
    known_code = {code, *(each.content_hash for each in (*state.deployments, state.build) if each)} - {""}
    earlier = (
        each
        for each in state.release_attempts
        if each.content_hash in known_code and each.release.id != attempt.release.id
    )
    return replace(state, release_attempts=(*earlier, attempt)[-_MAX_RELEASE_ATTEMPTS:])


def author_of(state: FunctionState, request: EventInput) -> Author | None:
    """Return who requested the deployment that a request leads to."""
    if not isinstance(request.event, BuildComplete):
        return _author(request)
    return next(
        (author for author in state.authors if state.build and author.build_id == state.build.build_id), None
    )


def _joining_release(request: EventInput) -> Release | None:
    """Return the release of an event with code. If it joins a build, that build becomes part of it."""
    event = request.event
    return event.release if isinstance(event, FunctionDeploy) and event.has_source else None


def _author(request: EventInput, before: Author | None = None, build_id: str = "") -> Author:
    """Return the author of a request. A retry inherits the commit, release and upgrade of its build."""
    event = request.event
    sender = event.meta.sender.name if event.meta.sender else ""
    is_retry = isinstance(event, BuildStart) and event.retry and not (event.revision or event.serving)
    origin = event if isinstance(event, FunctionDeploy) else before if is_retry else None
    return Author(
        build_id=build_id,
        name=request.requested_by or sender,
        approver=sender if request.requested_by else "",
        commit=origin.commit if origin else None,
        release=origin.release if origin else None,
        upgrade=origin.upgrade if origin else None,
    )
