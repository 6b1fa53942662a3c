"""The decision core: `decide(state, input, now) -> (state, commands)`.

It has no side effects, and the time is passed in. Events may be duplicated, reordered or lost, so a decision
depends on the recorded state. Three rules give the same result for any order and any duplicates:
- An event that was already handled is recognized by (source, id) and gets the same reply, without effect.
- The latest event by time wins. An earlier one that arrives later changes nothing.
- A build's result counts only for the current build.

Commands are executed in order. The first failure stops execution, and the old state stays recorded.
`SendReply` comes last.

In detail:
- A duplicate applies the recorded state again, which finishes any work that a crash interrupted. For a
  minute, further duplicates get the same reply immediately, because senders retry whole batches. Of two
  events with the same time, the later arrival wins.
- A build result must match the current build's Job, build ID and content hash, if it names them. A success
  after a failure of the same build counts, but a failure after its success does not. The deployed image is
  the one that the registry has under the build's tag, regardless of the result.
- An image that names no build was built elsewhere. It is rolled out if it is in the platform's repository and
  no build is in progress.
- Content that is being built or is already deployed is recognized by a hash over the paths and contents of
  its build context.
- A deleted function keeps its record for 24 hours, so that a late event does not recreate it. A rollback that
  names its last revision restores it.
"""

import datetime
from collections.abc import Callable
from typing import Final

from automation.events.model import (
    BuildCancel,
    BuildComplete,
    BuildFailed,
    BuildStart,
    FunctionDeploy,
    FunctionPromote,
    FunctionRestart,
    FunctionRollback,
    ServiceDelete,
)
from automation.functions import (
    build_results,
    build_transitions,
    deployment_transitions,
    duplicates,
    replies,
    rollouts,
)
from automation.functions.inputs import (
    BuildAdmitted,
    CodeRequest,
    DriftHeal,
    DriftObserved,
    EventInput,
    ImageScanned,
    Input,
    Reconcile,
    ReplayTestEnded,
    RolloutObserved,
    ServiceLost,
    TombstoneExpired,
)
from automation.functions.replies import Decision
from automation.functions.state import FunctionState, Phase
from automation.functions.transition import InvalidTransition, Transition, input_type


def code_request(state: FunctionState, request: EventInput, now: datetime.datetime) -> CodeRequest | None:
    """Return the code to read before `decide`, or None if the event needs none.

    Raises Saturated if the build queue is full, and InvalidEvent for a retry without an earlier build.
    """
    event = request.event
    needs_code = isinstance(event, BuildStart) or (
        isinstance(event, FunctionDeploy) and event.has_source and not event.image
    )
    if not needs_code or state.has_handled(event.meta):
        return None
    return build_transitions.code_request(Transition(state, request, now))


def decide(state: FunctionState, machine_input: Input, now: datetime.datetime) -> Decision:
    """Return the next state and the commands that lead to it. Raises InvalidTransition."""
    step = Transition(state, machine_input, now)
    if isinstance(machine_input, EventInput):
        if state.has_handled(step.meta):
            return duplicates.handle_duplicate(state, step.meta)
        if step.outdated and not isinstance(
            machine_input.event, BuildComplete | BuildFailed | FunctionRestart
        ):
            return replies.outdated(state, step.meta)
    handler = TRANSITIONS.get((state.phase, input_type(machine_input)))
    if handler is None:
        raise InvalidTransition(state, machine_input)
    return handler(step)


_Handler = Callable[[Transition], Decision]


_IN_ANY_PHASE: Final[dict[type, _Handler]] = {
    BuildStart: build_transitions.start_build,
    BuildAdmitted: build_transitions.start_queued_build,
    BuildCancel: build_transitions.cancel_build,
    BuildComplete: build_results.complete_build,
    BuildFailed: build_results.skip_late_result,
    ImageScanned: build_results.record_scan,
    FunctionDeploy: deployment_transitions.deploy,
    FunctionRestart: deployment_transitions.restart,
    FunctionRollback: deployment_transitions.restore_deleted,
    ServiceDelete: deployment_transitions.delete,
    Reconcile: deployment_transitions.reconcile,
    DriftObserved: deployment_transitions.record_drift,
    DriftHeal: deployment_transitions.heal_drift,
    FunctionPromote: rollouts.promote,
    RolloutObserved: rollouts.observe,
    ServiceLost: rollouts.record_service_loss,
    ReplayTestEnded: rollouts.end_replay_test,
}

TRANSITIONS: Final[dict[tuple[Phase, type], _Handler]] = {
    **{(phase, stimulus): handler for stimulus, handler in _IN_ANY_PHASE.items() for phase in Phase},
    (Phase.READY, FunctionRollback): deployment_transitions.rollback,
    (Phase.UPDATING, FunctionRollback): deployment_transitions.rollback,
    (Phase.BUILDING, BuildFailed): build_results.fail_build,
    (Phase.UPDATING, BuildFailed): build_results.fail_build,
    (Phase.DELETED, BuildComplete): build_results.skip_late_result,
    (Phase.DELETED, TombstoneExpired): deployment_transitions.remove_tombstone,
    (Phase.ABSENT, TombstoneExpired): deployment_transitions.remove_tombstone,
}
"""The handler for each phase and input. A missing pair is a bug."""
