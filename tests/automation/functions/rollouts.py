"""Function states with deployed revisions, as observed by Knative."""

from dataclasses import replace

from automation.events.configuration import Configuration, RolloutPolicy
from tests.automation import factories
from tests.automation.factories import at
from tests.automation.functions import scenarios
from tests.automation.functions.scenarios import Function

CANARY = RolloutPolicy(steps=(10, 50), pause_seconds=60, ready_within_seconds=300)


def healthy_state(policy=None):
    """A function whose third deployment has been seen ready, and has all of the traffic."""
    world = factories.with_three_revisions()
    configuration = Configuration(rollout=policy)
    deployment = replace(world.deployment, revision="fn-00003", ready_at=at(-50))
    return factories.with_spec(replace(world, deployment=deployment), configuration=configuration)


def image(state):
    """Return the state with a newer image, and the reply."""
    after = Function(state).after(scenarios.image())
    return after.state, after.reply


def after_ready(state, seconds=0):
    """Return the state once Knative has reported its revision as ready, so many seconds from now."""
    return Function(state).after(scenarios.ready(seconds)).state


def run(state, content, seconds, *, works=True):
    """Deploy an image of this content, and let Knative report on it a minute later."""
    digest = factories.content_hash(content)
    event = factories.deploy(f"deploy-{seconds}", image=f"registry.test/i@sha256:{digest}")
    crash = [scenarios.crashing(seconds + 60, since=seconds), *[scenarios.ready(seconds + 70)] * 2]
    return Function(state).after(seconds, event, scenarios.ready(seconds + 60) if works else crash).state
