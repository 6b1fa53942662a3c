"""One transition of a function: what is decided on, who asked for it, and whether it was asked before."""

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
from automation.functions import access, setting_layers
from automation.functions.replies import DELETED, STARTED, Decision, reply_command
from automation.functions.state import (
    GIVEN_UP,
    ApplyStack,
    Author,
    Command,
    FunctionState,
    Handled,
    Known,
    Phase,
    RemoveContexts,
    Requested,
    RolloutObserved,
    Stimulus,
    TrialEnded,
)
from components import naming

# Who asked for a deployment, and why; it may be rolled out only once its image is built.

REASON_CHARACTERS: Final = 256
"""Characters of a sender's reason that are recorded."""


def with_author(before: FunctionState, state: FunctionState, request: Requested | None) -> FunctionState:
    """Return the state with the author of the deployment or build that a request, or a trial, has led to."""
    authors: dict[int | str, Author] = {one.revision or one.build_id: one for one in before.authors}
    build, deployment = state.build, state.deployment
    known = before.build.build_id if before.build else ""
    if request and build and build.build_id != known:
        authors[build.build_id] = _author(request, authors.get(known), build_id=build.build_id)
    if deployment and (before.deployment is None or deployment.number != before.deployment.number):
        asked = authors.pop(deployment.build_id, None)
        if state.trial and state.trial.revision == deployment.number:
            approver = _author(request).approver if request else ""
            asked = state.trial.author and replace(
                state.trial.author, approver=approver or state.trial.author.approver
            )
        elif request:
            asked = asked if isinstance(request.event, BuildComplete) else _author(request)
        if asked:
            authors[deployment.number] = replace(asked, revision=deployment.number)
    kept: set[int | str] = {one.number for one in state.previous}
    kept |= {deployment.number} if deployment else set()
    kept |= {build.build_id} if build else set()
    found = tuple(one for key, one in authors.items() if key in kept and (one.name or one.commit))
    return state if found == state.authors else replace(state, authors=found)


def author_of(state: FunctionState, request: Requested) -> Author | None:
    """Return who wants the deployment that a request leads to."""
    if not isinstance(request.event, BuildComplete):
        return _author(request)
    return next((one for one in state.authors if state.build and one.build_id == state.build.build_id), None)


def _author(request: Requested, before: Author | None = None, build_id: str = "") -> Author:
    """Return the author of a request; one that repeats a build has the commit of the build before."""
    event = request.event
    sender = event.meta.sender.name if event.meta.sender else ""
    repeats = isinstance(event, BuildStart) and event.retry
    commit: Commit | None = event.commit if isinstance(event, FunctionDeploy) else None
    return Author(
        build_id=build_id,
        name=request.parked_by or sender,
        approver=sender if request.parked_by else "",
        commit=before.commit if repeats and before else commit,
    )


# Repetition of events: for how long a function knows them, and how they are answered.

REMEMBERED: Final = 32
"""Events that a function remembers with their replies."""

KNOWN: Final = 1000
"""Further events that a function recognises, without their replies.

A batch has up to 100. The Broker delivers an event again for a minute, in which a third party may send 600 at
the default rate.
"""

REMEMBERED_FOR: Final = datetime.timedelta(hours=24)
"""Time for which an event is recognised; later, an event with its id is a new one."""

KNOWN_SECONDS: Final = 60.0
"""Seconds for which an event that was found to be a repetition is known as one, without reading the record.

Senders repeat a whole batch until its last event is answered, and each repetition costs as much as an update.
"""

SUPERSEDED: Final = "superseded"
_BUILDS: Final = frozenset({STARTED, "queued"})
"""Statuses of replies that start a build."""
_GIVING_UP: Final = _BUILDS | {"cancelled"}
"""Statuses of replies that may end an earlier build."""


