"""One state transition of a function: its input, its author, and duplicate detection."""

import datetime
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final, TypeVar

from automation.errors import PlatformError
from automation.events.configuration import RolloutPolicy
from automation.events.model import (
    BuildComplete,
    BuildRequest,
    BuildStart,
    Commit,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionRestart,
    FunctionRollback,
    Reply,
)
from automation.functions import access, spec_changes
from automation.functions.commands import ApplyStack, Command, RemoveContexts
from automation.functions.inputs import EventInput, Input, ReplayTestEnded, RolloutObserved
from automation.functions.replies import DELETED, STARTED, Decision, reply_command
from automation.functions.spec import Spec
from automation.functions.state import (
    ABORTED_STATUSES,
    Author,
    EventDigests,
    FunctionState,
    HandledEvent,
    Phase,
)
from components import naming

# Tracks who requested a deployment and why. The rollout may happen later, after the image is built.

MAX_REASON_CHARACTERS: Final = 256
"""Maximum recorded length of a sender's reason."""


def with_author(before: FunctionState, state: FunctionState, request: EventInput | None) -> FunctionState:
    """Return the state with the author of the deployment or build that a request or replay test caused."""
    authors: dict[int | str, Author] = {
        author.revision or author.build_id: author for author in before.authors
    }
    build, deployment = state.build, state.deployment
    previous_build_id = before.build.build_id if before.build else ""
    if request and build and build.build_id != previous_build_id:
        authors[build.build_id] = _author(request, authors.get(previous_build_id), build_id=build.build_id)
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
        author for key, author in authors.items() if key in live_keys and (author.name or author.commit)
    )
    return state if retained == state.authors else replace(state, authors=retained)


def author_of(state: FunctionState, request: EventInput) -> Author | None:
    """Return who requested the deployment that a request leads to."""
    if not isinstance(request.event, BuildComplete):
        return _author(request)
    return next(
        (author for author in state.authors if state.build and author.build_id == state.build.build_id), None
    )


def _author(request: EventInput, before: Author | None = None, build_id: str = "") -> Author:
    """Return the author of a request. A build retry inherits the commit of the previous build."""
    event = request.event
    sender = event.meta.sender.name if event.meta.sender else ""
    is_retry = isinstance(event, BuildStart) and event.retry
    commit: Commit | None = event.commit if isinstance(event, FunctionDeploy) else None
    return Author(
        build_id=build_id,
        name=request.requested_by or sender,
        approver=sender if request.requested_by else "",
        commit=before.commit if is_retry and before else commit,
    )


# Duplicate events: how long a function recognizes them, and how it replies.

MAX_HANDLED: Final = 32
"""Number of events that a function stores with their replies."""

MAX_DIGESTS: Final = 1000
"""Number of further events that a function recognizes by digest, without their replies.

A batch has up to 100. The Broker redelivers an event for a minute, in which a tenant may send 600 at the
default rate.
"""

DEDUPLICATION_WINDOW: Final = datetime.timedelta(hours=24)
"""How long an event is recognized. After that, an event with its ID counts as new."""

DUPLICATE_CACHE_SECONDS: Final = 60.0
"""How long a detected duplicate is cached, so that further ones do not read the record.

Senders retry a whole batch until its last event gets a reply, and each duplicate costs as much as an update.
"""

SUPERSEDED: Final = "superseded"
_STARTS_BUILD: Final = frozenset({STARTED, "queued"})
"""Statuses of replies that start a build."""
_MAY_ABORT_BUILD: Final = _STARTS_BUILD | {"cancelled"}
"""Statuses of replies that may end an earlier build."""


def record_handled(
    state: FunctionState, new: Iterable[HandledEvent], now: datetime.datetime
) -> FunctionState:
    """Return the state with these events handled, and without those older than 24 hours."""
    handled = [event for event in (*state.handled, *new) if now - event.at < DEDUPLICATION_WINDOW]
    by_hour = {entry.hour: entry for entry in state.known if now - entry.hour < DEDUPLICATION_WINDOW}
    hours = {hour: entry.digests.split() for hour, entry in by_hour.items()}
    for event in handled[:-MAX_HANDLED]:
        hour = event.at.replace(minute=0, second=0, microsecond=0)
        hours.setdefault(hour, []).append(EventDigests.digest(event.source, event.id))
    excess = sum(map(len, hours.values())) - MAX_DIGESTS
    remaining = []
    for hour, digests in hours.items():
        retained = digests[max(0, excess) :]
        excess -= len(digests)
        if retained:
            remaining.append(
                replace(by_hour.get(hour) or EventDigests(hour=hour, digests=""), digests=" ".join(retained))
            )
    return replace(state, handled=tuple(handled[-MAX_HANDLED:]), known=tuple(remaining))


