"""Rollouts: a new revision is replay-tested, receives traffic in steps, or is rolled back.

Knative sends no traffic to a revision that is not ready. This module decides the split with the previous
revision, and the rollback. Revisions keep the names that Knative gives them, because Knative rejects a
different template under an existing name. The names are recorded when the revisions first become ready.
"""

import datetime
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events.configuration import AT_ONCE, FailureLimit, RolloutPolicy
from automation.events.model import (
    FunctionPromote,
    Reply,
)
from automation.functions import access, replay_tests, replies, revisions
from automation.functions.authors import with_author
from automation.functions.automatic_rollback import (
    classify_failure,
    is_overdue,
    limit_of,
    record_failure,
    rollback_reason,
    watched_until,
)
from automation.functions.commands import ApplyStack
from automation.functions.conditions import Remedy
from automation.functions.failure_kinds import FailureKind
from automation.functions.inputs import BlockedRoute, ReplayTestEnded, RolloutObserved
from automation.functions.remedies import RolloutConflict
from automation.functions.replies import Decision
from automation.functions.state import (
    Deployment,
    FunctionState,
    ReplayTest,
    Rollout,
    Shutdown,
    Watch,
)
from automation.functions.transition import Transition

ALL_TRAFFIC: Final = 100

RESTARTED_REASON: Final = "begun again, as its Knative Service was gone"
"""The reason added to a deployment whose Service was lost during its rollout."""

_NO_CANARY_NOTE: Final = (
    "the new revision receives all traffic without canary steps, because the previous revision admits "
    "callers that the new one rejects"
)

_UNTESTED_UPGRADE: Final = RolloutPolicy(steps=(10, 50), pause_seconds=60, failures=FailureLimit(percent=10))
"""The canary of an upgrade without a replay test, unless the function or the environment configures one."""

_RESUME_RETRY: Final = datetime.timedelta(minutes=9)
"""Knative gives up on a new revision after ten minutes, and a resumed function has no other."""

TYPICAL_START_TIME: Final = datetime.timedelta(seconds=5)
"""How long revisions usually take to become ready."""


def start_rollout(
    transition: Transition,
    state: FunctionState,
    deployment: Deployment,
    *,
    steps: tuple[int, ...] = (),
    at_once: bool = False,
) -> FunctionState:
    """Return the state with a new deployment, and the current one moved to the history.

    `steps` are its traffic steps if they differ from the policy's. There are none with `at_once`, in a
    rollback, if it replaces a rollout with a copy of the stable revision, or if the stable revision admits
    callers that the new one rejects or has no instances that work.
    """
    policy, unfinished = _policy_of(deployment, transition.policy), _unfinished_rollout(state)
    if _is_untested_upgrade(state, deployment):
        policy = _with_canary(policy, deployment)
    rollout = _rollout_from_stable(state, policy, transition.now)
    stable = state.find_deployment(rollout.stable) if rollout.stable else None
    is_stable_down = bool(unfinished and unfinished.failure and not rollout.stable_revision)
    # The same tag may name another image by now.
    is_like_stable = bool(unfinished and stable and "@" in deployment.image and deployment.runs_as(stable))
    at_once = at_once or is_stable_down or is_like_stable or not rollout.stable
    at_once = at_once or bool(deployment.restored) or access.restricts_access(deployment, stable)
    if unfinished and unfinished.failure and not deployment.restored:
        state = _keep_failure(state, unfinished)
    if unfinished and stable:
        state = revisions.abandon_for(state, stable)
    if deployment.restored:
        state = revisions.abandon_for(state, deployment)
    deployment = replace(deployment, restarts=0, is_withdrawn=False)
    state = append(transition, replace(state, rollout=rollout), deployment)
    return _begin(state, () if at_once else steps or policy.steps, is_stable_latest=unfinished is None)


def _keep_failure(state: FunctionState, rollout: Rollout) -> FunctionState:
    """Record why the newest deployment never started, because the next rollout replaces this one."""
    newest = state.deployment
    if newest is None or state.has_run(newest):
        return state
    failed = replace(newest, failure=rollout.failure, failure_kind=rollout.failure_kind)
    return replace(state, deployment=failed)


