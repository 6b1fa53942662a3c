"""State transitions of builds that have no result yet: started, queued, cancelled or superseded."""

import datetime
from dataclasses import replace
from typing import Final, TypeGuard

from automation.errors import InvalidEvent, Saturated
from automation.events.model import (
    BuildCancel,
    BuildRequest,
    BuildStart,
    FunctionDeploy,
)
from automation.functions import replay_tests, replies, reused_images, setting_layers, spec_changes
from automation.functions.commands import ApplyStack, StoreContext
from automation.functions.inputs import BuildAdmitted, CodeRequest, EventInput, PreparedBuild
from automation.functions.reconfiguration import reconfigure
from automation.functions.replies import Decision
from automation.functions.spec import Spec
from automation.functions.state import (
    Build,
    BuildStatus,
    Cancellation,
    Deployment,
    FunctionState,
)
from automation.functions.transition import Transition
from components import naming
from components.manifests.invocation_records import RecordSupport

_RESULT_DELAY: Final = datetime.timedelta(minutes=5)
"""Time after a Job's deadline during which its result is still expected.

It covers all retries of the Broker.
"""

_MAX_CANCELLATIONS: Final = 8
_CANCELLATION_TTL: Final = datetime.timedelta(hours=24)
"""Up to 8 cancellations are kept for 24 hours, for a build.start that arrives after its cancellation."""

MAX_MESSAGE_CHARACTERS: Final = 1000

DEFAULT_HANDLER: Final = "parser.handler"
"""The handler of an image that was built elsewhere."""


def code_request(transition: Transition) -> CodeRequest | None:
    """Return the code to read before the decision, or None if the event changes nothing.

    Raises Saturated if the build queue is full, and InvalidEvent for a retry without an earlier build.
    """
    request, state, event = transition.request, transition.state, transition.build_request
    if transition.outdated or _was_cancelled(state, event):
        return None
    rejection = request.build_queue and request.build_queue.rejection_reason(state.function.third_party_id)
    # a new build may replace the function's queued one
    if rejection and not (state.build and state.build.is_queued):
        raise Saturated(rejection)
    base = spec_changes.base_spec(state, request)
    applied = setting_layers.AppliedSettings(base)
    if isinstance(event, FunctionDeploy):
        applied = setting_layers.apply_settings(base, event)
        event = replace(event, runtime=applied.runtime)
    resets_handler = bool(base.handler) or setting_layers.HANDLER in applied.gone
    code = CodeRequest(
        event=event,
        handler=applied.spec.handler,
        running=state.deployment.handler if state.deployment else "",
        kept=None if resets_handler else _deployment_to_keep(state),
        base=_runtime_source(state, request),
        resets_runtime=setting_layers.RUNTIME in applied.gone,
    )
    if request.promotion:  # The code is read as the source stage has read it.
        code, promoted = code.promoting(request.promotion), request.promotion.deployment
        return replace(code, running=promoted.handler, kept=promoted, base=promoted, resets_runtime=False)
    if isinstance(event, FunctionDeploy) and event.upgrade:
        return replace(code, repeated=state.deployment)
    return _retry_code_request(code, event, state) if isinstance(event, BuildStart) and event.retry else code


def _deployment_to_keep(state: FunctionState) -> Deployment | None:
    """Return the deployment whose detected entry point stays: one that has started."""
    deployment, has_failed = state.serving, state.rollout is not None and state.rollout.has_failed
    # A named handler keeps serving while the change that has removed its name is built and rolled out.
    is_detected = deployment and deployment.content_hash and not deployment.spec.handler
    return deployment if is_detected and not has_failed else None


def _runtime_source(state: FunctionState, request: EventInput) -> Build | Deployment | None:
    """Return the build or deployment whose runtime new code keeps, or None if there is none."""
    base = spec_changes.select_base(state, request)
    # Earlier releases recorded only the last build's runtime.
    if base and base.spec.runtime is None and not state.upgrade:
        base = state.build or base
    return base if base and (base.content_hash or base.spec.runtime) else None


