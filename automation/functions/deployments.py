"""Transitions of deployments: made, rolled back, deleted, healed. Pure."""

import datetime
from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events.model import FunctionDeploy, FunctionRollback, Reply
from automation.functions import access, builds, replies, revisions, rollouts
from automation.functions.builds import (
    DEFAULT_HANDLER,
    configured,
    given_up,
    reconfigured,
    start,
)
from automation.functions.drift import GONE, Drift
from automation.functions.replies import Decision
from automation.functions.state import (
    ApplyStack,
    Build,
    Deployment,
    DriftHeal,
    DriftSeen,
    FunctionState,
    Phase,
    RemoveContexts,
    Removed,
    RemoveStack,
)
from automation.functions.transition import InvalidTransition, Transition
from components.manifests.function import WEB

# Transitions of function.deploy: an image, code or a configuration.


def deploy(transition: Transition) -> Decision:
    """Roll out an image, build code, or reconfigure the running function."""
    event = transition.event(FunctionDeploy)
    if event.image:
        return _image(transition, event)
    return start(transition) if event.has_source else _configuration(transition, event)


def _named(event: FunctionDeploy, known: Deployment | Build | None) -> str:
    """Return the handler that an event without code names; a web application named again stays one."""
    return known.handler if known and known.handler == f"{WEB}{event.handler}" else event.handler or ""


def _image(transition: Transition, event: FunctionDeploy) -> Decision:
    """Roll out an image from outside; a build in progress is superseded."""
    builds.refuse_unscanned(transition.request.scan_policy, None, event.image)
    state, running = configured(transition, event), transition.state.deployment
    state = replace(state, build=given_up(state.build, transition.now), deleted_at=None)
    handler = _named(event, running) or (running.handler if running else DEFAULT_HANDLER)
    deployment = builds.from_elsewhere(transition, state, event.image, handler)
    same = running and (running.image, running.handler) == (deployment.image, deployment.handler)
    if running and same and running.configuration == deployment.configuration and not event.force:
        return transition.commit(state, replies.already_runs(state))
    return rollouts.roll_out(transition, state, deployment, transition.canary, replies.service_created)


def _configuration(transition: Transition, event: FunctionDeploy) -> Decision:
    """Reconfigure the running function, or the one that is being built."""
    state, running = configured(transition, event), transition.state.deployment
    build = state.build
    if build and build.is_live and event.handler:
        build = replace(build, handler=_named(event, build))
        state = replace(state, build=build)
    if running and build and build.is_live and state.tries_build:
        # The settings that came with the build wait for its replay test: only this event's apply now.
        without_build = replace(transition.state, configuration=running.configuration)
        own = configured(replace(transition, state=without_build), event).configuration
        return reconfigured(transition, state, running, _named(event, running), own)
    if running:
        return reconfigured(transition, state, running, _named(event, running))
    if build and build.is_live:
        return transition.commit(state, replies.configured(state.function, build))
    raise InvalidEvent(
        f"cannot configure {state.function}: it is {transition.state.phase}; send spec.source with "
        "spec.runtime, or build it with build.start"
    )


def restart(transition: Transition) -> Decision:
    """Roll out the newest deployment again, so that all instances are new.

    It leaves a build, a replay test and a pending approval as they are. During a canary rollout the stable
    revision restarts first. Then the canary restarts, and gets the share that it had.
    """
    state, running, rollout = transition.state, transition.state.deployment, transition.state.rollout
    if running is None:
        raise InvalidEvent(f"cannot restart {state.function}: it is {state.phase}; deploy it first")
    is_canary = rollout is not None and any(0 < share < 100 for share in (rollout.percent, *rollout.steps))
    again = replace(running, restored=0, reason=transition.reason or "restart")
    state = rollouts.deployed(transition, state, again, at_once=not is_canary)
    if rollout and is_canary:
        resumed = replace(rollout, stable_revision="", began_at=transition.now, step_at=None, failure="")
        if not resumed.percent:
            resumed = replace(resumed, percent=rollout.steps[0], steps=rollout.steps[1:])
        state = replace(state, rollout=resumed)
    return transition.commit(state, replies.restarted(state))


# Deletions, and how long a deleted function is remembered.

TOMBSTONE: Final = datetime.timedelta(hours=24)
"""Time for which a deleted function is remembered."""


def delete(transition: Transition) -> Decision:
    """Delete the function, and record that even if it did not exist.

    An earlier build.start may arrive later.
    """
    state = transition.state
    # Events stay known: one without a time counts as of now, and would bring the function back when repeated.
    ran = state.serving
    was = ran and Removed(
        deployment=ran,
        jobs=state.jobs,
        from_file=state.from_file,
        wary=state.wary,
        strict_wrappers=state.strict_wrappers,
    )
    gone = FunctionState(
        function=state.function,
        desired_at=transition.time,
        deleted_at=transition.now,
        removed=was or state.removed,
        handled=state.handled,
        known=state.known,
    )
    recorded, commands = transition.commit(gone, replies.deleted(state.function, present=not state.is_gone))
    if state.is_gone:
        return Decision(recorded, commands)
    # After the update: a failed clean-up must not keep the function running.
    return Decision(recorded, (*commands[:-1], RemoveContexts(), commands[-1]))


