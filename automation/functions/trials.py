"""Which deployments are tried on past calls before they get traffic, and which ones cannot be. Pure.

`automation/trial_watcher.py` has them tried, and `rollouts` rolls out what passes or is promoted.
"""

from dataclasses import replace

from automation.events.model import BuildComplete, FunctionDeploy
from automation.functions.state import Deployment, FunctionState, Trial
from automation.functions.transition import Transition, author_of
from automation.functions.verdicts import Verdict
from automation.source.languages import DOCKERFILE
from components import naming
from components.manifests.function import WEB


def begun(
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
    why = obstacle(running, candidate)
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


def obstacle(*deployments: Deployment) -> str:
    """Return why no calls of such functions are tried; empty: they are."""
    for one in deployments:
        if one.configuration.durable:
            return "durable functions are not tried; `kn-lambda runs check` replays their runs"
        if one.configuration.http or one.handler.startswith(WEB):
            return "web functions are not tried"
        if one.handler == DOCKERFILE.manifest:
            return "servers of a function's own are not tried"
    return ""
