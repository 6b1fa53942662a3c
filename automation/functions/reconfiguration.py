"""State transitions that give the running code another spec, without a build."""

import contextlib
from dataclasses import replace

from automation.errors import InvalidEvent
from automation.events.model import FunctionDeploy
from automation.functions import access, releases, replay_tests, replies, rollouts, spec_changes
from automation.functions.replies import Decision
from automation.functions.spec import Spec
from automation.functions.state import Build, Deployment, FunctionState
from automation.functions.transition import Transition
from components.manifests.function import WEB


def configure(transition: Transition, current: FunctionState, event: FunctionDeploy) -> Decision:
    """Apply an event's settings to the running code now, and to an unfinished build when that succeeds."""
    spec = spec_changes.apply_event(spec_changes.base_spec(current, transition.request), transition.request)
    state = replace(transition.accept(spec), build=current.build)
    build = state.build and _configure_build(transition, event, state.build)
    if state.deployment is None:
        if build is None or not build.is_live:
            raise InvalidEvent(
                f"cannot configure {state.function}: it is {transition.state.phase}; send spec.source with "
                "spec.runtime, or build it with build.start"
            )
        return transition.commit(replace(state, build=build), replies.configured(state.function, build))
    apply = _reconfigure_canary if state.has_canary else reconfigure
    state, commands = apply(transition, state, spec, resolve_handler(event, spec, state.deployment))
    # Settings that wait for a replay test reach the build when they have passed it.
    is_held = state.replay_test is not None and state.replay_test.is_open
    return Decision(state if is_held else replace(state, build=build), commands)


def _configure_build(transition: Transition, event: FunctionDeploy, build: Build) -> Build:
    if build.is_live:
        spec = spec_changes.apply_event(build.spec, transition.request)
        if handler := resolve_handler(event, spec, build):
            build = replace(build, handler=handler, serves="")
        replay_tests.check_setting(transition.state.function, build := replace(build, spec=spec))
        return build
    with contextlib.suppress(InvalidEvent):  # A failed attempt must not block a valid change.
        if build.is_unfinished:
            return replace(build, spec=spec_changes.apply_event(build.spec, transition.request))
    return build


def resolve_handler(event: FunctionDeploy, spec: Spec, current: Deployment | Build | None) -> str:
    """Return the handler that an event without code leads to, or an empty string if it names none.

    If it names the current web application, the handler remains a web application.
    """
    handler = (event.handler and spec.handler) or ""
    if current and current.handler in (WEB + handler, WEB + handler.replace(":", ".")):
        return current.handler
    return WEB + handler if ":" in handler else handler


def reconfigure(transition: Transition, state: FunctionState, spec: Spec, handler: str) -> Decision:
    """Roll out the running image with a spec, and with a handler unless that is empty.

    The event's canary steps apply if this creates a new revision.
    """
    running = state.deployment
    assert running is not None
    desired = replace(running, spec=spec, handler=handler or running.handler, is_withdrawn=False)
    replay_tests.check_setting(state.function, desired)
    # Schedules, subscriptions, Jobs and rollout options usually apply without a new revision.
    if desired.runs_as(running) and not _needs_revision(transition, running, spec):
        state = replace(state, deployment=desired)
        is_same = desired.configuration == running.configuration
        return transition.commit(state, replies.already_runs(state) if is_same else replies.updated(state))
    serves = running.serves if desired.handler == running.handler else ""
    desired = replace(desired, serves=serves, restored=0, reason=transition.reason)
    if desired.runs_as(running) and state.serving is running:  # A canary would have nothing to compare.
        state = rollouts.start_rollout(transition, state, desired, at_once=True)
        return transition.commit(state, replies.updated(state))
    return rollouts.roll_out(transition, state, desired, transition.canary, replies.updated)


def _reconfigure_canary(transition: Transition, state: FunctionState, spec: Spec, handler: str) -> Decision:
    """Apply settings without giving the canary's code more traffic. Raises InvalidEvent."""
    canary, stable, event = state.deployment, state.serving, transition.event(FunctionDeploy)
    assert canary is not None
    assert stable is not None
    if event.has_source and event.runtime not in (None, canary.spec.image_runtime):
        raise spec_changes.reject_during_rollout(state)
    desired = replace(canary, spec=spec, handler=handler or canary.handler)
    replay_tests.check_setting(state.function, desired)
    if desired.runs_as(canary) and not _needs_revision(transition, canary, spec):
        return reconfigure(transition, state, spec, handler)
    public = canary.configuration.public
    closed = replace(desired, spec=replace(spec, configuration=replace(spec.configuration, public=public)))
    if public and not spec.configuration.public and closed.runs_as(canary):
        state = replace(state, deployment=closed)  # `accept` has closed the address.
        return transition.commit(state, replies.updated(state))
    if not access.admits_more(access.current_policy(transition.state), spec.configuration):
        raise spec_changes.reject_during_rollout(state)
    # Stricter access needs a revision with all traffic, which only the stable code may get.
    restricted = spec_changes.apply_event(stable.current_spec, transition.request)
    desired = replace(stable, spec=restricted, restored=0, reason=transition.reason)
    note = f"stricter access ends the canary: the new revision has the code of revision {stable.number}"
    return rollouts.roll_out(
        transition, state, desired, (), lambda after: replies.updated(after).with_notes([note])
    )


def _needs_revision(transition: Transition, running: Deployment, spec: Spec) -> bool:
    """Whether settings change in a release or after one, so that a rollback must tell the two apart."""
    event = transition.request.event
    is_release = isinstance(event, FunctionDeploy) and event.release is not None
    is_changed = (spec.configuration, spec.jobs) != (running.configuration, running.spec.jobs)
    return is_changed and (is_release or releases.belongs_to_release(transition.state, running))