def is_forgotten(state: FunctionState, now: datetime.datetime) -> bool:
    """Whether a stack records only a deletion or cancellations from more than 24 hours ago."""
    if state.phase is Phase.ABSENT:
        return all(now - seen.at >= TOMBSTONE for seen in state.handled)
    return state.deleted_at is not None and now - state.deleted_at >= TOMBSTONE


def forget(transition: Transition) -> Decision:
    """Remove the stack of a function that is forgotten."""
    if not is_forgotten(transition.state, transition.now):
        raise InvalidTransition(transition.state, transition.stimulus)
    return Decision(FunctionState(function=transition.state.function), (RemoveStack(),))


# Rollbacks: an earlier revision is rolled out again.


def rollback(transition: Transition) -> Decision:
    """Roll out an earlier deployment again.

    A build in progress is superseded, or it would undo the rollback.
    """
    event, state = transition.event(FunctionRollback), transition.state
    running = state.deployment
    assert running is not None
    target = revisions.target_of(state, event)
    original = state.original(target)
    wanted = replace(state, desired_at=transition.time, build=given_up(state.build, transition.now))
    wanted = revisions.specified(wanted, target)
    if original == state.original(running) and target.configuration == running.configuration:
        reply = replies.already_deployed(state, original)
        return transition.commit(wanted, _with_access_warning(reply, state, wanted))
    again = replace(target, restored=original, reason=transition.reason)
    state = rollouts.deployed(transition, wanted, again, restoring=True)
    return transition.commit(state, _with_access_warning(replies.rolled_back(state), transition.state, state))


def _with_access_warning(reply: Reply, before: FunctionState, after: FunctionState) -> Reply:
    widening = access.describe_widening(before, after)
    return reply.with_notes([f"this rollback widens access: {widening}"] if widening else [])


def bring_back(transition: Transition) -> Decision:
    """Roll out what a deleted function ran, if the rollback names it; else refuse.

    A program that takes back whatever fails must not undo a deletion, so the revision has to be named.
    """
    event, state = transition.event(FunctionRollback), transition.state
    was = state.removed if state.phase is Phase.DELETED else None
    if was is None or event.revision != str(was.deployment.number):
        remedy = f"roll back to revision {was.deployment.number} to restore it" if was else "deploy it again"
        raise InvalidEvent(f"cannot roll back {state.function}: it is {state.phase}; {remedy}")
    there = replace(state, desired_at=transition.time, deleted_at=None, removed=None)
    there = replace(
        there, jobs=was.jobs, from_file=was.from_file, wary=was.wary, strict_wrappers=was.strict_wrappers
    )
    again = replace(was.deployment, restored=0, reason=transition.reason or "restored after deletion")
    state = rollouts.deployed(transition, revisions.specified(there, again), again)
    return transition.commit(state, _with_access_warning(replies.rolled_back(state), transition.state, state))


# Transitions after a check of the function's objects.


def reconcile(transition: Transition) -> Decision:
    """Apply the recorded state again."""
    return Decision(transition.state, (ApplyStack(message="reconciled the objects with the recorded state"),))


def see_drift(transition: Transition) -> Decision:
    """Record which objects have drifted; the objects are not changed."""
    state, seen = transition.state, transition.stimulus
    assert isinstance(seen, DriftSeen)
    known = state.drift or Drift(found_at=transition.now, resources=())
    if state.deployment is None or seen.resources == known.resources:
        return Decision(state, ())
    drift = replace(known, resources=seen.resources) if seen.resources else None
    message = f"drift detected: {drift.names}" if drift else "drift resolved"
    return Decision(replace(state, drift=drift), (ApplyStack(message=message),))


def heal_drift(transition: Transition) -> Decision:
    """Restore the objects that have drifted."""
    state, stimulus = transition.state, transition.stimulus
    assert isinstance(stimulus, DriftHeal)
    drift = state.drift or Drift(found_at=transition.now, resources=stimulus.resources)
    if state.deployment is None or not (drift.resources or stimulus.renew):
        return Decision(state, ())
    message = f"drift repaired: {drift.names}" if drift.resources else "applied the current settings"
    apply = ApplyStack(message=message, restore=True)
    if not drift.resources:
        return Decision(state, (apply,))
    if any(one.kind == "Service" and one.change == GONE for one in (*drift.resources, *stimulus.resources)):
        state = rollouts.remade(transition)
    return Decision(replace(state, drift=None, healed_at=transition.now), (apply,))
