"""How a function's state follows a pause, or the suspension of its tenant.

A suspended function gets no work. A stopped one also has no Knative Service, because Knative has no other way
to end all instances and to start no new ones. Its revisions are deleted with that Service. On resuming, the
new Service therefore gets the template of each deployment that durable runs wait on, and then that of the
newest one. The function stays suspended until then, so that no event reaches earlier code.
"""

import datetime
from collections.abc import Collection
from dataclasses import replace

from automation.events.configuration import RolloutPolicy
from automation.functions import revisions, rollouts
from automation.functions.state import FunctionState, Phase, Shutdown


def set_suspended(state: FunctionState, now: datetime.datetime, *, suspended: bool) -> FunctionState:
    """Return the state with this flag. Resuming restarts the timer of a canary's step or an error watch."""
    if suspended or (state.shutdown and not _has_resumed(state)):
        return replace(state, suspended=True, shutdown=None if _has_resumed(state) else state.shutdown)
    rollout = state.rollout
    if state.suspended and rollout:
        watch = rollout.watch and replace(rollout.watch, step_at=now)
        rollout = replace(rollout, step_at=rollout.step_at and now, watch=watch)
    return replace(state, suspended=False, shutdown=None, rollout=rollout)


def stop(before: FunctionState, after: FunctionState) -> FunctionState:
    """Return the state without a Knative Service.

    The update that suspends a function keeps the Service, unless it would start a revision. Deliveries need
    some time to turn to the control plane, and would fail meanwhile.
    """
    is_draining = not before.suspended and before.names_revisions and before.applied == after.applied
    return after if is_draining else replace(after, shutdown=Shutdown())


def resume(
    state: FunctionState, awaited: Collection[int], now: datetime.datetime, policy: RolloutPolicy
) -> FunctionState:
    """Return the state in which a stopped function starts. `awaited` are the revisions with durable runs."""
    restarted = rollouts.recreate_revisions(state, now, policy)
    earlier = (each for each in revisions.list_in_use(state, awaited)[:-1] if each.number in awaited)
    pending = tuple(each.number for each in earlier if each.configuration.durable)
    return replace(restarted, shutdown=Shutdown(is_resuming=True, pending=pending))


def _has_resumed(state: FunctionState) -> bool:
    """Whether a stopped function serves again, or has failed so that its events need not wait any longer."""
    rollout = state.rollout
    if state.is_stopped or state.recreated:
        return False
    if rollout is None or rollout.step_at:
        return True
    # Knative would send the traffic of a failed revision to an earlier one that is ready.
    may_reach_earlier_code = any(earlier.revision for earlier in state.previous)
    return bool(rollout.failure) and state.phase is not Phase.UPDATING and not may_reach_earlier_code
