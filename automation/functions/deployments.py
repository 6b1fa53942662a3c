"""Transitions of deployments: made, rolled back, deleted, healed; and what an environment allows."""

import datetime
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration
from automation.events.model import BuildComplete, FunctionDeploy, FunctionId, FunctionRollback
from automation.functions import builds, replies, revisions, rollouts
from automation.functions.builds import (
    DEFAULT_HANDLER,
    configured,
    given_up,
    reconfigured,
    start,
)
from automation.functions.drift import GONE, Drift
from automation.functions.replies import Decision
from automation.functions.rollouts import NO_LIMIT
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
from automation.settings import AutomationSettings
from components import naming
from components.manifests.function import WEB
from components.manifests.function_connections import FUNCTIONS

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
    if running:
        return reconfigured(transition, state, running, _named(event, running))
    if build and build.is_live:
        return transition.commit(state, replies.configured(state.function, build))
    raise InvalidEvent(
        f"{state.function} is {transition.state.phase}: there is nothing to configure; "
        "send spec.source with spec.runtime, or build it with build.start"
    )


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
    was = ran and Removed(deployment=ran, jobs=state.jobs, from_file=state.from_file, wary=state.wary)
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
        return recorded, commands
    # After the update: a failed clean-up must not keep the function running.
    return recorded, (*commands[:-1], RemoveContexts(), commands[-1])


def is_forgotten(state: FunctionState, now: datetime.datetime) -> bool:
    """Whether a stack records only a deletion or cancellations from more than 24 hours ago."""
    if state.phase is Phase.ABSENT:
        return all(now - seen.at >= TOMBSTONE for seen in state.handled)
    return state.deleted_at is not None and now - state.deleted_at >= TOMBSTONE


def forget(transition: Transition) -> Decision:
    """Remove the stack of a function that is forgotten."""
    if not is_forgotten(transition.state, transition.now):
        raise InvalidTransition(transition.state, transition.stimulus)
    return FunctionState(function=transition.state.function), (RemoveStack(),)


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
        return transition.commit(wanted, replies.already_deployed(state, original))
    again = replace(target, restored=original, reason=transition.reason)
    state = rollouts.deployed(transition, wanted, again, restoring=True)
    return transition.commit(state, replies.rolled_back(state))


def bring_back(transition: Transition) -> Decision:
    """Roll out what a deleted function ran, if the rollback names it; else refuse.

    A program that takes back whatever fails must not undo a deletion, so the revision has to be named.
    """
    event, state = transition.event(FunctionRollback), transition.state
    was = state.removed if state.phase is Phase.DELETED else None
    if was is None or event.revision != str(was.deployment.number):
        remedy = (
            f"a rollback to revision {was.deployment.number} brings it back" if was else "deploy it again"
        )
        raise InvalidEvent(
            f"{state.function} is {state.phase}: there is no revision to roll back to; {remedy}"
        )
    there = replace(state, desired_at=transition.time, deleted_at=None, removed=None)
    there = replace(there, jobs=was.jobs, from_file=was.from_file, wary=was.wary)
    again = replace(was.deployment, restored=0, reason=transition.reason or "brought back")
    state = rollouts.deployed(transition, revisions.specified(there, again), again)
    return transition.commit(state, replies.rolled_back(state))


# Transitions after a drift check.


def see_drift(transition: Transition) -> Decision:
    """Record which objects have drifted; the objects are not changed."""
    state, seen = transition.state, transition.stimulus
    assert isinstance(seen, DriftSeen)
    known = state.drift or Drift(found_at=transition.now, resources=())
    if state.deployment is None or seen.resources == known.resources:
        return state, ()
    drift = replace(known, resources=seen.resources) if seen.resources else None
    message = f"drift was found: {drift.names}" if drift else "what had drifted is in order again"
    return replace(state, drift=drift), (ApplyStack(message=message),)


def heal_drift(transition: Transition) -> Decision:
    """Restore the objects that have drifted."""
    state, stimulus = transition.state, transition.stimulus
    assert isinstance(stimulus, DriftHeal)
    drift = state.drift or Drift(found_at=transition.now, resources=stimulus.resources)
    if state.deployment is None or not (drift.resources or stimulus.renew):
        return state, ()
    message = f"drift is healed: {drift.names}" if drift.resources else "present settings are applied"
    apply = ApplyStack(message=message, restore=True)
    if not drift.resources:
        return state, (apply,)
    if any(one.kind == "Service" and one.change == GONE for one in (*drift.resources, *stimulus.resources)):
        state = rollouts.remade(transition)
    return replace(state, drift=None, healed_at=transition.now), (apply,)


# Which specifications an environment allows: images, storage, Secrets, connections and so on.


