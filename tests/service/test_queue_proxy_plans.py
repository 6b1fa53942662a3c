"""Plans count queue-proxy, with the requests that a function has before and after its deployment."""

import pytest

from automation.events.model import FunctionId
from automation.functions.plan_ids import plan_contents
from automation.functions.plan_model import Plan, Step
from components.manifests.function import knative_service
from components.settings.functions import FunctionSettings
from tests.service.test_stages import arguments_of, deploy, deploy_all, make_world  # noqa: F401

SMALL = FunctionSettings(queue_proxy_requests_millicores=5, queue_proxy_requests_mib=24)


@pytest.fixture
async def world(make_world):  # noqa: F811
    """An environment with a function that was deployed without the keys."""
    world = make_world()
    await deploy_all(world, "acme/app")
    return world


async def plan(world, **spec):
    return (await deploy(world, "acme/app", attributes={"dryrun": True}, **spec)).json()


async def test_function_keeps_its_requests_until_its_next_deployment(world):
    vars(world.settings)["functions"] = SMALL

    planned = await plan(world, env={"MODE": "fast"})

    assert planned["demand"] == {
        "before": {"cores": 1.25, "gib": 1.875, "monthly_usd": 43.12},
        "after": {"cores": 1.05, "gib": 1.484, "monthly_usd": 35.92},
    }
    assert [line["text"] for line in planned["summary"] if line["about"] == "settings"] == [
        "queue-proxy's CPU request changes from 25m to 5m, the platform default",
        "queue-proxy's memory request changes from 64Mi to 24Mi, the platform default",
    ]
    await deploy_all(world, "acme/app", env={"MODE": "fast"})
    assert (await plan(world, env={"MODE": "slow"}))["demand"]["before"] == planned["demand"]["after"]


@pytest.mark.parametrize("spec", [{"env": {"MODE": "fast"}}, {"scaling": {"maxReplicas": 3}}])
async def test_plan_stays_valid_when_the_keys_change(world, spec):
    before = await plan(world, **spec)
    vars(world.settings)["functions"] = SMALL

    assert (await plan(world, **spec))["plan_id"] == before["plan_id"]


async def test_plan_id_covers_the_same_demand_as_in_earlier_releases(world):
    state = world.automation.deps.state(FunctionId("acme", "app"))
    service = knative_service(arguments_of(world, "acme/app"))
    step = Step(
        op="create", type="kubernetes:serving.knative.dev/v1:Service", name="app", id="", after=service
    )

    assert plan_contents(state, state, Plan(version="1", steps=(step,)), None)[-1] == [None, (1.0, 1.25)]