def append(transition: Transition, state: FunctionState, deployment: Deployment) -> FunctionState:
    """Return the state with a deployment under the next number. The state already has its rollout."""
    number = max((earlier.number for earlier in state.deployments), default=0) + 1
    numbered = replace(
        deployment,
        number=number,
        cause=transition.cause,
        deployed_at=transition.now,
        revision="",
        ready_at=None,
        failure="",
        is_abandoned=False,
        polls_rarely=True,
    )
    # Knative creates no new revision for an unchanged template, and the old instances would keep their old
    # Secret values.
    is_unchanged = state.deployment is not None and deployment.runs_as(state.deployment)
    return replace(
        state,
        deployment=numbered,
        previous=revisions.prune_history(state, transition.awaited),
        restarted=number if is_unchanged else state.restarted,
    )


def _policy_of(deployment: Deployment, environment: RolloutPolicy) -> RolloutPolicy:
    """A rollback has no failure limit, because people roll back while errors are high for other reasons."""
    policy = deployment.configuration.rollout or environment
    return replace(policy, failures=None if deployment.restored else limit_of(deployment, environment))


def _is_untested_upgrade(state: FunctionState, deployment: Deployment) -> bool:
    is_of_latest_build = state.build is not None and state.build.build_id == deployment.build_id
    return is_of_latest_build and state.upgrade is not None and not state.build_needs_replay_test


def _with_canary(policy: RolloutPolicy, deployment: Deployment) -> RolloutPolicy:
    """Return a policy with steps and a failure limit, unless the function has turned that limit off."""
    if not (policy.failures or deployment.configuration.failures):
        policy = replace(policy, failures=_UNTESTED_UPGRADE.failures)
    if policy.steps:
        return policy
    pause_seconds = policy.pause_seconds or _UNTESTED_UPGRADE.pause_seconds
    return replace(policy, steps=_UNTESTED_UPGRADE.steps, pause_seconds=pause_seconds)


def _unfinished_rollout(state: FunctionState) -> Rollout | None:
    return state.rollout if state.rollout and not state.rollout.has_arrived else None


def _rollout_from_stable(state: FunctionState, policy: RolloutPolicy, now: datetime.datetime) -> Rollout:
    """Return a new rollout. Its stable revision is the last one that had all traffic."""
    rollout = Rollout(policy=policy, began_at=now)
    if unfinished := _unfinished_rollout(state):
        stable = state.find_deployment(unfinished.stable) if unfinished.awaits_stable else None
        return replace(
            rollout,
            stable=unfinished.stable,
            stable_revision=stable.revision if stable else unfinished.stable_revision,
            is_stable_outdated=unfinished.is_stable_outdated or unfinished.awaits_stable,
        )
    running = state.deployment
    return replace(rollout, stable=running.number, stable_revision=running.revision) if running else rollout


def _begin(state: FunctionState, steps: tuple[int, ...], *, is_stable_latest: bool) -> FunctionState:
    """Return the state in which the newest deployment, which is not ready yet, heads for these steps.

    Knative gives its percentage to the latest ready revision. Unless that is the stable one, it is a
    deployment that was replaced, so the percentage stays at 0 until the newest one is ready. An outdated
    stable revision restarts before it shares traffic with a canary.
    """
    assert state.rollout is not None
    rollout = replace(state.rollout, percent=(*steps, ALL_TRAFFIC)[0], steps=steps[1:])
    if steps and rollout.is_stable_outdated:
        return replace(state, rollout=replace(rollout, stable_revision=""))
    state = replace(state, rollout=rollout)
    if rollout.stable_revision and not (is_stable_latest and _may_get_traffic_unobserved(state)):
        return replace(state, rollout=replace(rollout, percent=0, steps=steps))
    return state


