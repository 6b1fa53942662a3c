"""Fixtures of the engine contract tests: an engine, a fake cloud and a stack.

Every test that uses `engine` runs once per engine. The Pulumi engine's tests are skipped unless a current
`pulumi` is on the PATH.
"""

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from automation.adapters.automation_api import cli
from automation.adapters.automation_api.worker_pool import Workers
from components.constants.engines import AUTOMATION_API, EMBEDDED
from engine import StackRef
from engine.protocol import StackEngine
from tests.contract.engines import PASSPHRASE, make_engine
from tests.contract.fake_cloud import FakeCloud
from tests.contract.plugin import serving
from tests.support import salts
from tests.support.on_the_path import explain_unusable, needs

needs_cli = needs("pulumi")


@pytest.fixture(autouse=True)
def has_cli(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Whether the test uses the Pulumi CLI, which needs a plugin and slow key derivation."""
    uses_cli = "kind" not in request.fixturenames or request.getfixturevalue("kind") == AUTOMATION_API
    (salts.use_fixed_salts if uses_cli else salts.use_fast_keys)(monkeypatch)
    return uses_cli


@pytest.fixture(params=[EMBEDDED, pytest.param(AUTOMATION_API, marks=needs_cli)])
def kind(request: pytest.FixtureRequest) -> str:
    """Which engine a test is about."""
    return request.param


@pytest.fixture
def world(tmp_path: Path) -> FakeCloud:
    return FakeCloud(tmp_path / "world")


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
    if explain_unusable("pulumi"):
        yield None
        return
    pool = Workers(cli.find())
    yield pool
    pool.close()


@pytest.fixture
def plugin(world: FakeCloud, has_cli: bool) -> Iterator[None]:
    """The provider, for every CLI that the test starts."""
    with serving(world) if has_cli else contextlib.nullcontext():
        yield


@pytest.fixture
def make(
    world: FakeCloud, root: Path, plugin: None, workers: Workers | None
) -> Iterator[Callable[..., StackEngine]]:
    """Makes an engine of a kind on the test's backend."""
    engines: list[StackEngine] = []

    def make_one(kind: str, passphrase: str = PASSPHRASE) -> StackEngine:
        engines.append(make_engine(kind, f"file://{root}", world, passphrase, workers))
        return engines[-1]

    yield make_one
    for engine in engines:
        close = getattr(engine, "close", lambda: None)
        close()


@pytest.fixture
def engine(kind: str, make: Callable[..., StackEngine]) -> StackEngine:
    return make(kind)
