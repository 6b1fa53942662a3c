"""Processes an event that changes a function.

`process_event` loads the function's state, prepares the build context, asks the state machine for the next
state, checks the approval gates, and applies the result to the function's stack. `event_queues` calls it on a
worker thread, one event per function at a time. It keeps no state between events.
"""

import contextlib
import datetime
import io
import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from automation.builds import preparation, spans
from automation.builds.preparation import PreparedContext
from automation.builds.revision_code import RevisionCodeStore
from automation.errors import DependencyUnavailable, DeploymentRejected, InvalidEvent, PlatformError
from automation.events.build_events import REJECTED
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
    ServiceDelete,
)
from automation.function_stacks import applied_settings, records
from automation.function_stacks.records import Record
from automation.functions import (
    access,
    approval_policy,
    build_results,
    public_access,
    reused_images,
    revisions,
    rollouts,
    state_machine,
)
from automation.functions.build_forecast import after_build, with_build_completed
from automation.functions.commands import (
    ApplyStack,
    Command,
    RemoveContexts,
    RemoveStack,
    SendReply,
    StoreContext,
)
from automation.functions.inputs import (
    CodeRequest,
    EventInput,
    Observation,
    Reconcile,
    ReplayTestEnded,
    RolloutObserved,
    ServiceLost,
)
from automation.functions.program import (
    ADDRESS_TYPE,
    function_program,
    record_outputs,
    replay_test_job,
    with_url,
)
from automation.functions.replay_verdicts import Verdict
from automation.functions.replies import Decision
from automation.functions.state import Deployment, FunctionState
from automation.outbox.outbox import Outbox
from automation.periodic.periodic_tasks import map_in_context
from automation.ports import (
    BuildObserver,
    DeploymentEngine,
    ImageRegistry,
    ObjectLocation,
    ResourceGone,
    StackMoved,
)
from automation.rollouts import public_probe
from automation.settings import AutomationSettings
from automation.source.image_layers import ImageConfig, NotReplaceable, PushedImage
from automation.updates.collaborators import Collaborators, Proposal
from components import naming
from monitor.failures import Reason

_SPAN_NAMES: Final[Mapping[type[Command], str]] = {
    StoreContext: "store context",
    ApplyStack: "update stack",
    RemoveContexts: "remove contexts",
    RemoveStack: "remove stack",
}
_HANDOVER_TIME: Final = datetime.timedelta(minutes=2)
"""How long a rolling update reserves a starting revision for the replicas whose settings it has."""
_MAX_COMMAND_CHARACTERS: Final = 4000
"""Limits the command of an image, which every revision stores in the function's record."""
_LOG: Final = logging.getLogger(__name__)


def process_event(event: FunctionEvent, superseded: tuple[EventMeta, ...], deps: Collaborators) -> Reply:
    """Process one event and persist the result. Raises PlatformError.

    Processing restarts on a write conflict. A dry run stops before the first side effect. `superseded` are
    the earlier events that this one replaced in the queue.
    """
    try:
        return records.retry_on_conflict(partial(_process, event, superseded, deps), deps.system)
    except DeploymentRejected as error:
        # The deployment's sender has had its reply, and waits for the outcome in the function's record.
        build = isinstance(event, BuildComplete) and build_results.awaited_build(
            deps.state(event.function), event
        )
        if not build:
            raise
        failure = BuildFailed(
            meta=event.meta,
            function=event.function,
            reason=REJECTED,
            message=error.message,
            job_name=build.job_name,
        )
        return process_event(failure, superseded, deps)


