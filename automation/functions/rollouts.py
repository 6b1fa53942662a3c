"""Rollouts: a new revision is tried, gets the traffic in steps, or is given up. Pure."""

import datetime
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events.configuration import AT_ONCE, Configuration, FailureLimit, RolloutPolicy
from automation.events.model import (
    BuildComplete,
    FunctionDeploy,
    FunctionId,
    FunctionPromote,
    Reply,
)
from automation.functions import access, held_settings, replies
from automation.functions.replies import Decision
from automation.functions.revisions import kept, specified
from automation.functions.state import (
    TOO_MANY_FAILED_CALLS,
    ApplyStack,
    BlockedRoute,
    Deployment,
    FunctionState,
    Rollout,
    RolloutObserved,
    Trial,
    TrialEnded,
)
from automation.functions.transition import Transition, author_of, with_author
from automation.functions.verdicts import Verdict
from automation.source.languages import DOCKERFILE
from components import naming
from components.manifests.function import WEB
from components.manifests.kept_calls import Keeping

# When a new revision is given up: it fails for a while, is late, or too many of its calls fail.

FAILED_FOR: Final = datetime.timedelta(seconds=30)
"""Time for which Knative must report a revision as failed.

Its image may arrive late, and its pod may restart.
"""

NO_LIMIT: Final = 100
"""Percentage of failed calls that no revision exceeds: with it a function has no limit."""

_MESSAGE_CHARACTERS: Final = 1000


def limit_of(deployment: Deployment, policy: RolloutPolicy) -> FailureLimit | None:
    """Return the function's limit for failed calls, else the environment's; None if there is none."""
    limit = deployment.configuration.failures or policy.failures
    return limit if limit and limit.percent < NO_LIMIT else None


def failure_of(rollout: Rollout, seen: RolloutObserved, now: datetime.datetime) -> str:
    """Return why a deployment has to be rolled back; empty if it does not."""
    policy = rollout.policy
    if failing := _failing(rollout, seen):
        return failing
    if seen.ready:
        return ""
    # If two revisions fail in a row, the condition is older than the second revision.
    if seen.failed_since is not None and (
        seen.final or now - max(seen.failed_since, rollout.began_at) >= FAILED_FOR
    ):
        return (seen.message or "Knative reports that the revision failed")[:_MESSAGE_CHARACTERS]
    late = now - rollout.began_at >= datetime.timedelta(seconds=policy.ready_within_seconds)
    if rollout.step_at is None and late:
        told = f": {seen.message}" if seen.message else ""
        return f"the revision was not ready within {policy.ready_within_seconds} s{told}"[
            :_MESSAGE_CHARACTERS
        ]
    return ""


def _failing(rollout: Rollout, seen: RolloutObserved) -> str:
    """Return that too many calls of a revision fail; empty if not, or if calls are not counted."""
    limit = rollout.policy.failures
    if limit is None or rollout.step_at is None or seen.calls < max(1, limit.min_calls):
        return ""
    if seen.failed_calls * 100 <= limit.percent * seen.calls:
        return ""
    return f"{seen.failed_calls} of {seen.calls} {TOO_MANY_FAILED_CALLS} {limit.percent} %"


def watched_until(rollout: Rollout) -> datetime.datetime | None:
    """Return the time until which a rollout with all of the traffic is watched; None if it is complete."""
    limit = rollout.policy.failures
    # Without a stable revision there is nothing to roll back to.
    if limit is None or not limit.watch_seconds or not rollout.stable_revision or rollout.step_at is None:
        return None
    return rollout.step_at + datetime.timedelta(seconds=limit.watch_seconds)


# Traffic of the newest deployment: ready, shifted in steps, promoted or rolled back.
#
# Knative sends nothing to a revision that is not ready. The split with the revision before it, and the
# rollback, are decided here. Revisions keep the names that Knative gives them, recorded when they are first
# ready: Knative refuses another template under a known name.

WHOLE: Final = 100

