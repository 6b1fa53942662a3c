"""Replies to events. Pure.

A reply has the contract's status, a sentence for people and fields for programs.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from automation.events.configuration import HANDLER_EVENT, MIXED, Configuration
from automation.events.model import EventMeta, FunctionId, Notice, Reply
from automation.functions import texts
from automation.functions.description import configuration, rollout
from automation.functions.plans import Plan
from automation.functions.state import (
    Build,
    Command,
    FunctionState,
    PreparedBuild,
    SendReply,
    Trial,
)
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
"""The status of a deployment that has to pass a trial."""
ACCEPTED: Final = "accepted"
"""The status of what the Broker has: the sender does not wait for its end."""
_WITHOUT_A_BUILD: Final = "; only the code changed, so the rest of the image is reused"


_PUBLIC: Final = frozenset(
    (
        *("status", "event_id", "superseded_by", "reason", "run_id", "invocation_id", "state", "trial_id"),
        *("plan_id", "gates", "expires_at", "changes", "phase_before", "phase_after"),
        *("job_name", "build_id", "image_uri", "content_hash", "runtime"),
        *("service_name", "url", "revision", "restored", "percent"),
    )
)
"""Fields that say what became of an event, or would become of it."""


def public(reply: Reply) -> Reply:
    """Return a reply for a sender who may not read what the platform knows of a function.

    Other fields than _PUBLIC stay, without a value.
    """
    return replace(reply, message=reply.public or reply.message, fields=_public(reply.fields))


def _public(fields: Mapping[Any, object]) -> dict[str, object]:
    return {name: value if name in _PUBLIC else _emptied(name, value) for name, value in fields.items()}


def _emptied(name: str, value: object) -> object:
    if isinstance(value, Mapping):
        return _public(value) if name == "reply" else dict.fromkeys(value)
    return [] if isinstance(value, list) else None


def reply_command(meta: EventMeta, reply: Reply) -> SendReply:
    """Return the command that answers an event."""
    return SendReply(reply=replace(reply, fields={"event_id": meta.id, **reply.fields}))


def _undecided(state: FunctionState, meta: EventMeta, message: str) -> Decision:
    """Skip an event without a record of it."""
    return Decision(state, (reply_command(meta, Reply(status="skipped", message=message, decided=False)),))


def _of_deployment(state: FunctionState, status: str, said: str, **more: object) -> Reply:
    """Answer with the newest deployment; `said` follows the function's name."""
    deployment, name = state.deployment, state.function.name
    assert deployment is not None
    fields = {
        "service_name": name,
        "image_uri": deployment.image,
        "content_hash": deployment.content_hash,
        "build_id": deployment.build_id,
        "revision": deployment.number,
    }
    known = {key: value for key, value in fields.items() if value}
    return Reply(status=status, message=f"{name} {said}", fields=known | more)


def _of_end(state: FunctionState, build: Build, status: str, said: str, **more: object) -> Reply:
    """Answer with a build that has ended without a new revision."""
    rest = "the function keeps running unchanged" if state.deployment else "no function was created"
    fields = {"job_name": build.job_name, "build_id": build.build_id, **more}
    return Reply(status=status, message=f"{said}; {rest}", fields=fields)