def _process(event: FunctionEvent, superseded: tuple[EventMeta, ...], deps: Collaborators) -> Reply:
    now, meta = deps.clock(), event.meta
    with contextlib.ExitStack() as cleanup:
        # Read the function's record, and add server-side data to the request.
        with deps.tracer.span("read stack"):
            record = _read_record(event, deps)
        before = _current_state(record, now)
        event = deps.policies.admit(event, before)
        is_new, pending_approval = not before.has_handled(meta), before.pending_approval
        request = EventInput(event=event, superseded=superseded)
        if is_new:
            before, request = _enrich_request(before, request, deps)

        # Turn the event's code into a build context.
        context, notes = None, []
        if code := state_machine.code_request(before, request, now):
            context = _prepare_build_context(code, before, deps, now)
            cleanup.callback(context.close)
            if request.promotion:
                adopted = deps.policies.adopt_context(context, code, request.promotion)
                context = cleanup.enter_context(adopted)
            notes = [*context.notes, *deps.policies.admit_code(event, before)]
            request = replace(request, build=context.build)

        # Decide the function's next state.
        decision, approved = state_machine.decide(before, request, now), ""
        if not is_new and _is_copy_of_result(event, deps.settings):
            decision = Decision(
                before, tuple(each for each in decision.commands if isinstance(each, SendReply))
            )
        if is_new and isinstance(event, BuildRequest):
            public_access.require_guards(decision.state, deps.settings)
            notes += rollouts.list_canary_notes(after_build(decision.state, request, now))
        usage = cleanup.enter_context(deps.policies.reserve_quota(before, decision.state, event))
        if context and (request.promotion or _starts_new_build(before, decision)):
            cleanup.enter_context(deps.policies.reserve_storage(before, context, event))
        is_first_write = not (record.is_known or meta.dry_run) and decision.state != before
        if is_first_write and not deps.names.claim(before.function):
            raise StackMoved(f"the name {before.function.name} was claimed concurrently by another function")

        # Create a plan for a dry run or an approval gate.
        skips_gates = isinstance(event, ServiceDelete | FunctionRestart) and event.skips_gates
        has_gates = not skips_gates and deps.policies.has_gates(before.function)
        proposal = Proposal(request, before, decision, context, pending_approval, now, usage)
        if meta.dry_run:
            return deps.policies.preview(proposal).with_notes(notes)
        if is_new and (meta.plan_id or has_gates):
            decision, approved = deps.policies.apply_gates(proposal)

        # Schedule a new build: push it in process, reserve a slot, or queue it.
        pushed = None
        if context and _starts_new_build(before, decision):
            decision, pushed = _schedule_build(request, before, decision, context, deps, cleanup)

        # Execute the commands. The first failure stops execution and leaves the record unchanged.
        state = approval_policy.update_pending_approval(
            before, approval_policy.with_approval(decision.state, approved), now
        )
        if pending_approval and pending_approval.plan_id == meta.plan_id:
            state = approval_policy.record_approved_plan(state, meta)
        state = _enqueue_lifecycle_events(before, state, event, now, deps.outbox)
        if pushed:
            finished_state, result = with_build_completed(state, request, pushed_at := deps.clock(), pushed)
            state = _enqueue_lifecycle_events(
                state, approval_policy.with_approval(finished_state, ""), result, pushed_at, deps.outbox
            )
        reply = _execute_commands(decision.commands, _Change(record, state, event, now, context), deps)

        # Reply.
        assert reply is not None, "every event is answered"
        replaced = approval_policy.superseded_approval(before, state)
        return reply.with_notes([*notes, replaced.superseded_note] if replaced else notes)


def _is_copy_of_result(duplicate: FunctionEvent, settings: AutomationSettings) -> bool:
    """Whether a duplicate is the Broker's copy of a build result, as opposed to a retry of its monitor.

    The copy is published after the result has been processed completely, so it has no work to finish.
    """
    is_result = isinstance(duplicate, BuildComplete | BuildFailed)
    return is_result and settings.tenants.isolation and not duplicate.meta.is_verified_result


def process_observation(
    function: FunctionId, observation: Observation, deps: Collaborators, version: str = ""
) -> bool:
    """Apply something that the control plane observed, such as rollout status or drift.

    Returns True if the state changed. With `version`, nothing is applied unless the stack has that version.
    Raises PlatformError.
    """
    try:
        return records.retry_on_conflict(
            partial(_apply_observation, function, observation, deps, version), deps.system
        )
    except DeploymentRejected as error:
        if not isinstance(observation, ReplayTestEnded) or observation.verdict.failure:
            raise
        # The test has passed, but its change cannot be deployed. As a failure, the verdict shows why.
        return process_observation(
            function, replace(observation, verdict=Verdict(failure=error.message)), deps
        )


def _apply_observation(
    function: FunctionId, observation: Observation, deps: Collaborators, version: str
) -> bool:
    record, now = deps.names.read(function), deps.clock()
    if version and record.version != version:
        return False
    before = _current_state(record, now)
    if isinstance(observation, RolloutObserved):
        if _is_rollout_of_other_replica(record, now, deps):
            return False
        observation = public_probe.apply_public_probe(
            observation, before, deps.settings, deps.functions, deps.clock
        )
    state, commands = state_machine.decide(before, observation, now)
    if record.is_behind and not commands and isinstance(observation, RolloutObserved):
        # The Service may have a revision that is not in the record. Observations of it are ignored.
        state, commands = state_machine.decide(before, Reconcile(), now)
    elif (
        commands
        and isinstance(observation, RolloutObserved)
        and deps.rollouts.is_stale(before.function, observation)
    ):
        return False
    state = approval_policy.update_pending_approval(before, approval_policy.with_approval(state, ""), now)
    state = _enqueue_lifecycle_events(before, state, None, now, deps.outbox)
    _execute_commands(commands, _Change(record, state, None, now, None), deps)
    # Removing sent events from the outbox does not count as a change.
    return replace(state, outbox=before.outbox) != before


