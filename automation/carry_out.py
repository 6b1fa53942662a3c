"""Carries out an event that changes a function: `carry_out` is the whole way, from the record to the answer.

Runs in worker threads. Nothing of a function is kept between two events.
"""

import contextlib
import datetime
import io
import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from automation import planning, public_probe
from automation.builds import history, preparation
from automation.builds.preparation import Prepared
from automation.compat import replicas
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError
from automation.events.model import (
    BuildComplete,
    BuildFailed,
    BuildRequest,
    BuildStart,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
    FunctionRestart,
    FunctionRollback,
    Reply,
)
from automation.function_stacks import records
from automation.function_stacks.records import Record
from automation.functions import (
    access,
    approvals,
    builds,
    public,
    reused_images,
    revisions,
    rollouts,
    state_machine,
)
from automation.functions.program import ADDRESS_TYPE, function_program, outputs, trial_job, with_url
from automation.functions.replies import Decision
from automation.functions.state import (
    ApplyStack,
    CodeRequest,
    Command,
    FunctionState,
    InternalStimulus,
    Reconcile,
    RemoveContexts,
    RemoveStack,
    Requested,
    RolloutObserved,
    SendReply,
    ServiceLost,
    StoreContext,
)
from automation.functions.state_machine import ended
from automation.parts import Parts
from automation.ports import ResourceGone, Source
from automation.source.image_layers import NotReplaceable, Pushed
from components import naming
from components.manifests.function import WEB

_SPANS: Final[Mapping[type[Command], str]] = {
    StoreContext: "store context",
    ApplyStack: "update stack",
    RemoveContexts: "remove contexts",
    RemoveStack: "remove stack",
}
_LOG: Final = logging.getLogger(__name__)


def carry_out(event: FunctionEvent, superseded: tuple[EventMeta, ...], parts: Parts) -> Reply:
    """Carry out an event; once this returns, its result is recorded. Raises PlatformError.

    A dry run goes the same way up to the first effect. If the function's stack has changed meanwhile, the way
    begins again. `superseded` are earlier events that this one has replaced in the queue.
    """
    return records.retry(partial(_process, event, superseded, parts), parts.system)


def _process(event: FunctionEvent, superseded: tuple[EventMeta, ...], parts: Parts) -> Reply:
    now, meta = parts.clock(), event.meta
    with contextlib.ExitStack() as held:
        # Read the function's record, and what the event's sender cannot know.
        with parts.tracer.span("read stack"):
            record = _read(event, parts)
        before = _present_state(record, now)
        is_new, waiting = not before.knows(meta), before.parked
        request = Requested(event=event, superseded=superseded)
        if is_new:
            before, request = _completed(before, request, parts)

        # Prepare: the code that the event brings or names becomes a build context.
        context = None
        if code := state_machine.code_request(before, request, now):
            context = _prepared(code, before, parts, now)
            held.callback(context.close)
            if context.build.handler.startswith(WEB) and not meta.dry_run:
                replicas.require_web_application_support(parts.services)
            request = replace(request, build=context.build)

        # Decide what the function becomes.
        decision, approved = state_machine.decide(before, request, now), ""
        if is_new and isinstance(event, BuildRequest):
            public.require_guards(decision.state, parts.settings)
        if is_new:
            public.require_room(before, decision.state, parts.settings, parts.directory.summaries)

        # Plan, for those who want to see it first, or have to agree.
        if meta.dry_run or (is_new and (meta.plan_id or parts.gates.rules_for(before.function))):
            plan = planning.Planned(request, before, decision, context, waiting, parts, now)
            if meta.dry_run:
                return plan.answer()
            decision, approved = planning.judged(plan, decision, now)

        # A new build gets its place: here if only code is new, in a free slot, or in the queue.
        pushed = None
        if context and _begins(before, decision):
            decision, pushed = _placed(request, before, decision, context, parts, held)

        # Carry out, record and tell: the first failure ends that, and the record stays as it was.
        state = approvals.after(before, approvals.with_approval(decision.state, approved), now)
        state = _with_events(before, state, event, now, parts)
        if pushed:
            end, result = ended(state, request, later := parts.clock(), pushed)
            state = _with_events(state, approvals.with_approval(end, ""), result, later, parts)
        reply = _carried_out(decision.commands, _Change(record, state, event, now, context), parts)

        # Answer.
        assert reply is not None, "every event is answered"
        replaced = approvals.replaced(before, state)
        return reply.with_notes([replaced.replaced_note] if replaced else [])


