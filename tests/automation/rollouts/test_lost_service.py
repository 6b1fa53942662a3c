"""A Knative Service takes its revisions along: no update makes it again as if they were there."""

from automation.events.configuration import RolloutPolicy
from tests.automation.tables import cases

CANARY = RolloutPolicy(steps=(20,), pause_seconds=60)


def lose_service(world):
    world.clock.forward(seconds=1)
    del world.cluster.objects["Service", f"{world.settings.namespace}/{world.function.name}"]


@cases(
    a_canary_has_nothing_to_run_beside=("ab", []),
    one_that_follows_a_canary_waits_for_the_stable_revision=(
        "abc",
        [("stable", "fn-1", 80), ("canary", "latest", 20)],
    ),
)
async def test_a_deployment_sends_no_traffic_to_a_lost_revision(tags, traffic, knative):
    knative.run(*tags[:-1], rollout=CANARY)
    knative.round()
    lose_service(knative.world)
    knative.deploy(tags[-1], rollout=CANARY)
    assert knative.traffic == []
    knative.round()
    assert (knative.tag, knative.traffic) == (tags[-1], traffic)


@cases(
    by_the_watcher=(lambda knative: knative.round(),),
    before_a_deployment=(lambda knative: knative.deploy("late"),),
)
async def test_what_was_seen_of_a_service_is_not_recorded_after_its_loss(look, knative):
    knative.deploy("a", "parser.handler")
    knative.obstacle = lambda *_: lose_service(knative.world)
    look(knative)
    assert not any(one.revision or one.ready_at for one in knative.world.recorded.deployments)