def _is_rollout_of_other_replica(record: Record, now: datetime.datetime, deps: Collaborators) -> bool:
    """Whether a replica with other settings has just started a revision, and is expected to record it.

    If this replica recorded it, it would replace the revision, and the two would keep undoing each other.
    """
    rollout = record.state.rollout
    is_new = rollout is not None and rollout.step_at is None and now - rollout.began_at < _HANDOVER_TIME
    return is_new and applied_settings.needs_new_instances(record, deps.settings) and deps.is_rolling_update()


def _current_state(record: Record, now: datetime.datetime) -> FunctionState:
    """Return the recorded state, adjusted for expired approvals and an interrupted update."""
    state = approval_policy.with_expiry(record.state, now)
    return rollouts.after_interruption(state, now) if record.is_behind else state


@dataclass(frozen=True)
class _Change:
    """A transition from a function's record to its next state."""

    record: Record
    state: FunctionState
    event: FunctionEvent | None
    now: datetime.datetime
    context: PreparedContext | None


def _read_record(event: FunctionEvent, deps: Collaborators) -> Record:
    """Return the function's record.

    Before a new revision is rolled out, the status of the running revision is recorded, because a later
    rollback needs it.
    """
    record = deps.names.read(event.function)
    rolls_out = isinstance(event, BuildComplete | FunctionDeploy | FunctionRestart)
    rolls_out = rolls_out or deps.settings.pushes_images
    if rolls_out and not event.meta.dry_run and rollouts.needs_observation(record.state):
        observed_at, observation = deps.clock(), deps.rollouts.observe_function(record.state.function)
        if observation and process_observation(event.function, replace(observation, at=observed_at), deps):
            return deps.names.read(event.function)
    return record


def _enrich_request(
    state: FunctionState, request: EventInput, deps: Collaborators
) -> tuple[FunctionState, EventInput]:
    """Add server-side data to the request: image digest, queue state and policies.

    Raises PlatformError.
    """
    event, settings, pending_approval = request.event, deps.settings, state.pending_approval
    meta = event.meta
    if isinstance(event, BuildFailed):
        event = _with_pod_events(event, deps.builds)
    if isinstance(event, FunctionRollback):
        event = _rebuild_if_image_missing(event, state, deps)
    if deps.images.needs_digests or deps.policies.has_gates(state.function):
        event = _pin_image_digest(event, deps.images)
    if isinstance(event, BuildComplete):
        state, event = _verify_build_result(state, event, deps.images, settings)
    config = _read_image_config(event, state, deps.images)
    if isinstance(event, BuildComplete):
        event = _with_image_command(event, state, config)
    if pending_approval and pending_approval.plan_id == meta.plan_id:  # It is no longer pending.
        state = replace(state, pending_approval=None)
    promoted = deps.policies.read_promotion(event) if isinstance(event, FunctionDeploy) else None
    queue = (
        deps.build_queue.read_for_new_build(event.function.third_party_id)
        if isinstance(event, BuildRequest) and not promoted
        else None
    )
    request = replace(
        request,
        event=event,
        promotion=promoted,
        build_queue=queue,
        waits=meta.dry_run and queue is not None,
        policy=settings.rollout,
        scan_policy=settings.scans,
        # A build's pod also runs the monitor, whose image may have only one architecture.
        architecture=settings.functions.architecture or settings.monitor_architecture,
        required_architecture=settings.functions.architecture,
        image_architecture=config.architecture if config else "",
        requested_by=pending_approval.by
        if pending_approval and pending_approval.plan_id == meta.plan_id
        else "",
    )
    return state, deps.policies.enrich(request, state)


def _with_pod_events(event: BuildFailed, builds: BuildObserver) -> BuildFailed:
    """Add the pod's Kubernetes events, unless the API server is unavailable.

    The build monitor is not allowed to read them. A Role cannot be limited to one pod's events, so each build
    would see the events of all tenants.
    """
    if not event.pod_name or event.pod_events:
        return event
    try:
        return replace(event, pod_events=builds.pod_events(event.pod_name))
    except PlatformError as error:
        log_fields = {"kl_event_id": event.meta.id, "kl_function": str(event.function)}
        _LOG.info(
            "failed to add pod events to a build result", extra={**log_fields, "kl_error": error.message}
        )
        return event