def start_build(transition: Transition) -> Decision:
    """Build the code, unless the same content is being built or is already running."""
    state, request = transition.state, transition.request
    if _was_cancelled(state, transition.build_request):
        return replies.cancelled_before(state, transition.meta)
    prepared, queue = request.build, request.build_queue
    assert prepared is not None, "the code must be read before the decision"
    event, build, running = prepared.event, state.build, state.deployment
    is_same_content = build is not None and build.content_hash == prepared.content_hash
    may_join = is_same_content and not (event.force or state.upgrade)
    joined = build if may_join and _is_in_progress(build, transition.now) else None
    base = joined.spec if joined else spec_changes.base_spec(state, request)
    spec = with_code(base, request)
    state = replace(
        transition.accept(spec),
        strict_wrappers=with_hash(state.strict_wrappers, prepared.content_hash, state),
    )
    wants_replay_test = replay_tests.is_requested(event, spec)
    if joined:
        replay_tests.check_setting(state.function, replace(joined, spec=spec))
        state = replace(
            state,
            build=replace(_with_contexts(joined, event), spec=spec),
            canary=transition.canary or state.canary,
            tested_build=joined.job_name if wants_replay_test else state.tested_build,
        )
        make_reply = replies.queued if joined.is_queued else replies.started
        return transition.commit(state, make_reply(state.function, joined, joined=True))
    is_current = running and request.required_architecture in ("", running.architecture)
    if running and is_current and running.content_hash == prepared.content_hash and not event.force:
        unchanged = replace(state, build=supersede(build, transition.now))
        return reconfigure(transition, unchanged, spec, prepared.handler)
    build = _new_build(transition, prepared, spec)
    replay_tests.check_setting(state.function, build)
    is_full = queue and not queue.has_capacity(state.function.third_party_id)
    make_reply = replies.queued if request.waits and is_full else replies.started
    is_retry = isinstance(event, BuildStart) and event.retry and not event.revision
    retried = is_retry and not spec_changes.is_rebuild(state, event)
    tested_job = build.job_name if wants_replay_test or (retried and state.build_needs_replay_test) else ""
    no_cache = bool(state.uncached_build) if retried else isinstance(event, FunctionDeploy) and event.no_cache
    state = replace(
        state,
        build=build,
        uncached_build=build.job_name if no_cache else "",
        canary=state.canary if retried else transition.canary or _keep_canary_steps(state, event),
        tested_build=tested_job,
    )
    state = reused_images.choose_build_method(state, prepared, transition.now)
    reply = make_reply(state.function, build, reuses=bool(state.reuse))
    reply = replies.with_notes(reply, prepared, spec.configuration, is_new=transition.state.is_gone)
    store = StoreContext(key=prepared.context_key)
    state, (*commands, send_reply) = transition.commit(state, reply, store)
    # Another replica may still be removing this context. Once the build is recorded, no removal begins.
    store_again = [store] if _may_be_removed(transition.state, prepared.content_hash) else []
    return Decision(state, (*commands, *store_again, send_reply))


def _keep_canary_steps(state: FunctionState, event: BuildRequest) -> tuple[int, ...]:
    """Return the steps of a canary whose missing image is built again, so that it keeps its share."""
    rebuilt = (
        state.find_deployment(event.revision) if isinstance(event, BuildStart) and event.revision else None
    )
    return state.rollout.canary_steps if state.rollout and state.is_newest(rebuilt) else ()


def _may_be_removed(state: FunctionState, content_hash: str) -> bool:
    """Whether a recent deletion, or the end of a build of the same content, has removed its context."""
    was_built = any(handled.fields.get("content_hash") == content_hash for handled in state.handled)
    return was_built or state.deleted_at is not None


def with_code(base: Spec, request: EventInput) -> Spec:
    """Return the spec that an event asks for, with the handler and runtime that its code has resolved to."""
    event, prepared = request.event, request.build
    assert prepared is not None
    assert isinstance(event, BuildRequest)
    runtime = prepared.event.runtime or ""
    spec = replace(
        spec_changes.apply_event(base, request),
        handler=prepared.named,
        runtime=runtime,
        default_runtime=prepared.default_runtime,
        is_runtime_default=prepared.is_runtime_default,
    )
    if isinstance(event, FunctionDeploy) and event.upgrade:
        return spec
    layers = event.layers if isinstance(event, FunctionDeploy) else None
    is_flag_current = runtime == base.runtime or bool(layers and setting_layers.RUNTIME in layers.by_flags)
    is_from_flag = spec.is_runtime_from_flag and is_flag_current
    pinned_by: str | None
    if event.runtime and not is_from_flag:
        pinned_by = setting_layers.FILE if layers else "its deployment event"
    else:
        pinned_by = base.runtime_pinned_by if isinstance(event, BuildStart) and event.retry else ""
    return replace(spec, is_runtime_from_flag=is_from_flag, runtime_pinned_by=pinned_by)


