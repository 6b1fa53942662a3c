"""Durable runs whose revision has lost its image."""

import pytest

from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, Durable
from components.manifests.function import revision_tag
from tests.service.durable_helpers import CODE, REFUNDS, deploy_refunds, start_waiting_run, wait_for_state
from tests.service.rest_harness import OTHER_DIGEST, client_of
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.virtual_clock


@pytest.fixture
async def world(make):
    """A run waits on revision 1, which cannot start."""
    world = make(holder="rights=deploy")
    handler = await deploy_refunds(world)
    world.ready()
    world.run = await start_waiting_run(client_of(world))

    def call(name, *arguments):
        if name.startswith(revision_tag(1)):
            raise DependencyUnavailable(f"{name} could not be reached: the gateway returned 503")
        return handler.call(name, *arguments)

    world.functions.call = call
    world.destination.gone.add(world.recorded.deployment.image)
    return world


def deploy(world, code):
    spec = {"code": {"parser.py": code.encode()}, "configuration": Configuration(durable=Durable())}
    world.complete(world.specify(language="python", force=True, **spec), image_digest=OTHER_DIGEST)
    world.ready()


async def test_run_continues_on_a_rebuild_of_its_revision(world, terminal):
    kn = await terminal(world)
    deploy(world, CODE)

    await kn("runs", "callback", world.run, "true")

    await wait_for_state(client_of(world), world.run, "succeeded")
    assert world.automation.restorer.plan(REFUNDS).action == "none"


async def test_run_and_function_show_why_it_cannot_continue(world, terminal):
    kn = await terminal(world)
    deploy(world, f"{CODE}# other code\n")

    await kn("runs", "callback", world.run, "true")

    for command in (("describe", str(REFUNDS)), ("runs", "show", world.run)):
        _, out, err = await eventually_async(
            lambda words=command: kn(*words), until=lambda it: "503" in it[1]
        )
        assert "revision 1, which cannot be reached" in out
        assert "kn-lambda runs move shop/refunds" in out + err
    plan = world.automation.restorer.plan(REFUNDS)
    assert (plan.action, "runs move" in plan.why) == ("impossible", True)
