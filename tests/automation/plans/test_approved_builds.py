"""Gates hold a deployment before its build, and one approval covers the build's beginning and its end."""

from dataclasses import replace

import pytest

from automation.errors import DependencyUnavailable, PlanOutdated
from automation.events.configuration import Configuration, JobLimits
from components.settings.approval_rules import GateSettings
from tests.automation.conftest import CODE, DIGEST
from tests.automation.tables import cases, refused
from tests.automation.worlds import approving, dry, with_meta

EXPENSIVE = GateSettings(rules='[{"name": "expensive", "when": {"monthly_usd_above": 100}}]')
ALL = GateSettings(rules='[{"name": "all", "when": {"kinds": ["Job", "Service"]}}]')
OTHER = "sha256:" + "e" * 64


@pytest.fixture
async def world(make_world):
    """A function of ten instances with newer code, and a gate for what costs more than thirty would."""
    await (world := make_world(gates=EXPENSIVE)).deploy()
    world.ready()
    world.put(CODE + b"# newer\n")
    return world


def scale(world, most=50, id=None, **fields):
    return world.function_deploy(
        id,
        **{"configuration": Configuration(max_scale=most), "said": {"max_scale"}, "handler": None, **fields},
    )


@pytest.fixture
async def started(world):
    """The build of a costly deployment that was held before it began, and approved."""
    parked = await world.send(event := scale(world))
    assert parked.fields["gates"] == ["expensive"]
    assert parked.fields["demand"]["after"]["monthly_usd"] == 168.36
    assert world.latest_build().status == "succeeded"
    return await world.send(approving(event, parked))


async def end(world, started, **fields):
    return (await world.send(world.build_complete(started, **fields))).status


async def test_an_approval_covers_a_build_its_retry_and_its_rollout_and_no_other_code_or_handler(
    world, started
):
    await world.send(world.build_failed(started))
    assert (
        await world.send(world.function_deploy(code={"parser.py": CODE + b"#"}, said=set()))
    ).status == "parked"
    again = await world.send(world.build_start(retry=True))
    assert (
        await world.send(scale(world, has_source=False, said=set(), handler="parser.other"))
    ).status == "parked"
    assert await end(world, again, image_digest=OTHER) == "service_created"
    assert (world.recorded.deployment.configuration.max_scale, world.recorded.approved) == (50, "")


async def test_an_approval_does_not_cover_a_rollout_with_other_settings(world, started):
    world.reconfigure(gates=GateSettings())
    for most in (80, 40):
        assert (await world.send(scale(world, most, has_source=False))).status == "updated"
    world.reconfigure(gates=ALL)
    assert await end(world, started) == "parked"


async def test_an_approval_of_an_earlier_release_covers_the_build_alone(world):
    await world.send(event := scale(world))
    steps = {"changes": {"replace": 1}, "steps": ("replace kubernetes:batch/v1:Job build-job",)}
    world.record(parked=replace(world.recorded.parked, base_version="7", plan_id="plan-0", **steps))
    assert await end(world, await world.send(with_meta(event, plan_id="plan-0"))) == "parked"


async def test_an_approval_without_a_gate_does_not_count_for_a_later_gate(world):
    world.reconfigure(gates=GateSettings())
    started = await world.send(approving(scale(world), await world.send(dry(scale(world)))))
    world.reconfigure(gates=EXPENSIVE)
    assert await end(world, started) == "parked"


async def test_restored_code_needs_no_approval(world):
    world.reconfigure(gates=ALL)
    assert (await world.send(world.build_start())).status == "parked"
    started = await world.send(world.build_start(retry=True, force=True, revision=1))
    assert await end(world, started, image_digest=OTHER) == "service_created"


@cases(by_its_job={}, by_its_image={"job_name": None, "content_hash": None})
async def test_a_build_has_the_registrys_image_once_that_is_there_whatever_its_result_says(
    unnamed, world, started
):
    def away(image):
        raise DependencyUnavailable("the registry is away")

    result = replace(world.build_complete(started, image_digest="", **unnamed), image_digest=DIGEST)
    for find in (away, world.destination.find):
        world.destination.find = find
        with refused("registry", DependencyUnavailable):
            await world.send(result)
    world.destination.pushed[result.image_uri] = OTHER
    assert (await world.send(result)).fields["image_uri"] == f"registry.test/knative-lambdas@{OTHER}"


@cases(("dev", "parked"), ("local", "service_created"))
async def test_an_approval_covers_no_image_that_the_registry_does_not_tell(
    environment, status, world, started
):
    world.reconfigure(environment=environment)
    assert await end(world, started, image_digest=None) == status


async def test_an_approval_of_a_tag_is_one_of_the_image_that_it_stood_for(world):
    event = scale(world, image="registry.test/knative-lambdas:built-elsewhere")
    approval = approving(event, await world.send(event))
    world.destination.pushed[event.image] = OTHER
    with pytest.raises(PlanOutdated):
        await world.send(approval)
    world.destination.pushed.clear()
    assert (await world.send(approval)).fields["image_uri"] == f"{event.image}@{DIGEST}"


async def test_jobs_wait_for_an_approval_of_their_cost_and_go_without_one(world):
    parked = await world.send(jobs := scale(world, 10, has_source=False, jobs=JobLimits(cpu="4")))
    demand = parked.fields["demand"]
    assert parked.fields["gates"] == ["expensive"]
    assert demand["after"]["cores"] - demand["before"]["cores"] == 40
    assert "Jobs take at most $1215.45 a month, if 10 run all the time" in str(parked.fields["summary"])
    await world.send(approving(jobs, parked))
    assert (world.recorded.jobs, (await world.send(world.delete())).status) == (JobLimits(cpu="4"), "deleted")
