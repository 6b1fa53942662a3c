"""A restart replaces a function's instances, and changes nothing else."""

import pytest

from automation.events.configuration import Configuration, RolloutPolicy
from automation.events.parser import parse
from tests.automation.tables import cases, expect_error

IMAGE, OTHER_IMAGE = "registry.test/other:1", "registry.test/other:2"


def restart(world, id="restart", **data):
    attributes = {"id": id, "source": "ci", "type": "io.knative.lambda.command.function.deploy"}
    data = {"metadata": {"namespace": "tp1", "name": "p1"}, "restart": True, **data}
    return world.do(parse(attributes, data, correlation_id="c", traceparent=None))


def template(world):
    return world.cluster.the("Service")["spec"]["template"]


def traffic(world):
    targets = world.cluster.the("Service")["spec"].get("traffic", [{"percent": 100}])
    return {one.get("revisionName", "latest"): one["percent"] for one in targets}


@pytest.fixture
def running(world):
    world.specify(image=IMAGE, configuration=Configuration(rollout=RolloutPolicy(steps=(10, 50))))
    world.ready()
    return world


def test_restart_creates_revision_with_all_traffic(running):
    templates = [template(running)]
    for id in ("first", "second"):
        reply = restart(running, id)
        running.ready()
        assert template(running) not in templates
        templates.append(template(running))
    assert (reply.status, reply.fields["revision"], traffic(running)) == ("updated", 3, {"latest": 100})
    assert [one["spec"] for one in templates] == [templates[0]["spec"]] * 3
    assert "Job" not in running.cluster.kinds()


def test_forced_deployment_creates_revision(running):
    before = template(running)
    running.specify(image=IMAGE, specified_fields=frozenset(), force=True)
    assert template(running) != before


def test_restart_does_not_affect_build(running):
    started = running.specify(
        source_prefix="third-party/tp1/parser/p1/", configuration=Configuration(max_scale=3)
    )
    restart(running)
    assert running.recorded.deployment.configuration.max_scale is None
    running.complete(started)
    assert running.recorded.deployment.configuration.max_scale == 3


def test_restart_does_not_affect_replay_test(running):
    running.specify(image=OTHER_IMAGE, tries=True)
    restart(running)
    assert (running.container()["image"], running.describe()["trial"]["status"]) == (IMAGE, "running")


@cases(({}, "cannot restart tp1/p1: it is absent"), ({"spec": {"env": {}}}, "cannot change settings"))
def test_an_impossible_restart_is_rejected(data, problem, world):
    with expect_error(problem):
        restart(world, **data)
