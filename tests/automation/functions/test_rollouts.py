"""Rollouts: traffic shifting, automatic rollback, and restart after the Service is lost."""

from hypothesis import given
from hypothesis import strategies as st

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, FailureLimit, RolloutPolicy
from automation.functions.drift import CHANGED, GONE, DriftedResource
from automation.functions.inputs import DriftHeal, DriftObserved, RolloutObserved
from automation.functions.rollouts import RESTARTED_REASON
from automation.functions.state import Phase
from tests.automation import factories
from tests.automation.factories import at
from tests.automation.functions import scenarios
from tests.automation.functions.rollouts import CANARY, healthy_state
from tests.automation.functions.scenarios import Function, built, code, crashing, image, promote, ready
from tests.automation.tables import cases

LIMIT = FailureLimit(percent=5, min_calls=20, watch_seconds=300)
WATCHING = RolloutPolicy(failures=LIMIT)
IN_STEPS = RolloutPolicy(steps=(10,), pause_seconds=60, failures=LIMIT)
THIRD, FOURTH = "fn-00003", "fn-00004"
NEW, HEALTHY, PAUSES = Function(), Function(healthy_state()), Function(healthy_state(CANARY))
PLAIN = HEALTHY.after(image())
STEPS = PAUSES.after(image())
"""Revision 4 gets 10 %, 50 % and all, a minute each, and has to be ready within 300 s."""
WAITS = Function(healthy_state(RolloutPolicy(steps=(20,)))).after(image(), ready(5))
WATCHED, WATCHED_CANARY = (HEALTHY.after(image(), ready(5), policy=one) for one in (WATCHING, IN_STEPS))
ANOTHER = image("registry.test/another:1")
ONCE, RETRIED = code("v8", canary=(20,)), [scenarios.failed(), scenarios.start(retry=True)]


def own_limit(percent, **more):
    limited = Configuration(failures=FailureLimit(percent=percent, **more))
    return HEALTHY.after(image(configuration=limited), ready(5), policy=IN_STEPS)


def calls(count, failures):
    return ready(20, calls=count, failed_calls=failures)


@cases(
    first_step=(STEPS, [ready(5), ready(64)], (10, THIRD)),
    second_step=(STEPS, [ready(5), ready(65), ready(124)], (50, THIRD)),
    last_step=(STEPS, [ready(5), ready(65), ready(125)], None),
    a_late_look_counts_at_its_time=(STEPS, [ready(50), ready(120, at=at(100))], (10, THIRD)),
    without_pauses=(WAITS, [ready(100_000)], (20, THIRD)),
    on_from_that_share=(STEPS, [ready(5), 6, promote(30), ready(66)], (50, THIRD)),
    promoted_before_it_is_ready=(STEPS, [promote()], (100, THIRD)),
    the_first_has_nobody_to_share_with=(NEW, [image(configuration=Configuration(rollout=CANARY))], (100, "")),
    with_the_functions_pause=(PAUSES, [image(canary=(30,)), ready(5), ready(64)], (30, THIRD)),
    and_none_of_its_steps=(PAUSES, [image(canary=(30,)), ready(5), ready(65)], None),
    steps_of_a_build_joined_and_retried=(
        HEALTHY,
        [ONCE, code("v8"), RETRIED, built(image_digest=f"sha256:{8:064}")],
        (20, THIRD),
    ),
    steps_of_the_environment=(WATCHED_CANARY, [], (10, THIRD)),
    also_with_a_limit_of_its_own=(own_limit(40), [], (10, THIRD)),
    only_a_canary_is_promoted=(WATCHED, [promote(50)], (100, THIRD)),
    nor_one_with_nobody_beside_it=(NEW, [image(), promote(50)], (100, "")),
    watched=(WATCHED, [ready(304)], (100, THIRD)),
    watched_long_enough=(WATCHED, [ready(305), ready(310, calls=100, failed_calls=100)], None),
    not_watched_with_a_limit_of_all_calls=(own_limit(100), [ready(65)], None),
    the_first_is_not_watched=(NEW.after(image(), policy=WATCHING), [ready(5)], None),
    a_watched_one_is_stable_for_the_next=(WATCHED, [ANOTHER], (100, FOURTH)),
)
def test_revision_gets_expected_traffic_share(before, steps, share):
    after = before.after(steps)
    assert (after.share, after.state.aborted_deployment) == (share, None)


