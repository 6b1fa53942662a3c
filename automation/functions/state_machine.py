"""The decision core: `decide(state, stimulus, now) -> (state, commands)`. Pure, the clock is passed in.

Events may repeat, arrive in another order or get lost, so a decision depends on the recorded state. Three
rules lead any order and any repetition to one result:

- an event that was handled is recognised by (source, id) and answered again, without effect;
- the latest event by time decides; an earlier one that arrives later changes nothing;
- a build's result counts only for the current build.

Commands are carried out in order. The first failure ends the list, and the old state stays recorded.
`SendReply` comes last.

In detail:

- A repetition applies the recorded state once more, which finishes what a crash left undone. For a minute
  further ones get the same answer at once, because senders repeat whole batches. Of two events with the same
  time the later arrival counts.
- The result of a build counts only for the current build: Job, build id and content hash have to fit, as far
  as they are named. A success after a failure of the same build counts, a failure after its success does not.
  The image rolled out is the one that the registry has under the build's tag, whatever the result says.
- An image that names no build was built elsewhere. It is rolled out if it is in the platform's repository and
  no build is under way.
- Content that is being built or runs already is known by a hash over the paths and contents of its build
  context.
- A deleted function keeps its record for 24 hours, so that a late event does not bring it back. A rollback
  that names its last revision does.
"""

import datetime
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from automation.events.model import (
    BuildCancel,
    BuildComplete,
    BuildFailed,
    BuildRequest,
    BuildStart,
    FunctionDeploy,
    FunctionPromote,
    FunctionRestart,
    FunctionRollback,
    ServiceDelete,
)
from automation.events.scan_policy import OPEN
from automation.functions import builds, deployments, held_settings, replies, rollouts, transition
from automation.functions.replies import Decision
from automation.functions.state import (
    BuildAdmitted,
    CodeRequest,
    DriftHeal,
    DriftSeen,
    FunctionState,
    ImageScanned,
    Phase,
    Reconcile,
    Requested,
    RolloutObserved,
    ServiceLost,
    Stimulus,
    TombstoneExpired,
    TrialEnded,
)
from automation.functions.transition import InvalidTransition, Transition, kind
from automation.source.image_layers import Pushed


def code_request(state: FunctionState, request: Requested, now: datetime.datetime) -> CodeRequest | None:
    """Return the code to read before `decide`; None if the event needs none.

    Raises Saturated if the build queue is full, InvalidEvent for a retry without an earlier build.
    """
    event = request.event
    needs_code = isinstance(event, BuildStart) or (
        isinstance(event, FunctionDeploy) and event.has_source and not event.image
    )
    if not needs_code or state.knows(event.meta):
        return None
    return builds.code_request(Transition(held_settings.migrated(state), request, now))


def decide(state: FunctionState, stimulus: Stimulus, now: datetime.datetime) -> Decision:
    """Return the next state and the commands that lead to it. Raises InvalidTransition."""
    step = Transition(state, stimulus, now)
    if isinstance(stimulus, Requested):
        if state.knows(step.meta):
            return transition.repeated(state, step.meta)
        if step.outdated and not isinstance(stimulus.event, BuildComplete | BuildFailed | FunctionRestart):
            return replies.outdated(state, step.meta)
        step = replace(step, state=held_settings.migrated(state))
    handler = TRANSITIONS.get((state.phase, kind(stimulus)))
    if handler is None:
        raise InvalidTransition(state, stimulus)
    return handler(step)


_Handler = Callable[[Transition], Decision]


_IN_ANY_PHASE: Final[dict[type, _Handler]] = {
    BuildStart: builds.start,
    BuildAdmitted: builds.begin,
    BuildCancel: builds.cancel,
    BuildComplete: builds.succeed,
    BuildFailed: builds.late,
    ImageScanned: builds.see_scan,
    FunctionDeploy: deployments.deploy,
    FunctionRestart: deployments.restart,
    FunctionRollback: deployments.bring_back,
    ServiceDelete: deployments.delete,
    Reconcile: deployments.reconcile,
    DriftSeen: deployments.see_drift,
    DriftHeal: deployments.heal_drift,
    FunctionPromote: rollouts.promote,
    RolloutObserved: rollouts.observe,
    ServiceLost: rollouts.lose_service,
    TrialEnded: rollouts.end_trial,
}

TRANSITIONS: Final[dict[tuple[Phase, type], _Handler]] = {
    **{(phase, stimulus): handler for stimulus, handler in _IN_ANY_PHASE.items() for phase in Phase},
    (Phase.READY, FunctionRollback): deployments.rollback,
    (Phase.UPDATING, FunctionRollback): deployments.rollback,
    (Phase.BUILDING, BuildFailed): builds.fail,
    (Phase.UPDATING, BuildFailed): builds.fail,
    (Phase.DELETED, BuildComplete): builds.late,
    (Phase.DELETED, TombstoneExpired): deployments.forget,
    (Phase.ABSENT, TombstoneExpired): deployments.forget,
}
"""The handler of each phase and stimulus; a missing pair is a defect."""


# Decides the end of a build that has only begun, so that a plan shows what will be there then.


def after_build(state: FunctionState, request: Requested, now: datetime.datetime) -> FunctionState:
    """Return the state after the successful build that the event has begun, joined or configured.

    `state` is the one after the event; without such a build it is returned unchanged. The image to come
    stands under its tag, as its digest is not known yet. Its scan and its trial are taken to go well.
    """
    if not isinstance(request.event, BuildRequest) or state.build is None or not state.build.is_live:
        return state
    return ended(state, replace(request, scan_policy=OPEN, passes_trial=True), now)[0]


def ended(
    state: FunctionState, request: Requested, now: datetime.datetime, pushed: Pushed | None = None
) -> tuple[FunctionState, BuildComplete]:
    """Return the state after the success of the build that the event has begun, and the event of that.

    `pushed` is its image, if that is known.
    """
    event, build = request.event, state.build
    assert build is not None
    result = BuildComplete(
        meta=replace(event.meta, id=f"end-of-{build.job_name}", time=None, plan_id=None),
        function=state.function,
        image_uri=build.image,
        content_hash=build.content_hash,
        job_name=build.job_name,
        build_id=build.build_id,
        image_digest=pushed.digest if pushed else None,
        image_bytes=pushed.image_bytes if pushed else None,
    )
    end = replace(request, event=result, build=None, superseded=(), build_queue=None)
    return decide(state, end, now)[0], result
