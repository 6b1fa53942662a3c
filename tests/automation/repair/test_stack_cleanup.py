"""Tests for the hourly stack cleanup: deleted functions, lost builds and changed settings."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.events.model import FunctionId

pytestmark = pytest.mark.virtual_clock


def test_removes_deleted_functions_after_one_day(world):
    world.roll_out()
    world.do(world.delete())
    world.do(world.delete(function=FunctionId("tp1", "moves")))
    world.do(replace(world.cancel(), function=FunctionId("tp1", "only-cancelled")))
    world.specify(function=FunctionId("tp1", "lives"), image="registry.test/a:1")
    world.clock.forward(hours=23)
    assert (world.cleanup.run_once(), len(world.stored_code_hashes())) == (0, 1)
    world.clock.forward(hours=2)
    remove = world.engine.remove
    world.engine.remove = lambda stack, expect: remove(stack, expect="moved" if "moves" in stack else expect)
    assert (world.cleanup.run_once(), world.stored_code_hashes()) == (2, set())
    assert [one.name for one in world.engine.list_stacks()] == ["fn-tp1-lives", "fn-tp1-moves"]


def test_keeps_recreated_function(world):
    world.do(world.delete())
    world.clock.forward(hours=25)
    before = world.engine.outputs("fn-tp1-p1")
    world.roll_out()
    world.engine.outputs = lambda _: before
    assert (world.cleanup.run_once(), "Service" in world.cluster.kinds()) == (0, True)


def test_marks_build_lost_after_deadline(world):
    started, before = world.start(), world.snapshot_all()
    assert (world.cleanup.run_once(), world.snapshot_all()) == (0, before)
    world.cluster.objects.clear()
    world.clock.forward(seconds=1800 + 301)
    assert [world.cleanup.run_once(lambda: True), world.cleanup.run_once(), world.cleanup.run_once()] == [
        0,
        1,
        0,
    ]
    assert world.start().fields["job_name"] != started.fields["job_name"]


def test_reads_only_changed_or_building_stacks(world):
    world.start()
    for parser, tag in (("p2", 1), ("p3", 1), ("p3", 2)):
        world.cleanup.run_once()
        world.specify(function=FunctionId("tp1", parser), image=f"registry.test/a:{tag}")
    world.engine.outputs = reads = Mock(wraps=world.engine.outputs)
    world.cleanup.run_once()
    assert [call.args[0] for call in reads.call_args_list] == ["fn-tp1-p1", "fn-tp1-p3"]