def apply(function: FunctionId, stimulus: InternalStimulus, parts: Parts, version: str = "") -> bool:
    """Apply what the service has seen itself; return whether the state has changed. Raises PlatformError.

    With `version`, nothing is applied unless the stack has this version.
    """
    return records.retry(partial(_apply, function, stimulus, parts, version), parts.system)


def _apply(function: FunctionId, stimulus: InternalStimulus, parts: Parts, version: str) -> bool:
    record, now = records.read(parts.stacks, function), parts.clock()
    if version and record.version != version:
        return False
    before = _present_state(record, now)
    if isinstance(stimulus, RolloutObserved):
        stimulus = public_probe.probed(stimulus, before, parts)
    state, commands = state_machine.decide(before, stimulus, now)
    if record.is_behind and not commands and isinstance(stimulus, RolloutObserved):
        # The Service may have a revision that the record does not know, and no observation of that counts.
        state, commands = state_machine.decide(before, Reconcile(), now)
    elif commands and isinstance(stimulus, RolloutObserved) and parts.rollouts.is_stale(function, stimulus):
        return False
    state = approvals.after(before, approvals.with_approval(state, ""), now)
    state = _with_events(before, state, None, now, parts)
    _carried_out(commands, _Change(record, state, None, now, None), parts)
    # Removing sent events from the outbox is no change.
    return replace(state, outbox=before.outbox) != before


def _present_state(record: Record, now: datetime.datetime) -> FunctionState:
    """Return the state to decide on: the recorded one, allowing for time and for an unfinished update."""
    state = approvals.with_expiry(record.state, now)
    return rollouts.after_interruption(state, now) if record.is_behind else state


@dataclass(frozen=True)
class _Change:
    """What is carried out: from a function's record to its next state."""

    record: Record
    state: FunctionState
    event: FunctionEvent | None
    now: datetime.datetime
    context: Prepared | None


def _read(event: FunctionEvent, parts: Parts) -> Record:
    """Return the function's record.

    Before a new revision is rolled out, the status of the running one is recorded: a later rollback needs it.
    """
    record = records.read(parts.stacks, event.function)
    rolls_out = isinstance(event, BuildComplete | FunctionDeploy | FunctionRestart)
    rolls_out = rolls_out or parts.settings.pushes_images
    if rolls_out and not event.meta.dry_run and rollouts.wants_a_look(record.state):
        at, seen = parts.clock(), parts.rollouts.look(event.function)
        if seen and apply(event.function, replace(seen, at=at), parts):
            return records.read(parts.stacks, event.function)
    return record


def _completed(state: FunctionState, request: Requested, parts: Parts) -> tuple[FunctionState, Requested]:
    """Return the state and the request with what the event's sender cannot know. Raises PlatformError."""
    event, settings, waiting = request.event, parts.settings, state.parked
    meta = event.meta
    if isinstance(event, BuildFailed):
        event = _with_pod_events(event, parts)
    if isinstance(event, FunctionDeploy) and not meta.dry_run:
        replicas.require_spec_support(event, parts.services)
    if isinstance(event, FunctionRollback):
        event = _with_image(event, state, parts)
    if parts.gates.rules_for(state.function):
        event = _by_digest(event, parts)
    if isinstance(event, BuildComplete):
        state, event = _as_pushed(state, event, parts)
    if meta.plan_id:  # the plan that it approves waits no more
        state = replace(state, parked=None)
    queue = (
        parts.build_queue.limiting(event.function.third_party_id) if isinstance(event, BuildRequest) else None
    )
    durable = isinstance(event, FunctionDeploy) and event.configuration.durable
    may_forget = len(state.previous) >= revisions.KEPT and state.may_have_runs
    return state, replace(
        request,
        event=event,
        not_durable=parts.not_durable() if durable else "",
        build_queue=queue,
        waits=meta.dry_run and queue is not None,
        policy=settings.rollout,
        differing_calls=parts.gates.differing_calls(state.function),
        scan_policy=settings.scans,
        architecture=settings.functions.architecture,
        parked_by=waiting.by if waiting and waiting.plan_id == meta.plan_id else "",
        awaited=parts.open_runs.revisions(state.function) if may_forget else frozenset(),
    )


def _with_pod_events(event: BuildFailed, parts: Parts) -> BuildFailed:
    """Add the pod's Kubernetes events, unless the API server does not answer.

    The build's monitor may not read them: a Role cannot be limited to one pod's events, and each build would
    see those of all third parties.
    """
    if not event.pod_name or event.pod_events:
        return event
    try:
        return replace(event, pod_events=parts.builds.pod_events(event.pod_name))
    except PlatformError as error:
        about = {"kl_event_id": event.meta.id, "kl_function": str(event.function)}
        _LOG.info("failed to add pod events to a build result", extra={**about, "kl_error": error.message})
        return event


