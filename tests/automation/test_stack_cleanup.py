"""The hourly look at all stacks: deleted functions, lost builds, settings, and records that are rewritten."""

from dataclasses import replace
from functools import partial
from unittest.mock import DEFAULT, Mock

import pytest

from automation.errors import DependencyUnavailable, StackBusy
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.ports import StackMoved
from components.settings.functions import FUNCTION, SERVICE, FunctionSettings
from tests.automation.fakes import away

pytestmark = pytest.mark.usefixtures("pauses")


def test_functions_that_are_gone_are_swept_after_a_day_with_their_code_also_beside_one_that_moves(world):
    world.roll_out()
    world.do(world.delete())
    world.do(world.delete(function=FunctionId("tp1", "moves")))
    world.do(replace(world.cancel(), function=FunctionId("tp1", "only-cancelled")))
    world.specify(function=FunctionId("tp1", "lives"), image="registry.test/a:1")
    world.clock.forward(hours=23)
    assert (world.cleanup.round(), len(world.kept_code())) == (0, 1)
    world.clock.forward(hours=2)
    remove = world.engine.remove
    world.engine.remove = lambda stack, expect: remove(stack, expect="moved" if "moves" in stack else expect)
    assert (world.cleanup.round(), world.kept_code()) == (2, set())
    assert [one.name for one in world.engine.listed()] == ["fn-tp1-lives", "fn-tp1-moves"]


def test_a_function_that_came_back_meanwhile_is_not_swept(world):
    world.do(world.delete())
    world.clock.forward(hours=25)
    before = world.engine.outputs("fn-tp1-p1")
    world.roll_out()
    world.engine.outputs = lambda _: before
    assert (world.cleanup.round(), "Service" in world.cluster.kinds()) == (0, True)


def test_a_build_is_left_alone_until_its_deadline_and_then_ends_as_lost_unless_the_process_ends(world):
    started, before = world.start(), world.everything()
    assert (world.cleanup.round(), world.everything()) == (0, before)
    world.cluster.objects.clear()
    world.clock.forward(seconds=1800 + 301)
    assert [world.cleanup.round(lambda: True), world.cleanup.round(), world.cleanup.round()] == [0, 1, 0]
    assert world.start().fields["job_name"] != started.fields["job_name"]


def test_a_sweep_reads_only_stacks_that_changed_or_have_a_build_under_way(world):
    def swept():
        read.clear()
        world.cleanup.round()
        return [name.removeprefix("fn-tp1-") for name in read]

    world.start()
    for parser in ("p2", "p3"):
        world.specify(function=FunctionId("tp1", parser), image="registry.test/a:1")
    read, outputs = [], world.engine.outputs
    world.engine.outputs = lambda stack: read.append(stack) or outputs(stack)
    assert (swept(), swept()) == (["p1", "p2", "p3"], ["p1"])
    world.specify(function=FunctionId("tp1", "p3"), image="registry.test/a:2")
    assert swept() == ["p1", "p3"]


def test_events_of_durable_functions_go_where_the_settings_say_without_a_new_revision(world):
    """To the service after an upgrade, and to the functions again before the way back."""

    def swept(where):
        world.reconfigure(functions=FunctionSettings(durable_events=where))
        world.cleanup.round()
        assert world.cluster.the("Service")["spec"]["template"] == template
        return world.cluster.the("Trigger")["spec"]["subscriber"]

    world.specify(image="registry.test/a:1", configuration=Configuration(durable=Durable()))
    template = world.cluster.the("Service")["spec"]["template"]
    assert swept(FUNCTION)["ref"]["name"] == "lambda-tp1-p1"
    assert swept(SERVICE) == {"uri": world.settings.start_events_url}
    assert swept(FUNCTION)["ref"]["name"] == "lambda-tp1-p1"


def test_a_record_is_rewritten_only_if_it_changes_also_after_others_have_had_the_stack(world):
    def rewrite(change, stack="fn-tp1-p1"):
        return records.rewrite(world.engine, world.settings, stack, change, lambda one: f"of {one.function}")

    world.start()
    before, files, rename = world.recorded, world.everything(), partial(replace, handler="a.b")
    assert rewrite(lambda state: state) is None
    assert rewrite(rename, "fn-tp1-unknown") is None
    with pytest.raises(DependencyUnavailable):
        rewrite(away)
    assert world.everything() == files
    tries = [StackBusy("x"), StackMoved("x"), DEFAULT]
    world.engine.record = Mock(wraps=world.engine.record, side_effect=tries)
    assert rewrite(rename) == (before, world.recorded) == (before, rename(before))
    assert world.engine.record.call_args.kwargs["message"] == "of tp1/p1"
