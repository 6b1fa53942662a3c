"""The hourly look at all stacks: deleted functions, lost builds, settings, and records that are rewritten."""

from dataclasses import replace
from functools import partial

import pytest

from automation.errors import DependencyUnavailable, StackBusy
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.ports import StackMoved
from components.settings.functions import FUNCTION, SERVICE, FunctionSettings
from tests.automation.conftest import with_function
from tests.automation.tables import cases

pytestmark = pytest.mark.usefixtures("pauses")


def stacks(world):
    return [one.name for one in world.engine.listed()]


async def test_deleted_functions_are_swept_after_a_day_also_beside_one_that_moves_and_living_ones_never(
    world,
):
    await world.deploy()
    for parser in ("moves", "gone"):
        await world.send(with_function(world.delete(), "tp1", parser))
    assert world.cleanup.round() == 0
    world.clock.forward(days=30)
    remove = world.engine.remove
    world.engine.remove = lambda stack, expect: remove(stack, expect="moved" if "moves" in stack else expect)
    assert (world.cleanup.round(), stacks(world)) == (1, ["fn-tp1-moves", "fn-tp1-p1"])


async def test_a_function_that_came_back_meanwhile_is_not_swept(world):
    await world.send(world.delete())
    world.clock.forward(hours=25)
    before = world.engine.outputs("fn-tp1-p1")
    await world.deploy()
    world.engine.outputs = lambda _: before
    assert (world.cleanup.round(), "Service" in world.cluster.kinds()) == (0, True)


async def test_a_build_is_left_alone_until_its_deadline_and_then_ends_as_lost_unless_the_process_ends(world):
    started, before = await world.send(world.build_start()), world.everything()
    assert (world.cleanup.round(), world.everything()) == (0, before)
    world.cluster.objects.clear()
    world.clock.forward(seconds=1800 + 301)
    assert [world.cleanup.round(lambda: True), world.cleanup.round(), world.cleanup.round()] == [0, 1, 0]
    assert (await world.send(world.build_start())).fields["job_name"] != started.fields["job_name"]


async def test_a_sweep_reads_only_stacks_that_changed_or_have_a_build_under_way(world):
    def swept():
        read.clear()
        world.cleanup.round()
        return [name.removeprefix("fn-tp1-") for name in read]

    await world.send(world.build_start())
    for parser in ("p2", "p3"):
        await world.send(world.function_deploy(function=FunctionId("tp1", parser), image="registry.test/a:1"))
    read, outputs = [], world.engine.outputs
    world.engine.outputs = lambda stack: read.append(stack) or outputs(stack)
    assert (swept(), swept()) == (["p1", "p2", "p3"], ["p1"])
    await world.send(world.function_deploy(function=FunctionId("tp1", "p3"), image="registry.test/a:2"))
    assert swept() == ["p1", "p3"]


async def test_events_of_durable_functions_go_where_the_settings_say_without_a_new_revision(world):
    """To the service after an upgrade, and to the functions again before the way back."""

    def swept(where):
        world.reconfigure(functions=FunctionSettings(durable_events=where))
        world.cleanup.round()
        return world.cluster.the("Trigger")["spec"]["subscriber"], world.cluster.the("Service")["spec"][
            "template"
        ]

    await world.send(
        world.function_deploy(image="registry.test/a:1", configuration=Configuration(durable=Durable()))
    )
    to_function, template = swept(FUNCTION)
    assert to_function["ref"]["name"] == "lambda-tp1-p1"
    assert swept(SERVICE) == ({"uri": world.settings.start_events_url}, template)
    assert swept(FUNCTION) == (to_function, template)


@cases(
    changed=("fn-tp1-p1", "a.b", [], True),
    as_it_was=("fn-tp1-p1", "", [], False),
    unknown=("fn-tp1-p2", "a.b", [], False),
    after_others=("fn-tp1-p1", "a.b", [StackMoved("x"), StackBusy("x")], True),
)
async def test_a_record_is_rewritten_if_it_changes(stack, handler, errors, is_written, world):
    def record(*arguments, **options):
        if errors:
            raise errors.pop()
        messages.append(options["message"])
        return write(*arguments, **options)

    await world.send(world.build_start())
    before, messages, write, world.engine.record = world.recorded, [], world.engine.record, record
    change = partial(replace, handler=handler) if handler else lambda state: state
    done = records.rewrite(
        world.engine, world.settings, stack, change, lambda state: f"{state.function}: renamed"
    )
    assert (done, world.recorded) == (
        ((before, change(before)), change(before)) if is_written else (None, before)
    )
    assert messages == ["tp1/p1: renamed"] * is_written


async def test_a_record_whose_change_fails_stays(world):
    def fail(state):
        raise DependencyUnavailable("the broker is away")

    await world.send(world.build_start())
    before = world.everything()
    with pytest.raises(DependencyUnavailable):
        records.rewrite(world.engine, world.settings, "fn-tp1-p1", fail, str)
    assert world.everything() == before