def _rebuild_if_image_missing(
    event: FunctionRollback, state: FunctionState, deps: Collaborators
) -> FunctionRollback | BuildStart:
    """Turn a rollback into a rebuild if the target image is missing from the registry."""
    if state.removed and state.deleted_at and is_image_missing(state.removed.deployment.image, deps.images):
        raise InvalidEvent(f"{state.function} was deleted and its image no longer exists: deploy it again")
    if state.deployment is None:
        return event
    with contextlib.suppress(InvalidEvent):  # the state machine rejects an invalid rollback
        target = revisions.rollback_target(state, event)
        if (
            target.content_hash
            and target.image != state.deployment.image
            and (is_image_missing(target.image, deps.images) or _can_replace_foreign(target, state, deps))
        ):
            reason = event.reason or f"the image of revision {target.number} no longer exists"
            return BuildStart.rebuild(event.meta, event.function, target.number, reason)
    return event


def _can_replace_foreign(target: Deployment, state: FunctionState, deps: Collaborators) -> bool:
    """Whether a revision was built in another registry, such as that of a lost region, and has its code."""
    if target.image.startswith(f"{deps.settings.registry}/"):
        return False
    return target.content_hash in RevisionCodeStore(deps.store, deps.settings).available(state.function)


def is_image_missing(image: str, images: ImageRegistry) -> bool:
    """True only if the registry confirms it. An unreachable registry must not block a rollback."""
    try:
        return images.has_image(image) is False
    except PlatformError:
        return False


def _pin_image_digest(event: FunctionEvent, images: ImageRegistry) -> FunctionEvent:
    """Resolve the image tag to a digest if possible. An approval then covers exactly one image."""

    def digest_of(image: str) -> str:
        pushed = images.find(image)
        return pushed.digest if pushed else ""

    if isinstance(event, FunctionDeploy) and event.image and "@" not in event.image:
        digest = digest_of(event.image)
        return replace(event, image=f"{event.image}@{digest}") if digest else event
    if isinstance(event, BuildComplete) and not event.image_digest:
        return replace(event, image_digest=digest_of(event.image_uri))
    return event


def _verify_build_result(
    state: FunctionState, event: BuildComplete, images: ImageRegistry, settings: AutomationSettings
) -> tuple[FunctionState, BuildComplete]:
    """Take the digest from the registry, because a build result may name any digest.

    If the registry cannot confirm the image, the build's approval does not cover it. Raises
    DependencyUnavailable, also if the image is not in the registry yet.
    """
    build = build_results.awaited_build(state, event)
    if build is None:
        return state, event
    pushed = images.find(build.image)
    if pushed is None:  # the local platform has no registry
        return (state if settings.environment == "local" else replace(state, approved="")), event
    if not pushed.digest:
        raise DependencyUnavailable(f"image {build.image} is not in the registry yet; resend the result")
    size = pushed.image_bytes or event.image_bytes
    return state, replace(event, image_digest=pushed.digest, image_bytes=size)


def _read_image_config(
    event: FunctionEvent, state: FunctionState, images: ImageRegistry
) -> ImageConfig | None:
    """Return the configuration of the image that an event would roll out, unless its build says enough.

    Raises DependencyUnavailable.
    """
    if isinstance(event, BuildComplete):
        build = build_results.awaited_build(state, event)
        is_known = build and build.architecture and (build.proxy is None or build.proxy.program)
        if not is_known and (build or not build_results.names_build(event)):
            image = build.image if build else event.image_uri
            return images.read_config(build_results.image_by_digest(image, event.image_digest))
    return images.read_config(event.image) if isinstance(event, FunctionDeploy) and event.image else None


def _with_image_command(
    event: BuildComplete, state: FunctionState, config: ImageConfig | None
) -> BuildComplete | BuildFailed:
    """Add the command that a build's proxy must start, or turn the result into a failure if there is none.

    A base image may define the command, so only the built image has it.
    """
    build = build_results.awaited_build(state, event)
    if build is None or build.proxy is None or build.proxy.program:
        return event
    command = config.command if config and event.image_digest else None
    if command and sum(map(len, command)) + len(command) <= _MAX_COMMAND_CHARACTERS:
        return replace(event, image_command=command)
    message = (
        "the control plane cannot read the image's command from the registry; set spec.runtime.command"
        if command is None
        else f"the image needs a CMD or an ENTRYPOINT of at most {_MAX_COMMAND_CHARACTERS} characters; add "
        "one to the Dockerfile's last stage"
    )
    return BuildFailed(
        meta=event.meta,
        function=event.function,
        reason=Reason.DOCKERFILE,
        message=message,
        job_name=build.job_name,
    )


