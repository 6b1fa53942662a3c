"""State transitions of deployments: deploy, restart, roll back, delete and repair drift."""

import datetime
from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events.model import FunctionDeploy, FunctionRestart, FunctionRollback, Reply
from automation.functions import (
    access,
    build_results,
    replay_tests,
    replies,
    revisions,
    rollouts,
    spec_changes,
)
from automation.functions.build_transitions import (
    DEFAULT_HANDLER,
    start_build,
    supersede,
    supersede_upgrade,
    with_code,
    with_hash,
)
from automation.functions.commands import ApplyStack, RemoveContexts, RemoveStack, StoreContext
from automation.functions.drift import GONE, Drift
from automation.functions.inputs import DriftHeal, DriftObserved, Promotion
from automation.functions.reconfiguration import configure, reconfigure, resolve_handler
from automation.functions.replies import Decision
from automation.functions.state import ALL_HISTORY, DeletedFunction, FunctionState, Phase
from automation.functions.transition import InvalidTransition, Transition


def deploy(transition: Transition) -> Decision:
    """Roll out an image, promote one from another stage, build code, or reconfigure the running function."""
    event = transition.event(FunctionDeploy)
    if event.image:
        return _deploy_image(transition, event)
    if transition.request.promotion:
        return _deploy_promoted(transition, event, transition.request.promotion)
    if event.has_source and not (event.keeps_code and transition.state.has_canary):
        return start_build(transition)
    return configure(transition, supersede_upgrade(transition.state, transition.now), event)


def _deploy_image(transition: Transition, event: FunctionDeploy) -> Decision:
    """Roll out a prebuilt image. A build in progress is superseded."""
    request, running = transition.request, transition.state.deployment
    build_results.reject_unscanned_image(request.scan_policy, None, event.image)
    base = spec_changes.base_spec(transition.state, request)
    spec = spec_changes.apply_event(base, request)
    state = transition.accept(spec)
    state = replace(state, build=supersede(state.build, transition.now))
    is_reset = base.handler and not spec.handler
    kept_handler = running.handler if running and not is_reset else DEFAULT_HANDLER
    handler = resolve_handler(event, spec, running) or kept_handler
    deployment = build_results.prebuilt_deployment(transition, event.image, handler, spec)
    replay_tests.check_setting(state.function, deployment)
    if running and deployment.runs_as(running) and not event.force:
        return reconfigure(transition, state, spec, handler)
    return rollouts.roll_out(transition, state, deployment, transition.canary, replies.service_created)


def _deploy_promoted(transition: Transition, event: FunctionDeploy, promotion: Promotion) -> Decision:
    """Roll out another stage's image with this stage's settings. A build in progress is superseded.

    As in a rollback, the whole deployment is copied, so that it keeps whatever is known about its image.
    """
    request, before, source = transition.request, transition.state, promotion.source
    prepared, content_hash = request.build, promotion.deployment.content_hash
    assert prepared is not None, "the code must be compared before the decision"
    base = spec_changes.base_spec(before, request)
    spec = with_code(base, request)
    state = replace(transition.accept(spec), build=supersede(before.build, transition.now))
    if content_hash in source.strict_wrappers:
        state = replace(state, strict_wrappers=with_hash(state.strict_wrappers, content_hash, state))
    deployment = replace(
        promotion.deployment,
        spec=spec,
        promoted_from=event.promoted_from,
        restored=0,
        reason=transition.reason,
    )
    replay_tests.check_setting(state.function, deployment)
    if before.deployment and before.deployment.image == deployment.image:
        return reconfigure(transition, state, spec, deployment.handler)
    state, commands = rollouts.roll_out(
        transition, state, deployment, transition.canary, replies.service_created
    )
    # The function gets its own copy of the code, which a superseded build of that code must not remove.
    cleanup = RemoveContexts(key=prepared.context_key)
    kept = (command for command in commands if command != cleanup)
    return Decision(state, (StoreContext(key=prepared.context_key), *kept))


def restart(transition: Transition) -> Decision:
    """Replace the instances of the newest deployment, under the next revision number.

    Builds, replay tests and pending approvals are not affected.
    """
    state, running = transition.state, transition.state.deployment
    if running is None:
        raise InvalidEvent(f"cannot restart {state.function}: it is {state.phase}; deploy it first")
    reason = transition.reason or "restart"
    sources, configuration = dict(transition.event(FunctionRestart).secret_sources), running.configuration
    secrets = tuple(
        replace(each, secret=sources.get(each.name, each.secret)) for each in configuration.secrets
    )
    spec = replace(running.spec, configuration=replace(configuration, secrets=secrets))
    restarted = replace(
        running, spec=spec, restored=0, restarts=state.original_number(running), reason=reason
    )
    state = rollouts.replace_instances(state, transition.now, transition.policy)
    state = rollouts.append(transition, state, restarted)
    return transition.commit(state, replies.restarted(state))


TOMBSTONE_TTL: Final = datetime.timedelta(hours=24)
"""How long a deleted function's tombstone is retained."""