def replace_instances(
    state: FunctionState, now: datetime.datetime, environment: RolloutPolicy = AT_ONCE
) -> FunctionState:
    """Return the state in which new Knative revisions take over from those that have traffic.

    This follows a restart, and any other change of the revision template that is no new deployment. The
    deployment keeps its traffic percentage and its watch for failed invocations. During a canary rollout,
    the stable revision restarts first. `environment` is the policy if there is no rollout.
    """
    deployment, rollout = state.deployment, state.rollout
    if deployment is None:
        return state
    if rollout is None or rollout.has_arrived:
        rollout = _rollout_in_place(state, _policy_of(deployment, environment), now)
    rollout = replace(rollout, is_stable_outdated=True, began_at=now, step_at=None, failure="")
    state = replace(state, rollout=rollout)
    return _begin(state, rollout.canary_steps, is_stable_latest=False) if rollout.canary_steps else state


def _rollout_in_place(state: FunctionState, policy: RolloutPolicy, now: datetime.datetime) -> Rollout:
    """Return a rollout of the deployment that has all traffic. A watch continues after it."""
    watched = state.rollout
    if watched is None or watched.step_at is None:
        return _rollout_from_stable(state, policy, now)
    watch = Watch(stable=watched.stable, stable_revision=watched.stable_revision, step_at=watched.step_at)
    return replace(_rollout_from_stable(state, watched.policy, now), watch=watch)


def _may_get_traffic_unobserved(state: FunctionState) -> bool:
    """Whether a new revision may get traffic as soon as Knative finds it ready.

    A public one that is not verified waits until the control plane has seen it, so the address can stay open.
    """
    routable = access.routable(state)
    is_open = all(deployment.configuration.public for deployment in routable)
    return not is_open or all(access.is_verified(deployment, state) for deployment in routable)


def roll_out(
    transition: Transition,
    state: FunctionState,
    deployment: Deployment,
    steps: tuple[int, ...],
    reply: Callable[[FunctionState], Reply],
) -> Decision:
    """Roll out a deployment and reply with `reply`, unless it must first pass a replay test."""
    replay_test = replay_tests.required_replay_test(transition, state, deployment, steps)
    if replay_test and not replay_test.passes:
        waiting_state = replace(state, replay_test=replay_test)
        return transition.commit(waiting_state, replies.awaiting_replay_test(state.function, replay_test))
    state = (
        _roll_out_candidate(transition, state, replay_test)
        if replay_test
        else start_rollout(transition, state, deployment, steps=steps)
    )
    policy = deployment.configuration.rollout or transition.policy
    skips_steps = (steps or policy.steps) and _restricts_access(state)
    return transition.commit(state, reply(state).with_notes([_NO_CANARY_NOTE] if skips_steps else []))


def list_canary_notes(after: FunctionState) -> list[str]:
    """Return a note if a change leads to a canary. `after` is the state after the change's build."""
    rollout = after.rollout
    if not (rollout and rollout.canary_steps):
        return []
    seconds = rollout.policy.pause_seconds
    end = (
        f"and advances every {seconds} s"
        if seconds
        else f"until you promote it (CLI: `kn-lambda promote {after.function}`)"
    )
    return [f"the revision is a canary: it gets {rollout.canary_steps[0]}% of traffic {end}"]


def _restricts_access(state: FunctionState) -> bool:
    """Whether the newest revision rejects callers that the stable one admits."""
    if state.deployment is None or state.rollout is None:
        return False
    return access.restricts_access(state.deployment, state.find_deployment(state.rollout.stable))


def end_replay_test(transition: Transition) -> Decision:
    """Record a replay test's verdict, and roll out its candidate if it passed."""
    before, result = transition.state, transition.stimulus
    assert isinstance(result, ReplayTestEnded)
    if before.replay_test is None or before.replay_test.id != result.id or not before.replay_test.is_running:
        return Decision(before, ())
    replay_test = replace(before.replay_test, verdict=result.verdict)
    state = (
        _roll_out_candidate(transition, before, replay_test)
        if replay_test.passes
        else replace(before, replay_test=replay_test)
    )
    apply = ApplyStack(message=f"replay test {replay_test.id}: {result.verdict.text}")
    return Decision(with_author(before, state, None), (apply,))


