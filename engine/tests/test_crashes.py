"""A crash at any state write loses no resource, and the next run recovers.

The backend fails from its n-th write on, including the lock release, as if the process had been killed. As
with Pulumi, a resource may be created but not recorded. The state then lists it as a pending create.
"""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import BackendError, Engine, EngineError, FileBackend, StackRef
from engine.tests.fake import Group, Thing, World
from tests.support import states

pytestmark = pytest.mark.long

STACK = StackRef("proj", "dev")
Options = pulumi.ResourceOptions
Program = Callable[[], object]


class CrashingBackend(FileBackend):
    """A file backend that fails permanently after a number of writes."""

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
    """Returns a sequential engine, so that every run crashes at the same points."""
    return Engine(backend, {"fake": world.provider}, parallel=1)


def crash_at_every_write(
    root: Path, before: Program | None, change: Callable[[Engine], object], after: Program
) -> int:
    """Crashes `change` at each write in turn, recovers with `after`, and checks the result.

    Returns the number of crashes.
    """
    for writes, (folder, world) in enumerate(copies(root, before)):
        healthy = engine_on(FileBackend(folder), world)
        backend = CrashingBackend(folder, writes)
        run_until_crash(engine_on(backend, world), change)
        if not backend.died:
            return writes
        recover(healthy, folder, world, after)
    raise AssertionError("the run never ended")


def copies(root: Path, before: Program | None) -> Iterator[tuple[Path, World]]:
    """Run a program if there is one; yield copies of the backend's folder and of the world after it."""
    template, initial = root / "template", World()
    template.mkdir()
    if before is not None:
        engine_on(FileBackend(template), initial).up(STACK, before)
    for number in range(1000):
        yield shutil.copytree(template, root / str(number)), initial.copy()


def run_until_crash(engine: Engine, change: Callable[[Engine], object]) -> None:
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
def test_update_recovers_from_crash_at_any_write(
    tmp_path: Path, before: Program | None, after: Program
) -> None:
    cuts = crash_at_every_write(tmp_path, before, lambda engine: engine.up(STACK, after), after)

    assert cuts >= 6  # lock, at least one state with its backup, three files of history, unlock


def test_destroy_recovers_from_crash_at_any_write(tmp_path: Path) -> None:
    for writes, (folder, world) in enumerate(copies(tmp_path, program())):
        healthy = engine_on(FileBackend(folder), world)
        backend = CrashingBackend(folder, writes)
        run_until_crash(engine_on(backend, world), lambda engine: engine.destroy(STACK))
        if not backend.died:
            break
        healthy.cancel(STACK)
        states.assert_sound(folder, STACK)
        healthy.destroy(STACK)
        assert world.resources == {}
        assert states.resources(folder, STACK) == []
    assert writes > 10


def test_refresh_recovers_from_crash_at_any_write(tmp_path: Path) -> None:
    for writes, (folder, world) in enumerate(copies(tmp_path, program())):
        healthy = engine_on(FileBackend(folder), world)
        lost = next(id_ for id_ in world.resources if id_.startswith("base"))
        del world.resources[lost]
        backend = CrashingBackend(folder, writes)
        run_until_crash(engine_on(backend, world), lambda engine: engine.refresh(STACK))
        if not backend.died:
            break
        healthy.cancel(STACK)
        healthy.refresh(STACK)
        states.assert_sound(folder, STACK)
        assert "base" not in states.names(folder, STACK)


@pytest.mark.parametrize("kind", ["updating", "deleting"])
def test_interrupted_operations_are_refreshed_first(tmp_path: Path, kind: str) -> None:
    """Pulumi would trust its old record and see no difference."""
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


def test_failed_recovery_read_stops_update(tmp_path: Path) -> None:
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
def test_interrupted_calls_stay_pending_until_read(tmp_path: Path, operation: str) -> None:
    """Regression from the model test: a failed destroy dropped the pending operation.

    The next update then treated the deleted resource as unchanged.
    """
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
    world.clear_faults()
    assert [op["type"] for op in pending(folder)] == ["deleting"]
    engine.up(STACK, protected)

    assert pending(folder) == []
    assert states.named(folder, STACK, "base")["id"] in world.resources
