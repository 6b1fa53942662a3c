"""Decides which deployments need a replay test before they get traffic.

`automation/jobs/replay_test_watcher.py` runs the tests.
"""

from dataclasses import replace

from automation.errors import InvalidEvent
from automation.events.model import BuildComplete, BuildStart, FunctionDeploy, FunctionEvent, FunctionId
from automation.functions.authors import author_of
from automation.functions.replay_verdicts import Verdict
from automation.functions.spec import Spec
from automation.functions.state import Build, Deployment, FunctionState, ReplayTest, has_wrapper, serves_http
from automation.functions.transition import Transition
from components import naming
from components.manifests.invocation_history import HistorySettings


def required_replay_test(
    transition: Transition, state: FunctionState, candidate: Deployment, canary: tuple[int, ...]
) -> ReplayTest | None:
    """Return the replay test that a deployment must pass, or None if none is requested or useful."""
    request, running = transition.request, state.serving
    event = request.event
    is_built = isinstance(event, BuildComplete) and candidate.build_id != ""
    is_asked = state.build_needs_replay_test if is_built else is_requested(event, candidate.spec)
    if request.passes_replay_test or not (is_asked or request.differing_calls is not None):
        return None
    if running is None or not may_differ(running, candidate):
        return None
    reason = replay_test_unsupported_reason(state.function, running, candidate)
    return ReplayTest(
        id=naming.digest(str(state.function), event.meta.source, event.meta.id),
        candidate=replace(candidate, cause=transition.cause),
        baseline_revision=running.number,
        began_at=transition.now,
        is_asked=is_asked,
        is_built=is_built,
        differing_calls=request.differing_calls,
        canary=canary,
        author=author_of(state, request),
        verdict=Verdict(unjudged=reason) if reason else None,
    )


def is_requested(event: FunctionEvent, spec: Spec) -> bool:
    """Return whether an event, or the spec that it leads to, asks for a test."""
    if isinstance(event, BuildStart) and event.revision:  # A rollback or a restore needs a missing image.
        return False
    return bool(spec.configuration.replay_test) or (isinstance(event, FunctionDeploy) and event.tries)


def check_setting(function: FunctionId, image: Build | Deployment) -> None:
    """Raise InvalidEvent if a function has `replayTest` although no test could pass."""
    configuration = image.spec.configuration
    if not configuration.replay_test:
        return
    reason = replay_test_unsupported_reason(function, image)
    if configuration.calls and configuration.calls.off:
        reason = reason or "with `history: false`, the function has no invocations to replay"
    if reason:
        raise InvalidEvent(f"spec.replayTest: {reason}; remove `replayTest`, or set it to false")


def may_differ(running: Deployment, candidate: Deployment) -> bool:
    """Whether a deployment may respond differently in a replay test. Scale and Secrets do not count."""
    before, after = (
        (deployment.image, deployment.handler, deployment.configuration.env)
        for deployment in (running, candidate)
    )
    return before != after


def replay_test_loss_reason(before: FunctionState, after: FunctionState, environment: HistorySettings) -> str:
    """Return why a change makes replay tests impossible for a function, or an empty string.

    `environment` is the environment's invocation history settings.
    """
    old, new = before.deployment, after.deployment
    if old is None or new is None or before.serving is None:
        return ""
    history_before, history_after = (
        (deployment.configuration.calls or HistorySettings()).within(environment) for deployment in (old, new)
    )
    if history_before.off or replay_test_unsupported_reason(before.function, old, before.serving):
        return ""
    if history_after.off:
        return "its invocation history is deleted"
    if not set(history_after.mask) <= set(history_before.mask):
        return "a new mask deletes the data in its invocation history"
    if history_before.requests and not history_after.requests:
        return "its outgoing requests are no longer recorded"
    return replay_test_unsupported_reason(before.function, new)


def replay_test_unsupported_reason(function: FunctionId, *deployments: Build | Deployment) -> str:
    """Return why replay tests do not support these deployments, or an empty string."""
    for deployment in deployments:
        if deployment.spec.configuration.durable:
            return (
                "replay tests do not support durable functions (CLI: `kn-lambda runs check "
                f"{function}` replays their runs)"
            )
        if serves_http(deployment):
            return "replay tests do not support web functions"
        if not has_wrapper(deployment):
            return "replay tests do not support custom servers"
    return ""
