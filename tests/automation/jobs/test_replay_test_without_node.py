"""Tests for a replay test whose pod cannot be scheduled."""

from automation.functions.conditions import Reason
from automation.functions.inputs import ReplayTestEnded
from automation.functions.replay_verdicts import Verdict
from automation.functions.status import status_of

WHY = "waiting for a node: 1 Insufficient cpu"


async def test_status_shows_scheduling_reason_and_offers_retry(make_world):
    world = make_world()
    world.specify(image="registry.test/other:1")
    world.ready()
    world.specify(image="registry.test/other:2", tries=True)
    world.automation.deps.job_runs.pending_reason = lambda job: WHY if job.startswith("trial-") else ""
    world.clock.forward(seconds=6)
    assert status_of(world.describe()).first(Reason.TRYING).cause == WHY

    ended = ReplayTestEnded(id=world.recorded.replay_test.id, verdict=Verdict.not_run(WHY))
    world.automation.updates.process_observation(world.function, ended)
    assert status_of(world.describe()).first(Reason.TRIED).remedies[0].command == "deploy --replay-test"
    assert world.specify(image="registry.test/other:2", tries=True).status == "held"
    assert world.recorded.replay_test.is_running
