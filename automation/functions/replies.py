"""Builds the replies to events.

A reply has a status, a message for users, and fields for programs.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from automation.api_types.plans import ConfigurationChangeJson, PlanJson
from automation.events.configuration import PAYLOAD_FORMAT_1, Configuration
from automation.events.model import EventMeta, FunctionId, Notice, Reply
from automation.functions import texts
from automation.functions.commands import Command, SendReply
from automation.functions.description import describe_configuration, describe_rollout
from automation.functions.inputs import PreparedBuild
from automation.functions.plan_model import Plan
from automation.functions.state import Build, FunctionState, ReplayTest
from automation.source.languages import DOCKERFILE


class Decision(NamedTuple):
    """The next state, and the commands that lead to it."""

    state: FunctionState
    commands: tuple[Command, ...]


PLAN: Final = "plan"
"""The kind of reply to a dry run."""

REFUSED: Final = "refused"
"""The status of an image that was built and is not rolled out."""
DELETED: Final = "deleted"
ROLLED_OUT: Final = frozenset({"service_created", "updated", "rolled_back"})
"""Statuses of replies after which a new revision starts."""
STARTED: Final = "started"
HELD: Final = "held"
"""The status of a deployment that must pass a replay test."""
ACCEPTED: Final = "accepted"
"""The status of an event that the Broker has accepted. The sender does not wait for the result."""
_MAX_NAMED_SUBSCRIBERS: Final = 10
_IMAGE_REUSE_NOTE: Final = "; only the code changed, so the rest of the image is reused"


_PUBLIC_FIELDS: Final = frozenset(
    (
        *("status", "event_id", "superseded_by", "reason", "run_id", "invocation_id", "state", "trial_id"),
        *("plan_id", "gates", "expires_at", "changes", "phase_before", "phase_after"),
        *("job_name", "build_id", "image_uri", "content_hash", "runtime"),
        *("service_name", "url", "revision", "restored", "percent", "release"),
    )
)
"""Fields that describe the actual or planned outcome of an event."""


def redact(reply: Reply) -> Reply:
    """Return a reply for a sender without read permission.

    Fields other than _PUBLIC_FIELDS are kept with an empty value.
    """
    return replace(reply, message=reply.public or reply.message, fields=_redact_fields(reply.fields))


def _redact_fields(fields: Mapping[Any, object]) -> dict[str, object]:
    return {
        name: value if name in _PUBLIC_FIELDS else _empty_value(name, value) for name, value in fields.items()
    }


def _empty_value(name: str, value: object) -> object:
    if isinstance(value, Mapping):
        return _redact_fields(value) if name == "reply" else dict.fromkeys(value)
    return [] if isinstance(value, list) else None


def reply_command(meta: EventMeta, reply: Reply) -> SendReply:
    """Return the command that replies to an event."""
    return SendReply(reply=replace(reply, fields={"event_id": meta.id, **reply.fields}))


def _skip(state: FunctionState, meta: EventMeta, message: str) -> Decision:
    """Skip an event without recording it."""
    return Decision(state, (reply_command(meta, Reply(status="skipped", message=message, decided=False)),))


def _deployment_reply(state: FunctionState, status: str, summary: str, **extra_fields: object) -> Reply:
    """Reply with the newest deployment. `summary` follows the function's name."""
    deployment = state.deployment
    assert deployment is not None
    fields = {
        "service_name": state.function.name,
        "image_uri": deployment.image,
        "content_hash": deployment.content_hash,
        "build_id": deployment.build_id,
        "revision": deployment.number,
    }
    present = {key: value for key, value in fields.items() if value}
    return Reply(status=status, message=f"{state.function.label} {summary}", fields=present | extra_fields)


def _build_end_reply(
    state: FunctionState, build: Build, status: str, summary: str, **extra_fields: object
) -> Reply:
    """Reply with a build that has ended without a new revision."""
    consequence = "the function keeps running unchanged" if state.deployment else "no function was created"
    fields = {"job_name": build.job_name, "build_id": build.build_id, **extra_fields}
    return Reply(status=status, message=f"{summary}; {consequence}", fields=fields)


