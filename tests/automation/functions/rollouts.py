"""Functions whose revisions are deployed, seen by Knative, promoted and rolled back."""

from dataclasses import replace

from automation.events.configuration import Configuration, RolloutPolicy
from automation.events.model import FunctionDeploy, FunctionPromote
from automation.functions import record
from automation.functions.state import ApplyStack, Requested, RolloutObserved
from automation.functions.state_machine import decide
from tests.automation import worlds
from tests.automation.worlds import FUNCTION, NOW, at

CANARY = RolloutPolicy(steps=(10, 50), pause_seconds=60, ready_within_seconds=300)
OTHER = "registry.test/other@sha256:" + "e" * 64


def sound(policy=None):
    """A function whose third deployment has been seen ready, and has all of the traffic."""
    world = worlds.grown()
    configuration = Configuration(rollout=policy)
    deployment = replace(world.deployment, revision="fn-00003", ready_at=at(-50), configuration=configuration)
    return replace(world, deployment=deployment, configuration=configuration)


def deploy(id="p1", time=None, **fields):
    meta = worlds.meta(id, time, "io.knative.lambda.command.function.deploy")
    return FunctionDeploy(meta=meta, function=FUNCTION, **fields)


def image(state, id="p1", **fields):
    fields = {"configuration": state.configuration, **fields}
    return send(state, deploy(id, image=OTHER, **fields))


def promote(percent=100, time=None):
    meta = worlds.meta("pr1", time, "io.knative.lambda.command.function.promote")
    return FunctionPromote(meta=meta, function=FUNCTION, percent=percent)


def send(state, event, now=NOW, **fields):
    state, commands = decide(state, Requested(event=event, **fields), now)
    assert worlds.impossible(state) == []
    assert record.loads(record.dumps(state)) == state
    return state, commands[-1].reply


def look(state, seconds=0, *, number=None, ready=True, serving="", **fields):
    """Let a round look at the Service so many seconds from now; `serving`: who has its traffic."""
    number = number or state.deployment.number
    revision = f"fn-0000{number}" if ready else serving
    seen = RolloutObserved(number=number, ready=ready, revision=revision, **fields)
    after, commands = decide(state, seen, at(seconds))
    assert worlds.impossible(after) == []
    assert record.loads(record.dumps(after)) == after
    assert [type(command) for command in commands] == ([ApplyStack] if after != state else [])
    return after


def run(state, content, seconds, *, works=True, **fields):
    """Deploy an image of this content, and let Knative report on it."""
    digest = worlds.content_hash(content)
    event = deploy(f"deploy-{seconds}", image=f"registry.test/i@sha256:{digest}", **fields)
    state, _ = send(state, event, at(seconds))
    failed = {} if works else {"ready": False, "failed_since": at(seconds), "message": "exit code 1"}
    state = look(state, seconds + 60, **failed)
    return state if works else look(state, seconds + 70)