AGAIN: Final = "begun again, as its Knative Service was gone"
"""Reason that a deployment gets if that happens during its rollout."""

_WITHOUT_STEPS: Final = (
    "the new revision receives all traffic without canary steps, because the previous revision admits "
    "callers that the new one rejects"
)

USUAL_START: Final = datetime.timedelta(seconds=5)
"""How long revisions usually take until they are ready."""


def deployed(
    transition: Transition,
    state: FunctionState,
    deployment: Deployment,
    *,
    steps: tuple[int, ...] = (),
    restoring: bool = False,
    at_once: bool = False,
) -> FunctionState:
    """Return the state with a new deployment; the present one is remembered.

    `steps` are its shares of the traffic if they differ from the policy's. A restored deployment gets all of
    the traffic once it is ready. Until then the present one gets none if it has only a share.

    There are no steps with `at_once`, if the stable revision admits callers that the new one rejects, or if
    it has failed to start again.
    """
    stable, stable_revision = _stable(state)
    shared = state.rollout is not None and not state.rollout.has_arrived
    policy = deployment.configuration.rollout or transition.policy
    policy = replace(policy, failures=limit_of(deployment, transition.policy))
    at_once = at_once or restoring or access.restricts_access(deployment, state.numbered(stable))
    is_stable_down = bool(state.rollout and state.rollout.failure and not stable_revision)
    steps = () if at_once or is_stable_down or not stable else steps or policy.steps
    rollout = Rollout(
        policy=policy,
        percent=0 if restoring and shared and stable_revision else (*steps, WHOLE)[0],
        steps=steps[1:],
        stable=stable,
        stable_revision=stable_revision,
        began_at=transition.now,
    )
    numbered = replace(
        deployment,
        number=max((one.number for one in state.deployments), default=0) + 1,
        cause=transition.cause,
        deployed_at=transition.now,
        revision="",
        ready_at=None,
        failure="",
    )
    previous = kept(state.deployments, rollout, transition.awaited)
    # Knative makes no new revision of an unchanged template, and the old instances would keep their Secrets.
    is_unchanged = state.deployment is not None and deployment.runs_as(state.deployment)
    is_held = shared and state.rollout is not None and state.rollout.percent == 0
    restarted = numbered.number if is_unchanged else state.restarted
    state = replace(state, deployment=numbered, previous=previous, rollout=rollout, restarted=restarted)
    if (
        stable_revision
        and deployment.configuration.public
        and (is_held or not _may_get_public_traffic(state))
    ):
        return replace(state, rollout=replace(rollout, percent=0, steps=steps))
    return state


def _may_get_public_traffic(state: FunctionState) -> bool:
    """Whether a public function's new revision may get traffic as soon as Knative finds it ready.

    Otherwise it starts with 0 % until the service has seen it ready, and the address can stay open.
    """
    routable = access.routable(state)
    is_open = all(one.configuration.public for one in routable)
    return not is_open or all(access.is_verified(one, state) for one in routable)


def roll_out(
    transition: Transition,
    state: FunctionState,
    deployment: Deployment,
    steps: tuple[int, ...],
    reply: Callable[[FunctionState], Reply],
) -> Decision:
    """Roll out what an event leads to and answer by `reply`, unless it has to pass a trial first."""
    trial = _trial(transition, state, deployment, steps)
    if trial and not trial.passes:
        held = held_settings.withheld(replace(state, trial=trial), transition.state.configuration)
        return transition.commit(held, replies.held(state.function, trial))
    state = (
        _tried(transition, state, trial) if trial else deployed(transition, state, deployment, steps=steps)
    )
    policy = deployment.configuration.rollout or transition.policy
    skips_steps = (steps or policy.steps) and _restricts_access(state)
    return transition.commit(state, reply(state).with_notes([_WITHOUT_STEPS] if skips_steps else []))


def _restricts_access(state: FunctionState) -> bool:
    """Whether the newest revision rejects callers that the stable one admits."""
    if state.deployment is None or state.rollout is None:
        return False
    return access.restricts_access(state.deployment, state.numbered(state.rollout.stable))


