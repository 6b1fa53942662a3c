"""Gates hold changes. A build's result that deploys nothing is recorded without approval."""

import pytest

from automation.events.scan_policy import Scan
from automation.functions.state import ImageReuse
from components.settings.approval_rules import GateSettings
from components.settings.scan import ScanSettings
from tests.automation.conftest import CODE, OTHER_DIGEST
from tests.automation.factories import dry

EVERYTHING = GateSettings(
    rules='[{"name": "all", "when": {"steps": ["create", "update", "replace", "delete"]}}]'
)


@pytest.fixture
def started(world):
    """The build of a running function, which started before the gate existed."""
    world.roll_out()
    world.ready()
    world.put(CODE + b"# newer\n")
    started = world.start()
    world.reconfigure(gates=EVERYTHING)
    return started


def test_failure_is_recorded(world, started):
    failure = world.build_failed(started)
    assert world.do(dry(failure)).fields["gates"] == []

    world.do(failure)

    assert (world.latest_build().status, world.recorded.pending_approval) == ("failed", None)
    assert "Job" not in world.cluster.kinds()


def test_lost_build_is_recorded(world, started):
    del world.cluster.objects[next(key for key in world.cluster.objects if key[0] == "Job")]
    world.clock.forward(hours=1)

    world.cleanup.run_once()

    assert (world.latest_build().reason, world.recorded.pending_approval) == ("lost", None)


def test_image_that_the_scan_policy_rejects_is_recorded(world, started):
    world.reconfigure(scans=ScanSettings(severity="CRITICAL"))

    world.complete(started, image_digest=OTHER_DIGEST, scan=Scan(status="complete", counts={"CRITICAL": 1}))

    assert (world.latest_build().status, world.recorded.pending_approval) == ("failed", None)


def test_fallback_to_a_full_build_is_not_held_but_its_image_is(world, started):
    world.record(reuse=ImageReuse(image=world.recorded.deployment.image))

    world.fail_build(started)

    assert (world.latest_build().status, world.recorded.reuse, world.recorded.pending_approval) == (
        "running",
        None,
        None,
    )
    assert world.complete(started, image_digest=OTHER_DIGEST).status == "parked"


def test_failure_opens_no_way_to_deploy(world, started):
    world.fail_build(started)

    assert world.complete(started, image_digest=OTHER_DIGEST).status == "parked"
    assert world.start(retry=True).status == "parked"
    assert world.recorded.deployment.number == 1


def test_failure_leaves_another_change_pending(world, started):
    pending_approval = world.do(world.delete())

    world.fail_build(started)

    assert (world.recorded.pending_approval.plan_id, world.recorded.deleted_at) == (
        pending_approval.fields["plan_id"],
        None,
    )
