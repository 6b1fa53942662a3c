"""Transitions of builds: started, queued, cancelled, superseded, failed or rolled out. Pure."""

import datetime
from dataclasses import replace
from typing import Final, TypeGuard

from automation.errors import InvalidEvent, Saturated
from automation.events import scan_policy
from automation.events.configuration import MIXED, NEW, Configuration
from automation.events.model import (
    BuildCancel,
    BuildComplete,
    BuildFailed,
    BuildRequest,
    BuildStart,
    FunctionDeploy,
)
from automation.events.scan_policy import Exposure
from automation.functions import replies, reused_images, rollouts, setting_layers
from automation.functions.replies import Decision
from automation.functions.state import (
    GIVEN_UP,
    ApplyStack,
    Build,
    BuildAdmitted,
    BuildStatus,
    Cancellation,
    CodeRequest,
    Deployment,
    FunctionState,
    ImageScanned,
    Origin,
    PreparedBuild,
    Reuse,
    StoreContext,
)
from automation.functions.transition import Transition
from automation.source.image_layers import NOT_COMPILED, NOT_REPLACEABLE
from components import naming
from components.manifests.function_variables import RESERVED_IF_DURABLE, refusal
from components.settings.scan import ScanSettings

_RESULT_DELAY: Final = datetime.timedelta(minutes=5)
"""Time after a Job's deadline in which its result is still expected; covers all retries of the broker."""

_CANCELLED: Final = 8
_CANCELLED_FOR: Final = datetime.timedelta(hours=24)
"""Up to 8 cancellations are kept for 24 hours, for a build.start that arrives after its cancellation."""

_MESSAGE_CHARACTERS: Final = 1000


def code_request(transition: Transition) -> CodeRequest | None:
    """Return the code to read before the decision; None if the event changes nothing.

    Raises Saturated if the build queue is full, InvalidEvent for a retry without an earlier build.
    """
    request, state, event = transition.request, transition.state, transition.build_request
    if transition.outdated or _cancelled_before(state, event):
        return None
    refusal = request.build_queue and request.build_queue.refusal(state.function.third_party_id)
    if refusal and not (state.build and state.build.is_queued):  # the new build takes its place in the queue
        raise Saturated(refusal)
    running = state.deployment.handler if state.deployment else ""
    code = CodeRequest(event=event, handler=handler_of(event, state), running=running, last=state.build)
    return _as_before(code, event, state) if isinstance(event, BuildStart) and event.retry else code


def start(transition: Transition) -> Decision:
    """Build the code, unless the same content is being built or runs already."""
    state, queue = transition.state, transition.request.build_queue
    if _cancelled_before(state, transition.build_request):
        return replies.cancelled_before(state, transition.meta)
    prepared = transition.request.build
    assert prepared is not None, "the code must be read before the decision"
    state = replace(configured(transition, prepared.event), handler=prepared.named)
    state = replace(
        state,
        wary=_with_hash(state.wary, prepared.content_hash, state),
        strict_wrappers=_with_hash(state.strict_wrappers, prepared.content_hash, state),
    )
    if isinstance(prepared.event, BuildStart) and (lost := state.numbered(prepared.event.revision)):
        state = replace(state, configuration=lost.configuration)
    build, running = state.build, state.deployment
    tries = isinstance(prepared.event, FunctionDeploy) and prepared.event.tries
    if not prepared.event.force:
        if _under_way(build, transition.now) and build.content_hash == prepared.content_hash:
            answer = replies.queued if build.is_queued else replies.started
            joined = replace(
                state, build=_joined(build, prepared.event), canary=transition.canary or state.canary
            )
            joined = replace(joined, tried_build=build.job_name) if tries else joined
            return transition.commit(joined, answer(state.function, build, joined=True))
        if running and running.content_hash == prepared.content_hash:
            kept = replace(state, build=given_up(build, transition.now))
            return reconfigured(transition, kept, running, prepared.handler)
    build = _new_build(transition, prepared)
    store = StoreContext(key=prepared.context_key)
    is_full = queue and not queue.has_room(state.function.third_party_id)
    answer = replies.queued if transition.request.waits and is_full else replies.started
    retried = isinstance(prepared.event, BuildStart) and prepared.event.retry
    tried = build.job_name if tries or (retried and state.tries_build) else ""
    state = replace(
        state, build=build, canary=state.canary if retried else transition.canary, tried_build=tried
    )
    state = reused_images.begun(state, prepared, transition.now)
    said = answer(state.function, build, reuses=bool(state.reuse))
    said = replies.with_notes(said, prepared, state.configuration, is_new=transition.state.is_gone)
    return transition.commit(state, said, store)