def start_queued_build(transition: Transition) -> Decision:
    """Start a queued build. Changes nothing if the build was superseded, cancelled or started before."""
    admission, state = transition.stimulus, transition.state
    assert isinstance(admission, BuildAdmitted)
    build = state.build
    if build is None or not build.is_queued or build.job_name != admission.job_name:
        return Decision(state, ())
    running_build = replace(
        build,
        status=BuildStatus.RUNNING,
        started_at=transition.now,
        lost_at=_lost_at(transition.now, admission.deadline_seconds),
    )
    apply = ApplyStack(message=f"{admission.job_name}: started from the queue")
    return Decision(replace(state, build=running_build), (apply,))


def cancel_build(transition: Transition) -> Decision:
    """Cancel the queued or running build, and remove its Job. The running function is unchanged.

    If there is no such build, the cancellation is recorded, because its build.start may arrive later.
    """
    event, state = transition.event(BuildCancel), transition.state
    build = state.build
    if build is None or not build.is_live or event.build_id not in (None, build.build_id):
        return transition.commit(
            _record_early_cancellation(transition, event), replies.nothing_to_cancel(state.function)
        )
    message = event.reason[:MAX_MESSAGE_CHARACTERS]
    cancelled = replace(build, status=BuildStatus.CANCELLED, completed_at=transition.now, message=message)
    next_state = replace(state, desired_at=transition.time, build=cancelled)
    return transition.commit(next_state, replies.cancelled(state, cancelled))


def supersede(build: Build | None, now: datetime.datetime) -> Build | None:
    """Return the build as superseded, unless it has succeeded. A cancelled one keeps its status."""
    if build and build.status is BuildStatus.CANCELLED:
        return replace(build, is_replaced=True)
    if build is None or not (build.is_live or build.status is BuildStatus.FAILED):
        return build
    superseded = replace(build, status=BuildStatus.SUPERSEDED, completed_at=build.completed_at or now)
    return replace(superseded, reason="", message="", log_tail="", pod_events=())


def supersede_upgrade(state: FunctionState, now: datetime.datetime) -> FunctionState:
    """Return the state without the build of an upgrade, for a change that leaves other builds running."""
    return replace(state, build=supersede(state.build, now)) if state.upgrade else state


def _with_contexts(build: Build, event: BuildRequest) -> Build:
    """Return the build with the scheduler contexts of another request for the same content."""
    requested = event.contexts if isinstance(event, BuildStart) else ()
    new_contexts = [context for context in requested if context not in build.contexts]
    return replace(build, joined=(*build.joined, *new_contexts))


def _is_in_progress(build: Build | None, now: datetime.datetime) -> TypeGuard[Build]:
    """Whether a build is queued, or is running and its result can still arrive."""
    return build is not None and build.is_live and not build.is_lost(now)


def _retry_code_request(code: CodeRequest, event: BuildStart, state: FunctionState) -> CodeRequest:
    """Return a retry's code, whose missing fields are taken from the build that it repeats."""
    build = state.build
    if rebuilt_revision := _find_rebuilt(state, event):
        language = build.language if build and rebuilt_revision.build_id == build.build_id else None
        event = replace(event, language=language or None, runtime=rebuilt_revision.spec.runtime or None)
        return replace(code, event=event, repeated=rebuilt_revision)
    if build is None:
        raise InvalidEvent(f"{state.function} has no build to retry; send build.start")
    if event.build_id not in (None, build.build_id):
        summary = f"build_id: {event.build_id!r} is not the latest build of {state.function}"
        raise InvalidEvent(
            f"{summary}; only the latest build, {build.build_id!r}, can be retried", public=summary
        )
    if state.has_canary and not build.is_unfinished:
        raise spec_changes.reject_during_rollout(state)
    if state.upgrade and not state.is_newest(state.find_deployment(state.upgrade.revision)):
        raise InvalidEvent(
            f"the latest build of {state.function} is an upgrade that a later change has superseded; deploy "
            "the function, or upgrade it again",
            public=f"cannot retry the latest build of {state.function}",
        )
    is_same_language = event.language in (None, build.language)
    # Otherwise a tenant could remove its own code, and get the shared code with an operator's retry.
    was_shared = build.location.split("/", 3)[-1] == naming.source_prefix(state.function.parser_id)
    repeated = replace(
        event,
        build_id=None,
        may_read_shared=event.may_read_shared and was_shared,
        source_bucket=event.source_bucket or build.source_bucket or None,
        source_prefix=event.source_prefix or build.source_prefix or None,
        language=event.language or build.language or None,
        runtime=event.runtime or (build.runtime if is_same_language else None) or None,
    )
    is_from_storage = event.source_bucket or event.source_prefix or not build.is_inline
    return replace(code, event=repeated, repeated=None if is_from_storage else build)


