"""Deleted functions are remembered for a day."""

from dataclasses import replace

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import JobLimits
from automation.functions.state import RemoveStack, TombstoneExpired
from automation.functions.state_machine import decide
from tests.automation import worlds
from tests.automation.functions.rollouts import image, send, sound
from tests.automation.worlds import NOW, at


def test_a_tombstone_is_forgotten_after_a_day():
    old = replace(worlds.deleted(), deleted_at=at(-24 * 3600))

    state, commands = decide(old, TombstoneExpired(), NOW)

    assert state == worlds.absent()
    assert [type(command) for command in commands] == [RemoveStack]


async def test_a_function_with_only_a_cancellation_is_forgotten_after_a_day(world):
    await world.send(world.cancel())
    assert [one.name for one in world.engine.listed()]

    world.clock.forward(hours=25)

    assert (world.cleanup.round(), [one.name for one in world.engine.listed()]) == (1, [])


def deleted_twice():
    ran = replace(sound(), jobs=JobLimits(), from_file=("jobs",))
    return ran, send(send(ran, worlds.delete("d1"))[0], worlds.delete("d2"))[0]


def test_a_rollback_that_names_its_revision_brings_a_deleted_function_back_as_it_was():
    ran, gone = deleted_twice()

    back, _ = send(gone, worlds.rollback(revision="3"))

    assert back.deployment.runs_as(ran.deployment)
    assert (back.jobs, back.from_file, back.removed, back.deleted_at) == (ran.jobs, ("jobs",), None, None)


@pytest.mark.parametrize("revision", [None, "2"])
def test_any_other_rollback_leaves_it_deleted(revision):
    with pytest.raises(InvalidEvent, match="a rollback to revision 3 brings it back"):
        send(deleted_twice()[1], worlds.rollback(revision=revision))


def test_a_function_that_is_deployed_anew_has_nothing_of_the_deleted_one():
    anew, _ = image(deleted_twice()[1])

    assert (anew.jobs, anew.from_file, anew.removed) == (None, (), None)
