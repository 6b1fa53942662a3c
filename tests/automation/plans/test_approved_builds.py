"""Gates hold a deployment before its build, and one approval covers the build and its rollout."""

from dataclasses import replace

import pytest

from automation.errors import DependencyUnavailable, PlanOutdated
from automation.events.configuration import Configuration
from automation.events.job_limits import JobLimits
from components.settings.approval_rules import GateSettings
from tests.automation.conftest import CODE, DIGEST, OTHER_DIGEST
from tests.automation.factories import approving, dry
from tests.automation.fakes import raise_unavailable
from tests.automation.tables import cases, expect_error

EXPENSIVE = GateSettings(rules='[{"name": "expensive", "when": {"monthly_usd_above": 100}}]')
ALL = GateSettings(rules='[{"name": "all", "when": {"kinds": ["Job", "Service"]}}]')


@pytest.fixture
def world(make_world):
    """A function of ten instances with newer code, and a gate for what costs more than 23 would."""
    world = make_world(gates=EXPENSIVE)
    world.roll_out()
    world.ready()
    world.put(CODE + b"# newer\n")
    return world


def scale(world, max_scale=50, **fields):
    defaults = {
        "configuration": Configuration(max_scale=max_scale),
        "specified_fields": {"max_scale"},
        "handler": None,
    }
    return world.function_deploy(**defaults | fields)


@pytest.fixture
def started(world):
    """The build of a costly deployment that was held before it began, and approved."""
    pending_approval = world.do(event := scale(world))
    assert pending_approval.fields["gates"] == ["expensive"]
    assert pending_approval.fields["demand"]["after"]["monthly_usd"] == 215.58
    assert world.latest_build().status == "succeeded"
    return world.do(approving(event, pending_approval))


def test_approval_covers_build_retry_and_rollout(world, started):
    world.fail_build(started)
    assert world.do(scale(world, code={"parser.py": CODE + b"#"})).status == "parked"
    again = world.start(retry=True)
    assert (
        world.do(scale(world, has_source=False, specified_fields=set(), handler="parser.other")).status
        == "parked"
    )
    assert world.complete(again, image_digest=OTHER_DIGEST).status == "service_created"
    assert (world.recorded.deployment.configuration.max_scale, world.recorded.approved) == (50, "")


def test_approval_excludes_other_settings(world, started):
    world.reconfigure(gates=GateSettings())
    for max_scale in (80, 40):
        assert world.do(scale(world, max_scale, has_source=False)).status == "updated"
    world.reconfigure(gates=ALL)
    assert world.complete(started).status == "parked"


def test_ungated_approval_does_not_cover_later_gate(world):
    world.reconfigure(gates=GateSettings())
    started = world.do(approving(scale(world), world.do(dry(scale(world)))))
    world.reconfigure(gates=EXPENSIVE)
    assert world.complete(started).status == "parked"


def test_restored_code_needs_no_approval(world):
    world.reconfigure(gates=ALL)
    assert world.start().status == "parked"
    started = world.start(retry=True, force=True, revision=1)
    assert world.complete(started, image_digest=OTHER_DIGEST).status == "service_created"


@cases(by_its_job={}, by_its_image={"job_name": None, "content_hash": None})
def test_digest_comes_from_registry(unnamed, world, started):
    result = replace(world.build_complete(started, image_digest="", **unnamed), image_digest=DIGEST)
    for find, problem in (
        (raise_unavailable, "it is away"),
        (world.destination.find, "is not in the registry yet"),
    ):
        world.destination.find = find
        with expect_error(problem, DependencyUnavailable):
            world.do(result)
    world.destination.pushed[result.image_uri] = OTHER_DIGEST
    assert world.do(result).fields["image_uri"] == f"registry.test/knative-lambdas@{OTHER_DIGEST}"


@cases(("dev", "parked"), ("local", "service_created"))
def test_approval_excludes_unverified_image(environment, status, world, started):
    world.reconfigure(environment=environment)
    assert world.complete(started, image_digest=None).status == status


def test_tag_approval_is_pinned_to_digest(world):
    event = scale(world, image="registry.test/knative-lambdas:built-elsewhere")
    approval = approving(event, world.do(event))
    world.destination.pushed[event.image] = OTHER_DIGEST
    with pytest.raises(PlanOutdated):
        world.do(approval)
    world.destination.pushed.clear()
    assert world.do(approval).fields["image_uri"] == f"{event.image}@{DIGEST}"


def test_job_cost_needs_approval(world):
    pending_approval = world.do(jobs := scale(world, 10, has_source=False, jobs=JobLimits(cpu="4")))
    demand = pending_approval.fields["demand"]
    assert pending_approval.fields["gates"] == ["expensive"]
    assert demand["after"]["cores"] - demand["before"]["cores"] == 40
    assert "Jobs cost at most $1215.45 per month, if 10 run continuously" in str(
        pending_approval.fields["summary"]
    )
    world.do(approving(jobs, pending_approval))
    assert (world.recorded.jobs, world.do(world.delete()).status) == (JobLimits(cpu="4"), "deleted")
