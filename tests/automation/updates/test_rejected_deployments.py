"""A deployment that the API server rejects ends with the reason, and leaves the running revision alone."""

from dataclasses import replace

from automation.adapters.automation_api.cli_errors import find_rejection
from automation.errors import DeploymentRejected
from automation.events.configuration import Configuration
from automation.functions.inputs import ReplayTestEnded
from automation.functions.replay_verdicts import Verdict
from automation.functions.status import deployment_outcome
from engine.errors import UpdateFailed
from kn_common.kubernetes_client.rest import Invalid
from tests.automation.conftest import CODE, OTHER_DIGEST
from tests.automation.tables import cases, expect_error

IMAGE = "registry.test/own:1"
SCALE = {"configuration": Configuration(max_scale=3), "specified_fields": frozenset({"max_scale"})}
REASON = 'Service.serving.knative.dev "a" is invalid: metadata.annotations: Too long'
TOO_LONG = Invalid(422, "Invalid", REASON)


def test_first_build_fails_with_the_reason(world):
    world.cluster.reject("create", "Service", TOO_LONG)
    result = world.build_complete(started := world.start())

    assert world.do(result).status == "build_failed"

    outcome = deployment_outcome(world.describe(), None, started.fields["build_id"])
    assert (outcome.level, world.recorded.build.reason) == ("failed", "rejected")
    assert REASON in outcome.cause
    assert (world.do(result).status, world.cluster.kinds()) == ("skipped", [])


def test_later_build_fails_and_the_revision_keeps_running(world):
    world.roll_out()
    world.ready()
    image = world.container()["image"]
    world.put(CODE + b"# newer\n")
    started = world.start()
    world.cluster.reject("update", "Service", TOO_LONG)

    assert world.complete(started, image_digest=OTHER_DIGEST).status == "build_failed"

    assert (world.recorded.phase, world.container()["image"]) == ("ready", image)
    assert REASON in world.recorded.build.message


def test_change_without_a_build_is_not_retried(world):
    world.cluster.reject("create", "Service", TOO_LONG)

    with expect_error(f"the cluster rejected the deployment…{REASON}", DeploymentRejected) as error:
        world.specify(image=IMAGE)

    assert error.value.retry_after is None


def test_passed_replay_test_ends_with_the_reason(world, monkeypatch):
    world.specify(image=IMAGE)
    world.ready()
    changed = Configuration(env=(("MODE", "new"),))
    world.specify(has_source=False, configuration=changed, specified_fields=frozenset({"env"}), tries=True)
    world.cluster.reject("update", "Service", TOO_LONG)
    monkeypatch.setattr(Verdict, "is_clean", property(lambda verdict: not verdict.failure))

    ended = ReplayTestEnded(id=world.recorded.replay_test.id, verdict=Verdict())
    world.automation.updates.process_observation(world.function, ended)

    assert REASON in world.recorded.replay_test.verdict.text
    assert world.recorded.deployment.number == 1


@cases(
    (REASON, True),
    ('admission webhook "validation.webhook.serving.knative.dev" denied the request: no', True),
    ('services "a" is forbidden: User "u" cannot create resource "services"', False),
    ('services "a" is forbidden: status unknown for quota: q', False),
    ("timed out waiting to be Ready", False),
)
def test_recognizes_rejection_in_pulumis_output(diagnostic, is_rejection):
    assert find_rejection(UpdateFailed("failed", (diagnostic,))) == diagnostic * is_rejection


def test_updates_cannot_add_up_to_more_than_the_size_limit(world):
    def add(name):
        configuration = replace(world.recorded.configuration, env=(*world.recorded.configuration.env, name))
        world.specify(has_source=False, configuration=configuration, specified_fields=frozenset({"env"}))

    world.specify(image=IMAGE)
    add(("X", "x" * 65_000))
    add(("Y", "x" * 65_000))

    with expect_error("exceeds the limit of 131072; shorten `env`"):
        add(("Z", "x" * 2000))


def test_stored_function_above_the_size_limit_is_still_managed(world):
    world.specify(image=IMAGE)
    stored = world.recorded.deployment
    large = replace(stored.spec, configuration=Configuration(env=(("X", "x" * 200_000),)))
    world.record(deployment=replace(stored, spec=large))
    world.ready()

    world.specify(has_source=False, **SCALE)
    world.specify(image=IMAGE)
    world.ready()
    world.do(world.rollback("1"))

    assert len(dict(world.recorded.configuration.env)["X"]) == 200_000
    assert world.do(world.delete()).status == "deleted"