def _with_image(event: FunctionRollback, state: FunctionState, parts: Parts) -> FunctionRollback | BuildStart:
    """Return a rollback; if its image is gone, a build of the code that ran then."""
    if state.removed and state.deleted_at and _lacks(state.removed.deployment.image, parts):
        raise InvalidEvent(f"{state.function} was deleted and its image no longer exists: deploy it again")
    if state.deployment is None:
        return event
    with contextlib.suppress(InvalidEvent):  # refusing a rollback is left to the decision
        target = revisions.target_of(state, event)
        if target.content_hash and target.image != state.deployment.image and _lacks(target.image, parts):
            reason = event.reason or f"the image of revision {target.number} no longer exists"
            return BuildStart.again(event.meta, event.function, target.number, reason)
    return event


def _lacks(image: str, parts: Parts) -> bool:
    """Return whether an image is known to be gone: a registry that is away holds up no rollback."""
    try:
        return parts.images.has(image) is False
    except PlatformError:
        return False


def _by_digest(event: FunctionEvent, parts: Parts) -> FunctionEvent:
    """Return an event that names an image by its tag with the digest, as far as the registry tells.

    So who approves the event approves that image, whatever is pushed to the tag later.
    """

    def digest_of(image: str) -> str:
        found = parts.images.find(image)
        return found.digest if found else ""

    if isinstance(event, FunctionDeploy) and event.image and "@" not in event.image:
        digest = digest_of(event.image)
        return replace(event, image=f"{event.image}@{digest}") if digest else event
    if isinstance(event, BuildComplete) and not event.image_digest:
        return replace(event, image_digest=digest_of(event.image_uri))
    return event


def _as_pushed(
    state: FunctionState, event: BuildComplete, parts: Parts
) -> tuple[FunctionState, BuildComplete]:
    """Name the image of a build that has ended as the registry does: anybody may send its result.

    Where the registry does not tell the service, what was approved with the build covers no image. Raises
    DependencyUnavailable, also if the image is not there yet.
    """
    build = builds.awaited(state, event)
    if build is None:
        return state, event
    found = parts.images.find(build.image)
    if found is None:  # the local platform has no registry
        return (state if parts.settings.environment == "local" else replace(state, approved="")), event
    if not found.digest:
        raise DependencyUnavailable(f"image {build.image} is not in the registry yet; resend the result")
    size = found.image_bytes or event.image_bytes
    return state, replace(event, image_digest=found.digest, image_bytes=size)


def _prepared(code: CodeRequest, state: FunctionState, parts: Parts, now: datetime.datetime) -> Prepared:
    """Return the build context of an event's code, and an image that differs from it in its code only."""
    with parts.tracer.span("prepare context"):
        found = preparation.prepare(code, parts.store, parts.settings, parts.wrappers, parts.images)
    below = found.build.below_code
    if below and not reused_images.is_like(state.built, below, now):
        with parts.tracer.span("find image"):
            alike = parts.built_images.find(state.function.third_party_id, below)
        return replace(found, build=replace(found.build, alike=alike))
    return found


def _begins(before: FunctionState, decision: Decision) -> bool:
    """Whether a decision begins a build."""
    build, known = decision.state.build, before.build
    return build is not None and build.is_live and (known is None or known.job_name != build.job_name)


def _placed(
    request: Requested,
    before: FunctionState,
    decision: Decision,
    context: Prepared,
    parts: Parts,
    held: contextlib.ExitStack,
) -> tuple[Decision, Pushed | None]:
    """Return the decision on a new build, and its image if that could be pushed here.

    An image that cannot be reused after all is built in full. Without a free slot the build waits.
    """
    state, commands = decision
    if parts.settings.pushes_images and reused_images.is_small(state, _size(context)):
        try:
            with parts.tracer.span("push image"):
                pushed = _push(state, context, parts)
            return Decision(reused_images.by_service(state), commands), pushed
        except (NotReplaceable, PlatformError) as error:
            extra = {"kl_function": str(state.function), "kl_error": str(error)}
            _LOG.warning("cannot reuse an image; falling back to a full build", extra=extra)
            assert request.build
            full = replace(request.build, in_full=True, unfit=isinstance(error, NotReplaceable))
            request = replace(request, build=full)
            state, commands = state_machine.decide(before, request, parts.clock())
    assert state.build
    small = state.reuse is not None and not reused_images.compiler(state)
    slot = parts.build_slots.reserved(state.function, state.build.job_name, small=small)
    if queue := held.enter_context(slot):
        request = replace(request, build_queue=queue, waits=True)
        return state_machine.decide(before, request, parts.clock()), None
    return Decision(state, commands), None


