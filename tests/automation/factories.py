"""Factories for function states and events."""

import datetime
import hashlib
from dataclasses import replace

from automation.events import model
from automation.events.model import EventMeta, FunctionId
from automation.functions.inputs import EventInput, PreparedBuild
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState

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


def verified(result):
    """Return a build's result as it arrives with its monitor's credential."""
    return with_meta(result, is_verified_result=True)


def dry(event):
    return with_meta(event, dry_run=True)


def approving(event, plan):
    """Return the event with an approval of the plan in a reply."""
    return with_meta(event, plan_id=plan.fields["plan_id"])


def name(handler, id="n1", time=None):
    """Return an update that sets the handler and has no code."""
    event = deploy(id, time, has_source=False, handler=handler, specified_fields=frozenset())
    return with_meta(event, type="io.knative.lambda.command.service.update")


def deploy(id="p1", time=None, **fields):
    event = meta(id, time, "io.knative.lambda.command.function.deploy")
    return model.FunctionDeploy(meta=event, function=FUNCTION, **fields)


def start(id="e1", time=None, **fields):
    return model.BuildStart(meta=meta(id, time), function=FUNCTION, **fields)


def complete(id="c1", build=None, time=None, **fields):
    named = {name: getattr(build, name) for name in ("job_name", "build_id", "content_hash") if build}
    image = {"image_uri": build.image if build else f"{REPOSITORY}:other", "image_digest": DIGEST}
    event = meta(id, time, "network.notifi.lambda.build.complete")
    return model.BuildComplete(meta=event, function=FUNCTION, **{**image, **named, **fields})


def failed(id="f1", build=None, **fields):
    named = {"job_name": build.job_name, "build_id": build.build_id} if build else {}
    event = meta(id, None, "network.notifi.lambda.build.failed")
    return model.BuildFailed(meta=event, function=FUNCTION, **{"reason": "oom", **named, **fields})


def delete(id="d1", time=None):
    return model.ServiceDelete(meta=meta(id, time, "network.notifi.lambda.service.delete"), function=FUNCTION)


def cancel(id="x1", time=None, **fields):
    event = meta(id, time, "io.knative.lambda.command.build.cancel")
    return model.BuildCancel(meta=event, function=FUNCTION, **fields)


def rollback(id="r1", revision=None, time=None):
    event = meta(id, time, "io.knative.lambda.command.function.rollback")
    return model.FunctionRollback(meta=event, function=FUNCTION, revision=revision)


def content_hash(content):
    return hashlib.sha256(content.encode()).hexdigest()


def ready(event, content="v1", superseded=()):
    """Return the event with its prepared build."""
    return EventInput(event=event, superseded=superseded, build=prepared(event, content))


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


def with_spec(holder, **fields):
    """Return a build or a deployment with other settings, or a state whose deployment and build have them."""
    if not isinstance(holder, FunctionState):
        return holder and replace(holder, spec=replace(holder.spec, **fields))
    return replace(
        holder, **{name: with_spec(getattr(holder, name), **fields) for name in ("build", "deployment")}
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


def with_three_revisions():
    """Return a function with three revisions. The second uses a different image."""
    first, second, third = (
        replace(deployment(f"v{n}"), number=n, cause=f"e{n}", build_id=f"build-{n}", ready_at=at(-150))
        for n in (1, 2, 3)
    )
    second = replace(second, image=f"{REPOSITORY}@sha256:{'c' * 64}")
    return replace(running(), deployment=third, previous=(first, second))


def broken():
    return FunctionState(function=FUNCTION, desired_at=at(-100), build=build(status=BuildStatus.FAILED))


def deleted():
    return FunctionState(function=FUNCTION, desired_at=at(-100), deleted_at=at(-100))