def end_trial(transition: Transition) -> Decision:
    """Record a trial's verdict, and roll out what passes."""
    before, ended = transition.state, transition.stimulus
    assert isinstance(ended, TrialEnded)
    if before.trial is None or before.trial.id != ended.id or not before.trial.is_running:
        return Decision(before, ())
    trial = replace(before.trial, verdict=ended.verdict)
    state = _tried(transition, before, trial) if trial.passes else replace(before, trial=trial)
    apply = ApplyStack(message=f"replay test {trial.id}: {ended.verdict.text}")
    return Decision(with_author(before, state, None), (apply,))


def _promote_tried(transition: Transition, event: FunctionPromote) -> Decision:
    """Roll out the deployment of a trial. It is named, as who promotes a canary does not mean it."""
    state, trial = transition.state, transition.state.trial
    if trial is None or trial.id != event.trial or not trial.is_open:
        other = f"; the open replay test is {trial.id}" if trial and trial.is_open else "; deploy it again"
        raise InvalidEvent(
            f"trial: {state.function} has no change waiting in replay test {event.trial}{other}"
        )
    state = _tried(transition, replace(state, desired_at=transition.time), trial)
    return transition.commit(state, replies.service_created(state))


def _tried(transition: Transition, state: FunctionState, trial: Trial) -> FunctionState:
    """Return the state with the deployment of a trial, which keeps the event that wanted it as its cause."""
    wanted = replace(state, configuration=trial.candidate.configuration)
    if state.build and state.build.is_live and not trial.is_built:
        wanted = replace(state, configuration=_with_changes(state, trial.candidate.configuration))
    state = deployed(transition, wanted, trial.candidate, steps=trial.canary)
    assert state.deployment is not None
    deployment = replace(state.deployment, cause=trial.candidate.cause)
    return replace(state, deployment=deployment, trial=replace(trial, revision=deployment.number))


def _with_changes(state: FunctionState, tested: Configuration) -> Configuration:
    """Return the configuration of a build in progress, with the settings that a replay test has released."""
    assert state.deployment is not None
    running = state.deployment.configuration
    names = running.settings | tested.settings
    changed = [name for name in names if running.having(tested, [name]) != running]
    return state.configuration.having(tested, changed)


def remade(transition: Transition) -> FunctionState:
    """Return the state of a function whose Knative Service is gone, and with it the names of its revisions.

    The newest one begins again. If it had a share of the traffic, it gets that once the one with the rest is
    ready.
    """
    state, deployment, rollout = transition.state, transition.state.deployment, transition.state.rollout
    assert deployment is not None
    if rollout is None or rollout.has_arrived:
        policy = deployment.configuration.rollout or transition.policy
        again = Rollout(policy=policy, began_at=transition.now)
    else:
        again = replace(
            rollout,
            percent=rollout.percent or WHOLE,
            stable_revision="",
            began_at=transition.now,
            step_at=None,
            failure="",
        )
        reason = deployment.reason.removesuffix(AGAIN).removesuffix("; ")
        deployment = replace(deployment, reason="; ".join(filter(None, [reason, AGAIN])))
    return replace(
        state,
        deployment=replace(deployment, revision=""),
        previous=tuple(replace(one, revision="") for one in state.previous),
        rollout=again,
    )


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
        rollout = Rollout(policy=AT_ONCE, stable=deployment.number, began_at=now)
        rollout = replace(rollout, stable_revision=deployment.revision)
    if not rollout.stable_revision:
        return replace(state, interrupted=deployment.number)
    steps = (rollout.percent, *rollout.steps) if 0 < rollout.percent < WHOLE else rollout.steps
    held = replace(rollout, percent=0, steps=steps, step_at=None, began_at=now)
    return replace(state, deployment=replace(deployment, revision=""), rollout=held)