def delete(transition: Transition) -> Decision:
    """Delete the function. The deletion is recorded even if the function did not exist.

    An earlier build.start may still arrive later.
    """
    state = transition.state
    # Handled events are retained. An event without a time counts as new, so a duplicate would recreate the
    # function.
    serving = state.serving
    removed = serving and DeletedFunction(
        deployment=serving,
        strict_wrappers=state.strict_wrappers,
    )
    tombstone = FunctionState(
        function=state.function,
        desired_at=transition.time,
        deleted_at=transition.now,
        removed=removed or state.removed,
        # A secret that was stored while no function existed is meant for the next one.
        deleted_secrets=state.deleted_secrets if state.is_gone else transition.request.secret_versions,
        predecessor_secrets=state.predecessor_secrets,
        history_since=state.history_since,
        handled=state.handled,
        known=state.known,
    )
    recorded, commands = transition.commit(
        tombstone, replies.deleted(state.function, present=not state.is_gone)
    )
    if state.is_gone:
        return Decision(recorded, commands)
    # Clean up after the update, so that a failed cleanup does not keep the function running.
    return Decision(recorded, (*commands[:-1], RemoveContexts(), commands[-1]))


def is_tombstone_expired(state: FunctionState, now: datetime.datetime) -> bool:
    """Whether a stack records only a deletion or cancellations from more than 24 hours ago."""
    if state.phase is Phase.ABSENT:
        return all(now - handled.at >= TOMBSTONE_TTL for handled in state.handled)
    return state.deleted_at is not None and now - state.deleted_at >= TOMBSTONE_TTL


def remove_tombstone(transition: Transition) -> Decision:
    """Remove the stack of a function whose tombstone has expired."""
    if not is_tombstone_expired(transition.state, transition.now):
        raise InvalidTransition(transition.state, transition.stimulus)
    return Decision(FunctionState(function=transition.state.function), (RemoveStack(),))


def rollback(transition: Transition) -> Decision:
    """Roll out an earlier deployment again.

    A build in progress is superseded, because it would undo the rollback.
    """
    event, state = transition.event(FunctionRollback), transition.state
    running = state.deployment
    assert running is not None
    target = revisions.rollback_target(state, event)
    original = state.original_number(target)
    next_state = replace(state, desired_at=transition.time, build=supersede(state.build, transition.now))
    if state.is_newest(target) and target.configuration == running.configuration:
        next_state = replace(next_state, deployment=replace(running, spec=target.spec, is_withdrawn=False))
        reply = replies.already_deployed(state, original)
        return transition.commit(next_state, _with_access_warning(reply, state, next_state))
    restored = replace(target, restored=original, reason=transition.reason)
    state = rollouts.start_rollout(transition, next_state, restored)
    reply = replies.rolled_back(state, target.number if event.revision == str(target.number) else original)
    return transition.commit(state, _with_access_warning(reply, transition.state, state))


def _with_access_warning(reply: Reply, before: FunctionState, after: FunctionState) -> Reply:
    widening = access.describe_widening(before, after)
    return reply.with_notes([f"this rollback widens access: {widening}"] if widening else [])


def restore_deleted(transition: Transition) -> Decision:
    """Redeploy a deleted function if the rollback names its last revision. Otherwise reject it.

    A tool that rolls back on any failure must not undo a deletion, so the revision has to be named.
    """
    event, state = transition.event(FunctionRollback), transition.state
    removed = state.removed if state.phase is Phase.DELETED else None
    if removed is None or event.revision != str(removed.deployment.number):
        remedy = (
            f"roll back to revision {removed.deployment.number} to restore it"
            if removed
            else "deploy it again"
        )
        raise InvalidEvent(f"cannot roll back {state.function}: it is {state.phase}; {remedy}")
    revived = replace(state, desired_at=transition.time, deleted_at=None, removed=None)
    revived = replace(revived, strict_wrappers=removed.strict_wrappers, deleted_secrets=())
    revived = replace(revived, history_since=state.history_since or ALL_HISTORY)
    restored = replace(removed.deployment, restored=0, reason=transition.reason or "restored after deletion")
    state = rollouts.start_rollout(transition, revived, restored)
    return transition.commit(state, _with_access_warning(replies.rolled_back(state), transition.state, state))


def reconcile(transition: Transition) -> Decision:
    """Apply the recorded state again."""
    return Decision(transition.state, (ApplyStack(message="reconciled the objects with the recorded state"),))


def record_drift(transition: Transition) -> Decision:
    """Record which objects have drifted, without changing them."""
    state, observation = transition.state, transition.stimulus
    assert isinstance(observation, DriftObserved)
    previous = state.drift or Drift(found_at=transition.now, resources=())
    if state.deployment is None or observation.resources == previous.resources:
        return Decision(state, ())
    drift = replace(previous, resources=observation.resources) if observation.resources else None
    message = f"drift detected: {drift.names}" if drift else "drift resolved"
    return Decision(replace(state, drift=drift), (ApplyStack(message=message),))


def heal_drift(transition: Transition) -> Decision:
    """Restore the objects that have drifted."""
    state, request = transition.state, transition.stimulus
    assert isinstance(request, DriftHeal)
    drift = state.drift or Drift(found_at=transition.now, resources=request.resources)
    if state.deployment is None or not (drift.resources or request.renew):
        return Decision(state, ())
    message = f"drift repaired: {drift.names}" if drift.resources else "applied the current settings"
    apply = ApplyStack(message=message, restore=True)
    if not drift.resources:
        return Decision(state, (apply,))
    if any(
        resource.kind == "Service" and resource.change == GONE
        for resource in (*drift.resources, *request.resources)
    ):
        state = rollouts.restart_after_service_loss(transition)
    return Decision(replace(state, drift=None, healed_at=transition.now), (apply,))