def handle_duplicate(state: FunctionState, meta: EventMeta) -> Decision:
    """Reply to a duplicate event with the fields of the first reply, if they are still stored.

    The recorded state is applied again, and the context of the build that the event ended is removed again.
    That completes the work if the process crashed, or a deletion failed, after the state was recorded.
    """
    message = f"event {meta.id} was already processed; nothing was changed"
    reply = Reply(status="skipped", message=message, decided=False, repeated=True)
    if (handled := state.find_handled(meta)) is None:
        return Decision(state, (reply_command(meta, reply),))
    message = (
        f"event {meta.id} was already processed at {handled.at.isoformat()} with status {handled.status}"
    )
    reply = replace(reply, message=message, fields=dict(handled.fields))
    apply = ApplyStack(message=f"{meta.type} {meta.id}: duplicate")
    return Decision(state, (apply, *_context_cleanup(state, handled), reply_command(meta, reply)))


def _context_cleanup(state: FunctionState, handled: HandledEvent) -> tuple[RemoveContexts, ...]:
    """Return the command that removes the context of the build that an event ended, unless it is used.

    For an event that deleted the function, all contexts are removed.
    """
    if handled.status == DELETED and state.phase is Phase.DELETED:
        return (RemoveContexts(),)
    earlier = [event for event in state.handled[: state.handled.index(handled)] if event.status != SUPERSEDED]
    if handled.status not in _MAY_ABORT_BUILD or not earlier or earlier[-1].status not in _STARTS_BUILD:
        return ()
    function, build = state.function, state.build
    aborted_hash = str(earlier[-1].fields["content_hash"])
    key = naming.context_key(function.third_party_id, function.parser_id, aborted_hash)
    needed = build is not None and build.context_key == key and (build.is_live or build.is_inline)
    return () if needed else (RemoveContexts(key=key),)


# One transition: a function's state, an input and the time.

_Event = TypeVar("_Event", bound=FunctionEvent)


class InvalidTransition(PlatformError):
    """An input that is not possible in this state, which is a bug. `details` lists the last events."""

    def __init__(self, state: FunctionState, machine_input: Input) -> None:
        recent = tuple(
            f"{handled.at.isoformat()} {handled.type} -> {handled.status}" for handled in state.handled[-5:]
        )
        message = (
            f"{state.function} is {state.phase}: {input_type(machine_input).__name__} is not valid in this "
            f"phase"
        )
        super().__init__(message, details=recent)


def input_type(machine_input: Input) -> type:
    """Return the event's class, or the class of an observation."""
    return type(machine_input.event) if isinstance(machine_input, EventInput) else type(machine_input)