def outdated(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip an event that is older than the one that set the current state."""
    assert state.desired_at is not None
    return _skip(
        state, meta, f"{state.function} was already changed by a newer event ({state.desired_at.isoformat()})"
    )


def superseded_result(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip the result of a build that is not the current one."""
    message = f"this build of {state.function} is not the current one; nothing was changed"
    return _skip(state, meta, message)


def already_rolled_out(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip the result of a build that was rolled out before."""
    return Decision(
        state, (reply_command(meta, _deployment_reply(state, "skipped", "was already rolled out")),)
    )


def superseded_request(meta: EventMeta, by: EventMeta) -> Reply:
    """Reply to a build.start that a newer one replaced in the queue."""
    return Reply(
        status="superseded",
        message=f"superseded by the newer build.start {by.id}",
        fields={"event_id": meta.id, "superseded_by": by.id},
    )


def started(function: FunctionId, build: Build, joined: bool = False, reuses: bool = False) -> Reply:
    """Reply that a build is running.

    `joined` means that it was already running. `reuses` means that only the code is new.
    """
    message = "a build of the same content is in progress" if joined else "the build has started"
    return _build_in_progress_reply(function, build, STARTED, message + _IMAGE_REUSE_NOTE * reuses)


def queued(function: FunctionId, build: Build, joined: bool = False, reuses: bool = False) -> Reply:
    """Reply that a build is queued. See `started`."""
    message = (
        "a build of the same content is queued"
        if joined
        else "the build is queued until another build finishes"
    )
    return _build_in_progress_reply(function, build, "queued", message + _IMAGE_REUSE_NOTE * reuses)


def with_notes(reply: Reply, build: PreparedBuild, configuration: Configuration, *, is_new: bool) -> Reply:
    """Add notes on what was inferred from the code rather than set by the sender."""
    notes = [*([f"it serves {build.serves}"] if build.serves else []), *build.notes]
    if is_new and configuration.default_concurrency and configuration.container_concurrency is None:
        notes.append(
            "the code was written for AWS Lambda, so each instance handles one invocation at a time "
            "(to change that, set scaling.containerConcurrency)"
        )
    if is_new and build.reads_payload_format_1 and PAYLOAD_FORMAT_1 in configuration.env:
        variable = " is set to ".join(PAYLOAD_FORMAT_1)
        notes.append(f"the handler reads API Gateway's payload format 1.0, so {variable}")
    return replace(
        reply,
        message="; ".join((reply.message, *notes)),
        public=reply.public or (reply.message if notes else ""),
    )


def full_build_required(state: FunctionState, reason: str) -> Reply:
    """Reply that an image could not be reused, so a full build follows."""
    assert state.build is not None
    message = f"cannot reuse an earlier image, so a full build is required: {reason}"
    return _build_in_progress_reply(
        state.function, state.build, "queued" if state.build.is_queued else STARTED, message
    )


def _build_in_progress_reply(function: FunctionId, build: Build, status: str, message: str) -> Reply:
    if build.handler == DOCKERFILE.manifest and not build.spec.handler:
        message += (
            "; using the project's Dockerfile, because no handler was specified or detected; if its program "
            "is an HTTP server or an AWS Lambda runtime, set spec.runtime.protocol to http or lambda"
        )
    return Reply(
        status=status,
        message=message,
        fields={
            "job_name": build.job_name,
            "build_id": build.build_id,
            "image_uri": build.image,
            "content_hash": build.content_hash,
            "service_name": function.name,
            **({"runtime": build.runtime} if build.runtime else {}),
        },
    )


def already_runs(state: FunctionState) -> Reply:
    """Reply that the requested content is already deployed, whether healthy or not."""
    aside = " (CLI: use --force to rebuild)"
    if failure := state.rollout.failure if state.rollout else "":
        summary = "is already deployed with this content, but is not healthy"
        reply = _deployment_reply(state, "skipped", f"{summary}: {failure}; fix the cause{aside}")
        return replace(reply, public=f"{state.function.label} {summary}; fix the cause{aside}")
    return _deployment_reply(state, "skipped", f"is already up to date{aside}")


def service_created(state: FunctionState) -> Reply:
    """Reply that the function is being rolled out. Whether its image starts is not known yet."""
    return _deployment_reply(state, "service_created", "is being rolled out")


def awaiting_replay_test(function: FunctionId, replay_test: ReplayTest) -> Reply:
    """Reply that the rollout waits for a replay test."""
    fields: dict[str, object] = {"service_name": function.name, "trial_id": replay_test.id}
    return Reply(
        status=HELD,
        message=f"{function.label} will be rolled out after it passes its replay test",
        fields=fields,
    )


def build_failed(state: FunctionState, build: Build) -> Reply:
    """Reply that the build failed."""
    return _build_end_reply(
        state, build, "build_failed", f"the build failed ({build.reason})", reason=build.reason
    )


def image_rejected(state: FunctionState, build: Build) -> Reply:
    """Reply that the image was built but is not rolled out."""
    summary = f"the image was not rolled out ({build.message})"
    return _build_end_reply(state, build, REFUSED, summary, reason=build.reason)


def nothing_to_cancel(function: FunctionId) -> Reply:
    """Reply that there is no such build to cancel. It may have finished or not been requested yet."""
    message = (
        f"{function} has no matching queued or running build; a build.start that was sent earlier will be "
        "ignored"
    )
    return Reply(status="skipped", message=message)


def cancelled_before(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip a build.start whose build was cancelled before it arrived."""
    message = f"this build of {state.function} was cancelled before its build.start arrived"
    return _skip(state, meta, f"{message}; nothing was changed")


def rolled_back(state: FunctionState, named: int = 0) -> Reply:
    """Reply that an earlier deployment is being rolled out again. The sender may have named a copy of it."""
    assert state.deployment is not None
    number, restored = state.deployment.number, state.deployment.restored
    action = f"rolled back to revision {named or restored}" if restored else "restored"
    reply = _deployment_reply(
        state, "rolled_back", f"is being {action} as revision {number}", restored=restored
    )
    is_copy = named not in (0, restored)
    return reply.with_notes([f"revision {named} is a copy of revision {restored}"] if is_copy else [])


def already_deployed(state: FunctionState, original: int) -> Reply:
    """Reply that the requested revision is already running, perhaps under a later number."""
    is_blocked = state.replay_test and state.replay_test.is_open
    effect = "the change in its replay test is discarded" if is_blocked else "nothing was changed"
    summary = f"already runs the code and settings of revision {original}; {effect}"
    return _deployment_reply(state, "skipped", summary)


def updated(state: FunctionState) -> Reply:
    """Reply that the function is being rolled out with a new configuration."""
    summary = "is being rolled out with the new configuration; no build was needed"
    return _deployment_reply(state, "updated", summary)


def restarted(state: FunctionState) -> Reply:
    """Reply that the function's replicas are being replaced."""
    return _deployment_reply(state, "updated", "is restarting with new replicas; no build was needed")


def configured(function: FunctionId, build: Build) -> Reply:
    """Reply that the configuration is recorded for the build in progress."""
    message = f"build {build.build_id} is in progress and will be rolled out with this configuration"
    return Reply(status="updated", message=message, fields={"build_id": build.build_id})


def promoted(state: FunctionState, percent: int) -> Reply:
    """Reply with the newest deployment's traffic percentage, which applies once it is ready."""
    assert state.deployment is not None
    traffic = texts.describe_rollout_traffic(describe_rollout(state.rollout) if state.rollout else None)
    reply = _deployment_reply(state, "promoted", traffic, percent=percent)
    return replace(reply, message=f"revision {state.deployment.number} of {reply.message}")


def nothing_to_promote(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip a promotion of a function whose traffic is not split."""
    message = f"{state.function} has no canary in progress; nothing to promote"
    return _skip(state, meta, message)


def sent_by_platform(meta: EventMeta) -> Reply:
    """Skip an event that this platform sent itself."""
    message = "ignored: this platform sent the event itself"
    return Reply(status="skipped", message=message, fields={"event_id": meta.id})


def acknowledged(kind: str) -> Reply:
    """Acknowledge a notice."""
    message = f"{kind} was acknowledged; the control plane takes no action for this type"
    if kind == "parser.start":
        message += "; to run the function, send it to the Broker, or send invoke.async here"
    return Reply(status="acknowledged", message=message)


def event_published(meta: EventMeta, subscribers: Sequence[str]) -> Reply:
    """Reply to a published event. `subscribers` are the functions that its sender may know about."""
    names = " and ".join(filter(None, (", ".join(subscribers[:-1]), *subscribers[-1:]))) or "no function"
    if len(subscribers) > _MAX_NAMED_SUBSCRIBERS:
        names = f"{len(subscribers)} functions"
    if meta.dry_run:
        fields: dict[str, object] = {"takers": list(subscribers), "changes": {}, "steps": []}
        message, public = (
            f"{meta.type} would be delivered to {names}",
            f"{meta.type} would be delivered to its subscribers",
        )
        return Reply(status="planned", message=message, fields=fields, kind=PLAN, public=public)
    message, public = (
        f"{meta.type} will be delivered to {names}",
        f"{meta.type} will be delivered to its subscribers",
    )
    return Reply(status=ACCEPTED, message=message, fields={"takers": list(subscribers)}, public=public)


def planned(
    meta: EventMeta, before: FunctionState, after: FunctionState, plan: Plan, plan_id: str, reply: Reply
) -> Reply:
    """Reply to a dry run with the plan, and with the reply that the event would get."""
    configured: ConfigurationChangeJson = {
        "before": describe_configuration(before.configuration),
        "after": describe_configuration(after.configuration),
    }
    counts = ", ".join(f"{count} to {op}" for op, count in plan.counts.items()) or "no changes"
    fields: PlanJson = {
        "event_id": meta.id,
        "plan_id": plan_id,
        "phase_before": before.phase.value,
        "phase_after": after.phase.value,
        "configuration": configured if configured["before"] != configured["after"] else None,
    }
    predicted = {"status": reply.status, "message": reply.message, **reply.fields}
    return Reply(
        status="planned",
        message=f"{meta.type} would return status {reply.status}: {counts}; approve it with planid {plan_id}",
        fields={**fields, "reply": predicted, **plan.as_json()},
        kind=PLAN,
    )


def planned_notice(event: Notice) -> Reply:
    """Reply to a dry run of a notice."""
    return nothing_planned(f"{event.kind} would return status acknowledged: no changes")


def nothing_planned(message: str) -> Reply:
    """Reply to a dry run of an event that changes no function."""
    fields: PlanJson = {"summary": [], "changes": {}, "steps": []}
    return Reply(status="planned", message=message, fields=dict(fields), kind=PLAN)


def cancelled(state: FunctionState, build: Build) -> Reply:
    """Reply that a build was cancelled."""
    return _build_end_reply(state, build, "cancelled", f"build {build.build_id} was cancelled")


def deleted(function: FunctionId, present: bool) -> Reply:
    """Reply that the function is deleted."""
    message = "the function was deleted" if present else "the function does not exist"
    return Reply(status=DELETED, message=message, fields={"service_name": function.name})