def _promote_candidate(transition: Transition, event: FunctionPromote) -> Decision:
    """Roll out a replay test's candidate. The event must name it, to distinguish it from a canary."""
    state, replay_test = transition.state, transition.state.replay_test
    if replay_test is None or replay_test.id != event.replay_test or not replay_test.is_open:
        hint = (
            f"; the open replay test is {replay_test.id}"
            if replay_test and replay_test.is_open
            else "; deploy it again"
        )
        raise InvalidEvent(
            f"trial: {state.function} has no change waiting in replay test {event.replay_test}{hint}"
        )
    state = _roll_out_candidate(transition, replace(state, desired_at=transition.time), replay_test)
    return transition.commit(state, replies.service_created(state))


def _roll_out_candidate(
    transition: Transition, state: FunctionState, replay_test: ReplayTest
) -> FunctionState:
    """Return the state with a replay test's candidate deployed. Its cause stays the original event."""
    candidate, build, running = replay_test.candidate, state.build, state.deployment
    if running and build and build.is_unfinished:
        build = replace(build, spec=build.spec.with_changes(running.current_spec, candidate.spec))
        if candidate.handler != running.handler:
            build = replace(build, handler=candidate.handler, serves="")
    state = start_rollout(transition, replace(state, build=build), candidate, steps=replay_test.canary)
    assert state.deployment is not None
    deployment = replace(state.deployment, cause=replay_test.candidate.cause)
    return replace(state, deployment=deployment, replay_test=replace(replay_test, revision=deployment.number))


def restart_after_service_loss(transition: Transition) -> FunctionState:
    """Return the state of a function that has lost its Knative Service."""
    state, deployment = transition.state, transition.state.deployment
    assert deployment is not None
    if _unfinished_rollout(state):
        reason = deployment.reason.removesuffix(RESTARTED_REASON).removesuffix("; ")
        deployment = replace(deployment, reason="; ".join(filter(None, [reason, RESTARTED_REASON])))
    return recreate_revisions(replace(state, deployment=deployment), transition.now, transition.policy)


def recreate_revisions(
    state: FunctionState, now: datetime.datetime, environment: RolloutPolicy
) -> FunctionState:
    """Return the state of a function whose Knative Service and revisions no longer exist.

    The newest deployment restarts. If it was a canary, it gets its traffic percentage once the stable
    revision is ready. A watch for failed invocations continues afterwards.
    """
    deployment, rollout = state.deployment, state.rollout
    assert deployment is not None
    if rollout is None or rollout.has_arrived:
        in_place = _rollout_in_place(state, deployment.configuration.rollout or environment, now)
        restarted = replace(in_place, stable=0, stable_revision="", is_stable_outdated=bool(in_place.watch))
    else:
        restarted = _begin_without_stable(rollout, now)
    return replace(
        state,
        deployment=replace(deployment, revision=""),
        previous=tuple(replace(earlier, revision="") for earlier in state.previous),
        rollout=restarted,
    )


def _begin_without_stable(rollout: Rollout, now: datetime.datetime) -> Rollout:
    """Return a rollout whose stable revision is gone. A canary waits until that has been created again."""
    percent, *steps = rollout.canary_steps or (ALL_TRAFFIC,)
    waiting = replace(rollout, percent=percent, steps=tuple(steps), stable_revision="")
    return replace(waiting, began_at=now, step_at=None, failure="")


def after_interruption(state: FunctionState, now: datetime.datetime) -> FunctionState:
    """Return the state that is safe to apply after an update that did not finish.

    That update may have left a revision that the record does not know, and Knative sends traffic to the
    latest ready revision. For a public function, traffic therefore stays with a recorded revision until the
    newest deployment is ready again.
    """
    deployment, rollout = state.deployment, state.rollout
    if deployment is None or deployment.configuration.public is None:
        return state
    if rollout and rollout.awaits_stable:
        return state
    if rollout is None or rollout.has_arrived:
        rollout = _rollout_in_place(state, AT_ONCE, now)
    if not rollout.stable_revision:
        return replace(state, interrupted=deployment.number)
    paused = replace(rollout, percent=0, steps=rollout.canary_steps, step_at=None, began_at=now)
    revision = deployment.revision if rollout.stable == deployment.number else ""
    return replace(state, deployment=replace(deployment, revision=revision), rollout=paused)