def _prepare_build_context(
    code: CodeRequest, state: FunctionState, deps: Collaborators, now: datetime.datetime
) -> PreparedContext:
    """Prepare the build context, and look up an image that differs only in its code."""
    with deps.tracer.span("prepare context"):
        prepared = preparation.prepare(code, deps.store, deps.settings, deps.wrappers, deps.images)
    base_hash = prepared.build.base_layers_hash
    if base_hash and not reused_images.is_reusable(state.built, base_hash, now):
        with deps.tracer.span("find image"):
            reusable_image = deps.built_images.find(state.function.third_party_id, base_hash)
        return replace(prepared, build=replace(prepared.build, similar_image=reusable_image))
    return prepared


def _starts_new_build(before: FunctionState, decision: Decision) -> bool:
    build, previous = decision.state.build, before.build
    return build is not None and build.is_live and (previous is None or previous.job_name != build.job_name)


def _schedule_build(
    request: EventInput,
    before: FunctionState,
    decision: Decision,
    context: PreparedContext,
    deps: Collaborators,
    cleanup: contextlib.ExitStack,
) -> tuple[Decision, PushedImage | None]:
    """Push a code-only layer in process if possible. Otherwise reserve a slot or queue the build.

    Returns the decision and the pushed image, if any. If the image cannot be reused, it is built in full.
    """
    state, commands = decision
    if deps.settings.pushes_images and reused_images.is_small(state, _archive_size(context)):
        try:
            with deps.tracer.span("push image"):
                pushed = _push_code_layer(state, context, deps.images)
            return Decision(reused_images.mark_pushed_in_process(state), commands), pushed
        except (NotReplaceable, PlatformError) as error:
            extra = {"kl_function": str(state.function), "kl_error": str(error)}
            _LOG.warning("cannot reuse an image; falling back to a full build", extra=extra)
            assert request.build
            full_build = replace(
                request.build, in_full=True, needs_full_build=isinstance(error, NotReplaceable)
            )
            request = replace(request, build=full_build)
            state, commands = state_machine.decide(before, request, deps.clock())
    assert state.build
    small = state.reuse is not None and not reused_images.compiler_tag(state)
    slot = deps.build_slots.reserve(state.function, state.build.job_name, small=small)
    if queue := cleanup.enter_context(slot):
        request = replace(request, build_queue=queue, waits=True)
        return state_machine.decide(before, request, deps.clock()), None
    return Decision(state, commands), None


def _push_code_layer(state: FunctionState, context: PreparedContext, images: ImageRegistry) -> PushedImage:
    assert state.build
    assert state.reuse
    images.ensure_repositories()
    return images.push_code(state.build.image, state.reuse.image, context.archive)


def _archive_size(context: PreparedContext) -> int:
    size = context.archive.seek(0, io.SEEK_END)
    context.archive.seek(0)
    return size


def _enqueue_lifecycle_events(
    before: FunctionState,
    after: FunctionState,
    event: FunctionEvent | None,
    now: datetime.datetime,
    outbox: Outbox | None,
) -> FunctionState:
    """Add this change's lifecycle events to the outbox. They are sent once it is recorded."""
    return outbox.add_events(before, after, event, now) if outbox else after


def _execute_commands(commands: Sequence[Command], change: _Change, deps: Collaborators) -> Reply | None:
    """Execute the commands in order and return the reply, if any."""
    reply = None
    for command in commands:
        if isinstance(command, SendReply):
            reply = with_url(command.reply, change.state, deps.settings)
            continue
        with deps.tracer.span(_SPAN_NAMES[type(command)]):
            if isinstance(command, ApplyStack):
                _update_stack(command, change, deps)
            elif isinstance(command, RemoveStack):
                deps.names.claim(change.state.function)  # An earlier release has not claimed it.
                deps.stacks.remove(change.record.stack, expect=change.record.version)
            elif isinstance(command, StoreContext):
                assert change.context, "a build context must be prepared before it is stored"
                deps.images.ensure_repositories()
                deps.store.put_context(command.key, change.context.archive)
            elif command.key:
                deps.store.remove_context(command.key)
            else:
                _remove_contexts(change.record.state, deps)
    return reply


