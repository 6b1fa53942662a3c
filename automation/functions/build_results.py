"""Build results: rolls out or rejects their images, and records failures."""

import datetime
from dataclasses import replace
from typing import Final

from automation.errors import InvalidEvent
from automation.events import scan_policy
from automation.events.build_events import REJECTED
from automation.events.model import BuildComplete, BuildFailed
from automation.events.scan_policy import Exposure
from automation.functions import replies, reused_images, rollouts, spec_changes
from automation.functions.build_transitions import DEFAULT_HANDLER, MAX_MESSAGE_CHARACTERS, supersede_upgrade
from automation.functions.commands import ApplyStack
from automation.functions.inputs import ImageScanned
from automation.functions.replies import Decision
from automation.functions.spec import Spec
from automation.functions.state import (
    ABORTED_STATUSES,
    Build,
    BuildStatus,
    Deployment,
    FunctionState,
    ImageReuse,
    Origin,
)
from automation.functions.transition import Transition
from automation.source.image_layers import EXIT_COMPILE_ERROR, EXIT_NOT_REPLACEABLE
from components.manifests.invocation_records import RecordSupport
from components.settings.scan import ScanSettings


def reject_unscanned_image(policy: ScanSettings, scan: scan_policy.Scan | None, image: str) -> None:
    """Raise InvalidEvent if the scan policy blocks an image that was built elsewhere."""
    rejection = scan_policy.check_scan(policy, scan)
    if rejection:
        raise InvalidEvent(
            f"{image}: {rejection.message}; build the image on the platform, or set scanMissing to allow"
        )


_MAX_LOG_CHARACTERS: Final = 4096


def complete_build(transition: Transition) -> Decision:
    """Roll out the image of the current build, or one that was built elsewhere."""
    event, state = transition.event(BuildComplete), transition.state
    build = _matching_build(state, event)
    if build is None and not names_build(event):
        return _adopt_prebuilt_image(transition, event)
    if build is None or build.status in ABORTED_STATUSES:
        return skip_late_result(transition)
    if build.status is BuildStatus.SUCCEEDED:
        return replies.already_rolled_out(state, event.meta)
    if _is_overtaken(state, build):
        return skip_late_result(transition)
    return _check_and_roll_out(transition, build, event)


def awaited_build(state: FunctionState, event: BuildComplete) -> Build | None:
    """Return the build that an event would roll out. None if it changes nothing or names no build."""
    build = None if state.has_handled(event.meta) else _matching_build(state, event)
    return None if build and build.status in {*ABORTED_STATUSES, BuildStatus.SUCCEEDED} else build


def _matching_build(state: FunctionState, event: BuildComplete) -> Build | None:
    """Return the function's build if the event identifies it by ID, or else by image."""
    build = state.build
    if build is None:
        return None
    matches = (
        is_result_of(event, build) if names_build(event) else build.image == event.image_uri.partition("@")[0]
    )
    return build if matches else None


def _is_overtaken(state: FunctionState, build: Build) -> bool:
    """Whether other code was rolled out after the build finished, so its late success is ignored."""
    if build.completed_at is None or state.deployment is None:
        return False
    earlier_images = [
        deployment.image for deployment in state.previous if deployment.deployed_at <= build.completed_at
    ]
    is_newer = state.deployment.deployed_at > build.completed_at
    return is_newer and state.deployment.image != (earlier_images[-1] if earlier_images else "")


def skip_late_result(transition: Transition) -> Decision:
    """Skip a result that no build waits for."""
    return replies.superseded_result(transition.state, transition.meta)


def fail_build(transition: Transition) -> Decision:
    """Record why the current build failed, and remove its Job. The running function is unchanged."""
    event, state = transition.event(BuildFailed), transition.state
    build = state.build
    if build is None or (names_build(event) and not is_result_of(event, build)):
        return skip_late_result(transition)
    if state.reuse and event.exit_code != EXIT_COMPILE_ERROR and event.reason != REJECTED:
        needs_full_build = event.exit_code == EXIT_NOT_REPLACEABLE
        state = reused_images.fall_back_to_full_build(
            state, build, transition.now, needs_full_build=needs_full_build
        )
        return transition.commit(state, replies.full_build_required(state, event.message))
    diagnosed = replace(
        build,
        exit_code=event.exit_code,
        log_tail=event.log_tail[-_MAX_LOG_CHARACTERS:],
        pod_events=event.pod_events,
    )
    failed = _as_failed(diagnosed, event.reason, event.message[:MAX_MESSAGE_CHARACTERS], transition.now)
    return transition.commit(replace(state, build=failed), replies.build_failed(state, failed))


def names_build(event: BuildComplete | BuildFailed) -> bool:
    """Whether the result names its build."""
    return any((event.job_name, event.build_id, event.content_hash))


def is_result_of(event: BuildComplete | BuildFailed, build: Build) -> bool:
    """Whether all identifying fields in the result match this build."""
    ids = {"job_name": event.job_name, "build_id": event.build_id, "content_hash": event.content_hash}
    return all(value == getattr(build, name) for name, value in ids.items() if value)


