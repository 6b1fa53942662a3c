"""What the contract's tests start from: an engine, a world, a stack.

Every test that asks for `engine` is run once for each engine. Pulumi's own is there where `pulumi` is on the
PATH; elsewhere its half of the suite is skipped.
"""

import contextlib
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from automation.adapters.automation_api import cli
from automation.adapters.automation_api.worker import Workers
from components.engines import AUTOMATION_API, EMBEDDED
from engine import StackRef
from engine.protocol import StackEngine
from tests import salts
from tests.contract.engines import PASSPHRASE, make_engine
from tests.contract.plugin import serving
from tests.contract.world import World
from tests.on_the_path import needs

needs_cli = needs("pulumi")


@pytest.fixture(autouse=True)
def has_cli(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Whether Pulumi's own engine takes part: only that needs a plugin, and keys that take long to derive."""
    found = "kind" not in request.fixturenames or request.getfixturevalue("kind") == AUTOMATION_API
    (salts.be_same if found else salts.be_quick)(monkeypatch)
    return found


@pytest.fixture(params=[EMBEDDED, pytest.param(AUTOMATION_API, marks=needs_cli)])
def kind(request: pytest.FixtureRequest) -> str:
    """Which engine a test is about."""
    return request.param


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path / "world")


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """The backend's folder."""
    folder = tmp_path / "state"
    folder.mkdir()
    return folder


@pytest.fixture
def stack() -> StackRef:
    return StackRef("proj", "dev")


@pytest.fixture(scope="session")
def workers() -> Iterator[Workers | None]:
    """Worker processes for all tests: starting one takes longer than an update."""
    if shutil.which("pulumi") is None:
        yield None
        return
    made = Workers(cli.find())
    yield made
    made.close()


@pytest.fixture
def plugin(world: World, has_cli: bool) -> Iterator[None]:
    """The provider, for every CLI that the test starts."""
    with serving(world) if has_cli else contextlib.nullcontext():
        yield


@pytest.fixture
def make(
    world: World, root: Path, plugin: None, workers: Workers | None
) -> Iterator[Callable[..., StackEngine]]:
    """Makes an engine of a kind on the test's backend."""
    made: list[StackEngine] = []

    def make_one(kind: str, passphrase: str = PASSPHRASE) -> StackEngine:
        made.append(make_engine(kind, f"file://{root}", world, passphrase, workers))
        return made[-1]

    yield make_one
    for engine in made:
        close = getattr(engine, "close", lambda: None)
        close()


@pytest.fixture
def engine(kind: str, make: Callable[..., StackEngine]) -> StackEngine:
    return make(kind)