def _find_rebuilt(state: FunctionState, event: BuildStart) -> Deployment | None:
    """Return the revision whose code an event builds again, or None for a retry. Raises InvalidEvent."""
    if not spec_changes.is_rebuild(state, event):
        return state.find_deployment(event.revision) if event.revision else None
    if not state.is_newest(state.serving):
        raise spec_changes.reject_during_rollout(state)
    if state.deployment and not state.deployment.content_hash:
        summary = f"cannot rebuild {state.function}"
        raise InvalidEvent(
            f"{summary}: it runs a prebuilt image; build a new one and deploy it", public=summary
        )
    return state.deployment


def _record_early_cancellation(transition: Transition, event: BuildCancel) -> FunctionState:
    """Return the state with the cancellation recorded for a build.start that arrives later."""
    state = transition.state
    if event.build_id is None:
        return replace(state, desired_at=transition.time)  # earlier requests are outdated from now on
    recent = [
        cancellation
        for cancellation in state.cancelled
        if transition.now - cancellation.at < _CANCELLATION_TTL
    ]
    earlier = Cancellation(build_id=event.build_id, at=transition.time)
    return replace(state, cancelled=(*recent, earlier)[-_MAX_CANCELLATIONS:])


def _was_cancelled(state: FunctionState, event: BuildRequest) -> bool:
    if isinstance(event, BuildStart) and event.retry:
        return False  # a retry names the build that it repeats
    requested_at, build_id = event.meta.time, _build_id(event)
    return any(
        cancellation.build_id == build_id and (requested_at is None or requested_at <= cancellation.at)
        for cancellation in state.cancelled
    )


def _build_id(event: BuildRequest) -> str:
    return event.build_id or f"build-{naming.digest(event.meta.source, event.meta.id)}"


def _lost_at(started_at: datetime.datetime, deadline_seconds: int) -> datetime.datetime:
    return started_at + datetime.timedelta(seconds=deadline_seconds) + _RESULT_DELAY


def _failing_since(latest: Build | None) -> datetime.datetime | None:
    """Return the time of the first failure since the last successful build."""
    return latest.failing_since if latest and latest.status is not BuildStatus.SUCCEEDED else None


def with_hash(hashes: tuple[str, ...], new_hash: str, state: FunctionState) -> tuple[str, ...]:
    """Add a new content hash, and drop the hashes of code that can no longer run."""
    needed = state.content_hashes | ({state.build.content_hash} if state.build else set())
    return (
        *(content_hash for content_hash in hashes if content_hash in needed and content_hash != new_hash),
        new_hash,
    )


def _restored_number(state: FunctionState, event: BuildRequest) -> int:
    """Return the earlier deployment that an event rebuilds for a rollback, or 0."""
    target = (
        state.find_deployment(event.revision) if isinstance(event, BuildStart) and event.revision else None
    )
    return state.original_number(target) if target and not state.is_newest(target) else 0


def _new_build(transition: Transition, prepared: PreparedBuild, spec: Spec) -> Build:
    function, meta, event = transition.state.function, prepared.event.meta, prepared.event
    build_id = _build_id(event)
    ids = (function.third_party_id, function.parser_id)
    build = Build(
        build_id=build_id,
        # Senders may reuse a build ID, but a Job's name must be unique.
        job_name=naming.job_name(*ids, build_id, meta.source, meta.id),
        content_hash=prepared.content_hash,
        context_key=prepared.context_key,
        image=prepared.image,
        handler=prepared.handler,
        spec=spec,
        restores=_restored_number(transition.state, event),
        serves=prepared.serves,
        detection_version=prepared.detection_version,
        records=RecordSupport.KNOWN,
        redacts_secrets=True,
        proxy=prepared.proxy,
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
        cause=meta.id,
        cause_source=meta.source,
        location=prepared.location,
        architecture=transition.request.architecture,
    )
    if not transition.request.waits:
        return replace(
            build, started_at=transition.now, lost_at=_lost_at(transition.now, prepared.deadline_seconds)
        )
    previous = transition.state.build
    # A newer build inherits the queue position of the function's queued build, so that a correction does not
    # wait longer.
    since = previous.queued_at if previous and previous.is_queued else transition.now
    return replace(build, status=BuildStatus.QUEUED, queued_at=since)