def lose_service(transition: Transition) -> Decision:
    """Forget the revisions of a Service that is gone. It comes back by healing, or with the next change."""
    if transition.state.deployment is None:
        return Decision(transition.state, ())
    return Decision(remade(transition), (ApplyStack(message="its Knative Service is missing", records=True),))


def observe(transition: Transition) -> Decision:
    """Continue or roll back the rollout, depending on the Knative Service's status."""
    state, seen = transition.state, transition.stimulus
    assert isinstance(seen, RolloutObserved)
    deployment, rollout = state.deployment, state.rollout
    if deployment is None or state.applied is None or seen.number != state.applied.number:
        return Decision(state, ())
    if rollout is not None and seen.at and seen.at < rollout.began_at:
        return Decision(state, ())  # of the Service that was there before it was lost, and made again
    if seen.blocked and (unblocked := _unblock_route(state, seen.blocked, transition.now)) != state:
        message = f"{seen.blocked.failed_revision} failed and was removed from the Route"
        return Decision(unblocked, (ApplyStack(message=message),))
    if rollout is not None and rollout.awaits_stable:
        return _applied(state, _joined(state, rollout, seen, transition.now))
    if seen.ready and not (deployment.revision and deployment.ready_at):
        deployment = replace(deployment, revision=seen.revision, ready_at=transition.now)
    after = replace(state, deployment=deployment)
    if seen.ready and access.needs_probe(state):
        after = replace(after, probed=deployment.number)
    if seen.unprotected:
        # An earlier release opened the address without a probe. Without `ready_at` it closes.
        after = replace(after, deployment=replace(deployment, ready_at=None))
        rollout = rollout or Rollout(policy=transition.policy, began_at=transition.now)
        rollout = replace(rollout, step_at=None)
    if rollout is not None:
        at = min(seen.at or transition.now, transition.now)
        if rollout.step_at and at < rollout.step_at:
            return Decision(state, ())  # a later status was recorded before
        reason = failure_of(rollout, seen, at)
        after = (
            _given_up(transition, after, rollout, reason, seen)
            if reason
            else _advanced(after, rollout, seen.ready, at, transition.now)
        )
    return _applied(state, after)


def _unblock_route(state: FunctionState, blocked: BlockedRoute, now: datetime.datetime) -> FunctionState:
    """Return the state whose Route does not name a failed revision.

    If that is the stable revision, the newest one gets all traffic, and there is nothing to roll back to.
    `public.url` closes a public address until that revision has passed its probe.
    """
    deployment, rollout, failed = state.deployment, state.rollout, blocked.failed_revision
    assert deployment is not None
    previous = tuple(replace(one, revision="") if one.revision == failed else one for one in state.previous)
    if rollout is None:
        return replace(state, previous=previous)
    # A canary that has its share and waits for a person is not promoted without them.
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


def _applied(before: FunctionState, after: FunctionState) -> Decision:
    """Return the decision to apply what an observation has changed."""
    return Decision(after, (ApplyStack(message=_progress_message(before, after)),) if after != before else ())


def promote(transition: Transition) -> Decision:
    """Give the newest deployment the share of traffic that the event requests."""
    event, state = transition.event(FunctionPromote), transition.state
    if event.trial and state.deployment:
        return _promote_tried(transition, event)
    if state.deployment is None or state.rollout is None or state.rollout.has_arrived:
        return replies.nothing_to_promote(state, event.meta)
    if event.percent < WHOLE and (not state.rollout.stable_revision or _restricts_access(state)):
        return replies.nothing_to_promote(state, event.meta)
    after = replace(_share(state, state.rollout, event.percent, transition.now), desired_at=transition.time)
    return transition.commit(after, replies.promoted(after, event.percent))


def wants_a_look(state: FunctionState) -> bool:
    """Whether the status of the newest deployment has to be read from Knative."""
    return state.deployment is not None and (state.rollout is not None or not state.deployment.revision)


def _stable(state: FunctionState) -> tuple[int, str]:
    """Return number and revision of the deployment that a new one is compared with."""
    if state.rollout is not None and not state.rollout.has_arrived:
        return state.rollout.stable, state.rollout.stable_revision
    return (state.deployment.number, state.deployment.revision) if state.deployment else (0, "")