@cases(
    few_calls=(WATCHED, calls(19, 19)),
    at_the_limit=(WATCHED, calls(20, 1)),
    few_for_its_own_limit=(own_limit(40, min_calls=50), calls(49, 49)),
    at_its_own_limit=(own_limit(40, min_calls=50), calls(100, 40)),
    few_by_default=(own_limit(5), calls(19, 19)),
    a_limit_of_all_calls=(own_limit(100), calls(1000, 1000)),
    still_in_time=(STEPS, scenarios.starting(299)),
    not_failing_for_long=(PLAIN, crashing(39, since=10)),
    not_for_long_when_it_was_seen=(STEPS, crashing(300, since=10, at=at(39))),
    seen_ready_since=(STEPS.after(ready(50)), crashing(60, since=10, at=at(45))),
    of_another_revision=(STEPS, ready(900, number=3)),
    known_to_fail=(NEW.after(image(), crashing(60)), crashing(90)),
)
def test_inconclusive_observation_changes_nothing(before, seen):
    assert before.after(seen).state == before.state


@cases(
    (WATCHED, calls(20, 2), "2 of 20 calls failed, more than 5 %"),
    (PAUSES.after(image(), ready(5), policy=WATCHING), calls(20, 2), "2 of 20 calls failed, more than 5 %"),
    (own_limit(5), calls(20, 2), "2 of 20 calls failed, more than 5 %"),
    (own_limit(40, min_calls=50), calls(100, 41), "41 of 100 calls failed, more than 40 %"),
    (STEPS, scenarios.starting(300, message="no image"), "the revision was not ready within 300 s: no image"),
    (STEPS.after(ready(5), ANOTHER), crashing(60), "exit code 1"),
    (PLAIN, crashing(40, since=10), "exit code 1"),
)
def test_failed_revision_rolls_back_to_stable(before, seen, why):
    after, stable = before.after(seen), before.state.find_deployment(3)
    assert (after.state.aborted_deployment.number, after.state.aborted_deployment.failure) == (
        before.revision.number,
        why,
    )
    assert (after.revision.restored, after.revision.image) == (3, stable.image)
    assert after.state.configuration == after.revision.configuration == stable.configuration
    assert after.share == (0, THIRD), "the old one has the traffic until it runs again"
    assert after.after([ready(calls=20, failed_calls=20)] * 2).share is None, "what is restored is not judged"


@cases(
    the_first=(NEW.after(image(), crashing(60)), Phase.FAILED, 1),
    while_another_serves=(NEW.after(image(), ANOTHER, crashing(60, serving="fn-00001")), Phase.READY, 2),
    a_restored_one=(PLAIN.after(scenarios.starting(600), crashing(1200, since=700)), Phase.READY, 5),
)
def test_failed_revision_without_fallback_can_recover(function, standing, number):
    state = function.state
    assert (state.rollout.failure, state.visible_phase) == ("exit code 1", standing)
    assert state.deployment.number == number
    assert function.after(ready(), ready()).share is None


# The Knative Service is lost and recreated.


def healed(kind="Service", change=GONE):
    drifted = DriftedResource(kind=kind, name="ns/lambda-tp1-parser1", change=change)
    return [DriftObserved(resources=(drifted,)), DriftHeal()]


def test_recreated_service_resets_revision_names():
    before = PLAIN.after(ready(5), ready(10))
    assert (before.revision.revision, before.revision.ready_at) == (FOURTH, at(5))
    after = before.after(10, healed())
    assert {deployment.revision for deployment in after.state.deployments} == {""}
    assert (after.share, after.state.rollout.began_at) == ((100, ""), at(10))
    again = after.after(ready(20, revision="fn-00001"))
    assert (again.revision.revision, again.revision.ready_at, again.share) == ("fn-00001", at(20), None)
    assert before.after(healed("Trigger", CHANGED)).revision == before.revision


HASTY = PAUSES.after(image(reason="faster"), ready(5))


@cases(
    a_canary_needs_the_other_one=(WAITS, 20, 3, RESTARTED_REASON),
    the_senders_reason_stays=(HASTY, 10, 3, f"faster; {RESTARTED_REASON}"),
    lost_twice=(HASTY.after(healed(), 7200), 10, 3, f"faster; {RESTARTED_REASON}"),
    a_canary_that_failed=(WAITS.after(healed(), crashing(60), 7200), 20, 3, RESTARTED_REASON),
    not_ready_and_without_steps=(PLAIN, 100, 4, RESTARTED_REASON),
    a_rollback_that_is_not_ready=(PLAIN.after(crashing(60)), 100, 5, RESTARTED_REASON),
    watched_with_all_of_the_traffic=(WATCHED, 100, 4, ""),
)
def test_rollout_restarts_with_recreated_service(before, percent, applied, reason):
    state = before.after(healed()).state
    assert (state.deployment.number, state.deployment.reason) == (before.revision.number, reason)
    assert (state.rollout.percent, state.rollout.is_starting) == (percent, True)
    assert state.applied.number == applied


@cases(of_the_lost_one=(-1, ""), of_the_new_one=(0, "fn-00004"))
def test_ignores_observation_of_lost_service(seconds, revision):
    lost = WATCHED.after(healed())
    assert lost.after(ready(at=at(lost.seconds + seconds))).revision.revision == revision


