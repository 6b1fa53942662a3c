"""Which functions are kept warm, which CPU limit they get, and what their plans say about both."""

import pytest

from automation.events.model import FunctionId
from automation.functions.quota_usage import usage_of
from components.manifests.function import KEEP_WARM, knative_service
from components.settings.functions import FunctionSettings
from tests.service.test_stages import HOUR, arguments_of, deploy, deploy_all, make_world  # noqa: F401

NEW_STACK = FunctionSettings(keep_warm_seconds=300, limits_millicores=1000)
WARM_COST = "up to $4.31 per month for a warm instance, if requests keep it running continuously"


@pytest.fixture
def world(make_world):  # noqa: F811
    return make_world(settings={"functions": NEW_STACK})


def read_period(world, name):
    return knative_service(arguments_of(world, name))["spec"]["template"]["metadata"]["annotations"].get(
        KEEP_WARM
    )


async def plan(world, about, **spec):
    response = await deploy(world, "acme/app", attributes={"dryrun": True}, **spec)
    return [line["text"] for line in response.json()["summary"] if line["about"] == about]


@pytest.mark.parametrize(
    ("name", "options", "period"),
    [
        ("acme/app", {"http": {}}, "300s"),
        ("acme/app", {}, None),
        ("acme/app", {"scaling": {"keepWarmSeconds": 60}}, "60s"),
        ("acme/app", {"http": {}, "scaling": {"keepWarmSeconds": 0}}, None),
        ("acme..staging/app", {"http": {}}, "300s"),
        ("acme..pr-1/app", {"http": {}, "ttl": HOUR}, None),
        ("acme..pr-1/app", {"http": {}, "ttl": HOUR, "scaling": {"keepWarmSeconds": 60}}, "60s"),
    ],
)
async def test_default_applies_to_web_functions_outside_previews(world, name, options, period):
    await deploy_all(world, name, **options)

    assert read_period(world, name) == period


async def test_preview_stays_exempt_when_it_is_deployed_without_a_time_to_live(world):
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await deploy_all(world, "acme..pr-1/app", "acme..pr-1/other", http={})

    assert [read_period(world, f"acme..pr-1/{name}") for name in ("app", "other")] == [None, None]


@pytest.mark.parametrize(
    ("resources", "cpu"),
    [
        ({}, ("100m", "1")),
        ({"limits": {"cpu": "250m"}}, ("100m", "250m")),
        ({"requests": {"cpu": "2"}}, ("2", "2")),
    ],
)
async def test_default_cpu_limit_yields_to_the_functions_own_resources(world, resources, cpu):
    await deploy_all(world, "acme/app", resources=resources)

    args = arguments_of(world, "acme/app")
    assert (args.requests[0], args.limits[0]) == cpu


async def test_warm_instance_uses_no_more_of_the_tenants_quotas(world):
    await deploy_all(world, "acme/warm", http={})
    await deploy_all(world, "acme/cold")

    warm, cold = (
        usage_of(world.automation.deps.state(FunctionId("acme", name))) for name in ("warm", "cold")
    )
    assert warm == cold


async def test_plan_shows_the_cost_unless_a_minimum_scale_includes_it(world):
    assert WARM_COST in await plan(world, "cost", http={})
    assert WARM_COST not in await plan(world, "cost")
    assert WARM_COST not in await plan(world, "cost", http={}, scaling={"minReplicas": 1})


async def test_plan_compares_a_cpu_limit_with_the_environments_default(world):
    await deploy_all(world, "acme/app")

    assert await plan(world, "settings", resources={"limits": {"cpu": "500m"}}) == [
        "CPU limit changes from 1 to 500m"
    ]


async def test_plan_names_the_defaults_that_the_environment_has_changed(make_world):  # noqa: F811
    world = make_world()
    vars(world.settings)["functions"] = FunctionSettings(keep_warm_seconds=0, limits_millicores=500)
    await deploy_all(world, "acme/app", http={})
    vars(world.settings)["functions"] = FunctionSettings(tmp_volume=False)

    assert await plan(world, "settings", http={}, env={"MODE": "fast"}) == [
        "root file system changes from read-only to writable, the platform default",
        "CPU limit changes from 500m to 1, the platform default",
        "keep-warm period in seconds changes from 0 to 300, the platform default",
    ]


async def test_preview_from_before_the_key_is_exempt_from_its_next_deployment(make_world):  # noqa: F811
    world = make_world()
    await deploy_all(world, "acme..pr-1/app", http={}, ttl=HOUR)
    vars(world.settings)["functions"] = NEW_STACK

    await deploy_all(world, "acme..pr-1/app", http={}, ttl=HOUR)

    assert read_period(world, "acme..pr-1/app") is None