def _joined(
    state: FunctionState, rollout: Rollout, seen: RolloutObserved, now: datetime.datetime
) -> FunctionState:
    """Return the state after a status of the revision that has to start before the newest one."""
    if not seen.ready:
        return replace(state, rollout=replace(rollout, failure=failure_of(rollout, seen, now)))
    named = [
        replace(one, revision=seen.revision) if one.number == seen.number else one for one in state.previous
    ]
    beside = replace(rollout, stable_revision=seen.revision, began_at=now, failure="")
    return replace(state, previous=tuple(named), rollout=beside)


def _advanced(
    state: FunctionState, rollout: Rollout, ready: bool, at: datetime.datetime, now: datetime.datetime
) -> FunctionState:
    """Return the state after a status that was read at `at`."""
    if not ready:
        return state
    assert state.deployment is not None
    if rollout.percent == 0 and (rollout.steps or state.deployment.configuration.public):
        # The rollout is complete only when Knative has moved the traffic as well.
        released = replace(rollout, percent=(*rollout.steps, WHOLE)[0], steps=rollout.steps[1:])
        return replace(state, rollout=replace(released, began_at=now, failure=""))
    if rollout.percent < WHOLE and _restricts_access(state):  # begun by an earlier release
        return replace(state, rollout=replace(rollout, percent=WHOLE, steps=(), step_at=None, began_at=now))
    if rollout.step_at is None:
        begun = replace(rollout, step_at=now, failure="")
        whole = rollout.percent in (0, WHOLE)
        return _share(state, begun, WHOLE, now) if whole else replace(state, rollout=begun)
    if rollout.has_arrived:
        until = watched_until(rollout)
        return replace(state, rollout=None) if until is None or at >= until else state
    pause = rollout.policy.pause_seconds
    if not pause or at - rollout.step_at < datetime.timedelta(seconds=pause):
        return replace(state, rollout=rollout)
    return _share(state, rollout, (*rollout.steps, WHOLE)[0], now)


def _share(state: FunctionState, rollout: Rollout, percent: int, now: datetime.datetime) -> FunctionState:
    """Return the state with this share for the newest deployment; 100 % completes the rollout."""
    ready = rollout.step_at is not None
    if not ready and rollout.percent == 0 and state.deployment and state.deployment.configuration.public:
        # It gets the share once it is ready, see `_may_get_public_traffic`.
        shares = (percent, *(step for step in rollout.steps if step > percent)) if percent < WHOLE else ()
        return replace(state, rollout=replace(rollout, steps=shares))
    if percent == WHOLE and ready:
        arrived = replace(rollout, percent=WHOLE, steps=(), step_at=now)
        watched = state.deployment is not None and not state.deployment.restored and watched_until(arrived)
        return replace(state, rollout=arrived if watched else None)
    steps = tuple(step for step in rollout.steps if step > percent)
    return replace(
        state, rollout=replace(rollout, percent=percent, steps=steps, step_at=now if ready else None)
    )


def _given_up(
    transition: Transition, state: FunctionState, rollout: Rollout, reason: str, seen: RolloutObserved
) -> FunctionState:
    """Return the state in which the stable deployment runs again.

    Without one, or if it would help nobody, the reason and the revision that has the traffic are recorded.
    """
    deployment = state.deployment
    assert deployment is not None
    target = next((one for one in state.previous if rollout.stable and one.number == rollout.stable), None)
    # A restored deployment that fails has no better one before it: another rollback would never end.
    again = deployment.restored and target and state.original(deployment) == state.original(target)
    if target is None or again or seen.cut_off:
        stable = rollout.stable_revision or seen.revision
        return replace(state, rollout=replace(rollout, failure=reason, stable_revision=stable))
    restored = replace(target, restored=state.original(target), reason="")
    # The rollout did not complete: the stable revision keeps the traffic until the restored one is ready.
    unfinished: Rollout | None = replace(rollout, step_at=None)
    # An automatic rollback never widens access. Authentication that was never in effect is not kept:
    # it may be what keeps the revision from starting.
    policy = access.current_policy(state)
    if access.admits_more(target.configuration, policy) and (policy.public is None or deployment.ready_at):
        restricted = access.with_authentication_of(target.configuration, policy)
        restored = replace(restored, configuration=restricted)
        if policy.public:
            unfinished = None  # the stable revision must not get traffic again
    building = state.build is not None and state.build.is_live
    failed = replace(
        state if building else specified(state, restored),
        deployment=replace(deployment, failure=reason),
        rollout=unfinished,
    )
    return deployed(transition, failed, restored, restoring=True)


