"""Worlds to start from, events to happen in them, and a checker that refuses worlds that cannot be."""

import datetime
import hashlib
from dataclasses import replace

from automation.events.model import (
    BuildCancel,
    BuildComplete,
    BuildFailed,
    BuildStart,
    EventMeta,
    FunctionDeploy,
    FunctionId,
    FunctionRollback,
    ServiceDelete,
)
from automation.functions.state import (
    Build,
    BuildStatus,
    Deployment,
    FunctionState,
    PreparedBuild,
    Requested,
)

FUNCTION = FunctionId("tp1", "parser1")
NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)
DIGEST = "sha256:" + "d" * 64
REPOSITORY = "registry.test/knative-lambdas"


def at(seconds):
    return NOW + datetime.timedelta(seconds=seconds)


def meta(id="e1", time=None, type="network.notifi.lambda.build.start"):
    return EventMeta(id=id, source="network.notifi.tp1", type=type, time=time, correlation_id=f"c-{id}")


def with_meta(event, **attributes):
    """Return an event with other attributes."""
    return replace(event, meta=replace(event.meta, **attributes))


def dry(event):
    return with_meta(event, dry_run=True)


def approving(event, plan):
    """Return an event that approves the plan that a reply has."""
    return with_meta(event, plan_id=plan.fields["plan_id"])


def name(handler, id="n1", time=None):
    """Return an update that names the handler, and brings no code."""
    event = meta(id, time, "io.knative.lambda.command.service.update")
    return FunctionDeploy(meta=event, function=FUNCTION, has_source=False, handler=handler, said=frozenset())


def start(id="e1", time=None, **fields):
    return BuildStart(meta=meta(id, time), function=FUNCTION, **fields)


def complete(id="c1", build=None, **fields):
    named = (
        {"job_name": build.job_name, "build_id": build.build_id, "content_hash": build.content_hash}
        if build
        else {}
    )
    fields = {
        "image_uri": build.image if build else f"{REPOSITORY}:other",
        "image_digest": DIGEST,
        **named,
        **fields,
    }
    event = meta(id, fields.pop("time", None), "network.notifi.lambda.build.complete")
    return BuildComplete(meta=event, function=FUNCTION, **fields)


def failed(id="f1", build=None, **fields):
    named = {"job_name": build.job_name, "build_id": build.build_id} if build else {}
    event = meta(id, None, "network.notifi.lambda.build.failed")
    return BuildFailed(meta=event, function=FUNCTION, **{"reason": "oom", **named, **fields})


def delete(id="d1", time=None):
    return ServiceDelete(meta=meta(id, time, "network.notifi.lambda.service.delete"), function=FUNCTION)


def cancel(id="x1", time=None, **fields):
    event = meta(id, time, "io.knative.lambda.command.build.cancel")
    return BuildCancel(meta=event, function=FUNCTION, **fields)


def rollback(id="r1", revision=None, time=None):
    event = meta(id, time, "io.knative.lambda.command.function.rollback")
    return FunctionRollback(meta=event, function=FUNCTION, revision=revision)


def content_hash(content):
    return hashlib.sha256(content.encode()).hexdigest()


def ready(event, content="v1", superseded=()):
    """Return the event with the build that its code makes."""
    return Requested(event=event, superseded=superseded, build=prepared(event, content))


def prepared(event, content="v1"):
    digest = content_hash(content)
    return PreparedBuild(
        event=event,
        content_hash=digest,
        context_key=f"build-context/parser1/{digest}/context.tar.gz",
        image=f"{REPOSITORY}:tp1-parser1-{digest[:8]}",
        handler="parser.handler",
        deadline_seconds=1800,
        location="s3://code/global/parser/parser1/",
    )


def build(content="v1", status=BuildStatus.RUNNING, job="kaniko-build-tp1-parser1-00000001"):
    context = prepared(start(), content)
    return Build(
        build_id="build-1",
        job_name=job,
        content_hash=context.content_hash,
        context_key=context.context_key,
        image=context.image,
        handler="parser.handler",
        correlation_id="c-1",
        requested_at=at(-100),
        lost_at=at(2000),
        location=context.location,
        status=status,
        reason="oom" if status is BuildStatus.FAILED else "",
    )


def deployment(content="v0"):
    return Deployment(
        image=f"{REPOSITORY}@{DIGEST}",
        content_hash=content_hash(content),
        build_id="build-0",
        handler="parser.handler",
        deployed_at=at(-200),
    )


def absent():
    return FunctionState(function=FUNCTION)


def building():
    return FunctionState(function=FUNCTION, desired_at=at(-100), build=build())


def running():
    done = build("v0", BuildStatus.SUCCEEDED)
    return FunctionState(function=FUNCTION, desired_at=at(-100), build=done, deployment=deployment())


def updating():
    return replace(building(), deployment=deployment())


def cancelled():
    return replace(building(), build=build(status=BuildStatus.CANCELLED))


def grown():
    """A function that has run three contents; the second one has another image than the others."""
    older = [
        replace(
            deployment(f"v{number}"),
            number=number,
            cause=f"e{number}",
            build_id=f"build-{number}",
            ready_at=at(-150),
            image=f"{REPOSITORY}@{DIGEST if number != 2 else 'sha256:' + 'c' * 64}",
        )
        for number in (1, 2, 3)
    ]
    return replace(running(), deployment=older[2], previous=(older[0], older[1]))


def broken():
    return FunctionState(function=FUNCTION, desired_at=at(-100), build=build(status=BuildStatus.FAILED))


def deleted():
    return FunctionState(function=FUNCTION, desired_at=at(-100), deleted_at=at(-100))


def impossible(state):
    """Return the reasons why a state is impossible; empty for a possible one."""
    problems = []
    present = state.build is not None or state.deployment is not None
    if state.deleted_at is not None and present:
        problems.append("a deleted function builds or runs something")
    if (present or state.deleted_at is not None) and state.desired_at is None:
        problems.append("something is there that no event decided")
    if state.build is not None:
        problems += _impossible_build(state)
    numbers = [one.number for one in (*state.previous, *([state.deployment] if state.deployment else []))]
    if numbers != sorted(numbers) or len({*numbers} - {0}) != len([one for one in numbers if one]):
        problems.append("deployments are not counted upwards")
    if state.previous and state.deployment is None:
        problems.append("something ran before nothing")
    if len(state.previous) > 10:
        problems.append("more deployments are remembered than allowed")
    keys = [(seen.source, seen.id) for seen in state.handled]
    if len(keys) != len(set(keys)):
        problems.append("an event was handled twice")
    if len(keys) > 32:
        problems.append("more events are remembered than allowed")
    return problems


def _impossible_build(state):
    build, deployment = state.build, state.deployment
    problems = []
    if build.status is BuildStatus.SUCCEEDED and deployment is None:
        problems.append("a build succeeded and nothing runs")
    if build.status is BuildStatus.SUPERSEDED and deployment is None:
        problems.append("a build was given up for content that does not run")
    if build.status is BuildStatus.FAILED and not build.reason:
        problems.append("a build failed without a reason")
    if build.status is not BuildStatus.FAILED and (build.reason or build.log_tail):
        problems.append("a build that did not fail has a reason")
    return problems