def admit(event: FunctionDeploy, settings: AutomationSettings) -> None:
    """Raise InvalidEvent, with every problem, if this environment cannot run the specification."""
    problems = [
        *_images(event.image, event.function, settings),
        *_endpoint(event.source_endpoint, settings),
        *_failures(event.configuration, settings),
        *_secrets(event, settings),
        *_connections(event, settings),
    ]
    if event.configuration.schedules and not settings.triggers:
        problems.append(
            "spec.schedules: this environment has no Knative Eventing, whose PingSources run schedules; "
            "leave them out, and send invoke.scheduled from a CronJob"
        )
    known = {each.name for each in event.configuration.schedules}
    if event.jobs and "schedules" in event.said and (strange := set(event.jobs.schedules) - known):
        problems.append(f"spec.jobs.schedules: {', '.join(sorted(strange))} is none of spec.schedules")
    if problems:
        raise InvalidEvent(problems[0], details=tuple(problems))


def with_own_image(event: BuildComplete, settings: AutomationSettings) -> BuildComplete:
    """Return a build's result, whose image has to be in the platform's repository. Raises InvalidEvent.

    Where functions may not run each other's code, a result that names no build counts by its tag alone.
    """
    repository, image = settings.image_repository, event.image_uri
    if not image.startswith((f"{repository}:", f"{repository}@")):
        raise InvalidEvent(f"image_uri {image!r} is not in {repository}, where this platform's images are")
    if builds.identified(event) or settings.build.source_place != naming.OWN:
        return event
    tag = image.partition("@")[0]
    if found := _others_code(image if tag == repository else tag, event.function, settings):
        raise InvalidEvent(f"image_uri: {found[0]}")
    return replace(event, image_uri=tag, image_digest=None)


def _images(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return why a specification may not name an image; it may if that is empty.

    A prefix must end at a separator, or `registry.example` would allow `registry.example.org`.
    """
    allowed = (settings.registry, *settings.functions.image_sources)
    ends = ("/", ":", "@")
    if not image or any(
        image.startswith(tuple(f"{prefix.rstrip('/')}{end}" for end in ends)) for prefix in allowed
    ):
        return [f"spec.source.image: {problem}" for problem in _others_code(image, function, settings)]
    return [f"spec.source.image: {image!r} is not allowed; allowed: images of {', '.join(allowed)}"]


def _others_code(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return why an image may hold another function's code, where code has a place of its own."""
    repository, ids = settings.image_repository, (function.third_party_id, function.parser_id)
    name = image.removeprefix(repository)
    if settings.build.source_place != naming.OWN or name == image or name[:1] not in ("", ":", "@"):
        return []
    if naming.is_own_image(name[1:], *ids):
        return []
    own = naming.function_name(*ids).removeprefix(naming.FUNCTION)
    return [
        f"{image!r} is not allowed; allowed in {repository}: tags of builds of {function}, such as "
        f"{own}-0123abcd, without a digest; push images of your own to another repository"
    ]


def _endpoint(endpoint: str, settings: AutomationSettings) -> list[str]:
    ours = settings.storage.endpoint
    if not endpoint or _host(endpoint) == _host(ours):
        return []
    return [
        f"spec.source.minio.endpoint: {endpoint!r} is not this platform's storage, "
        f"{ours or 'S3 of its region'}; leave endpoint out, and put the code there"
    ]


def _failures(configuration: Configuration, settings: AutomationSettings) -> list[str]:
    """Refuse a failure limit where no Prometheus measures failures."""
    limit = configuration.failures
    if settings.functions.prometheus_uri or limit is None or limit.percent == NO_LIMIT:
        return []
    return ["spec.rollout.failures: calls are not counted here; leave it out, or set functionPrometheusUri"]


def _secrets(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    prefix = naming.secret_prefix(event.function.third_party_id) if settings.functions.own_secrets else ""
    return [
        f"spec.env.{each.name}: the Secret {each.secret!r} is not allowed; allowed: Secrets of third party "
        f"{event.function.third_party_id}, whose names begin with {prefix}"
        for each in event.configuration.secrets
        if not each.secret.startswith(prefix)
    ]


def _connections(event: FunctionDeploy, settings: AutomationSettings) -> list[str]:
    """Refuse connections that are not there. The local platform has none, as it closes nothing."""
    allowed = [each.name for each in settings.functions.places if each.is_for(event.function.third_party_id)]
    unknown = set(event.configuration.connections) - {FUNCTIONS, *allowed}
    if not unknown or settings.environment == "local":
        return []
    known = ", ".join([FUNCTIONS, *allowed])
    return [
        f"spec.connections: {', '.join(sorted(unknown))} is not known here; known: {known}; "
        "whoever runs the environment adds others, by functionConnections in its stack"
    ]


def _host(url: str) -> str:
    return urlsplit(url if "//" in url else f"//{url}").netloc.lower()