def _progress_message(before: FunctionState, after: FunctionState) -> str:
    """Return a message about the rollout for the stack's history."""
    old, new = before.deployment, after.deployment
    assert old is not None
    assert new is not None
    if new.number != old.number:
        failed = after.given_up.failure if after.given_up else ""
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
    if after.rollout.step_at is None:
        return f"revision {after.rollout.stable} is ready again; starting revision {new.number} alongside it"
    return f"revision {new.number} is ready and receives {after.rollout.percent}% of traffic"


# Which deployments are tried on past calls before they get traffic; `automation/trial_watcher.py` does that.


def _trial(
    transition: Transition, state: FunctionState, candidate: Deployment, canary: tuple[int, ...]
) -> Trial | None:
    """Return the trial that a deployment has to pass; None if nobody wants one, or nothing could differ."""
    request, running = transition.request, state.serving
    event = request.event
    is_built = isinstance(event, BuildComplete) and candidate.build_id != ""
    is_asked = state.tries_build if is_built else isinstance(event, FunctionDeploy) and event.tries
    if request.passes_trial or not (is_asked or request.differing_calls is not None):
        return None
    if running is None or not may_differ(running, candidate):
        return None
    why = why_untried(state.function, running, candidate)
    return Trial(
        id=naming.digest(str(state.function), event.meta.source, event.meta.id),
        candidate=replace(candidate, cause=transition.cause),
        beside=running.number,
        began_at=transition.now,
        is_asked=is_asked,
        is_built=is_built,
        differing_calls=request.differing_calls,
        canary=canary,
        author=author_of(state, request),
        verdict=Verdict(unjudged=why) if why else None,
    )


def may_differ(running: Deployment, candidate: Deployment) -> bool:
    """Whether a deployment may answer otherwise in a trial: scale and Secrets make no difference there."""
    one, other = ((each.image, each.handler, each.configuration.env) for each in (running, candidate))
    return one != other


def why_tests_end(before: FunctionState, after: FunctionState, environment: Keeping) -> str:
    """Return why replay tests can judge a function before a change and not after it; else nothing.

    `environment` is what the environment records of all functions' invocations.
    """
    old, new = before.deployment, after.deployment
    if old is None or new is None or before.serving is None:
        return ""
    kept_before, kept_after = (
        (one.configuration.calls or Keeping()).within(environment) for one in (old, new)
    )
    if kept_before.off or why_untried(before.function, old, before.serving):
        return ""
    if kept_after.off:
        return "its invocation history is deleted"
    if not set(kept_after.mask) <= set(kept_before.mask):
        return "a new mask deletes the data in its invocation history"
    if kept_before.requests and not kept_after.requests:
        return "its outgoing requests are no longer recorded"
    return why_untried(before.function, new)


def why_untried(function: FunctionId, *deployments: Deployment) -> str:
    """Return why no calls of such functions are tried; empty: they are."""
    for one in deployments:
        if one.configuration.durable:
            return (
                "replay tests do not support durable functions; use `kn-lambda runs check "
                f"{function}` to replay their runs"
            )
        if one.configuration.http or one.handler.startswith(WEB):
            return "replay tests do not support web functions"
        if one.handler == DOCKERFILE.manifest:
            return "replay tests do not support custom servers"
    return ""