def record_service_loss(transition: Transition) -> Decision:
    """Clear the revisions of a missing Service. Drift repair or the next change recreates it."""
    if transition.state.deployment is None:
        return Decision(transition.state, ())
    return Decision(
        restart_after_service_loss(transition),
        (ApplyStack(message="its Knative Service is missing", records=True),),
    )


def observe(transition: Transition) -> Decision:
    """Continue or roll back the rollout, depending on the Knative Service's status."""
    state, observation = transition.state, transition.stimulus
    assert isinstance(observation, RolloutObserved)
    deployment, rollout = state.deployment, state.rollout
    if deployment is None or state.applied is None or observation.number != state.applied.number:
        return Decision(state, ())
    if state.is_stopped or (rollout is not None and observation.at and observation.at < rollout.began_at):
        return Decision(state, ())  # the observation is of a Service that no longer exists
    if state.shutdown and rollout and observation.lacks_capacity:
        if transition.now - rollout.began_at < _RESUME_RETRY:
            return Decision(state, ())
        retry = ApplyStack(message=f"stopped, and will be resumed again: {observation.message}")
        return Decision(replace(state, shutdown=Shutdown()), (retry,))
    if state.recreated:
        return _observe_recreation(state, observation, transition.now)
    if (
        observation.blocked
        and not (observation.lacks_capacity and _awaits_capacity(state, observation.blocked, transition.now))
        and (unblocked := _unblock_route(state, observation.blocked, transition.now)) != state
    ):
        problem = "is missing" if observation.blocked.is_missing else "failed and was removed from the Route"
        message = f"{observation.blocked.failed_revision} {problem}"
        return Decision(unblocked, (ApplyStack(message=message),))
    if rollout is not None and rollout.awaits_stable:
        return _apply_if_changed(state, _observe_stable_restart(state, rollout, observation, transition.now))
    if observation.ready:
        # A revision at 0% counts as ready once it has its traffic. A public one must be known as ready first.
        is_held = rollout is not None and rollout.percent == 0 and not deployment.configuration.public
        was_ready = deployment.revision and deployment.ready_at
        ready_at = deployment.ready_at if is_held or was_ready else transition.now
        deployment = replace(deployment, revision=observation.revision, ready_at=ready_at)
    after = replace(state, deployment=deployment)
    if observation.ready and access.needs_probe(state):
        after = replace(after, probed=deployment.number)
    if observation.kind is FailureKind.UNPROTECTED:
        # An earlier release opened the address without a probe. Without `ready_at` it closes.
        after = replace(after, deployment=replace(deployment, ready_at=None))
        rollout = rollout or Rollout(policy=transition.policy, began_at=transition.now)
        rollout = replace(rollout, step_at=None)
    if rollout is not None:
        observed_at = min(observation.at or transition.now, transition.now)
        if rollout.step_at and observed_at < rollout.step_at:
            return Decision(state, ())  # a later status has already been recorded
        reason = rollback_reason(rollout, observation, observed_at)
        after = (
            _roll_back(transition, after, rollout, reason, observation)
            if reason
            else _advance(after, rollout, observation.ready, observed_at, transition.now)
        )
    return _apply_if_changed(state, after)


def _observe_recreation(
    state: FunctionState, observation: RolloutObserved, now: datetime.datetime
) -> Decision:
    """Record an earlier deployment's new revision, or give up on it. The next deployment then starts."""
    rollout, shutdown = state.rollout, state.shutdown
    assert rollout is not None
    assert shutdown is not None
    if observation.ready:
        state, result = _record_earlier_revision(state, observation), "ready"
    elif not (result := rollback_reason(rollout, observation, now)):
        return Decision(state, ())
    pending = tuple(number for number in shutdown.pending if number != observation.number)
    return Decision(
        replace(state, shutdown=replace(shutdown, pending=pending), rollout=replace(rollout, began_at=now)),
        (ApplyStack(message=f"started revision {observation.number} for its durable runs: {result}"),),
    )