@dataclass(frozen=True)
class Transition:
    """A function's state, an input, and the time of the decision."""

    state: FunctionState
    stimulus: Input
    now: datetime.datetime

    @property
    def time(self) -> datetime.datetime:
        """Time of the event, capped at now so that a sender's fast clock does not block later events."""
        if self.meta.time is None:  # another replica's clock may run ahead
            return max(self.now, self.state.desired_at or self.now)
        return min(self.meta.time, self.now)

    @property
    def meta(self) -> EventMeta:
        """The event's envelope."""
        return self.request.event.meta

    @property
    def request(self) -> EventInput:
        """The event and its context: queue, policies and superseded events."""
        assert isinstance(self.stimulus, EventInput)
        return self.stimulus

    @property
    def build_request(self) -> BuildRequest:
        """The event, if it may start a build."""
        assert isinstance(self.request.event, BuildRequest)
        return self.request.event

    def event(self, kind: type[_Event]) -> _Event:
        """Return the event. The transition table guarantees its class."""
        assert isinstance(self.request.event, kind)
        return self.request.event

    @property
    def cause(self) -> str:
        """The ID that deployments and commands record as their cause."""
        if isinstance(self.stimulus, RolloutObserved):
            return f"rollout-of-{self.stimulus.number}"
        if isinstance(self.stimulus, ReplayTestEnded):
            return f"trial-{self.stimulus.id}"
        return self.meta.id if isinstance(self.stimulus, EventInput) else "drift"

    @property
    def policy(self) -> RolloutPolicy:
        """The environment's rollout policy."""
        if isinstance(self.stimulus, EventInput | ReplayTestEnded):
            return self.stimulus.policy
        return self.state.rollout.policy if self.state.rollout else RolloutPolicy()

    @property
    def canary(self) -> tuple[int, ...]:
        """The canary traffic percentages that the event sets for its own deployment, if any."""
        event = self.request.event
        return event.canary if isinstance(event, FunctionDeploy) else ()

    @property
    def awaited(self) -> frozenset[int]:
        """Revisions that durable runs need. If that is unknown, all durable revisions."""
        if isinstance(self.stimulus, EventInput):
            return self.stimulus.awaited
        return frozenset(
            deployment.number for deployment in self.state.previous if deployment.configuration.durable
        )

    @property
    def outdated(self) -> bool:
        """Whether a later event has already been applied."""
        return self.state.desired_at is not None and self.time < self.state.desired_at

    def accept(self, spec: Spec) -> FunctionState:
        """Return the state with what takes effect as soon as a change arrives, whatever becomes of it.

        Earlier events are outdated, a deletion is undone, and a public address that the spec lacks is closed.
        """
        state = replace(self.state, desired_at=self.time, deleted_at=None, removed=None)
        was_public = state.deployment is not None and state.deployment.current_spec.configuration.public
        return access.made_private(state) if was_public and not spec.configuration.public else state

    def commit(self, state: FunctionState, reply: Reply, *earlier_commands: Command) -> Decision:
        """Return the state with the reply recorded, and the commands that apply it and send the reply.

        If this transition ends a build, the build's context is removed.
        """
        meta, reason = self.meta, self.reason
        state = with_author(self.state, access.with_withdrawal(state), self.request)
        event, replay_test = self.request.event, state.replay_test
        deploys = state.deployment != self.state.deployment and not isinstance(event, FunctionRestart)
        supersedes_test = deploys or isinstance(event, BuildRequest | FunctionRollback)
        if supersedes_test and replay_test and replay_test.is_open and replay_test is self.state.replay_test:
            state = replace(state, replay_test=replace(replay_test, is_dropped=True))
            reply = reply.with_notes(
                [f"this replaces the change that is waiting in replay test {replay_test.id}"]
            )
        handled = [self._handled(older, SUPERSEDED) for older in self.request.superseded]
        handled.append(replace(self._handled(meta, reply.status), fields=reply.fields, reason=reason))
        recorded = record_handled(state, handled, self.now)
        suffix = f" ({reason})" if reason else ""
        apply = ApplyStack(message=f"{meta.type} {meta.id}: {reply.status}{suffix}")
        reply = reply.with_notes(spec_changes.notes(self.state, self.request))
        return Decision(
            recorded, (*earlier_commands, apply, *self._cleanup_commands(state), reply_command(meta, reply))
        )

    @property
    def reason(self) -> str:
        """The sender's reason, on one line of at most 256 characters."""
        event = self.request.event
        return (
            "" if isinstance(event, BuildComplete) else " ".join(event.reason.split())[:MAX_REASON_CHARACTERS]
        )

    def _handled(self, meta: EventMeta, status: str) -> HandledEvent:
        return HandledEvent(source=meta.source, id=meta.id, type=meta.type, at=self.now, status=status)

    def _cleanup_commands(self, state: FunctionState) -> tuple[Command, ...]:
        """Return the command that removes the context of a build that has just ended.

        It follows the update, because the context may be needed until the state is recorded.
        """
        before, after = self.state.build, state.build
        if before is None or not before.is_live or after is None:
            return ()
        if after.context_key == before.context_key and (
            after.is_inline or after.status not in ABORTED_STATUSES
        ):
            return ()  # its Job or a retry needs the context
        return (RemoveContexts(key=before.context_key),)