def answered(state: FunctionState, new: Iterable[Handled], now: datetime.datetime) -> FunctionState:
    """Return the state with these events handled, and without those older than 24 hours."""
    handled = [seen for seen in (*state.handled, *new) if now - seen.at < REMEMBERED_FOR]
    known = {one.hour: one for one in state.known if now - one.hour < REMEMBERED_FOR}
    hours = {hour: one.digests.split() for hour, one in known.items()}
    for seen in handled[:-REMEMBERED]:
        hour = seen.at.replace(minute=0, second=0, microsecond=0)
        hours.setdefault(hour, []).append(Known.digest(seen.source, seen.id))
    excess = sum(map(len, hours.values())) - KNOWN
    after = []
    for hour, digests in hours.items():
        kept = digests[max(0, excess) :]
        excess -= len(digests)
        if kept:
            after.append(replace(known.get(hour) or Known(hour=hour, digests=""), digests=" ".join(kept)))
    return replace(state, handled=tuple(handled[-REMEMBERED:]), known=tuple(after))


def repeated(state: FunctionState, meta: EventMeta) -> Decision:
    """Answer an event that was handled before with the fields of the first reply, if these are still kept.

    The recorded state is applied again, and the context of the build that the event ended is removed again.
    That completes the work if the process ended, or a deletion failed, after the state was recorded.
    """
    message = f"event {meta.id} was already processed; nothing was changed"
    reply = Reply(status="skipped", message=message, decided=False, repeated=True)
    if (seen := state.find(meta)) is None:
        return Decision(state, (reply_command(meta, reply),))
    message = f"event {meta.id} was already processed at {seen.at.isoformat()} with status {seen.status}"
    reply = replace(reply, message=message, fields=dict(seen.fields))
    apply = ApplyStack(message=f"{meta.type} {meta.id}: duplicate")
    return Decision(state, (apply, *_given_up(state, seen), reply_command(meta, reply)))


def _given_up(state: FunctionState, seen: Handled) -> tuple[RemoveContexts, ...]:
    """Return the command that removes the context of the build that an event ended, unless it is used.

    For an event that deleted the function, all contexts are removed.
    """
    if seen.status == DELETED and state.phase is Phase.DELETED:
        return (RemoveContexts(),)
    earlier = [one for one in state.handled[: state.handled.index(seen)] if one.status != SUPERSEDED]
    if seen.status not in _GIVING_UP or not earlier or earlier[-1].status not in _BUILDS:
        return ()
    function, build = state.function, state.build
    given_up = str(earlier[-1].fields["content_hash"])
    key = naming.context_key(function.third_party_id, function.parser_id, given_up)
    needed = build is not None and build.context_key == key and (build.is_live or build.is_inline)
    return () if needed else (RemoveContexts(key=key),)


# One transition: a function's state, a stimulus and the time.

_Event = TypeVar("_Event", bound=FunctionEvent)


class InvalidTransition(PlatformError):
    """A stimulus that is not possible in this state: a defect. `details` lists the last events."""

    def __init__(self, state: FunctionState, stimulus: Stimulus) -> None:
        recent = tuple(f"{seen.at.isoformat()} {seen.type} -> {seen.status}" for seen in state.handled[-5:])
        message = f"{state.function} is {state.phase}: {kind(stimulus).__name__} is not valid in this phase"
        super().__init__(message, details=recent)


def kind(stimulus: Stimulus) -> type:
    """Return the event's class, or the class of an internal stimulus."""
    return type(stimulus.event) if isinstance(stimulus, Requested) else type(stimulus)