def _record_earlier_revision(state: FunctionState, observation: RolloutObserved) -> FunctionState:
    previous = tuple(
        replace(earlier, revision=observation.revision) if earlier.number == observation.number else earlier
        for earlier in state.previous
    )
    return replace(state, previous=previous)


def _awaits_capacity(state: FunctionState, blocked: BlockedRoute, now: datetime.datetime) -> bool:
    """Whether a canary or durable runs need the revision. At the deadline, the one that fits takes over."""
    rollout = state.rollout
    has_runs = any(each.is_tagged and each.revision == blocked.failed_revision for each in state.previous)
    return rollout is None or (bool(has_runs or rollout.canary_steps) and not is_overdue(rollout, now))


def _unblock_route(state: FunctionState, blocked: BlockedRoute, now: datetime.datetime) -> FunctionState:
    """Return the state whose Route does not name a failed revision.

    If that is the stable revision, the newest one gets all traffic, and there is nothing to roll back to. A
    public address stays closed until that revision has passed its probe.

    A canary's stable revision that is only missing is created again. The Route names the missing one until
    then, so Knative moves no traffic to the canary.
    """
    deployment, rollout, failed = state.deployment, state.rollout, blocked.failed_revision
    assert deployment is not None
    if blocked.is_missing and rollout and rollout.canary_steps and rollout.stable_revision == failed:
        return replace(state, rollout=replace(_begin_without_stable(rollout, now), is_stable_outdated=False))
    previous = tuple(
        replace(earlier, revision="") if earlier.revision == failed else earlier for earlier in state.previous
    )
    if rollout is None:
        return replace(state, previous=previous)
    # A canary that has reached its percentage and waits for manual promotion is not promoted automatically.
    awaits_promotion = (
        rollout.step_at and not rollout.policy.pause_seconds and blocked.percent == rollout.percent
    )
    if rollout.stable_revision != failed or awaits_promotion:
        return replace(state, previous=previous)
    return replace(
        state,
        previous=previous,
        deployment=replace(deployment, revision=blocked.ready_revision),
        rollout=Rollout(policy=rollout.policy, began_at=now),
    )


def _apply_if_changed(before: FunctionState, after: FunctionState) -> Decision:
    """Return the decision to apply what an observation has changed."""
    return Decision(after, (ApplyStack(message=_progress_message(before, after)),) if after != before else ())


def promote(transition: Transition) -> Decision:
    """Give the newest deployment the traffic percentage that the event requests."""
    event, state = transition.event(FunctionPromote), transition.state
    if event.revision and state.deployment and not state.is_newest(state.find_deployment(event.revision)):
        summary = f"cannot promote revision {event.revision} of {state.function}"
        view = Remedy(label="View the function", page=f"functions/{state.function}")
        raise RolloutConflict(
            f"{summary}: its newest revision is {state.deployment.number}; review that one first",
            str(state.function),
            (view,),
            public=f"{summary}: it is not the newest one",
        )
    if event.replay_test and state.deployment:
        return _promote_candidate(transition, event)
    if state.deployment is None or state.rollout is None or state.rollout.has_arrived:
        return replies.nothing_to_promote(state, event.meta)
    is_restart = state.is_newest(state.find_deployment(state.rollout.stable))
    has_stable = state.rollout.stable_revision or state.rollout.awaits_stable
    can_split = has_stable and not (is_restart or _restricts_access(state))
    if event.percent < ALL_TRAFFIC and not can_split:
        return replies.nothing_to_promote(state, event.meta)
    after = replace(
        _set_traffic_percent(state, state.rollout, event.percent, transition.now), desired_at=transition.time
    )
    return transition.commit(after, replies.promoted(after, event.percent))


