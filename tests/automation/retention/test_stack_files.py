"""A function's stack has a bounded history, and leaves no files behind."""

import shutil

import pytest

from kn_common.state_storage.stack_names import StackRef
from tests.automation.conftest import each_engine


def list_files(world, folder):
    files = (path for path in folder.rglob(f"{world.function.stack}*") if path.is_file())
    return [path for path in files if path.suffix != ".attrs"]


@each_engine
async def test_history_is_bounded_and_ends_with_the_function(make_world, tmp_path):
    world = make_world()
    world.engine._storage.history._limit = 2
    world.roll_out()
    world.ready()
    world.do(world.delete())
    assert [len(list_files(world, tmp_path / ".pulumi" / name)) for name in ("history", "backups")] == [4, 2]

    world.clock.forward(hours=25)
    world.cleanup.run_once()
    assert list_files(world, tmp_path) == []


@pytest.mark.parametrize("was_deleted", [True, False])
async def test_leftovers_are_removed_unless_the_checkpoint_was_lost(was_deleted, make_world, tmp_path):
    (world := make_world()).roll_out()
    if was_deleted:
        world.do(world.delete())
    checkpoint = tmp_path / StackRef(world.settings.project, world.function.stack).checkpoint_key
    shutil.move(checkpoint, f"{checkpoint}.bak")
    leftovers = list_files(world, tmp_path)

    world.engine.remove_leftovers(lambda: False)
    assert list_files(world, tmp_path) == ([] if was_deleted else leftovers)