def _check_and_roll_out(transition: Transition, build: Build, event: BuildComplete) -> Decision:
    """Roll out a build's image, unless the scan policy blocks it.

    The findings of a scan report stay valid if a later result has no report.
    """
    scan = event.scan and replace(event.scan, findings=event.scan.findings[: scan_policy.MAX_STORED_FINDINGS])
    if build.proxy and event.image_command:
        build = replace(build, proxy=replace(build.proxy, program=event.image_command))
    built = replace(
        build, digest=event.image_digest or "", scan=scan or build.scan, image_bytes=event.image_bytes
    )
    rejection = scan_policy.check_scan(transition.request.scan_policy, built.scan)
    return _reject_image(transition, built, rejection) if rejection else _roll_out(transition, built)


def _reject_image(transition: Transition, build: Build, rejection: scan_policy.ScanRejection) -> Decision:
    """Record the build as failed. The running function is unchanged.

    If the image reuses an older one, a full build runs first, because fixes may be available by now.
    """
    state = transition.state
    if state.reuse:
        state = reused_images.fall_back_to_full_build(
            state, replace(build, digest="", scan=None, image_bytes=None), transition.now
        )
        return transition.commit(state, replies.full_build_required(state, rejection.message))
    failed = _as_failed(build, rejection.reason, rejection.message, transition.now)
    return transition.commit(replace(state, build=failed), replies.image_rejected(state, failed))


def _as_failed(build: Build, reason: str, message: str, now: datetime.datetime) -> Build:
    failed = replace(build, status=BuildStatus.FAILED, completed_at=now, reason=reason, message=message)
    return replace(failed, failing_since=build.failing_since or now)


def _roll_out(transition: Transition, build: Build) -> Decision:
    succeeded = replace(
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
        image=image_by_digest(build.image, build.digest),
        content_hash=build.content_hash,
        build_id=build.build_id,
        handler=build.handler,
        serves=build.serves,
        detection_version=build.detection_version,
        records=build.records,
        redacts_secrets=build.redacts_secrets,
        proxy=build.proxy,
        deployed_at=transition.now,
        spec=build.spec,
        restored=build.restores,
        origin=_origin(build, transition.state.reuse),
        architecture=transition.request.image_architecture or build.architecture,
        scan=build.scan and replace(build.scan, findings=()),
        reason=_reason(transition.state, build),
    )
    state = replace(
        reused_images.record_reusable_image(transition.state, deployment.image), build=succeeded, canary=()
    )
    return rollouts.roll_out(transition, state, deployment, transition.state.canary, replies.service_created)


def _reason(state: FunctionState, build: Build) -> str:
    """Return the reason of the event that requested a build. Empty if it is no longer recorded."""
    event = (build.cause_source, build.cause)
    return next((handled.reason for handled in state.handled if (handled.source, handled.id) == event), "")


def _adopt_prebuilt_image(transition: Transition, event: BuildComplete) -> Decision:
    """Roll out an image that was built elsewhere."""
    state = supersede_upgrade(transition.state, transition.now)
    if state.build and state.build.is_live:
        return skip_late_result(transition)
    if transition.outdated:
        return replies.outdated(transition.state, event.meta)
    reject_unscanned_image(transition.request.scan_policy, event.scan, event.image_uri)
    handler = state.deployment.handler if state.deployment else DEFAULT_HANDLER
    image = image_by_digest(event.image_uri, event.image_digest)
    spec = spec_changes.base_spec(state, transition.request)
    deployment = prebuilt_deployment(transition, image, handler, spec)
    state = replace(state, desired_at=transition.time)
    return rollouts.roll_out(transition, state, deployment, (), replies.service_created)


def prebuilt_deployment(transition: Transition, image: str, handler: str, spec: Spec) -> Deployment:
    """Return the deployment of an image that the event names."""
    history = reversed(transition.state.deployments)
    same_image = next((deployment for deployment in history if deployment.image == image), None)
    return Deployment(
        image=image,
        handler=handler,
        records=same_image.records if same_image else RecordSupport.UNKNOWN,
        redacts_secrets=same_image.redacts_secrets if same_image else None,
        proxy=same_image.proxy if same_image else None,
        deployed_at=transition.now,
        spec=spec,
        origin=Origin(event_id=transition.meta.id, event_source=transition.meta.source),
        architecture=transition.request.image_architecture or transition.request.required_architecture,
        reason=transition.reason,
    )


def _origin(build: Build, reuse: ImageReuse | None) -> Origin | None:
    if not build.cause:
        return None
    return Origin(
        event_id=build.cause,
        event_source=build.cause_source,
        job_name="" if reuse and reuse.by_service else build.job_name,
        location=build.location,
    )


def image_by_digest(image: str, digest: str | None) -> str:
    """Return the image reference by digest, or by tag if no digest was reported."""
    name = image.partition("@")[0]
    if not digest:
        return image
    repository, colon, tag = name.rpartition(":")
    return f"{repository if colon and '/' not in tag else name}@{digest}"


def record_scan(transition: Transition) -> Decision:
    """Record the findings, so that they are reported once. The function keeps running."""
    state, scan = transition.state, transition.stimulus
    assert isinstance(scan, ImageScanned)
    if state.running_image != scan.image:
        return Decision(state, ())
    previous = state.current_exposure or Exposure(image=scan.image, found_at=transition.now, findings=())
    if scan.findings == previous.findings:
        return Decision(state, ())
    exposure = replace(previous, findings=scan.findings) if scan.findings else None
    message = f"the deployed image has {len(scan.findings)} known vulnerabilities"
    return Decision(replace(state, exposure=exposure), (ApplyStack(message=message),))
