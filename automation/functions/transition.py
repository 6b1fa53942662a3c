"""One transition: a function's state, an input and the time."""

import datetime
from dataclasses import dataclass, replace
from typing import TypeVar

from automation.errors import PlatformError
from automation.events.configuration import RolloutPolicy
from automation.events.model import (
    BuildComplete,
    BuildRequest,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionRestart,
    FunctionRollback,
    Reply,
)
from automation.functions import access, spec_changes
from automation.functions.authors import MAX_REASON_CHARACTERS, with_author, with_release_attempt
from automation.functions.commands import ApplyStack, Command, RemoveContexts
from automation.functions.duplicates import SUPERSEDED, record_handled
from automation.functions.inputs import EventInput, Input, ReplayTestEnded, RolloutObserved
from automation.functions.replies import Decision, reply_command
from automation.functions.spec import Spec
from automation.functions.state import (
    ABORTED_STATUSES,
    FunctionState,
    HandledEvent,
)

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

        Earlier events are outdated, a new function replaces a deleted one, and a public address that the spec
        lacks is closed. An upgrade outdates nothing, so that a change still on its way supersedes it.
        """
        event = self.request.event
        if isinstance(event, FunctionDeploy) and event.upgrade:
            return replace(self.state, pending_approval=None)  # Only its own can be pending.
        state = replace(self.state, desired_at=self.time, deleted_at=None, removed=None)
        if self.state.deleted_at:
            ended = self.state.deleted_secrets or self.state.predecessor_secrets
            state = replace(state, history_since=self.now, predecessor_secrets=ended, deleted_secrets=())
        if isinstance(event, FunctionDeploy) and event.has_source:
            application = event.application.id if event.application else state.application
            state = replace(
                state, managed_by=event.managed_by, application="" if event.managed_by else application
            )
        was_public = state.deployment is not None and state.deployment.current_spec.configuration.public
        return access.made_private(state) if was_public and not spec.configuration.public else state

    def commit(self, state: FunctionState, reply: Reply, *earlier_commands: Command) -> Decision:
        """Return the state with the reply recorded, and the commands that apply it and send the reply.

        If this transition ends a build, the build's context is removed.
        """
        meta, reason = self.meta, self.reason
        if reply.status != "skipped":
            state = with_release_attempt(state, self.request, self.now)
        state = with_author(self.state, access.with_withdrawal(state), self.request)
        event, replay_test = self.request.event, state.replay_test
        deploys = state.deployment != self.state.deployment and not isinstance(event, FunctionRestart)
        supersedes_test = deploys or isinstance(event, BuildRequest | FunctionRollback)
        if supersedes_test and replay_test and replay_test.is_open and replay_test is self.state.replay_test:
            state = replace(state, replay_test=replace(replay_test, is_dropped=True))
            reply = reply.with_notes(
                [f"this replaces the change that is waiting in replay test {replay_test.id}"]
            )
        if isinstance(event, FunctionDeploy) and event.release:  # Earlier releases ignore that field.
            reply = replace(reply, fields={**reply.fields, "release": event.release.id})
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