def begin(transition: Transition) -> Decision:
    """Start a queued build. Changes nothing if the build was superseded, cancelled or started before."""
    turn, state = transition.stimulus, transition.state
    assert isinstance(turn, BuildAdmitted)
    build = state.build
    if build is None or not build.is_queued or build.job_name != turn.job_name:
        return Decision(state, ())
    begun = replace(
        build,
        status=BuildStatus.RUNNING,
        started_at=transition.now,
        lost_at=_lost_at(transition.now, turn.deadline_seconds),
    )
    apply = ApplyStack(message=f"{turn.job_name}: started from the queue")
    return Decision(replace(state, build=begun), (apply,))


def cancel(transition: Transition) -> Decision:
    """Cancel the queued or running build, and remove its Job; the running function is not changed.

    Without such a build the cancellation is recorded: its build.start may arrive later.
    """
    event, state = transition.event(BuildCancel), transition.state
    build = state.build
    if build is None or not build.is_live or event.build_id not in (None, build.build_id):
        return transition.commit(_forestalled(transition, event), replies.nothing_to_cancel(state.function))
    message = event.reason[:_MESSAGE_CHARACTERS]
    cancelled = replace(build, status=BuildStatus.CANCELLED, completed_at=transition.now, message=message)
    wanted = replace(state, desired_at=transition.time, build=cancelled)
    return transition.commit(wanted, replies.cancelled(state, cancelled))


def given_up(build: Build | None, now: datetime.datetime) -> Build | None:
    """Return the build, superseded unless it has succeeded: nobody wants its content any more."""
    if build is None or not (build.is_live or build.status is BuildStatus.FAILED):
        return build
    over = replace(build, status=BuildStatus.SUPERSEDED, completed_at=build.completed_at or now)
    return replace(over, reason="", message="", log_tail="", pod_events=())


def _joined(build: Build, event: BuildRequest) -> Build:
    """Return the build with the scheduler contexts of another request for the same content."""
    asked = event.contexts if isinstance(event, BuildStart) else ()
    new = [context for context in asked if context not in build.contexts]
    return replace(build, joined=(*build.joined, *new))


def _under_way(build: Build | None, now: datetime.datetime) -> TypeGuard[Build]:
    """Whether a build is queued, or runs and its result can still arrive."""
    return build is not None and build.is_live and not build.is_lost(now)


def _as_before(code: CodeRequest, event: BuildStart, state: FunctionState) -> CodeRequest:
    """Return a retry's code, whose missing fields are taken from the build that it repeats."""
    build = state.build
    if build is None:
        raise InvalidEvent(f"{state.function} has no build to retry; send build.start")
    if lost := state.numbered(event.revision):
        if lost.build_id == build.build_id:
            event = replace(event, language=build.language or None, runtime=build.runtime or None)
        return replace(code, event=event, repeated=_build_of(lost, build))
    if event.build_id not in (None, build.build_id):
        said = f"build_id: {event.build_id!r} is not the latest build of {state.function}"
        raise InvalidEvent(f"{said}; only the latest build, {build.build_id!r}, can be retried", public=said)
    is_same_language = event.language in (None, build.language)
    repeated = replace(
        event,
        build_id=None,
        source_bucket=event.source_bucket or build.source_bucket or None,
        source_prefix=event.source_prefix or build.source_prefix or None,
        language=event.language or build.language or None,
        runtime=event.runtime or (build.runtime if is_same_language else None) or None,
    )
    elsewhere = event.source_bucket or event.source_prefix or not build.is_inline
    return replace(code, event=repeated, repeated=None if elsewhere else build)


def _build_of(deployment: Deployment, latest: Build) -> Build:
    """Return what is known of the build of an earlier deployment."""
    return replace(
        latest,
        build_id=deployment.build_id,
        content_hash=deployment.content_hash,
        handler=deployment.handler,
    )


def _forestalled(transition: Transition, event: BuildCancel) -> FunctionState:
    """Return the state with the cancellation recorded for a build.start that arrives later."""
    state = transition.state
    if event.build_id is None:
        return replace(state, desired_at=transition.time)  # earlier requests are outdated from now on
    known = [one for one in state.cancelled if transition.now - one.at < _CANCELLED_FOR]
    one = Cancellation(build_id=event.build_id, at=transition.time)
    return replace(state, cancelled=(*known, one)[-_CANCELLED:])


def _cancelled_before(state: FunctionState, event: BuildRequest) -> bool:
    if isinstance(event, BuildStart) and event.retry:
        return False  # a retry names the build that it repeats
    asked, build_id = event.meta.time, _build_id(event)
    return any(one.build_id == build_id and (asked is None or asked <= one.at) for one in state.cancelled)