def start_failure(state: FunctionState, number: int) -> str | None:
    """Return why a function does not start since a restart, an empty string if it does, or None if unknown.

    A later revision proves as much as the restart's own, because it has new instances too. If the restarted
    revision was still starting, its failure proves nothing, and the rollback from it decides.
    """
    restart, rollout = state.find_deployment(number), state.rollout
    if restart and restart.failure and not restart.ready_at and _was_running(state, restart):
        return restart.failure
    if rollout is None or rollout.failure:
        return rollout.failure if rollout else ""
    if rollout.canary_steps and rollout.is_stable_outdated and rollout.stable_revision:
        return f"revision {rollout.stable}, which shares the traffic with the canary, did not start again"
    return "" if rollout.step_at else None


def _was_running(state: FunctionState, deployment: Deployment) -> bool:
    """Return whether a revision was ready, or restarts one that was."""
    restarted = state.find_deployment(deployment.number - 1) if deployment.restarts else None
    return bool(deployment.ready_at or (restarted and _was_running(state, restarted)))


def needs_observation(state: FunctionState) -> bool:
    """Whether the status of the newest deployment has to be read from Knative."""
    return state.deployment is not None and (state.rollout is not None or not state.deployment.revision)


def _observe_stable_restart(
    state: FunctionState, rollout: Rollout, observation: RolloutObserved, now: datetime.datetime
) -> FunctionState:
    """Return the state after an observation of the stable revision, which must start first."""
    if not observation.ready:
        failure, stable = rollback_reason(rollout, observation, now), state.applied
        is_serving = rollout.is_stable_outdated and stable and stable.revision
        if failure and stable and is_serving and not state.has_run(state.deployment):
            # A new canary may be the fix, so it shares the traffic with the instances that still serve.
            waiting = replace(rollout, percent=0, steps=rollout.canary_steps, began_at=now, failure="")
            return replace(state, rollout=replace(waiting, stable_revision=stable.revision))
        return replace(state, rollout=record_failure(rollout, failure, observation))
    resumed = replace(
        rollout, stable_revision=observation.revision, is_stable_outdated=False, began_at=now, failure=""
    )
    return replace(_record_earlier_revision(state, observation), rollout=resumed)


def _advance(
    state: FunctionState, rollout: Rollout, ready: bool, at: datetime.datetime, now: datetime.datetime
) -> FunctionState:
    """Return the state after a status that was read at `at`."""
    if not ready:
        return state
    assert state.deployment is not None
    if rollout.percent == 0:
        # The rollout is complete only when Knative has moved the traffic as well.
        released = replace(rollout, percent=(*rollout.steps, ALL_TRAFFIC)[0], steps=rollout.steps[1:])
        return replace(state, rollout=replace(released, began_at=now, failure=""))
    if rollout.step_at is None:
        started = replace(rollout, step_at=now, failure="")
        if rollout.percent == ALL_TRAFFIC:
            return _set_traffic_percent(state, started, ALL_TRAFFIC, now)
        return replace(state, rollout=started)
    if state.suspended:  # Time without invocations proves nothing.
        return state
    if rollout.has_arrived:
        until = watched_until(rollout)
        return replace(state, rollout=None) if until is None or at >= until else state
    pause = rollout.policy.pause_seconds
    if not pause or at - rollout.step_at < datetime.timedelta(seconds=pause):
        return replace(state, rollout=rollout)
    return _set_traffic_percent(state, rollout, (*rollout.steps, ALL_TRAFFIC)[0], now)


def _set_traffic_percent(
    state: FunctionState, rollout: Rollout, percent: int, now: datetime.datetime
) -> FunctionState:
    """Set the newest deployment's traffic percentage. 100% completes the rollout."""
    steps = tuple(step for step in rollout.canary_steps if step > percent)
    if rollout.step_at is None:
        is_stable_latest = rollout.percent > 0 and not rollout.awaits_stable
        if rollout.awaits_stable:
            rollout = _rollout_from_stable(state, rollout.policy, now)
        steps = (percent, *steps) if percent < ALL_TRAFFIC else ()
        return _begin(replace(state, rollout=rollout), steps, is_stable_latest=is_stable_latest)
    rollout = replace(rollout, percent=percent, steps=steps, step_at=now)
    if percent < ALL_TRAFFIC:
        return replace(state, rollout=rollout)
    if watch := rollout.watch:
        rollout = replace(rollout, stable=watch.stable, stable_revision=watch.stable_revision)
        rollout = replace(rollout, step_at=watch.step_at, watch=None)
    until = watched_until(rollout)
    is_watched = until and (state.suspended or now < until) and _automatic_target(state, rollout)
    return replace(state, rollout=rollout if is_watched else None)


