"""What `deploy` and `rollback` wait for, and what they say of the revision then."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from automation.functions.description import describe
from automation.functions.state import BuildStatus
from kn_lambda import rollout
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output
from tests.automation import worlds
from tests.automation.functions.rollouts import CANARY, image, look, run, sound


class Told:
    """A service that tells these states of a function, one after the other."""

    def __init__(self, *states):
        self.states = list(states)

    def ask(self, *_, **__):
        found = self.states.pop(0)
        found = found if isinstance(found, dict) else describe(found)
        return SimpleNamespace(status=200, headers={"etag": "seen"}, json=lambda: found)


def waited(*states, revision=None):
    return rollout.wait(Told(*states), "demo/hello", revision, rollout.deadline("9s"), Output())


def given_up():
    """A function whose second revision could not start."""
    return run(run(worlds.absent(), "v1", 0), "v2", 100, works=False)


def test_a_revision_that_was_given_up_ends_the_wait_with_its_reason():
    with pytest.raises(CommandError, match="revision 2 was given up, revision 1 runs again: exit code 1"):
        waited(given_up())


def test_the_failure_of_the_deployment_before_is_not_that_of_a_build_that_still_runs():
    state = replace(given_up(), build=worlds.build("v3"))
    done = replace(run(state, "v3", 300), build=worlds.build("v3", BuildStatus.SUCCEEDED))

    assert waited(state, done)["revision"] == 4


@pytest.mark.parametrize(
    ("policy", "said"),
    [
        (None, "it has all of the traffic (2.0 s)\n  next: kn-lambda invoke demo/hello '{}'"),
        (CANARY, "it has 10 % of the traffic, and gets 50 % by itself after 60 s (2.0 s)"),
        (
            replace(CANARY, pause_seconds=0),
            "it has 10 % of the traffic and waits to be promoted (2.0 s)\n"
            "  next: kn-lambda promote tp1/parser1\n",
        ),
    ],
    ids=["at-once", "with-pauses", "waiting"],
)
def test_the_end_of_a_deployment_says_what_share_of_the_traffic_it_has(policy, said, capsys):
    found = waited(look(image(sound(policy))[0], 5), revision=4)

    rollout.report("demo/hello", found, Output(), 2)

    assert f"revision 4 of demo/hello is ready: {said}" in capsys.readouterr().err


def test_a_wait_for_a_node_has_its_reason(capsys):
    state = image(sound(None))[0]
    found = describe(state)
    found["rollout"]["waits"] = "0/1 nodes are available"

    assert waited(found, found, look(state, 5), revision=4)["revision"] == 4

    said = "revision 4 is not ready yet: 0/1 nodes are available; revision 3 answers"
    assert capsys.readouterr().err == f"  {said}\n"


def overtaken():
    """A function whose third revision came while somebody waited for another one."""
    return look(run(run(worlds.absent(), "v1", 0), "v2", 100), 200)


@pytest.mark.parametrize(
    ("state", "revision", "build", "said"),
    [
        pytest.param(overtaken, 1, "", "revision 2 of tp1/parser1 came after 1", id="a revision"),
        pytest.param(worlds.building, None, "mine", "your build of tp1/parser1 was ended", id="a build"),
    ],
)
def test_a_deployment_whose_place_another_one_took_is_not_ready(state, revision, build, said):
    with pytest.raises(CommandError, match=f"another change took the place of yours: {said}") as refused:
        rollout.wait(Told(state()), "demo/hello", revision, rollout.deadline("9s"), Output(), build)

    assert refused.value.status == Exit.FAILED