def outdated(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip an event that is older than the one that decided."""
    assert state.desired_at is not None
    return _undecided(
        state, meta, f"{state.function} was already changed by a newer event ({state.desired_at.isoformat()})"
    )


def superseded_result(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip the result of a build that is not the current one."""
    message = f"this build of {state.function} is not the current one; nothing was changed"
    return _undecided(state, meta, message)


def already_rolled_out(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip the result of a build that was rolled out before."""
    return Decision(state, (reply_command(meta, _of_deployment(state, "skipped", "was already rolled out")),))


def superseded_request(meta: EventMeta, by: EventMeta) -> Reply:
    """Answer a build.start that a newer one replaced in the queue."""
    return Reply(
        status="superseded",
        message=f"superseded by the newer build.start {by.id}",
        fields={"event_id": meta.id, "superseded_by": by.id},
    )


def started(function: FunctionId, build: Build, joined: bool = False, reuses: bool = False) -> Reply:
    """Answer that a build runs; `joined` if it ran before this event, `reuses` if only code is new."""
    message = "a build of the same content is in progress" if joined else "the build has started"
    return _under_way(function, build, STARTED, message + _WITHOUT_A_BUILD * reuses)


def queued(function: FunctionId, build: Build, joined: bool = False, reuses: bool = False) -> Reply:
    """Answer that a build is queued, as in `started`."""
    message = (
        "a build of the same content is queued"
        if joined
        else "the build is queued until another build finishes"
    )
    return _under_way(function, build, "queued", message + _WITHOUT_A_BUILD * reuses)


def with_notes(reply: Reply, build: PreparedBuild, configuration: Configuration, *, is_new: bool) -> Reply:
    """Add to the answer what was decided by the code and not by its sender."""
    notes = [*build.notes]
    if is_new and build.reads_envelope and MIXED.env[0] in configuration.env:
        notes.append(f"the handler reads event attributes, so {HANDLER_EVENT} is set to {MIXED.env[0][1]}")
    return replace(
        reply,
        message="; ".join((reply.message, *notes)),
        public=reply.public or (reply.message if notes else ""),
    )


def built_after_all(state: FunctionState, why: str) -> Reply:
    """Answer that an image could not be reused, so that the code is built."""
    assert state.build is not None
    message = f"cannot reuse an earlier image, so a full build is required: {why}"
    return _under_way(state.function, state.build, "queued" if state.build.is_queued else STARTED, message)


def _under_way(function: FunctionId, build: Build, status: str, message: str) -> Reply:
    if build.handler == DOCKERFILE.manifest:
        message += "; using the project's Dockerfile, because no handler was specified or detected"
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
    """Answer that the requested content runs already, or was found not to work."""
    again = "set `force` (--force) to rebuild"
    if why := state.rollout.failure if state.rollout else "":
        said = "is already deployed with this content, but is not healthy"
        reply = _of_deployment(state, "skipped", f"{said}: {why}; fix the cause, or {again}")
        return replace(reply, public=f"{state.function.name} {said}; fix the cause, or {again}")
    return _of_deployment(state, "skipped", f"is already up to date; {again}")


def service_created(state: FunctionState) -> Reply:
    """Answer that the function is being rolled out: whether its image starts is not known yet."""
    return _of_deployment(state, "service_created", "is being rolled out")


def held(function: FunctionId, trial: Trial) -> Reply:
    """Answer that nothing is rolled out before a trial has passed."""
    name = function.name
    fields: dict[str, object] = {"service_name": name, "trial_id": trial.id}
    return Reply(
        status=HELD, message=f"{name} will be rolled out after it passes its replay test", fields=fields
    )


def build_failed(state: FunctionState, build: Build) -> Reply:
    """Answer that the build failed."""
    return _of_end(state, build, "build_failed", f"the build failed ({build.reason})", reason=build.reason)


def refused(state: FunctionState, build: Build) -> Reply:
    """Answer that the image was built and is not rolled out."""
    said = f"the image was not rolled out ({build.message})"
    return _of_end(state, build, REFUSED, said, reason=build.reason)


def nothing_to_cancel(function: FunctionId) -> Reply:
    """Answer that there is no such build to cancel; it may be over, or not requested yet."""
    message = (
        f"{function} has no matching queued or running build; a build.start that was sent earlier will be "
        "ignored"
    )
    return Reply(status="skipped", message=message)


def cancelled_before(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip a build.start whose build was cancelled before it arrived."""
    message = f"this build of {state.function} was cancelled before its build.start arrived"
    return _undecided(state, meta, f"{message}; nothing was changed")


def rolled_back(state: FunctionState) -> Reply:
    """Answer that an earlier deployment is rolled out again."""
    assert state.deployment is not None
    number, restored = state.deployment.number, state.deployment.restored
    how = f"rolled back to revision {restored}" if restored else "restored"
    return _of_deployment(state, "rolled_back", f"is being {how} as revision {number}", restored=restored)


def already_deployed(state: FunctionState, original: int) -> Reply:
    """Answer that the requested revision runs already, perhaps under a later number."""
    return _of_deployment(
        state, "skipped", f"already runs the code and settings of revision {original}; nothing was changed"
    )


def updated(state: FunctionState) -> Reply:
    """Answer that the function is rolled out with another configuration."""
    said = "is being rolled out with the new configuration; no build was needed"
    return _of_deployment(state, "updated", said)


def restarted(state: FunctionState) -> Reply:
    """Answer that the function gets new instances."""
    return _of_deployment(state, "updated", "is restarting with new replicas; no build was needed")


def configured(function: FunctionId, build: Build) -> Reply:
    """Answer that the configuration is recorded for the build in progress."""
    message = f"build {build.build_id} is in progress and will be rolled out with this configuration"
    return Reply(status="updated", message=message, fields={"build_id": build.build_id})


def promoted(state: FunctionState, percent: int) -> Reply:
    """Answer that the newest deployment has another share of the traffic, or gets it once it is ready."""
    assert state.deployment is not None
    share = texts.share(rollout(state.rollout) if state.rollout else None)
    reply = _of_deployment(state, "promoted", share, percent=percent)
    return replace(reply, message=f"revision {state.deployment.number} of {reply.message}")


def nothing_to_promote(state: FunctionState, meta: EventMeta) -> Decision:
    """Skip a promotion of a function whose traffic is not split."""
    message = f"{state.function} has no canary in progress; nothing to promote"
    return _undecided(state, meta, message)


def sent_by_platform(meta: EventMeta) -> Reply:
    """Skip an event that this platform sent itself."""
    message = "ignored: this platform sent the event itself"
    return Reply(status="skipped", message=message, fields={"event_id": meta.id})


def acknowledged(kind: str) -> Reply:
    """Acknowledge a notice."""
    return Reply(
        status="acknowledged",
        message=f"{kind} was acknowledged; the control plane takes no action for this type",
    )


def taken(meta: EventMeta, takers: Sequence[str]) -> Reply:
    """Answer an event that goes into the Broker; `takers` are those functions that its sender may know."""
    named = " and ".join(filter(None, (", ".join(takers[:-1]), *takers[-1:]))) or "its subscribers"
    if meta.dry_run:
        fields: dict[str, object] = {"takers": list(takers), "changes": {}, "steps": []}
        message, public = (
            f"{meta.type} would be delivered to {named}",
            f"{meta.type} would be delivered to its subscribers",
        )
        return Reply(status="planned", message=message, fields=fields, kind=PLAN, public=public)
    message, public = (
        f"{meta.type} will be delivered to {named}",
        f"{meta.type} will be delivered to its subscribers",
    )
    return Reply(status=ACCEPTED, message=message, fields={"takers": list(takers)}, public=public)


def planned(
    meta: EventMeta, before: FunctionState, after: FunctionState, plan: Plan, plan_id: str, reply: Reply
) -> Reply:
    """Answer a dry run with the plan and the reply that the event would get."""
    contents = plan.as_json()
    configured = {"before": configuration(before.configuration), "after": configuration(after.configuration)}
    counted = ", ".join(f"{count} to {op}" for op, count in plan.counts.items()) or "no changes"
    return Reply(
        status="planned",
        message=f"{meta.type} would return status {reply.status}: {counted}; approve it with planid "
        f"{plan_id}",
        fields={
            "event_id": meta.id,
            "plan_id": plan_id,
            "phase_before": before.phase.value,
            "phase_after": after.phase.value,
            "configuration": configured if configured["before"] != configured["after"] else None,
            "reply": {"status": reply.status, "message": reply.message, **reply.fields},
            **contents,
        },
        kind=PLAN,
    )


def planned_notice(event: Notice) -> Reply:
    """Answer a dry run of a notice."""
    return nothing_planned(f"{event.kind} would return status acknowledged: no changes")


def nothing_planned(message: str) -> Reply:
    """Answer a dry run of an event that changes no function."""
    fields: dict[str, object] = {"summary": [], "changes": {}, "steps": []}
    return Reply(status="planned", message=message, fields=fields, kind=PLAN)


def cancelled(state: FunctionState, build: Build) -> Reply:
    """Answer that a build was cancelled."""
    return _of_end(state, build, "cancelled", f"build {build.build_id} was cancelled")


def deleted(function: FunctionId, present: bool) -> Reply:
    """Answer that the function is deleted."""
    message = "the function was deleted" if present else "the function does not exist"
    return Reply(status=DELETED, message=message, fields={"service_name": function.name})
