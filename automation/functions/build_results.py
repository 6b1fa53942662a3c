"""Results of builds: their images are rolled out or refused, and failures recorded. Pure."""

from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events import scan_policy
from automation.events.model import BuildComplete, BuildFailed, FunctionId
from automation.events.scan_policy import Exposure
from automation.functions import replies, reused_images, rollouts
from automation.functions.replies import Decision
from automation.functions.rollouts import DEFAULT_HANDLER, present
from automation.functions.state import (
    GIVEN_UP,
    ApplyStack,
    Build,
    BuildStatus,
    Deployment,
    FunctionState,
    ImageScanned,
    Origin,
    Reuse,
)
from automation.functions.transition import Transition
from automation.settings import AutomationSettings
from automation.source.image_layers import NOT_COMPILED, NOT_REPLACEABLE
from components import naming
from components.settings.scan import ScanSettings

# Which images that were built elsewhere may run: by their registry, and by the scan policy.


def problems_of_image(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
    """Return why a specification may not name an image; it may if that is empty.

    A prefix must end at a separator, or `registry.example` would allow `registry.example.org`.
    """
    allowed = (settings.registry, *settings.functions.image_sources)
    ends = ("/", ":", "@")
    if not image or any(
        image.startswith(tuple(f"{prefix.rstrip('/')}{end}" for end in ends)) for prefix in allowed
    ):
        return [f"spec.source.image: {problem}" for problem in others_code(image, function, settings)]
    return [f"spec.source.image: {image!r} is not allowed; allowed: images of {', '.join(allowed)}"]


def others_code(image: str, function: FunctionId, settings: AutomationSettings) -> list[str]:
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


def refuse_unscanned(policy: ScanSettings, scan: scan_policy.Scan | None, image: str) -> None:
    """Raise InvalidEvent if the scan policy refuses an image that was built elsewhere."""
    refused = scan_policy.refusal(policy, scan)
    if refused:
        raise InvalidEvent(f"{image}: {refused.message}; have it built here, or set scanMissing to allow")


_MESSAGE_CHARACTERS: Final = 1000
_LOG_CHARACTERS: Final = 4096


def succeed(transition: Transition) -> Decision:
    """Roll out the image of the current build, or one that was built elsewhere."""
    event, state = transition.event(BuildComplete), transition.state
    build = _reported(state, event)
    if build is None and not identified(event):
        return _adopt(transition, event)
    if build is None or build.status in GIVEN_UP:
        return replies.superseded_result(state, event.meta)
    if build.status is BuildStatus.SUCCEEDED:
        return replies.already_rolled_out(state, event.meta)
    if _is_overtaken(state, build):
        return replies.superseded_result(state, event.meta)
    return _finish(transition, build, event)


def awaited(state: FunctionState, event: BuildComplete) -> Build | None:
    """Return the build that an event would have rolled out; None if it changes nothing, or names no build."""
    build = None if state.knows(event.meta) else _reported(state, event)
    return None if build and build.status in {*GIVEN_UP, BuildStatus.SUCCEEDED} else build


def _reported(state: FunctionState, event: BuildComplete) -> Build | None:
    """Return the function's build if the event names it, by its image if by nothing else."""
    build = state.build
    if build is None:
        return None
    named = is_of(event, build) if identified(event) else build.image == event.image_uri.partition("@")[0]
    return build if named else None


def _is_overtaken(state: FunctionState, build: Build) -> bool:
    """Whether other code was rolled out after the build had ended, so that its late success is ignored."""
    if build.completed_at is None or state.deployment is None:
        return False
    before = [one.image for one in state.previous if one.deployed_at <= build.completed_at]
    newer = state.deployment.deployed_at > build.completed_at
    return newer and state.deployment.image != (before[-1] if before else "")


def late(transition: Transition) -> Decision:
    """Skip a result that no build waits for."""
    return replies.superseded_result(transition.state, transition.meta)


def fail(transition: Transition) -> Decision:
    """Record why the current build failed, and remove its Job; the running function is not changed."""
    event, state = transition.event(BuildFailed), transition.state
    build = state.build
    if build is None or (identified(event) and not is_of(event, build)):
        return replies.superseded_result(state, event.meta)
    if state.reuse and event.exit_code != NOT_COMPILED:
        unfit = event.exit_code == NOT_REPLACEABLE
        state = reused_images.in_full(state, build, transition.now, unfit=unfit)
        return transition.commit(state, replies.built_after_all(state, event.message))
    failed = replace(
        build,
        status=BuildStatus.FAILED,
        completed_at=transition.now,
        reason=event.reason,
        message=event.message[:_MESSAGE_CHARACTERS],
        exit_code=event.exit_code,
        log_tail=event.log_tail[-_LOG_CHARACTERS:],
        pod_events=event.pod_events,
        failing_since=build.failing_since or transition.now,
    )
    return transition.commit(replace(state, build=failed), replies.build_failed(state, failed))


def identified(event: BuildComplete | BuildFailed) -> bool:
    """Whether the result names its build."""
    return any((event.job_name, event.build_id, event.content_hash))


def is_of(event: BuildComplete | BuildFailed, build: Build) -> bool:
    """Whether every field by which the result names its build is this build's."""
    said = {"job_name": event.job_name, "build_id": event.build_id, "content_hash": event.content_hash}
    return all(value == getattr(build, name) for name, value in said.items() if value)


def _finish(transition: Transition, build: Build, event: BuildComplete) -> Decision:
    """Roll out a build's image, unless the scan policy refuses it.

    Findings of one scan report stay valid if a later result has no report.
    """
    scan = event.scan and replace(event.scan, findings=event.scan.findings[: scan_policy.KEPT_FINDINGS])
    built = replace(
        build, digest=event.image_digest or "", scan=scan or build.scan, image_bytes=event.image_bytes
    )
    refused = scan_policy.refusal(transition.scan_policy, built.scan)
    return _refuse(transition, built, refused) if refused else _roll_out(transition, built)


def _refuse(transition: Transition, build: Build, refused: scan_policy.Refusal) -> Decision:
    """Record the build as failed; the running function is not changed.

    An image that reuses an older one is built in full first, as there may be fixes by now.
    """
    state = transition.state
    if state.reuse:
        state = reused_images.in_full(
            state, replace(build, digest="", scan=None, image_bytes=None), transition.now
        )
        return transition.commit(state, replies.built_after_all(state, refused.message))
    failed = replace(
        build,
        status=BuildStatus.FAILED,
        completed_at=transition.now,
        reason=refused.reason,
        message=refused.message,
        failing_since=build.failing_since or transition.now,
    )
    return transition.commit(replace(state, build=failed), replies.refused(state, failed))


def _roll_out(transition: Transition, build: Build) -> Decision:
    done = replace(
        build,
        status=BuildStatus.SUCCEEDED,
        completed_at=transition.now,
        reason="",
        message="",
        exit_code=None,
        log_tail="",
        pod_events=(),
    )
    deployment = Deployment(
        image=_pinned(build.image, build.digest),
        content_hash=build.content_hash,
        build_id=build.build_id,
        handler=build.handler,
        deployed_at=transition.now,
        configuration=transition.state.configuration,
        origin=_origin(build, transition.state.reuse),
        architecture=build.architecture,
        reason=_reason(transition.state, build),
    )
    state = replace(reused_images.succeeded(transition.state, deployment.image), build=done, canary=())
    return rollouts.roll_out(transition, state, deployment, transition.state.canary, replies.service_created)


def _reason(state: FunctionState, build: Build) -> str:
    """Return the reason of the event that requested a build; empty if none is recorded any more."""
    event = (build.cause_source, build.cause)
    return next((seen.reason for seen in state.handled if (seen.source, seen.id) == event), "")


def _adopt(transition: Transition, event: BuildComplete) -> Decision:
    """Roll out an image that was built elsewhere."""
    state = transition.state
    if state.build and state.build.is_live:
        return replies.superseded_result(state, event.meta)
    if transition.outdated:
        return replies.outdated(state, event.meta)
    refuse_unscanned(transition.scan_policy, event.scan, event.image_uri)
    state = replace(state, configuration=present(state))
    handler = state.deployment.handler if state.deployment else DEFAULT_HANDLER
    deployment = Deployment(
        image=_pinned(event.image_uri, event.image_digest),
        handler=handler,
        deployed_at=transition.now,
        configuration=state.configuration,
        origin=Origin(event_id=event.meta.id, event_source=event.meta.source),
        architecture=transition.architecture,
    )
    state = replace(state, desired_at=transition.time)
    return rollouts.roll_out(transition, state, deployment, (), replies.service_created)


def _origin(build: Build, reuse: Reuse | None) -> Origin | None:
    if not build.cause:
        return None
    return Origin(
        event_id=build.cause,
        event_source=build.cause_source,
        job_name="" if reuse and reuse.by_service else build.job_name,
        location=build.location,
    )


def _pinned(image: str, digest: str | None) -> str:
    """Return the image by digest; by tag if no digest was reported."""
    name = image.partition("@")[0]
    if not digest:
        return image
    repository, colon, tag = name.rpartition(":")
    return f"{repository if colon and '/' not in tag else name}@{digest}"


# The transition after a further scan of an image that runs.

_CAUSE: Final = "scan"


def see_scan(transition: Transition) -> Decision:
    """Record what was found, so that it is told once. The function runs on."""
    state, seen = transition.state, transition.stimulus
    assert isinstance(seen, ImageScanned)
    if state.running_image != seen.image:
        return state, ()
    known = state.exposed or Exposure(image=seen.image, found_at=transition.now, findings=())
    if seen.findings == known.findings:
        return state, ()
    exposure = replace(known, findings=seen.findings) if seen.findings else None
    message = f"{len(seen.findings)} vulnerabilities are known of the image that runs"
    return replace(state, exposure=exposure), (ApplyStack(cause=_CAUSE, message=message),)