def _build_id(event: BuildRequest) -> str:
    return event.build_id or f"build-{naming.digest(event.meta.source, event.meta.id)}"


def _lost_at(began: datetime.datetime, deadline_seconds: int) -> datetime.datetime:
    return began + datetime.timedelta(seconds=deadline_seconds) + _RESULT_DELAY


def _failing_since(latest: Build | None) -> datetime.datetime | None:
    """Return the time of the first failure since the last successful build."""
    return latest.failing_since if latest and latest.status is not BuildStatus.SUCCEEDED else None


def _with_hash(hashes: tuple[str, ...], prepared: str, state: FunctionState) -> tuple[str, ...]:
    """Return content hashes with that of a new build context, without those that cannot run any more."""
    needed = state.content_hashes | ({state.build.content_hash} if state.build else set())
    return (*(one for one in hashes if one in needed and one != prepared), prepared)


def _new_build(transition: Transition, prepared: PreparedBuild) -> Build:
    function, meta, event = transition.state.function, prepared.event.meta, prepared.event
    build_id = _build_id(event)
    ids = (function.third_party_id, function.parser_id)
    build = Build(
        build_id=build_id,
        # Senders may use a build id twice, but a Job's name must be unique.
        job_name=naming.job_name(*ids, build_id, meta.source, meta.id),
        content_hash=prepared.content_hash,
        context_key=prepared.context_key,
        image=prepared.image,
        handler=prepared.handler,
        correlation_id=meta.correlation_id,
        traceparent=meta.traceparent or "",
        tracestate=meta.tracestate,
        context_id=(isinstance(event, BuildStart) and event.context_id) or "",
        joined=event.other_contexts if isinstance(event, BuildStart) else (),
        failing_since=_failing_since(transition.state.build),
        requested_at=transition.time,
        priority=event.priority,
        source_bucket=event.source_bucket or "",
        source_prefix=event.source_prefix or "",
        language=event.language or "",
        runtime=event.runtime or "",
        cause=meta.id,
        cause_source=meta.source,
        location=prepared.location,
        architecture=transition.request.architecture,
    )
    if not transition.request.waits:
        return replace(
            build, started_at=transition.now, lost_at=_lost_at(transition.now, prepared.deadline_seconds)
        )
    older = transition.state.build
    # A newer build of the function takes the queued one's place, so that a correction costs no waiting time.
    since = older.queued_at if older and older.is_queued else transition.now
    return replace(build, status=BuildStatus.QUEUED, queued_at=since)


# Results of builds: their images are rolled out or refused, and failures recorded.


def refuse_unscanned(policy: ScanSettings, scan: scan_policy.Scan | None, image: str) -> None:
    """Raise InvalidEvent if the scan policy refuses an image that was built elsewhere."""
    refused = scan_policy.refusal(policy, scan)
    if refused:
        raise InvalidEvent(
            f"{image}: {refused.message}; build the image on the platform, or set scanMissing to allow"
        )


_LOG_CHARACTERS: Final = 4096


def succeed(transition: Transition) -> Decision:
    """Roll out the image of the current build, or one that was built elsewhere."""
    event, state = transition.event(BuildComplete), transition.state
    build = _reported(state, event)
    if build is None and not identified(event):
        return _adopt(transition, event)
    if build is None or build.status in GIVEN_UP:
        return late(transition)
    if build.status is BuildStatus.SUCCEEDED:
        return replies.already_rolled_out(state, event.meta)
    if _is_overtaken(state, build):
        return late(transition)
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
        return late(transition)
    if state.reuse and event.exit_code != NOT_COMPILED:
        unfit = event.exit_code == NOT_REPLACEABLE
        state = reused_images.in_full(state, build, transition.now, unfit=unfit)
        return transition.commit(state, replies.built_after_all(state, event.message))
    told = replace(
        build,
        exit_code=event.exit_code,
        log_tail=event.log_tail[-_LOG_CHARACTERS:],
        pod_events=event.pod_events,
    )
    failed = _failed(told, event.reason, event.message[:_MESSAGE_CHARACTERS], transition.now)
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
    refused = scan_policy.refusal(transition.request.scan_policy, built.scan)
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
    failed = _failed(build, refused.reason, refused.message, transition.now)
    return transition.commit(replace(state, build=failed), replies.refused(state, failed))