def test_canary_resumes_after_stable_revision_starts():
    lost = HASTY.after(healed())
    assert lost.after(scenarios.starting(10)).state == lost.state
    broken = lost.after(crashing(60, since=10))
    assert (broken.state.visible_phase, broken.state.rollout.failure) == (Phase.FAILED, "exit code 1")
    for before in (lost, broken):
        restarted = before.after(ready(90, revision="fn-00001"))
        assert (restarted.state.applied.number, restarted.state.find_deployment(3).revision) == (
            4,
            "fn-00001",
        )
        assert (restarted.share, restarted.state.rollout.is_starting) == ((10, "fn-00001"), True)
    state = restarted.after(ready(95, revision="fn-00002")).state
    assert state.deployment.revision == "fn-00002"
    assert state.rollout.step_at == at(95)
    assert state.rollout.steps == (50,)


def test_failed_restart_rolls_back():
    after = PLAIN.after(healed(), crashing(60, since=10))
    assert (after.revision.restored, after.share[0], after.state.aborted_deployment.failure) == (
        3,
        100,
        "exit code 1",
    )


# Observations in any order.

GOOD_FATES, BAD_FATES = ("works", "recovers"), ("breaks", "hangs", "errs")
"""The behaviours of a revision after some seconds.

It is ready (works), fails for 20 s and is then ready (recovers), fails permanently (breaks), is never ready
(hangs), or is ready but fails its invocations (errs). The image tag has the behaviour and the seconds.
"""
STRICT = FailureLimit(percent=20, min_calls=10, watch_seconds=100)
POLICIES = (
    RolloutPolicy(ready_within_seconds=120),
    RolloutPolicy(steps=(10, 50), pause_seconds=30, ready_within_seconds=120, failures=STRICT),
    RolloutPolicy(steps=(25,), ready_within_seconds=120),
)
ACTIONS = ("deploy", "configure", "promote", "rollback", *("look", "late look", "time") * 2)


def fate_of(revision):
    fate, _, seconds = revision.image.rpartition(":")[2].partition("-")
    return (fate, int(seconds)) if seconds else ("works", 0)


def observe(function):
    """Returns an observation of the newest revision at the current time."""
    revision, now = function.revision, at(function.seconds)
    fate, seconds = fate_of(revision)
    since = int((now - revision.deployed_at).total_seconds()) - seconds
    fails = since >= 0 and (fate == "breaks" or (fate == "recovers" and since < 20))
    is_ready = since >= 0 and fate != "hangs" and not fails
    return RolloutObserved(
        number=revision.number,
        ready=is_ready,
        revision=f"fn-{revision.number:05}" if is_ready else THIRD,
        failed_since=at(function.seconds - since) if fails else None,
        calls=since * is_ready,
        failed_calls=since * (is_ready and fate == "errs"),
        at=now,
    )


FATES = st.sampled_from(GOOD_FATES + BAD_FATES)
ACTION = st.tuples(st.sampled_from(ACTIONS), FATES, st.integers(1, 60))


@given(st.lists(ACTION, min_size=8, max_size=30), st.sampled_from(POLICIES))
def test_healthy_revisions_survive_unreliable_observations(happenings, policy):
    function, observations = HEALTHY, []
    for index, (what, fate, number) in enumerate(happenings):
        observations += [observe(function)] * (what == "look")
        step = {
            "deploy": image(f"registry.test/i{index}:{fate}-{number}"),
            "configure": scenarios.configure(max_scale=number),
            "promote": promote(number),
            "rollback": scenarios.rollback(),
            "look": observations[-1:] if number > 15 else [],  # otherwise the observation is delayed or lost
            "late look": observations and observations[number % len(observations)],
            "time": function.seconds + number,
        }[what]
        twice = [factories.with_meta(step, id=f"e-{index}")] * 2 if hasattr(step, "meta") else [step, []]
        try:
            function = function.after(twice[0], policy=policy)
        except InvalidEvent:
            assert what == "rollback" or (what == "configure" and function.state.has_canary)
            continue
        state = function.state
        assert not twice[1] or function.after(twice[1], policy=policy).state == state
        if state.rollout and state.rollout.percent < 100:
            stable = state.find_deployment(state.rollout.stable)
            assert (stable.revision or None, stable.failure) == (state.rollout.stable_revision, "")
            assert fate_of(stable)[0] != "breaks"
    state = function.after([lambda now: now.seconds + 40, observe] * 20).state
    assert all(fate_of(revision)[0] in BAD_FATES for revision in state.previous if revision.failure)
    assert fate_of(state.deployment)[0] in (*GOOD_FATES, "errs")
    if (unfinished := state.rollout) and not unfinished.failure:
        assert (unfinished.steps, unfinished.percent < 100, policy.pause_seconds) == ((), True, 0), (
            "it ends, or waits"
        )