@dataclass(frozen=True)
class Transition:
    """A function's state, a stimulus and the time of the decision."""

    state: FunctionState
    stimulus: Stimulus
    now: datetime.datetime

    @property
    def time(self) -> datetime.datetime:
        """Time of the event; not later than now, so that a fast clock does not block later events."""
        if self.meta.time is None:  # another replica's clock may run ahead
            return max(self.now, self.state.desired_at or self.now)
        return min(self.meta.time, self.now)

    @property
    def meta(self) -> EventMeta:
        """The event's envelope."""
        return self.request.event.meta

    @property
    def request(self) -> Requested:
        """The event and its context: queue, policies and superseded events."""
        assert isinstance(self.stimulus, Requested)
        return self.stimulus

    @property
    def build_request(self) -> BuildRequest:
        """The event, if it may start a build."""
        assert isinstance(self.request.event, BuildRequest)
        return self.request.event

    def event(self, kind: type[_Event]) -> _Event:
        """Return the event; the table of transitions ensures its class."""
        assert isinstance(self.request.event, kind)
        return self.request.event

    @property
    def cause(self) -> str:
        """Id that deployments and commands record as their cause."""
        if isinstance(self.stimulus, RolloutObserved):
            return f"rollout-of-{self.stimulus.number}"
        if isinstance(self.stimulus, TrialEnded):
            return f"trial-{self.stimulus.id}"
        return self.meta.id if isinstance(self.stimulus, Requested) else "drift"

    @property
    def policy(self) -> RolloutPolicy:
        """The environment's rollout policy."""
        if isinstance(self.stimulus, Requested | TrialEnded):
            return self.stimulus.policy
        return self.state.rollout.policy if self.state.rollout else RolloutPolicy()

    @property
    def canary(self) -> tuple[int, ...]:
        """Shares of the traffic that the event sets for its deployment alone; empty: none."""
        event = self.request.event
        return event.canary if isinstance(event, FunctionDeploy) else ()

    @property
    def awaited(self) -> frozenset[int]:
        """Revisions that durable runs need; all durable ones if that is not known."""
        if isinstance(self.stimulus, Requested):
            return self.stimulus.awaited
        return frozenset(one.number for one in self.state.previous if one.configuration.durable)

    @property
    def outdated(self) -> bool:
        """Whether a later event has already decided."""
        return self.state.desired_at is not None and self.time < self.state.desired_at

    def commit(self, state: FunctionState, answer: Reply, *first: Command) -> Decision:
        """Return the state with the reply recorded, and the commands that apply it and send the reply.

        The context of a build that ends by this is removed.
        """
        meta, reason = self.meta, self.reason
        state = with_author(self.state, access.with_withdrawal(state), self.request)
        event, trial = self.request.event, state.trial
        deploys = state.deployment != self.state.deployment and not isinstance(event, FunctionRestart)
        decides = deploys or isinstance(event, BuildRequest | FunctionRollback)
        if decides and trial and trial.is_open and trial is self.state.trial:
            state = replace(state, trial=replace(trial, is_dropped=True))
            answer = answer.with_notes(
                [f"the change that was waiting in replay test {trial.id} was discarded"]
            )
        if isinstance(event, FunctionDeploy) and not event.keeps_jobs:
            state = replace(state, jobs=event.jobs)
        handled = [self._handled(older, SUPERSEDED) for older in self.request.superseded]
        handled.append(replace(self._handled(meta, answer.status), fields=answer.fields, reason=reason))
        recorded = answered(state, handled, self.now)
        because = f" ({reason})" if reason else ""
        apply = ApplyStack(message=f"{meta.type} {meta.id}: {answer.status}{because}")
        answer = answer.with_notes(setting_layers.notes(self.state, event))
        return Decision(recorded, (*first, apply, *self._leftovers(state), reply_command(meta, answer)))

    @property
    def reason(self) -> str:
        """The sender's reason, on one line of at most 256 characters."""
        event = self.request.event
        return "" if isinstance(event, BuildComplete) else " ".join(event.reason.split())[:REASON_CHARACTERS]

    def _handled(self, meta: EventMeta, status: str) -> Handled:
        return Handled(source=meta.source, id=meta.id, type=meta.type, at=self.now, status=status)

    def _leftovers(self, state: FunctionState) -> tuple[Command, ...]:
        """Return the command that removes the context of a build that has just ended.

        It follows the update: until the state is recorded, the context may still be needed.
        """
        before, after = self.state.build, state.build
        if before is None or not before.is_live or after is None:
            return ()
        if after.context_key == before.context_key and (after.is_inline or after.status not in GIVEN_UP):
            return ()  # its Job needs it, or a retry
        return (RemoveContexts(key=before.context_key),)
