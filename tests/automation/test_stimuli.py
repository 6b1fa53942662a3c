"""Events and stimuli on the stack of a function."""

import pytest

from automation.errors import ReplicaOutdated
from automation.events.configuration import Configuration, Durable, JobLimits
from automation.events.model import FunctionId
from automation.functions.state import DriftHeal


async def test_an_unknown_function_has_no_description_and_no_build(world):
    unknown = FunctionId("tp1", "unknown")

    assert world.describe(unknown) is None
    assert world.latest_build(unknown) is None


async def test_a_stimulus_for_another_version_of_the_stack_changes_nothing(world):
    await world.deploy()
    version = world.engine.outputs("fn-tp1-p1").version

    assert not world.automation.apply(world.function, DriftHeal(renew=True), version="an earlier one")
    assert world.engine.outputs("fn-tp1-p1").version == version
    assert world.automation.apply(world.function, DriftHeal(renew=True), version=version) is False
    assert world.engine.outputs("fn-tp1-p1").version != version, "the objects were applied"


@pytest.mark.parametrize(
    ("fields", "held"),
    [
        ({"configuration": Configuration(on='[{"type": "order.paid"}]')}, "spec.on"),
        ({"configuration": Configuration(answers='{"types": ["order.paid"]}')}, "spec.answers"),
        ({"configuration": Configuration(durable=Durable())}, "spec.durable"),
        ({"configuration": Configuration(connections=("orders-db",))}, "spec.connections"),
        ({"configuration": Configuration(http=True)}, "spec.http"),
        ({"jobs": JobLimits()}, "spec.jobs"),
        ({"configuration": Configuration(max_scale=3)}, ""),
    ],
)
@pytest.mark.parametrize("ports", [(), ("durable",)], ids=["second 0.1.0", "third 0.1.0"])
async def test_what_an_earlier_release_would_lose_waits_for_the_end_of_the_upgrade(
    world, fields, held, ports
):
    world.services.earlier, world.services.ports = "knative-lambda-builder-1", ports
    event = world.function_deploy(image="registry.test/orders@sha256:" + "d" * 64, **fields)

    if held in ("spec.connections", "spec.http") or (held and not ports):
        with pytest.raises(ReplicaOutdated, match=rf"{held}: the service's pod knative-lambda-builder-1 "):
            await world.send(event)
        world.services.earlier = ""
    await world.send(event)

    assert world.describe(world.function)