def _remove_contexts(deleted: FunctionState, deps: Collaborators) -> None:
    """Remove the uploaded code and the build contexts that a function had when it was deleted.

    Other contexts are retained, because another replica may already have stored the context of the next
    build. So are other uploads, if the bucket may be another environment's.
    """
    function, store, bucket = deleted.function, deps.store, deps.settings.context_bucket
    ids = function.third_party_id, function.parser_id
    hashes = deleted.content_hashes | {str(handled.fields.get("content_hash")) for handled in deleted.handled}
    known_keys = {naming.context_key(*ids, content_hash) for content_hash in hashes}
    known_keys |= {deleted.build.context_key} if deleted.build else set()
    sources = (deleted.build, *(deployment.origin for deployment in deleted.deployments))
    known_keys |= {source.location.removeprefix(f"s3://{bucket}/") for source in sources if source}
    folder = ObjectLocation(bucket=bucket, key=naming.context_folder(*ids))
    for key in sorted(store.keys(folder)):
        if key not in known_keys and (naming.is_context_key(key) or not deps.policies.owns_context_bucket()):
            continue
        build = deps.state(function).build
        if build is None or build.context_key != key:  # otherwise the same code is being built again
            store.remove_context(key)


def _close_address_first(
    change: _Change, message: str, stacks: DeploymentEngine, settings: AutomationSettings
) -> str:
    """Delete the DomainMapping if the change closes the public address. Return the stack's version.

    The next revision may not protect the address, so no other object changes while the mapping exists. If the
    function becomes private, that is recorded here, so that an interrupted update leaves the address closed.
    """
    record = change.record
    if not record.has_address or public_access.public_url(change.state, settings):
        return record.version
    stays_public = change.state.configuration.public is not None
    recorded = record_outputs(record.state if stays_public else access.made_private(record.state), settings)
    write_options = {"expect": record.version, "message": f"{message}; removing the public address first"}
    return stacks.withdraw(record.stack, ADDRESS_TYPE, recorded, **write_options).version


def _replaces_instances(command: ApplyStack, change: _Change, deps: Collaborators) -> bool:
    """Whether an update of the objects gives a deployment that already runs another Knative revision."""
    if change.state.deployment is None or change.state.is_stopped or change.record.state.is_stopped:
        return False
    record = change.record
    return applied_settings.needs_new_instances(record, deps.settings) or applied_settings.reverts_template(
        record, change.state, deps.settings, restores_drift=command.restore
    )


def _update_stack(command: ApplyStack, change: _Change, deps: Collaborators) -> None:
    """Update the function's stack to the next state, and notify the observers."""
    # Plans and lifecycle events are derived before this, so they describe only what was requested.
    if not command.records:
        change = replace(
            change, state=deps.policies.apply_suspension(change.record.state, change.state, change.now)
        )
    replaces_instances = not command.records and _replaces_instances(command, change, deps)
    if replaces_instances:
        replaced = rollouts.replace_instances(change.state, change.now, deps.settings.rollout)
        change = replace(change, state=replaced)
    record, state, settings = change.record, change.state, deps.settings
    if state.replay_test and state.replay_test.is_running and state.replay_test != record.state.replay_test:
        # The Job is created first, so that a recorded replay test always has one.
        deps.jobs.create(replay_test_job(state, settings))
    for observer in deps.observers:
        observer.before(record.state, state)
    write_options = {"expect": record.version, "message": command.message}
    if command.records:
        deps.stacks.record(record.stack, record_outputs(state, settings), **write_options)
    else:
        write_options["expect"] = _close_address_first(change, command.message, deps.stacks, settings)
        has_old_instances = applied_settings.has_old_instances(
            record.snapshot.outputs, state, replaces_instances=replaces_instances
        )
        program = function_program(state, settings, record.state, has_old_instances=has_old_instances)
        try:
            deps.stacks.up(record.stack, program, **write_options, restore=command.restore)
        except ResourceGone:
            process_observation(state.function, ServiceLost(), deps)
            raise
    with deps.system.executor(len(deps.observers), "observer") as pool:
        map_in_context(
            pool, lambda observer: observer.after(record.state, state, change.event), deps.observers
        )
    spans.record_spans(deps.tracer, record.state, state, change.event, change.now)
    if deps.outbox:
        deps.outbox.schedule_recorded(record.stack, state)
