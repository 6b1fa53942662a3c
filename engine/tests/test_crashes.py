"""A run that is cut at any of its writes loses no resource, and the next run carries on.

The backend of these tests dies at its n-th write: that write and everything after it fails, the release of
the lock too, as if the process had been killed. What may be left over is what Pulumi leaves: a resource that
was created but not recorded, noted in the state as a pending creation.
"""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import BackendError, Engine, EngineError, FileBackend, StackRef
from engine.tests.fake import Group, Thing, World
from tests import states

pytestmark = pytest.mark.long

STACK = StackRef("proj", "dev")
Options = pulumi.ResourceOptions
Program = Callable[[], object]


class DyingBackend(FileBackend):
    """A folder that works for a number of changes and then never again."""

    def __init__(self, root: Path, changes: int) -> None:
        super().__init__(root)
        self._left = changes

    @property
    def died(self) -> bool:
        """Whether the end was reached."""
        return self._left < 0

    def write(self, key: str, data: bytes, *, durable: bool = True) -> None:
        self._count()
        super().write(key, data, durable=durable)

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        self._count()
        super().replace(key, data, known, forced=forced)

    def create(self, key: str, data: bytes) -> None:
        self._count()
        super().create(key, data)

    def copy(self, source: str, target: str) -> None:
        self._count()
        super().copy(source, target)

    def delete(self, key: str) -> None:
        self._count()
        super().delete(key)

    def _count(self) -> None:
        self._left -= 1
        if self._left < 0:
            raise BackendError("the power went out")


def engine_on(backend: FileBackend, world: World) -> Engine:
    """Return an engine that works on one thing at a time, so that every run is cut at the same points."""
    return Engine(backend, {"fake": world.provider}, parallel=1)


def cut_at_every_write(
    root: Path, before: Program | None, change: Callable[[Engine], object], after: Program
) -> int:
    """Cut `change` at each of its writes in turn, recover with `after`, and check.

    Returns the number of cuts.
    """
    for writes, (folder, world) in enumerate(copies(root, before)):
        healthy = engine_on(FileBackend(folder), world)
        backend = DyingBackend(folder, writes)
        cut(engine_on(backend, world), change)
        if not backend.died:
            return writes
        recover(healthy, folder, world, after)
    raise AssertionError("the run never ended")


def copies(root: Path, before: Program | None) -> Iterator[tuple[Path, World]]:
    """Run a program if there is one; yield copies of the backend's folder and of the world after it."""
    template, begun = root / "template", World()
    template.mkdir()
    if before is not None:
        engine_on(FileBackend(template), begun).up(STACK, before)
    for number in range(1000):
        yield shutil.copytree(template, root / str(number)), begun.copy()


def cut(engine: Engine, change: Callable[[Engine], object]) -> None:
    """Carry out a change that may be cut."""
    try:
        change(engine)
    except EngineError as error:
        if "the power went out" not in f"{error} {error.__cause__}":
            raise


def recover(engine: Engine, folder: Path, world: World, program: Program) -> None:
    """Break the lock, run the program, and check that the world, the state and the program agree."""
    engine.cancel(STACK)
    exists = states.checkpoint_file(folder, STACK).exists()
    if exists:
        states.assert_sound(folder, STACK)
    unsure = (
        {name_of(op["resource"]) for op in pending(folder) if op["type"] == "creating"} if exists else set()
    )

    engine.up(STACK, program)

    states.assert_sound(folder, STACK)
    recorded = {
        item["id"]: name_of(item) for item in states.resources(folder, STACK) if "Thing" in item["type"]
    }
    assert recorded.keys() <= world.resources.keys(), "a recorded resource was lost"
    orphans = {id_.rsplit("-", 1)[0] for id_ in world.resources.keys() - recorded.keys()}
    assert orphans <= unsure, "a resource exists that the state does not know of"
    assert sorted(recorded.values()) == sorted(set(recorded.values())), "a resource is recorded twice"
    assert engine.up(STACK, program).changes.keys() == {"same"}


def pending(folder: Path) -> list[dict[str, Any]]:
    """Return the pending operations in the state."""
    return states.latest(folder, STACK).get("pending_operations", [])


def name_of(item: dict[str, Any]) -> str:
    """Return a resource's name."""
    return item["urn"].rsplit("::", 1)[-1]


def program(*, size: int = 1, forced: int = 1, first: int = 1, extra: bool = True) -> Program:
    """Return a program with every kind of relation; the arguments change it."""

    def run() -> None:
        group = Group("group", outputs={"size": size})
        base = Thing("base", Options(parent=group), size=size, first=first)
        Thing("user", Options(parent=group), of=base.id, forced=forced)
        Thing("follower", forced=base.id)
        if extra:
            Thing("extra", Options(depends_on=[base]))
        pulumi.export("size", size)

    return run