def _push(state: FunctionState, context: Prepared, parts: Parts) -> Pushed:
    assert state.build
    assert state.reuse
    parts.images.make_ready()
    return parts.images.push_code(state.build.image, state.reuse.image, context.archive)


def _size(context: Prepared) -> int:
    size = context.archive.seek(0, io.SEEK_END)
    context.archive.seek(0)
    return size


def _with_events(
    before: FunctionState,
    after: FunctionState,
    event: FunctionEvent | None,
    now: datetime.datetime,
    parts: Parts,
) -> FunctionState:
    """Return the next state with the events that tell of the change, to be sent once it is recorded."""
    return parts.outbox.note(before, after, event, now) if parts.outbox else after


def _carried_out(commands: Sequence[Command], change: _Change, parts: Parts) -> Reply | None:
    """Carry out commands in order; return the reply if there is one."""
    reply = None
    for command in commands:
        if isinstance(command, SendReply):
            reply = with_url(command.reply, change.state, parts.settings)
            continue
        with parts.tracer.span(_SPANS[type(command)]):
            if isinstance(command, ApplyStack):
                _update(command, change, parts)
            elif isinstance(command, RemoveStack):
                parts.stacks.remove(change.record.stack, expect=change.record.version)
            elif isinstance(command, StoreContext):
                assert change.context, "a build context must be prepared before it is stored"
                parts.images.make_ready()
                parts.store.put_context(command.key, change.context.archive)
            elif command.key:
                parts.store.remove_context(command.key)
            else:
                _remove_contexts(change.record.state, parts)
    return reply


def _remove_contexts(deleted: FunctionState, parts: Parts) -> None:
    """Remove the uploaded code and the build contexts that a function had when it was deleted.

    Another replica may already have stored the context of the next build, so other contexts stay.
    """
    function = deleted.function
    ids = function.third_party_id, function.parser_id
    hashes = deleted.content_hashes | {str(one.fields.get("content_hash")) for one in deleted.handled}
    known = {naming.context_key(*ids, one) for one in hashes}
    known |= {deleted.build.context_key} if deleted.build else set()
    folder = Source(bucket=parts.settings.context_bucket, key=naming.context_folder(*ids))
    for key in sorted(parts.store.keys(folder)):
        if naming.is_context_key(key) and key not in known:
            continue
        build = parts.state(function).build
        if build is None or build.context_key != key:  # else the same code is being built again
            parts.store.remove_context(key)


def _close_address_first(change: _Change, message: str, parts: Parts) -> str:
    """Delete the DomainMapping if the change closes the public address. Return the stack's version.

    The next revision may not protect the address, so no other object changes while the mapping exists. If
    the function becomes private, that is recorded here: an interrupted update leaves the address closed.
    """
    record, settings = change.record, parts.settings
    if not record.has_address or public.url(change.state, settings):
        return record.version
    stays_public = change.state.configuration.public is not None
    recorded = outputs(record.state if stays_public else access.made_private(record.state), settings)
    said = {"expect": record.version, "message": f"{message}; removing the public address first"}
    return parts.stacks.withdraw(record.stack, ADDRESS_TYPE, recorded, **said).version


def _update(command: ApplyStack, change: _Change, parts: Parts) -> None:
    """Bring the function's stack to its next state, and tell those who keep something of that."""
    record, state, settings = change.record, change.state, parts.settings
    if state.trial and state.trial.is_running and state.trial != record.state.trial:
        parts.jobs.create(trial_job(state, settings))  # first: a trial that is recorded has its Job
    for each in parts.observers:
        each.before(record.state, state)
    said = {"expect": record.version, "message": command.message}
    if command.records:
        parts.stacks.record(record.stack, outputs(state, settings), **said)
    else:
        said["expect"] = _close_address_first(change, command.message, parts)
        program = function_program(state, settings, record.state)
        try:
            parts.stacks.up(record.stack, program, **said, restore=command.restore)
        except ResourceGone:
            apply(state.function, ServiceLost(), parts)
            raise
    for each in parts.observers:
        each.after(record.state, state, change.event)
    history.record_spans(parts.tracer, record.state, state, change.event, change.now)
    if parts.outbox:
        parts.outbox.recorded(record.stack, state)
