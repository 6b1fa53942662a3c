"""A stack recovers from SIGKILL at any write or call of any operation.

After `cancel` and one update, the resources, the state and the program agree, with no orphans.
"""

import json
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import ConcurrentUpdateError, Engine, StackRef, open_backend
from engine.deployment import journal
from engine.options import Options
from engine.tests.fake import Group, Thing
from engine.tests.killable import FileWorld, engine_on
from kn_common.state_storage.backend import Backend
from tests.support import states
from tests.support.crash_points import KILLED, CrashingBackend, CrashPoints, CrashSnapshots, run_forked

pytestmark = pytest.mark.long

STACK = StackRef("proj", "dev")
ADOPTED = "adopted-77"
"""What exists before the stack does, and is imported by one of its programs."""
Resource = pulumi.ResourceOptions
Program = Callable[[], object]
Operation = Callable[[Engine], object]


def program(
    *, size: int = 1, forced: int = 1, first: int = 1, extra: bool = True, adopted: bool = False
) -> Program:
    """Return a program with every kind of relation; the arguments change it."""

    def run() -> None:
        group = Group("group", outputs={"size": size})
        base = Thing("base", Resource(parent=group), size=size, first=first)
        Thing("user", Resource(parent=group), of=base.id, forced=forced)
        Thing("follower", forced=base.id)
        if extra:
            Thing("extra", Resource(depends_on=[base]))
        if adopted:
            Thing("adopted", Resource(import_=ADOPTED), size=1)
        pulumi.export("size", size)

    return run


def up(after: Program, **options: object) -> Operation:
    return lambda engine: engine.up(STACK, after, options=Options(**options))


EVERYTHING = program(size=2, forced=2, first=2, extra=False, adopted=True)
OPERATIONS = [
    pytest.param(None, up(program()), program(), id="create"),
    pytest.param(program(), up(program(size=2)), program(size=2), id="update"),
    pytest.param(program(), up(program(forced=2)), program(forced=2), id="replace, creating first"),
    pytest.param(program(), up(program(first=2)), program(first=2), id="replace, deleting first"),
    pytest.param(program(), up(program(extra=False)), program(extra=False), id="delete"),
    pytest.param(program(), up(program(adopted=True)), program(adopted=True), id="import"),
    pytest.param(program(), up(program(size=2), refresh=True), program(size=2), id="refresh and update"),
    pytest.param(program(), lambda engine: engine.refresh(STACK), program(), id="refresh"),
    pytest.param(program(), lambda engine: engine.destroy(STACK), program(), id="destroy"),
    pytest.param(program(), up(EVERYTHING), EVERYTHING, id="everything at once"),
]


class Sandbox:
    """A state backend and a file of fake resources."""

    def __init__(self, folder: Path, url: str = "") -> None:
        self.world = folder / "world.json"
        self._url = url or str(folder / "state")
        self._opened: dict[int, Backend] = {}

    @property
    def backend(self) -> Backend:
        """The backend, reopened in each process because connections cannot be shared."""
        process = os.getpid()
        if process not in self._opened:
            self._opened[process] = open_backend(self._url)
        return self._opened[process]

    def engine(self, moments: CrashPoints | None = None) -> Engine:
        """Return an engine whose process ends at one of the moments, if they are given."""
        moments, world = moments or CrashPoints(None), FileWorld(self.world)
        return engine_on(CrashingBackend(self.backend, moments), world, moments, self.recorded)

    def exists(self) -> set[str]:
        """Return the ids of what exists in the world and is ours."""
        return json.loads(self.world.read_text()).keys() - {ADOPTED}

    def latest(self) -> dict[str, Any]:
        """Return the deployment in the checkpoint file; an empty one if there is none."""
        data = self.backend.read(STACK.checkpoint_key)
        return {} if data is None else json.loads(data)["checkpoint"]["latest"]

    def recorded(self) -> set[str]:
        """Return the ids of the recorded things."""
        return {item["id"] for item in self.latest().get("resources", []) if "Thing" in item["type"]}

    def locked(self) -> bool:
        """Say whether a lock was left."""
        return bool(self.backend.list(STACK.locks_folder))


@pytest.mark.parametrize(("before", "operation", "after"), OPERATIONS)
def test_recovers_from_kill_at_any_point(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    before: Program | None,
    operation: Operation,
    after: Program,
) -> None:
    monkeypatch.setattr(journal, "FLUSH_SECONDS", 0.0)  # real time: writes must race with running calls
    alive = tmp_path / "alive"
    prepare(Sandbox(alive), before)
    remains = CrashSnapshots(alive)

    operation(Sandbox(alive).engine(remains))

    for moment, files in enumerate(remains.found):
        folder = tmp_path / str(moment)
        for path, content in files.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_bytes(content)
        assert_recovers(Sandbox(folder), after)
    assert len(remains.found) >= 5


@pytest.mark.parametrize(("kind", "moments"), [("folder", range(0, 21, 4)), ("bucket", (7, 18))])
def test_real_kill_matches_simulated_kill(
    tmp_path: Path, kind: str, moments: Sequence[int], request: pytest.FixtureRequest
) -> None:
    """The test above simulates kills. This one confirms the result with real kills at some points."""
    url = request.getfixturevalue("s3_url") if kind == "bucket" else ""
    for last in moments:
        sandbox = Sandbox(tmp_path / str(last), url.replace("?", f"/{last}?"))
        prepare(sandbox, program())

        assert run_and_kill(sandbox, up(EVERYTHING), last)

        assert_recovers(sandbox, EVERYTHING)


def prepare(sandbox: Sandbox, before: Program | None) -> None:
    """Make a world with something to adopt, and a stack if there is to be one."""
    sandbox.world.parent.mkdir()
    sandbox.world.write_text(json.dumps({ADOPTED: {"size": 1, "name": "adopted"}}))
    if before is not None:
        sandbox.engine().up(STACK, before)


def run_and_kill(sandbox: Sandbox, operation: Operation, last: int) -> bool:
    """Runs the operation in a process that dies at kill point `last`. Returns whether it died."""
    return run_forked(lambda: operation(sandbox.engine(CrashPoints(last)))) == KILLED


def assert_recovers(sandbox: Sandbox, after: Program) -> None:
    if sandbox.locked():
        with pytest.raises(ConcurrentUpdateError):
            sandbox.engine().up(STACK, after)
        sandbox.engine().cancel(STACK)
    states.assert_in_order(sandbox.latest().get("resources", []))

    sandbox.engine().up(STACK, after)

    resources = sandbox.latest()["resources"]
    states.assert_in_order(resources)
    assert "pending_operations" not in sandbox.latest()
    assert sandbox.exists() == sandbox.recorded() - {ADOPTED}
    assert len({item["urn"] for item in resources}) == len(resources)
    assert sandbox.engine().up(STACK, after).changes.keys() == {"same"}
