"""Transitions of builds: started, queued, cancelled, superseded. Pure."""

import datetime
from dataclasses import replace
from typing import Final, TypeGuard

from automation.errors import InvalidEvent, Saturated
from automation.events.model import BuildCancel, BuildRequest, BuildStart, FunctionDeploy
from automation.functions import replies, reused_images
from automation.functions.replies import Decision
from automation.functions.rollouts import configured, handler_of, reconfigured
from automation.functions.state import (
    ApplyStack,
    Build,
    BuildAdmitted,
    BuildStatus,
    Cancellation,
    CodeRequest,
    Deployment,
    FunctionState,
    PreparedBuild,
    StoreContext,
)
from automation.functions.transition import Transition
from components import naming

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
    if transition.outdated:
        return replies.outdated(state, transition.meta)
    if _cancelled_before(state, transition.build_request):
        return replies.cancelled_before(state, transition.meta)
    prepared = transition.request.build
    assert prepared is not None, "the code is read before the decision"
    state = replace(configured(transition, prepared.event), handler=prepared.named)
    state = replace(state, wary=_wary(state, prepared.content_hash))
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
    store = StoreContext(cause=transition.meta.id, key=prepared.context_key)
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
        return state, ()
    begun = replace(
        build,
        status=BuildStatus.RUNNING,
        started_at=transition.now,
        lost_at=_lost_at(transition.now, turn.deadline_seconds),
    )
    apply = ApplyStack(cause=turn.job_name, message=f"{turn.job_name}: its turn has come")
    return replace(state, build=begun), (apply,)


def cancel(transition: Transition) -> Decision:
    """Cancel the queued or running build, and remove its Job; the running function is not changed.

    Without such a build the cancellation is recorded: its build.start may arrive later.
    """
    event, state = transition.event(BuildCancel), transition.state
    build = state.build
    if transition.outdated:
        return replies.outdated(state, event.meta)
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
        raise InvalidEvent(f"{state.function} has had no build that could be tried again; send build.start")
    if lost := state.numbered(event.revision):
        if lost.build_id == build.build_id:
            event = replace(event, language=build.language or None, runtime=build.runtime or None)
        return replace(code, event=event, repeated=_build_of(lost, build))
    if event.build_id not in (None, build.build_id):
        said = f"build_id: {event.build_id!r} is not the latest build of {state.function}"
        raise InvalidEvent(
            f"{said}, which is {build.build_id!r}; only that one can be tried again", public=said
        )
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


def _wary(state: FunctionState, prepared: str) -> tuple[str, ...]:
    """Return the hashes of images with a wrapper as of now, without those that cannot run any more."""
    needed = state.content_hashes | ({state.build.content_hash} if state.build else set())
    return (*(one for one in state.wary if one in needed and one != prepared), prepared)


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
        architecture=transition.architecture,
    )
    if not transition.request.waits:
        return replace(
            build, started_at=transition.now, lost_at=_lost_at(transition.now, prepared.deadline_seconds)
        )
    older = transition.state.build
    # A newer build of the function takes the queued one's place, so that a correction costs no waiting time.
    since = older.queued_at if older and older.is_queued else transition.now
    return replace(build, status=BuildStatus.QUEUED, queued_at=since)