def _automatic_target(state: FunctionState, rollout: Rollout) -> Deployment | None:
    """Return the deployment to roll back to if the newest one fails, or None if that would not help."""
    newest = state.deployment
    assert newest is not None
    stable = state.find_deployment(rollout.stable) if rollout.stable else None
    # After a restart, or a rollback to the stable deployment, the same thing would only fail again.
    if stable is None or state.is_newest(stable):
        return None
    # An abandoned deployment is still the stable one if the newest has replaced the rollback from it.
    if revisions.is_abandoned(state, stable) and state.original_number(newest) > stable.number:
        stable = revisions.default_target(state) or stable
    return None if stable.failure else stable


def _roll_back(
    transition: Transition, state: FunctionState, rollout: Rollout, reason: str, observation: RolloutObserved
) -> FunctionState:
    """Return the state in which the stable deployment runs again.

    If there is none, or a rollback would not help, only the reason and the revision that has the traffic are
    recorded.
    """
    deployment, target = state.deployment, _automatic_target(state, rollout)
    assert deployment is not None
    if target is None or observation.cut_off:
        stable = rollout.stable_revision or observation.revision
        rollout = record_failure(rollout, reason, observation)
        return replace(state, rollout=replace(rollout, stable_revision=stable))
    restored = replace(target, restored=state.original_number(target), reason="")
    # The stable revision has the traffic until the restored one is ready. If it has lost all traffic, it gets
    # that back only if it is the target, and is up to date.
    is_stable_usable = not rollout.has_arrived or (
        target.number == rollout.stable and not rollout.is_stable_outdated
    )
    # An automatic rollback never widens access. Authentication that never took effect is not kept, because it
    # may be the reason why the revision does not start.
    policy = access.current_policy(state)
    if access.admits_more(target.configuration, policy) and (policy.public is None or deployment.ready_at):
        restricted = access.with_authentication_of(target.configuration, policy)
        restored = replace(restored, spec=replace(target.spec, configuration=restricted))
        is_stable_usable = is_stable_usable and not policy.public
    failed = replace(
        state,
        deployment=replace(deployment, failure=reason, failure_kind=classify_failure(rollout, observation)),
        rollout=replace(rollout, step_at=None) if is_stable_usable else None,
    )
    return start_rollout(transition, failed, restored)


def _progress_message(before: FunctionState, after: FunctionState) -> str:
    """Return a message about the rollout for the stack's history."""
    old, new = before.deployment, after.deployment
    assert old is not None
    assert new is not None
    if new.number != old.number:
        failed = after.aborted_deployment.failure if after.aborted_deployment else ""
        return (
            f"revision {old.number} was aborted; rolled back to revision {new.restored} as revision "
            f"{new.number}: {failed}"
        )
    if after.rollout is None:
        return f"revision {new.number} is ready and receives all traffic"
    if after.rollout.failure:
        return f"revision {new.number} failed: {after.rollout.failure}"
    if after.rollout.step_at is None and new.revision:
        return f"revision {new.number} is ready and will receive {after.rollout.percent}% of traffic"
    if after.rollout.step_at is None and after.rollout.is_stable_outdated:
        return f"revision {after.rollout.stable} keeps its instances; starting revision {new.number}"
    if after.rollout.step_at is None:
        return f"revision {after.rollout.stable} is ready again; starting revision {new.number} alongside it"
    return f"revision {new.number} is ready and receives {after.rollout.percent}% of traffic"