@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(None, program(), id="create"),
        pytest.param(program(), program(size=2), id="update"),
        pytest.param(
            program(), program(forced=2, first=2, extra=False), id="delete, and replace in both orders"
        ),
    ],
)
def test_an_update_that_is_cut_anywhere_is_carried_on(
    tmp_path: Path, before: Program | None, after: Program
) -> None:
    cuts = cut_at_every_write(tmp_path, before, lambda engine: engine.up(STACK, after), after)

    assert cuts >= 6  # lock, at least one state with its backup, three files of history, unlock


def test_a_destroy_that_is_cut_anywhere_can_be_repeated(tmp_path: Path) -> None:
    for writes, (folder, world) in enumerate(copies(tmp_path, program())):
        healthy = engine_on(FileBackend(folder), world)
        backend = DyingBackend(folder, writes)
        cut(engine_on(backend, world), lambda engine: engine.destroy(STACK))
        if not backend.died:
            break
        healthy.cancel(STACK)
        states.assert_sound(folder, STACK)
        healthy.destroy(STACK)
        assert world.resources == {}
        assert states.resources(folder, STACK) == []
    assert writes > 10


def test_a_refresh_that_is_cut_anywhere_can_be_repeated(tmp_path: Path) -> None:
    for writes, (folder, world) in enumerate(copies(tmp_path, program())):
        healthy = engine_on(FileBackend(folder), world)
        lost = next(id_ for id_ in world.resources if id_.startswith("base"))
        del world.resources[lost]
        backend = DyingBackend(folder, writes)
        cut(engine_on(backend, world), lambda engine: engine.refresh(STACK))
        if not backend.died:
            break
        healthy.cancel(STACK)
        healthy.refresh(STACK)
        states.assert_sound(folder, STACK)
        assert "base" not in states.names(folder, STACK)


@pytest.mark.parametrize("kind", ["updating", "deleting"])
def test_interrupted_updates_and_deletes_are_looked_up_before_the_next_update(
    tmp_path: Path, kind: str
) -> None:
    """Pulumi would go by its old record here, and see no difference."""
    world, folder = World(), tmp_path
    engine = engine_on(FileBackend(folder), world)
    engine.up(STACK, program(size=1))
    base = states.named(folder, STACK, "base")
    if kind == "updating":
        world.resources[base["id"]] = {**world.resources[base["id"]], "size": 2}
    else:
        del world.resources[base["id"]]
    path = states.checkpoint_file(folder, STACK)
    document = states.json.loads(path.read_text())
    document["checkpoint"]["latest"]["pending_operations"] = [{"resource": base, "type": kind}]
    path.write_text(states.json.dumps(document))

    engine.up(STACK, program(size=1))

    again = states.named(folder, STACK, "base")
    assert world.resources[again["id"]]["size"] == 1
    assert pending(folder) == []


def test_an_interrupted_call_that_cannot_be_asked_about_stops_the_update(tmp_path: Path) -> None:
    world, folder = World(), tmp_path
    engine = engine_on(FileBackend(folder), world)
    engine.up(STACK, program())
    path = states.checkpoint_file(folder, STACK)
    document = states.json.loads(path.read_text())
    base = states.named(folder, STACK, "base")
    document["checkpoint"]["latest"]["pending_operations"] = [{"resource": base, "type": "deleting"}]
    path.write_text(states.json.dumps(document))
    world.fail("read", "base", "no route")

    with pytest.raises(
        EngineError, match="cannot read the resource after an interrupted operation: no route"
    ):
        engine.up(STACK, program(extra=False))

    assert world.names("delete") == []


@pytest.mark.parametrize("operation", ["destroy", "update"])
def test_interrupted_calls_stay_pending_until_they_are_looked_up(tmp_path: Path, operation: str) -> None:
    """Found by the model: a failed destroy forgot it, and the next update took what was lost as the same."""
    world, folder = World(), tmp_path

    def protected() -> None:
        Thing("base", size=1)
        Thing("other", Options(protect=True, depends_on=[Thing("needed")]))

    engine = engine_on(FileBackend(folder), world)
    engine.up(STACK, protected)
    path = states.checkpoint_file(folder, STACK)
    document = states.json.loads(path.read_text())
    base = states.named(folder, STACK, "base")
    document["checkpoint"]["latest"]["pending_operations"] = [{"resource": base, "type": "deleting"}]
    path.write_text(states.json.dumps(document))
    del world.resources[base["id"]]
    world.fail("read" if operation == "update" else "delete", "base")

    with pytest.raises(EngineError):
        engine.destroy(STACK) if operation == "destroy" else engine.up(STACK, protected)
    world.heal()
    assert [op["type"] for op in pending(folder)] == ["deleting"]
    engine.up(STACK, protected)

    assert pending(folder) == []
    assert states.named(folder, STACK, "base")["id"] in world.resources
