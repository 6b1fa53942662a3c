"""A canary keeps its share although the revisions that no Route names are deleted."""

from unittest.mock import patch

import pytest

from automation.rollouts.rollout_watcher import RolloutObserver
from tests.lifecycle.commands import parse
from tests.lifecycle.model import Environment, access_of
from tests.lifecycle.world import World
from tests.simulation.scheduler import Scheduler


@pytest.fixture
def world():
    with Scheduler(0) as scheduler:
        world = World(scheduler, Environment())
        world.controller("")
        yield world


def send(world, text):
    (command,) = parse(text)
    world.send(world.create_event(command))
    world.end_build("")


def run(world, *texts):
    for text in texts:
        send(world, text)
        world.end_starts()


def send_unobserved(world, text):
    """Send a command before the control plane has seen that Knative has moved the traffic."""
    with patch.object(RolloutObserver, "observe_function", return_value=None):
        send(world, text)


def delete_first_revision(world):
    knative = world.controller("")
    knative.deleted.add(next(iter(knative.revisions)))
    knative.reconcile()


def list_shares(route):
    return [(pod["code"], percent) for pod, percent in route.traffic]


def find_highest_share(world, code):
    return max(dict(list_shares(route)).get(code, 0) for route in world.routes[""])


def test_stable_revision_is_retained_until_the_switch_is_recorded(world):
    run(world, "deploy v1", "deploy v2")
    (stable,) = world.controller("").traffic
    send(world, "rollback")  # Unlike a deployment in this environment, it is not watched for errors.
    world.controller("").start_revisions()

    send_unobserved(world, "deploy v3 --canary")
    world.end_starts()

    assert world.controller("").traffic[stable] == 90
    assert find_highest_share(world, "v3") == 10


@pytest.mark.parametrize("is_ready", [True, False])
def test_missing_stable_revision_is_created_again(world, is_ready):
    run(world, "deploy v1")
    send(world, "deploy v2 --canary")
    if is_ready:
        world.end_starts()

    delete_first_revision(world)
    world.end_starts()

    assert list_shares(world.route("")) == [("v1", 90), ("v2", 10)]
    assert find_highest_share(world, "v2") == 10


def test_canary_waits_if_the_missing_stable_revision_does_not_start_again(world):
    run(world, "deploy v1")
    send(world, "deploy v2 --canary")
    delete_first_revision(world)
    knative = world.controller("")
    knative.start_revisions()

    with patch("tests.simulation.knative.has", lambda pod, _: pod["code"] == "v1"):
        world.end_starts()
        assert world.describe("")["rollout"]["failure"]
        assert find_highest_share(world, "v2") == 0
        run(world, "promote")

    assert list_shares(world.route("")) == [("v2", 100)]


@pytest.mark.parametrize("is_stable_missing", [True, False])
def test_public_address_never_reaches_a_replaced_internal_revision(world, is_stable_missing):
    run(world, "deploy v1 file:http=public")
    send(world, "deploy v2")
    world.controller("").start_revisions()
    if is_stable_missing:
        delete_first_revision(world)

    send_unobserved(world, "deploy v3 file:http=public --canary")
    world.end_starts()

    assert all(access_of(pod) for route in world.routes[""] if route.has_address for pod, _ in route.traffic)
    assert (list_shares(world.route("")), world.route("").has_address) == ([("v1", 90), ("v3", 10)], True)