def _failed(build: Build, reason: str, message: str, now: datetime.datetime) -> Build:
    ended = replace(build, status=BuildStatus.FAILED, completed_at=now, reason=reason, message=message)
    return replace(ended, failing_since=build.failing_since or now)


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
        return late(transition)
    if transition.outdated:
        return replies.outdated(state, event.meta)
    refuse_unscanned(transition.request.scan_policy, event.scan, event.image_uri)
    state = replace(state, configuration=present(state))
    handler = state.deployment.handler if state.deployment else DEFAULT_HANDLER
    deployment = from_elsewhere(transition, state, _pinned(event.image_uri, event.image_digest), handler)
    state = replace(state, desired_at=transition.time)
    return rollouts.roll_out(transition, state, deployment, (), replies.service_created)


def from_elsewhere(transition: Transition, state: FunctionState, image: str, handler: str) -> Deployment:
    """Return the deployment of an image that the event names."""
    return Deployment(
        image=image,
        handler=handler,
        deployed_at=transition.now,
        configuration=state.configuration,
        origin=Origin(event_id=transition.meta.id, event_source=transition.meta.source),
        architecture=transition.request.architecture,
        reason=transition.reason,
    )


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


def see_scan(transition: Transition) -> Decision:
    """Record what was found, so that it is told once. The function runs on."""
    state, seen = transition.state, transition.stimulus
    assert isinstance(seen, ImageScanned)
    if state.running_image != seen.image:
        return Decision(state, ())
    known = state.exposed or Exposure(image=seen.image, found_at=transition.now, findings=())
    if seen.findings == known.findings:
        return Decision(state, ())
    exposure = replace(known, findings=seen.findings) if seen.findings else None
    message = f"the deployed image has {len(seen.findings)} known vulnerabilities"
    return Decision(replace(state, exposure=exposure), (ApplyStack(message=message),))


# The desired configuration, and how a running function gets it without a build.

DEFAULT_HANDLER: Final = "parser.handler"
"""The handler of an image that was built elsewhere."""


def present(state: FunctionState) -> Configuration:
    """Return the configuration that an event changes: NEW for a new function, or one that was deleted."""
    return NEW if state.is_gone else state.configuration


def configured(transition: Transition, event: BuildRequest) -> FunctionState:
    """Return the state with the configuration and the handler of the event; a build.start changes neither.

    Raises InvalidEvent for a variable that is the platform's own in a durable function, for `http` in one,
    and if the storage can hold no runs of a function that becomes durable.
    """
    state = transition.state
    configuration, build = present(state), transition.request.build
    if configuration is NEW and build and build.reads_envelope:
        configuration = MIXED
    if isinstance(event, FunctionDeploy) and event.layers:
        found = setting_layers.applied(state, configuration, event.layers)
        if event.tries or transition.request.differing_calls is not None:
            found = setting_layers.keeping_ownership(state, found, event.layers)
        configuration, state = found.configuration, setting_layers.without(state, found)
    elif isinstance(event, FunctionDeploy):
        configuration = configuration.changed(event.configuration, event.said)
    if isinstance(event, FunctionDeploy):
        if configuration.durable and (taken := event.configuration.variables & RESERVED_IF_DURABLE):
            raise InvalidEvent(f"spec.env: {refusal(min(taken))}")
        if configuration.durable and (configuration.http or configuration.public):
            raise InvalidEvent(
                "spec.http: a durable function cannot serve HTTP requests; remove `durable` or `http`"
            )
        if configuration.durable and not present(state).durable and transition.request.not_durable:
            raise InvalidEvent(f"spec.durable: {transition.request.not_durable}")
    return replace(
        state,
        desired_at=transition.time,
        deleted_at=None,
        removed=None,
        configuration=configuration,
        handler=handler_of(event, state),
    )


def handler_of(event: BuildRequest, state: FunctionState) -> str | None:
    """Return the handler that the event names, else the one named before."""
    said = event.handler if isinstance(event, FunctionDeploy) else None
    return state.handler if said is None else said


def reconfigured(
    transition: Transition,
    state: FunctionState,
    running: Deployment,
    handler: str = "",
    configuration: Configuration | None = None,
) -> Decision:
    """Roll out the running image with the desired configuration, or with the given handler and configuration.

    The event's canary shares apply if that makes a new revision.
    """
    configuration = configuration or state.configuration
    wanted = replace(running, configuration=configuration, handler=handler or running.handler, restored=0)
    if wanted == replace(running, restored=0):
        return transition.commit(state, replies.already_runs(state))
    if wanted.runs_as(running):  # Schedules and rollout options apply without a new revision.
        state = replace(state, deployment=replace(running, configuration=configuration))
        return transition.commit(state, replies.updated(state))
    wanted = replace(wanted, reason=transition.reason)
    return rollouts.roll_out(transition, state, wanted, transition.canary, replies.updated)
